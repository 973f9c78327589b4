//! Reads the strings of `VALUES` lists from the text, since a plan does not show them.

use std::collections::BTreeSet;

use sql_syntax::{Token, TokenKind, tokenize};

use crate::pushdown::constant::parse_string;
use crate::statement::{is_any_keyword, is_name};

/// A plan describes the rows of these table functions and subqueries just as those of a list. A parameter of the type
/// `Identifier` could name any of them.
const LOOK_ALIKES: [&str; 6] = [
    "format",
    "explain",
    "viewexplain",
    "describe",
    "show",
    "identifier",
];

/// The strings in all of a query's lists. Returns `None` unless each list has the form `(VALUES (…), …)`, with only
/// literals, and nothing else can pass for a list.
pub(super) fn listed_strings(query: &str) -> Option<BTreeSet<String>> {
    let tokens: Vec<_> = tokenize(query).collect();
    let mut strings = BTreeSet::new();
    for (index, token) in tokens.iter().enumerate() {
        let name = token.value().to_ascii_lowercase();
        let is_short_describe = name == "desc" && tokens[..index].last()?.is_symbol('(');
        if is_name(token) && (is_short_describe || LOOK_ALIKES.contains(&name.as_str())) {
            return None;
        }

        // ClickHouse turns a list into a call of `SQLStandardValues`, which a user may write too.
        if is_name(token) && matches!(name.as_str(), "values" | "sqlstandardvalues") {
            if !tokens[..index].last()?.is_symbol('(') || !tokens.get(index + 1)?.is_symbol('(') {
                return None;
            }
            strings.extend(read_list(&tokens[index + 1..])?);
        }
    }
    (!strings.is_empty()).then_some(strings)
}

/// Reads up to the bracket that closes the list.
fn read_list(tokens: &[Token<'_>]) -> Option<Vec<String>> {
    // ClickHouse may take a lone first string for the types of the columns, and convert other literals to strings.
    let may_convert = tokens
        .iter()
        .find(|token| !token.is_symbol('(') && token.kind != TokenKind::String)?
        .is_symbol(')');

    let mut strings = Vec::new();
    let mut depth = 0;
    for token in tokens {
        let is_other_literal = token.kind == TokenKind::Number
            || token.is_symbol('-')
            || is_any_keyword(token, &["null", "true", "false"]);
        match token.text {
            ")" if depth == 0 => return Some(strings),
            ")" => depth -= 1,
            "(" if depth == 0 => depth += 1,
            "," => {}
            _ if is_other_literal && !may_convert => {}
            literal => strings.push(parse_string(literal)?),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_gives_its_strings_only_if_it_can_have_no_others() {
        for (source, expected) in [
            (
                "(VALUES ('a', -1), (NULL, 2)), (VALUES ('b'))",
                Some(vec!["a", "b"]),
            ),
            ("(VALUES ('a', 1), (lower('B'), 2))", None),
            ("(VALUES ('a', 1), ('b' || 'c', 2))", None),
            ("(VALUES ('a', 1), ({p:String}, 2))", None),
            ("(VALUES ('c1 String'), (1))", None),
            ("(VALUES ('a')), SQLStandardValues(lower('B'))", None),
            ("(VALUES ('a')), values('c1 String', 1)", None),
            ("(VALUES ('a')), format(CSV, 'b')", None),
            ("(VALUES ('a')), (EXPLAIN SELECT 1)", None),
        ] {
            let strings = listed_strings(&format!("SELECT * FROM {source}"));
            let expected = expected.map(|list| list.into_iter().map(String::from).collect());
            assert_eq!(strings, expected, "{source}");
        }
    }
}
