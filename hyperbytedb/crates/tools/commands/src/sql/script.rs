//! Splits lines of input into statements.

use sql_syntax::{Token, TokenKind, tokenize};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Send this statement to the node.
    Run(String),
    /// Change the database.
    Use(String),
    Exit,
}

impl Action {
    /// Recognizes the statements that the command itself handles. They need no semicolon.
    fn parse_builtin(text: &str) -> Option<Self> {
        let tokens: Vec<Token<'_>> = tokenize(text).take(3).collect();
        match tokens.as_slice() {
            [word] if word.is_keyword("exit") || word.is_keyword("quit") => Some(Self::Exit),
            [word, name]
                if word.is_keyword("use")
                    && matches!(name.kind, TokenKind::Word | TokenKind::QuotedIdentifier) =>
            {
                Some(Self::Use(name.value().into_owned()))
            }
            _ => None,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct ScriptStep {
    pub(super) action: Action,
    /// The line of the input on which the statement begins, from 1.
    pub(super) line: usize,
}

/// Holds the input that does not yet form a whole statement.
#[derive(Debug, Default)]
pub(super) struct ScriptBuffer {
    pending: String,
    /// The number of line breaks in the input before `pending`.
    lines_before: usize,
}

impl ScriptBuffer {
    /// Returns true if a statement has begun but not ended.
    pub(super) fn is_in_statement(&self) -> bool {
        tokenize(&self.pending).next().is_some()
    }

    /// Adds a line without its line break, and returns the statements that it completes.
    pub(super) fn push_line(&mut self, line: &str) -> Vec<ScriptStep> {
        self.pending.push_str(line);
        self.pending.push('\n');
        let mut steps = Vec::new();
        // The check avoids tokenizing a long statement again for each of its lines.
        if line.contains(';') {
            while let Some(offset) = find_semicolon(&self.pending) {
                steps.extend(self.take_step(offset));
                self.pending.remove(0);
            }
        }
        if Action::parse_builtin(&self.pending).is_some() {
            steps.extend(self.finish());
        }
        steps
    }

    /// Returns the last statement, which needs no semicolon.
    pub(super) fn finish(&mut self) -> Option<ScriptStep> {
        self.take_step(self.pending.len())
    }

    /// Removes the text before `end`, and returns its statement unless it has only whitespace and comments.
    fn take_step(&mut self, end: usize) -> Option<ScriptStep> {
        let text: String = self.pending.drain(..end).collect();
        let first_line = self.lines_before + 1;
        self.lines_before += text.matches('\n').count();
        let start = tokenize(&text).next()?.offset;
        let (skipped, statement) = text.split_at(start);
        let run = || Action::Run(statement.trim_end().to_string());
        Some(ScriptStep {
            action: Action::parse_builtin(statement).unwrap_or_else(run),
            line: first_line + skipped.matches('\n').count(),
        })
    }
}

fn find_semicolon(text: &str) -> Option<usize> {
    let semicolon = tokenize(text).find(|token| token.is_symbol(';'));
    semicolon.map(|token| token.offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(script: &str) -> Vec<(usize, Action)> {
        let mut buffer = ScriptBuffer::default();
        let lines = script.lines();
        let mut steps: Vec<ScriptStep> = lines.flat_map(|line| buffer.push_line(line)).collect();
        steps.extend(buffer.finish());
        let steps = steps.into_iter();
        steps.map(|step| (step.line, step.action)).collect()
    }

    fn run(statement: &str) -> Action {
        Action::Run(statement.to_string())
    }

    #[test]
    fn semicolon_in_quotes_or_comment_does_not_end_a_statement() {
        assert_eq!(
            split("-- a;\nSELECT ';\n;' /* ; */, 1;; SELECT 2;\n\nSELECT 'open;"),
            [
                (2, run("SELECT ';\n;' /* ; */, 1")),
                (3, run("SELECT 2")),
                (5, run("SELECT 'open;"))
            ]
        );
    }

    #[test]
    fn use_and_exit_need_no_semicolon_but_must_begin_a_statement() {
        assert_eq!(
            split("use \"a/b\"\nSELECT 1 AS\nexit\n; USE d; QUIT\n-- end"),
            [
                (1, Action::Use("a/b".to_string())),
                (2, run("SELECT 1 AS\nexit")),
                (4, Action::Use("d".to_string())),
                (4, Action::Exit)
            ]
        );
    }

    #[test]
    fn comment_after_a_statement_does_not_begin_another() {
        let mut buffer = ScriptBuffer::default();
        assert_eq!(buffer.push_line("SELECT 1; -- done").len(), 1);
        assert!(!buffer.is_in_statement());
        assert!(buffer.push_line("SELECT").is_empty());
        assert!(buffer.is_in_statement());
    }
}
