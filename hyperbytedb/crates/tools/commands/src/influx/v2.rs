//! The commands of the `influx` of InfluxDB 2.x. They only call routes, and print what scripts for that program expect.

mod accounts;
mod apply;
mod backup;
mod buckets;
mod call;
mod command;
mod configs;
mod dashboards;
mod export;
mod help;
mod members;
mod output;
mod points;
mod restore;
mod secrets;
mod streams;
mod task_runs;
mod tasks;
mod template_task;
mod write;

use std::process::ExitCode;

use client::output::{CommandError, EXIT_MISCONFIGURED, print, warn};

use self::call::Call;
use self::command::{Command, HELP, ORG, Word};
use crate::go_flags::{FlagError, GoFlags};

type Result<T = ()> = std::result::Result<T, CommandError>;

const COMMANDS: &[&[Command]] = &[
    call::COMMANDS,
    configs::COMMANDS,
    write::COMMANDS,
    points::COMMANDS,
    buckets::COMMANDS,
    accounts::COMMANDS,
    members::COMMANDS,
    tasks::COMMANDS,
    task_runs::COMMANDS,
    secrets::COMMANDS,
    streams::COMMANDS,
    apply::COMMANDS,
    dashboards::COMMANDS,
    export::COMMANDS,
    backup::COMMANDS,
    restore::COMMANDS,
];

/// Commands of InfluxData's program that we lack.
struct RefusedCommand {
    words: &'static [Word],
    /// The reason, or the alternative.
    advice: &'static str,
}

const REFUSED_COMMANDS: &[RefusedCommand] = &[
    RefusedCommand {
        words: &[ORG, &["create", "update", "delete"]],
        advice: "a node has one organization, which `hyperbytedb influx setup` names",
    },
    RefusedCommand {
        words: &[&["user"], &["update"]],
        advice: "a user cannot be renamed; create another one",
    },
    RefusedCommand {
        words: &[&["stacks", "template"]],
        advice: "`hyperbytedb influx apply` installs a template without a stack; see docs/reference/dashboards.md",
    },
    RefusedCommand {
        words: &[&["telegrafs"]],
        advice: "give Telegraf its configuration as a file; see docs/reference/from-influxdb-2.md",
    },
    RefusedCommand {
        words: &[&["server-config"]],
        advice: "use `hyperbytedb influxd config`",
    },
    RefusedCommand {
        words: &[&["bucket-schema", "completion", "scripts"]],
        advice: "the node has no such feature; see docs/reference/from-influxdb-2.md",
    },
];

/// What the words of a command line select.
struct Selection {
    /// The commands that begin with the words.
    commands: Vec<&'static Command>,
    word_count: usize,
    /// The rest of the command line.
    arguments: Vec<String>,
    has_help_word: bool,
}

impl Selection {
    /// Takes as many words as name a command. As in InfluxData's program, the flags of a command may stand before its
    /// subcommand, so `write --bucket b dryrun` is a dry run.
    fn new(arguments: &[String]) -> Self {
        let mut selection = Self {
            commands: COMMANDS.iter().copied().flatten().collect(),
            word_count: 0,
            arguments: arguments.to_vec(),
            has_help_word: false,
        };
        while selection.take_word() {}
        selection
    }

    /// The command that has no further words.
    fn command(&self) -> Option<&'static Command> {
        let mut commands = self.commands.iter().copied();
        commands.find(|command| command.words.len() == self.word_count)
    }

    /// Returns false if the next operand is no word of a command.
    fn take_word(&mut self) -> bool {
        let mut subcommands = self.commands.clone();
        subcommands.retain(|command| command.words.len() > self.word_count);
        let index = match self.command() {
            Some(command) => command.first_operand_index(&self.arguments),
            None => 0,
        };
        if subcommands.is_empty() {
            return false;
        }
        let Some(word) = self.arguments.get(index) else {
            return false;
        };

        if HELP.contains(&word.as_str()) {
            self.has_help_word = true;
        } else {
            subcommands.retain(|command| command.words[self.word_count].contains(&word.as_str()));
            if subcommands.is_empty() {
                return false;
            }
            self.commands = subcommands;
            self.word_count += 1;
        }
        self.arguments.remove(index);
        true
    }

    fn print_help(&self) -> ExitCode {
        print(&help::describe(self.command(), &self.commands));
        ExitCode::SUCCESS
    }
}

