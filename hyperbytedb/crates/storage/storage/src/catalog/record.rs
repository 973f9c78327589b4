//! Plain records of the catalog: names, columns, deletes, continuous queries, subscriptions and users. The engine only
//! stores the last three; higher layers run, deliver and check them.

use std::collections::BTreeMap;

use points::{FieldType, TimeSpan};
use regex::Regex;
use serde::{Deserialize, Serialize};

use crate::catalog::part::TombstonePart;
use crate::catalog::permission::{Permission, ResourceId};
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::series::filter::{SeriesFilter, ValuePattern};

/// Names a retention policy of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyName<'a> {
    pub database: &'a str,
    pub policy: &'a str,
}

/// Names a measurement in a retention policy of a database.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableName {
    pub database: String,
    pub policy: String,
    pub measurement: String,
}

impl TableName {
    #[must_use]
    pub fn policy_name(&self) -> PolicyName<'_> {
        PolicyName {
            database: &self.database,
            policy: &self.policy,
        }
    }
}

/// A field of one type, and its column in files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnDef {
    pub name: String,
    #[serde(with = "field_type")]
    pub field_type: FieldType,
    /// The column's name in files. This is the field's name, unless a tag or a field of another type already used it.
    pub physical: String,
}

/// The type that `ALTER FIELD` gave a field. Writes must use this type, and reads cast all values to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclaredType(#[serde(with = "field_type")] pub FieldType);

/// The measurements of a database that a delete applies to.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MeasurementScope {
    All,
    One(String),
    /// Measurements whose name contains a match of the regular expression.
    Match(String),
    /// The listed fields of one measurement, in all series and at all times. Other fields of the same points are kept.
    Fields(String, Vec<String>),
}

impl MeasurementScope {
    /// The fields that a delete applies to; `None` if it applies to whole points.
    #[must_use]
    pub fn fields(&self) -> Option<&[String]> {
        match self {
            MeasurementScope::Fields(_, fields) => Some(fields),
            _ => None,
        }
    }

    /// Returns true if a later delete with this scope makes an earlier one with the scope `other` redundant. Only names
    /// are compared. A field delete also resets the types of its fields, so only another field delete can cover it.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (
                MeasurementScope::Fields(measurement, fields),
                MeasurementScope::Fields(other_measurement, other_fields),
            ) => {
                measurement == other_measurement
                    && other_fields.iter().all(|field| fields.contains(field))
            }
            (MeasurementScope::All, _) => other.fields().is_none(),
            _ => self == other,
        }
    }
}

/// The series that a delete applies to.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SeriesPredicate {
    All,
    /// The tag has this value; a missing tag has the empty value.
    Equal(String, String),
    NotEqual(String, String),
    /// The tag's value contains a match of the regular expression.
    Match(String, String),
    NotMatch(String, String),
    And(Vec<SeriesPredicate>),
    Or(Vec<SeriesPredicate>),
}

impl SeriesPredicate {
    /// Returns true if it looks only at tags whose keys pass a test.
    pub fn tests_only(&self, is_allowed: &impl Fn(&str) -> bool) -> bool {
        match self {
            Self::All => true,
            Self::Equal(key, _)
            | Self::NotEqual(key, _)
            | Self::Match(key, _)
            | Self::NotMatch(key, _) => is_allowed(key),
            Self::And(operands) | Self::Or(operands) => operands
                .iter()
                .all(|operand| operand.tests_only(is_allowed)),
        }
    }

    /// Compiles the predicate into a filter.
    ///
    /// # Errors
    /// When a regular expression is invalid.
    pub fn filter(&self) -> Result<SeriesFilter> {
        let equal = |key: &str, value: &str| SeriesFilter::Equal {
            key: key.to_owned(),
            value: value.to_owned(),
        };
        let matching = |key: &str, pattern: &str| match Regex::new(pattern) {
            Ok(regex) => Ok(SeriesFilter::Match {
                key: key.to_owned(),
                pattern: ValuePattern::new(regex),
            }),
            Err(error) => Err(StorageError::Regex {
                pattern: pattern.to_owned(),
                message: error.to_string(),
            }),
        };
        let compile_all =
            |list: &[SeriesPredicate]| list.iter().map(Self::filter).collect::<Result<Vec<_>>>();
        Ok(match self {
            SeriesPredicate::All => SeriesFilter::Const(true),
            SeriesPredicate::Equal(key, value) => equal(key, value),
            SeriesPredicate::NotEqual(key, value) => equal(key, value).negated(),
            SeriesPredicate::Match(key, pattern) => matching(key, pattern)?,
            SeriesPredicate::NotMatch(key, pattern) => matching(key, pattern)?.negated(),
            SeriesPredicate::And(list) => SeriesFilter::And(compile_all(list)?),
            SeriesPredicate::Or(list) => SeriesFilter::Or(compile_all(list)?),
        })
    }
}

