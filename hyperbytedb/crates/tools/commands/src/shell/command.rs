//! Parses the lines of the shell. The first word of a line decides whether it is InfluxQL or a command of the shell.

use client::connection::is_destructive;
use influxql::parse_query;

use super::ShellError;
use super::settings::SettingChange;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ShellCommand<'a> {
    /// InfluxQL statements.
    Query(&'a str),
    Insert {
        target: InsertTarget,
        point: &'a str,
    },
    Use {
        database: String,
        policy: Option<String>,
    },
    Connect(&'a str),
    Login {
        user: &'a str,
        password: &'a str,
    },
    AskLogin,
    Set(SettingChange),
    ShowSettings,
    Help,
    History,
    Exit,
}

/// The names after `INSERT INTO`, which override the shell's settings.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct InsertTarget {
    pub(super) database: Option<String>,
    pub(super) policy: Option<String>,
}

impl<'a> ShellCommand<'a> {
    pub(crate) fn parse(line: &'a str) -> Result<Self, ShellError> {
        let (word, rest) = split_word(line);
        let argument = rest.trim().trim_end_matches(';').trim_end();
        let set = |change: Option<SettingChange>, usage: &'static str| {
            change.map(Self::Set).ok_or(ShellError::Usage(usage))
        };

        match word.trim_end_matches(';').to_ascii_lowercase().as_str() {
            "exit" | "quit" => Ok(Self::Exit),
            "help" => Ok(Self::Help),
            "history" => Ok(Self::History),
            "settings" => Ok(Self::ShowSettings),
            "pretty" => Ok(Self::Set(SettingChange::TogglePretty)),
            "chunked" => Ok(Self::Set(SettingChange::ToggleChunked)),
            "connect" => Ok(Self::Connect(argument)),
            "use" => parse_use(argument).ok_or(ShellError::Usage(
                "expected USE database or USE database.policy; put a name with a dot in double quotes",
            )),
            "insert" => parse_insert(rest).ok_or(ShellError::Usage(
                "expected INSERT [INTO [database.]policy] and a point in line protocol",
            )),
            "auth" => match rest.split_whitespace().collect::<Vec<_>>()[..] {
                [] => Ok(Self::AskLogin),
                [user, password] => Ok(Self::Login { user, password }),
                _ => Err(ShellError::Usage("expected auth, or auth USER PASSWORD")),
            },
            "format" => set(
                argument.parse().ok().map(SettingChange::Format),
                "Unknown format. Please use json, csv, or column.",
            ),
            "precision" => set(
                argument.parse().ok().map(SettingChange::Precision),
                "Unknown precision. Please use rfc3339, h, m, s, ms, u or ns.",
            ),
            "consistency" => set(
                argument.parse().ok().map(SettingChange::Consistency),
                "Unknown consistency level. Please use any, one, quorum, or all.",
            ),
            "chunk" => set(parse_chunk_size(argument), "expected chunk size NUMBER"),
            "clear" => set(parse_clear(argument), "expected clear db or clear rp"),
            "node" => Err(ShellError::Usage(
                "node is not supported: every node holds all data, so use connect HOST:PORT",
            )),
            _ => Ok(Self::Query(line)),
        }
    }
}

/// Splits off the first word.
fn split_word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()))
}

fn parse_chunk_size(argument: &str) -> Option<SettingChange> {
    let number = match split_word(argument) {
        (word, rest) if word.eq_ignore_ascii_case("size") => rest.trim_start(),
        _ => argument,
    };
    let size: i64 = number.parse().ok()?;
    Some(SettingChange::ChunkSize(size.try_into().unwrap_or(0)))
}

fn parse_clear(argument: &str) -> Option<SettingChange> {
    match argument.to_ascii_lowercase().as_str() {
        "database" | "db" => Some(SettingChange::ClearDatabase),
        "retention policy" | "rp" => Some(SettingChange::ClearPolicy),
        _ => None,
    }
}

