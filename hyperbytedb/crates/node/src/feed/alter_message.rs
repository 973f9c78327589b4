//! The changes of `ALTER DATABASE` and `ALTER MEASUREMENT` as messages.

use proto::v1::{self, change::Kind};
use storage::{Change, MeasurementRename, NameChange, QueryEdit};

pub fn of_database_rename(name: NameChange) -> Kind {
    Kind::RenameDatabase(of_name(name))
}

pub fn database_rename(name: v1::NameChange) -> Change {
    Change::RenameDatabase(name_change(name))
}

pub fn of_measurement_rename(rename: MeasurementRename) -> Kind {
    Kind::RenameMeasurement(v1::RenameMeasurement {
        database: rename.database,
        name: Some(of_name(rename.name)),
        renames_seen: rename.renames_seen,
    })
}

/// # Errors
/// When the names are missing.
pub fn measurement_rename(rename: v1::RenameMeasurement) -> Result<Change, String> {
    Ok(Change::RenameMeasurement(MeasurementRename {
        database: rename.database,
        name: name_change(rename.name.ok_or("a rename without names")?),
        renames_seen: rename.renames_seen,
    }))
}

fn of_name(name: NameChange) -> v1::NameChange {
    let edit = |QueryEdit { old, new }| v1::QueryEdit { old, new };
    v1::NameChange {
        from: name.from,
        to: name.to,
        forward_ns: name.forward_ns,
        queries: name.queries.into_iter().map(edit).collect(),
    }
}

fn name_change(name: v1::NameChange) -> NameChange {
    let edit = |v1::QueryEdit { old, new }| QueryEdit { old, new };
    NameChange {
        from: name.from,
        to: name.to,
        forward_ns: name.forward_ns,
        queries: name.queries.into_iter().map(edit).collect(),
    }
}