/// The record of a delete. It hides the values of matching series in its time range if their version is lower than its
/// own. It also applies to matching tables that are created later.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    pub version: Version,
    /// Migrated values below this version are not hidden, because their migration was opened after the delete.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub floor: Version,
    /// `None`: all retention policies of the database.
    pub policy: Option<String>,
    /// Refers to measurements by the names they had at the time of the delete.
    pub measurements: MeasurementScope,
    /// Maps a measurement's stored name to its name at the time of the delete. A measurement is listed only if one of
    /// the two names matches `measurements` and the other does not.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<String, String>,
    pub series: SeriesPredicate,
    /// Nanoseconds, inclusive.
    pub min_time: i64,
    /// Nanoseconds, inclusive.
    pub max_time: i64,
    /// Set by a correction. `min_time` and `max_time` then only enclose its spans. Ask [`Tombstone::kind`] what a
    /// tombstone hides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<TombstonePart>,
    /// Increases with each tombstone that this node receives.
    pub seq: u64,
    /// The position of the last WAL entry at the time this node received the tombstone.
    #[serde(rename = "log_position")]
    pub wal_position: u64,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(version: &Version) -> bool {
    *version == Version::ZERO
}

/// What a tombstone hides in its series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TombstoneKind<'a> {
    /// Whole points, throughout its time range.
    Delete,
    /// All values of these fields, which also lose their columns and their types.
    DropFields(&'a [String]),
    /// Single values. It never empties a whole time range, and never drops a column or a type.
    Part(&'a TombstonePart),
}

impl Tombstone {
    #[inline]
    #[must_use]
    pub fn kind(&self) -> TombstoneKind<'_> {
        match (&self.part, self.measurements.fields()) {
            (Some(part), _) => TombstoneKind::Part(part),
            (None, Some(fields)) => TombstoneKind::DropFields(fields),
            (None, None) => TombstoneKind::Delete,
        }
    }

    /// It hides no value with this version, or with a higher one.
    #[inline]
    #[must_use]
    pub fn hides_below(&self) -> Version {
        self.part.as_ref().map_or(self.version, |part| part.below)
    }

    /// The times in which it hides the values of all series; `None` if it selects series or single values.
    #[must_use]
    pub fn whole_range(&self) -> Option<TimeSpan> {
        match self.kind() {
            TombstoneKind::Delete | TombstoneKind::DropFields(_) => {
                (self.series == SeriesPredicate::All).then(|| self.time_span())
            }
            TombstoneKind::Part(_) => None,
        }
    }

    /// Encloses the times that it applies to.
    #[inline]
    #[must_use]
    pub fn time_span(&self) -> TimeSpan {
        TimeSpan::new(self.min_time, self.max_time)
    }

    /// Encloses the times within `time` that it applies to, and is empty if there are none. The spans of a correction may
    /// lie years apart, and the files between them are not affected.
    #[must_use]
    pub fn time_span_within(&self, time: TimeSpan) -> TimeSpan {
        let Some(part) = &self.part else {
            return self.time_span().intersect(time);
        };
        match part.spans.overlapping(time) {
            [] => TimeSpan::new(i64::MAX, i64::MIN),
            [only] => only.intersect(time),
            [first, .., last] => first.hull(*last).intersect(time),
        }
    }

    /// Returns true if it hides a value with this version, provided that series, time and field match.
    #[must_use]
    pub fn hides_version(&self, version: Version) -> bool {
        if version >= self.hides_below() {
            return false;
        }
        if version.is_migrated() {
            return version >= self.floor;
        }
        !self.is_replacement()
    }

    /// Returns true if a migration created it to remove data that it had copied earlier.
    #[must_use]
    pub fn is_replacement(&self) -> bool {
        self.floor != Version::ZERO && self.version.is_migrated()
    }

    /// Returns true if it deletes whole tables: every series at every time.
    #[must_use]
    pub fn deletes_entire_tables(&self) -> bool {
        self.series == SeriesPredicate::All && self.hides_all_older()
    }

    /// Returns true if it hides every older point of the matching series, whatever its time, and with all its fields.
    #[must_use]
    pub fn hides_all_older(&self) -> bool {
        self.floor == Version::ZERO
            && self.min_time == i64::MIN
            && self.max_time == i64::MAX
            && self.kind() == TombstoneKind::Delete
    }
}

