//! Describes a data file from its path and its footer.

use percent_encoding::percent_decode_str;

use crate::catalog::file::FileEntry;
use crate::catalog::record::TableName;
use crate::error::StorageError;
use crate::files::{ChecksumWriter, usual_component};
use crate::parquet::access::DataFiles;
use crate::parquet::described::read_columns;
use crate::parquet::origin::FileOrigin;

/// The error without its advice to repair the file, because a rebuild takes the file out of the catalog.
pub(super) fn describe_fault(error: StorageError) -> String {
    match error {
        StorageError::CorruptFile { message, .. } => format!("it is corrupt: {message}"),
        error => error.to_string(),
    }
}

/// Parses the table name from a file's path. Very long names are truncated in paths.
pub(super) fn parse_table_name(path: &str) -> Option<TableName> {
    let mut parts = path.split('/').map(|part| match usual_component(part) {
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

/// Reads all of a file, for its checksums.
pub(super) fn read_file_entry(
    data: &DataFiles,
    path: &str,
) -> std::result::Result<(FileEntry, Option<FileOrigin>), String> {
    let path_only = FileEntry {
        path: path.to_string(),
        ..FileEntry::default()
    };
    let footer = data.footer_uncached(&path_only).map_err(describe_fault)?;
    let mut file = FileEntry {
        min_time: i64::MAX,
        max_time: i64::MIN,
        ..path_only
    };
    read_columns(&mut file, &footer)?;
    let mut series = data.series_reader(&file, &footer).map_err(describe_fault)?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::{data_file_path, table_directory};

    #[test]
    fn table_name_round_trips_through_path() {
        for name in ["cpu", "a/b", "..", "", "%00", "°C", "a b", "a~1"] {
            let table = TableName {
                database: name.into(),
                policy: "p".into(),
                measurement: name.into(),
            };
            let path = data_file_path(&table_directory(&table), 0, 86_400_000_000_000, 1);
            assert_eq!(parse_table_name(&path), Some(table));
        }
        assert_eq!(parse_table_name("a/b/c.parquet"), None);
    }
}
