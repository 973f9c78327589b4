//! `to` and `experimental.to`, which write tables to a bucket and pass them on.
//!
//! Points are written in batches while the tables are pulled through, so a script that fails may already have written
//! some. The last batch is written when the input ends, which is why every consumer must read its input to the end. A
//! call of `to` runs even if nothing uses its result.

use std::sync::Arc;

use arrow_array::Int64Array;

use super::alert::Commit;
use super::arguments::{Any, ColumnNames, RowFn, Text};
use super::declare::declare;
use super::sources::bucket_ref;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::{RowFunction, RowSource};
use crate::storage::{BucketRef, FIELD, MEASUREMENT, Points};
use crate::stream::Stream;
use crate::stream::{Input, Operation, RunContext, Tables};
use crate::table::{Column, TIME, Table, VALUE, is_bound};
use crate::value::{Closure, Name, Value};
use crate::vector::{Cell, NO_ROW, Row, RowClasses, Type, Vector};

/// The size from which points are handed to storage.
const BATCH_BYTES: usize = 1 << 20;
/// The column of the statuses and notifications of `monitor`. All of one run have its time, and the last is meant to win.
const CHECK_ID: &str = "_check_id";

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Writes `_value` as the field `_field`, with the other string columns as tags. Rows without a value or a time are skipped.
    tables: Stream |> "to"(
        bucket: Option<Text>, bucketID: Option<Text>, org: Option<Any>, orgID: Option<Any>, timeColumn: Name = "_time",
        measurementColumn: Name = "_measurement", tagColumns: Option<ColumnNames>, fieldFn: Option<RowFn>
    ) => {
        let field_sources = fieldFn.iter().flat_map(|closure| closure.lambda.row_uses().members).collect();
        let layout = Layout {
            time: timeColumn,
            measurement: measurementColumn,
            tags: tagColumns,
            fields: fieldFn,
            field_sources
        };
        add(call, tables, To { bucket: bucket_ref(bucket, bucketID)?, layout: Some(layout) })
    };
    /// Writes pivoted tables: the key gives the tags, and the other columns are fields.
    tables: Stream |> "experimental.to"(
        bucket: Option<Text>, bucketID: Option<Text>, org: Option<Any>, orgID: Option<Any>
    ) => add(call, tables, To { bucket: bucket_ref(bucket, bucketID)?, layout: None });
};

/// Adds the operation, and registers it as an effect so that it runs in any case.
fn add(call: &Call<'_>, tables: Stream, to: To) -> Result<Value> {
    let stream = call.append(tables, to)?;
    call.machine.effects.borrow_mut().push(stream.clone());
    Ok(Value::Stream(stream))
}

/// Returns true if the stream's own operation writes points.
pub(crate) fn is_write(stream: &Stream) -> bool {
    stream.operation::<To>().is_some() || stream.operation::<Commit>().is_some()
}

/// The arguments of `to` that say which columns make up a point.
struct Layout {
    time: Name,
    measurement: Name,
    tags: Option<Vec<Name>>,
    fields: Option<Arc<Closure>>,
    /// The columns that `fields` reads, which are no tags by default.
    field_sources: Vec<Name>,
}

/// Writes the tables that pass through it.
pub(crate) struct To {
    pub bucket: BucketRef,
    /// `None` for pivoted tables.
    layout: Option<Layout>,
}

/// The columns of a table that make up its points.
struct PointColumns<'a> {
    time: &'a str,
    measurement: &'a Vector,
    tags: Vec<&'a Column>,
    fields: Vec<Column>,
    /// The column that names the only field.
    field_names: Option<&'a Vector>,
}

impl Layout {
    fn point_columns<'a>(
        &'a self,
        table: &'a Table,
        run: RunContext<'_>,
    ) -> Result<PointColumns<'a>> {
        let is_tag = |column: &&Column| match &self.tags {
            Some(names) => names.contains(&column.name),
            None => {
                let is_reserved =
                    [FIELD, VALUE, MEASUREMENT, &self.measurement].contains(&&*column.name);
                column.values.kind() == Type::String
                    && !is_reserved
                    && !self.field_sources.contains(&column.name)
            }
        };
        let (fields, field_names) = match &self.fields {
            Some(closure) => (
                RowFunction::new(closure, run)
                    .records(&[RowSource::new("r", table)])?
                    .columns,
                None,
            ),
            None => (
                vec![table.column(VALUE)?.clone()],
                Some(table.typed_column(FIELD, Type::String)?),
            ),
        };
        let measurement = table.typed_column(&self.measurement, Type::String)?;
        Ok(PointColumns {
            time: &self.time,
            measurement,
            tags: table.columns.iter().filter(is_tag).collect(),
            fields,
            field_names,
        })
    }
}

