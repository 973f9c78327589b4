//! Decides which points a table keeps although the node lacks them, and whether a node may change the table at all.
//!
//! A node does not remember whether an old point was deleted or has expired, and the table may be the only place that
//! still has it. So the table keeps every point that is old enough to have expired. All younger points follow the node.
//!
//! The cutoff that follows from a policy can move back: the policy is extended or dropped, a backup is restored, or the
//! clock is corrected. So each day records which of its points have been old enough.
//!
//! The crate `ownership` decides who may change a table. A missing database looks the same whether it was dropped or
//! the node has lost its disk, so not even a takeover covers the tables of a database that the node does not have.

use ownership::{Basis, Mark, Writer, may_change};
use serde::{Deserialize, Serialize};

use crate::source::{DatabaseInfo, PolicyInfo, TableListing, TableName};
use crate::state::TableState;
use crate::{IcebergError, Result};

/// Where a table's points came from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The owner; see [`TableListing::origin`]. Empty for a new table.
    pub origin: String,
    /// `None` for a new table, and absent in older tables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<Writer>,
    pub database_created: u64,
    pub policy_created: u64,
    /// True if the table has kept expired points of an earlier policy with the same name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_earlier_policy: bool,
    /// 0 if points do not expire, or the policy is gone.
    pub duration_ns: i64,
    /// See [`PolicyInfo::expired_before_ns`].
    pub extended_at_cutoff_ns: Option<i64>,
}

/// Returns true if a point with this time in the table may be earlier than `cutoff_ns`.
pub fn is_before(time_us: i64, cutoff_ns: i64) -> bool {
    i128::from(time_us) * 1000 < i128::from(cutoff_ns) && cutoff_ns > i64::MIN
}

/// Returns true if `database` is the one that had this name and creation version, even if it was renamed since.
pub fn is_same_database(database: &DatabaseInfo, name: &str, created: u64) -> bool {
    database.created == created && (created != 0 || database.name == name)
}

impl Provenance {
    pub fn mark(&self) -> Option<Mark> {
        self.writer.as_ref().map(|writer| writer.mark)
    }

    /// Returns true if both name the same policy of the same database.
    pub fn is_same_policy(&self, other: &Self) -> bool {
        (self.database_created, self.policy_created)
            == (other.database_created, other.policy_created)
    }

    /// The time in nanoseconds before which the policy lets points expire.
    pub fn cutoff_ns(&self, now_ns: i64) -> i64 {
        match self.duration_ns {
            0 => i64::MIN,
            duration_ns => now_ns.saturating_sub(duration_ns),
        }
    }

    /// Follows the changes to the policy from which the table was exported. Also returns a cutoff that has applied
    /// since the last export, but may no longer do so.
    pub fn follow_policy(&self, name: &TableName, listing: &TableListing) -> (Self, Option<i64>) {
        let database = self.find_database(name, listing);
        let policy = database.and_then(|database| find_policy(database, name));
        let policy = policy.filter(|policy| policy.created == self.policy_created);
        let current = Self {
            origin: listing.origin.clone(),
            duration_ns: policy.map_or(0, |policy| policy.duration_ns),
            extended_at_cutoff_ns: policy.and_then(|policy| policy.expired_before_ns),
            ..self.clone()
        };
        let past_cutoff = if current.extended_at_cutoff_ns > self.extended_at_cutoff_ns {
            current.extended_at_cutoff_ns
        } else {
            (current.duration_ns != self.duration_ns).then(|| self.cutoff_ns(listing.now_ns))
        };
        (current, past_cutoff)
    }

    /// The database from which the table was exported, if the node has it.
    fn find_database<'a>(
        &self,
        name: &TableName,
        listing: &'a TableListing,
    ) -> Option<&'a DatabaseInfo> {
        let mut databases = listing.databases.iter();
        databases.find(|database| is_same_database(database, &name.database, self.database_created))
    }

    /// The provenance of the measurement that has the table's name now, if there is one.
    pub fn from_listing(name: &TableName, listing: &TableListing) -> Option<Self> {
        listing.measurement.as_ref()?;
        let mut databases = listing.databases.iter();
        let database = databases.find(|database| database.name == name.database)?;
        let policy = find_policy(database, name)?;
        Some(Self {
            origin: listing.origin.clone(),
            writer: None,
            database_created: database.created,
            policy_created: policy.created,
            has_earlier_policy: false,
            duration_ns: policy.duration_ns,
            extended_at_cutoff_ns: policy.expired_before_ns,
        })
    }
}

