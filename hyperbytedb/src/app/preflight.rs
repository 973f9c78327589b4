//! The part of `hyperbytedb config check` that concerns access, listeners and the Iceberg location. It binds
//! nothing, since the node may be running.

use std::path::Path;

use config::Config;
use http_server::server::resolve_group;
use plumbing::files::may_exist;
use rustix::fs::{Access, access};

use super::{AppError, ingest};

/// What `take-over` must know about the settings that it gives to a node.
pub const NODE_CHECKS: takeover::NodeChecks = takeover::NodeChecks {
    find_problems,
    resolve_group,
};

/// One message for each problem that would prevent the start.
#[must_use]
pub fn find_problems(config: &Config) -> Vec<String> {
    let mut problems = Vec::from_iter(config.open_node_refusal());
    for (keys, section) in config.listeners() {
        let names = ingest::check_names(&keys);
        let errors = [names.err(), ingest::parser(config, &keys, section).err()];
        problems.extend(errors.iter().flatten().map(ToString::to_string));
    }
    let server = &config.server;
    let logging = &config.logging;
    if server.unix_socket_enabled
        && let Err(error) = resolve_group(&server.unix_socket_group)
    {
        problems.push(error.to_string());
    }
    let log_path = &logging.access_log_path;
    if logging.access_log
        && !log_path.is_empty()
        && let Err(error) = check_writable(Path::new(log_path))
    {
        problems.push(format!("logging.access_log_path: {log_path}: {error}"));
    }
    problems.extend(
        check_iceberg_location(config)
            .err()
            .map(|error| error.to_string()),
    );
    problems
}

/// Checks only the syntax, because a location that is unreachable must not prevent the start.
pub(super) fn check_iceberg_location(config: &Config) -> Result<(), AppError> {
    match config.iceberg.location.as_str() {
        "" => Ok(()),
        location => file_store::check_location(location).map_err(AppError::IcebergLocation),
    }
}

/// Checks that a file could be written or created, without creating it.
fn check_writable(file: &Path) -> std::io::Result<()> {
    let file = std::path::absolute(file)?;
    if file.is_dir() {
        return Err(std::io::ErrorKind::IsADirectory.into());
    }
    let target = match file.parent() {
        Some(directory) if !may_exist(&file) => directory,
        _ => file.as_path(),
    };
    Ok(access(target, Access::WRITE_OK)?)
}
