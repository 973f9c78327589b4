//! Describes a data file from its path and its footer.

use percent_encoding::percent_decode_str;
use points::FieldType;
use serde::Deserialize;

use crate::catalog::file::{FileEntry, VERSION_COLUMN, tag_column};
use crate::catalog::record::{ColumnDef, TableName};
use crate::clock::Version;
use crate::error::StorageError;
use crate::files::ChecksumWriter;
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::parquet::origin::FileOrigin;
use crate::parquet::{COLUMNS_KEY, VERSIONS_KEY};

/// Parses the table name from a file's path. Very long names are truncated in paths.
pub(super) fn parse_table_name(path: &str) -> Option<TableName> {
    let mut parts = path.split('/').map(|part| match part {
        "%00empty" => Some(String::new()),
        part => Some(percent_decode_str(part).decode_utf8().ok()?.into_owned()),
    });
    let mut next = || parts.next().flatten();
    let name = TableName {
        database: next()?,
        policy: next()?,
        measurement: next()?,
    };
    // The remaining parts must be the day and the file.
    (parts.count() == 2).then_some(name)
}

/// The role of a column, as the footer describes it for other readers.
#[derive(Deserialize)]
struct ColumnRole {
    column: String,
    role: String,
    name: String,
    #[serde(default)]
    field_type: Option<String>,
}

/// Reads all of a file, for its checksums.
pub(super) fn read_file_entry(
    data: &DataFiles,
    path: &str,
) -> std::result::Result<(FileEntry, Option<FileOrigin>), String> {
    let path_only = FileEntry {
        path: path.to_string(),
        ..FileEntry::default()
    };
    let to_message = |error: StorageError| error.to_string();
    let footer = data.footer_uncached(&path_only).map_err(to_message)?;
    let mut file = FileEntry {
        min_time: i64::MAX,
        max_time: i64::MIN,
        ..path_only
    };
    read_columns(&mut file, &footer)?;
    let mut series = data.series_reader(&file, &footer).map_err(to_message)?;
    while let Some((_, span)) = series.current() {
        file.series += 1;
        file.rows += span.rows;
        file.min_time = file.min_time.min(span.min_time);
        file.max_time = file.max_time.max(span.max_time);
        series.advance().ok_or("its series list is corrupt")?;
    }
    let local_path = data.local_path(&file);
    let mut reader = std::fs::File::open(local_path).map_err(|error| error.to_string())?;
    let mut checksummer = ChecksumWriter::new(std::io::sink());
    file.bytes = std::io::copy(&mut reader, &mut checksummer).map_err(|error| error.to_string())?;
    file.crc32c = checksummer.finish().1;
    Ok((file, FileOrigin::read(&footer)))
}

fn read_columns(file: &mut FileEntry, footer: &Footer) -> std::result::Result<(), String> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::data_file_path;

    #[test]
    fn table_name_round_trips_through_path() {
        for name in ["cpu", "a/b", "..", "", "%00", "°C", "a b"] {
            let table = TableName {
                database: name.into(),
                policy: "p".into(),
                measurement: name.into(),
            };
            let path = data_file_path(&table, 0, 86_400_000_000_000, 1);
            assert_eq!(parse_table_name(&path), Some(table));
        }
        assert_eq!(parse_table_name("a/b/c.parquet"), None);
    }
}
