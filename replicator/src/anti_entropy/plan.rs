//! Pure planning logic: which measurements to compare, and which time ranges to compare in more detail.

use std::collections::BTreeMap;

use proto::v1::{Cell, ComparedTable, DigestScope, TableId};

pub const HOURS_PER_DAY: u32 = 24;
/// The time span in hours that one digest (a cell) covers at each level: about a year, two months, a week, a day and
/// an hour.
pub const CELL_HOURS: [u32; 5] = [12_288, 1_536, 192, 24, 1];
/// If a differing range has at most this many values, fetching all its rows is faster than comparing in more detail.
const FETCH_ALL_MAX_VALUES: u64 = 50_000;
/// A range of up to this many hours is fetched completely if this node has no rows in it, however many the peer has.
const FETCH_ALL_MAX_HOURS: u32 = 24;
/// The limits of a piece, which is a longer range that one request fetches. The peer may have to read all of a file for
/// each piece of it, but an interrupted piece may be fetched again.
const PIECE_MAX_VALUES: u64 = 4_000_000;
const PIECE_MAX_HOURS: u64 = 128 * 24;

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

/// Compares the cells of one level, and returns the steps for the peer's cells that differ, newest first.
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

    let mut steps: Vec<RepairStep> = Vec::new();
    let mut is_last_step_missing = false;
    for cell in differing {
        let last_hour = cell.hour.saturating_add(i64::from(cell_hours) - 1);
        let cell_range = (cell.hour.max(hours.0), last_hour.min(hours.1));
        let is_missing = !local_by_hour.contains_key(&cell.hour);
        let step = choose_step(cell_range, level, cell.values, is_missing);

        // An interrupted fetch leaves all of its range incomplete. If that were joined again, a link that keeps breaking
        // would deliver the same first rows for ever.
        let are_both_missing = is_missing && is_last_step_missing;
        let max_values = if are_both_missing {
            PIECE_MAX_VALUES
        } else {
            FETCH_ALL_MAX_VALUES
        };
        if let Some(later) = steps.last_mut()
            && let Some(piece) = join_fetches(step, *later, max_values)
        {
            *later = piece;
            is_last_step_missing = are_both_missing;
        } else {
            steps.push(step);
            is_last_step_missing = is_missing;
        }
    }
    steps
}

/// The step for a cell in which the peer has `values`. `is_missing` says that this node has none there.
fn choose_step(hours: (i64, i64), level: usize, values: u64, is_missing: bool) -> RepairStep {
    let cell_hours = CELL_HOURS[level];
    let is_piece = cell_hours <= FETCH_ALL_MAX_HOURS || fits_piece(hours, values);

    if values <= FETCH_ALL_MAX_VALUES || is_missing && is_piece {
        RepairStep::FetchAll { hours, values }
    } else if cell_hours == 1 {
        RepairStep::FetchSeries { hours, values }
    } else {
        RepairStep::Subdivide {
            hours,
            level: level + 1,
        }
    }
}

/// The piece that consists of two adjacent ranges, if both are fetched completely and it is not too large.
fn join_fetches(earlier: RepairStep, later: RepairStep, max_values: u64) -> Option<RepairStep> {
    let RepairStep::FetchAll {
        hours: earlier_hours,
        values: earlier_values,
    } = earlier
    else {
        return None;
    };
    let RepairStep::FetchAll {
        hours: later_hours,
        values: later_values,
    } = later
    else {
        return None;
    };

    let hours = (earlier_hours.0, later_hours.1);
    let values = earlier_values.saturating_add(later_values);
    let is_adjacent = earlier_hours.1.checked_add(1) == Some(later_hours.0);
    (is_adjacent && values <= max_values && fits_piece(hours, values))
        .then_some(RepairStep::FetchAll { hours, values })
}