fn pivoted_point_columns(table: &Table) -> Result<PointColumns<'_>> {
    if !table.column(MEASUREMENT)?.in_key
        || table.key_columns().any(|column| &*column.name == FIELD)
    {
        return Err(Error::script(
            "the group key must have _measurement, and must not have _field; pivot the fields first",
        ));
    }
    let columns = || {
        table.columns.iter().filter(|column| {
            !is_bound(&column.name) && ![TIME, MEASUREMENT].contains(&&*column.name)
        })
    };
    Ok(PointColumns {
        time: TIME,
        measurement: table.typed_column(MEASUREMENT, Type::String)?,
        tags: columns().filter(|column| column.in_key).collect(),
        fields: columns().filter(|column| !column.in_key).cloned().collect(),
        field_names: None,
    })
}

/// The rows that have a time. The others are neither written nor passed on.
fn with_times(table: Table, column: &str) -> Result<Table> {
    match table
        .find(column)
        .and_then(|times| times.values.nulls(table.rows))
    {
        Some(nulls) => table.take(
            &nulls
                .valid_indices()
                .map(|row| row as Row)
                .collect::<Vec<_>>(),
        ),
        None => Ok(table),
    }
}

/// Storage holds neither nulls nor floats that are not finite.
fn is_stored(values: &Vector, row: Row) -> bool {
    match values.cell(row as usize) {
        Cell::Null => false,
        Cell::Float(number) => number.is_finite(),
        _ => true,
    }
}

impl PointColumns<'_> {
    /// The name of a field to which two of these rows of one series give different values at one time.
    fn overwritten_field(&self, rows: &[Row], times: &[i64]) -> Option<&str> {
        let time = |row: &Row| times[*row as usize];
        if rows.is_sorted_by(|a, b| time(a) < time(b)) {
            return None;
        }

        let mut rows = rows.to_vec();
        rows.sort_unstable_by_key(time);
        let field = self.fields.iter().find(|field| {
            rows.chunk_by(|a, b| time(a) == time(b)).any(|rows| {
                let mut cells = rows
                    .iter()
                    .filter(|&&row| is_stored(&field.values, row))
                    .map(|&row| field.values.cell(row as usize));
                cells
                    .next()
                    .is_some_and(|first| cells.any(|cell| cell != first))
            })
        })?;

        let name = self
            .field_names
            .and_then(|names| names.string(rows[0] as usize));
        Some(name.unwrap_or(&field.name))
    }

    /// The points of some rows of one series.
    fn points(&self, rows: &[Row], times: &[i64]) -> Result<Points> {
        let first = rows[0] as usize;
        let name = |values: &Vector, what: &str| match values.string(first) {
            Some(name) if !name.is_empty() => Ok(Name::from(name)),
            _ => Err(Error::script(format!("a row has no {what}"))),
        };

        let tags = self.tags.iter().filter_map(|tag| {
            Some((
                tag.name.clone(),
                tag.values
                    .string(first)
                    .filter(|text| !text.is_empty())?
                    .into(),
            ))
        });
        let mut tags: Vec<_> = tags.collect();
        tags.sort_unstable();

        let mut fields = Vec::new();
        for field in &self.fields {
            let stored: Vec<_> = rows
                .iter()
                .map(|&row| {
                    if is_stored(&field.values, row) {
                        row
                    } else {
                        NO_ROW
                    }
                })
                .collect();
            if stored.iter().any(|&row| row != NO_ROW) {
                let name = self
                    .field_names
                    .map_or(Ok(field.name.clone()), |names| name(names, "_field"))?;
                fields.push((name, field.values.take(&stored)?.to_arrow(rows.len())));
            }
        }

        let times = Int64Array::from_iter_values(rows.iter().map(|&row| times[row as usize]));
        Ok(Points {
            measurement: name(self.measurement, "measurement")?,
            tags: tags.into(),
            times,
            fields,
        })
    }
}