/// A `SELECT … INTO` that the server runs periodically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContinuousQuery {
    pub name: String,
    /// The complete text `CREATE CONTINUOUS QUERY …`, with all names qualified.
    pub text: String,
    /// The user with whose privileges it runs; `None` if authentication was off.
    #[serde(default)]
    pub owner: Option<String>,
    /// Set by the engine.
    #[serde(default)]
    pub created: Version,
}

/// The last recorded run of a continuous query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRun {
    pub database: String,
    pub name: String,
    /// Nanoseconds since 1970.
    pub at_ns: i64,
}

/// A run of a continuous query over a past time range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backfill {
    /// The name of the continuous query.
    pub query: String,
    /// Distinguishes the backfill from others of the same query.
    pub created: Version,
    pub range: BackfillRange,
    pub progress: BackfillProgress,
}

/// The requested time range of a backfill, in nanoseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackfillRange {
    /// Inclusive; `None`: the oldest point of the query's sources.
    pub from_ns: Option<i64>,
    /// Exclusive.
    pub to_ns: i64,
}

/// The progress of a backfill. Times are in nanoseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BackfillProgress {
    pub state: BackfillState,
    /// The start of the first interval and the end of the last one; `None` before the first step.
    pub times: Option<(i64, i64)>,
    /// Everything before this time is computed.
    pub done_ns: i64,
    /// The number of points written.
    pub points: u64,
    /// The error of the latest attempt, if it failed.
    pub error: Option<String>,
    /// The first error that caused points to be rejected. Those points are missing from the result.
    #[serde(rename = "refused")]
    pub rejection: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackfillState {
    #[default]
    Running,
    Finished,
    Cancelled,
    /// The query cannot be executed.
    Failed,
}

/// A destination that receives copies of the points of a policy.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Subscription {
    pub name: String,
    pub policy: String,
    /// `ALL` or `ANY`.
    pub mode: String,
    pub destinations: Vec<String>,
}

/// The privilege of a user on a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Privilege {
    /// The privilege was granted and revoked again: InfluxDB still lists the database.
    None,
    Read,
    Write,
    All,
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    /// The hash of the password; the password itself is never stored.
    pub hash: String,
    pub admin: bool,
    /// By database.
    pub privileges: BTreeMap<String, Privilege>,
    pub created: Version,
    /// The id that the user had in InfluxDB 2.x.
    #[serde(default, rename = "id", skip_serializing_if = "Option::is_none")]
    pub given_id: Option<ResourceId>,
    /// What the user may do in addition to its privileges, as migrated from InfluxDB 2.x.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub permissions: Vec<Permission>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Box<V1Login>>,
}

/// What makes a user one of InfluxDB 2.x's logins for 1.x clients. The stored user has no permissions while the login
/// is inactive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct V1Login {
    /// The name that clients send. The user has another one if this was taken.
    pub name: String,
    /// The id of a user. The login stops working when that user is dropped.
    pub owner: ResourceId,
    pub description: String,
    pub is_active: bool,
    /// The user's permissions while the login is active.
    pub permissions: Vec<Permission>,
}

impl User {
    /// Replaces the privilege on a database. Without a database, it makes the user an admin.
    pub fn grant(&mut self, database: Option<&str>, privilege: Privilege) {
        match database {
            None => self.admin = true,
            Some(database) => {
                self.privileges.insert(database.to_string(), privilege);
            }
        }
    }

