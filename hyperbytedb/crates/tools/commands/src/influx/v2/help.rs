//! The text of `influx help` and of `--help`.

use super::command::{Command, Flag, FlagValue};

/// The help of a command, if there is one, and a list of the others among `commands`.
pub(super) fn describe(command: Option<&Command>, commands: &[&Command]) -> String {
    let mut sections = Vec::new();
    if let Some(command) = command {
        let operands = command.operands.unwrap_or_default();
        let usage = format!("Usage: influx {} [FLAGS] {operands}", command.name());
        sections.push(format!("{}\n\n{}\n", usage.trim_end(), command.help));
        sections.extend(format_section("Flags", command.flags.iter().map(flag_row)));
        sections.extend(format_section(
            "Flags of all commands",
            command.common_flags().map(flag_row),
        ));
    }

    let word_count = command.map_or(0, |command| command.words.len());
    let others = commands
        .iter()
        .filter(|other| other.words.len() > word_count);
    let rows = others.map(|other| (format!("influx {}", other.name()), other.help.to_string()));
    sections.extend(format_section("Commands, each with its own --help", rows));
    sections.join("\n")
}

fn flag_row(flag: &Flag) -> (String, String) {
    let names = [&flag.name].into_iter().chain(flag.aliases);
    let names = names.map(|name| match name.len() {
        1 => format!("-{name}"),
        _ => format!("--{name}"),
    });
    let names = names.collect::<Vec<_>>().join(", ");
    let help = match flag.variable {
        Some(variable) => format!("{} [{variable}]", flag.help),
        None => flag.help.to_string(),
    };

    match flag.value {
        FlagValue::Absent => (names, help),
        FlagValue::Required(placeholder) => (format!("{names} {placeholder}"), help),
        FlagValue::Refused => (names, format!("not supported: {help}")),
    }
}

/// A title above two aligned columns; `None` if there are no rows.
fn format_section(title: &str, rows: impl Iterator<Item = (String, String)>) -> Option<String> {
    let rows: Vec<(String, String)> = rows.collect();
    let width = rows.iter().map(|(left, _)| left.len()).max()?;

    let mut section = format!("{title}:\n");
    for (left, right) in rows {
        section.push_str(&format!("  {left:width$}  {right}\n"));
    }
    Some(section)
}
