//! Decides which points a table keeps although the node lacks them, and whether a node may change the table at all.
//!
//! A node does not remember whether an old point was deleted or has expired, and the table may be the only place that
//! still has it. So the table keeps every point that is old enough to have expired. All younger points follow the node.
//!
//! A missing database looks the same whether it was dropped or the node has lost its disk. Only the node or cluster
//! that exported a table may conclude the former.

use serde::{Deserialize, Serialize};

use crate::source::{DatabaseInfo, PolicyInfo, TableListing, TableName};
use crate::{IcebergError, Result};

/// Where a table's points came from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableOwner {
    /// See [`TableListing::origin`].
    pub origin: String,
    pub database_created: u64,
    pub policy_created: u64,
    /// 0 if points do not expire, or the policy is gone.
    pub duration_ns: i64,
    /// Earlier points may have expired under a previous duration or policy.
    pub expired_before_ns: Option<i64>,
}

/// Returns true if a point with this time in the table may be earlier than `cutoff_ns`.
pub fn is_before(time_us: i64, cutoff_ns: i64) -> bool {
    i128::from(time_us) * 1000 < i128::from(cutoff_ns) && cutoff_ns > i64::MIN
}

/// Returns true if `database` is the one that had this name and creation version, even if it was renamed since.
pub fn is_same_database(database: &DatabaseInfo, name: &str, created: u64) -> bool {
    database.created == created && (created != 0 || database.name == name)
}

impl TableOwner {
    /// The time in nanoseconds before which points may have expired.
    pub fn cutoff_ns(&self, now_ns: i64) -> i64 {
        let current = (self.duration_ns > 0).then(|| now_ns.saturating_sub(self.duration_ns));
        current.max(self.expired_before_ns).unwrap_or(i64::MIN)
    }

    /// The owner after the next export. `min_time_us` is the time of the table's oldest point, if it has any.
    ///
    /// # Errors
    /// When the export could destroy the only copy of some points, or mix two databases.
    pub fn next(
        &self,
        name: &TableName,
        listing: &TableListing,
        min_time_us: Option<i64>,
    ) -> Result<Self> {
        let databases = || listing.databases.iter();
        let previous = databases()
            .find(|database| is_same_database(database, &name.database, self.database_created));
        if previous.is_none() && self.origin != listing.origin && min_time_us.is_some() {
            return Err(IcebergError::ForeignDatabase);
        }
        let previous_policy = previous.and_then(|database| find_policy(database, name));
        let mut owner = match previous_policy {
            Some(policy) if policy.created == self.policy_created => self.with_policy(policy),
            _ => Self {
                duration_ns: 0,
                expired_before_ns: Some(self.cutoff_ns(listing.now_ns)),
                ..self.clone()
            },
        };
        owner.origin.clone_from(&listing.origin);
        let has_points_before = |cutoff| min_time_us.is_some_and(|time| is_before(time, cutoff));
        owner.expired_before_ns = owner.expired_before_ns.filter(|ns| has_points_before(*ns));

        let current = databases().find(|database| database.name == name.database);
        let current = current.filter(|_| listing.measurement.is_some());
        let Some((database, policy)) =
            current.and_then(|database| Some((database, find_policy(database, name)?)))
        else {
            return Ok(owner);
        };
        let is_new_database = database.created != owner.database_created;
        if is_new_database && has_points_before(owner.cutoff_ns(listing.now_ns)) {
            return Err(IcebergError::EarlierDatabase);
        }
        owner.database_created = database.created;
        Ok(owner.with_policy(policy))
    }

    fn with_policy(&self, policy: &PolicyInfo) -> Self {
        Self {
            policy_created: policy.created,
            duration_ns: policy.duration_ns,
            expired_before_ns: self.expired_before_ns.max(policy.expired_before_ns),
            ..self.clone()
        }
    }
}

fn find_policy<'a>(database: &'a DatabaseInfo, name: &TableName) -> Option<&'a PolicyInfo> {
    let mut policies = database.policies.iter();
    policies.find(|policy| policy.name == name.policy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::MeasurementInfo;

    const NOW_NS: i64 = 100_000;
    const OLD_POINT_US: Option<i64> = Some(1);
    const YOUNG_POINT_US: Option<i64> = Some(99);

    fn name() -> TableName {
        TableName {
            database: "db".into(),
            policy: "rp".into(),
            measurement: "m".into(),
        }
    }

    /// A node with at most one database, given by name and creation version.
    fn listing(origin: &str, database: Option<(&str, u64)>) -> TableListing {
        let measurement = MeasurementInfo {
            identity: 0,
            columns: Vec::new(),
            days: [].into(),
        };
        let databases = database.map(|(name, created)| DatabaseInfo {
            name: name.into(),
            created,
            policies: vec![PolicyInfo {
                name: "rp".into(),
                created,
                duration_ns: 10_000,
                expired_before_ns: None,
            }],
        });
        TableListing {
            origin: origin.into(),
            measurement: database.and_then(|(name, _)| (name == "db").then_some(measurement)),
            databases: databases.into_iter().collect(),
            now_ns: NOW_NS,
        }
    }

    fn next(listing_now: &TableListing, min_time_us: Option<i64>) -> Result<TableOwner> {
        let first = TableOwner::default().next(&name(), &listing("a", Some(("db", 5))), None);
        first.unwrap().next(&name(), listing_now, min_time_us)
    }

    #[test]
    fn cutoff_stops_moving_once_the_database_is_dropped() {
        let dropped = next(&listing("a", None), OLD_POINT_US).unwrap();
        assert_eq!(dropped.cutoff_ns(2 * NOW_NS), 90_000);
        let renamed = next(&listing("a", Some(("new", 5))), OLD_POINT_US).unwrap();
        assert_eq!(renamed.cutoff_ns(2 * NOW_NS), 190_000);
    }

    #[test]
    fn other_node_may_change_the_table_only_if_it_has_the_same_database() {
        for database in [None, Some(("db", 6))] {
            let result = next(&listing("b", database), YOUNG_POINT_US);
            assert!(matches!(result, Err(IcebergError::ForeignDatabase)));
        }
        let restored = next(&listing("b", Some(("db", 5))), YOUNG_POINT_US);
        assert_eq!(restored.unwrap().origin, "b");
    }

    #[test]
    fn recreated_database_takes_over_only_a_table_without_expired_points() {
        let recreated = listing("a", Some(("db", 6)));
        let result = next(&recreated, OLD_POINT_US);
        assert!(matches!(result, Err(IcebergError::EarlierDatabase)));
        let owner = next(&recreated, YOUNG_POINT_US).unwrap();
        assert_eq!((owner.database_created, owner.expired_before_ns), (6, None));
    }
}
