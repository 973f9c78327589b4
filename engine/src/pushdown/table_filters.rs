//! Reads the setting `additional_table_filters`, in which Grafana sends its ad hoc filters.
//!
//! A plan shows these conditions like any other. The planner still needs their text, to look for the clock, volatile
//! functions and the values of sets.

use sql_syntax::{Token, TokenKind, tokenize};

use crate::settings::TABLE_FILTERS;
use crate::statement::{Statement, is_name};

/// The text of all conditions, or `None` if they cannot be told or may read a table.
#[must_use]
pub fn table_filters(statement: &Statement<'_>) -> Option<String> {
    if (statement.nested_settings.iter()).any(|setting| setting.name == TABLE_FILTERS) {
        return None;
    }
    let mut conditions = String::new();
    for setting in (statement.settings.iter()).filter(|setting| setting.name == TABLE_FILTERS) {
        let value: Vec<_> = tokenize(&setting.sql).skip(2).collect();
        let map = match value.as_slice() {
            [string] => string.value(),
            _ => setting.sql[value.first()?.offset..].into(),
        };
        let parts = tokenize(&map).filter(|token| token.kind != TokenKind::Symbol);
        for (index, part) in parts.enumerate() {
            if part.kind != TokenKind::String {
                return None;
            }
            // Names of tables and conditions alternate.
            if index % 2 == 1 {
                conditions.extend([&*part.value(), "\n"]);
            }
        }
    }
    let tokens: Vec<_> = tokenize(&conditions).collect();
    let reads_table = (0..tokens.len()).any(|index| may_read_table(&tokens[index..]));
    (!reads_table).then_some(conditions)
}

/// Returns true if the tokens begin a subquery or a placeholder, or an `IN` with anything but a list of literals.
fn may_read_table(tokens: &[Token<'_>]) -> bool {
    let [first, rest @ ..] = tokens else {
        return false;
    };
    if first.is_keyword("select") || first.is_symbol('{') {
        return true;
    }
    let opens = |token: &Token<'_>| token.is_symbol('(') || token.is_symbol('[');
    let has_bracket = rest.first().is_some_and(opens);
    let name = first.value().to_ascii_lowercase();
    // Such as `notIn(host, hosts)`.
    let is_function =
        is_name(first) && has_bracket && (name.ends_with("in") || name.ends_with("ignoreset"));
    let mut list = (rest.iter().skip(1)).take_while(|token| !matches!(token.text, ")" | "]"));
    (first.is_keyword("in") || is_function)
        && (!has_bracket || list.any(|token| is_name(token) || opens(token)))
}

#[cfg(test)]
mod tests {
    use sql_protocol::Run;
    use sql_syntax::quote_string;

    use super::*;

    #[test]
    fn conditions_are_known_unless_they_may_read_a_table() {
        for (condition, is_known) in [
            ("cpu = 'select' AND domain IN ('a', 'b')", true),
            ("host IN (SELECT host FROM mem)", false),
            ("host IN hosts", false),
            ("host NOT IN ((db.hosts))", false),
            ("notIn('a', hosts)", false),
        ] {
            let map = format!("{{'db.cpu': {}}}", quote_string(condition));
            for value in [quote_string(&map), map] {
                let run = Run {
                    text: format!("SELECT 1 SETTINGS {TABLE_FILTERS} = {value}"),
                    format: "CSV".into(),
                    ..Run::default()
                };
                assert_eq!(
                    table_filters(&Statement::parse(&run).unwrap()),
                    is_known.then(|| format!("{condition}\n")),
                    "{value}"
                );
            }
        }
    }
}