fn fits_piece(hours: (i64, i64), values: u64) -> bool {
    values <= PIECE_MAX_VALUES && hours.1.abs_diff(hours.0) < PIECE_MAX_HOURS
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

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

    /// The number of values in each hour.
    type History = BTreeMap<i64, u64>;

    /// Follows the steps as a session does, and returns the ranges that it fetches.
    fn fetched_ranges(
        local: &History,
        remote: &History,
        hours: (i64, i64),
        level: usize,
    ) -> Vec<(i64, i64)> {
        let cells = |history: &History| -> Vec<Cell> {
            let mut sums = History::new();
            for (hour, values) in history.range(hours.0..=hours.1) {
                *sums
                    .entry(hour - hour.rem_euclid(CELL_HOURS[level].into()))
                    .or_default() += values;
            }
            sums.into_iter()
                .map(|(hour, values)| cell(hour, values))
                .collect()
        };

        next_steps(hours, level, &cells(local), &cells(remote))
            .into_iter()
            .flat_map(|step| match step {
                RepairStep::Subdivide { hours, level } => {
                    fetched_ranges(local, remote, hours, level)
                }
                RepairStep::FetchAll { hours, .. } | RepairStep::FetchSeries { hours, .. } => {
                    vec![hours]
                }
            })
            .collect()
    }

    #[test]
    fn quiet_history_is_fetched_in_few_pieces_and_an_interruption_repeats_only_one() {
        let remote: History = (0..512 * 24).map(|hour| (hour, 200)).collect();
        let mut local = History::new();
        let pieces = fetched_ranges(&local, &remote, (0, i64::MAX), 0);
        assert_eq!(
            pieces,
            [(9216, 12_287), (6144, 9215), (3072, 6143), (0, 3071)]
        );

        local.extend(remote.range(9216..));
        local.extend((6144..9216).map(|hour| (hour, 100)));
        let pieces = fetched_ranges(&local, &remote, (0, i64::MAX), 0);
        assert_eq!(pieces[0], (9024, 9215));
        assert_eq!(pieces[16..], [(3072, 6143), (0, 3071)]);
    }

    #[test]
    fn sync_ends_although_each_session_breaks_after_a_fraction_of_a_piece() {
        let remote: History = (0..4 * 24).map(|hour| (hour, 20_000)).collect();
        let mut local = History::new();

        for _ in 0..100 {
            let Some(&(first, last)) = fetched_ranges(&local, &remote, (0, i64::MAX), 0).first()
            else {
                break;
            };

            // Rows come series by series, so each hour gets its first ones.
            let share = FETCH_ALL_MAX_VALUES / remote.range(first..=last).count() as u64;
            for (hour, values) in remote.range(first..=last) {
                let stored = local.entry(*hour).or_default();
                *stored = share.clamp(*stored, *values);
            }
        }
        assert_eq!(local, remote);
    }

    proptest! {
        #[test]
        fn pieces_cover_each_differing_hour_once_and_keep_their_limits(
            stretches in prop::collection::vec((-4000..4000_i64, 1..900_i64, 1..20_u32, 0..3_u64), 0..6),
        ) {
            let mut local = History::new();
            let mut remote = History::new();
            for (first, length, magnitude, local_halves) in stretches {
                for hour in first..first + length {
                    remote.insert(hour, 2 << magnitude);
                    local.insert(hour, local_halves << magnitude);
                }
            }
            local.retain(|_, values| *values > 0);

            let pieces = fetched_ranges(&local, &remote, (i64::MIN, i64::MAX), 0);
            prop_assert!(pieces.is_sorted_by(|later, earlier| earlier.1 < later.0));
            for (first, last) in pieces {
                let values: u64 = remote.range(first..=last).map(|(_, values)| values).sum();
                prop_assert!(values <= PIECE_MAX_VALUES || last - first < 24);
                prop_assert!(values <= FETCH_ALL_MAX_VALUES || last - first < 128 * 24);
                local.extend(remote.range(first..=last));
            }
            prop_assert_eq!(local, remote);
        }
    }

    #[test]
    fn differing_range_is_subdivided_until_cheap_to_fetch() {
        let many_values = PIECE_MAX_VALUES + 1;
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
