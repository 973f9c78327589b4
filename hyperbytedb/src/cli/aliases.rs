//! Recognizes command lines that were written for InfluxDB's programs `influx` and `influxd`.

use std::ffi::{OsStr, OsString};
use std::path::Path;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InfluxProgram {
    Client,
    Server,
}

impl InfluxProgram {
    fn from_path(path: &OsStr) -> Option<Self> {
        match Path::new(path).file_name()?.to_str()? {
            "influx" => Some(Self::Client),
            "influxd" => Some(Self::Server),
            _ => None,
        }
    }

    /// Returns the program that a whole command line addresses, with its arguments.
    ///
    /// The name is that of a link to this program, or the first argument, where a container's command ends up. As in
    /// InfluxDB's image, a command that begins with `run` or a flag of `influxd` needs no name.
    pub(super) fn detect(command_line: &[OsString]) -> Option<(Self, &[OsString])> {
        let (name, arguments) = command_line.split_first()?;
        if let Some(program) = Self::from_path(name) {
            return Some((program, arguments));
        }
        let (first, rest) = arguments.split_first()?;
        match first.to_str()?.split('=').next()? {
            "-config" | "-pidfile" | "run" => Some((Self::Server, arguments)),
            text if text.strip_prefix("--").is_some_and(is_v2_setting) => {
                Some((Self::Server, arguments))
            }
            text if text.starts_with('-') => None,
            _ => Some((Self::from_path(first)?, rest)),
        }
    }
}

fn is_v2_setting(flag: &str) -> bool {
    config::influxdb2::SETTINGS
        .iter()
        .any(|(name, ..)| *name == flag)
}
