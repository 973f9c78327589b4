//! The functions that add, remove and replace columns.
//!
//! Changing a key column can split a table or give two tables the same key. Each function therefore describes its
//! [`ColumnEffects`], from which follows whether its tables can be streamed or must be regrouped.

use std::sync::Arc;

use super::arguments::{Any, ColumnFn, ColumnNames, RowFn};
use super::convert::convert_column;
use super::declare::declare;
use super::map::Map;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::{RowFunction, expected};
use crate::memory::Reservation;
use crate::stream::Stream;

use crate::stream::{Bounds, Input, KeyShape, Operation, PointUse, RowWise, RunContext, Tables};
use crate::table::{Column, Segment, TIME, Table, VALUE, concat_vectors, is_time_or_value};
use crate::time::Duration;
use crate::value::{Closure, Name, Record, Value};
use crate::vector::{Cell, NO_ROW, Row, Type, Vector};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Replaces each row by the record that `fn` returns. As in InfluxDB 2.9, `mergeKey` has no effect.
    tables: Stream |> "map"(r#fn: RowFn, mergeKey: Option<Any>) => call.then(tables, Map(r#fn));
    /// Keeps only the columns that are named, or for which `fn` is true.
    tables: Stream |> "keep"(columns: Option<ColumnNames>, r#fn: Option<ColumnFn>) =>
        keep_or_drop(call, tables, ColumnSelector::new(columns, r#fn)?, true);
    /// Removes the columns that are named, or for which `fn` is true.
    tables: Stream |> "drop"(columns: Option<ColumnNames>, r#fn: Option<ColumnFn>) =>
        keep_or_drop(call, tables, ColumnSelector::new(columns, r#fn)?, false);
    /// Renames columns by a record of new names, or by `fn`.
    tables: Stream |> "rename"(columns: Option<Record>, r#fn: Option<ColumnFn>) =>
        rename(call, tables, ColumnSelector::new(columns.cloned(), r#fn)?);
    /// Copies a column.
    tables: Stream |> "duplicate"(column: Name, r#as: Name) => call.then(tables, Duplicate { from: column, to: r#as });
    /// Sets a column to a string.
    tables: Stream |> "set"(key: Name, value: Name) =>
        set(call, tables, &Record::from_pairs([(key, Value::String(value))]));
    /// Sets a column for each member of a record.
    tables: Stream |> "experimental.set"(o: Record) => set(call, tables, o);
    /// Replaces the nulls of a column by `value`, or by the previous value.
    tables: Stream |> "fill"(column: Name = "_value", value: Option<Any>, usePrevious: Option<bool>) => {
        if value.is_some() == usePrevious.unwrap_or(false) {
            return Err(Error::script("give either the argument value or usePrevious: true"));
        }
        fill(call, tables, column, value.cloned())
    };
    /// Adds a duration to time columns.
    tables: Stream |> "timeShift"(duration: Duration, columns: ColumnNames = ["_start", "_stop", "_time"]) =>
        call.then(tables, TimeShift { duration, columns });
    /// Rounds times down to a unit.
    tables: Stream |> "truncateTimeColumn"(unit: Duration, timeColumn: Name = "_time") =>
        truncate(call, tables, timeColumn, unit);
    /// Converts `_value` to bool.
    tables: Stream |> "toBool"() => convert(call, tables, Type::Bool);
    /// Converts `_value` to float.
    tables: Stream |> "toFloat"() => convert(call, tables, Type::Float);
    /// Converts `_value` to int.
    tables: Stream |> "toInt"() => convert(call, tables, Type::Int);
    /// Converts `_value` to string.
    tables: Stream |> "toString"() => convert(call, tables, Type::String);
    /// Converts `_value` to time.
    tables: Stream |> "toTime"() => convert(call, tables, Type::Time);
    /// Converts `_value` to uint.
    tables: Stream |> "toUInt"() => convert(call, tables, Type::UInt);
};

/// The keys after an operation that may change or remove key columns, but adds none.
pub(super) fn key_after(touches_only_values: bool, input: KeyShape) -> KeyShape {
    if touches_only_values {
        input
    } else {
        input.max(KeyShape::Tags)
    }
}

/// What an operation may do to the columns of a table. The default regroups, renames nothing and is not row-wise.
#[derive(Clone, Copy, Default)]
pub(super) struct ColumnEffects {
    /// Whether it changes only `_time` and `_value`.
    pub touches_only_values: bool,
    /// Whether a key column can get another name.
    pub renames: bool,
    /// What it does to `_time` and `_value`; `None` unless it treats each row by itself.
    pub points: Option<PointUse>,
    /// Whether it is known to call no function of the script that is not [pure](Closure::is_pure).
    pub is_repeatable: bool,
    /// See [`Operation::adds_no_nan`].
    pub adds_no_nan: bool,
}

/// An operation that the planner need not know, and that may change the key.
struct Rewrite<F> {
    effects: ColumnEffects,
    change: F,
}

impl<F> Operation for Rewrite<F>
where
    F: Fn(Table, RunContext<'_>) -> Result<Option<Table>> + Send + Sync + 'static,
{
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        input.rewrite(self.effects.touches_only_values, move |table| {
            (self.change)(table, run)
        })
    }

    fn is_repeatable(&self) -> bool {
        self.effects.is_repeatable
    }

    fn adds_no_nan(&self) -> bool {
        self.effects.adds_no_nan
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        if self.effects.renames && !self.effects.touches_only_values {
            KeyShape::Any
        } else {
            key_after(self.effects.touches_only_values, input)
        }
    }

    fn row_wise(&self, input: KeyShape) -> Option<RowWise> {
        Some(RowWise::rewrite(
            self.effects.touches_only_values,
            input,
            self.effects.points?,
        ))
    }
}

/// Adds an operation that may change the key, unless it touches only `_time` and `_value`.
pub(super) fn rewrite<F>(
    call: &Call<'_>,
    tables: Stream,
    effects: ColumnEffects,
    change: F,
) -> Result<Value>
where
    F: Fn(Table, RunContext<'_>) -> Result<Option<Table>> + Send + Sync + 'static,
{
    call.then(tables, Rewrite { effects, change })
}

/// Adds an operation that sets one column to the result of `values`. `None` drops the table.
///
/// InfluxDB writes these functions with `map`, which sorts the columns unless it only converts to float.
fn replace(
    call: &Call<'_>,
    tables: Stream,
    name: Name,
    points: PointUse,
    values: impl Fn(&Table) -> Result<Option<Vector>> + Send + Sync + 'static,
) -> Result<Value> {
    rewrite(
        call,
        tables,
        ColumnEffects {
            touches_only_values: is_time_or_value(&name),
            renames: false,
            points: Some(points),
            is_repeatable: true,
            adds_no_nan: false,
        },
        move |mut table, _| {
            Ok(values(&table)?.map(|values| {
                table.set(&name, values);
                if points != PointUse::ToFloat {
                    table.sort_columns();
                }
                table
            }))
        },
    )
}

/// Keeps the columns whose names pass a test. A table without columns has no rows.
fn retain(mut table: Table, mut keeps: impl FnMut(&Name) -> Result<bool>) -> Result<Option<Table>> {
    let mut kept = Vec::with_capacity(table.columns.len());
    for column in std::mem::take(&mut table.columns) {
        if keeps(&column.name)? {
            kept.push(column);
        }
    }
    let rows = if kept.is_empty() { 0 } else { table.rows };
    Ok(Some(Table {
        buffer_starts: table.buffer_starts,
        ..Table::new(kept, rows)
    }))
}

/// `keep` with a list of columns. It has a type of its own so that the planner can recognize it.
pub(crate) struct Keep(pub Vec<Name>);

impl Operation for Keep {
    fn is_repeatable(&self) -> bool {
        true
    }

    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        input.regroup(|table| retain(table, |name| Ok(self.0.contains(name))))
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        key_after(false, input)
    }

    fn row_wise(&self, _: KeyShape) -> Option<RowWise> {
        let keeps_time = self.0.iter().any(|name| &**name == TIME);
        Some(RowWise {
            merges: true,
            points: PointUse::Ignores { keeps_time },
        })
    }
}

/// Either the argument `columns` or `fn`.
enum ColumnSelector<T> {
    Listed(T),
    Computed(Arc<Closure>),
}

impl<T> ColumnSelector<T> {
    fn new(columns: Option<T>, function: Option<Arc<Closure>>) -> Result<Self> {
        match (columns, function) {
            (Some(columns), None) => Ok(Self::Listed(columns)),
            (None, Some(function)) => Ok(Self::Computed(function)),
            _ => Err(Error::script("give either the argument columns or fn")),
        }
    }
}

fn check_cell(value: &Value) -> Result<()> {
    value
        .column_type()
        .map(drop)
        .ok_or_else(|| expected("a value that a column can hold", value))
}

fn set(call: &Call<'_>, tables: Stream, values: &Record) -> Result<Value> {
    values.values().iter().try_for_each(check_cell)?;
    let effects = ColumnEffects {
        touches_only_values: values.names().iter().all(|name| is_time_or_value(name)),
        renames: false,
        points: Some(PointUse::for_columns(values.names().iter())),
        is_repeatable: true,
        adds_no_nan: !values
            .values()
            .iter()
            .any(|value| matches!(value, Value::Float(_))),
    };
    let values = values.clone();
    rewrite(call, tables, effects, move |mut table, _| {
        values
            .iter()
            .for_each(|(name, value)| table.set(name, Vector::Constant(value.clone())));
        Ok(Some(table))
    })
}

fn keep_or_drop(
    call: &Call<'_>,
    tables: Stream,
    selector: ColumnSelector<Vec<Name>>,
    keeps_selected: bool,
) -> Result<Value> {
    let names = match selector {
        ColumnSelector::Listed(names) => names,
        ColumnSelector::Computed(closure) => {
            return rewrite(
                call,
                tables,
                ColumnEffects {
                    points: Some(PointUse::Ignores { keeps_time: false }),
                    is_repeatable: closure.is_pure(),
                    adds_no_nan: true,
                    ..ColumnEffects::default()
                },
                move |table, run| {
                    let function = RowFunction::new(&closure, run);
                    retain(table, |name| {
                        match function.call(&mut [("column", Value::String(name.clone()))])? {
                            Value::Bool(is_selected) => Ok(is_selected == keeps_selected),
                            other => Err(expected("fn to return a bool", &other)),
                        }
                    })
                },
            );
        }
    };

    if keeps_selected {
        return call.then(tables, Keep(names));
    }

    let touches_only_values = names.iter().all(|name| is_time_or_value(name));
    let keeps_time = !names.iter().any(|name| &**name == TIME);
    let effects = ColumnEffects {
        touches_only_values,
        renames: false,
        points: Some(PointUse::Ignores { keeps_time }),
        is_repeatable: true,
        adds_no_nan: true,
    };
    rewrite(call, tables, effects, move |table, _| {
        retain(table, |name| Ok(!names.contains(name)))
    })
}

fn rename_columns(
    mut table: Table,
    mut new_name: impl FnMut(&Name) -> Result<Value>,
) -> Result<Option<Table>> {
    let mut seen = foldhash::HashSet::default();
    let mut reservation = Reservation::new();
    for column in &mut table.columns {
        column.name = match new_name(&column.name)? {
            Value::String(name) => name,
            other => return Err(expected("a string as the new name", &other)),
        };
        reservation.add(column.name.len())?;
        if !seen.insert(column.name.clone()) {
            return Err(Error::script(format!(
                "two columns would be named {:?}",
                column.name
            )));
        }
    }
    Ok(Some(table))
}

fn rename(call: &Call<'_>, tables: Stream, selector: ColumnSelector<Record>) -> Result<Value> {
    let names = match selector {
        ColumnSelector::Listed(names) => names,
        ColumnSelector::Computed(closure) => {
            return rewrite(
                call,
                tables,
                ColumnEffects {
                    touches_only_values: false,
                    renames: true,
                    points: Some(PointUse::Any),
                    is_repeatable: closure.is_pure(),
                    adds_no_nan: false,
                },
                move |table, run| {
                    let function = RowFunction::new(&closure, run);
                    rename_columns(table, |name| {
                        function.call(&mut [("column", Value::String(name.clone()))])
                    })
                },
            );
        }
    };

    if let Some(other) = names
        .values()
        .iter()
        .find(|name| !matches!(name, Value::String(_)))
    {
        return Err(expected("a string as the new name", other));
    }

    let new_names = names.values().iter().filter_map(|name| match name {
        Value::String(name) => Some(name),
        _ => None,
    });
    let effects = ColumnEffects {
        touches_only_values: names.names().iter().all(|name| is_time_or_value(name)),
        renames: true,
        points: Some(PointUse::for_columns(names.names().iter().chain(new_names))),
        is_repeatable: true,
        adds_no_nan: true,
    };

    rewrite(call, tables, effects, move |table, _| {
        names
            .names()
            .iter()
            .try_for_each(|name| table.column(name).map(drop))?;
        rename_columns(table, |name| {
            Ok(names
                .get(name)
                .cloned()
                .unwrap_or_else(|| Value::String(name.clone())))
        })
    })
}

/// `duplicate`. It has a type of its own so that the planner can recognize it in `aggregateWindow`.
pub(crate) struct Duplicate {
    pub from: Name,
    pub to: Name,
}

impl Operation for Duplicate {
    fn is_repeatable(&self) -> bool {
        true
    }

    fn adds_no_nan(&self) -> bool {
        !is_time_or_value(&self.from)
    }

    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        input.rewrite(is_time_or_value(&self.to), |mut table| {
            let source = table.column(&self.from)?;
            // A key column stays in the key only if it is replaced by another one.
            let in_key = source.in_key && table.find(&self.to).is_some_and(|old| old.in_key);
            table.put(Column {
                name: self.to.clone(),
                in_key,
                values: source.values.clone(),
            });
            Ok(Some(table))
        })
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        key_after(is_time_or_value(&self.to), input)
    }

    fn row_wise(&self, input: KeyShape) -> Option<RowWise> {
        Some(RowWise::rewrite(
            is_time_or_value(&self.to),
            input,
            PointUse::for_columns([&self.from, &self.to]),
        ))
    }
}

/// Adds the operation of `fill`. Without a `value`, a null is replaced by the previous value.
fn fill(call: &Call<'_>, tables: Stream, name: Name, value: Option<Value>) -> Result<Value> {
    value.iter().try_for_each(check_cell)?;
    rewrite(
        call,
        tables,
        ColumnEffects {
            touches_only_values: is_time_or_value(&name),
            renames: false,
            points: value.as_ref().map(|_| PointUse::for_columns([&name])),
            is_repeatable: true,
            adds_no_nan: !matches!(value, Some(Value::Float(_))),
        },
        move |mut table, _| {
            if let Some(values) = fill_column(&table, &name, value.as_ref())? {
                table.set(&name, values);
            }
            Ok(Some(table))
        },
    )
}

/// The column with its nulls replaced by `value`, or else by the previous value. A missing column is created from
/// `value`; without one, the result is `None`.
fn fill_column(table: &Table, name: &str, value: Option<&Value>) -> Result<Option<Vector>> {
    let Some(value) = value else {
        let Some(Column { values: old, .. }) = table.find(name) else {
            return Ok(None);
        };
        let previous = (0..table.rows).scan(NO_ROW, |last, row| {
            *last = if old.is_valid(row) { row as Row } else { *last };
            Some(*last)
        });
        return Ok(Some(if old.constant().is_some() {
            old.clone()
        } else {
            old.take(&previous.collect::<Vec<_>>())?
        }));
    };

    let filler = Vector::Constant(value.clone());
    let Some(Column { values: old, .. }) = table.find(name) else {
        return Ok(Some(filler));
    };
    if old.kind() != filler.kind() {
        let column = old.kind().name();
        let given = filler.kind().name();
        return Err(Error::script(format!(
            "the column {name:?} is of type {column}, but the value is of type {given}"
        )));
    }

    Ok(Some(match old {
        _ if old.nulls(table.rows).is_none() => old.clone(),
        Vector::Constant(_) => filler.clone(),
        // The value becomes one more row, so that a long string is stored once.
        Vector::Varying(_) => {
            let segments = [
                Segment {
                    start: 0,
                    rows: table.rows,
                    values: old,
                },
                Segment {
                    start: table.rows,
                    rows: 1,
                    values: &filler,
                },
            ];
            let rows =
                (0..table.rows).map(|row| if old.is_valid(row) { row } else { table.rows } as Row);
            concat_vectors(name, &segments, table.rows + 1, Cell::Null)?
                .take(&rows.collect::<Vec<_>>())?
        }
    }))
}

/// Changes each time of a column that is not null.
fn map_times(times: &Vector, rows: usize, change: impl Fn(i64) -> Result<i64>) -> Result<Vector> {
    Ok(match times {
        Vector::Constant(Value::Time(time)) => Vector::Constant(Value::Time(change(*time)?)),
        Vector::Constant(_) => times.clone(),
        Vector::Varying(_) => {
            let changed = (0..rows).map(|row| {
                if let Cell::Time(time) = times.cell(row) {
                    change(time)
                } else {
                    Ok(0)
                }
            });
            Vector::new(
                Type::Time,
                changed.collect::<Result<_>>()?,
                times.nulls(rows),
            )?
        }
    })
}

struct TimeShift {
    duration: Duration,
    columns: Vec<Name>,
}

impl TimeShift {
    /// Returns true if distinct keys stay distinct. Adding months can move different days to the same one.
    fn keeps_keys_apart(&self, input: KeyShape) -> bool {
        input == KeyShape::Series || self.duration.months == 0
    }
}

impl Operation for TimeShift {
    fn is_repeatable(&self) -> bool {
        true
    }

    fn row_wise(&self, input: KeyShape) -> Option<RowWise> {
        Some(RowWise {
            merges: !self.keeps_keys_apart(input),
            points: PointUse::Any,
        })
    }

    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let keeps_keys_apart = self.keeps_keys_apart(input.key);
        let shift = |mut table: Table| {
            for name in &self.columns {
                if table.find(name).is_some() {
                    let shifted =
                        map_times(table.typed_column(name, Type::Time)?, table.rows, |time| {
                            Ok(self.duration.saturating_add_to(time))
                        })?;
                    table.set(name, shifted);
                }
            }
            Ok(Some(table))
        };
        if keeps_keys_apart {
            Ok(input.map(shift))
        } else {
            input.regroup(shift)
        }
    }

    fn bounds(&self, input: Option<Bounds>) -> Option<Bounds> {
        let shift = |time| self.duration.saturating_add_to(time);
        input.map(|Bounds { start, stop }| Bounds {
            start: shift(start),
            stop: shift(stop),
        })
    }
}

fn truncate(call: &Call<'_>, tables: Stream, name: Name, unit: Duration) -> Result<Value> {
    let location = call.location();
    location.truncate(0, unit)?;
    replace(call, tables, name.clone(), PointUse::Any, move |table| {
        let truncated = || {
            map_times(table.typed_column(&name, Type::Time)?, table.rows, |time| {
                location.truncate(time, unit)
            })
        };
        (table.rows > 0).then(truncated).transpose()
    })
}

/// Adds an operation that converts `_value`. Like `map`, it drops empty tables.
fn convert(call: &Call<'_>, tables: Stream, kind: Type) -> Result<Value> {
    let points = if kind == Type::Float {
        PointUse::ToFloat
    } else {
        PointUse::Any
    };
    replace(
        call,
        tables,
        VALUE.into(),
        points,
        move |table| match table.find(VALUE) {
            _ if table.rows == 0 => Ok(None),
            Some(column) => convert_column(&column.values, table.rows, kind).map(Some),
            None => Ok(Some(Vector::Constant(Value::TypedNull(kind)))),
        },
    )
}
