//! Decides when a comparison up to a moment flushes later writes too.
//!
//! A later write hides the value that it overwrites from a node's digests as soon as that node has flushed it. Equal
//! nodes then differ until the other one flushes too. But a real difference looks the same, and may last for many rounds,
//! so these flushes back off.

use proto::v1::{ComparedTable, DifferingDay, TablesResponse};

use super::plan::HOURS_PER_DAY;

/// Returns true if a node has unflushed points in one of the days that differ.
pub fn may_have_overwrites(node: &TablesResponse, differing: &[DifferingDay]) -> bool {
    let is_unflushed = |table: &ComparedTable, day: &DifferingDay| {
        let is_in_day = |hour: &i64| hour.div_euclid(HOURS_PER_DAY.into()) == day.day;
        (table.all_busy || table.busy_hours.iter().any(is_in_day)) && table.id == day.id
    };

    node.tables
        .iter()
        .any(|table| differing.iter().any(|day| is_unflushed(table, day)))
}

/// Returns true if a node has kept a value in memory for more than half of the time since `moment`. Versions are times,
/// so the pauses between its flushes double, however often it is asked.
pub fn is_flush_due(node: &TablesResponse, moment: u64) -> bool {
    node.oldest_unflushed
        .is_some_and(|oldest| oldest < moment.midpoint(node.version))
}

#[cfg(test)]
mod tests {
    use proto::v1::TableId;

    use super::*;

    #[test]
    fn pauses_between_flushes_double_under_steady_writes() {
        let moment = 5000;
        let mut node = TablesResponse::default();
        let mut flushed_after = Vec::new();
        for elapsed in 1..200 {
            node.version = moment + elapsed;
            node.oldest_unflushed.get_or_insert(node.version);
            if is_flush_due(&node, moment) {
                node.oldest_unflushed = None;
                flushed_after.push(elapsed);
            }
        }

        assert_eq!(flushed_after, [4, 12, 28, 60, 124]);
    }

    #[test]
    fn only_unflushed_points_in_the_table_and_day_of_a_difference_may_explain_it() {
        let id = |name: &str| {
            Some(TableId {
                measurement: name.into(),
                ..TableId::default()
            })
        };
        let node = TablesResponse {
            tables: vec![
                ComparedTable {
                    id: id("live"),
                    busy_hours: vec![-1],
                    ..ComparedTable::default()
                },
                ComparedTable {
                    id: id("backfilled"),
                    all_busy: true,
                    ..ComparedTable::default()
                },
            ],
            ..TablesResponse::default()
        };
        let explains = |name, day| {
            let difference = DifferingDay {
                id: id(name),
                day,
                ..DifferingDay::default()
            };
            may_have_overwrites(&node, &[difference])
        };

        assert!(explains("live", -1));
        assert!(explains("backfilled", 9));
        assert!(!explains("live", 0));
        assert!(!explains("other", -1));
    }
}
