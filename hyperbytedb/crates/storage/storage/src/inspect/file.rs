//! Reports on the contents of a data file.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;

use crate::catalog::file::FileEntry;
use crate::error::{Result, StorageError};
use crate::files::LocalStore;
use crate::parquet::access::DataFiles;
use crate::parquet::{COLUMNS_KEY, ORIGIN_KEY, VERSIONS_KEY};
use crate::series::tag_pairs;

/// The maximum number of listed series.
const MAX_LISTED_SERIES: usize = 1000;

/// A summary of a data file. Times are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct FileReport {
    pub bytes: u64,
    pub rows: u64,
    pub row_groups: usize,
    pub min_time: i64,
    pub max_time: i64,
    pub columns: Vec<ColumnReport>,
    pub series: u64,
    /// The first series with their tags, row counts, and first and last times.
    pub first_series: Vec<SeriesReport>,
    /// Other entries of the footer by key, such as the roles of columns and the versions.
    #[serde(rename = "notes")]
    pub metadata: BTreeMap<String, String>,
}

/// A column.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct ColumnReport {
    pub name: String,
    pub encodings: Vec<String>,
    pub compression: String,
    pub bytes: u64,
    /// The size before compression.
    #[serde(rename = "plain_bytes")]
    pub uncompressed_bytes: u64,
}

/// The rows of a series.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct SeriesReport {
    pub tags: BTreeMap<String, String>,
    pub rows: u64,
    pub min_time: i64,
    pub max_time: i64,
}

/// Reads the footer of any data file.
///
/// # Errors
/// When the file is missing, corrupt, or not written by HyperbyteDB.
pub fn inspect_file(path: &Path) -> Result<FileReport> {
    let io_error = |error: std::io::Error| StorageError::io("cannot open file", path, error);
    let path = path.canonicalize().map_err(io_error)?;
    let directory = path.parent().unwrap_or(Path::new("/"));
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let data_files = DataFiles::new(LocalStore::open_read_only(directory)?, 0, 0);
    let entry = FileEntry {
        path: name.into_owned(),
        ..FileEntry::default()
    };

    let footer = data_files.footer_uncached(&entry)?;
    let metadata = footer.metadata.metadata();
    let mut report = FileReport {
        bytes: path.metadata().map_err(io_error)?.len(),
        rows: u64::try_from(metadata.file_metadata().num_rows()).unwrap_or(0),
        row_groups: metadata.num_row_groups(),
        min_time: i64::MAX,
        max_time: i64::MIN,
        ..FileReport::default()
    };

    for group in metadata.row_groups() {
        for (index, chunk) in group.columns().iter().enumerate() {
            if report.columns.len() <= index {
                report.columns.push(ColumnReport {
                    name: chunk.column_descr().name().to_string(),
                    compression: chunk.compression().to_string(),
                    ..ColumnReport::default()
                });
            }
            let column = &mut report.columns[index];
            for encoding in chunk.encodings() {
                let encoding = encoding.to_string();
                if !column.encodings.contains(&encoding) {
                    column.encodings.push(encoding);
                }
            }
            column.bytes += u64::try_from(chunk.compressed_size()).unwrap_or(0);
            column.uncompressed_bytes += u64::try_from(chunk.uncompressed_size()).unwrap_or(0);
        }
    }

    let mut series = data_files.series_reader(&entry, &footer)?;
    while let Some((key, span)) = series.current() {
        report.series += 1;
        report.min_time = report.min_time.min(span.min_time);
        report.max_time = report.max_time.max(span.max_time);
        if report.first_series.len() < MAX_LISTED_SERIES {
            let tags = tag_pairs(key).map(|(key, value)| (key.into_owned(), value.into_owned()));
            report.first_series.push(SeriesReport {
                tags: tags.collect(),
                rows: span.rows,
                min_time: span.min_time,
                max_time: span.max_time,
            });
        }
        series
            .advance()
            .ok_or_else(|| data_files.corrupt_series_error(&entry))?;
    }

    for key in [COLUMNS_KEY, VERSIONS_KEY, ORIGIN_KEY] {
        if let Some(text) = footer.metadata_value(key) {
            report.metadata.insert(key.to_string(), text.to_string());
        }
    }
    Ok(report)
}
