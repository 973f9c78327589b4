//! Databases and their retention policies, as stored in the catalog.

use std::collections::BTreeMap;

use points::TimeSpan;
use points::calendar::{DAY_NS, HOUR_NS};
pub use points::shard_group;
use serde::{Deserialize, Serialize};

use crate::catalog::bucket::BucketLabel;
use crate::catalog::names::MeasurementNames;
use crate::catalog::record::{Backfill, ContinuousQuery, DeclaredType, Subscription, TableName};
use crate::clock::Version;
use crate::error::{Result, StorageError};

/// The name of the policy that a new database gets.
pub const DEFAULT_POLICY: &str = "autogen";

/// A retention policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub name: String,
    /// Nanoseconds, 0 = forever.
    pub duration_ns: i64,
    /// Nanoseconds: InfluxDB's shard group duration.
    pub shard_duration_ns: i64,
    /// How far in the future a written point may be, in nanoseconds; 0 = no limit.
    #[serde(default)]
    pub future_limit_ns: i64,
    /// How far in the past a written point may be, in nanoseconds; 0 = no limit.
    #[serde(default)]
    pub past_limit_ns: i64,
    pub replication: u64,
    /// The cutoff that applied just before the policy was last lengthened, in nanoseconds since 1970. Earlier points
    /// may have expired already, even though the new duration would keep them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_before_ns: Option<i64>,
    /// The version at which the policy was created. Older WAL entries belong to a dropped policy of the same name.
    pub created: Version,
    /// The version from which the bucket's id derives, if a rebuild has dated the policy back. Tokens rely on that id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id_version: Option<Version>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<BucketLabel>,
}

/// A database.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Database {
    pub name: String,
    pub created: Version,
    pub policies: Vec<Policy>,
    /// May name a policy that has been dropped.
    pub default_policy: String,
    /// In the order in which they were created.
    #[serde(default)]
    pub continuous_queries: Vec<ContinuousQuery>,
    /// In the order in which they were created.
    #[serde(default)]
    pub subscriptions: Vec<Subscription>,
    /// The latest backfill of each continuous query that had one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backfills: Vec<Backfill>,
    /// See [`Database::stored_name`]; `None` if that is `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_as: Option<String>,
    /// Maps each former name to the time until which writes to it are forwarded, in nanoseconds since 1970.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub old_names: BTreeMap<String, i64>,
    #[serde(default, skip_serializing_if = "MeasurementNames::is_empty")]
    pub measurement_names: MeasurementNames,
    /// The types set by `ALTER FIELD`, keyed by the measurement's stored name and then by field.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub declared_types: BTreeMap<String, BTreeMap<String, DeclaredType>>,
}

/// The policy options of a statement. An omitted option is `None`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PolicyChange {
    pub new_name: Option<String>,
    pub duration_ns: Option<i64>,
    pub shard_duration_ns: Option<i64>,
    pub future_limit_ns: Option<i64>,
    pub past_limit_ns: Option<i64>,
    pub replication: Option<u64>,
    pub default: bool,
}

/// Returns InfluxDB's default shard group duration for a policy: one hour if the policy is shorter than two days, one
/// day if it is at most half a year, and seven days otherwise.
#[must_use]
pub fn shard_duration_for(duration_ns: i64) -> i64 {
    match duration_ns {
        0 => 7 * DAY_NS,
        d if d < 2 * DAY_NS => HOUR_NS,
        d if d <= 180 * DAY_NS => DAY_NS,
        _ => 7 * DAY_NS,
    }
}

/// InfluxDB's normalisation of a shard duration: at least an hour, and derived from the policy's duration if
/// `requested_ns` is 0.
#[must_use]
pub fn normalised_shard_duration(requested_ns: i64, duration_ns: i64) -> i64 {
    match requested_ns {
        0 => shard_duration_for(duration_ns),
        requested if requested < HOUR_NS => HOUR_NS,
        requested => requested,
    }
}

impl Policy {
    /// Returns true if a new duration, in which 0 means forever, would make points expire sooner.
    #[must_use]
    pub fn is_shortened_by(&self, duration_ns: Option<i64>) -> bool {
        duration_ns.is_some_and(|ns| ns != 0 && (self.duration_ns == 0 || ns < self.duration_ns))
    }

