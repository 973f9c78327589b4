//! Copies measurements to Apache Iceberg tables (format 2), which distributed query engines read.
//!
//! Each measurement of each retention policy is an unpartitioned table with one Parquet file per UTC day. The time
//! bounds in the manifest let engines skip files. Files never change; a day whose points have changed gets a new file.
//!
//! Only this crate writes the tables, so it never reads Avro. Each version of a table's metadata points to a JSON file
//! with the exporter's own record of that version, from which the next manifest is written.
//!
//! Reading order: `source` (what a node supplies), `export` (a run over all tables), `table` (one table), `retention`
//! and `columns` (its decisions), `day` (a data file), `commit` (atomicity and cleanup), `catalog` (finding tables).

mod catalog;
mod columns;
mod commit;
mod day;
mod error;
mod export;
mod layout;
mod manifest;
mod metadata;
mod retention;
mod source;
mod state;
mod stream;
mod table;

pub use catalog::{CatalogEntry, LoadedTable, list_database_tables, list_tables, load_table};
pub use error::IcebergError;
pub use export::{
    ExportOptions, ExportReport, TableFailure, export, export_listed, may_follow_peer,
};
pub use source::{
    DatabaseInfo, DayHeader, DaySink, MeasurementInfo, NodeListing, PolicyInfo, Source,
    TableListing, TableName,
};
pub use stream::{DayStreamDecoder, DayStreamEncoder};

type Result<T> = std::result::Result<T, IcebergError>;
