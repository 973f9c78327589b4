//! The keys of the UDP, Graphite and collectd listeners.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use listener_formats::collectd::{CollectdOptions, MultiValueMode, SecurityLevel};
use listener_formats::graphite::{GraphiteParser, TemplateError};
use points::line_protocol::Precision;
use proto::section;
use serde::{Deserialize, Serialize};

use super::Config;
use super::duration::DurationSetting;
use super::repeated::instance_path;

/// Far above any useful value, and low enough that the queue can be created.
const BATCH_PENDING_MAX: usize = 1_000_000;

section! {
    /// Line protocol over UDP. The section may be [repeated](listeners.md#several-listeners).
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Udp {
        /// Listen for datagrams.
        pub enabled: bool = false,
        /// IP address and port to listen on. Port 0 picks a free port and logs it.
        pub bind_address: String = "127.0.0.1:8089".into(),
        /// Database to write to. It is created if it does not exist.
        pub database: String = "udp".into(),
        /// Retention policy to write to. Empty = the default policy.
        pub retention_policy: String = String::new(),
        /// Unit of timestamps: `n`, `u`, `ms`, `s`, `m` or `h`. Empty = `n`.
        pub precision: String = String::new(),
        /// Number of points to write in one batch.
        pub batch_size: usize = 5000,
        /// Maximum number of batches that may wait to be written. Further points are dropped, and `SHOW STATS` reports
        /// how many.
        pub batch_pending: usize = 10,
        /// Maximum time that a point waits for its batch to fill.
        pub batch_timeout: DurationSetting = "1s".into(),
        /// Size of the socket's receive buffer in bytes. 0 = the system's default.
        pub read_buffer: usize = 0,
    }
}

section! {
    /// Graphite's [plaintext protocol](listeners.md#graphite). The section may be repeated.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Graphite {
        /// Listen for Graphite's lines.
        pub enabled: bool = false,
        /// IP address and port to listen on. Port 0 picks a free port and logs it.
        pub bind_address: String = "127.0.0.1:2003".into(),
        /// `tcp` or `udp`.
        pub protocol: String = "tcp".into(),
        /// Database to write to. It is created if it does not exist.
        pub database: String = "graphite".into(),
        /// Retention policy to write to. It is created if it does not exist. Empty = the default policy.
        pub retention_policy: String = String::new(),
        /// Rules that split a name into a measurement, tags and a field. Without a matching rule, the name is the
        /// measurement. In the environment variable, write `["first", "second"]`.
        pub templates: Vec<String> = Vec::new(),
        /// Text that joins the parts of a name that a template assigns to the same measurement, tag or field.
        pub separator: String = ".".into(),
        /// Tags such as `region=eu`, for points that lack these keys.
        pub tags: Vec<String> = Vec::new(),
        /// Number of points to write in one batch.
        pub batch_size: usize = 5000,
        /// Maximum number of batches that may wait to be written. Beyond that, TCP senders wait and datagrams are
        /// dropped.
        pub batch_pending: usize = 10,
        /// Maximum time that a point waits for its batch to fill.
        pub batch_timeout: DurationSetting = "1s".into(),
        /// Size of the socket's receive buffer in bytes. 0 = the system's default.
        pub read_buffer: usize = 0,
        /// Maximum number of TCP connections. At the limit, a new connection replaces the one that has been silent the
        /// longest.
        pub max_connections: usize = 1024,
        /// Maximum length of a line over TCP in bytes. Longer lines are skipped and counted.
        pub max_line_bytes: usize = 65_536,
    }
}

