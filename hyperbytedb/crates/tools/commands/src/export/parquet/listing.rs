//! The node's list of the days that it can export.

use std::collections::BTreeMap;

use export_formats::{MeasurementColumns, PolicyLifetime, WarnedTime};
use points::calendar::DAY_NS;
use serde::Deserialize;

use super::day::DayFile;

/// The response to `format=days`. No member has a default, because a run would then remove points that it must keep.
#[derive(Deserialize)]
pub struct NodeListing {
    /// The creation version of the database.
    pub created: u64,
    pub days: Vec<ListedDay>,
    pub measurements: Vec<MeasurementColumns>,
    /// For each retention policy, the time in nanoseconds before which points may have expired.
    pub expired_before: BTreeMap<String, i64>,
    /// The node's clock is far ahead, so `expired_before` may move back.
    pub is_clock_suspect: bool,
    pub policies: BTreeMap<String, PolicyLifetime>,
    /// The database has measurements, but not the selected one.
    pub unknown_measurement: bool,
    pub warned_times: Vec<WarnedTime>,
}

#[derive(Deserialize)]
pub struct ListedDay {
    pub policy: String,
    pub measurement: String,
    pub date: String,
    /// A fingerprint that changes whenever the day's points change.
    pub state: String,
}

impl ListedDay {
    pub fn file(&self, database: &str) -> DayFile {
        DayFile {
            database: database.to_string(),
            policy: self.policy.clone(),
            measurement: self.measurement.clone(),
            date: self.date.clone(),
        }
    }
}

impl NodeListing {
    /// Returns true if a file must keep all its points for now, because the node may have lost some.
    pub fn is_warned(&self, file: &DayFile) -> bool {
        let (start, end) = file.time_range();
        self.warned_times.iter().any(|warned| {
            (&warned.policy, &warned.measurement) == (&file.policy, &file.measurement)
                && warned.first_ns < end
                && warned.last_ns >= start
        })
    }

    /// The expiry cutoff of a policy that was dropped since the last export: earlier points may have expired.
    pub fn expired_before_drop(
        &self,
        policy: &str,
        recorded: PolicyLifetime,
        now_ns: i64,
    ) -> Option<i64> {
        let current = self.policies.get(policy);
        let is_dropped = current.is_none_or(|current| current.created != recorded.created);
        (is_dropped && recorded.duration_ns > 0)
            .then(|| now_ns.saturating_sub(recorded.duration_ns))
    }

    /// Returns true if a cutoff that the node has reported for a policy may stem from a wrong clock. One that is far beyond
    /// the listed cutoff shows that the clock may have jumped during the run.
    pub fn is_cutoff_suspect(&self, policy: &str, before_ns: i64) -> bool {
        let listed_ns = self.expired_before(policy).unwrap_or(i64::MIN);
        self.is_clock_suspect || before_ns > listed_ns.saturating_add(DAY_NS)
    }

    /// The time before which points of a policy may have expired, in nanoseconds.
    pub fn expired_before(&self, policy: &str) -> Option<i64> {
        self.expired_before.get(policy).copied()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::export::session::parse_response;

    #[test]
    fn node_that_leaves_out_a_member_is_refused() {
        let parse = |listing: &Value| parse_response::<NodeListing>(listing.to_string().as_bytes());
        let complete = json!({
            "created": 1, "days": [], "measurements": [], "expired_before": {}, "is_clock_suspect": false,
            "policies": {}, "unknown_measurement": false, "warned_times": [],
        });
        parse(&complete).unwrap();

        for member in complete.as_object().unwrap().keys() {
            let mut listing = complete.clone();
            listing.as_object_mut().unwrap().remove(member);

            let error = parse(&listing).err().unwrap();
            assert!(error.to_string().contains("upgrade the node"), "{error}");
        }
    }
}
