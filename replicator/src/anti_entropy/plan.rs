//! Pure planning logic: which measurements to compare, and which time ranges to compare in more detail.

use std::collections::BTreeMap;

use proto::v1::{Cell, ComparedTable, DigestScope, TableId};

/// The time span in hours that one digest (a cell) covers at each level: about a year, two months, a week, a day and
/// an hour.
pub const CELL_HOURS: [u32; 5] = [12_288, 1_536, 192, 24, 1];
/// If a differing range has at most this many values, fetching all its rows is faster than comparing in more detail.
const FETCH_ALL_MAX_VALUES: u64 = 50_000;
/// A range of up to this many hours is fetched completely if this node has no rows in it.
const FETCH_ALL_MAX_HOURS: u32 = 24;

/// Routine comparisons skip expired hours and, as a margin, this many hours that are about to expire.
const EXPIRY_MARGIN_HOURS: i64 = 2;

/// A measurement to compare between two nodes.
#[derive(Debug, Clone, PartialEq)]
pub struct TablePair {
    pub id: TableId,
    /// Earlier hours are not compared.
    pub from_hour: i64,
    /// Hours that one of the nodes is writing to. They are not compared.
    pub busy_hours: Vec<i64>,
    /// True if so many hours are being written to that the measurement is skipped.
    pub is_busy: bool,
    /// Only values with a lower version are compared; 0 for all.
    pub below: u64,
}

impl TablePair {
    /// The scope for a time range of the measurement.
    #[must_use]
    pub fn scope(&self, hours: (i64, i64), cell_hours: u32) -> DigestScope {
        DigestScope {
            id: Some(self.id.clone()),
            from_hour: hours.0.max(self.from_hour),
            to_hour: hours.1,
            cell_hours,
            without_hours: self.busy_hours.clone(),
            below: self.below,
        }
    }

    /// The scope for the whole measurement.
    #[must_use]
    pub fn full_scope(&self) -> DigestScope {
        self.scope((self.from_hour, i64::MAX), 0)
    }
}

/// Pairs up the measurements that exist on either node. With `include_busy`, hours that are being written to are
/// compared, too.
#[must_use]
pub fn pair_tables(
    local: Vec<ComparedTable>,
    remote: Vec<ComparedTable>,
    include_busy: bool,
) -> Vec<TablePair> {
    let mut pairs: BTreeMap<(String, String, String), TablePair> = BTreeMap::new();
    for table in local.into_iter().chain(remote) {
        let id = table.id.unwrap_or_default();
        let key = (
            id.database.clone(),
            id.measurement.clone(),
            id.policy.clone(),
        );
        let pair = pairs.entry(key).or_insert_with(|| TablePair {
            id,
            from_hour: i64::MIN,
            busy_hours: Vec::new(),
            is_busy: false,
            below: 0,
        });
        // Hours that are about to expire may differ for a while, but a full comparison must include their remaining
        // points.
        let from_hour = if include_busy {
            table.from_hour.saturating_sub(EXPIRY_MARGIN_HOURS)
        } else {
            table.from_hour
        };
        pair.from_hour = pair.from_hour.max(from_hour);
        if !include_busy {
            pair.is_busy |= table.all_busy;
            pair.busy_hours.extend(table.busy_hours);
            pair.busy_hours.sort_unstable();
            pair.busy_hours.dedup();
        }
    }
    pairs.into_values().collect()
}

/// The next step for a time range that differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairStep {
    /// Compare smaller cells.
    Subdivide { hours: (i64, i64), level: usize },
    /// Fetch all its rows.
    FetchAll { hours: (i64, i64), values: u64 },
    /// Fetch the rows of series that differ.
    FetchSeries { hours: (i64, i64), values: u64 },
}

