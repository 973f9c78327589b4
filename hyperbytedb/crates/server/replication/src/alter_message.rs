//! Converts the changes of `ALTER DATABASE` and `ALTER MEASUREMENT` to and from protobuf messages.

use points::FieldType;
use proto::v1::{self, change::Kind};
use storage::{DeclaredType, FieldChange, MeasurementRename, NameChange, QueryEdit, SchemaChange};

use super::error::ChangeDecodeError;

pub fn encode_database_rename(change: NameChange) -> Kind {
    Kind::RenameDatabase(encode_name_change(change))
}

pub fn decode_database_rename(change: v1::NameChange) -> SchemaChange {
    SchemaChange::RenameDatabase(decode_name_change(change))
}

pub fn encode_measurement_rename(rename: MeasurementRename) -> Kind {
    Kind::RenameMeasurement(v1::RenameMeasurement {
        database: rename.database,
        name: Some(encode_name_change(rename.name)),
        renames_seen: rename.renames_seen,
    })
}

/// # Errors
/// When the names are missing.
pub fn decode_measurement_rename(
    rename: v1::RenameMeasurement,
) -> Result<SchemaChange, ChangeDecodeError> {
    Ok(SchemaChange::RenameMeasurement(MeasurementRename {
        database: rename.database,
        name: decode_name_change(rename.name.ok_or(ChangeDecodeError::MissingNames)?),
        renames_seen: rename.renames_seen,
    }))
}

pub fn encode_field_change(change: FieldChange) -> Kind {
    Kind::AlterField(v1::AlterField {
        database: change.database,
        measurement: change.measurement,
        field: change.field,
        field_type: change.declared.0.to_string(),
    })
}

/// # Errors
/// When this version does not know the type.
pub fn decode_field_change(alter: v1::AlterField) -> Result<SchemaChange, ChangeDecodeError> {
    let field_type = FieldType::from_name(&alter.field_type);
    Ok(SchemaChange::AlterField(FieldChange {
        database: alter.database,
        measurement: alter.measurement,
        field: alter.field,
        declared: DeclaredType(field_type.ok_or(ChangeDecodeError::UnknownFieldType)?),
    }))
}

fn encode_name_change(change: NameChange) -> v1::NameChange {
    let edit = |QueryEdit { old, new }| v1::QueryEdit { old, new };
    v1::NameChange {
        from: change.from,
        to: change.to,
        forward_ns: change.forward_ns,
        queries: change.queries.into_iter().map(edit).collect(),
    }
}

fn decode_name_change(change: v1::NameChange) -> NameChange {
    let edit = |v1::QueryEdit { old, new }| QueryEdit { old, new };
    NameChange {
        from: change.from,
        to: change.to,
        forward_ns: change.forward_ns,
        queries: change.queries.into_iter().map(edit).collect(),
    }
}

pub fn encode_pin(pin: &storage::DatabasePin) -> v1::DatabasePin {
    v1::DatabasePin {
        name: pin.name.clone(),
        stored_name: pin.stored_name.clone(),
        created: pin.created.0,
    }
}

pub fn decode_pin(pin: &v1::DatabasePin) -> storage::DatabasePin {
    storage::DatabasePin {
        name: pin.name.clone(),
        stored_name: pin.stored_name.clone(),
        created: storage::Version(pin.created),
    }
}
