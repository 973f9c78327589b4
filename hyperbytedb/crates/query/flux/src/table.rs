//! A Flux table: named columns of equal length, some of which form the group key.
//!
//! A key column has one value for all rows, which is stored once. Cloning a table shares the buffers of its columns.
//! Columns count their own memory; code that keeps a table must also count [`Table::overhead_bytes`].

mod column_order;
mod concat;
mod key;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use crate::error::{Error, Result};
use crate::storage::Budget;
use crate::value::{Name, Record, Value};
use crate::vector::{Row, RowClasses, Type, Vector};

pub(crate) use column_order::BOUND_COUNT;
pub(crate) use concat::{Segment, check_rows, common_type, concat, concat_vectors};
pub(crate) use key::GroupKey;

pub(crate) const START: &str = "_start";
pub(crate) const STOP: &str = "_stop";
pub(crate) const TIME: &str = "_time";
pub(crate) const VALUE: &str = "_value";

/// Returns true for the two columns that vary within a series.
pub(crate) fn is_time_or_value(name: &str) -> bool {
    name == TIME || name == VALUE
}

/// Returns true for the two columns that hold a table's time range.
pub(crate) fn is_bound(name: &str) -> bool {
    name == START || name == STOP
}

pub(crate) fn out_of_order(column: &str) -> Error {
    Error::script(format!(
        "the rows are out of order; sort them by {column:?} first"
    ))
}

#[derive(Debug, Clone)]
pub(crate) struct Column {
    pub name: Name,
    /// Whether the column is in the group key.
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
    /// All tags by which storage grouped, as the script lists them. Aggregates have their key in this order.
    pub key_order: Option<Arc<[Name]>>,
    /// For a table that was concatenated from several, the first row of each but the first, ascending. InfluxDB keeps
    /// them in separate buffers, and `integral` checks the order of times only within a buffer.
    pub buffer_starts: Vec<Row>,
}

