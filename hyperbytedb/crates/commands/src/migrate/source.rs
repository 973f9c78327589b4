//! Where a history comes from: the files of an InfluxDB, a backup, or a running server.

use std::path::{Path, PathBuf};

use clap::Args;
use influxdb_files::{Column, Damage, History, Reason, Rows, Schema};
use node::http_client::redact_url;
use points::{FieldColumn, Strings, Table, TagSet, Values};

use super::super::connection::{Connection, ConnectionError};
use super::super::output::Failed;
use super::claim::NOT_UTF8;
use super::server::Server;

/// The optional prefix of a backup's path.
const BACKUP: &str = "backup:";

/// The old server.
#[derive(Debug, Clone, Args)]
pub struct Old {
    /// Data directory of a stopped InfluxDB, directory of a backup, or URL of a running InfluxDB
    #[arg(long)]
    from: String,
    /// User name on the running InfluxDB
    #[arg(long, env = "INFLUX_USERNAME", hide_env_values = true)]
    from_user: Option<String>,
    /// Password of the user, meant for the environment: other users can see command lines
    #[arg(long, env = "INFLUX_PASSWORD", hide = true, hide_env_values = true)]
    from_password: Option<String>,
    /// PEM file with the CA or the certificate of the running InfluxDB
    #[arg(long)]
    from_ca: Option<PathBuf>,
    /// Directory to unpack shards of a backup to, one at a time for each worker (default: the system's)
    #[arg(long)]
    scratch: Option<PathBuf>,
}

pub enum Source {
    Files(History),
    Server(Box<Server>),
}

/// The points of a retention policy in a range of time.
#[derive(Debug, Clone)]
pub struct Shard {
    pub database: String,
    pub policy: String,
    pub id: u64,
    /// Nanoseconds since 1970; the end is exclusive.
    pub start: i64,
    pub end: i64,
    /// The size of the files; 0 if only the server knows it.
    pub bytes: u64,
}

/// A part of the history that cannot be brought, or not as it was.
pub struct Loss {
    /// The number of values, or of damaged parts.
    pub count: u64,
    pub reason: String,
    /// The place of the loss.
    pub place: String,
}

impl Old {
    /// The place of the history, without a password.
    pub fn name(&self) -> String {
        match self.connection() {
            Some(Ok(connection)) => connection.name(),
            Some(Err(_)) => redact_url(&self.from),
            None => self.from.clone(),
        }
    }

    /// The connection to a running server; `None` if its files are read.
    pub fn connection(&self) -> Option<Result<Connection, ConnectionError>> {
        let is_url = self.from.starts_with("http://") || self.from.starts_with("https://");
        let ca = self.from_ca.as_ref().map(|path| path.display().to_string());
        is_url.then(|| {
            let connection = Connection::to(&self.from, ca)?;
            Ok(connection.as_user(self.from_user.clone(), self.from_password.clone()))
        })
    }

    /// Reads the schema and finds the shards.
    ///
    /// # Errors
    /// When nothing of an InfluxDB is there.
    pub fn open(&self) -> Result<Source, Failed> {
        if let Some(connection) = self.connection() {
            return Ok(Source::Server(Box::new(Server::open(&connection?)?)));
        }
        let path = Path::new(self.from.strip_prefix(BACKUP).unwrap_or(&self.from));
        if self.from.contains('@') && !path.exists() {
            // It may be a URL with a password, which the errors of files would quote.
            let from = redact_url(&self.from);
            return Err(format!(
                "{from} is neither a directory nor a URL that begins with http:// or https://"
            )
            .into());
        }
        let options = influxdb_files::Options {
            scratch: self.scratch.clone(),
            ..Default::default()
        };
        let source = influxdb_files::Source::find(path, &options)?;
        Ok(Source::Files(influxdb_files::open(&source)?))
    }
}

impl Source {
    pub fn schema(&self) -> &Schema {
        match self {
            Self::Files(history) => &history.schema,
            Self::Server(server) => &server.schema,
        }
    }

    /// All shards. Their places are the argument of [`Source::read`].
    pub fn shards(&self) -> Vec<Shard> {
        match self {
            Self::Files(history) => history
                .shards
                .iter()
                .map(|shard| Shard {
                    database: shard.database.clone(),
                    policy: shard.policy.clone(),
                    id: shard.id,
                    start: shard.start,
                    end: shard.end,
                    bytes: shard.bytes,
                })
                .collect(),
            Self::Server(server) => server.shards.clone(),
        }
    }

    /// Files and shards that are not read, with the reasons.
    pub fn unread(&self) -> Vec<String> {
        let Self::Files(history) = self else {
            return Vec::new();
        };
        if history.shards.is_empty() {
            return vec![
                "there are no points: `influxd backup` without -portable writes those of the database that -database names"
                    .to_string(),
            ];
        }
        let unread = history.unread.iter();
        let unread = unread.map(|own| format!("left out: {}: {}", own.path.display(), own.why));
        unread.collect()
    }

    /// Reads the points of a shard. Each table has rows of one series, in the order of time.
    ///
    /// # Errors
    /// When the shard cannot be opened, and the errors of `take`.
    pub fn read(
        &self,
        place: usize,
        take: &mut dyn FnMut(Result<Table, Loss>) -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let history = match self {
            Self::Files(history) => history,
            Self::Server(server) => return server.read(place, take),
        };
        for piece in history.shards[place].read()? {
            take(piece.map(table_of).map_err(|damage| loss_of(&damage)))?;
        }
        Ok(())
    }
}

fn loss_of(damage: &Damage) -> Loss {
    let (count, reason) = match damage.reason {
        Reason::Name => (1, NOT_UTF8.to_string()),
        Reason::Text(strings) => (strings as u64, NOT_UTF8.to_string()),
        other => (1, other.to_string()),
    };
    Loss {
        count,
        reason,
        place: damage.to_string(),
    }
}

fn table_of(rows: Rows) -> Table {
    let mut tags = TagSet(rows.tags);
    tags.0.sort();
    let fields = rows.fields.into_iter();
    Table {
        measurement: rows.measurement,
        series: vec![tags],
        series_of_row: vec![0; rows.times.len()],
        times: rows.times,
        fields: fields
            .map(|(name, Column { values, present })| FieldColumn {
                name,
                values: values_of(values),
                present,
            })
            .collect(),
    }
}

fn values_of(values: influxdb_files::Values) -> Values {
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
