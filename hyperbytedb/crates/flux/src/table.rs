//! A table: columns, of which those in the group key have one value for all rows.

mod concat;
mod key;

use std::borrow::Cow;
use std::ops::Range;

use crate::error::{Error, Result};
use crate::storage::Budget;
use crate::value::{Name, Record, Value};
use crate::vector::{Classes, Row, Type, Vector};

pub(crate) use concat::{check_rows, concat, concat_vectors};
pub(crate) use key::GroupKey;

pub(crate) const START: &str = "_start";
pub(crate) const STOP: &str = "_stop";
pub(crate) const TIME: &str = "_time";
pub(crate) const VALUE: &str = "_value";

/// Returns true for the two columns that vary within a series.
pub(crate) fn is_time_or_value(name: &str) -> bool {
    name == TIME || name == VALUE
}

pub(crate) fn is_bound(name: &str) -> bool {
    name == START || name == STOP
}

#[derive(Debug, Clone)]
pub(crate) struct Column {
    pub name: Name,
    pub in_key: bool,
    /// Constant in the key, except while an operation prepares [`Table::split`].
    pub values: Vector,
}

impl Column {
    pub fn new(name: impl Into<Name>, values: Vector) -> Self {
        Self {
            name: name.into(),
            in_key: false,
            values,
        }
    }

    pub fn key(name: impl Into<Name>, value: Value) -> Self {
        Self {
            name: name.into(),
            in_key: true,
            values: Vector::Constant(value),
        }
    }

    /// The error for a column of a type that a function cannot use.
    pub fn unsupported(&self) -> Error {
        Error::script(format!(
            "the column {:?} is of type {}, which is not supported here",
            self.name,
            self.values.kind().name()
        ))
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Table {
    /// With distinct names.
    pub columns: Vec<Column>,
    pub rows: usize,
    /// The tags by which storage grouped and which none of the series has. They appear, empty, in aggregates.
    pub absent_key: Vec<Name>,
}

impl Table {
    pub fn new(columns: Vec<Column>, rows: usize) -> Self {
        Self {
            columns,
            rows,
            absent_key: Vec::new(),
        }
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| &*column.name == name)
    }

    /// The position of every column, for an operation that looks up many. A pivot can make thousands.
    pub fn places(&self) -> foldhash::HashMap<Name, usize> {
        self.columns
            .iter()
            .map(|column| column.name.clone())
            .zip(0..)
            .collect()
    }

    pub fn find(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| &*column.name == name)
    }

    pub fn column(&self, name: &str) -> Result<&Column> {
        self.find(name)
            .ok_or_else(|| Error::script(format!("the table has no column {name:?}")))
    }

    pub fn typed_column(&self, name: &str, kind: Type) -> Result<&Vector> {
        let column = self.column(name)?;
        if column.values.kind() != kind {
            let (found, wanted) = (column.values.kind().name(), kind.name());
            return Err(Error::script(format!(
                "the column {name:?} must be of type {wanted}, not {found}"
            )));
        }
        Ok(&column.values)
    }

