//! One series: its fields, zipped into rows by time.

use points::utf8::lossy_utf8;

use crate::field::FieldCursor;
use crate::files::ShardFiles;
use crate::rows::{Column, SeriesRows};
use crate::series_key::{self, SeriesKey};
use crate::{CorruptionKind, FieldType, Values};

/// The maximum number of values in a batch: rows times fields.
const MAX_BATCH_VALUES: usize = 65_536;
/// A batch ends once its strings reach this size.
const MAX_BATCH_STRING_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub(crate) struct SeriesReader {
    key: SeriesKey,
    /// Sorted by name, then by type.
    fields: Vec<FieldCursor>,
    /// A reusable buffer for row timestamps.
    times: Vec<i64>,
}

impl SeriesReader {
    /// Takes the next series from all files that have it.
    pub fn take(files: &mut ShardFiles) -> Option<Self> {
        let series = loop {
            let key = files.current_key()?.to_vec();
            match series_key::split_field(&key) {
                Some((series, _)) => break series.to_vec(),
                None => drop(files.take(&key, Some(CorruptionKind::InvalidKey))),
            }
        };
        let mut reader = Self {
            key: SeriesKey::parse(&lossy_utf8(&series)),
            fields: Vec::new(),
            times: Vec::new(),
        };
        while let Some(key) = files.current_key()
            && let Some((key_series, name)) = series_key::split_field(key)
            && key_series == series
        {
            let key = key.to_vec();
            let name = lossy_utf8(name).into_owned();
            let reason = str::from_utf8(&key)
                .err()
                .map(|_| CorruptionKind::InvalidUtf8Name);
            for (field_type, origin) in files.take(&key, reason) {
                reader
                    .get_or_insert_field(&name, &key, field_type)
                    .add(origin);
            }
        }
        Some(reader)
    }

    fn get_or_insert_field(
        &mut self,
        name: &str,
        key: &[u8],
        field_type: FieldType,
    ) -> &mut FieldCursor {
        let compare = |field: &FieldCursor| {
            (field.name.as_str(), field.field_type()).cmp(&(name, field_type))
        };
        let index = self.fields.binary_search_by(compare);
        let index = index.unwrap_or_else(|index| {
            let field =
                FieldCursor::new(name.to_string(), lossy_utf8(key).into_owned(), field_type);
            self.fields.insert(index, field);
            index
        });
        &mut self.fields[index]
    }

    /// The next rows. `None` at the end of the series.
    pub fn next(&mut self, files: &mut ShardFiles) -> Option<SeriesRows> {
        let max_rows = (MAX_BATCH_VALUES / self.fields.len().max(1)).max(1);
        let empty_column = |field: &FieldCursor| Column::new(Values::new(field.field_type()));
        let mut columns: Vec<Column> = self.fields.iter().map(empty_column).collect();
        let mut times = Vec::new();
        while times.len() < max_rows && string_bytes(&columns) < MAX_BATCH_STRING_BYTES {
            for field in &mut self.fields {
                field.refill(files);
            }
            let capacity = max_rows - times.len();
            let has_more = self.append_aligned(capacity, &mut times, &mut columns)
                || self.append_unaligned(capacity, &mut times, &mut columns);
            if !has_more {
                break;
            }
        }
        if times.is_empty() {
            return None;
        }
        let names = self.fields.iter().map(|field| field.name.clone());
        let fields = names.zip(columns).filter(|(_, column)| !column.is_empty());
        Some(SeriesRows {
            measurement: self.key.measurement.clone(),
            tags: self.key.tags.clone(),
            times,
            fields: fields.collect(),
        })
    }

    /// Appends rows in the common case that all fields have the same timestamps, ignoring exhausted fields. Returns
    /// false if the timestamps differ.
    fn append_aligned(
        &mut self,
        capacity: usize,
        times: &mut Vec<i64>,
        columns: &mut [Column],
    ) -> bool {
        let mut field_times = self.fields.iter().map(FieldCursor::times);
        let Some(shared_times) = field_times.find(|times| !times.is_empty()) else {
            return false;
        };
        if !field_times.all(|times| times.is_empty() || times == shared_times) {
            return false;
        }
        let count = capacity.min(shared_times.len());
        times.extend_from_slice(&shared_times[..count]);
        for (field, column) in self.fields.iter_mut().zip(columns) {
            if field.times().is_empty() {
                column.append_missing(count);
            } else {
                column.append(&field.points.values, field.position..field.position + count);
                field.position += count;
            }
        }
        true
    }

    /// Appends rows up to the time that the buffers of all remaining fields have reached. Returns false at the end of
    /// the series.
    fn append_unaligned(
        &mut self,
        capacity: usize,
        times: &mut Vec<i64>,
        columns: &mut [Column],
    ) -> bool {
        let last_times = self.fields.iter().filter_map(|field| field.times().last());
        let Some(last_time) = last_times.min().copied() else {
            return false;
        };
        let row_times = &mut self.times;
        row_times.clear();
        for field in &self.fields {
            // At most `capacity` rows are appended, so no field can contribute more timestamps than that.
            let buffered = field.times().iter().take(capacity);
            row_times.extend(buffered.take_while(|time| **time <= last_time));
        }
        row_times.sort();
        row_times.dedup();
        row_times.truncate(capacity);
        times.extend_from_slice(row_times);
        for (field, column) in self.fields.iter_mut().zip(columns) {
            append_field_values(field, row_times, column);
        }
        true
    }
}

/// Appends a field's value, or a missing value, for each row timestamp.
fn append_field_values(field: &mut FieldCursor, row_times: &[i64], column: &mut Column) {
    let mut row = 0;
    while row < row_times.len() {
        let pairs = row_times[row..].iter().zip(field.times());
        let match_count = pairs
            .take_while(|(row_time, time)| row_time == time)
            .count();
        column.append(
            &field.points.values,
            field.position..field.position + match_count,
        );
        field.position += match_count;
        row += match_count;
        let next = field.times().first();
        let missing = row_times[row..]
            .iter()
            .take_while(|row_time| Some(*row_time) != next);
        let missing = missing.count();
        column.append_missing(missing);
        row += missing;
    }
}

fn string_bytes(columns: &[Column]) -> usize {
    columns
        .iter()
        .map(|column| column.values.string_bytes())
        .sum()
}
