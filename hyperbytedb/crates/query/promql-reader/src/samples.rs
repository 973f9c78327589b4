//! Turns the rows of a series into the samples of a metric.

use std::ops::Range;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_buffer::bit_iterator::BitSliceIterator;
use points::special::special_sample;
use promql::{STALE, Samples};
use query::read::SeriesRows;
use storage::ColumnValues;

use crate::selection::{MILLISECOND_NS, Metric};

/// Room for the samples of one series.
#[derive(Default)]
pub struct SampleBuffer {
    times: Vec<i64>,
    values: Vec<f64>,
    has_special_samples: bool,
}

fn to_milliseconds(time_ns: i64) -> i64 {
    // A division without a sign takes half as long.
    match u64::try_from(time_ns) {
        Ok(since_1970) => (since_1970 / MILLISECOND_NS.cast_unsigned()).cast_signed(),
        Err(_) => time_ns.div_euclid(MILLISECOND_NS),
    }
}

fn are_ascending(times_ms: &[i64]) -> bool {
    // Collecting the signs of the gaps needs no branch. Milliseconds are too small to overflow.
    let gaps = times_ms.array_windows().map(|[a, b]| b - a - 1);
    gaps.fold(0, |signs, gap| signs | gap) >= 0
}

fn is_marker(value: f64) -> bool {
    value.to_bits() == STALE.to_bits()
}

impl SampleBuffer {
    /// Makes room for the samples of some rows, and returns its bytes.
    pub fn make_room(&mut self, series: &SeriesRows<'_>) -> usize {
        let row_count: usize = series.pieces().map(|(_, rows)| rows.len()).sum();
        if row_count > self.times.capacity() {
            self.times = Vec::with_capacity(row_count);
            self.values = Vec::with_capacity(row_count);
        }
        self.times.capacity() * size_of::<(i64, f64)>()
    }

    /// Merges the fields of a metric. Of the points in one millisecond, the last is its sample.
    pub fn fill(
        &mut self,
        series: &SeriesRows<'_>,
        metric: &Metric,
        keeps_markers: bool,
    ) -> Samples<'_> {
        self.collect(series, metric, to_milliseconds);
        if !are_ascending(&self.times) {
            self.collect(series, metric, |time_ns| time_ns);
            self.sort();
        }
        if self.has_special_samples && !keeps_markers {
            self.remove_markers();
        }

        Samples {
            times: &self.times,
            values: &self.values,
        }
    }

    /// Replaces the contents by the values of each piece, column after column. They are usually in order then, because a
    /// metric has one type, and its only marker ends it.
    fn collect(
        &mut self,
        series: &SeriesRows<'_>,
        metric: &Metric,
        convert_time: impl Fn(i64) -> i64 + Copy,
    ) {
        self.times.clear();
        self.values.clear();
        self.has_special_samples = false;

        for (rows, range) in series.pieces() {
            let columns = |field: Option<usize>| {
                let ids = field.map_or(&[][..], |field| series.columns(field));
                ids.iter().filter_map(|id| Some(&rows.column(*id)?.values))
            };

            for column in columns(metric.numbers).chain(columns(metric.booleans)) {
                visit_stretches(column, range.clone(), |stretch, entries| {
                    append_numbers(&mut self.values, column.entries(), entries);
                    let times = rows.times[stretch].iter().copied();
                    self.times.extend(times.map(convert_time));
                });
            }

            for column in columns(metric.special_field) {
                let codes = column.entries().as_primitive_opt::<Int64Type>();
                column.visit(range.clone(), |row, entry| {
                    let sample = codes.and_then(|codes| special_sample(codes.value(entry)));
                    if let Some(sample) = sample {
                        self.values.push(sample);
                        self.times.push(convert_time(rows.times[row]));
                        self.has_special_samples = true;
                    }
                });
            }
        }
    }

    /// Takes times in nanoseconds, and leaves milliseconds. Where a row has several values, the first counts.
    fn sort(&mut self) {
        let mut points: Vec<(i64, f64)> = self.times.drain(..).zip(self.values.drain(..)).collect();
        points.sort_by_key(|(time_ns, _)| *time_ns);
        points.dedup_by_key(|(time_ns, _)| *time_ns);

        for (time_ns, value) in points {
            let time = to_milliseconds(time_ns);
            if self.times.pop_if(|previous| *previous == time).is_some() {
                self.values.pop();
            }
            self.times.push(time);
            self.values.push(value);
        }
    }

    fn remove_markers(&mut self) {
        let mut length = 0;
        for index in 0..self.values.len() {
            let value = self.values[index];
            self.times[length] = self.times[index];
            self.values[length] = value;
            length += usize::from(!is_marker(value));
        }
        self.times.truncate(length);
        self.values.truncate(length);
    }
}

/// Calls `visit` with adjacent rows that have values, and with their entries.
fn visit_stretches(
    column: &ColumnValues,
    rows: Range<usize>,
    mut visit: impl FnMut(Range<usize>, Range<usize>),
) {
    if column.is_sparse() {
        column.visit(rows, |row, entry| visit(row..row + 1, entry..entry + 1));
    } else if let Some(nulls) = column.entries().nulls() {
        let first_bit = nulls.offset() + rows.start;
        for (start, end) in BitSliceIterator::new(nulls.validity(), first_bit, rows.len()) {
            let stretch = rows.start + start..rows.start + end;
            visit(stretch.clone(), stretch);
        }
    } else {
        visit(rows.clone(), rows);
    }
}

/// The array has numbers or booleans.
fn append_numbers(values: &mut Vec<f64>, array: &dyn Array, entries: Range<usize>) {
    if let Some(floats) = array.as_primitive_opt::<Float64Type>() {
        values.extend_from_slice(&floats.values()[entries]);
    } else if let Some(integers) = array.as_primitive_opt::<Int64Type>() {
        values.extend(integers.values()[entries].iter().map(|value| *value as f64));
    } else if let Some(integers) = array.as_primitive_opt::<UInt64Type>() {
        values.extend(integers.values()[entries].iter().map(|value| *value as f64));
    } else {
        let booleans = array.as_boolean();
        values.extend(entries.map(|entry| f64::from(booleans.value(entry))));
    }
}
