//! Pushes aggregates down to the reader, so that it can use summaries and no raw point reaches the interpreter.
//!
//! One scan aggregates all selected fields of a measurement, so they must share a filter. If they do not, or a field's
//! type does not fit the function, the whole read is declined and the interpreter aggregates the points itself.
//!
//! The reader orders groups differently from Flux. The results are therefore collected, sorted by their tags, and then
//! split into one series for each field. That is done for one slice of the series at a time, so that the memory does
//! not grow with their number.

use std::cmp::Ordering;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch, StringArray, UInt32Array};
use arrow_select::concat::concat;
use arrow_select::take::take;
use flux::{Aggregate, AggregateFunction, Predicate, Read, Series, Tags};
use query::context::QueryContext;
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::read::{Contest, GroupSlice};
use query::scan::{
    self, AggregateCall, BatchStream, BucketInterval, FieldType, Scan, ScanOutput, ScanWindow,
};

use crate::condition::{matching_values, scan_filter};
use crate::last_rows::LastRows;
use crate::points::RowMask;
use crate::selection::{SelectedField, TableSelection, time_span};
use crate::{BucketReader, SeriesStream, arrow_error, chain};

/// What to compute for one measurement.
struct TableAggregate {
    table: Rc<TableSelection>,
    measurement: Arc<str>,
    aggregate: Aggregate,
    /// The tags that the scans group by.
    keys: Vec<Arc<str>>,
    /// For each scan, the range of the table's fields that it covers.
    scan_fields: Vec<Range<usize>>,
}

/// The results of the scans for some groups. They stay in their batches, because a copy for each of many series would
/// take ten times the memory.
struct ScanResults {
    request: Rc<TableAggregate>,
    batches: Vec<ResultBatch>,
    /// In Flux's order, once all batches are there.
    groups: Vec<GroupRows>,
    memory: Reservation,
}

/// One batch of a scan's output.
struct ResultBatch {
    /// The values of the tags that the scan groups by, with a row for each group. A missing tag is empty.
    dimensions: Vec<StringArray>,
    /// The times, and then the columns of each field.
    columns: Vec<ArrayRef>,
    /// Which of the [`TableSelection::fields`] it has.
    fields: Range<usize>,
}

/// The rows of one group in one batch.
struct GroupRows {
    batch: usize,
    /// The row of [`ResultBatch::dimensions`].
    index: usize,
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
        let (scan_fields, outputs): (_, Vec<_>) =
            outputs(&table.fields, aggregate).into_iter().unzip();
        let scans = outputs.into_iter().map(|output| Scan {
            table: table.name.clone(),
            time: table.time,
            filter: scan_filter(&table),
            dimensions: keys.iter().map(ToString::to_string).collect(),
            descending: matches!(aggregate.function, AggregateFunction::Tail(_)),
            output,
        });
        let scans: Vec<Scan> = scans.collect();
        let request = Rc::new(TableAggregate {
            measurement: table.name.measurement.as_str().into(),
            table: Rc::new(table),
            aggregate: aggregate.clone(),
            keys,
            scan_fields,
        });

        let context = self.context;
        if aggregate.function == AggregateFunction::Any && aggregate.group_by.is_some() {
            let samples = |index: usize| self.reader.scan_samples(&scans[index], context);
            let results = ScanResults::collect(request, samples, usize::MAX, context)?;
            return Ok(flatten(results.into_groups()));
        }

        let contest = aggregate.contest.as_ref().map(|contest| Contest {
            tags: contest.tags.iter().map(ToString::to_string).collect(),
            by_position: contest.by_position,
        });
        let Some(mut slices) = self.reader.slice_groups(scans, contest.as_ref(), context)? else {
            return Ok(Box::new(std::iter::empty()));
        };
        let read = move |slice: &GroupSlice<'_>| read_slice(&request, slice, context);
        Ok(chain(
            std::iter::from_fn(move || slices.read_next(&read)),
            |series| series,
        ))
    }
}

fn read_slice<'a>(
    request: &Rc<TableAggregate>,
    slice: &GroupSlice<'_>,
    context: &QueryContext,
) -> Result<SeriesStream<'a>, QueryError> {
    let results = ScanResults::collect(
        request.clone(),
        |index| slice.scan(index),
        slice.max_bytes,
        context,
    )?;
    let Some(row) = &request.aggregate.pivoted_row else {
        return Ok(flatten(results.into_groups()));
    };

    let mut last_rows = LastRows::open(
        request.table.clone(),
        row,
        results.iter_groups(),
        slice,
        context,
    )?;
    let groups = results.into_groups();
    Ok(flatten(
        groups.map(move |fields| last_rows.complete(fields?)),
    ))
}

