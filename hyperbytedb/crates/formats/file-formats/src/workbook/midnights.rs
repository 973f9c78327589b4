//! Decides whether a time of day that is a whole number of days means the start or the end of the date beside it.
//!
//! Its cell shows 00:00 either way, but the rows above and below it continue on only one of the two.

use std::collections::{BTreeMap, HashMap};

use super::cell::DAY_MS;

/// The midnights after so many remain unsettled. That is a reading a day for decades, from each of ten meters.
const MAX_MIDNIGHTS: usize = 100_000;

struct Midnight {
    row: u32,
    date_ms: i64,
    /// The nearest times in its column that are no midnights.
    above_ms: Option<i64>,
    below_ms: Option<i64>,
}

#[derive(Default)]
struct Column {
    midnights: Vec<Midnight>,
    last_ms: Option<i64>,
    has_falling_dates: bool,
    /// How many more rows are later than the one above them than are earlier, within their date.
    rises: i64,
}

/// Collects the times of a sheet, row by row.
#[derive(Default)]
pub(super) struct Midnights {
    columns: BTreeMap<u32, Column>,
    count: usize,
}

impl Midnights {
    /// Records the time of day in a cell, whose row has the given date.
    pub(super) fn observe(&mut self, (row, column): (u32, u32), date_ms: i64, clock_ms: i64) {
        let column = self.columns.entry(column).or_default();
        if clock_ms % DAY_MS != 0 || clock_ms == 0 {
            let time_ms = date_ms + clock_ms % DAY_MS;
            let waiting = column.midnights.iter_mut().rev();
            for midnight in waiting.take_while(|midnight| midnight.below_ms.is_none()) {
                midnight.below_ms = Some(time_ms);
            }
            match column.last_ms.replace(time_ms) {
                Some(last_ms) if last_ms.div_euclid(DAY_MS) * DAY_MS == date_ms => {
                    column.rises += (time_ms - last_ms).signum()
                }
                last_ms => column.has_falling_dates |= last_ms > Some(time_ms),
            }
        } else if self.count < MAX_MIDNIGHTS {
            self.count += 1;
            column.midnights.push(Midnight {
                row,
                date_ms,
                above_ms: column.last_ms,
                below_ms: None,
            });
        }
    }

    /// For each cell that is settled, the time since the start of its date: either 0, or a whole day.
    pub(super) fn settle(self) -> HashMap<(u32, u32), i64> {
        let mut settled = HashMap::new();
        for (index, column) in self.columns {
            // With the newest date first, the times of each date may still rise.
            if column.rises == 0 && column.has_falling_dates {
                continue;
            }
            for midnight in column.midnights {
                let (earlier, later) = if column.rises >= 0 {
                    (midnight.above_ms, midnight.below_ms)
                } else {
                    (midnight.below_ms, midnight.above_ms)
                };
                let fits = |clock_ms: i64| {
                    let time_ms = midnight.date_ms + clock_ms;
                    let gaps = [
                        earlier.map(|earlier| time_ms - earlier),
                        later.map(|later| later - time_ms),
                    ];
                    gaps.into_iter()
                        .flatten()
                        .any(|gap| (1..DAY_MS).contains(&gap))
                };
                if fits(0) != fits(DAY_MS) {
                    settled.insert((midnight.row, index), if fits(0) { 0 } else { DAY_MS });
                }
            }
        }
        settled
    }
}
