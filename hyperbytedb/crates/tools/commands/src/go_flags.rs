//! Parses flags as Go's `flag` package does, for the command lines of `influx` and `influxd`.
//!
//! A flag has one or two dashes. Its value follows `=` or is the next argument, even if that begins with a dash. A
//! switch takes a value only after `=`. The last occurrence wins, and flags end at `--` or the first other argument.
//! Errors never quote an argument, which could be a misplaced password.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::ExitCode;
use std::str::FromStr;

use client::output::{EXIT_MISCONFIGURED, print, warn};

#[derive(Debug, Clone, Copy)]
pub(crate) enum FlagKind {
    Switch,
    Value,
    /// Another name of the given flag.
    Alias(&'static str),
    /// A flag of InfluxDB that cannot take effect, with the reason or the alternative.
    Unsupported(&'static str),
}

/// A command line that cannot be run.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FlagError {
    #[error("help requested")]
    Help,
    #[error("an argument is not valid UTF-8")]
    NotUtf8,
    #[error("flag provided but not defined: -{0}")]
    Unknown(String),
    #[error("flag needs an argument: -{0}")]
    MissingValue(&'static str),
    #[error("invalid value for flag -{0}: expected {1}")]
    InvalidValue(&'static str, &'static str),
    #[error("-{0} is not supported: {1}")]
    Unsupported(&'static str, &'static str),
    #[error("{0} is not supported: {1}")]
    UnsupportedCommand(&'static str, &'static str),
    #[error("-{0} needs -{1}")]
    Requires(&'static str, &'static str),
    #[error("-{0} has no effect with -{1}")]
    Conflicts(&'static str, &'static str),
    #[error("unexpected arguments; expected {0}")]
    Operands(&'static str),
}

impl FlagError {
    /// Prints the help or the error, and returns the exit status.
    pub(crate) fn report(&self, program: &str, usage: &str) -> ExitCode {
        if *self == Self::Help {
            print(usage);
            return ExitCode::SUCCESS;
        }
        warn(&format!("{self}\nRun '{program} -help' for usage."));
        ExitCode::from(EXIT_MISCONFIGURED)
    }
}

#[derive(Debug, Default)]
pub(crate) struct GoFlags {
    /// The values of each flag, in their order.
    values: BTreeMap<&'static str, Vec<String>>,
    /// The switches that were given as `-name=false`.
    switched_off: Vec<&'static str>,
    /// The arguments after the flags.
    pub(crate) operands: Vec<String>,
}

impl GoFlags {
    pub(crate) fn parse(
        known: &[(&'static str, FlagKind)],
        arguments: &[OsString],
    ) -> Result<Self, FlagError> {
        Self::parse_arguments(known, arguments, false)
    }

    /// Like [`GoFlags::parse`], but flags may also follow operands, as for the `influx` of 2.x.
    pub(crate) fn parse_mixed(
        known: &[(&'static str, FlagKind)],
        arguments: &[OsString],
    ) -> Result<Self, FlagError> {
        Self::parse_arguments(known, arguments, true)
    }

    fn parse_arguments(
        known: &[(&'static str, FlagKind)],
        arguments: &[OsString],
        is_mixed: bool,
    ) -> Result<Self, FlagError> {
        let find = |name: &str| known.iter().find(|(known, _)| *known == name).copied();
        let is_flag = |text: &str| text.starts_with('-') && text != "-";

        let arguments: Option<Vec<&str>> = arguments.iter().map(|text| text.to_str()).collect();
        let mut arguments = arguments.ok_or(FlagError::NotUtf8)?.into_iter().peekable();

        let mut flags = Self::default();
        while let Some(argument) = arguments.next_if(|text| is_mixed || is_flag(text)) {
            if !is_flag(argument) {
                flags.operands.push(argument.to_string());
                continue;
            }

            let text = argument.strip_prefix("--").unwrap_or(&argument[1..]);
            if text.is_empty() {
                break;
            }
            let (name, value) = match text.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (text, None),
            };
            let (name, kind) = match find(name) {
                Some((_, FlagKind::Alias(name))) => find(name).unwrap_or((name, FlagKind::Value)),
                Some(flag) => flag,
                None if matches!(name, "h" | "help") => return Err(FlagError::Help),
                None => return Err(FlagError::Unknown(name.to_string())),
            };

            match (kind, value) {
                (FlagKind::Unsupported(reason), _) => {
                    return Err(FlagError::Unsupported(name, reason));
                }
                (FlagKind::Switch, None | Some("1" | "t" | "T" | "true" | "TRUE" | "True")) => {
                    flags.values.insert(name, vec!["true".to_string()]);
                }
                (FlagKind::Switch, Some("0" | "f" | "F" | "false" | "FALSE" | "False")) => {
                    flags.values.remove(name);
                    flags.switched_off.push(name);
                }
                (FlagKind::Switch, _) => {
                    return Err(FlagError::InvalidValue(name, "true or false"));
                }
                (FlagKind::Value | FlagKind::Alias(_), _) => {
                    let value = value.or_else(|| arguments.next());
                    let value = value.ok_or(FlagError::MissingValue(name))?;
                    flags
                        .values
                        .entry(name)
                        .or_default()
                        .push(value.to_string());
                }
            }
        }

        flags.operands.extend(arguments.map(str::to_string));
        Ok(flags)
    }

    /// The value of a flag. InfluxDB treats an empty value like an absent flag.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let value = self.all(name).last().map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    /// The values of a flag that may be repeated.
    pub(crate) fn all(&self, name: &str) -> &[String] {
        self.values.get(name).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// `None` unless the switch is named, also as `-name=false`.
    pub(crate) fn switch(&self, name: &str) -> Option<bool> {
        (self.is_set(name) || self.switched_off.contains(&name)).then(|| self.is_set(name))
    }

    /// Returns true if a flag was given with an empty value.
    pub(crate) fn is_blank(&self, name: &str) -> bool {
        self.all(name).last().is_some_and(String::is_empty)
    }

    /// Parses the value of a flag. `expected` describes the valid values.
    pub(crate) fn parsed<T: FromStr>(
        &self,
        name: &'static str,
        expected: &'static str,
    ) -> Result<Option<T>, FlagError> {
        let value = self.get(name).map(str::parse).transpose();
        value.map_err(|_| FlagError::InvalidValue(name, expected))
    }

    /// Fails if the flag `name` is set without the flag `required`.
    pub(crate) fn require(
        &self,
        name: &'static str,
        required: &'static str,
    ) -> Result<(), FlagError> {
        if self.is_set(name) && !self.is_set(required) {
            return Err(FlagError::Requires(name, required));
        }
        Ok(())
    }

    /// Fails if both flags are set.
    pub(crate) fn exclude(&self, name: &'static str, other: &'static str) -> Result<(), FlagError> {
        if self.is_set(name) && self.is_set(other) {
            return Err(FlagError::Conflicts(name, other));
        }
        Ok(())
    }

    pub(crate) fn without_operands(self) -> Result<Self, FlagError> {
        if self.operands.is_empty() {
            return Ok(self);
        }
        Err(FlagError::Operands("only flags"))
    }
}

/// The value of an environment variable, unless it is empty.
pub(crate) fn environment_variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