section! {
    /// collectd's [binary protocol](listeners.md#collectd) over UDP. The section may be repeated.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Collectd {
        /// Listen for collectd's datagrams.
        pub enabled: bool = false,
        /// IP address and port to listen on. Port 0 picks a free port and logs it.
        pub bind_address: String = "127.0.0.1:25826".into(),
        /// Database to write to. It is created if it does not exist.
        pub database: String = "collectd".into(),
        /// Retention policy to write to. Empty = the default policy.
        pub retention_policy: String = String::new(),
        /// collectd's `types.db`, or a directory of such files.
        pub typesdb: String = "/usr/share/collectd/types.db".into(),
        /// `none` accepts all values, `sign` only signed or encrypted ones, and `encrypt` only encrypted ones.
        pub security_level: String = "none".into(),
        /// File with one `user: password` line for each sender. It is read again when it changes.
        pub auth_file: String = "/etc/collectd/auth_file".into(),
        /// `split` stores each value of a list in its own measurement. `join` stores them as the fields of one point.
        pub parse_multivalue_plugin: String = "split".into(),
        /// Number of points to write in one batch.
        pub batch_size: usize = 5000,
        /// Maximum number of batches that may wait to be written. Further points are dropped, and `SHOW STATS` reports
        /// how many.
        pub batch_pending: usize = 10,
        /// Maximum time that a point waits for its batch to fill.
        pub batch_timeout: DurationSetting = "10s".into(),
        /// Size of the socket's receive buffer in bytes. 0 = the system's default.
        pub read_buffer: usize = 0,
    }
}

/// The keys that all listeners have.
#[derive(Debug, Clone)]
pub struct ListenerKeys<'a> {
    /// The prefix of the keys in messages: `udp` for the first listener of its kind, `udp.1` for the second.
    pub path: String,
    pub bind_address: &'a str,
    pub database: &'a str,
    pub retention_policy: &'a str,
    pub batch_size: usize,
    pub batch_pending: usize,
    pub batch_timeout: &'a DurationSetting,
    pub read_buffer: usize,
}

