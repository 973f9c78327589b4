//! The operations that read storage. Only the planner creates them.
//!
//! A [`Scan`] turns each series and field into one table with the columns `_start`, `_stop`, `_time` and `_value`,
//! followed by `_field`, `_measurement` and the tags, sorted by name. Everything but `_time` and `_value` is constant
//! and, unless the scan includes a `group`, in the group key.

mod index;
mod tag_test;

use std::sync::Arc;

use points::FieldType;

use crate::error::{Error, Result};
use crate::functions::reducers::{PARTIAL_MEAN, WEIGHT};

use crate::storage::{
    Aggregate, AggregateFunction, FIELD, FieldValue, MEASUREMENT, Predicate, Read, Series,
    SeriesStream,
};
use crate::stream::{Bounds, Input, KeyShape, Merger, Operation, RunContext, Tables};
use crate::table::{Column, START, STOP, TIME, Table, VALUE, concat, is_bound, is_time_or_value};
use crate::value::{Name, Value};
use crate::vector::{Cell, Row, Type, Vector};

pub(crate) use index::IndexScan;
pub(crate) use tag_test::TagTest;

/// Which of the operations after a scan InfluxDB would still push into its storage, where they have another meaning. It
/// says nothing about what this interpreter may push down as an optimization.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StorageRules {
    /// The next operation is directly behind storage.
    All,
    /// The scan includes a filter that InfluxDB's storage cannot take. Only further filters still reach storage.
    OnlyFilters,
    /// The stream is yielded or has several consumers, so InfluxDB pushes nothing further down.
    None,
}

/// `from |> range`, with what storage takes over from the following operations.
#[derive(Debug, Clone)]
pub(crate) struct Scan {
    /// Equal for the scans that stem from one call of `from`.
    pub source: usize,
    pub read: Read,
    pub rules: StorageRules,
    /// Conditions that a later `filter` applies. Series that fail them need not be read.
    pub tag_tests: Vec<TagTest>,
    /// The columns of a `group` directly behind storage.
    pub group: Option<Arc<[Name]>>,
    /// An aggregate for storage to try. The next operation gives the same result for its rows as for the points.
    /// Counts, and means that are not final, come as partial aggregates; see [`WEIGHT`].
    pub aggregate: Option<Aggregate>,
    /// Whether the next operation merges the series of a `group`, with [`concat_series`], instead of this scan.
    pub defers_merge: bool,
    /// Whether the tags outside the key can be left out, because the next operation drops them.
    pub key_only: bool,
    /// Whether the next operation only counts rows. The values become zeros, so that fields of any type can be merged.
    pub count_only: bool,
}

/// The names that every table of a scan has, so that they are allocated once.
struct FixedColumnNames {
    start: Name,
    stop: Name,
    time: Name,
    value: Name,
    field: Name,
    measurement: Name,
    weight: Name,
    mean: Name,
}

impl FixedColumnNames {
    fn new() -> Self {
        Self {
            start: START.into(),
            stop: STOP.into(),
            time: TIME.into(),
            value: VALUE.into(),
            field: FIELD.into(),
            measurement: MEASUREMENT.into(),
            weight: WEIGHT.into(),
            mean: PARTIAL_MEAN.into(),
        }
    }
}

impl Scan {
    pub fn new(source: usize, read: Read) -> Self {
        Self {
            source,
            read,
            rules: StorageRules::All,
            tag_tests: Vec::new(),
            defers_merge: false,
            group: None,
            aggregate: None,
            key_only: false,
            count_only: false,
        }
    }

