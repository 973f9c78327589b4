//! The order of a table's columns, which follows InfluxDB's.
//!
//! Operations find columns by name, but clients do not: a shell script reads cells by position, and Grafana draws over
//! the first time column outside the group key. InfluxDB has no single rule. The order follows from which of its
//! implementations runs a function, so each function here says which of these steps it takes.

use super::{Column, START, STOP, Table};
use crate::value::{Name, Value};

/// The number of columns with which each table of storage begins: `_start` and `_stop`.
pub(crate) const BOUND_COUNT: usize = 2;

impl Table {
    /// The table of an aggregate: the key, followed by `results`, which have `rows` rows.
    pub fn into_aggregate(mut self, results: Vec<Column>, rows: usize) -> Self {
        self.columns.retain(|column| column.in_key);
        self.add_absent_key();

        if let Some(key_order) = &self.key_order {
            self.columns
                .sort_by_key(|column| rank_in_key(&column.name, key_order));
        }

        let mut aggregate = Self::new(self.columns, rows);
        for column in results {
            aggregate.put(column);
        }
        aggregate
    }

    /// Gives the table an empty column for each tag of [`Table::absent_key`].
    pub fn add_absent_key(&mut self) {
        for name in std::mem::take(&mut self.absent_key) {
            if self.find(&name).is_none() {
                self.columns.push(Column::key(name, Value::from("")));
            }
        }
    }

    /// Forgets how storage has grouped the table, because it gets a key that is made of its own columns.
    pub fn forget_storage_key(&mut self) {
        self.absent_key.clear();
        self.key_order = None;
    }

    /// Sorts the columns by the bytes of their names, as InfluxDB does when it builds a table from records.
    pub fn sort_columns(&mut self) {
        self.columns
            .sort_unstable_by(|one, other| one.name.cmp(&other.name));
    }

    /// Moves a column, if the table has it, so that `index` others precede it, or all of them.
    pub fn move_column(&mut self, name: &str, index: usize) {
        if let Some(position) = self.position(name) {
            let column = self.columns.remove(position);
            self.columns.insert(index.min(self.columns.len()), column);
        }
    }

    /// Makes a column the last one, if the table has it.
    pub fn move_column_last(&mut self, name: &str) {
        self.move_column(name, self.columns.len());
    }
}

/// The position of a column in the key of a `group` in storage. Columns that later steps have added come last.
fn rank_in_key(name: &str, key_order: &[Name]) -> usize {
    let listed = key_order.iter().map(|listed| &**listed);
    [START, STOP]
        .into_iter()
        .chain(listed)
        .position(|other| other == name)
        .unwrap_or(usize::MAX)
}