/// How the node's measurement relates to the points that a table has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Succession {
    SamePolicy,
    /// The points came from another policy, so the current policy's cutoff says nothing about them.
    NewPolicy,
    /// The measurement must not be exported, because it would mix with the expired points of an earlier database.
    Blocked,
}

/// Checks that a node may change a table, and so become its owner.
///
/// # Errors
/// When the node does not continue the table's history. `take_over` overrides that only if it has the table's database.
pub fn check_owner(state: &TableState, listing: &TableListing, take_over: bool) -> Result<Basis> {
    let provenance = &state.provenance;
    let has_database = provenance.find_database(&state.name, listing).is_some();
    let verdict = may_change(
        provenance.writer.as_ref(),
        &listing.history,
        provenance.origin.is_empty() || provenance.origin == listing.origin,
        if has_database {
            take_over
        } else {
            state.is_empty()
        },
    );
    match verdict {
        Ok(basis) => Ok(basis),
        Err(refusal) if has_database => Err(IcebergError::Refused(refusal)),
        Err(_) => Err(IcebergError::ForeignDatabase),
    }
}

/// Updates the provenance of a table, and records which of its points have expired.
pub fn update_provenance(state: &mut TableState, listing: &TableListing) -> Succession {
    let (followed, past_cutoff) = (state.provenance).follow_policy(&state.name, listing);
    let cutoff_ns = followed.cutoff_ns(listing.now_ns);
    let mut has_expired_points = false;
    for day in state.days.values_mut() {
        let Some(file) = &day.file else { continue };
        let first_us = file.content.min_time_us;
        let last_us = file.content.max_time_us;
        // A cutoff inside the day moves all the time. Recording it would make every run commit.
        let is_whole_day = listing.is_clock_trusted && is_before(last_us, cutoff_ns);
        let expired = past_cutoff.max(is_whole_day.then_some(cutoff_ns));
        let expired = expired.filter(|cutoff_ns| is_before(first_us, *cutoff_ns));
        let end_ns = last_us.saturating_add(1).saturating_mul(1000);
        day.expired_before_ns = (day.expired_before_ns).max(expired.map(|ns| ns.min(end_ns)));
        has_expired_points |= day.has_expired_points(cutoff_ns);
    }
    state.provenance = followed;
    let Some(current) = Provenance::from_listing(&state.name, listing) else {
        return Succession::SamePolicy;
    };
    let is_same_database = current.database_created == state.provenance.database_created;
    if has_expired_points && !is_same_database {
        return Succession::Blocked;
    }
    let (succession, has_earlier_policy) = if current.is_same_policy(&state.provenance) {
        (Succession::SamePolicy, state.provenance.has_earlier_policy)
    } else {
        (Succession::NewPolicy, has_expired_points)
    };
    state.provenance = Provenance {
        has_earlier_policy,
        writer: state.provenance.writer.take(),
        ..current
    };
    succession
}

fn find_policy<'a>(database: &'a DatabaseInfo, name: &TableName) -> Option<&'a PolicyInfo> {
    let mut policies = database.policies.iter();
    policies.find(|policy| policy.name == name.policy)
}

#[cfg(test)]
mod tests {
    use ownership::{NodeHistory, Refusal};

    use super::*;
    use crate::source::MeasurementInfo;
    use crate::state::{ColumnSet, DataFile, FileContent, SnapshotId};

