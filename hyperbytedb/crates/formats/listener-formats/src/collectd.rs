//! collectd's binary network protocol, mapped to points as InfluxDB 1.x does.
//!
//! A datagram is decoded and authenticated completely before any point is added, so a malformed or forged one has no
//! effect. After that each value list stands alone: an unknown type or too little protection rejects only that list.

mod auth_file;
mod datagram;
mod security;
mod types_db;

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use points::line_protocol::TimeFields;
use thiserror::Error;

use self::auth_file::AuthFile;
use self::datagram::ValueList;
use self::types_db::TypesDb;
use crate::builder::{PointError, TIME_KEY};
use crate::{BatchBuilder, InputErrorKind, ParseReport, Parser};

/// One name is repeated in every point that follows it, so this limit bounds the work for a datagram. It is the size of
/// InfluxDB's largest datagram; collectd's own names are shorter than 128 bytes.
const MAX_NAME_BYTES: usize = 1452;

/// The limit for the auth file and for each file of types.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// How much of a sender's name an error message shows.
const MAX_EXCERPT_BYTES: usize = 128;

/// The protection of a value list, from weakest to strongest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SecurityLevel {
    #[default]
    None,
    Sign,
    Encrypt,
}

/// How a list with several values becomes points.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MultiValueMode {
    /// One point for each value, with the measurement `plugin_name` and the field `value`.
    #[default]
    Split,
    /// One point with the measurement `plugin` and a field for each value.
    Join,
}

/// The settings of one listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CollectdOptions {
    /// A `types.db` file, or a directory of such files.
    pub types_path: PathBuf,
    /// The weakest protection that is accepted.
    pub security_level: SecurityLevel,
    /// The file with lines of `user: password`. It need not exist at [`SecurityLevel::None`].
    pub auth_path: PathBuf,
    pub multi_value: MultiValueMode,
}

/// The reason why a listener cannot start.
#[derive(Debug, Error)]
pub enum SetupError {
    #[error("collectd.security_level is {0:?}; use \"none\", \"sign\" or \"encrypt\"")]
    InvalidSecurityLevel(String),
    #[error("collectd.parse_multivalue_plugin is {0:?}; use \"split\" or \"join\"")]
    InvalidMultiValueMode(String),
    #[error(
        "cannot read collectd's types from {path:?}: {error}; copy or mount the types.db of a machine that runs \
         collectd there, or set collectd.typesdb to its path"
    )]
    UnreadableTypes { path: PathBuf, error: io::Error },
    #[error(
        "{path:?} defines none of collectd's types, so no value could be stored; copy or mount the types.db of a \
         machine that runs collectd there, or set collectd.typesdb to its path"
    )]
    NoTypes { path: PathBuf },
    #[error(
        "cannot read {path:?}: {error}; collectd.security_level requires passwords, so create this file with lines \
         of `user: password`, or set collectd.auth_file to such a file"
    )]
    UnreadableAuthFile { path: PathBuf, error: io::Error },
}

/// The reason why one value list is rejected.
#[derive(Debug, Error)]
enum ListError {
    #[error(
        "the values have less protection than collectd.security_level requires; set SecurityLevel, Username and \
         Password in the sender's network plugin"
    )]
    SecurityLevelTooLow,
    #[error("the {0} is not UTF-8")]
    NameNotUtf8(&'static str),
    #[error("the {0} is longer than {MAX_NAME_BYTES} bytes")]
    NameTooLong(&'static str),
    #[error("the type {0:?} is not in collectd.typesdb; add it from the sender's types.db")]
    UnknownType(String),
    #[error(
        "the number of values of type {type_name:?} is {received}, but {declared} in collectd.typesdb; use the \
         sender's types.db"
    )]
    WrongValueCount {
        type_name: String,
        received: usize,
        declared: usize,
    },
    #[error(transparent)]
    InvalidPoint(#[from] PointError),
}

impl ListError {
    fn kind(&self) -> InputErrorKind {
        match self {
            Self::InvalidPoint(error) => InputErrorKind::from_variant(error),
            other => InputErrorKind::from_variant(other),
        }
    }
}

impl FromStr for SecurityLevel {
    type Err = SetupError;

    fn from_str(text: &str) -> Result<Self, SetupError> {
        match text {
            "none" => Ok(Self::None),
            "sign" => Ok(Self::Sign),
            "encrypt" => Ok(Self::Encrypt),
            _ => Err(SetupError::InvalidSecurityLevel(text.to_owned())),
        }
    }
}

impl FromStr for MultiValueMode {
    type Err = SetupError;

    fn from_str(text: &str) -> Result<Self, SetupError> {
        match text {
            "split" => Ok(Self::Split),
            "join" => Ok(Self::Join),
            _ => Err(SetupError::InvalidMultiValueMode(text.to_owned())),
        }
    }
}

/// Parses the datagrams of one listener.
#[derive(Debug)]
pub struct CollectdParser {
    types: TypesDb,
    auth_file: AuthFile,
    security_level: SecurityLevel,
    multi_value: MultiValueMode,
}

