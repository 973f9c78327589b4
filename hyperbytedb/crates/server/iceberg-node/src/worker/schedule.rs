//! Decides when an export is due, and how far the tables lag behind.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The delay after the first failure. It doubles with each further one, up to the interval.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(2);
/// A success that lies further in the future than this was timed by a wrong clock, and is ignored.
const MAX_CLOCK_SKEW_NS: i64 = 60_000_000_000;

/// The last export in which nothing failed. It is stored next to the tables, so these member names must not change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastSuccess {
    /// The tables contain the changes up to this time.
    pub started_ns: i64,
    pub node_id: u64,
    /// The id of the cluster, or of a standalone node's catalog.
    pub source: String,
    /// `iceberg.databases` at that time.
    pub databases: Vec<String>,
    /// `iceberg.keep` at that time.
    pub keep: config::DurationSetting,
}

impl LastSuccess {
    /// Returns true if the export says anything about the tables of these databases of this source.
    pub fn describes(&self, source: &str, databases: &[String]) -> bool {
        self.source == source && self.databases == databases
    }
}

/// The age of the tables; `None` if it is unknown.
pub(crate) fn lag(last_success: Option<&LastSuccess>, now_ns: i64) -> Option<Duration> {
    let age_ns = now_ns.saturating_sub(last_success?.started_ns);
    (age_ns >= -MAX_CLOCK_SKEW_NS).then(|| Duration::from_nanos(age_ns.max(0).unsigned_abs()))
}

/// Returns true if the schedule calls for an export.
pub(crate) fn is_due(
    last_success: Option<&LastSuccess>,
    settings: &config::Iceberg,
    now_ns: i64,
) -> bool {
    let last_success = last_success.filter(|success| success.keep == settings.keep);
    let interval = settings.export_interval();
    interval.is_some_and(|interval| lag(last_success, now_ns).is_none_or(|lag| lag >= interval))
}

/// The delay before the next attempt, after this many consecutive failures.
pub(crate) fn retry_delay(failures: u32, interval: Duration) -> Duration {
    let factor = 2_u32.saturating_pow(failures.saturating_sub(1));
    FIRST_RETRY_DELAY.saturating_mul(factor).min(interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_NS: i64 = 3_600_000_000_000;

    fn success_at(started_ns: i64) -> LastSuccess {
        LastSuccess {
            started_ns,
            node_id: 1,
            source: "a".into(),
            databases: Vec::new(),
            keep: config::Iceberg::default().keep,
        }
    }

    #[test]
    fn export_is_due_after_the_interval_or_a_change_of_keep() {
        let (mut settings, success) = (config::Iceberg::default(), success_at(0));
        assert!(is_due(None, &settings, 0));
        assert!(!is_due(Some(&success), &settings, HOUR_NS - 1));
        assert!(is_due(Some(&success), &settings, HOUR_NS));
        settings.keep = "0s".into();
        assert!(is_due(Some(&success), &settings, 1));
        settings.interval = "0s".into();
        assert!(!is_due(None, &settings, HOUR_NS));
    }

    #[test]
    fn success_in_the_future_is_ignored_unless_clock_skew_explains_it() {
        assert_eq!(lag(Some(&success_at(1000)), 0), Some(Duration::ZERO));
        let success = success_at(HOUR_NS);
        assert_eq!(lag(Some(&success), 0), None);
        assert!(is_due(Some(&success), &config::Iceberg::default(), 0));
    }

    #[test]
    fn success_describes_only_its_source_and_databases() {
        let success = success_at(0);
        assert!(success.describes("a", &[]));
        assert!(!success.describes("b", &[]));
        assert!(!success.describes("a", &["_internal".into()]));
    }

    #[test]
    fn retry_delay_doubles_up_to_the_interval() {
        let delay = |failures| retry_delay(failures, Duration::from_secs(60)).as_secs();
        assert_eq!([1, 2, 3, 6, u32::MAX].map(delay), [2, 4, 8, 60, 60]);
    }
}
