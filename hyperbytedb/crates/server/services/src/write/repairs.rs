//! Tells the operator that strings were repaired. Their client gets 204, and so cannot know.

use daemon::throttle::CauseThrottle;
use parking_lot::Mutex;

use crate::monitor::Statistics;

/// The log's message for lines whose strings are not UTF-8.
pub const REPAIR_WARNING: &str =
    "strings were stored with U+FFFD for bytes that are not UTF-8; make the client send UTF-8";

/// Counts repaired lines, and warns of them for each database.
#[derive(Default)]
pub(super) struct RepairLog(Mutex<CauseThrottle<String>>);

impl RepairLog {
    pub fn record(&self, database: &str, lines: usize, statistics: &Statistics) {
        if lines == 0 {
            return;
        }
        statistics.lines_repaired.add(lines as u64);

        let is_due = self.0.lock().is_due(database.to_string());
        if is_due {
            tracing::warn!(database, lines, "{REPAIR_WARNING}");
        }
    }
}