    /// The policy `autogen` of a new database.
    #[must_use]
    pub fn autogen(created: Version) -> Self {
        Self {
            name: DEFAULT_POLICY.to_string(),
            duration_ns: 0,
            shard_duration_ns: shard_duration_for(0),
            future_limit_ns: 0,
            past_limit_ns: 0,
            replication: 1,
            expired_before_ns: None,
            created,
            id_version: None,
            bucket: None,
        }
    }

    /// Creates a policy from the options of a statement.
    ///
    /// # Errors
    /// When a duration is invalid, with InfluxDB's message.
    pub fn new(name: &str, change: &PolicyChange, created: Version) -> Result<Self> {
        let duration_ns = change.duration_ns.unwrap_or(0);
        check_duration(duration_ns)?;
        let shard_duration_ns =
            normalised_shard_duration(change.shard_duration_ns.unwrap_or(0), duration_ns);
        check_shard_duration(duration_ns, shard_duration_ns)?;
        Ok(Self {
            name: name.to_string(),
            duration_ns,
            shard_duration_ns,
            future_limit_ns: change.future_limit_ns.unwrap_or(0),
            past_limit_ns: change.past_limit_ns.unwrap_or(0),
            replication: change.replication.unwrap_or(1),
            expired_before_ns: None,
            created,
            id_version: None,
            bucket: None,
        })
    }

    /// Returns true if creating `other` under the same name changes nothing.
    #[must_use]
    pub fn has_same_options(&self, other: &Policy) -> bool {
        self.duration_ns == other.duration_ns
            && self.shard_duration_ns == other.shard_duration_ns
            && self.future_limit_ns == other.future_limit_ns
            && self.past_limit_ns == other.past_limit_ns
            && self.replication == other.replication
    }

    /// Returns true if the policy matches the options of a statement. An omitted option matches any value.
    #[must_use]
    pub fn matches(&self, change: &PolicyChange) -> bool {
        let option_matches = |requested: Option<i64>, current: i64| {
            requested.is_none_or(|requested| requested == current)
        };
        let shard_duration_ns = change.shard_duration_ns;
        option_matches(change.duration_ns, self.duration_ns)
            && option_matches(
                shard_duration_ns
                    .map(|requested| normalised_shard_duration(requested, self.duration_ns)),
                self.shard_duration_ns,
            )
            && option_matches(change.future_limit_ns, self.future_limit_ns)
            && option_matches(change.past_limit_ns, self.past_limit_ns)
            && change
                .replication
                .is_none_or(|requested| requested == self.replication)
    }

    /// The partition length in nanoseconds, at most `max_partition_ns`. It is an hour if shards are shorter than a day,
    /// so that files expire about when shards would.
    #[must_use]
    pub fn partition_ns(&self, max_partition_ns: i64) -> i64 {
        if self.shard_duration_ns < DAY_NS {
            max_partition_ns.min(HOUR_NS)
        } else {
            max_partition_ns
        }
    }

    /// The longest time range, in nanoseconds, that a file spanning several partitions may cover. Such a file is only
    /// removed once its last point has expired.
    #[must_use]
    pub fn max_file_span_ns(&self) -> i64 {
        match self.duration_ns {
            0 => i64::MAX,
            duration => self.shard_duration_ns.max(duration / 4),
        }
    }

    /// The earliest time for which points are kept on disk. A partition stays on disk until all its points have
    /// expired, although readers do not see the expired ones.
    #[must_use]
    pub fn retained_since(&self, now_ns: i64, max_partition_ns: i64) -> i64 {
        let cutoff = self.cutoff(now_ns);
        let offset = cutoff.rem_euclid(self.partition_ns(max_partition_ns).max(1));
        cutoff.saturating_sub(offset)
    }

    /// The inclusive time range in which the policy's past and future limits allow writes.
    #[must_use]
    pub fn write_window(&self, now_ns: i64) -> TimeSpan {
        let from = match self.past_limit_ns {
            0 => i64::MIN,
            limit => now_ns.saturating_sub(limit),
        };
        let to = match self.future_limit_ns {
            0 => i64::MAX,
            limit => now_ns.saturating_add(limit),
        };
        TimeSpan::new(from, to)
    }

