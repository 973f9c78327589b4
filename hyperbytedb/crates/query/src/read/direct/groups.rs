//! Assigns series to groups.

use storage::{ReadView, SeriesId, SeriesIndex, SeriesSet};

/// The groups of a scan. Each group is one combination of the values of the `GROUP BY` tags.
#[derive(Debug, Default)]
pub struct SeriesGroups {
    /// The values of each group's dimensions, sorted.
    pub values: Vec<Vec<String>>,
    group_by_series: GroupMap,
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

impl Default for GroupMap {
    fn default() -> Self {
        GroupMap::Sparse(Vec::new())
    }
}

impl SeriesGroups {
    /// Groups the selected series of the view by the values of the tags in `dimensions`.
    #[must_use]
    pub fn new(view: &ReadView, dimensions: &[String]) -> Self {
        let build = |series: &SeriesIndex| Self::from_index(series, view.selection(), dimensions);
        view.table.with_series(build)
    }

    fn from_index(
        series: &SeriesIndex,
        selected: Option<&SeriesSet>,
        dimensions: &[String],
    ) -> Self {
        let selected = selected.unwrap_or(series.live());
        let id_count = series.issued_ids();
        let is_sparse = selected.len() < id_count as u64 / 32;
        let (mut values, mut members) = (Vec::new(), Vec::new());
        let mut groups = vec![NO_GROUP; if is_sparse { 0 } else { id_count }];
        for (tag_values, series_ids) in series.groups(selected, dimensions) {
            let group = values.len() as u32;
            values.push(tag_values);
            for id in series_ids {
                if is_sparse {
                    members.push((id, group));
                } else {
                    groups[id as usize] = group;
                }
            }
        }
        let group_by_series = if is_sparse {
            members.sort_unstable();
            GroupMap::Sparse(members)
        } else {
            GroupMap::Dense(groups)
        };
        Self {
            values,
            group_by_series,
        }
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
