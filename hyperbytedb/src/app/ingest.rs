//! Binds the configured UDP, Graphite and collectd listeners.

use std::fmt::Display;

use config::{Config, ListenerKeys, ListenerSection};
use http_server::server::raise_open_file_limit;
use listener_formats::collectd::CollectdParser;
use listener_formats::{LineProtocolParser, Parser};
use listeners::{Destination, Listener, ListenerSettings, TcpLimits};
use points::Precision;
use services::monitor::{ListenerProtocol, Statistics};
use services::statements::check_name;
use storage::Engine;

use super::AppError;

/// All Graphite connections together get this fraction of the open file limit. It comes out of the quarter that HTTP
/// leaves to the storage engine.
const OPEN_FILES_DIVISOR: usize = 12;

/// Binds every enabled listener.
pub fn bind_listeners(
    config: &Config,
    engine: &Engine,
    statistics: &Statistics,
) -> Result<Vec<Listener>, AppError> {
    let graphite = config.graphite.iter();
    let tcp_listeners = graphite.filter(|section| section.enabled && section.uses_tcp());
    let open_files = raise_open_file_limit() / OPEN_FILES_DIVISOR / tcp_listeners.count().max(1);
    let mut listeners = Vec::new();
    for (keys, section) in config.listeners() {
        // Earlier releases let a listener create a database with any name.
        if engine.write_target(keys.database).is_err() {
            check_names(&keys)?;
        }
        let parser = parser(config, &keys, section)?;
        let settings = settings(&keys, section, open_files.max(1))?;
        let transport = settings.tcp.map_or("udp", |_| "tcp");
        let address = format!(
            "{transport}://{} ({}.bind_address)",
            settings.address, keys.path
        );
        let listener = Listener::bind(settings, parser, statistics);
        listeners.push(listener.map_err(|error| AppError::Listen { address, error })?);
    }
    Ok(listeners)
}

/// Rejects a database or policy that statements could not create, and a restore could therefore not bring back.
pub(super) fn check_names(keys: &ListenerKeys<'_>) -> Result<(), AppError> {
    for (key, name) in [
        ("database", keys.database),
        ("retention_policy", keys.retention_policy),
    ] {
        if !name.is_empty() && check_name(name).is_err() {
            return Err(AppError::Listener {
                key: format!("{}.{key}", keys.path),
                reason: format!(
                    "{name:?} is an invalid name; it must not contain a slash or a backslash"
                ),
            });
        }
    }
    Ok(())
}

pub(super) fn parser(
    config: &Config,
    keys: &ListenerKeys<'_>,
    section: ListenerSection<'_>,
) -> Result<Box<dyn Parser>, AppError> {
    let invalid = |reason: &dyn Display| AppError::Listener {
        key: keys.path.clone(),
        reason: reason.to_string(),
    };
    Ok(match section {
        ListenerSection::Udp(_) => Box::new(LineProtocolParser {
            precision: precision(keys, section)?,
            allow_unsigned: config.write.unsigned_integers,
        }),
        ListenerSection::Graphite(graphite) => {
            Box::new(graphite.parser().map_err(|error| invalid(&error))?)
        }
        ListenerSection::Collectd(collectd) => {
            let options = collectd.options().map_err(|error| invalid(&error))?;
            Box::new(CollectdParser::open(&options).map_err(|error| invalid(&error))?)
        }
    })
}

fn precision(keys: &ListenerKeys<'_>, section: ListenerSection<'_>) -> Result<Precision, AppError> {
    let ListenerSection::Udp(udp) = section else {
        return Ok(Precision::Second);
    };

    Precision::parse(&udp.precision).map_err(|error| AppError::Listener {
        key: keys.path.clone(),
        reason: error.to_string(),
    })
}

fn settings(
    keys: &ListenerKeys<'_>,
    section: ListenerSection<'_>,
    open_files: usize,
) -> Result<ListenerSettings, AppError> {
    let (protocol, tcp) = match section {
        ListenerSection::Udp(_) => (ListenerProtocol::LineProtocol, None),
        ListenerSection::Collectd(_) => (ListenerProtocol::Collectd, None),
        ListenerSection::Graphite(graphite) => {
            let limits = graphite.uses_tcp().then(|| {
                if open_files < graphite.max_connections {
                    let section = &keys.path;
                    let connections = open_files;
                    tracing::warn!(
                        connections,
                        "{section}.max_connections: reduced because of the open file limit"
                    );
                }
                TcpLimits {
                    max_connections: graphite.max_connections.min(open_files),
                    max_line_bytes: graphite.max_line_bytes,
                }
            });
            (ListenerProtocol::Graphite, limits)
        }
    };

    Ok(ListenerSettings {
        protocol,
        precision: precision(keys, section)?,
        address: keys.bind_address.to_string(),
        tcp,
        read_buffer_bytes: keys.read_buffer,
        destination: Destination {
            database: keys.database.to_string(),
            policy: Some(keys.retention_policy.to_string()).filter(|name| !name.is_empty()),
            // As in InfluxDB. Users of the other listeners create the policy themselves, with its duration.
            creates_policy: protocol == ListenerProtocol::Graphite,
        },
        batch_points: keys.batch_size,
        batch_timeout: keys.batch_timeout.get(),
        max_pending_batches: keys.batch_pending,
    })
}
