//! Pushes aggregates down to the reader, so that it can use summaries and no raw point reaches the interpreter.
//!
//! One scan aggregates all selected fields of a measurement, so they must share a filter. If they do not, or a field's
//! type does not fit the function, the whole read is declined and the interpreter aggregates the points itself.
//!
//! The reader orders groups differently from Flux. The results of a measurement are therefore collected, sorted by
//! their tags, and then split into one series for each field.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch, StringArray, UInt32Array};
use arrow_select::concat::concat;
use arrow_select::take::take;
use flux::{Aggregate, AggregateFunction, Predicate, Read, Series, Tags};
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::scan::{
    self, AggregateCall, BucketInterval, FieldType, Scan, ScanOutput, ScanReader, ScanWindow,
};

use crate::condition::{matching_values, scan_filter};
use crate::points::RowMask;
use crate::selection::{SelectedField, TableSelection, time_span};
use crate::{BucketReader, SeriesStream, arrow_error, chain};

/// The results of the scans of one measurement. They stay in their batches, because a copy for each of many series would
/// take ten times the memory.
struct ScanResults {
    table: TableSelection,
    measurement: Arc<str>,
    aggregate: Aggregate,
    /// The tags that the scans group by.
    keys: Vec<Arc<str>>,
    batches: Vec<ResultBatch>,
}

/// One batch of a scan's output.
struct ResultBatch {
    /// The values of the tags that the scan groups by. A missing tag is empty.
    dimensions: Vec<StringArray>,
    /// The times, and then the columns of each field.
    columns: Vec<ArrayRef>,
    /// Which of the [`TableSelection::fields`] it has.
    fields: Range<usize>,
    /// The mean memory of a row.
    row_bytes: usize,
}

/// The rows of one group in one batch.
struct GroupSlice {
    batch: usize,
    rows: Range<usize>,
}

impl<'a> BucketReader<'a> {
    /// Implements [`flux::Storage::aggregate`].
    ///
    /// # Errors
    /// As [`BucketReader::read`].
    pub fn aggregate(
        self,
        read: &Read,
        aggregate: &Aggregate,
    ) -> Result<Option<SeriesStream<'a>>, QueryError> {
        let tables = self.select(&read.predicate, time_span(read))?;
        let accepts = |field: &SelectedField| accepts(aggregate.function, field.field.field_type);
        let can_scan =
            |table: &TableSelection| table.has_one_filter() && table.fields.iter().all(accepts);
        if !tables.iter().all(can_scan) {
            return Ok(None);
        }
        let aggregate = aggregate.clone();
        let open = move |table| self.aggregate_table(table, &aggregate);
        Ok(Some(chain(tables, open)))
    }

    /// The table must [have one filter](TableSelection::has_one_filter).
    fn aggregate_table(
        &self,
        table: TableSelection,
        aggregate: &Aggregate,
    ) -> Result<SeriesStream<'a>, QueryError> {
        let keys: Vec<Arc<str>> = match &aggregate.group_by {
            Some(keys) => keys.clone(),
            None => table
                .tag_keys
                .iter()
                .map(|key| key.as_str().into())
                .collect(),
        };
        let (mut batches, mut slices, mut memory) =
            (Vec::new(), Vec::new(), Reservation::new(self.context));
        for (fields, output) in outputs(&table.fields, aggregate) {
            let scan = Scan {
                table: table.name.clone(),
                time: table.time,
                filter: scan_filter(&table),
                dimensions: keys.iter().map(ToString::to_string).collect(),
                descending: matches!(aggregate.function, AggregateFunction::Tail(_)),
                output,
            };
            let stream =
                if aggregate.function == AggregateFunction::Any && aggregate.group_by.is_some() {
                    self.reader.scan_samples(&scan, self.context)?
                } else {
                    self.reader.scan(&scan, self.context)?
                };
            for batch in stream {
                let (batch, slices_before) = (
                    ResultBatch::new(&batch?, keys.len(), fields.clone()),
                    slices.len(),
                );
                slices.extend(batch.groups().map(|rows| GroupSlice {
                    batch: batches.len(),
                    rows,
                }));
                memory.grow(
                    batch.row_bytes * batch.columns[0].len()
                        + size_of_val(&slices[slices_before..]),
                )?;
                batches.push(batch);
            }
        }
        let measurement = table.name.measurement.as_str().into();
        let results = ScanResults {
            table,
            measurement,
            aggregate: aggregate.clone(),
            keys,
            batches,
        };
        // The reader sorts a series that lacks a tag as if the value were empty, while Flux compares the next key.
        slices.sort_by(|one, other| results.compare(one, other));
        let mut next = 0;
        let groups = std::iter::from_fn(move || {
            let group = slices[next..]
                .chunk_by(|one, other| results.compare(one, other).is_eq())
                .next()?;
            next += group.len();
            // The interpreter counts what it keeps of these rows.
            memory.shrink(
                group
                    .iter()
                    .map(|part| results.batches[part.batch].row_bytes * part.rows.len())
                    .sum(),
            );
            Some(results.split_fields(group))
        });
        Ok(chain(groups, |fields| {
            let fields: SeriesStream<'a> = Box::new(fields?.into_iter().map(Ok));
            Ok(fields)
        }))
    }
}

