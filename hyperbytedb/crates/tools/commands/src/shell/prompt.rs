//! The interactive prompt. Each line is one command, and needs no semicolon.

use influxql::parse_query;

use super::{Shell, ShellCommand, ShellError, write_stdout};
use crate::line_editor::{LineEditor, PromptInput};
use crate::password::read_password;

/// Runs commands until the user leaves. A command that fails does not end the prompt.
pub(crate) fn run_prompt(mut shell: Shell) -> Result<(), ShellError> {
    shell.is_interactive = true;
    let mut editor = LineEditor::open("influxql_history")?;
    write_stdout(&format!(
        "Connected to {} version {}\nEnter an InfluxQL query, or help.\n",
        shell.connection.redacted_url().trim_end_matches('/'),
        shell.server_version
    ))?;
    loop {
        let line = match editor.read("> ")? {
            PromptInput::Line(line) if !line.trim().is_empty() => line,
            PromptInput::Line(_) | PromptInput::Discarded => continue,
            PromptInput::End => return Ok(()),
        };
        let command = ShellCommand::parse(&line);
        if matches!(command, Ok(ShellCommand::Exit)) {
            return Ok(());
        }
        if is_safe_to_keep(&line) {
            editor.add_to_history(&line)?;
        }
        if let Err(error) = command.and_then(|command| execute(&mut shell, &mut editor, command)) {
            shell.print_error(&error);
        }
    }
}

fn execute(
    shell: &mut Shell,
    editor: &mut LineEditor,
    command: ShellCommand<'_>,
) -> Result<(), ShellError> {
    match command {
        ShellCommand::History => {
            for entry in editor.history() {
                write_stdout(&format!("{entry}\n"))?;
            }
            Ok(())
        }
        ShellCommand::AskLogin => {
            if let PromptInput::Line(user) = editor.read("username: ")? {
                shell.log_in(user.trim(), &read_password()?);
            }
            Ok(())
        }
        command => shell.execute(command),
    }
}

/// A line that does not parse may be a mistyped statement with a password, or the rest of one.
fn is_safe_to_keep(line: &str) -> bool {
    let is_valid = match ShellCommand::parse(line) {
        Ok(ShellCommand::Query(text)) => parse_query(text).is_ok(),
        command => command.is_ok(),
    };
    is_valid && !may_contain_password(line)
}

/// Looks for words, because a password may also be in a comment, an address or a command of the shell.
fn may_contain_password(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    let words = line.split(|character: char| !character.is_alphanumeric() && character != '_');
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let has_address = words.contains(&"connect") || line.contains("://");
    words.contains(&"password")
        || words.contains(&"auth")
        || words.starts_with(&["create", "user"])
        || has_address && line.contains(['@', '?'])
}