/// Makes one stream of the fields of each group.
fn flatten<'a>(
    groups: impl Iterator<Item = Result<Vec<Series>, QueryError>> + 'a,
) -> SeriesStream<'a> {
    chain(groups, |fields| {
        let fields: SeriesStream<'a> = Box::new(fields?.into_iter().map(Ok));
        Ok(fields)
    })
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
        AggregateFunction::Sum => scan::AggregateFunction::CheckedSum,
        AggregateFunction::Mean => scan::AggregateFunction::Mean,
        AggregateFunction::Min => scan::AggregateFunction::Min,
        AggregateFunction::Max => scan::AggregateFunction::Max,
        AggregateFunction::First | AggregateFunction::Any => scan::AggregateFunction::First,
        AggregateFunction::Last => scan::AggregateFunction::Last,
        // The reader's limit counts points, whichever of the fields they have.
        AggregateFunction::Head(count) | AggregateFunction::Tail(count) => {
            let output = |(index, selected): (usize, &SelectedField)| {
                let fields = vec![selected.field.clone()];
                let limit = Some(count as u64);
                (
                    index..index + 1,
                    ScanOutput::Rows {
                        fields,
                        tags: Vec::new(),
                        limit,
                        top_n: None,
                        end_rows: None,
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

/// The rows of each group of a batch that has these dimensions.
fn group_ranges(dimensions: &[&StringArray], rows: usize) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut end = 0;
    while end < rows {
        let start = end;
        let is_same = |row: usize| {
            row < rows
                && dimensions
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
        ranges.push(start..end);
    }
    ranges
}

impl ScanResults {
    /// Runs each scan, which `open` starts by its index. Fails if the results take more than `max_bytes`.
    fn collect(
        request: Rc<TableAggregate>,
        open: impl Fn(usize) -> Result<BatchStream, QueryError>,
        max_bytes: usize,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let mut results = Self {
            request: request.clone(),
            batches: Vec::new(),
            groups: Vec::new(),
            memory: Reservation::new(context),
        };
        for (index, fields) in request.scan_fields.iter().enumerate() {
            for batch in open(index)? {
                results.push(&batch?, fields.clone())?;
                if results.memory.bytes() > max_bytes {
                    let limit_bytes = context.max_memory_bytes;
                    return Err(QueryError::MemoryLimit { limit_bytes });
                }
            }
        }

        // The reader sorts a series that lacks a tag as if the value were empty, while Flux compares the next key.
        let mut groups = std::mem::take(&mut results.groups);
        groups.sort_by(|one, other| results.compare(one, other));
        Ok(Self { groups, ..results })
    }

    fn push(&mut self, batch: &RecordBatch, fields: Range<usize>) -> Result<(), QueryError> {
        let (dimensions, columns) = batch.columns().split_at(self.request.keys.len());
        let dimensions: Vec<&StringArray> = dimensions.iter().map(AsArray::as_string).collect();
        let ranges = group_ranges(&dimensions, batch.num_rows());
        // Repeated in each row, the tags would take more memory than the results.
        let once_per_group = |tag: &StringArray| {
            if ranges.len() == tag.len() {
                return tag.clone();
            }
            StringArray::from_iter_values(ranges.iter().map(|rows| tag.value(rows.start)))
        };
        let dimensions: Vec<StringArray> = dimensions.into_iter().map(once_per_group).collect();

        let arrays =
            (dimensions.iter().map(Array::to_data)).chain(columns.iter().map(Array::to_data));
        let bytes: usize = arrays.flat_map(|data| data.get_slice_memory_size()).sum();
        self.memory
            .grow(bytes + ranges.len() * size_of::<GroupRows>())?;

        let batch = self.batches.len();
        let groups = ranges.into_iter().enumerate();
        self.groups
            .extend(groups.map(|(index, rows)| GroupRows { batch, index, rows }));
        self.batches.push(ResultBatch {
            dimensions,
            columns: columns.to_vec(),
            fields,
        });
        Ok(())
    }

    /// The parts of each group, from the part with this index on.
    fn parts_from(&self, first: usize) -> impl Iterator<Item = &[GroupRows]> {
        self.groups[first..].chunk_by(|one, other| self.compare(one, other).is_eq())
    }

    /// The fields of each group.
    fn iter_groups(&self) -> impl Iterator<Item = Result<Vec<Series>, QueryError>> {
        self.parts_from(0).map(|group| self.split_fields(group))
    }

    /// Like [`ScanResults::iter_groups`], and returns the memory of each group. The interpreter counts what it keeps.
    fn into_groups(mut self) -> impl Iterator<Item = Result<Vec<Series>, QueryError>> {
        let count_rows =
            |parts: &[GroupRows]| parts.iter().map(|part| part.rows.len()).sum::<usize>();
        let row_bytes = self.memory.bytes() / count_rows(&self.groups).max(1);
        let mut next = 0;
        std::iter::from_fn(move || {
            let group = self.parts_from(next).next()?;
            next += group.len();
            let rows = count_rows(group);
            let fields = self.split_fields(group);
            self.memory.shrink(rows * row_bytes);
            Some(fields)
        })
    }

    fn tags<'s>(&'s self, part: &'s GroupRows) -> impl Iterator<Item = (&'s Arc<str>, &'s str)> {
        let values = self.batches[part.batch]
            .dimensions
            .iter()
            .map(|tag| tag.value(part.index));
        (self.request.keys.iter())
            .zip(values)
            .filter(|(_, value)| !value.is_empty())
    }

    /// Flux's order: by the tags that are present, and then by field.
    fn compare(&self, one: &GroupRows, other: &GroupRows) -> Ordering {
        let first_field = |part: &GroupRows| self.batches[part.batch].fields.start;
        self.tags(one)
            .cmp(self.tags(other))
            .then_with(|| first_field(one).cmp(&first_field(other)))
    }

    /// A column of a group, in the order of time.
    fn column(&self, group: &[GroupRows], index: usize) -> Result<ArrayRef, QueryError> {
        let slice = |part: &GroupRows| {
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
        let ascending = column.and_then(|column| match self.request.aggregate.function {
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
    fn split_fields(&self, group: &[GroupRows]) -> Result<Vec<Series>, QueryError> {
        let Aggregate {
            function,
            with_times,
            with_counts,
            ..
        } = self.request.aggregate;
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
        let fields = &self.request.table.fields[self.batches[group[0].batch].fields.clone()];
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
                measurement: self.request.measurement.clone(),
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