    /// The earliest time that a read may return or a write may store.
    #[must_use]
    pub fn cutoff(&self, now_ns: i64) -> i64 {
        match self.duration_ns {
            0 => i64::MIN,
            duration => now_ns.saturating_sub(duration),
        }
    }
}

fn check_duration(duration_ns: i64) -> Result<()> {
    if duration_ns != 0 && duration_ns < HOUR_NS {
        return Err(StorageError::InvalidPolicy(
            "retention policy duration must be at least 1h0m0s".to_string(),
        ));
    }
    Ok(())
}

fn check_shard_duration(duration_ns: i64, shard_ns: i64) -> Result<()> {
    if duration_ns != 0 && duration_ns < shard_ns {
        return Err(StorageError::InvalidPolicy(
            "retention policy duration must be greater than the shard duration".to_string(),
        ));
    }
    Ok(())
}

impl Database {
    /// The name used in the WAL, in table keys, in paths, and between nodes. A rename does not change it.
    #[must_use]
    pub fn stored_name(&self) -> &str {
        self.stored_as.as_deref().unwrap_or(&self.name)
    }

    /// Checks that a `CREATE DATABASE` with this default policy asks for what the database already is.
    ///
    /// # Errors
    /// When the policy is invalid, or the default policy is a different one.
    pub fn check_created_with(&self, policy: Option<(&str, &PolicyChange)>) -> Result<()> {
        let Some((name, change)) = policy else {
            return Ok(());
        };
        Policy::new(name, change, self.created)?;
        match self.policy(None) {
            Ok(current) if current.name == name && current.matches(change) => Ok(()),
            _ => Err(StorageError::PolicyNotDefault),
        }
    }

    /// Changes the name by which users know the database.
    pub fn set_name(&mut self, name: &str) {
        self.stored_as = Some(self.stored_name().to_string());
        self.name = name.to_string();
    }

    /// Translates the stored name of a table to the name that users see.
    #[must_use]
    pub fn current_table_name(&self, stored: &TableName) -> TableName {
        TableName {
            database: self.name.clone(),
            policy: stored.policy.clone(),
            measurement: self
                .measurement_names
                .current(&stored.measurement)
                .to_string(),
        }
    }

    /// Returns true if a rename or `ALTER FIELD` makes the visible schema differ from the stored one.
    #[must_use]
    pub fn is_altered(&self) -> bool {
        self.stored_as.is_some()
            || !self.measurement_names.is_empty()
            || !self.declared_types.is_empty()
    }

    /// The type that `ALTER FIELD` gave a field.
    #[must_use]
    pub fn declared_type(&self, measurement: &str, field: &str) -> Option<DeclaredType> {
        let types = self
            .declared_types
            .get(self.measurement_names.stored(measurement))?;
        types.get(field).copied()
    }

    /// Removes the declared types of a measurement's dropped fields.
    pub(crate) fn remove_declared_types(
        &mut self,
        measurement: &str,
        is_dropped: impl Fn(&String) -> bool,
    ) {
        let stored = self.measurement_names.stored(measurement);
        if let Some(types) = self.declared_types.get_mut(stored) {
            types.retain(|field, _| !is_dropped(field));
        }
        self.declared_types.retain(|_, types| !types.is_empty());
    }

    /// Finds a policy by name; an empty name means the default policy.
    ///
    /// # Errors
    /// When there is no such policy.
    pub fn policy(&self, name: Option<&str>) -> Result<&Policy> {
        let policy_name = match name {
            None | Some("") => self.default_policy.as_str(),
            Some(name) => name,
        };
        self.policies
            .iter()
            .find(|policy| policy.name == policy_name)
            .ok_or_else(|| StorageError::PolicyNotFound(policy_name.to_string()))
    }