    /// The series of the read, and whether storage has aggregated them. Without optimizations, storage gets no
    /// predicate, and [`matching`] applies it instead.
    fn series<'a>(&'a self, read: &Read, run: RunContext<'a>) -> Result<(SeriesStream<'a>, bool)> {
        if read.predicate == Predicate::Constant(false) {
            return Ok((Box::new(std::iter::empty()), false));
        }
        if !run.settings.optimize {
            let all = run.storage.read(&Read {
                predicate: Predicate::Constant(true),
                ..read.clone()
            })?;
            let matching = all.filter_map(|series| {
                series
                    .and_then(|series| matching(series, &self.read.predicate))
                    .transpose()
            });
            return Ok((Box::new(matching), false));
        }
        match self
            .aggregate
            .as_ref()
            .map(|aggregate| run.storage.aggregate(read, aggregate))
            .transpose()?
            .flatten()
        {
            Some(series) => Ok((series, true)),
            None => Ok((run.storage.read(read)?, false)),
        }
    }

    /// Converts one series to a table.
    fn table(
        &self,
        series: &Series,
        is_aggregated: bool,
        names: &FixedColumnNames,
    ) -> Result<Table> {
        let rows = series.times.len();
        let mut times = Vector::from_times(&series.times)?;
        if series.times.value(0) < self.read.start_ns {
            let clamped = series
                .times
                .values()
                .iter()
                .map(|&time| time.max(self.read.start_ns));
            times = Vector::new(Type::Time, clamped.collect(), None)?;
        }

        let mut values = Vector::from_arrow(&series.values)?;
        if rows == 1 {
            times = times.take(&[0])?;
            values = values.take(&[0])?;
        }

        let function = match &self.aggregate {
            Some(aggregate) if is_aggregated => Some(aggregate.function),
            _ => None,
        };
        let partials = match (function, &series.counts) {
            (Some(AggregateFunction::Count), _) => {
                vec![Column::new(names.weight.clone(), values.clone())]
            }
            (_, Some(counts)) => vec![
                Column::new(names.mean.clone(), values.clone()),
                Column::new(names.weight.clone(), Vector::from_arrow(counts)?),
            ],
            _ => Vec::new(),
        };
        if !partials.is_empty() {
            values = Vector::Constant(Value::TypedNull(column_type(series.field_type)));
        }

        let mut columns = Vec::with_capacity(6 + series.tags.len() + partials.len());
        columns.push(Column::key(
            names.start.clone(),
            Value::Time(self.read.start_ns),
        ));
        columns.push(Column::key(
            names.stop.clone(),
            Value::Time(self.read.stop_ns),
        ));
        columns.push(Column::new(names.time.clone(), times));
        columns.push(Column::new(
            names.value.clone(),
            if self.count_only {
                Vector::Constant(Value::Int(0))
            } else {
                values
            },
        ));

        let is_hidden = |key: &str| {
            is_time_or_value(key) || is_bound(key) || key == FIELD || key == MEASUREMENT
        };
        let tags = series
            .tags
            .iter()
            .filter(|(key, _)| !is_hidden(key))
            .map(|(key, text)| (key, text));
        for (key, text) in [
            (&names.field, &series.field),
            (&names.measurement, &series.measurement),
        ]
        .into_iter()
        .chain(tags)
        {
            let in_key = self.group.as_ref().is_none_or(|group| group.contains(key));
            if in_key || !self.key_only {
                columns.push(Column {
                    name: key.clone(),
                    in_key,
                    values: Vector::Constant(Value::String(text.clone())),
                });
            }
        }
        sort_tags(&mut columns);
        columns.extend(partials);

        let mut table = Table::new(columns, rows);
        let absent = self
            .group
            .iter()
            .flat_map(|group| group.iter())
            .filter(|name| table.find(name).is_none());
        table.absent_key = absent.cloned().collect();
        table.key_order.clone_from(&self.group);
        Ok(table)
    }
}

fn column_type(field_type: FieldType) -> Type {
    match field_type {
        FieldType::Float => Type::Float,
        FieldType::Integer => Type::Int,
        FieldType::Unsigned => Type::UInt,
        FieldType::Boolean => Type::Bool,
        FieldType::String => Type::String,
    }
}

