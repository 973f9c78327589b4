//! What an export needs from a node, whether it runs inside the node or talks to it over HTTP.

use std::collections::BTreeMap;

use arrow_array::RecordBatch;
use export_protocol::ExportColumn;
use ownership::{Mark, NodeHistory};
use serde::{Deserialize, Serialize};

use crate::Result;

/// A measurement in a retention policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableName {
    pub database: String,
    pub policy: String,
    pub measurement: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DatabaseInfo {
    pub name: String,
    /// The creation version, which survives renames. It is 0 for databases from the oldest catalogs.
    pub created: u64,
    pub policies: Vec<PolicyInfo>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PolicyInfo {
    pub name: String,
    pub created: u64,
    /// 0 if points never expire.
    pub duration_ns: i64,
    /// The cutoff that applied when the duration was last increased.
    pub expired_before_ns: Option<i64>,
}

/// The names of everything on a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeListing {
    pub databases: Vec<DatabaseInfo>,
    pub tables: Vec<TableName>,
}

/// The current state of one name on a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TableListing {
    /// Identifies the cluster, or the standalone node.
    pub origin: String,
    /// Read after the days.
    pub history: NodeHistory,
    /// `None` if the node has no such measurement.
    pub measurement: Option<MeasurementInfo>,
    /// The database with the table's name, and the one with the requested creation version, if they exist.
    pub databases: Vec<DatabaseInfo>,
    /// The first and last days of times in which the table may have the only copy of points that a node has lost.
    pub warned_days: Vec<(i64, i64)>,
    /// The clock and the policies are read after the days, so any day that is missing through expiry is before the cutoff.
    pub now_ns: i64,
    pub is_clock_trusted: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MeasurementInfo {
    /// Changes when another measurement takes the name.
    pub identity: u64,
    /// The columns of SQL.
    pub columns: Vec<ExportColumn>,
    /// The days since 1970 that may have points. Each has a fingerprint that changes when its points do.
    pub days: BTreeMap<i64, u64>,
}

/// Describes the rows of one day.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DayHeader {
    /// See [`MeasurementInfo::identity`].
    pub identity: u64,
    /// The columns of each batch. Times are in nanoseconds, and tags are dictionaries.
    pub columns: Vec<ExportColumn>,
    /// `None` if the rows include recent writes, which no fingerprint covers yet.
    pub fingerprint: Option<u64>,
    /// Earlier points may be missing because they have expired.
    pub expired_before_ns: i64,
}

/// Receives the header of a day, and then its rows.
pub trait DaySink {
    /// # Errors
    /// When the rows are not wanted.
    fn begin(&mut self, header: DayHeader) -> Result<()>;

    /// # Errors
    /// When the rows cannot be stored.
    fn write(&mut self, batch: &RecordBatch) -> Result<()>;
}

/// A node whose measurements are exported.
pub trait Source {
    /// Lists the measurements. From then on, fingerprints cover every write that was acknowledged before this call.
    ///
    /// # Errors
    /// When the node is unavailable.
    fn list(&mut self) -> Result<NodeListing>;

    /// Describes a measurement. `database_created` and `mark` are from the last export of the table.
    ///
    /// # Errors
    /// When the node is unavailable.
    fn describe(
        &mut self,
        name: &TableName,
        database_created: Option<u64>,
        mark: Option<Mark>,
    ) -> Result<TableListing>;

    /// Sends each point of a day to `sink`, once.
    ///
    /// # Errors
    /// When the measurement is gone, a file is corrupt, or `sink` fails.
    fn scan(&mut self, name: &TableName, day: i64, sink: &mut dyn DaySink) -> Result<()>;
}
