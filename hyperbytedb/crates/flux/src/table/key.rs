//! The identity of a table in its stream.

use std::cmp::{Ordering, Reverse};
use std::hash::{Hash, Hasher};

use super::Table;
use crate::value::{Name, Value};
use crate::vector::Cell;

/// The key columns with their values, sorted by name.
#[derive(Debug, Clone)]
pub(crate) struct GroupKey(Vec<(Name, Value)>);

impl GroupKey {
    pub fn from_table(table: &Table) -> Self {
        let mut key: Vec<_> = table
            .key_columns()
            .map(|column| (column.name.clone(), column.values.value(0)))
            .collect();
        key.sort_unstable_by(|(left, _), (right, _)| left.cmp(right));
        Self(key)
    }

    pub fn bytes(&self) -> usize {
        self.0.len() * size_of::<(Name, Value)>()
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