/// Merges the series of a `group` directly behind storage, for which a missing tag is an empty one.
pub(crate) fn concat_series(tables: Vec<Table>, run: RunContext<'_>) -> Result<Table> {
    let kind = |table: &Table| table.find(VALUE).map(|column| column.values.kind());
    if tables.iter().any(|table| kind(table) != kind(&tables[0])) {
        return Err(Error::script(
            "fields of different types cannot be in one table; group by _field, or filter them",
        ));
    }
    let mut table = concat(tables, Cell::String(""), run)?;
    sort_tags(&mut table.columns);
    Ok(table)
}

/// Sorts the columns that follow `_start`, `_stop`, `_time` and `_value` by name.
pub(crate) fn sort_tags(columns: &mut [Column]) {
    columns[4..].sort_unstable_by(|one, other| one.name.cmp(&other.name));
}

impl Operation for Scan {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let names = FixedColumnNames::new();
        let mut read = input.snapshots.read(self, run)?;
        for test in &self.tag_tests {
            read.predicate = Predicate::all([test.predicate(&read, run)?, read.predicate]);
        }
        let (all, is_aggregated) = self.series(&read, run)?;
        let mut tables = all.map(move |series| self.table(&series?, is_aggregated, &names));
        if self.group.is_none() || self.defers_merge {
            return Ok(Box::new(tables));
        }
        let mut merger = Merger::with_concat(run, concat_series, None);
        tables.try_for_each(|table| merger.push(table?))?;
        Ok(merger.finish())
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        if self.group.is_some() {
            KeyShape::Tags
        } else {
            KeyShape::Series
        }
    }

    fn bounds(&self, _: Option<Bounds>) -> Option<Bounds> {
        Some(Bounds {
            start: self.read.start_ns,
            stop: self.read.stop_ns,
        })
    }
}

/// The value of a tag, of `_measurement` or of `_field`. A missing tag is empty.
fn tag<'a>(series: &'a Series, key: &str) -> &'a str {
    match key {
        MEASUREMENT => &series.measurement,
        FIELD => &series.field,
        _ => series
            .tags
            .iter()
            .find(|(other, _)| &**other == key)
            .map_or("", |(_, value)| value),
    }
}

/// Applies a predicate without the help of storage.
fn matching(series: Series, predicate: &Predicate) -> Result<Option<Series>> {
    fn accepts(predicate: &Predicate, cell: Cell<'_>) -> bool {
        match (predicate, cell) {
            (Predicate::Constant(value), _) => *value,
            (Predicate::And(operands), _) => operands.iter().all(|operand| accepts(operand, cell)),
            (Predicate::Or(operands), _) => operands.iter().any(|operand| accepts(operand, cell)),
            (Predicate::Text(test), Cell::String(text)) => test.accepts(text),
            (Predicate::Value(comparison, literal), _) => {
                let literal = match *literal {
                    FieldValue::Float(number) => Cell::Float(number),
                    FieldValue::Int(number) => Cell::Int(number),
                    FieldValue::UInt(number) => Cell::UInt(number),
                    FieldValue::Bool(value) => Cell::Bool(value),
                };
                comparison.accepts(crate::machine::order(cell, literal))
            }
            _ => false,
        }
    }

    let predicate = predicate
        .for_field(&series.field, series.field_type)
        .with_tags(|key| Some(tag(&series, key)));
    if let Predicate::Constant(matches) = predicate {
        return Ok(matches.then_some(series));
    }

    let values = Vector::from_arrow(&series.values)?;
    let rows: Vec<Row> = (0..series.times.len() as Row)
        .filter(|&row| accepts(&predicate, values.cell(row as usize)))
        .collect();

    let times = rows
        .iter()
        .map(|&row| series.times.value(row as usize))
        .collect::<Vec<_>>()
        .into();
    let values = values.take(&rows)?.to_arrow(rows.len());
    Ok((!rows.is_empty()).then(|| Series {
        times,
        values,
        ..series
    }))
}