    /// Takes a privilege on a database away. Without a database, it demotes an admin.
    pub fn revoke(&mut self, database: Option<&str>, privilege: Privilege) {
        let Some(database) = database else {
            self.admin = false;
            return;
        };

        let current = self.privileges.get(database).copied();
        let remaining = current.unwrap_or(Privilege::None).without(privilege);
        self.privileges.insert(database.to_string(), remaining);
    }

    /// The hash of a user who has no password but may own tokens and tasks. No password matches it.
    pub const NO_PASSWORD: &str = "!";

    /// A user without privileges on databases.
    pub(crate) fn new(name: &str, hash: &str, admin: bool, created: Version) -> Self {
        Self {
            name: name.to_string(),
            hash: hash.to_string(),
            admin,
            privileges: BTreeMap::new(),
            created,
            given_id: None,
            permissions: Vec::new(),
            login: None,
        }
    }

    /// The id by which clients of InfluxDB 2.x know the user.
    #[must_use]
    pub fn id(&self) -> ResourceId {
        self.given_id
            .unwrap_or_else(|| ResourceId::derive(&[&self.name], self.created.0))
    }
}

impl Privilege {
    /// The privilege that is left after revoking `revoked`.
    #[must_use]
    pub fn without(self, revoked: Privilege) -> Privilege {
        match (self, revoked) {
            (granted, Privilege::None) => granted,
            (Privilege::All, Privilege::Read) => Privilege::Write,
            (Privilege::All, Privilege::Write) => Privilege::Read,
            (granted, revoked) if revoked != Privilege::All && granted != revoked => granted,
            _ => Privilege::None,
        }
    }
}

/// Field types in catalog records, by their InfluxDB names.
mod field_type {
    use points::FieldType;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(value: &FieldType, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(value)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<FieldType, D::Error> {
        let text = String::deserialize(deserializer)?;
        FieldType::from_name(&text)
            .ok_or_else(|| D::Error::custom(format!("unknown field type {text}")))
    }
}

#[cfg(test)]
mod tests {
    use super::Privilege::{All, None, Read, Write};
    use super::{MeasurementScope, SeriesPredicate};
    use crate::series::encode_key;
    use points::TagSet;

    #[test]
    fn revoke_removes_only_named_privilege() {
        assert_eq!(All.without(Read), Write);
        assert_eq!(All.without(Write), Read);
        assert_eq!(Read.without(Write), Read);
        assert_eq!(Read.without(Read), None);
        assert_eq!(Write.without(All), None);
        assert_eq!(All.without(None), All);
    }

    #[test]
    fn scope_covers_narrower_scopes() {
        let single = MeasurementScope::One("m".into());
        let fields = |names: &[&str]| {
            let names = names.iter().map(ToString::to_string);
            MeasurementScope::Fields("m".into(), names.collect())
        };
        assert!(MeasurementScope::All.covers(&single));
        assert!(single.covers(&single));
        assert!(!single.covers(&MeasurementScope::All));
        assert!(fields(&["f", "g"]).covers(&fields(&["g"])));
        assert!(!fields(&["f"]).covers(&fields(&["f", "g"])));
        assert!(!fields(&["f"]).covers(&single));
        // Only a field delete resets the fields' types, so no other delete covers it.
        assert!(!single.covers(&fields(&["f"])));
        assert!(!MeasurementScope::All.covers(&fields(&["f"])));
    }

    #[test]
    fn absent_tag_matches_empty_value() {
        let key = encode_key(&TagSet(vec![("host".into(), "a".into())]));
        let matches = |predicate: SeriesPredicate| predicate.filter().unwrap().matches_key(&key);
        assert!(matches(SeriesPredicate::Equal(
            "rack".into(),
            String::new()
        )));
        assert!(matches(SeriesPredicate::NotEqual(
            "rack".into(),
            "1".into()
        )));
        assert!(matches(SeriesPredicate::Match("rack".into(), ".*".into())));
        assert!(!matches(SeriesPredicate::NotMatch(
            "host".into(),
            "a".into()
        )));
        assert!(matches(SeriesPredicate::And(vec![
            SeriesPredicate::All,
            SeriesPredicate::Or(vec![SeriesPredicate::Equal("host".into(), "a".into())]),
        ])));
    }
}
