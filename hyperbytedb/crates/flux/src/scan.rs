//! The operations that read storage. Only the planner creates them.

use std::collections::BTreeSet;

use crate::error::{Error, Result};
use crate::functions::reducers::WEIGHT;
use crate::storage::{
    Aggregate, AggregateFunction, FIELD, FieldType, FieldValue, MEASUREMENT, Predicate, Read,
    Series, SeriesStream,
};
use crate::stream::{Bounds, Input, KeyShape, Merger, Operation, Run, Tables};
use crate::table::{Column, START, STOP, TIME, Table, VALUE, concat, is_bound, is_time_or_value};
use crate::value::{Name, Value};
use crate::vector::{Cell, Row, Type, Vector};

/// How much of InfluxDB's meaning of "directly behind storage" the next operation gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Closeness {
    Direct,
    /// The scan includes a filter that InfluxDB's storage cannot take. Only further filters still reach storage.
    Filtered,
    /// The stream is used more than once.
    Shared,
}

/// `from |> range`, with what storage takes over from the following operations.
#[derive(Debug, Clone)]
pub(crate) struct Scan {
    pub read: Read,
    pub closeness: Closeness,
    /// The columns of a `group` directly behind storage.
    pub group: Option<Vec<Name>>,
    /// The next operation gives the same answer if it gets these rows instead of the points. Counts come with a
    /// [`WEIGHT`].
    pub aggregate: Option<Aggregate>,
    /// The next operation drops the tags outside the key.
    pub only_key: bool,
    /// The next operation only counts the rows, so their types may differ.
    pub only_count: bool,
}

/// The names that every table of a scan has, so that they are allocated once.
struct Names([Name; 7]);

impl Scan {
    pub fn new(read: Read) -> Self {
        Self {
            read,
            closeness: Closeness::Direct,
            group: None,
            aggregate: None,
            only_key: false,
            only_count: false,
        }
    }

