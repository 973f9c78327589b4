//! The node's list of the days that it can export.

use std::collections::BTreeMap;

use chrono::NaiveDate;
use node::export::MeasurementColumns;
use serde::Deserialize;

use super::day::DayFile;

/// The response to `format=days`.
#[derive(Default, Deserialize)]
pub struct NodeListing {
    /// The creation version of the database.
    pub created: u64,
    pub days: Vec<ListedDay>,
    /// The first date with points that are kept, by policy.
    pub kept_since: BTreeMap<String, Option<String>>,
    /// Nodes of earlier versions do not send it.
    #[serde(default)]
    pub measurements: Vec<MeasurementColumns>,
}

#[derive(Deserialize)]
pub struct ListedDay {
    pub policy: String,
    pub measurement: String,
    pub date: String,
    /// The points are unchanged as long as this value is.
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
    /// Returns true if points of a day of the listed database have expired, or are about to.
    pub fn has_expired(&self, file: &DayFile) -> bool {
        let since = self.kept_since.get(&file.policy).and_then(Option::as_ref);
        since.is_some_and(|since| file.date <= *since)
    }

    /// Policies with a duration so short that a day's first points expire before the day is over.
    pub fn too_short_policies(&self, today: NaiveDate) -> Vec<&str> {
        let yesterday = today.pred_opt().unwrap_or(today).to_string();
        let has_days = |policy: &String| self.days.iter().any(|day| day.policy == *policy);
        let short = self.kept_since.iter().filter(|(policy, since)| {
            since.as_ref().is_some_and(|since| *since >= yesterday) && has_days(policy)
        });
        short.map(|(policy, _)| policy.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_that_expires_a_day_before_it_is_over_is_too_short() {
        let since = |date: &str| Some(date.to_string());
        let listing = NodeListing {
            days: ["day", "week"]
                .map(|policy| ListedDay {
                    policy: policy.into(),
                    measurement: "m".into(),
                    date: "2026-01-10".into(),
                    state: String::new(),
                })
                .into(),
            kept_since: [
                ("hour".into(), since("2026-01-10")),
                ("day".into(), since("2026-01-09")),
                ("week".into(), since("2026-01-03")),
                ("ever".into(), None),
            ]
            .into(),
            ..NodeListing::default()
        };
        let today = NaiveDate::from_ymd_opt(2026, 1, 10).unwrap();
        assert_eq!(listing.too_short_policies(today), ["day"]);
    }
}
