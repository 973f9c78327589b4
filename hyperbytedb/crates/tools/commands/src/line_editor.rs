//! Line editing and history for interactive prompts.

use std::env::var_os;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use client::output::warn;
use rustyline::error::ReadlineError;
use rustyline::{Config, DefaultEditor};

const MAX_HISTORY_ENTRIES: usize = 1000;

/// What the user did at a prompt.
pub(crate) enum PromptInput {
    Line(String),
    /// Ctrl-C.
    Discarded,
    /// Ctrl-D.
    End,
}

pub(crate) struct LineEditor {
    editor: DefaultEditor,
    history_path: Option<PathBuf>,
}

impl LineEditor {
    /// Loads the history from the file `history_name` in the user's state directory.
    pub(crate) fn open(history_name: &str) -> Result<Self, ReadlineError> {
        let config = Config::builder().max_history_size(MAX_HISTORY_ENTRIES)?;
        let directory = state_directory(var_os("XDG_STATE_HOME"), var_os("HOME"));
        let mut editor = Self {
            editor: DefaultEditor::with_config(config.build())?,
            history_path: directory.map(|directory| directory.join(history_name)),
        };
        editor.access_history(|editor, path| {
            if let Some(directory) = path.parent() {
                fs::create_dir_all(directory)?;
            }
            if path.exists() {
                editor.load_history(path)?;
            }
            Ok(())
        });
        Ok(editor)
    }

    pub(crate) fn read(&mut self, prompt: &str) -> Result<PromptInput, ReadlineError> {
        match self.editor.readline(prompt) {
            Ok(line) => Ok(PromptInput::Line(line)),
            Err(ReadlineError::Interrupted) => Ok(PromptInput::Discarded),
            Err(ReadlineError::Eof) => Ok(PromptInput::End),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn add_to_history(&mut self, entry: &str) -> Result<(), ReadlineError> {
        self.editor.add_history_entry(entry)?;
        // Rustyline gives the file mode 0600, and locks it against other prompts.
        self.access_history(|editor, path| editor.append_history(path));
        Ok(())
    }

    /// The entries of the history, oldest first.
    pub(crate) fn history(&self) -> impl Iterator<Item = &String> {
        self.editor.history().iter()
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
fn state_directory(state_home: Option<OsString>, home: Option<OsString>) -> Option<PathBuf> {
    let absolute =
        |value: Option<OsString>| value.map(PathBuf::from).filter(|path| path.is_absolute());
    let default = absolute(home).map(|home| home.join(".local/state"));
    Some(absolute(state_home).or(default)?.join("hyperbytedb"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_in_the_state_directory_or_else_below_home() {
        let path =
            |state_home: &str| state_directory(Some(state_home.into()), Some("/home/a".into()));
        assert_eq!(path("/s"), Some("/s/hyperbytedb".into()));
        assert_eq!(path(""), Some("/home/a/.local/state/hyperbytedb".into()));
        assert_eq!(state_directory(None, None), None);
    }
}
