//! Errors of an export.

use arrow_schema::ArrowError;
use file_store::StoreError;
use ownership::Refusal;
use parquet::errors::ParquetError;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The reason why a table cannot be exported or loaded.
#[derive(Debug, thiserror::Error)]
pub enum IcebergError {
    #[error("the export was cancelled")]
    Cancelled,
    /// The node cannot supply any table.
    #[error("{0}")]
    NodeUnavailable(BoxError),
    /// The node cannot supply this table.
    #[error("{0}")]
    Node(BoxError),
    #[error("{kind} not found: {name}")]
    NotFound { kind: &'static str, name: String },
    #[error("database {old} was renamed to {new}; select its new name too, or instead")]
    RenamedDatabase { old: String, new: String },
    #[error("the measurement was renamed, dropped or altered during the export; export again")]
    MeasurementChanged,
    #[error("another export is writing the same table; export again when it has finished")]
    ConcurrentExport,
    #[error(
        "another program has written the table; move its directory away, or export to another location"
    )]
    ForeignTable,
    #[error(
        "the table was exported by another node or cluster, or by this one before a reset, from a database that this one \
         does not have; move its directory away, or export to another location"
    )]
    ForeignDatabase,
    #[error(
        "the table {0}; to make it follow this node, which removes the points that this node lacks, export once with \
         `--take-over` or with POST /api/v1/iceberg?take_over=true; otherwise export to another location. A cluster \
         member that was just reset needs neither once it has caught up"
    )]
    Refused(Refusal),
    #[error(
        "the location refuses conditional writes (If-None-Match in S3), which Iceberg tables need for their commits; \
         export to another location, or use `export --parquet`: {0}"
    )]
    NoConditionalWrites(StoreError),
    #[error(
        "the table holds expired points of an earlier database with the same name; move its directory away, or \
         export to another location"
    )]
    EarlierDatabase,
    #[error(
        "{0} is missing or damaged, and the node no longer has its points; restore it, or replace it with an empty \
         file to give them up"
    )]
    ExpiredPointsLost(String),
    #[error("{0} was written by a newer release of HyperbyteDB; upgrade this program")]
    NewerFormat(String),
    #[error("{key} is corrupt: {reason}; restore it, or move the table's directory away")]
    Corrupt { key: String, reason: String },
    #[error(
        "{key} is corrupt: {reason}; the next export of its database replaces it; if that has no tables, move the \
         file away"
    )]
    CorruptIndex { key: String, reason: String },
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("cannot write a data file: {0}")]
    Io(#[from] std::io::Error),
    #[error("cannot write a data file: {0}")]
    Parquet(#[from] ParquetError),
    #[error("cannot convert rows: {0}")]
    Arrow(#[from] ArrowError),
    #[error("cannot encode a manifest: {0}")]
    Avro(#[from] apache_avro::Error),
    #[error("cannot encode metadata: {0}")]
    Json(#[from] serde_json::Error),
}

impl IcebergError {
    pub(crate) fn corrupt(key: &str, reason: impl ToString) -> Self {
        Self::Corrupt {
            key: key.to_string(),
            reason: reason.to_string(),
        }
    }

    /// Returns true if the remaining tables would fail in the same way.
    pub(crate) fn ends_run(&self) -> bool {
        match self {
            Self::Cancelled | Self::NodeUnavailable(_) | Self::NoConditionalWrites(_) => true,
            Self::Store(error) => error.is_unreachable(),
            _ => false,
        }
    }
}
