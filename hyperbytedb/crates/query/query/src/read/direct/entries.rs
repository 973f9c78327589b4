//! The values that an accumulator receives, and the ways to skip their nulls in bulk.

use std::ops::Range;

use arrow_array::{Array, ArrayRef};
use arrow_buffer::NullBuffer;
use arrow_buffer::bit_iterator::BitIndexIterator;

/// Fewer entries are tested one by one, which needs no preparation.
const MIN_BULK_ENTRIES: usize = 8;

/// The entries of a column, with their times. Those of a sparse column stand for only some of the rows.
#[derive(Clone, Copy)]
pub struct Entries<'a> {
    pub values: &'a ArrayRef,
    /// `None` if no entry is null.
    nulls: Option<&'a NullBuffer>,
    /// The time of each row.
    times: &'a [i64],
    /// The row of each entry; `None` if each row has one.
    rows: Option<&'a [u32]>,
}

impl<'a> Entries<'a> {
    /// Entries with one time each.
    #[must_use]
    pub fn dense(values: &'a ArrayRef, times: &'a [i64]) -> Self {
        Self {
            values,
            nulls: values.nulls().filter(|nulls| nulls.null_count() > 0),
            times,
            rows: None,
        }
    }

    /// Entries whose times are at the positions `rows` of `times`.
    #[must_use]
    pub fn sparse(values: &'a ArrayRef, rows: &'a [u32], times: &'a [i64]) -> Self {
        Self {
            rows: Some(rows),
            ..Self::dense(values, times)
        }
    }

    #[must_use]
    pub fn time(&self, entry: usize) -> i64 {
        self.times[self.rows.map_or(entry, |rows| rows[entry] as usize)]
    }

    #[must_use]
    pub fn has_nulls(&self) -> bool {
        self.nulls.is_some()
    }

    /// The number of entries in `range` that are not null.
    #[must_use]
    pub fn count(&self, range: Range<usize>) -> usize {
        self.nulls.map_or(range.len(), |nulls| {
            let first_bit = nulls.offset() + range.start;
            nulls.buffer().count_set_bits_offset(first_bit, range.len())
        })
    }

    /// Calls `visit` with each entry in `range` that is not null, in ascending order.
    pub fn visit(&self, range: Range<usize>, visit: impl FnMut(usize)) {
        match self.nulls {
            None => range.for_each(visit),
            Some(nulls) if range.len() < MIN_BULK_ENTRIES => {
                range.filter(|entry| nulls.is_valid(*entry)).for_each(visit);
            }
            Some(nulls) => valid_entries(nulls, range).for_each(visit),
        }
    }

    /// The first entry in `range` that is not null.
    #[must_use]
    pub fn first(&self, mut range: Range<usize>) -> Option<usize> {
        let first = range.next()?;
        match self.nulls {
            Some(nulls) if nulls.is_null(first) => valid_entries(nulls, range).next(),
            _ => Some(first),
        }
    }

    /// The last entry in `range` that is not null.
    #[must_use]
    pub fn last(&self, mut range: Range<usize>) -> Option<usize> {
        let last = range.next_back()?;
        let Some(nulls) = self.nulls.filter(|nulls| nulls.is_null(last)) else {
            return Some(last);
        };

        // Arrow finds set bits only from the front.
        let step = u64::BITS as usize;
        let end = range.end;
        range
            .step_by(step)
            .rev()
            .find_map(|start| valid_entries(nulls, start..end.min(start + step)).last())
    }
}

fn valid_entries(nulls: &NullBuffer, range: Range<usize>) -> impl Iterator<Item = usize> {
    BitIndexIterator::new(nulls.validity(), nulls.offset() + range.start, range.len())
        .map(move |offset| range.start + offset)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::Int64Array;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn skipping_nulls_in_bulk_finds_what_testing_each_entry_finds(
            runs in prop::collection::vec((any::<Option<i64>>(), prop_oneof![Just(1), 1..200_usize]), 1..8),
            cuts in any::<[usize; 3]>(),
        ) {
            let all: Int64Array = runs
                .iter()
                .flat_map(|(value, repeats)| std::iter::repeat_n(*value, *repeats))
                .collect();
            let mut cuts = cuts.map(|cut| cut % (all.len() + 1));
            cuts.sort_unstable();
            let values: ArrayRef = Arc::new(all.slice(cuts[0], all.len() - cuts[0]));
            let range = cuts[1] - cuts[0]..cuts[2] - cuts[0];
            let expected: Vec<usize> = range.clone().filter(|entry| values.is_valid(*entry)).collect();

            let entries = Entries::dense(&values, &[]);
            let mut visited = Vec::new();
            entries.visit(range.clone(), |entry| visited.push(entry));
            prop_assert_eq!(&visited, &expected);
            prop_assert_eq!(entries.count(range.clone()), expected.len());
            prop_assert_eq!(entries.first(range.clone()), expected.first().copied());
            prop_assert_eq!(entries.last(range), expected.last().copied());
        }
    }
}
