//! Line editing and history for interactive prompts.

use std::fs;
use std::path::{Path, PathBuf};

use client::output::warn;
use client::user_directories::state_directory;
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
        let directory = state_directory();
        let mut editor = Self {
            editor: DefaultEditor::with_config(config.build())?,
            history_path: directory.map(|directory| directory.join(history_name)),
        };
        editor.access_history(|editor, path| {
            if let Some(directory) = path.parent() {
                fs::create_dir_all(directory)?;
            }
            if path.try_exists()? {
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