impl Table {
    pub fn new(columns: Vec<Column>, rows: usize) -> Self {
        Self {
            columns,
            rows,
            absent_key: Vec::new(),
            key_order: None,
            buffer_starts: Vec::new(),
        }
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| &*column.name == name)
    }

    /// The index of every column by name, for an operation that looks up many. A pivot can make thousands of columns.
    pub fn column_indexes(&self) -> foldhash::HashMap<Name, usize> {
        self.columns
            .iter()
            .map(|column| column.name.clone())
            .zip(0..)
            .collect()
    }

    pub fn find(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| &*column.name == name)
    }

    /// Like [`Table::find`], but a missing column is an error of the script.
    pub fn column(&self, name: &str) -> Result<&Column> {
        self.find(name)
            .ok_or_else(|| Error::script(format!("the table has no column {name:?}")))
    }

    /// The values of a column that must exist and have this type.
    pub fn typed_column(&self, name: &str, kind: Type) -> Result<&Vector> {
        let column = self.column(name)?;
        if column.values.kind() != kind {
            let found = column.values.kind().name();
            let wanted = kind.name();
            return Err(Error::script(format!(
                "the column {name:?} must be of type {wanted}, not {found}"
            )));
        }
        Ok(&column.values)
    }

    /// The times of a column. Fails if one is null.
    pub fn times(&self, name: &str) -> Result<Cow<'_, [i64]>> {
        let times = self.typed_column(name, Type::Time)?;
        match times.nulls(self.rows) {
            Some(_) => Err(Error::script(format!(
                "the column {name:?} has a null; filter such rows out first"
            ))),
            None => Ok(times.ints(self.rows)),
        }
    }

    /// Like [`Table::times`], but also fails if a time is earlier than the one before it.
    pub fn ascending_times(&self, name: &str) -> Result<Cow<'_, [i64]>> {
        let times = self.times(name)?;
        if !times.is_sorted() {
            return Err(out_of_order(name));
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

    /// The group key as the record that a script's function receives.
    pub fn key_record(&self) -> Record {
        Record::from_pairs(
            self.key_columns()
                .map(|column| (column.name.clone(), column.values.value(0))),
        )
    }

    /// Replaces the column of the same name, or appends the column if there is none.
    pub fn put(&mut self, column: Column) {
        match self.position(&column.name) {
            Some(index) => self.columns[index] = column,
            None => self.columns.push(column),
        }
    }

    /// [`Table::put`] for many columns with distinct names.
    pub fn put_all(&mut self, columns: impl IntoIterator<Item = Column>) {
        let indexes = self.column_indexes();
        for column in columns {
            match indexes.get(&column.name) {
                Some(&index) => self.columns[index] = column,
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

    /// Copies some rows, in the given order. `NO_ROW` gives a row that is null outside the key.
    pub fn take(&self, rows: &[Row]) -> Result<Self> {
        self.with_values(rows.len(), |values| values.take(rows))
            .map(|table| Self {
                buffer_starts: self.buffer_starts_among(rows),
                ..table
            })
    }

    /// A short-lived table of some rows; see [`Vector::view`].
    pub fn view(&self, rows: Range<usize>) -> Result<Self> {
        self.with_values(rows.len(), |values| values.view(rows.clone()))
    }

    /// A table with the same key, whose other columns are made from these.
    fn with_values(&self, rows: usize, change: impl Fn(&Vector) -> Result<Vector>) -> Result<Self> {
        let mut columns = Vec::with_capacity(self.columns.len());
        for column in &self.columns {
            columns.push(match column.values {
                Vector::Constant(_) if column.in_key => column.clone(),
                _ => Column {
                    name: column.name.clone(),
                    in_key: column.in_key,
                    values: change(&column.values)?,
                },
            });
        }
        Ok(Self {
            absent_key: self.absent_key.clone(),
            key_order: self.key_order.clone(),
            ..Self::new(columns, rows)
        })
    }

    /// The buffer starts after [`Table::take`]. Rows in a new order have none.
    fn buffer_starts_among(&self, rows: &[Row]) -> Vec<Row> {
        if self.buffer_starts.is_empty() || !rows.is_sorted() {
            return Vec::new();
        }
        let mut buffer_starts = Vec::new();
        let mut next_start = 0;
        for (index, &row) in rows.iter().enumerate() {
            if row >= next_start {
                buffer_starts.extend((index > 0).then_some(index as Row));
                let passed = self
                    .buffer_starts
                    .partition_point(|&buffer_start| buffer_start <= row);
                next_start = self.buffer_starts.get(passed).copied().unwrap_or(Row::MAX);
            }
        }
        buffer_starts
    }

    /// Keeps some rows, which must be ascending and distinct.
    pub fn select(self, rows: &[Row]) -> Result<Self> {
        if rows.len() == self.rows {
            Ok(self)
        } else {
            self.take(rows)
        }
    }

    pub fn slice(&self, rows: Range<usize>) -> Result<Self> {
        if rows.len() == self.rows {
            return Ok(self.clone());
        }
        self.take(&(rows.start as Row..rows.end as Row).collect::<Vec<_>>())
    }

    /// Divides the rows by the key columns that are not constant, and emits a table for each key in the order of its
    /// first row.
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
        for rows in RowClasses::new(&key, self.rows, budget)?.members()?.iter() {
            let columns = self.columns.iter().map(|column| {
                Ok(if column.in_key {
                    Column::key(column.name.clone(), column.values.value(rows[0] as usize))
                } else {
                    Column::new(column.name.clone(), column.values.take(rows)?)
                })
            });
            emit(Self {
                buffer_starts: self.buffer_starts_among(rows),
                ..Self::new(columns.collect::<Result<_>>()?, rows.len())
            })?;
        }
        Ok(())
    }

    /// The memory that whoever keeps the table must count; varying columns count themselves. Rows count even if all
    /// columns are constant, since operations list them.
    pub fn overhead_bytes(&self) -> usize {
        let constants = || {
            self.columns
                .iter()
                .filter(|column| column.values.constant().is_some())
        };
        let texts: usize = constants().map(|column| column.values.bytes()).sum();
        let names: usize = self.columns.iter().map(|column| column.name.len()).sum();
        let listed_rows = if constants().count() == self.columns.len() {
            self.rows
        } else {
            self.buffer_starts.len()
        };
        size_of::<Self>()
            + self.columns.capacity() * size_of::<Column>()
            + texts
            + names
            + listed_rows * size_of::<Row>()
    }
}
