//! The interactive prompt and its history.

use std::env::var_os;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use client::output::{escape_line, print, warn};
use rustyline::error::ReadlineError;
use rustyline::{Config, DefaultEditor};

use super::SqlCommandError;
use super::script::{Action, ScriptBuffer, ScriptStep};
use super::session::SqlSession;

const MAX_HISTORY_ENTRIES: usize = 1000;

/// Runs statements until the user leaves. A statement that fails does not end the prompt.
pub(super) fn run(session: &mut SqlSession<'_>) -> Result<(), SqlCommandError> {
    let mut reader = PromptReader::new()?;
    print(
        "End a statement with a semicolon. USE changes the database, and exit or Ctrl-D leaves.\n",
    );
    while let Some(steps) = reader.read_steps(session.database().unwrap_or("sql"))? {
        for step in steps {
            let outcome = match &step.action {
                Action::Exit => return Ok(()),
                Action::Use(database) => session.use_database(database),
                Action::Run(statement) => session.print_result(statement),
            };
            if let Err(error) = outcome {
                warn(&error.to_string());
                break;
            }
        }
    }
    Ok(())
}

struct PromptReader {
    editor: DefaultEditor,
    history_path: Option<PathBuf>,
}

impl PromptReader {
    fn new() -> Result<Self, ReadlineError> {
        let config = Config::builder().max_history_size(MAX_HISTORY_ENTRIES)?;
        let mut reader = Self {
            editor: DefaultEditor::with_config(config.build())?,
            history_path: history_path(var_os("XDG_STATE_HOME"), var_os("HOME")),
        };
        reader.access_history(|editor, path| {
            if let Some(directory) = path.parent() {
                fs::create_dir_all(directory)?;
            }
            if path.exists() {
                editor.load_history(path)?;
            }
            Ok(())
        });
        Ok(reader)
    }

    /// Reads lines until no statement is left open. Returns no steps after Ctrl-C, and `None` after Ctrl-D.
    fn read_steps(&mut self, label: &str) -> Result<Option<Vec<ScriptStep>>, ReadlineError> {
        let mut prompt = format!("{}> ", escape_line(label));
        let width = prompt.chars().count();
        let mut buffer = ScriptBuffer::default();
        let mut lines: Vec<String> = Vec::new();
        let mut steps: Vec<ScriptStep> = Vec::new();
        loop {
            let line = match self.editor.readline(prompt.as_str()) {
                Ok(line) => line,
                Err(ReadlineError::Interrupted) => return Ok(Some(Vec::new())),
                Err(ReadlineError::Eof) => return Ok(None),
                Err(error) => return Err(error),
            };
            steps.extend(buffer.push_line(&line));
            lines.push(line);
            if !buffer.is_in_statement() {
                break;
            }
            prompt = " ".repeat(width.saturating_sub(3)) + "-> ";
        }
        if steps.iter().any(|step| step.action != Action::Exit) {
            self.editor.add_history_entry(lines.join("\n"))?;
            // Rustyline gives the file mode 0600, and locks it against other prompts.
            self.access_history(|editor, path| editor.append_history(path));
        }
        Ok(Some(steps))
    }

    /// After a failure, the history is kept only in memory.
    fn access_history(
        &mut self,
        access: impl FnOnce(&mut DefaultEditor, &Path) -> Result<(), ReadlineError>,
    ) {
        let Some(path) = &self.history_path else {
            return;
        };
        if let Err(error) = access(&mut self.editor, path.as_path()) {
            let path = path.display();
            warn(&format!("the history will not be saved: {path}: {error}"));
            self.history_path = None;
        }
    }
}

/// Follows the XDG Base Directory Specification, which says to ignore relative paths.
fn history_path(state_home: Option<OsString>, home: Option<OsString>) -> Option<PathBuf> {
    let absolute =
        |value: Option<OsString>| value.map(PathBuf::from).filter(|path| path.is_absolute());
    let default = absolute(home).map(|home| home.join(".local/state"));
    let directory = absolute(state_home).or(default)?;
    Some(directory.join("hyperbytedb/sql_history"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_in_the_state_directory_or_else_below_home() {
        let path = |state_home: &str| history_path(Some(state_home.into()), Some("/home/a".into()));
        assert_eq!(path("/s"), Some("/s/hyperbytedb/sql_history".into()));
        let default = "/home/a/.local/state/hyperbytedb/sql_history";
        assert_eq!(path(""), Some(default.into()));
        assert_eq!(history_path(None, None), None);
    }
}
