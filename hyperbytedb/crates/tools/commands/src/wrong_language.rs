//! Guesses the language of a text that InfluxQL's parser has refused, to name the command that runs it.
//!
//! The console has the same rules, and the tests of both read `console/tests/wrong-language.json`.

use sql_syntax::{Token, TokenKind, tokenize};

const FLUX_HINT: &str = "This looks like Flux, which `hyperbytedb query --flux` runs.";
const SQL_HINT: &str = "This looks like SQL, which `hyperbytedb sql` runs.";

/// In SQL, these follow a value. InfluxQL has none of them there.
const SQL_OPERATORS: &[&str] = &[
    "BETWEEN", "HAVING", "ILIKE", "IN", "IS", "JOIN", "LIKE", "NOT", "OVER", "UNION", "WHEN",
];
/// A name follows these, and that may be a word of SQL.
const BEFORE_NAME: &[&str] = &["AND", "AS", "BY", "FROM", "INTO", "OR", "SELECT", "WHERE"];

/// A sentence for the user, if `text` has failed with `message` because it is Flux or SQL.
pub(crate) fn language_hint(text: &str, message: &str) -> Option<&'static str> {
    if !message.contains("error parsing query: ") {
        return None;
    }

    // SQL's tokens have the comments and quotes of all three languages.
    let tokens: Vec<Token<'_>> = tokenize(text).collect();
    if is_flux(&tokens) {
        Some(FLUX_HINT)
    } else if is_sql(&tokens, message) {
        Some(SQL_HINT)
    } else {
        None
    }
}

fn is_one_of(token: &Token<'_>, keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| token.is_keyword(keyword))
}

fn adjacent<'a>(tokens: &'a [Token<'a>]) -> impl Iterator<Item = (&'a Token<'a>, &'a Token<'a>)> {
    tokens.iter().zip(tokens.iter().skip(1))
}

fn is_flux(tokens: &[Token<'_>]) -> bool {
    let [first, second, ..] = tokens else {
        return false;
    };

    let has_pipe =
        adjacent(tokens).any(|(left, right)| left.is_symbol('|') && right.is_symbol('>'));
    let begins_with_name =
        first.kind == TokenKind::Word && !is_one_of(first, &["SELECT", "EXPLAIN"]);
    let calls_or_assigns = begins_with_name && (second.is_symbol('(') || second.is_symbol('='));
    has_pipe || calls_or_assigns || is_one_of(first, &["IMPORT", "OPTION"])
}

fn is_sql(tokens: &[Token<'_>], message: &str) -> bool {
    let [first, second, ..] = tokens else {
        return false;
    };

    if first.is_keyword("SELECT") {
        return message.contains("only ORDER BY time")
            || adjacent(tokens).any(|(previous, token)| is_sql_pair(previous, token));
    }

    let shows_tables = first.is_keyword("SHOW") && second.is_keyword("TABLES");
    shows_tables || is_one_of(first, &["WITH", "DESCRIBE"])
}

fn is_sql_pair(previous: &Token<'_>, token: &Token<'_>) -> bool {
    if previous.is_keyword("INTERVAL") {
        return matches!(token.kind, TokenKind::Number | TokenKind::String);
    }

    let ends_value = if previous.kind == TokenKind::Symbol {
        previous.is_symbol(')')
    } else {
        !is_one_of(previous, BEFORE_NAME)
    };
    ends_value && is_one_of(token, SQL_OPERATORS)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn flux_and_sql_get_a_hint_and_faulty_influxql_gets_none() {
        let cases = include_str!("../../../../../console/tests/wrong-language.json");
        let cases: Vec<Value> = serde_json::from_str(cases).unwrap();
        assert!(!cases.is_empty());

        for case in cases {
            let text = case["text"].as_str().unwrap();
            let message = case["error"].as_str().unwrap();
            let expected = match case["language"].as_str() {
                Some("flux") => Some(FLUX_HINT),
                Some(_) => Some(SQL_HINT),
                None => None,
            };
            assert_eq!(language_hint(text, message), expected, "{text}");
        }
    }
}
