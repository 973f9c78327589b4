//! Finds rows that give one series, time and field different values, of which the target would keep only the last.
//!
//! Only the rows of one series of the result are compared, and they mostly come in the order of their times. So it is
//! enough to remember the values of one time, however long the result is.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::quality::FixedState;
use influxql::ast::{SelectStatement, Source};
use points::calendar::rfc3339;
use points::{FieldColumn, Values};
use query::output::SeriesKey;

use super::rows::ResultPoints;

/// A subquery with `fill()` can return one of its series after another. This many of the first values are kept for that case.
const MAX_FIRST_VALUES: usize = 16_384;

/// Two rows that differ in the value of a field.
#[derive(Debug, thiserror::Error)]
#[error(
    "two rows have different values for the field {field:?} of one series of {measurement:?} at {}, so one overwrites \
     the other; add `GROUP BY *` to keep the tags that tell them apart, or select only one value for each time",
    rfc3339(*.time_ns)
)]
pub struct Overwrite {
    measurement: String,
    field: String,
    time_ns: i64,
}

/// The hashes of values, by their time, the hash of their tags, and their column.
type ValueHashes = BTreeMap<(i64, u64, usize), u64>;

/// Compares the rows of one statement.
pub struct OverwriteSearch {
    max_first_values: usize,
    key: Arc<SeriesKey>,
    first: ValueHashes,
    /// The other values of the latest time.
    latest: ValueHashes,
    latest_time_ns: i64,
}

impl OverwriteSearch {
    pub fn new(select: &SelectStatement) -> Self {
        let has_subquery = select
            .sources
            .iter()
            .any(|source| matches!(source, Source::Subquery(_)));
        Self {
            max_first_values: if has_subquery { MAX_FIRST_VALUES } else { 0 },
            key: Arc::default(),
            first: ValueHashes::new(),
            latest: ValueHashes::new(),
            latest_time_ns: 0,
        }
    }

    /// Takes the next points of the result, which stem from its series `key`.
    pub fn find(&mut self, key: &Arc<SeriesKey>, points: &ResultPoints) -> Option<Overwrite> {
        if self.key != *key {
            self.key = Arc::clone(key);
            self.first.clear();
            self.latest.clear();
        }

        let times = &points.times;
        for (row, time_ns) in times.iter().enumerate() {
            // The first and the last row may have a neighbour in another slice.
            let is_alone = (1..times.len() - 1).contains(&row)
                && times[row - 1] != *time_ns
                && times[row + 1] != *time_ns;
            if is_alone && self.max_first_values == 0 {
                continue;
            }

            if let Some(field) = self.add_row(points, row) {
                return Some(Overwrite {
                    measurement: points.measurement.clone(),
                    field: field.name.clone(),
                    time_ns: *time_ns,
                });
            }
        }
        None
    }

    /// Returns the field in which the row differs from an earlier one.
    fn add_row<'a>(&mut self, points: &'a ResultPoints, row: usize) -> Option<&'a FieldColumn> {
        let time_ns = points.times[row];
        if time_ns != self.latest_time_ns {
            self.latest_time_ns = time_ns;
            self.latest.clear();
        }

        let tags = &points.series[points.series_indexes[row] as usize];
        let tags_hash = FixedState::default().hash_one(tags);
        for (column, field) in points.fields.iter().enumerate() {
            let Some(field) = field.as_ref().filter(|field| field.is_present(row)) else {
                continue;
            };

            let place = (time_ns, tags_hash, column);
            let has_room = self.first.len() < self.max_first_values;
            let hashes = if has_room || self.first.contains_key(&place) {
                &mut self.first
            } else {
                &mut self.latest
            };
            let hash = value_hash(&field.values, row);
            if *hashes.entry(place).or_insert(hash) != hash {
                return Some(field);
            }
        }
        None
    }
}

/// A number stands for itself.
fn value_hash(values: &Values, row: usize) -> u64 {
    match values {
        Values::Float(numbers) => numbers[row].to_bits(),
        Values::Integer(numbers) => numbers[row].cast_unsigned(),
        Values::Unsigned(numbers) => numbers[row],
        Values::Boolean(flags) => u64::from(flags[row]),
        Values::String(texts) => FixedState::default().hash_one(texts.get(row)),
    }
}

#[cfg(test)]
mod tests {
    use points::{DecodeOptions, decode};

    use super::*;

    fn points(lines: &str) -> ResultPoints {
        let table = decode(lines.as_bytes(), &DecodeOptions::default())
            .batch
            .tables
            .remove(0);
        ResultPoints {
            measurement: table.measurement,
            columns: Arc::default(),
            series: table.series,
            series_indexes: table.series_indexes,
            times: table.times,
            fields: table.fields.into_iter().map(Some).collect(),
        }
    }

    #[test]
    fn overwrite_is_found_across_the_end_of_a_slice() {
        let mut search = OverwriteSearch::new(&SelectStatement::default());
        let mut find = |lines| {
            search
                .find(&Arc::default(), &points(lines))
                .map(|found| found.time_ns)
        };

        assert_eq!(find("m v=1 1\nm v=2 2\nm v=3 3"), None);
        assert_eq!(find("m v=3 3\nm v=4 4\nm v=5 5"), None);
        assert_eq!(find("m v=0 5\nm v=6 6\nm v=7 7"), Some(5));
    }
}