impl CollectdParser {
    /// Reads the types and the auth file. Later changes to the auth file take effect within a second.
    ///
    /// # Errors
    /// When there are no types, or the security level requires an auth file that cannot be read.
    pub fn open(options: &CollectdOptions) -> Result<Self, SetupError> {
        let path = options.types_path.clone();
        let types = match TypesDb::load(&path) {
            Ok(types) if types.is_empty() => return Err(SetupError::NoTypes { path }),
            Ok(types) => types,
            Err(error) => return Err(SetupError::UnreadableTypes { path, error }),
        };
        let path = options.auth_path.clone();
        let auth_file = if options.security_level == SecurityLevel::None {
            AuthFile::new(&path)
        } else {
            AuthFile::open(&path).map_err(|error| SetupError::UnreadableAuthFile { path, error })?
        };
        Ok(Self {
            types,
            auth_file,
            security_level: options.security_level,
            multi_value: options.multi_value,
        })
    }

    /// Adds the points of one list, and returns the number of points that were dropped for lack of a storable value.
    fn add_list(
        &self,
        list: &ValueList<'_>,
        now_ns: i64,
        batch: &mut BatchBuilder,
        time_fields: &mut TimeFields,
    ) -> Result<usize, ListError> {
        if list.security_level < self.security_level {
            return Err(ListError::SecurityLevelTooLow);
        }

        let names = list.identifier;
        let plugin = check_name("plugin", names.plugin)?;
        let type_name = check_name("type", names.type_name)?;
        let instance = check_name("plugin instance", names.plugin_instance)?;
        let type_instance = check_name("type instance", names.type_instance)?;
        let mut tags = vec![
            ("host", check_name("host", names.host)?),
            ("instance", instance),
            ("type", type_name),
            ("type_instance", type_instance),
        ];
        tags.retain(|(_, value)| !value.is_empty());

        let time_ns = list.time_ns.map_or(Ok(now_ns), i64::try_from);
        let time_ns = time_ns.map_err(|_| PointError::TimeOutOfRange)?;

        let sources = self.types.sources(type_name);
        let sources = sources.ok_or_else(|| ListError::UnknownType(excerpt(names.type_name)))?;
        if sources.len() != list.values.len() {
            return Err(ListError::WrongValueCount {
                type_name: excerpt(names.type_name),
                received: list.values.len(),
                declared: sources.len(),
            });
        }

        let fields: Vec<(&str, f64)> = (sources.iter().zip(&list.values))
            .filter_map(|(source, value)| Some((source.name.as_str(), source.kind.cast(*value)?)))
            .collect();
        match self.multi_value {
            MultiValueMode::Split => {
                for &(name, value) in &fields {
                    let measurement = [plugin, "_", name].concat();
                    batch.add_point(&measurement, &tags, time_ns, &[("value", value)])?;
                }
                Ok(sources.len() - fields.len())
            }
            MultiValueMode::Join if fields.is_empty() => Ok(1),
            MultiValueMode::Join => {
                batch.add_point(plugin, &tags, time_ns, &fields)?;
                if fields.iter().any(|(name, _)| *name == TIME_KEY) {
                    time_fields.add(plugin);
                }
                Ok(0)
            }
        }
    }
}

impl Parser for CollectdParser {
    fn parse(&mut self, input: &[u8], now_ns: i64, batch: &mut BatchBuilder) -> ParseReport {
        let mut report = ParseReport::default();
        let mut buffer = input.to_vec();
        match datagram::decode(&mut buffer, &mut self.auth_file, now_ns) {
            Ok(lists) => {
                for list in &lists {
                    match self.add_list(list, now_ns, batch, &mut report.time_fields) {
                        Ok(dropped_points) => report.drop_unsupported_values(dropped_points),
                        Err(error) => report.reject(error.kind(), &error),
                    }
                }
            }
            Err(error) => report.reject(error.kind(), &error),
        }
        report
    }
}

fn check_name<'a>(role: &'static str, name: &'a [u8]) -> Result<&'a str, ListError> {
    if name.len() > MAX_NAME_BYTES {
        return Err(ListError::NameTooLong(role));
    }
    str::from_utf8(name).map_err(|_| ListError::NameNotUtf8(role))
}

/// The start of a sender's name, for an error message.
fn excerpt(name: &[u8]) -> String {
    String::from_utf8_lossy(name.get(..MAX_EXCERPT_BYTES).unwrap_or(name)).into_owned()
}

/// Reads a file of at most [`MAX_FILE_BYTES`].
fn read_limited(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a named pipe could block forever.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut content = Vec::new();
    File::open(path)?
        .take(MAX_FILE_BYTES + 1)
        .read_to_end(&mut content)?;
    if content.len() as u64 > MAX_FILE_BYTES {
        let message = format!("it is larger than {} MiB", MAX_FILE_BYTES >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(content)
}
