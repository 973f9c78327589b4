//! Assigns series to groups.

use std::sync::Arc;

use arrow_array::{ArrayRef, StringArray};
use storage::{SeriesId, SeriesIndex, SeriesSet};

use super::units::ScanUnits;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::Reservation;

/// The groups of a scan, sorted. Each group is one combination of the values of the `GROUP BY` tags.
#[derive(Debug)]
pub struct SeriesGroups {
    count: usize,
    dimension_count: usize,
    /// The values of all dimensions, group by group. A string for each would take several times the memory.
    values: String,
    /// Where each value begins, and where the last one ends.
    offsets: Vec<usize>,
    group_by_series: GroupMap,
    memory: Reservation,
}

/// Marks a series that the scan does not select.
pub const NO_GROUP: u32 = u32::MAX;

/// The group of each series.
#[derive(Debug)]
enum GroupMap {
    /// Indexed by series number; [`NO_GROUP`] for series that are not selected.
    Dense(Vec<u32>),
    /// Sorted by series; used if few of many series are selected.
    Sparse(Vec<(SeriesId, u32)>),
}

impl SeriesGroups {
    /// Groups the series of a scan by the values of the tags in `dimensions`.
    ///
    /// # Errors
    /// When the values exceed the memory limit.
    pub fn new(
        units: &ScanUnits,
        dimensions: &[String],
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let build =
            |series: &SeriesIndex| Self::from_index(series, &units.series, dimensions, context);
        units.view.table.with_series(build)
    }

    fn from_index(
        series: &SeriesIndex,
        selected: &SeriesSet,
        dimensions: &[String],
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let id_count = series.issued_ids();
        let is_sparse = selected.len() < id_count as u64 / 32;

        let mut values = String::new();
        let mut offsets = vec![0];
        let mut members = Vec::new();
        let mut groups = vec![NO_GROUP; if is_sparse { 0 } else { id_count }];
        let mut count = 0;
        let mut memory = Reservation::new(context);
        let mut result = Ok(());

        series.visit_groups(selected, dimensions, &mut |tag_values, series_ids| {
            if result.is_err() {
                return;
            }
            for value in tag_values {
                values.push_str(value);
                offsets.push(values.len());
            }
            for id in series_ids {
                if is_sparse {
                    members.push((id, count));
                } else {
                    groups[id as usize] = count;
                }
            }
            count += 1;
            result = memory.track(values.len() + size_of_val(&*offsets));
        });
        result?;

        let group_by_series = if is_sparse {
            members.sort_unstable();
            GroupMap::Sparse(members)
        } else {
            GroupMap::Dense(groups)
        };
        Ok(Self {
            count: count as usize,
            dimension_count: dimensions.len(),
            values,
            offsets,
            group_by_series,
            memory,
        })
    }

    /// The number of groups.
    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// The memory of the groups' values in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.memory.bytes()
    }

    /// One column for each dimension, with a row for each of `groups`.
    pub fn arrays(&self, groups: impl ExactSizeIterator<Item = u32> + Clone) -> Vec<ArrayRef> {
        let array = |dimension: usize| {
            let values = groups.clone().map(|group| {
                let index = group as usize * self.dimension_count + dimension;
                &self.values[self.offsets[index]..self.offsets[index + 1]]
            });
            Arc::new(StringArray::from_iter_values(values)) as ArrayRef
        };
        (0..self.dimension_count).map(array).collect()
    }

    /// The group of a series.
    #[must_use]
    pub fn get(&self, series: SeriesId) -> u32 {
        match &self.group_by_series {
            GroupMap::Dense(groups) => groups.get(series as usize).copied().unwrap_or(NO_GROUP),
            GroupMap::Sparse(members) => members
                .binary_search_by_key(&series, |(id, _)| *id)
                .map_or(NO_GROUP, |index| members[index].1),
        }
    }
}
