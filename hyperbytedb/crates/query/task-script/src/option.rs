//! Reads and rewrites the `option task` of a script.
//!
//! The script is the only source of a task's name, schedule and offset. The API can also set them one by one, which
//! rewrites the option in the script. Values are read from the syntax tree without evaluating anything, so they must be
//! literals.

use flux_syntax::{Expr, ExprKind, Property, Script, SyntaxError, UnaryOperator};
use storage::TaskSchedule;

use super::times::SECOND_NS;

/// Why a script does not describe a task.
#[derive(Debug, thiserror::Error)]
pub enum OptionError {
    #[error("{0}")]
    Syntax(#[from] SyntaxError),
    #[error(
        "no task options defined: add a line such as option task = {{name: \"hourly\", every: 1h}}"
    )]
    Missing,
    #[error("option task needs a name, as a string literal that is not empty")]
    Name,
    #[error("option task needs either every or cron, and not both")]
    Schedule,
    #[error("every must be a literal of whole seconds or whole months, such as 1h30m or 1mo")]
    Every,
    #[error("cron is invalid: {0}")]
    Cron(String),
    #[error("offset must be a literal of whole seconds, such as 5m")]
    Offset,
    #[error("the schedule has no time in the future")]
    Never,
}

/// What `option task` says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskOption {
    pub name: String,
    pub schedule: TaskSchedule,
    /// The delay of each run after its scheduled time. It may be negative.
    pub offset_ns: i64,
}

/// New values for members of `option task`. Durations are written as in Flux.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OptionPatch {
    pub name: Option<String>,
    pub every: Option<String>,
    pub cron: Option<String>,
    pub offset: Option<String>,
}

impl TaskOption {
    /// Reads the option of a script, without checking the text of its schedule. As in InfluxDB, further members are
    /// left to the script.
    ///
    /// # Errors
    /// When the option is missing, or lacks a name or a schedule.
    pub fn parse(source: &str) -> Result<Self, OptionError> {
        let script = flux_syntax::parse(source)?;
        let (_, members) = find_option(&script)?;
        let member = |name: &str| {
            let last = members.iter().rfind(|member| &*member.name.text == name);
            last.map(|member| &member.value)
        };
        let name = member("name").and_then(string_literal);
        let not_a_string = || OptionError::Cron("it must be a string literal".to_string());
        Ok(Self {
            name: name
                .filter(|name| !name.is_empty())
                .ok_or(OptionError::Name)?,
            schedule: match (member("every"), member("cron")) {
                (Some(every), None) => TaskSchedule::Every(source_text(source, every).to_string()),
                (None, Some(cron)) => {
                    TaskSchedule::Cron(string_literal(cron).ok_or_else(not_a_string)?)
                }
                _ => return Err(OptionError::Schedule),
            },
            offset_ns: match member("offset").map(|offset| (offset, &offset.kind)) {
                None => 0,
                Some((
                    _,
                    ExprKind::Unary {
                        operator: UnaryOperator::Minus,
                        operand,
                    },
                )) => -parse_offset(source_text(source, operand))?,
                Some((offset, _)) => parse_offset(source_text(source, offset))?,
            },
        })
    }
}

impl OptionPatch {
    /// Returns the script with the new values. Nothing but the option's record changes, and that only if a value differs.
    ///
    /// # Errors
    /// When the script has no option, or a value is invalid.
    pub fn apply(&self, source: &str) -> Result<String, OptionError> {
        let script = flux_syntax::parse(source)?;
        let (record, members) = find_option(&script)?;
        let original: Vec<(&str, String)> = members
            .iter()
            .map(|member| {
                (
                    &*member.name.text,
                    source[member.value.span.range()].to_string(),
                )
            })
            .collect();
        let mut members = original.clone();
        let is_schedule = |name: &str| ["every", "cron"].contains(&name);
        for (name, value) in self.literals()? {
            let is_replaced =
                |other: &str| other == name || is_schedule(name) && is_schedule(other);
            match members.iter_mut().rfind(|(other, _)| is_replaced(other)) {
                Some(member) => *member = (name, value),
                None => members.push((name, value)),
            }
        }
        let mut result = source.to_string();
        if members != original {
            let members = members
                .iter()
                .map(|(name, value)| format!("{}: {value}", member_key(name)));
            let members: Vec<String> = members.collect();
            result.replace_range(record.span.range(), &format!("{{{}}}", members.join(", ")));
        }
        Ok(result)
    }

    /// The new members with their values as Flux. Durations are checked, because they cannot be quoted.
    fn literals(&self) -> Result<Vec<(&'static str, String)>, OptionError> {
        if let Some(every) = &self.every {
            flux_syntax::parse_duration(every).ok_or(OptionError::Every)?;
            if self.cron.is_some() {
                return Err(OptionError::Schedule);
            }
        }
        if let Some(offset) = &self.offset {
            parse_offset(offset.strip_prefix('-').unwrap_or(offset))?;
        }
        let literals = [
            ("name", self.name.as_deref().map(flux_syntax::quote)),
            ("every", self.every.clone()),
            ("cron", self.cron.as_deref().map(flux_syntax::quote)),
            ("offset", self.offset.clone()),
        ];
        let literals = literals.into_iter();
        Ok(literals
            .filter_map(|(name, value)| Some((name, value?)))
            .collect())
    }
}