/// Runs the command that follows the flags of 1.x, which init scripts put first. Returns `None` if 2.x has no such command.
pub(super) fn run(outer: &GoFlags, version: &str) -> Option<ExitCode> {
    // After `-password`, the word may be the rest of an unquoted password, which must not be printed.
    if outer.is_set("password") {
        return None;
    }
    let selection = Selection::new(&outer.operands);
    if selection.has_help_word {
        return Some(selection.print_help());
    }
    let Some(command) = selection.command() else {
        return refuse(&selection, &outer.operands);
    };

    let outcome = match command.parse(&selection.arguments) {
        Ok(flags) => (command.run)(&Call::new(command, flags, outer, version)),
        Err(FlagError::Help) => return Some(selection.print_help()),
        Err(error) => Err(error.into()),
    };
    // Docker reserves the status 2 of a health check, and InfluxData's program has only 1.
    Some(outcome.map_or_else(
        |error| {
            warn(&format!("Error: {}", error.to_string().trim_end()));
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    ))
}

fn refuse(selection: &Selection, operands: &[String]) -> Option<ExitCode> {
    let refused = REFUSED_COMMANDS.iter().find(|refused| {
        let mut pairs = refused.words.iter().zip(operands);
        refused.words.len() <= operands.len()
            && pairs.all(|(word, operand)| word.contains(&operand.as_str()))
    });
    let advice = match refused {
        Some(refused) => refused.advice,
        None if selection.word_count > 0 => "`hyperbytedb influx help` lists those that it has",
        None => return None,
    };
    if operands.iter().any(|word| word == "-h" || word == "--help") {
        return Some(selection.print_help());
    }

    let words = operands.iter().take(selection.word_count.max(1) + 1);
    let words = words.take_while(|word| !word.starts_with('-'));
    let words: Vec<&str> = words.map(String::as_str).collect();
    warn(&format!(
        "Error: `influx {}` is not among the commands of InfluxDB 2.x's client that this program has: {advice}",
        words.join(" "),
    ));
    Some(ExitCode::from(EXIT_MISCONFIGURED))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn select(line: &str) -> (String, String) {
        let arguments: Vec<String> = line.split(' ').map(str::to_string).collect();
        let selection = Selection::new(&arguments);
        let mut name = selection.command().map(Command::name).unwrap_or_default();
        if selection.has_help_word {
            name.push('?');
        }
        (name, selection.arguments.join(" "))
    }

    #[test]
    fn subcommand_after_flags_is_a_command_and_a_value_of_a_flag_is_not() {
        for (line, name, arguments) in [
            ("write dryrun -b b", "write dryrun", "-b b"),
            (
                "write -b b --skipRowOnError dryrun -f x",
                "write dryrun",
                "-b b --skipRowOnError -f x",
            ),
            ("write -b dryrun -f help", "write", "-b dryrun -f help"),
            ("write -b b help", "write?", "-b b"),
            ("write h", "write?", ""),
            ("help bucket ls", "bucket list?", ""),
            ("config --json ls", "config list", "--json"),
            ("config rm list help", "config rm", "list help"),
            ("config -", "config", "-"),
            ("backup help", "backup", "help"),
            ("v1 authorization find", "v1 auth list", ""),
            ("organization members ls", "org members list", ""),
        ] {
            assert_eq!(
                select(line),
                (name.to_string(), arguments.to_string()),
                "{line}"
            );
        }
    }

    #[test]
    fn every_command_is_found_by_its_name_and_describes_each_flag_once() {
        for command in COMMANDS.iter().copied().flatten() {
            let name = command.name();
            assert_eq!(select(&name).0, name);

            let text = help::describe(Some(command), &[command]);
            let mut names = BTreeSet::new();
            for flag in command.all_flags() {
                assert!(
                    text.contains(&format!("--{}", flag.name)),
                    "{name}: {}",
                    flag.name
                );
                assert!(
                    text.contains(flag.help) && !flag.help.is_empty(),
                    "{name}: {}",
                    flag.name
                );
                for spelling in flag.aliases.iter().chain([&flag.name]) {
                    assert!(names.insert(spelling), "{name}: {spelling}");
                }
            }
        }
    }
}
