//! The declarations of commands and flags, from which both the parser and the help follow.

use std::ffi::OsString;

use config::client_configs;

use super::Result;
use super::call::Call;
use crate::go_flags::{FlagError, FlagKind, GoFlags};

/// A word of a command, followed by its other spellings.
pub(super) type Word = &'static [&'static str];

pub(super) const HELP: Word = &["help", "h"];
pub(super) const CREATE: Word = &["create"];
pub(super) const LIST: Word = &["list", "ls", "find"];
pub(super) const UPDATE: Word = &["update"];
pub(super) const DELETE: Word = &["delete"];
pub(super) const ORG: Word = &["org", "organization"];
pub(super) const V1: Word = &["v1"];

pub(super) struct Command {
    pub words: &'static [Word],
    pub help: &'static str,
    /// How the help shows the arguments besides the flags; `None` if there may be none.
    pub operands: Option<&'static str>,
    /// A flag replaces the common one of its name.
    pub flags: &'static [Flag],
    pub run: fn(&Call<'_>) -> Result,
}

#[derive(Clone, Copy)]
pub(super) enum FlagValue {
    /// The flag is a switch.
    Absent,
    /// Holds what the help shows in place of the value.
    Required(&'static str),
    /// The flag cannot take effect. Its help is the reason or the alternative.
    Refused,
}

#[derive(Clone, Copy)]
pub(super) struct Flag {
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    pub value: FlagValue,
    /// The environment variable that [`Call::setting`] reads if the flag is not given.
    pub variable: Option<&'static str>,
    pub help: &'static str,
}

impl Flag {
    pub const fn switch(name: &'static str, help: &'static str) -> Self {
        Self {
            name,
            aliases: &[],
            value: FlagValue::Absent,
            variable: None,
            help,
        }
    }

    pub const fn value(name: &'static str, placeholder: &'static str, help: &'static str) -> Self {
        Self {
            value: FlagValue::Required(placeholder),
            ..Self::switch(name, help)
        }
    }

    pub const fn refused(name: &'static str, advice: &'static str) -> Self {
        Self {
            value: FlagValue::Refused,
            ..Self::switch(name, advice)
        }
    }

    /// The flag `--id` or `-i`.
    pub const fn id(help: &'static str) -> Self {
        Self::value("id", "ID", help).or(&["i"])
    }

    /// The flag `--name` or `-n`.
    pub const fn name(help: &'static str) -> Self {
        Self::value("name", "NAME", help).or(&["n"])
    }

    /// The flag `--description` or `-d`.
    pub const fn description() -> Self {
        Self::value("description", "TEXT", "what it is for").or(&["d"])
    }

    pub const fn or(self, aliases: &'static [&'static str]) -> Self {
        Self { aliases, ..self }
    }

    pub const fn with_variable(self, variable: &'static str) -> Self {
        Self {
            variable: Some(variable),
            ..self
        }
    }
}

#[rustfmt::skip]
const COMMON_FLAGS: &[Flag] = &[
    Flag::value("host", "URL", "the node (default: that of the config, HYPERBYTEDB_URL or `hyperbytedb login`, or the one on this machine)").with_variable("INFLUX_HOST"),
    Flag::value("token", "TOKEN", "the credential (default: that of the config)").or(&["t"]).with_variable("INFLUX_TOKEN"),
    Flag::value("org", "NAME", "the organization, which may be left out").or(&["o"]).with_variable("INFLUX_ORG"),
    Flag::value("org-id", "ID", "the organization, by its id").with_variable("INFLUX_ORG_ID"),
    Flag::switch("skip-verify", "accept any certificate").with_variable("INFLUX_SKIP_VERIFY"),
    Flag::value("configs-path", "FILE", "the file of configs (default: ~/.influxdbv2/configs)").with_variable(client_configs::PATH_VARIABLE),
    Flag::value("active-config", "NAME", "use this config, for this command only").or(&["c"]).with_variable("INFLUX_ACTIVE_CONFIG"),
    Flag::value("extra-http-header", "NAME:VALUE", "add a header to every request; may be repeated").with_variable("INFLUX_EXTRA_HTTP_HEADER"),
    Flag::switch("json", "print JSON in place of a table").with_variable("INFLUX_OUTPUT_JSON"),
    Flag::switch("hide-headers", "print tables without their first line").with_variable("INFLUX_HIDE_HEADERS"),
    Flag::switch("http-debug", "has no effect; the node's access log shows the requests"),
    Flag::refused("trace-debug-id", "send a tracing header with --extra-http-header"),
];

impl Command {
    /// Its words, without `influx`.
    pub fn name(&self) -> String {
        let words: Vec<&str> = self.words.iter().map(|word| word[0]).collect();
        words.join(" ")
    }

    /// The flags of all commands that this one does not replace.
    pub fn common_flags(&self) -> impl Iterator<Item = &'static Flag> {
        let is_replaced = |common: &Flag| self.flags.iter().any(|flag| flag.name == common.name);
        COMMON_FLAGS.iter().filter(move |flag| !is_replaced(flag))
    }

    pub fn all_flags(&self) -> impl Iterator<Item = &'static Flag> {
        self.flags.iter().chain(self.common_flags())
    }

    fn flag_kinds(&self) -> Vec<(&'static str, FlagKind)> {
        let mut kinds = Vec::new();
        for flag in self.all_flags() {
            let kind = match flag.value {
                FlagValue::Absent => FlagKind::Switch,
                FlagValue::Required(_) => FlagKind::Value,
                FlagValue::Refused => FlagKind::Unsupported(flag.help),
            };
            kinds.push((flag.name, kind));
            kinds.extend(
                flag.aliases
                    .iter()
                    .map(|alias| (*alias, FlagKind::Alias(flag.name))),
            );
        }
        kinds
    }

    /// The index of the first argument after the leading flags; the number of arguments if those are invalid.
    pub fn first_operand_index(&self, arguments: &[String]) -> usize {
        let flags = GoFlags::parse(&self.flag_kinds(), &to_os_strings(arguments));
        arguments.len() - flags.map_or(0, |flags| flags.operands.len())
    }

    pub fn parse(&self, arguments: &[String]) -> std::result::Result<GoFlags, FlagError> {
        let flags = GoFlags::parse_mixed(&self.flag_kinds(), &to_os_strings(arguments))?;
        match self.operands {
            Some(_) => Ok(flags),
            None => flags.without_operands(),
        }
    }
}

fn to_os_strings(arguments: &[String]) -> Vec<OsString> {
    arguments.iter().map(OsString::from).collect()
}
