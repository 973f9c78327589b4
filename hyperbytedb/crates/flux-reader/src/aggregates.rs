//! Lets the reader aggregate, so that it can use summaries and no row travels to the interpreter.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch, StringArray};
use arrow_select::concat::concat;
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

/// The memory of a group apart from its values, for each tag and each slice of a column.
const ENTRY_BYTES: usize = 128;

/// The result of a scan for one group.
struct Group {
    tags: Tags,
    /// From each batch in which the group has rows: the start of the window, then the columns of the calls.
    slices: Vec<Vec<ArrayRef>>,
    bytes: usize,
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
        let mut memory = Reservation::new(self.context);
        let mut groups = Vec::new();
        for batch in self
            .reader
            .scan(&to_scan(&table, aggregate, &keys), self.context)?
        {
            add_groups(&batch?, &keys, &mut groups, &mut memory)?;
        }
        // The reader sorts a series that lacks a tag as if the value were empty, while Flux compares the next key.
        groups.sort_by(|a, b| a.tags.cmp(&b.tags));
        let measurement: Arc<str> = table.name.measurement.as_str().into();
        let aggregate = aggregate.clone();
        Ok(chain(groups, move |group| {
            memory.shrink(group.bytes);
            let fields = group.split_fields(&measurement, &table.fields, &aggregate)?;
            let fields: SeriesStream<'a> = Box::new(fields.into_iter().map(Ok));
            Ok(fields)
        }))
    }
}

fn accepts(function: AggregateFunction, field_type: FieldType) -> bool {
    use AggregateFunction::{Count, First, Last};
    matches!(function, Count | First | Last)
        || !matches!(field_type, FieldType::String | FieldType::Boolean)
}

/// For each field, the scan has a column of values, then one of times and one of counts if they are asked for.
fn to_scan(table: &TableSelection, aggregate: &Aggregate, keys: &[Arc<str>]) -> Scan {
    let function = match aggregate.function {
        AggregateFunction::Count => scan::AggregateFunction::Count,
        AggregateFunction::Sum => scan::AggregateFunction::Sum,
        AggregateFunction::Mean => scan::AggregateFunction::Mean,
        AggregateFunction::Min => scan::AggregateFunction::Min,
        AggregateFunction::Max => scan::AggregateFunction::Max,
        AggregateFunction::First => scan::AggregateFunction::First,
        AggregateFunction::Last => scan::AggregateFunction::Last,
    };
    let calls = table.fields.iter().flat_map(|each| {
        let call = |function, with_time| AggregateCall {
            function,
            field: each.field.clone(),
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
    Scan {
        table: table.name.clone(),
        time: table.time,
        filter: scan_filter(table),
        dimensions: keys.iter().map(ToString::to_string).collect(),
        descending: false,
        output: ScanOutput::Aggregates {
            window,
            calls: calls.collect(),
        },
    }
}

/// Appends the groups of a batch. Its first group may continue the last one of `groups`.
fn add_groups(
    batch: &RecordBatch,
    keys: &[Arc<str>],
    groups: &mut Vec<Group>,
    memory: &mut Reservation,
) -> Result<(), QueryError> {
    let (dimensions, columns) = batch.columns().split_at(keys.len());
    let dimensions: Vec<&StringArray> =
        dimensions.iter().map(|column| column.as_string()).collect();
    let sizes = columns
        .iter()
        .map(|column| column.to_data().get_slice_memory_size());
    let row_bytes = sizes.flatten().sum::<usize>() / batch.num_rows().max(1);
    let rows: Vec<usize> = (0..batch.num_rows()).collect();
    let mut rest = rows.as_slice();
    while let Some(&start) = rest.first() {
        let is_same = |row: &usize| {
            dimensions
                .iter()
                .all(|tag| tag.value(*row) == tag.value(start))
        };
        let length = rest.partition_point(is_same);
        rest = &rest[length..];
        let values = dimensions.iter().map(|tag| tag.value(start));
        let pairs = keys
            .iter()
            .zip(values)
            .filter(|(_, value)| !value.is_empty());
        let tags: Tags = pairs
            .map(|(key, value)| (key.clone(), value.into()))
            .collect();
        let slice = columns
            .iter()
            .map(|column| column.slice(start, length))
            .collect();
        let bytes = length * row_bytes + (tags.len() + columns.len()) * ENTRY_BYTES;
        memory.grow(bytes)?;
        match groups.last_mut() {
            Some(group) if start == 0 && group.tags == tags => {
                group.slices.push(slice);
                group.bytes += bytes;
            }
            _ => groups.push(Group {
                tags,
                slices: vec![slice],
                bytes,
            }),
        }
    }
    Ok(())
}

impl Group {
    fn column(&self, index: usize) -> Result<ArrayRef, QueryError> {
        let slices: Vec<&dyn Array> = self
            .slices
            .iter()
            .map(|slice| slice[index].as_ref())
            .collect();
        concat(&slices).map_err(|error| arrow_error(&error))
    }

    /// The windows of each field that has any.
    fn split_fields(
        &self,
        measurement: &Arc<str>,
        fields: &[SelectedField],
        aggregate: &Aggregate,
    ) -> Result<Vec<Series>, QueryError> {
        let width = 1 + usize::from(aggregate.with_times) + usize::from(aggregate.with_counts);
        let mut series = Vec::new();
        for (field, first) in fields.iter().zip((1..).step_by(width)) {
            let values = self.column(first)?;
            let Some(rows) = RowMask::new(matching_values(&Predicate::Constant(true), &values))
            else {
                continue;
            };
            let integers = |index| rows.integers(&self.column(index)?);
            let counts = aggregate.with_counts.then(|| integers(first + width - 1));
            series.push(Series {
                measurement: measurement.clone(),
                field: field.name.clone(),
                field_type: field.field_type,
                tags: self.tags.clone(),
                times: integers(if aggregate.with_times { first + 1 } else { 0 })?,
                values: rows.values(&values)?,
                counts: counts.transpose()?,
            });
        }
        Ok(series)
    }
}