    /// Changes a policy.
    ///
    /// # Errors
    /// When there is no policy with that name, or the change is rejected.
    pub fn alter_policy(&mut self, name: &str, change: &PolicyChange, now_ns: i64) -> Result<()> {
        let index = self
            .policies
            .iter()
            .position(|policy| policy.name == name)
            .ok_or_else(|| StorageError::PolicyNotFound(name.to_string()))?;
        let mut policy = self.policies[index].clone();
        if let Some(duration) = change.duration_ns {
            check_duration(duration)?;
            let cutoff = policy.cutoff(now_ns);
            policy.duration_ns = duration;
            if policy.cutoff(now_ns) < cutoff {
                policy.expired_before_ns = policy.expired_before_ns.max(Some(cutoff));
            }
        }
        if let Some(replication) = change.replication {
            policy.replication = replication;
        }
        if let Some(shard_duration_ns) = change.shard_duration_ns {
            policy.shard_duration_ns =
                normalised_shard_duration(shard_duration_ns, policy.duration_ns);
        }
        if let Some(limit) = change.future_limit_ns {
            policy.future_limit_ns = limit;
        }
        if let Some(limit) = change.past_limit_ns {
            policy.past_limit_ns = limit;
        }
        check_shard_duration(policy.duration_ns, policy.shard_duration_ns)?;
        self.policies[index] = policy;
        if change.default {
            self.default_policy = name.to_string();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_duration_depends_on_policy_duration() {
        assert_eq!(shard_duration_for(0), 7 * DAY_NS);
        assert_eq!(shard_duration_for(DAY_NS), HOUR_NS);
        assert_eq!(shard_duration_for(30 * DAY_NS), DAY_NS);
        assert_eq!(shard_duration_for(365 * DAY_NS), 7 * DAY_NS);
        assert_eq!(normalised_shard_duration(60_000_000_000, 0), HOUR_NS);
    }

    /// Expected values from InfluxDB 1.6.7.
    #[test]
    fn shard_groups_align_to_year_one() {
        let group = |day: i64, duration: i64| {
            let (start, end) = shard_group(day * DAY_NS, duration).into();
            assert_eq!(end - start, duration - 1);
            points::calendar::date_from_days(start.div_euclid(DAY_NS))
        };
        let decade = 520 * 7 * DAY_NS;
        assert_eq!(group(0, decade), (1964, 4, 20));
        assert_eq!(group(5_787, decade), (1984, 3, 26));
        assert_eq!(group(19_675, decade), (2014, 2, 17));
        assert_eq!(group(-17_362, decade), (1914, 6, 22));
        assert_eq!(group(0, 5 * DAY_NS), (1969, 12, 30));
        assert_eq!(group(19_675, 5 * DAY_NS), (2023, 11, 12));
        assert_eq!(group(19_675, 7 * DAY_NS), (2023, 11, 13));
        assert_eq!(shard_group(0, 7 * HOUR_NS).first, -2 * HOUR_NS);
    }

    #[test]
    fn files_expire_with_last_point_of_partition() {
        let new_policy = |duration, shard| {
            let change = PolicyChange {
                duration_ns: Some(duration),
                shard_duration_ns: Some(shard),
                ..PolicyChange::default()
            };
            Policy::new("p", &change, Version::ZERO).unwrap()
        };
        let now = 20_000 * DAY_NS + 5 * HOUR_NS + 1;
        let hour = new_policy(HOUR_NS, 0);
        assert_eq!(hour.partition_ns(DAY_NS), HOUR_NS);
        assert_eq!(hour.retained_since(now, DAY_NS), now - 1 - HOUR_NS);
        assert_eq!(hour.retained_since(now - 2, DAY_NS), now - 1 - 2 * HOUR_NS);
        assert_eq!(hour.max_file_span_ns(), HOUR_NS);
        let month = new_policy(30 * DAY_NS, 0);
        assert_eq!(month.partition_ns(DAY_NS), DAY_NS);
        assert_eq!(month.partition_ns(HOUR_NS), HOUR_NS);
        assert_eq!(month.retained_since(now, DAY_NS), 19_970 * DAY_NS);
        assert_eq!(month.max_file_span_ns(), 30 * DAY_NS / 4);
        let infinite = Policy::autogen(Version::ZERO);
        assert_eq!(infinite.retained_since(now, DAY_NS), i64::MIN);
        assert_eq!(
            new_policy(20 * 365 * DAY_NS, 3640 * DAY_NS).max_file_span_ns(),
            3640 * DAY_NS
        );
    }

    #[test]
    fn policy_shorter_than_shard_duration_is_rejected() {
        let change = PolicyChange {
            duration_ns: Some(HOUR_NS),
            shard_duration_ns: Some(2 * HOUR_NS),
            ..PolicyChange::default()
        };
        let result = Policy::new("p", &change, Version::ZERO);
        assert!(matches!(result, Err(StorageError::InvalidPolicy(_))));
    }
}
