//! Turns the rows of a source into the rows of its target that can match them.

use std::collections::BTreeSet;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int32Type, Int64Type, TimestampNanosecondType, UInt64Type};
use arrow_array::{ArrayRef, StringArray};

use super::Link;
use crate::pushdown::constant::Constant;
use crate::pushdown::fields::FieldTest;
use crate::pushdown::rows::RowSet;
use crate::pushdown::time::Comparison;

/// With more different values than this, a field is only bounded by the lowest and the highest.
const FIELD_VALUES_MAX: usize = 8;

/// How detailed the rows of a target may be described.
#[derive(Debug, Clone, Copy)]
pub(super) struct Detail {
    /// At least 1.
    pub time_ranges_max: usize,
    /// For each tag, in all time ranges together.
    pub tag_values_max: usize,
}

/// The values of a column of a source, one for each row.
pub(super) enum Values<'a> {
    Times(Vec<i64>),
    Tags(Vec<&'a str>),
    /// Without the nulls, and so not one for each row.
    Integers(Vec<i128>),
    /// The same.
    Floats(Vec<f64>),
}

impl<'a> Values<'a> {
    /// Reads the column from the arrays of all batches, of which there must be one. `None` for any other type.
    pub fn from_arrays(arrays: &[&'a ArrayRef]) -> Option<Self> {
        let mut times = Vec::new();
        let mut tags = Vec::new();
        let mut integers = Vec::new();
        let mut floats = Vec::new();
        for array in arrays {
            if let Some(array) = array.as_primitive_opt::<TimestampNanosecondType>() {
                times.extend(array.values());
            } else if let Some(array) = array.as_primitive_opt::<Float64Type>() {
                floats.extend(array.iter().flatten());
            } else if let Some(array) = array.as_primitive_opt::<Int64Type>() {
                integers.extend(array.iter().flatten().map(i128::from));
            } else if let Some(array) = array.as_primitive_opt::<UInt64Type>() {
                integers.extend(array.iter().flatten().map(i128::from));
            } else {
                let array = array
                    .as_dictionary_opt::<Int32Type>()?
                    .downcast_dict::<StringArray>()?;
                tags.extend(array.into_iter().map(Option::unwrap_or_default));
            }
        }

        Some(if !times.is_empty() {
            Self::Times(times)
        } else if !tags.is_empty() {
            Self::Tags(tags)
        } else if !floats.is_empty() {
            Self::Floats(floats)
        } else {
            Self::Integers(integers)
        })
    }
}

/// At least the rows of the target for which one of the source's `row_count` rows meets all links.
pub(super) fn matching_rows(
    links: &[(Link, Values<'_>)],
    row_count: usize,
    detail: Detail,
) -> RowSet {
    let equal_times = links.iter().find_map(|(link, values)| match values {
        Values::Times(times) if link.comparison == Comparison::Equal => Some(times),
        _ => None,
    });
    let periods = match equal_times {
        Some(times) => split_at_gaps(times, detail.time_ranges_max),
        None => vec![Period {
            rows: RowSet::all(),
            positions: (0..row_count).collect(),
        }],
    };

    let periods = links
        .iter()
        .fold(periods, |periods, (link, values)| match values {
            Values::Tags(tags) => with_tags(periods, link.column, tags, detail.tag_values_max),
            _ => periods,
        });
    let ranges = RowSet::union_of_ranges(periods.into_iter().map(|period| period.rows));

    links
        .iter()
        .map(|(link, values)| within_bounds(*link, values))
        .fold(ranges, |rows, bounded| rows.intersection(&bounded))
}

/// Some rows of the source, and the rows of the target that they can match.
struct Period {
    positions: Vec<usize>,
    rows: RowSet,
}

/// Divides the rows at the longest gaps between their times, so that one retired host does not widen the range of the others.
fn split_at_gaps(times: &[i64], count_max: usize) -> Vec<Period> {
    let mut order: Vec<usize> = (0..times.len()).collect();
    order.sort_unstable_by_key(|&position| times[position]);

    let gap_before = |index: usize| times[order[index]].abs_diff(times[order[index - 1]]);
    let mut ends: Vec<usize> = (1..order.len())
        .filter(|&index| gap_before(index) > 0)
        .collect();
    ends.sort_unstable_by_key(|&index| std::cmp::Reverse(gap_before(index)));
    ends.truncate(count_max - 1);
    ends.push(order.len());
    ends.sort_unstable();

    let starts = std::iter::once(0).chain(ends.iter().copied());
    starts
        .zip(&ends)
        .filter_map(|(start, &end)| {
            let positions = &order[start..end];
            let first = times[*positions.first()?];
            let last = times[*positions.last()?];
            Some(Period {
                positions: positions.to_vec(),
                rows: RowSet::between(first.into(), last.into()),
            })
        })
        .collect()
}

/// Gives each period the values that its own rows have, unless they are too many.
fn with_tags(
    mut periods: Vec<Period>,
    column: u32,
    tags: &[&str],
    values_max: usize,
) -> Vec<Period> {
    let distinct = |period: &Period| -> BTreeSet<&str> {
        let mut values: Vec<&str> = period
            .positions
            .iter()
            .map(|&position| tags[position])
            .collect();
        // The rows of a series mostly follow each other.
        values.dedup();
        values.into_iter().collect()
    };
    let sets: Vec<_> = periods.iter().map(distinct).collect();

    if sets.iter().map(BTreeSet::len).sum::<usize>() <= values_max {
        for (period, values) in periods.iter_mut().zip(sets) {
            let values = values.into_iter().map(String::from).collect();
            period.rows = period.rows.intersection(&RowSet::with_tag(column, values));
        }
    }
    periods
}

/// At least the rows that meet the link with one of the values, if those are times or numbers.
fn within_bounds(link: Link, values: &Values<'_>) -> RowSet {
    let numbers: Vec<Constant> = match values {
        Values::Tags(_) => return RowSet::unknown(),
        Values::Times(times) => {
            let first = times.iter().min().copied().map_or(i128::MAX, i128::from);
            let last = times.iter().max().copied().map_or(i128::MIN, i128::from);
            return match link.comparison {
                Comparison::Equal => RowSet::between(first, last),
                Comparison::Less | Comparison::LessOrEqual => RowSet::between(i128::MIN, last),
                Comparison::Greater | Comparison::GreaterOrEqual => {
                    RowSet::between(first, i128::MAX)
                }
            };
        }
        Values::Integers(integers) => {
            let sorted: BTreeSet<i128> = integers.iter().copied().collect();
            sorted.into_iter().map(Constant::Integer).collect()
        }
        Values::Floats(floats) => {
            let mut sorted = floats.clone();
            sorted.sort_unstable_by(f64::total_cmp);
            sorted.dedup();
            sorted.into_iter().map(Constant::Float).collect()
        }
    };
    compare_field(link, &numbers)
}

/// `numbers` are different, and ascending.
fn compare_field(link: Link, numbers: &[Constant]) -> RowSet {
    let (Some(lowest), Some(highest)) = (numbers.first(), numbers.last()) else {
        return RowSet::default();
    };
    let rows = |comparison, number| {
        FieldTest::new(link.column, comparison, number)
            .map_or_else(RowSet::unknown, RowSet::with_field_test)
    };

    match link.comparison {
        Comparison::Equal if numbers.len() <= FIELD_VALUES_MAX => numbers
            .iter()
            .map(|number| rows(Comparison::Equal, number))
            .fold(RowSet::default(), |all, part| all.union(&part)),
        Comparison::Equal => rows(Comparison::GreaterOrEqual, lowest)
            .intersection(&rows(Comparison::LessOrEqual, highest)),
        Comparison::Less | Comparison::LessOrEqual => rows(link.comparison, highest),
        Comparison::Greater | Comparison::GreaterOrEqual => rows(link.comparison, lowest),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_row_of_the_source_is_in_one_of_no_more_ranges_than_are_allowed(
            rows in prop::collection::vec((prop_oneof![0..9_i64, any::<i64>()], "[abc]?"), 1..30),
            time_ranges_max in 1..6_usize,
            tag_values_max in 0..12_usize,
        ) {
            let link = |column| Link { column, comparison: Comparison::Equal, source_column: column };
            let links = [
                (link(0), Values::Times(rows.iter().map(|(time, _)| *time).collect())),
                (link(1), Values::Tags(rows.iter().map(|(_, tag)| tag.as_str()).collect())),
            ];
            let ranges = matching_rows(&links, rows.len(), Detail { time_ranges_max, tag_values_max }).into_ranges();

            prop_assert!(ranges.len() <= time_ranges_max);
            for (time, tag) in &rows {
                let is_covered = ranges.iter().any(|range| {
                    (range.min_time..=range.max_time).contains(time) && range.tags.iter().all(|listed| listed.values.contains(tag))
                });
                prop_assert!(is_covered);
            }
        }
    }
}
