//! Recognizes a listing that can only show the tables of some databases, such as
//! `SELECT name FROM system.columns WHERE database = 'db' AND table = 'cpu'`.
//!
//! The statement must be one `SELECT` from one listing, and the condition must be a term of a plain chain of `AND`.

use std::collections::{BTreeMap, BTreeSet};

use sql_syntax::{Token, TokenKind, tokenize};

const DATABASE_COLUMNS: [&str; 3] = ["database", "table_schema", "table_catalog"];
const TABLE_COLUMNS: [&str; 2] = ["table", "table_name"];
/// With one of these, an `AND` may be part of something else, or not hold for all rows.
const OTHER_OPERATORS: [&str; 6] = ["or", "between", "case", "?", "as", "qualify"];
const AFTER_CONDITION: [&str; 5] = ["group", "order", "limit", "settings", "format"];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct ListingFilter {
    pub databases: BTreeSet<String>,
    /// Whether it shows only tables whose names are written in the statement or its parameters.
    pub names_tables: bool,
}

struct Statement<'a> {
    tokens: Vec<Token<'a>>,
    parameters: &'a BTreeMap<String, String>,
}

impl ListingFilter {
    pub fn new(text: &str, parameters: &BTreeMap<String, String>) -> Option<Self> {
        let statement = Statement {
            tokens: tokenize(text).collect(),
            parameters,
        };
        let (listing, condition) = statement.listing_and_condition()?;
        let terms = terms(condition)?;
        let values = |columns: &[&str]| {
            terms
                .iter()
                .find_map(|term| statement.values(term, columns))
        };
        let by_name = || {
            if is_any(listing, &["tables"]) {
                values(&["name"])
            } else {
                None
            }
        };
        Some(Self {
            databases: values(&DATABASE_COLUMNS)?,
            names_tables: values(&TABLE_COLUMNS).or_else(by_name).is_some(),
        })
    }
}

impl<'a> Statement<'a> {
    /// The name of the listing, and the tokens after `WHERE`.
    fn listing_and_condition(&self) -> Option<(&Token<'a>, &[Token<'a>])> {
        let count = |keyword: &str| self.tokens.iter().filter(|t| t.is_keyword(keyword)).count();
        if !self.tokens.first()?.is_keyword("select") || count("select") > 1 || count("from") > 1 {
            return None;
        }
        let from = self.tokens.iter().position(|t| t.is_keyword("from"))?;
        let keyword = self.tokens.iter().position(|t| t.is_keyword("where"))?;
        let (listing, alias) = match self.tokens.get(from + 1..keyword)? {
            [schema, dot, listing, alias @ ..]
                if is_any(schema, &["system", "information_schema"]) && dot.is_symbol('.') =>
            {
                (listing, alias)
            }
            _ => return None,
        };
        let is_alone = matches!(alias, [] | [_]) || alias.len() == 2 && alias[0].is_keyword("as");
        (is_alone && is_any(listing, &["columns", "tables", "views"]))
            .then(|| (listing, &self.tokens[keyword + 1..]))
    }

    /// The values in `column = value` or `column IN (values)`.
    fn values(&self, term: &[Token<'_>], columns: &[&str]) -> Option<BTreeSet<String>> {
        let term = match term {
            [_, dot, rest @ ..] if dot.is_symbol('.') => rest,
            _ => term,
        };
        let [column, operator, rest @ ..] = term else {
            return None;
        };
        if !is_any(column, columns) || self.may_be_alias(&column.value()) {
            return None;
        }
        let list = match rest {
            _ if operator.is_symbol('=') => return Some([self.value(rest)?].into()),
            [open, list @ .., close] if open.is_symbol('(') && close.is_symbol(')') => list,
            _ => return None,
        };
        if !operator.is_keyword("in") {
            return None;
        }
        let values = list.split(|token| token.is_symbol(','));
        values.map(|value| self.value(value)).collect()
    }

    fn value(&self, tokens: &[Token<'_>]) -> Option<String> {
        let texts: Vec<_> = tokens.iter().map(|token| token.text).collect();
        match (tokens, texts.as_slice()) {
            ([string], _) if string.kind == TokenKind::String => Some(string.value().into_owned()),
            (_, ["{", name, ":", "String", "}"]) => {
                let value = self.parameters.get(*name)?;
                (!value.contains('\\')).then(|| value.clone())
            }
            _ => None,
        }
    }

    /// Returns true if the name stands anywhere but at the start of an operand. An alias would hide the column.
    fn may_be_alias(&self, name: &str) -> bool {
        self.tokens.windows(2).any(|pair| {
            let starts_operand = match pair[0].kind {
                TokenKind::Symbol => !matches!(pair[0].text, ")" | "]" | "}" | "*"),
                _ => ["select", "distinct", "where", "and", "by"]
                    .iter()
                    .any(|keyword| pair[0].is_keyword(keyword)),
            };
            pair[1].kind != TokenKind::String && pair[1].value() == name && !starts_operand
        })
    }
}

/// The parts between the `AND`s of a condition, which is followed by the rest of the statement.
fn terms<'t, 'a>(tokens: &'t [Token<'a>]) -> Option<Vec<&'t [Token<'a>]>> {
    let mut terms = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    let mut end = tokens.len();
    for (index, token) in tokens.iter().enumerate() {
        depth += i32::from(matches!(token.text, "(" | "[" | "{"));
        depth -= i32::from(matches!(token.text, ")" | "]" | "}"));
        let is_among = |words: &[&str]| words.iter().any(|w| token.text.eq_ignore_ascii_case(w));
        if depth != 0 {
            continue;
        }
        // This also looks behind the condition, in case one of the keywords there is a name.
        if is_among(&OTHER_OPERATORS) {
            return None;
        }
        if is_among(&AFTER_CONDITION) || token.is_symbol(';') {
            end = end.min(index);
        } else if token.is_keyword("and") && index < end {
            terms.push(&tokens[start..index]);
            start = index + 1;
        }
    }
    terms.push(&tokens[start..end]);
    Some(terms)
}

fn is_any(token: &Token<'_>, names: &[&str]) -> bool {
    matches!(token.kind, TokenKind::Word | TokenKind::QuotedIdentifier)
        && names
            .iter()
            .any(|name| token.value().eq_ignore_ascii_case(name))
}