    const NOW_NS: i64 = 100_000;
    /// The policy's cutoff is at 90 microseconds.
    const EXPIRED: (i64, i64) = (1, 5);
    const PARTLY_EXPIRED: (i64, i64) = (1, 99);
    const YOUNG: (i64, i64) = (95, 99);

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
            history: NodeHistory {
                writer: Writer {
                    origin: origin.into(),
                    catalog_id: origin.into(),
                    mark: Mark(1),
                },
                knows_mark: false,
                runs_in_cluster: false,
            },
            warned_days: Vec::new(),
            measurement: database.and_then(|(name, _)| (name == "db").then_some(measurement)),
            databases: databases.into_iter().collect(),
            now_ns: NOW_NS,
            is_clock_trusted: true,
        }
    }

    /// A table with one day, whose points have these bounds in microseconds.
    fn table((min_time_us, max_time_us): (i64, i64)) -> TableState {
        let file = DataFile {
            path: String::new(),
            bytes: 0,
            content: FileContent {
                rows: 2,
                min_time_us,
                max_time_us,
                digest: 0,
                used_columns: ColumnSet::default(),
            },
            columns: ColumnSet::default(),
            added_in: SnapshotId {
                id: 1,
                sequence_number: 1,
            },
        };
        let mut state = TableState::new(name());
        update_provenance(&mut state, &listing("a", Some(("db", 5))));
        state.days.entry(0).or_default().file = Some(file);
        state
    }

    fn cutoff_at(state: &TableState, now_ns: i64) -> i64 {
        state.days[&0].cutoff_ns(state.provenance.cutoff_ns(now_ns))
    }

    #[test]
    fn cutoff_stops_moving_once_the_database_is_dropped() {
        for (database, later_cutoff) in [(None, 90_000), (Some(("renamed", 5)), 190_000)] {
            let mut state = table(PARTLY_EXPIRED);
            update_provenance(&mut state, &listing("a", database));
            assert_eq!(cutoff_at(&state, 2 * NOW_NS), later_cutoff);
        }
    }

    #[test]
    fn expired_points_stay_when_a_backup_with_a_longer_policy_is_restored() {
        let mut restored = listing("b", Some(("db", 5)));
        restored.databases[0].policies[0].duration_ns = 0;
        let mut state = table(PARTLY_EXPIRED);
        update_provenance(&mut state, &restored);
        assert_eq!(cutoff_at(&state, NOW_NS), 90_000);
    }

    #[test]
    fn expired_day_stays_when_the_clock_goes_back_unless_the_clock_was_suspect() {
        for is_clock_trusted in [true, false] {
            let listing = TableListing {
                is_clock_trusted,
                ..listing("a", Some(("db", 5)))
            };
            let mut state = table(EXPIRED);
            update_provenance(&mut state, &listing);
            assert_eq!(is_before(EXPIRED.1, cutoff_at(&state, 0)), is_clock_trusted);
        }
    }

    #[test]
    fn points_written_after_a_policy_was_extended_have_not_expired() {
        let mut extended = listing("a", Some(("db", 5)));
        extended.databases[0].policies[0].duration_ns = 0;
        extended.databases[0].policies[0].expired_before_ns = Some(90_000);
        let mut state = table(YOUNG);
        update_provenance(&mut state, &extended);
        state.days = table(EXPIRED).days;
        update_provenance(&mut state, &extended);
        assert_eq!(cutoff_at(&state, NOW_NS), i64::MIN);
    }

    #[test]
    fn other_node_may_change_the_table_only_by_taking_it_over_with_the_same_database() {
        for database in [None, Some(("db", 6))] {
            let result = check_owner(&table(YOUNG), &listing("b", database), true);
            assert!(matches!(result, Err(IcebergError::ForeignDatabase)));
        }
        let (mut state, restored) = (table(YOUNG), listing("b", Some(("db", 5))));
        let result = check_owner(&state, &restored, false);
        assert!(matches!(
            result,
            Err(IcebergError::Refused(Refusal::OtherOwner))
        ));
        check_owner(&state, &restored, true).unwrap();
        assert_eq!(
            update_provenance(&mut state, &restored),
            Succession::SamePolicy
        );
        check_owner(&state, &restored, false).unwrap();
        let result = check_owner(&state, &listing("a", Some(("db", 5))), false);
        assert!(matches!(
            result,
            Err(IcebergError::Refused(Refusal::OtherOwner))
        ));
    }

    #[test]
    fn reset_node_may_change_the_table_only_by_taking_it_over_with_the_same_database() {
        let mut state = table(YOUNG);
        state.provenance.writer = Some(listing("a", None).history.writer);
        let check = |database, knows_mark, take_over| {
            let mut listing = listing("a", database);
            listing.history.knows_mark = knows_mark;
            check_owner(&state, &listing, take_over)
        };

        let same = Some(("db", 5));
        assert!(matches!(
            check(same, false, false),
            Err(IcebergError::Refused(Refusal::Diverged))
        ));
        assert_eq!(check(same, false, true).unwrap(), Basis::TakesOver);
        assert!(matches!(
            check(None, false, true),
            Err(IcebergError::ForeignDatabase)
        ));
        assert_eq!(check(None, true, false).unwrap(), Basis::Continues);
    }

    #[test]
    fn recreated_database_takes_over_only_a_table_without_expired_points() {
        for (points, expected, database_created) in [
            (PARTLY_EXPIRED, Succession::Blocked, 5),
            (YOUNG, Succession::NewPolicy, 6),
        ] {
            let mut state = table(points);
            let result = update_provenance(&mut state, &listing("a", Some(("db", 6))));
            assert_eq!(result, expected);
            assert_eq!(state.provenance.database_created, database_created);
        }
    }
}
