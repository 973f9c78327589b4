//! Changes the policies of a rebuilt catalog, so that the next start discards none of the points that were found.

use std::collections::BTreeMap;

use crate::catalog::database::{Database, Policy};
use crate::catalog::file::FileEntry;
use crate::clock::Version;

/// The lowest version and the earliest time among some points.
#[derive(Clone, Copy)]
pub(super) struct OldestPoints {
    pub version: Version,
    pub time_ns: i64,
}

impl OldestPoints {
    pub fn in_file(file: &FileEntry) -> Self {
        // The versions of migrated values are no times, and are never compared with the creation of a policy.
        let version = [file.min_version, file.max_version]
            .into_iter()
            .find(|version| !version.is_migrated())
            .unwrap_or(Version(u64::MAX));
        Self {
            version,
            time_ns: file.min_time,
        }
    }

    pub fn add_to<K: Ord>(self, all: &mut BTreeMap<K, Self>, key: K) {
        let oldest = all.entry(key).or_insert(self);
        oldest.version = oldest.version.min(self.version);
        oldest.time_ns = oldest.time_ns.min(self.time_ns);
    }
}

/// By stored database name and policy.
pub(super) type OldestByPolicy = BTreeMap<(String, String), OldestPoints>;

/// A policy that a rebuild has made infinite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiftedDuration {
    pub database: String,
    pub policy: String,
    /// The duration that the old catalog had.
    pub duration_ns: i64,
}

/// Makes all durations infinite if they are doubtful, and otherwise those that would expire the new points.
pub(super) fn lift_durations(
    databases: &mut [Database],
    are_doubtful: bool,
    new_points: &OldestByPolicy,
    now_ns: i64,
) -> Vec<LiftedDuration> {
    let mut lifted = Vec::new();
    for database in databases {
        let stored_name = database.stored_name().to_string();
        for policy in database
            .policies
            .iter_mut()
            .filter(|policy| policy.duration_ns != 0)
        {
            let cutoff = policy.cutoff(now_ns);
            let would_expire = new_points
                .get(&(stored_name.clone(), policy.name.clone()))
                .is_some_and(|oldest| oldest.time_ns < cutoff);

            if are_doubtful || would_expire {
                lifted.push(LiftedDuration {
                    database: database.name.clone(),
                    policy: policy.name.clone(),
                    duration_ns: policy.duration_ns,
                });
                policy.duration_ns = 0;
                policy.expired_before_ns = policy.expired_before_ns.max(Some(cutoff));
            }
        }
    }
    lifted
}

/// Dates back a database that was created after some of its new points. A replay, and any later peer, would take those
/// for the points of a dropped one.
pub(super) fn date_back(database: &mut Database, new_points: &OldestByPolicy) {
    let has_older_points = |policy: &Policy| {
        new_points
            .get(&(database.stored_name().to_string(), policy.name.clone()))
            .is_some_and(|oldest| oldest.version < policy.created.max(database.created))
    };
    if !database.policies.iter().any(has_older_points) {
        return;
    }

    for policy in &mut database.policies {
        policy
            .id_version
            .get_or_insert(policy.created.max(database.created));
        policy.created = Version::ZERO;
    }
    database.created = Version::ZERO;
}