    /// The series, and whether they are aggregated.
    fn series<'a>(&'a self, run: Run<'a>) -> Result<(SeriesStream<'a>, bool)> {
        if self.read.predicate == Predicate::Constant(false) {
            return Ok((Box::new(std::iter::empty()), false));
        }
        if !run.settings.speed_ups {
            let all = run.storage.read(&Read {
                predicate: Predicate::Constant(true),
                ..self.read.clone()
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
            .map(|aggregate| run.storage.aggregate(&self.read, aggregate))
            .transpose()?
            .flatten()
        {
            Some(series) => Ok((series, true)),
            None => Ok((run.storage.read(&self.read)?, false)),
        }
    }

    fn table(&self, series: &Series, is_aggregated: bool, names: &Names) -> Result<Table> {
        let Names([start, stop, time, value, field, measurement, weight]) = names;
        let rows = series.times.len();
        let mut times = Vector::from_times(&series.times);
        if series
            .times
            .values()
            .first()
            .is_some_and(|&first| first < self.read.start_ns)
        {
            let clamped = series
                .times
                .values()
                .iter()
                .map(|&time| time.max(self.read.start_ns));
            times = Vector::new(Type::Time, clamped.collect(), None);
        }
        let values = Vector::from_arrow(&series.values)?;
        let weights = match (&self.aggregate, &series.counts) {
            (
                Some(Aggregate {
                    function: AggregateFunction::Count,
                    ..
                }),
                _,
            ) if is_aggregated => Some(values.clone()),
            (_, Some(counts)) => Some(Vector::from_arrow(counts)?),
            _ => None,
        };
        let mut columns = Vec::with_capacity(7 + series.tags.len());
        columns.push(Column::key(start.clone(), Value::Time(self.read.start_ns)));
        columns.push(Column::key(stop.clone(), Value::Time(self.read.stop_ns)));
        columns.push(Column::new(time.clone(), times));
        columns.push(Column::new(
            value.clone(),
            if self.only_count {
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
        for (key, text) in [(field, &series.field), (measurement, &series.measurement)]
            .into_iter()
            .chain(tags)
        {
            let in_key = self.group.as_ref().is_none_or(|group| group.contains(key));
            if in_key || !self.only_key {
                columns.push(Column {
                    name: key.clone(),
                    in_key,
                    values: Vector::Constant(Value::String(text.clone())),
                });
            }
        }
        sort_tags(&mut columns);
        columns.extend(weights.map(|weights| Column::new(weight.clone(), weights)));
        Ok(Table::new(columns, rows))
    }
}

fn sort_tags(columns: &mut [Column]) {
    columns[4..].sort_unstable_by(|one, other| one.name.cmp(&other.name));
}

impl Operation for Scan {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let names = Names([START, STOP, TIME, VALUE, FIELD, MEASUREMENT, WEIGHT].map(Name::from));
        let (all, is_aggregated) = self.series(run)?;
        let Some(group) = &self.group else {
            return Ok(Box::new(
                all.map(move |series| self.table(&series?, is_aggregated, &names)),
            ));
        };
        let mut merger = Merger::new(run);
        let mut types: Vec<FieldType> = Vec::new();
        for series in all {
            let series = series?;
            let mut table = self.table(&series, is_aggregated, &names)?;
            table.absent_key = group
                .iter()
                .filter(|name| table.find(name).is_none())
                .cloned()
                .collect();
            match types.get(merger.push(table)?) {
                None => types.push(series.field_type),
                Some(&other) if other != series.field_type && !self.only_count => {
                    return Err(Error::script(
                        "fields of different types cannot be in one table; group by _field, or filter them",
                    ));
                }
                Some(_) => {}
            }
        }
        Ok(merger.finish_with(move |tables| {
            // For storage, a missing tag is an empty one.
            let mut table = concat(tables, Cell::String(""), run)?;
            sort_tags(&mut table.columns);
            Ok(table)
        }))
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
    Ok((!rows.is_empty()).then(|| Series {
        times,
        values: values.take(&rows).to_arrow(rows.len()),
        ..series
    }))
}

/// The values of one tag, or the tag keys, as one table.
pub(crate) struct IndexScan {
    pub read: Read,
    /// `None` asks for the keys.
    pub tag: Option<Name>,
}

impl IndexScan {
    /// InfluxDB's index does not know which series has which field. It then looks at the points of the exact range.
    fn needs_points(&self) -> bool {
        fn mentions(predicate: &Predicate, test: &impl Fn(&str) -> bool) -> bool {
            match predicate {
                Predicate::And(operands) | Predicate::Or(operands) => {
                    operands.iter().any(|one| mentions(one, test))
                }
                Predicate::Tag { key, .. } => test(key),
                _ => false,
            }
        }
        let lists_fields = self.tag.as_deref() == Some(FIELD);
        let predicate = &self.read.predicate;
        predicate.tests_values()
            || mentions(predicate, &|key| {
                key == FIELD || (lists_fields && key != MEASUREMENT)
            })
    }

    fn names(&self, run: Run<'_>) -> Result<Vec<String>> {
        if !self.needs_points() {
            return match self.tag.as_deref() {
                None => run.storage.tag_keys(&self.read),
                Some(MEASUREMENT) => run.storage.tag_values(
                    &Read {
                        start_ns: i64::MIN,
                        stop_ns: i64::MAX,
                        ..self.read.clone()
                    },
                    MEASUREMENT,
                ),
                Some(key) => run.storage.tag_values(&self.read, key),
            };
        }
        let scan = Scan {
            aggregate: Some(Aggregate::one_point()),
            ..Scan::new(self.read.clone())
        };
        let (mut names, mut held) = (BTreeSet::new(), run.hold());
        for series in scan.series(run)?.0 {
            let series = series?;
            run.check()?;
            let keys = series
                .tags
                .iter()
                .filter(|_| self.tag.is_none())
                .map(|(key, _)| &**key);
            for name in keys.chain(self.tag.as_ref().map(|key| tag(&series, key))) {
                if !names.contains(name) {
                    held.add(name.len() + size_of::<String>())?;
                    names.insert(name.to_string());
                }
            }
        }
        Ok(names.into_iter().collect())
    }
}

impl Aggregate {
    /// Some point of each series and field.
    pub(crate) fn one_point() -> Self {
        Self {
            function: AggregateFunction::First,
            window: None,
            with_times: false,
            with_counts: false,
            group_by: None,
        }
    }
}

impl Operation for IndexScan {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let mut names = self.names(input.run)?;
        names.sort_unstable();
        names.dedup();
        let fixed = [START, STOP, FIELD, MEASUREMENT]
            .into_iter()
            .filter(|_| self.tag.is_none());
        let all: Vec<&str> = fixed.chain(names.iter().map(String::as_str)).collect();
        let table = Table::new(
            vec![Column::new(
                VALUE,
                Vector::from_strings(all.iter().copied()),
            )],
            all.len(),
        );
        Ok(Box::new(std::iter::once(Ok(table))))
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Tags
    }

    fn bounds(&self, _: Option<Bounds>) -> Option<Bounds> {
        Some(Bounds {
            start: self.read.start_ns,
            stop: self.read.stop_ns,
        })
    }
}