/// The section of a listener.
#[derive(Debug, Clone, Copy)]
pub enum ListenerSection<'a> {
    Udp(&'a Udp),
    Graphite(&'a Graphite),
    Collectd(&'a Collectd),
}

macro_rules! enabled_sections {
    ($config:ident . $name:ident, $variant:path) => {
        $config
            .$name
            .iter()
            .enumerate()
            .filter(|(_, section)| section.enabled)
            .map(|(index, section)| {
                let keys = ListenerKeys {
                    path: instance_path(stringify!($name), index),
                    bind_address: &section.bind_address,
                    database: &section.database,
                    retention_policy: &section.retention_policy,
                    batch_size: section.batch_size,
                    batch_pending: section.batch_pending,
                    batch_timeout: &section.batch_timeout,
                    read_buffer: section.read_buffer,
                };
                (keys, $variant(section))
            })
    };
}

impl Config {
    /// The listeners that are enabled.
    pub fn listeners(&self) -> impl Iterator<Item = (ListenerKeys<'_>, ListenerSection<'_>)> {
        enabled_sections!(self.udp, ListenerSection::Udp)
            .chain(enabled_sections!(self.graphite, ListenerSection::Graphite))
            .chain(enabled_sections!(self.collectd, ListenerSection::Collectd))
    }

    pub(super) fn listener_address_mut(
        &mut self,
        section: &str,
        index: usize,
    ) -> Option<&mut String> {
        match section {
            "udp" => Some(&mut self.udp.get_mut(index)?.bind_address),
            "graphite" => Some(&mut self.graphite.get_mut(index)?.bind_address),
            "collectd" => Some(&mut self.collectd.get_mut(index)?.bind_address),
            _ => None,
        }
    }
}

impl ListenerKeys<'_> {
    fn errors(&self) -> Vec<String> {
        let address = self.bind_address;
        let timeout = self.batch_timeout;
        failed_checks([
            (
                address.parse::<SocketAddr>().is_ok(),
                format!("bind_address: {address:?} is not an IP address with a port"),
            ),
            (
                !self.database.is_empty(),
                "database: must name a database".into(),
            ),
            (
                timeout.positive().is_some(),
                format!("batch_timeout: {timeout:?} is not a duration such as 1s"),
            ),
            (self.batch_size > 0, "batch_size: must be above 0".into()),
            (
                (1..=BATCH_PENDING_MAX).contains(&self.batch_pending),
                format!("batch_pending: must be 1 to {BATCH_PENDING_MAX}"),
            ),
        ])
    }
}

impl Graphite {
    /// Returns true for TCP, and false for UDP.
    #[must_use]
    pub fn uses_tcp(&self) -> bool {
        self.protocol.eq_ignore_ascii_case("tcp")
    }

    /// The parser for the section's templates.
    ///
    /// # Errors
    /// When a template or a tag is invalid.
    pub fn parser(&self) -> Result<GraphiteParser, TemplateError> {
        GraphiteParser::new(&self.separator, &self.tags, &self.templates)
    }

    fn errors(&self) -> Vec<String> {
        let mut errors = failed_checks([
            (
                self.uses_tcp() || self.protocol.eq_ignore_ascii_case("udp"),
                format!("protocol: {:?} is neither tcp nor udp", self.protocol),
            ),
            (
                (1..=1 << 20).contains(&self.max_connections),
                "max_connections: must be 1 to 1048576".into(),
            ),
            (
                (1..=16 << 20).contains(&self.max_line_bytes),
                "max_line_bytes: must be 1 to 16777216".into(),
            ),
            (
                !self.tags.iter().any(|tag| tag.starts_with("time=")),
                "tags: a tag cannot be named time".into(),
            ),
        ]);
        // Each list is checked alone, so that the error names the right key.
        for (key, tags, templates) in [
            ("tags", &self.tags[..], &[][..]),
            ("templates", &[], &self.templates),
        ] {
            let error = GraphiteParser::new(&self.separator, tags, templates).err();
            errors.extend(error.map(|error| format!("{key}: {error}")));
        }
        errors
    }
}

impl Collectd {
    /// The options of the parser.
    ///
    /// # Errors
    /// When a value is invalid. The message starts with its key.
    pub fn options(&self) -> Result<CollectdOptions, String> {
        let security_level = self.security_level.parse::<SecurityLevel>();
        let multi_value = self.parse_multivalue_plugin.parse::<MultiValueMode>();
        Ok(CollectdOptions {
            types_path: self.typesdb.clone().into(),
            security_level: security_level.map_err(|error| format!("security_level: {error}"))?,
            auth_path: self.auth_file.clone().into(),
            multi_value: multi_value
                .map_err(|error| format!("parse_multivalue_plugin: {error}"))?,
        })
    }
}

fn failed_checks<const N: usize>(checks: [(bool, String); N]) -> Vec<String> {
    let failed = checks.into_iter().filter(|(is_valid, _)| !is_valid);
    failed.map(|(_, message)| message).collect()
}

/// Reports invalid values. Disabled sections are not checked, because InfluxDB's files often have unfinished ones.
pub fn check_listeners(config: &Config, check: &mut impl FnMut(bool, String)) {
    let mut sockets = BTreeMap::new();
    for (keys, section) in config.listeners() {
        let mut errors = keys.errors();
        let uses_tcp =
            matches!(section, ListenerSection::Graphite(graphite) if graphite.uses_tcp());
        if let Ok(address) = keys.bind_address.parse::<SocketAddr>()
            && address.port() != 0
            && let Some(other) = sockets.insert((uses_tcp, address), keys.path.clone())
        {
            errors.push(format!("bind_address: is the same as {other}.bind_address"));
        }
        match section {
            ListenerSection::Udp(udp) => {
                let error = Precision::parse(&udp.precision).err();
                errors.extend(error.map(|error| format!("precision: {error}")));
            }
            ListenerSection::Graphite(graphite) => errors.extend(graphite.errors()),
            ListenerSection::Collectd(collectd) => errors.extend(collectd.options().err()),
        }
        for error in errors {
            check(false, format!("{}.{error}", keys.path));
        }
    }
}