/// Compares the cells of one level, and returns a step for each of the peer's cells that differs, newest first.
#[must_use]
pub fn next_steps(
    hours: (i64, i64),
    level: usize,
    local: &[Cell],
    remote: &[Cell],
) -> Vec<RepairStep> {
    let local_by_hour: BTreeMap<i64, &Cell> = local.iter().map(|cell| (cell.hour, cell)).collect();
    let cell_hours = CELL_HOURS[level];
    let differing = remote
        .iter()
        .rev()
        .filter(|cell| local_by_hour.get(&cell.hour) != Some(cell));
    differing
        .map(|cell| {
            let last_hour = cell.hour.saturating_add(i64::from(cell_hours) - 1);
            let cell_range = (cell.hour.max(hours.0), last_hour.min(hours.1));
            let is_missing_locally = !local_by_hour.contains_key(&cell.hour);
            let values = cell.values;
            if values <= FETCH_ALL_MAX_VALUES
                || is_missing_locally && cell_hours <= FETCH_ALL_MAX_HOURS
            {
                RepairStep::FetchAll {
                    hours: cell_range,
                    values,
                }
            } else if cell_hours == 1 {
                RepairStep::FetchSeries {
                    hours: cell_range,
                    values,
                }
            } else {
                RepairStep::Subdivide {
                    hours: cell_range,
                    level: level + 1,
                }
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(name: &str, busy_hours: &[i64]) -> ComparedTable {
        ComparedTable {
            id: Some(TableId {
                measurement: name.into(),
                ..TableId::default()
            }),
            from_hour: busy_hours.len() as i64,
            busy_hours: busy_hours.to_vec(),
            all_busy: false,
        }
    }

    fn cell(hour: i64, values: u64) -> Cell {
        Cell {
            hour,
            values,
            sum_high: 1,
            sum_low: values,
        }
    }

    #[test]
    fn hours_busy_on_either_node_are_excluded() {
        let (local, remote) = (
            vec![table("a", &[3, 7]), table("b", &[])],
            vec![table("a", &[7, 9, 10]), table("c", &[])],
        );
        let table_pairs = pair_tables(local.clone(), remote.clone(), false);
        let names: Vec<&str> = table_pairs
            .iter()
            .map(|pair| pair.id.measurement.as_str())
            .collect();
        assert_eq!(names, ["a", "b", "c"]);
        assert_eq!(table_pairs[0].busy_hours, [3, 7, 9, 10]);
        assert_eq!(table_pairs[0].from_hour, 3);
        assert!(pair_tables(local, remote, true)[0].busy_hours.is_empty());
    }

    #[test]
    fn differing_range_is_subdivided_until_cheap_to_fetch() {
        let many_values = FETCH_ALL_MAX_VALUES + 1;
        let all_hours = (0, i64::MAX);
        assert_eq!(next_steps(all_hours, 0, &[cell(0, 5)], &[cell(0, 5)]), []);
        assert_eq!(
            next_steps(all_hours, 0, &[cell(0, 5)], &[]),
            [],
            "only the peer lacks data"
        );
        let steps = next_steps(all_hours, 0, &[cell(0, 5)], &[cell(0, many_values)]);
        assert_eq!(
            steps,
            [RepairStep::Subdivide {
                hours: (0, 12_287),
                level: 1
            }]
        );
        let day_steps = next_steps(
            (5, 100),
            3,
            &[],
            &[cell(0, many_values), cell(24, many_values)],
        );
        let fetch_all = |hours| RepairStep::FetchAll {
            hours,
            values: many_values,
        };
        assert_eq!(
            day_steps,
            [fetch_all((24, 47)), fetch_all((5, 23))],
            "newest first"
        );
        let hour_steps = next_steps((0, 9), 4, &[cell(7, 5)], &[cell(7, many_values)]);
        assert_eq!(
            hour_steps,
            [RepairStep::FetchSeries {
                hours: (7, 7),
                values: many_values
            }]
        );
        assert!(matches!(
            next_steps((0, 9), 0, &[cell(0, 5)], &[cell(0, 6)])[..],
            [RepairStep::FetchAll { hours: (0, 9), .. }]
        ));
    }
}
