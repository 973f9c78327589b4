//! The system databases, which a server fills by itself, and the ways in which they differ from those of its users.
//!
//! The console has the same names in `console/src/server/access.ts`.

/// The database in which InfluxDB keeps its statistics.
pub const INTERNAL: &str = "_internal";
/// The database in which a node keeps its dashboards.
pub const DASHBOARDS: &str = "_dashboards";
/// The databases that contain none of the users' points.
pub const ALL: [&str; 2] = [INTERNAL, DASHBOARDS];

/// Returns true if a command that takes all databases of another server or of a backup takes this one too. Statistics
/// describe only the server that has written them.
#[must_use]
pub fn is_copied_by_default(database: &str) -> bool {
    database != INTERNAL
}

/// Returns true if the database's retention policies are listed as buckets, and permissions for buckets cover them. Those
/// permissions would otherwise give what only the permission for dashboards may give.
#[must_use]
pub fn has_buckets(database: &str) -> bool {
    database != DASHBOARDS
}
