//! The versions of data that a migration copies from another server.
//!
//! Client writes and deletes must win over migrated data, whichever arrives first. Migrated data therefore gets
//! versions below those of any client, and the ordinary rule decides: the highest version wins, and a tombstone hides
//! lower ones. Migrated versions come from a reserved interval, the band. A clock would issue these versions in 1971, a
//! year that no machine's clock resets to.
//!
//! Each migration has its own range in the band. It lies below the ranges of earlier migrations, because it must not
//! replace their data. Within a range, versions are ordered by the time at which the source server held the data. Data
//! from a backup therefore replaces copied writes that arrived before the backup was taken, but not later ones.

use super::{COUNTER_BITS, NODE_BITS, Version};

const BAND_START: u64 = 1 << 57;
const BAND_END: u64 = 1 << 58;
const RANGE_LENGTH: u64 = 1 << 40;
/// The low bits that order copied writes within one millisecond. The other bits of a range cover two years.
const TICK_BITS: u32 = 4;
/// Versions reserved at the start of a range for snapshots taken before the migration was opened, one per run.
const RESERVED_RUN_VERSIONS: u64 = 1 << 20;

impl Version {
    /// Returns true for the version of data that some migration has copied.
    #[must_use]
    pub fn is_migrated(self) -> bool {
        (BAND_START..BAND_END).contains(&self.0)
    }

    /// Lower than the version of any client, and higher than all migrated ones.
    pub(crate) const ABOVE_MIGRATED: Version = Version(BAND_END);
}

/// The versions of one migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MigrationVersions {
    pub first: Version,
    /// Exclusive.
    pub end: Version,
    opened_ms: u64,
}

impl MigrationVersions {
    /// The number of migrations whose ranges fit into the versions reserved for migrated data.
    pub(crate) const MAX_MIGRATIONS: u32 = ((BAND_END - BAND_START) / RANGE_LENGTH) as u32;

    /// The range of a migration. The first one has the number 1.
    #[must_use]
    pub(crate) fn new(number: u32, opened: Version) -> Self {
        let first = BAND_END - u64::from(number.clamp(1, Self::MAX_MIGRATIONS)) * RANGE_LENGTH;
        Self {
            first: Version(first),
            end: Version(first + RANGE_LENGTH),
            opened_ms: opened.millis(),
        }
    }

    #[must_use]
    pub fn contains(&self, version: Version) -> bool {
        (self.first..self.end).contains(&version)
    }

    /// Returns the version for a write copied from the source server. `now` is the clock's version when it arrives,
    /// with a counter that starts at zero in each millisecond.
    #[must_use]
    pub fn for_copy(&self, now: Version) -> Version {
        let counter = (now.0 >> NODE_BITS) & ((1 << COUNTER_BITS) - 1);
        let millis = now.millis().max(self.opened_ms);
        // Tick 0 belongs to snapshots.
        self.version_at(millis, (counter + 1).min((1 << TICK_BITS) - 1))
    }

    /// Returns the version for a snapshot of the source server taken at `time_ns` (nanoseconds since 1970). It is
    /// higher than the versions of all copied writes that had arrived by then.
    #[must_use]
    pub fn for_snapshot(&self, time_ns: i64) -> Version {
        let millis = super::millis(time_ns);
        if millis < self.opened_ms {
            return self.first;
        }
        self.version_at(millis + 1, 0)
    }

    fn version_at(&self, millis: u64, tick: u64) -> Version {
        let offset = RESERVED_RUN_VERSIONS + ((millis - self.opened_ms) << TICK_BITS) + tick;
        // Leave room at the end of the range, because each run needs a higher version than the previous one.
        Version(self.first.0 + offset.min(RANGE_LENGTH - RESERVED_RUN_VERSIONS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPENED_MS: u64 = 1_800_000_000_000;

    fn clock_version(after_ms: u64, counter: u64) -> Version {
        Version((((OPENED_MS + after_ms) << COUNTER_BITS) + counter) << NODE_BITS)
    }

    #[test]
    fn snapshot_and_copy_versions_are_ordered_by_time() {
        let versions = MigrationVersions::new(1, clock_version(0, 0));
        let ascending = [
            versions.for_snapshot(clock_version(0, 0).time_ns() - 1),
            versions.for_copy(clock_version(0, 0)),
            versions.for_copy(clock_version(5, 0)),
            versions.for_copy(clock_version(5, 4000)),
            versions.for_snapshot(clock_version(5, 0).time_ns()),
            versions.for_copy(clock_version(6, 1)),
            versions.for_snapshot(i64::MAX),
        ];
        assert!(ascending.is_sorted_by(|a, b| a < b), "{ascending:?}");
        assert!(ascending.iter().all(|version| versions.contains(*version)));
    }

    #[test]
    fn later_migration_has_lower_versions() {
        let [first, second, last] = [1, 2, MigrationVersions::MAX_MIGRATIONS]
            .map(|number| MigrationVersions::new(number, clock_version(0, 0)));
        assert_eq!(
            (first.end, second.end),
            (Version::ABOVE_MIGRATED, first.first)
        );
        assert!(last.first.is_migrated() && !Version(last.first.0 - 1).is_migrated());
        assert!(!clock_version(0, 0).is_migrated());
    }
}
