//! The group key, which identifies a table in its stream and orders the tables after a merge.
//!
//! The order of a table's columns does not matter: keys with the same names and values are equal.

use std::cmp::{Ordering, Reverse};
use std::hash::{Hash, Hasher};

use super::Table;
use crate::value::{Name, Value};
use crate::vector::Cell;

/// The key columns with their values, sorted by name.
#[derive(Debug, Clone)]
pub(crate) struct GroupKey(Vec<(Name, Value)>);

impl GroupKey {
    /// The key columns must be constant.
    pub fn from_table(table: &Table) -> Self {
        let mut key: Vec<_> = table
            .key_columns()
            .map(|column| (column.name.clone(), column.values.value(0)))
            .collect();
        key.sort_unstable_by(|(left, _), (right, _)| left.cmp(right));
        Self(key)
    }

    pub fn without(mut self, column: &str) -> Self {
        self.0.retain(|(name, _)| &**name != column);
        self
    }

    /// The memory of the key, without the strings that it shares with its table.
    pub fn bytes(&self) -> usize {
        self.0.len() * size_of::<(Name, Value)>()
    }

    /// The names of the columns, which the hash leaves out.
    pub fn names(&self) -> impl Iterator<Item = &Name> {
        self.0.iter().map(|(name, _)| name)
    }

    /// A key that lacks a column sorts before one that has it, like a null.
    fn parts(&self) -> impl Iterator<Item = (Reverse<&str>, Option<Cell<'_>>)> {
        self.0
            .iter()
            .map(|(name, value)| (Reverse(&**name), value.cell()))
    }
}

impl PartialEq for GroupKey {
    fn eq(&self, other: &Self) -> bool {
        self.parts().eq(other.parts())
    }
}

impl Eq for GroupKey {}

impl PartialOrd for GroupKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for GroupKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.parts().cmp(other.parts())
    }
}

impl Hash for GroupKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.parts().for_each(|(_, cell)| cell.hash(state));
    }
}
