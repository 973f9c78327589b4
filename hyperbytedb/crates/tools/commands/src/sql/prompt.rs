//! The interactive prompt.

use client::output::{escape_line, print, warn};
use rustyline::error::ReadlineError;

use super::SqlCommandError;
use super::script::{Action, ScriptBuffer, ScriptStep};
use super::session::SqlSession;
use crate::line_editor::{LineEditor, PromptInput};

/// Runs statements until the user leaves. A statement that fails does not end the prompt.
pub(super) fn run(session: &mut SqlSession<'_>) -> Result<(), SqlCommandError> {
    let mut editor = LineEditor::open("sql_history")?;
    print(
        "End a statement with a semicolon. USE changes the database, and exit or Ctrl-D leaves.\n",
    );
    while let Some(steps) = read_steps(&mut editor, session.database().unwrap_or("sql"))? {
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

/// Reads lines until no statement is left open. Returns no steps after Ctrl-C, and `None` after Ctrl-D.
fn read_steps(
    editor: &mut LineEditor,
    label: &str,
) -> Result<Option<Vec<ScriptStep>>, ReadlineError> {
    let mut prompt = format!("{}> ", escape_line(label));
    let width = prompt.chars().count();
    let mut buffer = ScriptBuffer::default();
    let mut lines: Vec<String> = Vec::new();
    let mut steps: Vec<ScriptStep> = Vec::new();
    loop {
        let line = match editor.read(&prompt)? {
            PromptInput::Line(line) => line,
            PromptInput::Discarded => return Ok(Some(Vec::new())),
            PromptInput::End => return Ok(None),
        };
        steps.extend(buffer.push_line(&line));
        lines.push(line);
        if !buffer.is_in_statement() {
            break;
        }
        prompt = " ".repeat(width.saturating_sub(3)) + "-> ";
    }
    if steps.iter().any(|step| step.action != Action::Exit) {
        editor.add_to_history(&lines.join("\n"))?;
    }
    Ok(Some(steps))
}