/// Returns false if the function needs numbers and the field has none.
fn accepts(function: AggregateFunction, field_type: FieldType) -> bool {
    use AggregateFunction::{Max, Mean, Min, Sum};
    !matches!(function, Sum | Mean | Min | Max)
        || !matches!(field_type, FieldType::String | FieldType::Boolean)
}

/// The output of each scan that is needed, with the range of `fields` that it covers. For each field, a scan has a
/// column of values, then one of times and one of counts if the aggregate asks for them.
fn outputs(fields: &[SelectedField], aggregate: &Aggregate) -> Vec<(Range<usize>, ScanOutput)> {
    let function = match aggregate.function {
        AggregateFunction::Count => scan::AggregateFunction::Count,
        AggregateFunction::Sum => scan::AggregateFunction::Sum,
        AggregateFunction::Mean => scan::AggregateFunction::Mean,
        AggregateFunction::Min => scan::AggregateFunction::Min,
        AggregateFunction::Max => scan::AggregateFunction::Max,
        AggregateFunction::First | AggregateFunction::Any => scan::AggregateFunction::First,
        AggregateFunction::Last => scan::AggregateFunction::Last,
        // The reader's limit counts points, whichever of the fields they have.
        AggregateFunction::Head(count) | AggregateFunction::Tail(count) => {
            let output = |(index, selected): (usize, &SelectedField)| {
                let (fields, limit) = (vec![selected.field.clone()], Some(count as u64));
                (
                    index..index + 1,
                    ScanOutput::Rows {
                        fields,
                        tags: Vec::new(),
                        limit,
                        top_n: None,
                    },
                )
            };
            return fields.iter().enumerate().map(output).collect();
        }
    };
    let calls = fields.iter().flat_map(|selected| {
        let call = |function, with_time| AggregateCall {
            function,
            field: selected.field.clone(),
            with_time,
        };
        let count = aggregate
            .with_counts
            .then(|| call(scan::AggregateFunction::Count, false));
        std::iter::once(call(function, aggregate.with_times)).chain(count)
    });
    let window = aggregate.window.map(|window| {
        ScanWindow::Fixed(BucketInterval {
            every: window.every_ns,
            offset: window.offset_ns,
        })
    });
    vec![(
        0..fields.len(),
        ScanOutput::Aggregates {
            window,
            calls: calls.collect(),
        },
    )]
}

impl ResultBatch {
    fn new(batch: &RecordBatch, dimension_count: usize, fields: Range<usize>) -> Self {
        let (dimensions, columns) = batch.columns().split_at(dimension_count);
        let sizes = batch
            .columns()
            .iter()
            .map(|column| column.to_data().get_slice_memory_size());
        Self {
            dimensions: dimensions
                .iter()
                .map(|column| column.as_string().clone())
                .collect(),
            columns: columns.to_vec(),
            fields,
            row_bytes: sizes.flatten().sum::<usize>() / batch.num_rows().max(1),
        }
    }

