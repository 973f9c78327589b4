//! The outer structure of a statement: its end and its `FORMAT` clause.

use std::fmt;

use crate::token::{Token, TokenKind, tokenize};

/// A name follows these keywords, so `format` after one of them is not the start of a clause.
const KEYWORDS_BEFORE_NAME: [&str; 17] = [
    "and", "as", "between", "by", "distinct", "else", "from", "having", "join", "like", "not",
    "on", "or", "qualify", "select", "then", "where",
];

/// These keywords can end a statement after a name, as in `ORDER BY a * format DESC`.
const KEYWORDS_AFTER_NAME: [&str; 4] = ["asc", "desc", "end", "final"];

/// A position in a statement. Both numbers start at 1, and columns count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub line: usize,
    pub column: usize,
}

impl Position {
    /// The position of a byte offset, which may lie past the end of `text`.
    #[must_use]
    pub fn at_offset(text: &str, offset: usize) -> Self {
        let before = &text[..text.floor_char_boundary(offset)];
        let last_line = before.rsplit('\n').next().unwrap_or_default();
        Self {
            line: before.matches('\n').count() + 1,
            column: last_line.chars().count() + 1,
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxError {
    #[error("the statement is empty")]
    Empty,
    #[error("the quote or comment at {0} is not closed")]
    Unterminated(Position),
    #[error("a second statement begins at {0}; send one statement per request")]
    SeveralStatements(Position),
}

/// One statement, split around its `FORMAT` clause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatementParts<'a> {
    /// A prefix of the text, so that offsets in it are those that the user sees. It ends with a token, never with a
    /// comment or a semicolon.
    pub body: &'a str,
    /// The name in the `FORMAT` clause.
    pub format: Option<&'a str>,
    /// The `SETTINGS` clause that follows `FORMAT`, with its keyword, or the empty string.
    pub trailing_settings: &'a str,
}

impl<'a> StatementParts<'a> {
    /// # Errors
    /// Unless `text` is exactly one statement.
    pub fn split(text: &'a str) -> Result<Self, SyntaxError> {
        let tokens = statement_tokens(text)?;
        let end = tokens.last().ok_or(SyntaxError::Empty)?.span().end;
        let Some(clause) = find_format_clause(&tokens) else {
            return Ok(Self {
                body: &text[..end],
                format: None,
                trailing_settings: "",
            });
        };
        let settings = tokens.get(clause + 2);
        Ok(Self {
            body: &text[..tokens[clause - 1].span().end],
            format: Some(tokens[clause + 1].text),
            trailing_settings: settings.map_or("", |keyword| &text[keyword.offset..end]),
        })
    }
}

/// The tokens before the first semicolon, after which there may only be more semicolons.
fn statement_tokens(text: &str) -> Result<Vec<Token<'_>>, SyntaxError> {
    let mut tokens = Vec::new();
    let mut has_ended = false;
    for token in tokenize(text) {
        let position = || Position::at_offset(text, token.offset);
        if token.is_symbol(';') {
            has_ended = true;
        } else if has_ended {
            return Err(SyntaxError::SeveralStatements(position()));
        } else if token.kind == TokenKind::Unterminated {
            return Err(SyntaxError::Unterminated(position()));
        } else {
            tokens.push(token);
        }
    }
    Ok(tokens)
}

/// The index of the keyword `FORMAT`, which is never the first token.
fn find_format_clause(tokens: &[Token<'_>]) -> Option<usize> {
    let is_any = |token: &Token<'_>, keywords: &[&str]| {
        keywords.iter().any(|keyword| token.is_keyword(keyword))
    };
    let mut depth = 0_isize;
    for (index, window) in tokens.windows(3).enumerate() {
        let [previous, keyword, name] = window else {
            continue;
        };
        depth += isize::from(previous.is_symbol('(')) - isize::from(previous.is_symbol(')'));
        let expects_name = match previous.kind {
            TokenKind::Symbol => !")]}*".contains(previous.text),
            _ => is_any(previous, &KEYWORDS_BEFORE_NAME),
        };
        let is_clause = depth == 0
            && keyword.is_keyword("format")
            && !expects_name
            && name.kind == TokenKind::Word
            && !is_any(name, &KEYWORDS_AFTER_NAME)
            && tokens
                .get(index + 3)
                .is_none_or(|next| next.is_keyword("settings"));
        if is_clause {
            return Some(index + 1);
        }
    }
    None
}

/// Returns the statement with `?` for each literal or list of literals, without comments, and with each run of
/// whitespace reduced to one space. Statements that differ only in their values give the same text.
#[must_use]
pub fn normalize(text: &str) -> String {
    let mut normalized = String::new();
    let mut end = 0;
    for token in tokenize(text).take_while(|token| !token.is_symbol(';')) {
        let is_literal = matches!(
            token.kind,
            TokenKind::String | TokenKind::Number | TokenKind::Unterminated
        );
        if is_literal && normalized.ends_with("?,") {
            normalized.pop();
        } else {
            if token.offset > end && !normalized.is_empty() {
                normalized.push(' ');
            }
            normalized.push_str(if is_literal { "?" } else { token.text });
        }
        end = token.span().end;
    }
    normalized
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parts(text: &str) -> (&str, Option<&str>, &str) {
        let parts = StatementParts::split(text).expect("one statement");
        (parts.body, parts.format, parts.trailing_settings)
    }

    #[test]
    fn format_clause_semicolon_and_last_comment_are_split_off() {
        assert_eq!(parts(" SELECT ';' ; -- done"), (" SELECT ';'", None, ""));
        assert_eq!(
            parts("SELECT f(1)\n FORMAT Native;"),
            ("SELECT f(1)", Some("Native"), "")
        );
        assert_eq!(
            parts("SELECT 1 format CSV SETTINGS a = 1"),
            ("SELECT 1", Some("CSV"), "SETTINGS a = 1")
        );
    }

    #[test]
    fn column_or_table_named_format_is_not_a_clause() {
        for text in [
            "SELECT 1 FROM t ORDER BY format DESC",
            "SELECT v FROM format f",
            "SELECT a, format f",
        ] {
            assert_eq!(parts(text), (text, None, ""));
        }
    }

    #[test]
    fn errors_name_their_position() {
        let error = |text| {
            StatementParts::split(text)
                .expect_err("invalid")
                .to_string()
        };
        assert!(error("SELECT 'é';\n  DROP x").contains("begins at line 2, column 3"));
        assert!(error("SELECT 'é', 'a").contains("at line 1, column 13"));
        assert_eq!(error(" ; -- nothing"), "the statement is empty");
    }

    #[test]
    fn statements_that_differ_in_values_normalize_to_the_same_text() {
        let expected = "SELECT v FROM m WHERE h IN (?) AND v > ?";
        assert_eq!(
            normalize("SELECT v\n FROM m WHERE h IN ('a', 'b') AND v > 1.5;"),
            expected
        );
        assert_eq!(
            normalize("SELECT v /* x */ FROM m WHERE h IN ('c') AND v > 2"),
            expected
        );
    }

    proptest! {
        #[test]
        fn body_of_any_statement_is_a_prefix(text in "(SELECT|FORMAT|SETTINGS|CSV| |[();'*é]|--|\n){0,12}") {
            if let Ok(parts) = StatementParts::split(&text) {
                prop_assert!(text.starts_with(parts.body) && !parts.body.is_empty());
            }
        }
    }
}