/// Writes an offset of whole seconds as a duration of Flux, such as `1h30m`. It is empty for 0.
#[must_use]
pub fn format_offset(offset_ns: i64) -> String {
    let seconds = (offset_ns / SECOND_NS).abs();
    let parts = [
        (seconds / 3600, 'h'),
        (seconds / 60 % 60, 'm'),
        (seconds % 60, 's'),
    ];
    let mut text = String::from(if offset_ns < 0 { "-" } else { "" });
    for (count, unit) in parts.into_iter().filter(|(count, _)| *count > 0) {
        text += &format!("{count}{unit}");
    }
    text
}

/// Writes the name of a member as Flux. One that the script has added may need quotes.
fn member_key(name: &str) -> String {
    if flux_syntax::parse(&format!("{{{name}: 0}}")).is_ok()
        && name.chars().all(|c| c.is_alphanumeric() || c == '_')
    {
        name.to_string()
    } else {
        flux_syntax::quote(name)
    }
}

/// Returns the record of the option and its members. A record that extends another one counts as missing.
fn find_option(script: &Script) -> Result<(&Expr, &[Property]), OptionError> {
    let option = script.option("task").ok_or(OptionError::Missing)?;
    match &option.kind {
        ExprKind::Record {
            base: None,
            properties,
        } => Ok((option, properties)),
        _ => Err(OptionError::Missing),
    }
}

fn string_literal(value: &Expr) -> Option<String> {
    match &value.kind {
        ExprKind::String(text) => Some(text.to_string()),
        _ => None,
    }
}

/// The source text of a value, without parentheses. A duration thus keeps the units in which the script wrote it.
fn source_text<'a>(source: &'a str, value: &Expr) -> &'a str {
    source[value.span.range()].trim_matches(['(', ')', ' '])
}

/// Parses a duration of whole seconds, and returns it in nanoseconds.
fn parse_offset(text: &str) -> Result<i64, OptionError> {
    let duration = flux_syntax::parse_duration(text).filter(|duration| duration.months == 0);
    let length = duration.map(|duration| duration.nanoseconds);
    length
        .filter(|ns| ns % SECOND_NS == 0)
        .ok_or(OptionError::Offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCRIPT: &str =
        "x = 1 // é\noption task = {\n  name: \"a\",\n  every: 90m,\n  retry: 2,\n}\ny  =  2";

    #[test]
    fn option_is_read_wherever_it_stands() {
        let option = TaskOption::parse(SCRIPT).unwrap();
        assert_eq!(option.schedule, TaskSchedule::Every("90m".into()));
        assert_eq!((&*option.name, option.offset_ns), ("a", 0));
        let script = r#"option task = {name: "a", cron: "@daily", start: -3m, offset: -90m5s}"#;
        let offset_ns = TaskOption::parse(script).unwrap().offset_ns;
        assert_eq!(format_offset(offset_ns), "-1h30m5s");
    }

    #[test]
    fn invalid_option_is_refused_with_its_cause() {
        for (record, cause) in [
            ("1", "no task options"),
            ("{every: 1h}", "needs a name"),
            (r#"{name: "a"}"#, "either every or cron"),
            (r#"{name: "a", every: 1h, cron: "@daily"}"#, "not both"),
            (r#"{name: "a", cron: 1}"#, "string literal"),
            (r#"{name: "a", every: 1h, offset: 1mo}"#, "offset must"),
        ] {
            let error = TaskOption::parse(&format!("option task = {record}")).unwrap_err();
            assert!(error.to_string().contains(cause), "{record}: {error}");
        }
    }

    #[test]
    fn patch_changes_only_the_record_and_only_if_a_value_differs() {
        let mut patch = OptionPatch {
            name: Some("a".into()),
            every: Some("90m".into()),
            ..OptionPatch::default()
        };
        assert_eq!(patch.apply(SCRIPT).unwrap(), SCRIPT);
        (patch.every, patch.cron) = (None, Some("@daily".into()));
        patch.offset = Some("5m".into());
        let record = r#"{name: "a", cron: "@daily", retry: 2, offset: 5m}"#;
        let expected = format!("x = 1 // é\noption task = {record}\ny  =  2");
        assert_eq!(patch.apply(SCRIPT).unwrap(), expected);
    }

    #[test]
    fn patch_keeps_the_members_of_the_script() {
        let record = |name| {
            format!(
                r#"option task = {{name: "{name}", every: 1h, "look back": (1 + 2) * 3, "or": -3m}}"#
            )
        };
        let patch = OptionPatch {
            name: Some("b".into()),
            ..OptionPatch::default()
        };
        assert_eq!(patch.apply(&record("a")).unwrap(), record("b"));
    }

    #[test]
    fn text_of_a_patch_never_becomes_code() {
        let text = Some("1h\"} ${x}\\ z = {a: 1".to_string());
        let patch = |name, every, offset| OptionPatch {
            name,
            every,
            cron: None,
            offset,
        };
        let renamed = patch(text.clone(), None, None).apply(SCRIPT).unwrap();
        assert_eq!(Some(TaskOption::parse(&renamed).unwrap().name), text);
        assert!(patch(None, text.clone(), None).apply(SCRIPT).is_err());
        assert!(patch(None, None, text).apply(SCRIPT).is_err());
    }
}