    /// The times of a column that has no nulls.
    pub fn times(&self, name: &str) -> Result<Cow<'_, [i64]>> {
        let times = self.typed_column(name, Type::Time)?;
        match times.nulls(self.rows) {
            Some(_) => Err(Error::script(format!(
                "the column {name:?} has a null; filter such rows out first"
            ))),
            None => Ok(times.ints(self.rows)),
        }
    }

    /// The times of a column that has no nulls and never goes back.
    pub fn ascending_times(&self, name: &str) -> Result<Cow<'_, [i64]>> {
        let times = self.times(name)?;
        if !times.is_sorted() {
            return Err(Error::script(format!(
                "the rows are out of order; sort them by {name:?} first"
            )));
        }
        Ok(times)
    }

    pub fn key_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.in_key)
    }

    /// The value of a time column in the key.
    pub fn key_time(&self, name: &str) -> Option<i64> {
        match self.find(name).filter(|column| column.in_key)?.values {
            Vector::Constant(Value::Time(time)) => Some(time),
            _ => None,
        }
    }

    pub fn key_record(&self) -> Record {
        Record::from_pairs(
            self.key_columns()
                .map(|column| (column.name.clone(), column.values.value(0))),
        )
    }

    /// Replaces the column of the same name in its place, or appends it.
    pub fn put(&mut self, column: Column) {
        match self.position(&column.name) {
            Some(index) => self.columns[index] = column,
            None => self.columns.push(column),
        }
    }

    /// [`Table::put`] for many columns with distinct names.
    pub fn put_all(&mut self, columns: impl IntoIterator<Item = Column>) {
        let places = self.places();
        for column in columns {
            match places.get(&column.name) {
                Some(&place) => self.columns[place] = column,
                None => self.columns.push(column),
            }
        }
    }

    /// Like [`Table::put`], but a key column stays in the key.
    pub fn set(&mut self, name: &Name, values: Vector) {
        let in_key = self.find(name).is_some_and(|column| column.in_key);
        self.put(Column {
            name: name.clone(),
            in_key,
            values,
        });
    }

    /// The table of an aggregate: the key, and `columns` with `rows` rows.
    pub fn into_aggregate(mut self, columns: Vec<Column>, rows: usize) -> Self {
        self.columns
            .retain(|old| old.in_key || columns.iter().any(|new| new.name == old.name));
        for name in std::mem::take(&mut self.absent_key) {
            if self.find(&name).is_none() {
                self.columns.push(Column::key(name, Value::from("")));
            }
        }
        columns.into_iter().for_each(|column| self.put(column));
        Self { rows, ..self }
    }

    /// Copies some rows, in the given order. `NO_ROW` gives a row that is null outside the key.
    pub fn take(&self, rows: &[Row]) -> Self {
        let columns = self.columns.iter().map(|column| match column.values {
            Vector::Constant(_) if column.in_key => column.clone(),
            _ => Column {
                name: column.name.clone(),
                in_key: column.in_key,
                values: column.values.take(rows),
            },
        });
        Self {
            columns: columns.collect(),
            rows: rows.len(),
            absent_key: self.absent_key.clone(),
        }
    }

    /// Keeps some rows, which must be ascending and distinct.
    pub fn select(self, rows: &[Row]) -> Self {
        if rows.len() == self.rows {
            self
        } else {
            self.take(rows)
        }
    }

    pub fn slice(&self, rows: Range<usize>) -> Self {
        if rows.len() == self.rows {
            return self.clone();
        }
        self.take(&(rows.start as Row..rows.end as Row).collect::<Vec<_>>())
    }

    /// Divides the rows by the key columns that are not constant.
    pub fn split(
        self,
        budget: &dyn Budget,
        mut emit: impl FnMut(Self) -> Result<()>,
    ) -> Result<()> {
        if self
            .key_columns()
            .all(|column| column.values.constant().is_some())
        {
            return emit(self);
        }
        let key: Vec<_> = self.key_columns().map(|column| &column.values).collect();
        for rows in Classes::new(&key, self.rows, budget)?.members() {
            let columns = self.columns.iter().map(|column| {
                if column.in_key {
                    Column::key(column.name.clone(), column.values.value(rows[0] as usize))
                } else {
                    Column::new(column.name.clone(), column.values.take(&rows))
                }
            });
            emit(Self::new(columns.collect(), rows.len()))?;
        }
        Ok(())
    }

    /// The memory that the table occupies. Rows count even if all columns are constant, since operations list them.
    pub fn bytes(&self) -> usize {
        let columns = self
            .columns
            .iter()
            .map(|column| size_of::<Column>() + column.name.len() + column.values.bytes());
        size_of::<Self>() + columns.sum::<usize>().max(self.rows * size_of::<Row>())
    }

    /// An estimate of the memory for `rows` rows taken from this table.
    pub fn bytes_for(&self, rows: usize) -> usize {
        let varying = self.columns.iter().filter(|column| !column.in_key).count();
        rows.saturating_mul(8 * varying.max(1))
    }
}
