//! The node's side of Iceberg: its rows as a source for exports, the periodic export, and the catalog.

mod catalog;
mod source;
mod status;
mod store;
mod worker;

pub use catalog::{CatalogError, CatalogNamespace, IcebergCatalog};
pub use source::{NodeSource, write_day_stream};
pub use status::{ExportRequestError, ExportStatus};
pub use worker::ExportWorker;
