//! Turns the rows of one shard of the source into tables, and what cannot be read into losses.

use client::output::CommandError;
use influxdb_files::{Column, Corruption, CorruptionKind, SeriesRows, ShardBatches};
use points::{FieldColumn, Strings, Table, TagSet, Values};

use super::losses::{DataLoss, NAME_NOT_UTF8, NOT_UTF8};
use super::server::InfluxServer;

const MISSING_SHARD_HINT: &str = "add --missing-shards-are-empty if you know that it has no points";

/// A shard that is ready to be read.
pub enum OpenShard<'a> {
    Files {
        reader: Box<ShardBatches>,
        accepts_missing: bool,
    },
    Server(&'a InfluxServer, usize),
    Empty,
    Unreadable(DataLoss),
}

impl OpenShard<'_> {
    /// Reads the points. Each table has rows of one series, sorted by time.
    ///
    /// # Errors
    /// When a server stops responding, or `on_table` fails.
    pub fn read(
        self,
        on_table: &mut dyn FnMut(Result<Table, DataLoss>) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        match self {
            Self::Files {
                reader,
                accepts_missing,
            } => {
                for result in *reader {
                    match result {
                        Err(Corruption {
                            reason: CorruptionKind::BaseMissing,
                            ..
                        }) if accepts_missing => {}
                        result => on_table(
                            result
                                .map(rows_to_table)
                                .map_err(|corruption| corruption_loss(&corruption)),
                        )?,
                    }
                }
                Ok(())
            }
            Self::Server(server, index) => server.read_shard(index, on_table),
            Self::Empty => Ok(()),
            Self::Unreadable(loss) => on_table(Err(loss)),
        }
    }
}

pub fn describe_shard_error(error: &influxdb_files::Error) -> String {
    if error.may_be_empty_shard() {
        format!("{error}; {MISSING_SHARD_HINT}")
    } else {
        error.to_string()
    }
}

fn corruption_loss(corruption: &Corruption) -> DataLoss {
    let (count, reason) = match corruption.reason {
        CorruptionKind::InvalidUtf8Name => (1, NAME_NOT_UTF8.to_string()),
        CorruptionKind::InvalidUtf8Strings(strings) => (strings as u64, NOT_UTF8.to_string()),
        CorruptionKind::BaseMissing => (1, format!("{}; {MISSING_SHARD_HINT}", corruption.reason)),
        other => (1, other.to_string()),
    };
    DataLoss {
        count,
        reason,
        location: corruption.to_string(),
    }
}

fn rows_to_table(rows: SeriesRows) -> Table {
    let mut tags = TagSet(rows.tags);
    tags.0.sort();
    let fields = rows.fields.into_iter();
    Table {
        measurement: rows.measurement,
        series: vec![tags],
        series_indexes: vec![0; rows.times.len()],
        times: rows.times,
        fields: fields
            .map(|(name, Column { values, present })| FieldColumn {
                name,
                values: convert_values(values),
                present,
            })
            .collect(),
    }
}

fn convert_values(values: influxdb_files::Values) -> Values {
    match values {
        influxdb_files::Values::Float(values) => Values::Float(values),
        influxdb_files::Values::Integer(values) => Values::Integer(values),
        influxdb_files::Values::Boolean(values) => Values::Boolean(values),
        influxdb_files::Values::Unsigned(values) => Values::Unsigned(values),
        influxdb_files::Values::String(strings) => Values::String(Strings {
            offsets: strings.offsets,
            data: strings.data.into_bytes(),
        }),
    }
}