    /// The rows of each group.
    fn groups(&self) -> impl Iterator<Item = Range<usize>> {
        let (rows, mut end) = (self.columns[0].len(), 0);
        std::iter::from_fn(move || {
            let start = Some(end).filter(|start| *start < rows)?;
            let is_same = |row: usize| {
                row < rows
                    && self
                        .dimensions
                        .iter()
                        .all(|tag| tag.value(row) == tag.value(start))
            };
            // Groups may have one row or millions.
            while is_same(end) {
                let mut step = 1;
                while is_same(end + 2 * step) {
                    step *= 2;
                }
                end += step;
            }
            Some(start..end)
        })
    }
}

impl ScanResults {
    fn tags<'s>(&'s self, part: &'s GroupSlice) -> impl Iterator<Item = (&'s Arc<str>, &'s str)> {
        let values = self.batches[part.batch]
            .dimensions
            .iter()
            .map(|tag| tag.value(part.rows.start));
        self.keys
            .iter()
            .zip(values)
            .filter(|(_, value)| !value.is_empty())
    }

    /// Flux's order: by the tags that are present, and then by field.
    fn compare(&self, one: &GroupSlice, other: &GroupSlice) -> Ordering {
        let first_field = |part: &GroupSlice| self.batches[part.batch].fields.start;
        self.tags(one)
            .cmp(self.tags(other))
            .then_with(|| first_field(one).cmp(&first_field(other)))
    }

    /// A column of a group, in the order of time.
    fn column(&self, group: &[GroupSlice], index: usize) -> Result<ArrayRef, QueryError> {
        let slice = |part: &GroupSlice| {
            self.batches[part.batch].columns[index].slice(part.rows.start, part.rows.len())
        };
        let column = match group {
            [only] => Ok(slice(only)),
            _ => {
                let slices: Vec<ArrayRef> = group.iter().map(slice).collect();
                concat(
                    &slices
                        .iter()
                        .map(AsRef::as_ref)
                        .collect::<Vec<&dyn Array>>(),
                )
            }
        };
        let ascending = column.and_then(|column| match self.aggregate.function {
            AggregateFunction::Tail(_) => take(
                &column,
                &UInt32Array::from_iter_values((0..column.len() as u32).rev()),
                None,
            ),
            _ => Ok(column),
        });
        ascending.map_err(|error| arrow_error(&error))
    }

    /// A series for each field that has a value in the group.
    fn split_fields(&self, group: &[GroupSlice]) -> Result<Vec<Series>, QueryError> {
        let Aggregate {
            function,
            with_times,
            with_counts,
            ..
        } = self.aggregate;
        let with_times = with_times
            && !matches!(
                function,
                AggregateFunction::Head(_) | AggregateFunction::Tail(_)
            );
        let width = 1 + usize::from(with_times) + usize::from(with_counts);
        let tags: Tags = self
            .tags(&group[0])
            .map(|(key, value)| (key.clone(), value.into()))
            .collect();
        let fields = &self.table.fields[self.batches[group[0].batch].fields.clone()];
        let mut series = Vec::new();
        for (field, first) in fields.iter().zip((1..).step_by(width)) {
            let values = self.column(group, first)?;
            let Some(rows) = RowMask::new(matching_values(&Predicate::Constant(true), &values))
            else {
                continue;
            };
            let integers = |index| rows.integers(&self.column(group, index)?);
            let counts = with_counts.then(|| integers(first + width - 1));
            series.push(Series {
                measurement: self.measurement.clone(),
                field: field.name.clone(),
                field_type: field.field_type,
                tags: tags.clone(),
                times: integers(if with_times { first + 1 } else { 0 })?,
                values: rows.values(&values)?,
                counts: counts.transpose()?,
            });
        }
        Ok(series)
    }
}