/// The points that are not written yet.
struct WriteBatch<'a> {
    bucket: &'a BucketRef,
    run: RunContext<'a>,
    points: Vec<Points>,
    /// Their estimated size.
    bytes: usize,
    /// Set once the storage has let rows overwrite each other.
    may_overwrite: bool,
}

impl WriteBatch<'_> {
    fn add(&mut self, table: &Table, parts: &PointColumns<'_>) -> Result<()> {
        if let Some(tag) = parts
            .tags
            .iter()
            .find(|tag| tag.values.kind() != Type::String)
        {
            return Err(Error::script(format!(
                "the column {:?} would be a tag, so it must be of type string",
                tag.name
            )));
        }

        let times = table.typed_column(parts.time, Type::Time)?.ints(table.rows);
        let series: Vec<_> = parts
            .tags
            .iter()
            .map(|tag| &tag.values)
            .chain([parts.measurement])
            .chain(parts.field_names)
            .collect();

        for rows in RowClasses::new(&series, table.rows, self.run.budget)?
            .members()?
            .iter()
        {
            let mut rows = rows.to_vec();
            rows.retain(|&row| {
                parts
                    .fields
                    .iter()
                    .any(|field| is_stored(&field.values, row))
            });

            if table.find(CHECK_ID).is_none() {
                self.check_overwrites(parts, &rows, &times)?;
            }

            self.bytes += 64 * series.len();
            let mut start = 0;
            for (index, &row) in rows.iter().enumerate() {
                self.bytes += parts
                    .fields
                    .iter()
                    .map(|field| 16 + field.values.string(row as usize).map_or(0, str::len))
                    .sum::<usize>();
                if self.bytes >= BATCH_BYTES || index + 1 == rows.len() {
                    self.points
                        .push(parts.points(&rows[start..=index], &times)?);
                    start = index + 1;
                }
                if self.bytes >= BATCH_BYTES {
                    self.write()?;
                }
            }
        }
        Ok(())
    }

    /// Compares only the rows of one table, because those of earlier tables are no longer in memory.
    fn check_overwrites(
        &mut self,
        parts: &PointColumns<'_>,
        rows: &[Row],
        times: &[i64],
    ) -> Result<()> {
        if !self.may_overwrite
            && let Some(field) = parts.overwritten_field(rows, times)
        {
            self.run.storage.allow_overwrite(Error::script(format!(
                "two rows have different values for the field {field:?} of one series at one time, so one overwrites the \
                 other; keep the tags that tell them apart, or combine the rows first, as with aggregateWindow; points \
                 that are written already stay"
            )))?;
            self.may_overwrite = true;
        }
        Ok(())
    }

    fn write(&mut self) -> Result<()> {
        let points = std::mem::take(&mut self.points);
        self.bytes = 0;
        self.run.check()?;
        if points.is_empty() || self.run.settings.is_muted {
            Ok(())
        } else {
            self.run.storage.write(self.bucket, &points)
        }
    }
}

impl To {
    /// Returns true for `experimental.to`, which writes pivoted tables.
    pub fn is_wide(&self) -> bool {
        self.layout.is_none()
    }
}

impl Operation for To {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let Input {
            run, mut tables, ..
        } = input;
        let mut batch = WriteBatch {
            bucket: &self.bucket,
            run,
            points: Vec::new(),
            bytes: 0,
            may_overwrite: false,
        };
        let mut next = move || -> Result<Option<Table>> {
            let table = tables.next().transpose()?;
            let time = self.layout.as_ref().map_or(TIME, |layout| &layout.time);
            let table = table.map(|table| with_times(table, time)).transpose()?;
            match (&table, &self.layout) {
                (None, _) => batch.write()?,
                (Some(table), _) if table.rows == 0 => {}
                (Some(table), Some(layout)) => {
                    batch.add(table, &layout.point_columns(table, run)?)?
                }
                (Some(table), None) => batch.add(table, &pivoted_point_columns(table)?)?,
            }
            Ok(table)
        };
        Ok(Box::new(std::iter::from_fn(move || next().transpose())))
    }
}
