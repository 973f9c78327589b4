//! Plans a comparison: which measurements to compare, and which time ranges to compare more closely. Pure.

use std::collections::BTreeMap;

use proto::v1::{Cell, ComparedTable, DigestScope, TableId};

/// The lengths of cells in hours, from coarse to fine: about a year, two months, a week, a day, an hour.
pub const CELL_HOURS: [u32; 5] = [12_288, 1_536, 192, 24, 1];
/// Up to this many values, fetching all rows is faster than narrowing the difference down.
const VALUES_FEW: u64 = 50_000;
/// Up to this many hours, all rows are fetched if this node has none.
const HOURS_FEW: u32 = 24;

/// Hours that a database excludes from comparisons in addition to the expired ones.
const EXPIRING: i64 = 2;

/// A measurement to compare between two nodes.
#[derive(Debug, Clone, PartialEq)]
pub struct Pair {
    pub id: TableId,
    /// Earlier hours are not compared.
    pub from_hour: i64,
    /// Hours that one of the nodes is writing to. They are not compared.
    pub without: Vec<i64>,
    /// Too many hours are being written to, so the measurement is skipped.
    pub is_busy: bool,
}

impl Pair {
    /// The scope for a time range of the measurement.
    #[must_use]
    pub fn scope(&self, hours: (i64, i64), cell_hours: u32) -> DigestScope {
        DigestScope {
            id: Some(self.id.clone()),
            from_hour: hours.0.max(self.from_hour),
            to_hour: hours.1,
            cell_hours,
            without_hours: self.without.clone(),
        }
    }

    /// The scope for the whole measurement.
    #[must_use]
    pub fn whole(&self) -> DigestScope {
        self.scope((self.from_hour, i64::MAX), 0)
    }
}

/// The measurements that either node has. `include_busy` adds the hours that are being written to.
#[must_use]
pub fn pairs(mine: Vec<ComparedTable>, theirs: Vec<ComparedTable>, all: bool) -> Vec<Pair> {
    let mut pairs: BTreeMap<(String, String, String), Pair> = BTreeMap::new();
    for table in mine.into_iter().chain(theirs) {
        let id = table.id.unwrap_or_default();
        let key = (
            id.database.clone(),
            id.measurement.clone(),
            id.policy.clone(),
        );
        let pair = pairs.entry(key).or_insert_with(|| Pair {
            id,
            from_hour: i64::MIN,
            without: Vec::new(),
            is_busy: false,
        });
        // Hours in which points expire may differ for a while, but their remaining points count when everything is
        // compared.
        let from_hour = match all {
            true => table.from_hour.saturating_sub(EXPIRING),
            false => table.from_hour,
        };
        pair.from_hour = pair.from_hour.max(from_hour);
        if !all {
            pair.is_busy |= table.all_busy;
            pair.without.extend(table.busy_hours);
            pair.without.sort_unstable();
            pair.without.dedup();
        }
    }
    pairs.into_values().collect()
}

/// The next step for a time range that differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Compare smaller cells.
    Closer { hours: (i64, i64), level: usize },
    /// Fetch all its rows.
    All { hours: (i64, i64), values: u64 },
    /// Fetch the rows of series that differ.
    Series { hours: (i64, i64), values: u64 },
}

/// The steps that follow from a comparison of cells at one level, newest first.
#[must_use]
pub fn next(hours: (i64, i64), level: usize, mine: &[Cell], theirs: &[Cell]) -> Vec<Next> {
    let own: BTreeMap<i64, &Cell> = mine.iter().map(|cell| (cell.hour, cell)).collect();
    let length = CELL_HOURS[level];
    let differing = theirs
        .iter()
        .rev()
        .filter(|cell| own.get(&cell.hour) != Some(cell));
    differing
        .map(|cell| {
            let last = cell.hour.saturating_add(i64::from(length) - 1);
            let part = (cell.hour.max(hours.0), last.min(hours.1));
            let has_none = !own.contains_key(&cell.hour);
            let values = cell.values;
            if values <= VALUES_FEW || has_none && length <= HOURS_FEW {
                Next::All {
                    hours: part,
                    values,
                }
            } else if length == 1 {
                Next::Series {
                    hours: part,
                    values,
                }
            } else {
                Next::Closer {
                    hours: part,
                    level: level + 1,
                }
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(name: &str, busy: &[i64]) -> ComparedTable {
        ComparedTable {
            id: Some(TableId {
                measurement: name.into(),
                ..TableId::default()
            }),
            from_hour: busy.len() as i64,
            busy_hours: busy.to_vec(),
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
    fn hours_that_one_of_both_writes_to_do_not_count() {
        let (mine, theirs) = (
            vec![table("a", &[3, 7]), table("b", &[])],
            vec![table("a", &[7, 9, 10]), table("c", &[])],
        );
        let found = pairs(mine.clone(), theirs.clone(), false);
        let names: Vec<&str> = found
            .iter()
            .map(|pair| pair.id.measurement.as_str())
            .collect();
        assert_eq!(names, ["a", "b", "c"]);
        assert_eq!(found[0].without, [3, 7, 9, 10]);
        assert_eq!(found[0].from_hour, 3);
        assert!(pairs(mine, theirs, true)[0].without.is_empty());
    }

    #[test]
    fn what_differs_is_looked_at_closer_until_it_is_worth_fetching() {
        let many = VALUES_FEW + 1;
        let all = (0, i64::MAX);
        assert_eq!(next(all, 0, &[cell(0, 5)], &[cell(0, 5)]), []);
        assert_eq!(
            next(all, 0, &[cell(0, 5)], &[]),
            [],
            "only the peer lacks data"
        );
        let closer = next(all, 0, &[cell(0, 5)], &[cell(0, many)]);
        assert_eq!(
            closer,
            [Next::Closer {
                hours: (0, 12_287),
                level: 1
            }]
        );
        let day = next((5, 100), 3, &[], &[cell(0, many), cell(24, many)]);
        let all = |hours| Next::All {
            hours,
            values: many,
        };
        assert_eq!(day, [all((24, 47)), all((5, 23))], "newest first");
        let hour = next((0, 9), 4, &[cell(7, 5)], &[cell(7, many)]);
        assert_eq!(
            hour,
            [Next::Series {
                hours: (7, 7),
                values: many
            }]
        );
        assert!(matches!(
            next((0, 9), 0, &[cell(0, 5)], &[cell(0, 6)])[..],
            [Next::All { hours: (0, 9), .. }]
        ));
    }
}
