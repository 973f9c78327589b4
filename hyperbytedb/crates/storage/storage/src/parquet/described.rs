//! What a footer says about a file that the catalog does not describe.

use points::FieldType;
use serde::Deserialize;

use super::footer::Footer;
use super::{COLUMNS_KEY, VERSIONS_KEY};
use crate::catalog::file::{FileEntry, VERSION_COLUMN, tag_column};
use crate::catalog::record::ColumnDef;
use crate::clock::Version;

/// The role of a column, as the footer describes it for other readers.
#[derive(Deserialize)]
struct ColumnRole {
    column: String,
    role: String,
    name: String,
    #[serde(default)]
    field_type: Option<String>,
}

/// Fills in the columns and the versions of a file.
///
/// # Errors
/// Says what is wrong with the footer.
pub fn read_columns(file: &mut FileEntry, footer: &Footer) -> Result<(), String> {
    let roles = footer
        .metadata_value(COLUMNS_KEY)
        .ok_or("its footer has no column metadata")?;
    let roles: Vec<ColumnRole> = serde_json::from_str(roles).map_err(|error| error.to_string())?;
    for role in roles {
        if role.role == "tag" {
            if role.column != tag_column(&role.name) {
                file.tag_columns.insert(role.name.clone(), role.column);
            }
            file.tag_keys.push(role.name);
            continue;
        }
        let field_type = role.field_type.as_deref().and_then(FieldType::from_name);
        file.columns.push(ColumnDef {
            field_type: field_type.ok_or("a field has an unknown type")?,
            name: role.name,
            physical: role.column,
        });
    }
    let versions = footer.metadata_value(VERSIONS_KEY).unwrap_or("[0,0]");
    let (min_version, max_version): (u64, u64) =
        serde_json::from_str(versions).map_err(|error| error.to_string())?;
    let schema = footer.metadata.metadata().file_metadata().schema_descr();
    let mut columns = schema.columns().iter();
    file.has_versions = columns.any(|column| column.name() == VERSION_COLUMN);
    file.max_version = Version(max_version);
    file.min_version = if file.has_versions {
        Version(min_version)
    } else {
        Version(max_version)
    };
    Ok(())
}