fn parse_use(argument: &str) -> Option<ShellCommand<'static>> {
    let ((database, policy), _) = take_names(argument, |_| false)?;
    let policy = policy.filter(|policy| !policy.is_empty());
    Some(ShellCommand::Use { database, policy })
}

fn parse_insert(text: &str) -> Option<ShellCommand<'_>> {
    let (target, point) = match split_word(text) {
        (word, rest) if word.eq_ignore_ascii_case("into") => {
            let ((first, second), point) = take_names(rest.trim_start(), char::is_whitespace)?;
            let (database, policy) = match second {
                Some(policy) => (Some(first), Some(policy)),
                None => (None, Some(first)),
            };
            (InsertTarget { database, policy }, point)
        }
        _ => (InsertTarget::default(), text),
    };
    let point = point.trim();
    (!point.is_empty()).then_some(ShellCommand::Insert { target, point })
}

/// Splits off one name, or two that are joined by a dot. Outside double quotes, `is_end` ends the last name.
fn take_names(text: &str, is_end: fn(char) -> bool) -> Option<((String, Option<String>), &str)> {
    let (first, rest) = take_name(text, is_end)?;
    let (second, rest) = match rest.strip_prefix('.') {
        Some(rest) => take_name(rest, is_end).map(|(name, rest)| (Some(name), rest))?,
        None => (None, rest),
    };
    (!first.is_empty() && !rest.starts_with('.')).then_some(((first, second), rest))
}

fn take_name(text: &str, is_end: fn(char) -> bool) -> Option<(String, &str)> {
    let mut name = String::new();
    let mut is_quoted = false;
    let mut characters = text.char_indices();
    while let Some((index, character)) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => name.push(characters.next()?.1),
            _ if !is_quoted && (character == '.' || is_end(character)) => {
                return Some((name, &text[index..]));
            }
            _ => name.push(character),
        }
    }
    (!is_quoted).then_some((name, ""))
}

/// Splits a script into one command for each line. The first line of a delete is often a valid statement that deletes
/// much more, so a script that removes something yields only an error unless all its statements parse.
pub(crate) fn split_lines(script: &str) -> Vec<Result<ShellCommand<'_>, ShellError>> {
    let commands: Vec<_> = script
        .split('\n')
        .filter(|line| !line.trim().is_empty())
        .map(ShellCommand::parse)
        .take_while(|command| !matches!(command, Ok(ShellCommand::Exit)))
        .collect();

    let queries: Vec<_> = commands
        .iter()
        .filter_map(|command| match command {
            Ok(ShellCommand::Query(text)) => Some(parse_query(text)),
            _ => None,
        })
        .collect();
    let removes = queries
        .iter()
        .flatten()
        .any(|query| query.statements.iter().any(is_destructive));

    match queries.into_iter().find_map(Result::err) {
        Some(error) if removes => vec![Err(ShellError::SplitDelete(error))],
        _ => commands,
    }
}

/// Splits standard input into commands.
///
/// InfluxDB's client sends all of it as one query, in which statements may span lines. So does this, except that a
/// command of the shell may stand on a line of its own wherever the InfluxQL before it is complete.
pub(crate) fn split_script(script: &str) -> Vec<Result<ShellCommand<'_>, ShellError>> {
    let mut commands = Vec::new();
    let mut query_start = 0;
    let mut offset = 0;
    for line in script.split_inclusive('\n') {
        let query = &script[query_start..offset];
        offset += line.len();
        let command = ShellCommand::parse(line);
        if matches!(command, Ok(ShellCommand::Query(_))) {
            continue;
        }
        if let Some(count) = count_statements(query) {
            commands.extend((count > 0).then_some(Ok(ShellCommand::Query(query))));
            commands.push(command);
            query_start = offset;
        }
    }
    let query = &script[query_start..];
    if commands.is_empty() || count_statements(query) != Some(0) {
        commands.push(Ok(ShellCommand::Query(query)));
    }
    commands
}

/// Returns `None` if the text is incomplete or invalid.
fn count_statements(text: &str) -> Option<usize> {
    Some(parse_query(text).ok()?.statements.len())
}
