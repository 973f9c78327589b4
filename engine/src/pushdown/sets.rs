//! Learns the values of the sets in a plan.
//!
//! A plan names a set by a hash of its values. ClickHouse makes sets from the lists after `IN` and from chains of `=`
//! or `!=`. This module collects candidates from the query's text and has each of them explained, to learn its hash. A wrong
//! candidate does no harm, because its hash appears nowhere.

use std::collections::{BTreeMap, BTreeSet};

use sql_syntax::{Token, TokenKind, tokenize};

use super::Planner;
use super::constant::parse_string;
use super::value::Value;
use crate::statement::is_name;

const CANDIDATES_MAX: usize = 32;

/// A condition on `tag`, with the values that satisfy it.
type Candidates = BTreeMap<String, BTreeSet<String>>;

/// The values of the sets that `query` may have, by name.
pub(super) fn identify(planner: &Planner<'_>, query: &str) -> BTreeMap<String, BTreeSet<String>> {
    let tokens: Vec<_> = tokenize(query).collect();
    let reader = LiteralReader {
        query,
        tokens: &tokens,
        parameters: planner.parameters,
    };
    let candidates = (reader.lists().into_iter())
        .chain(reader.chains(false))
        .chain(reader.chains(true));
    let (conditions, values): (Vec<_>, Vec<_>) = candidates.take(CANDIDATES_MAX).unzip();
    if conditions.is_empty() {
        return BTreeMap::new();
    }
    let probe = format!(
        "SELECT {} FROM (SELECT toLowCardinality(materialize('')) AS tag)",
        conditions.join(", ")
    );
    let results = planner
        .explain(&probe)
        .and_then(|plan| plan.result_values());
    let results = results.filter(|results| results.len() == values.len());
    let named = results.into_iter().flatten().zip(values);
    named
        .filter_map(|(result, values)| match result {
            Value::Membership(name) => Some((name, values)),
            _ => None,
        })
        .collect()
}

struct LiteralReader<'a> {
    query: &'a str,
    tokens: &'a [Token<'a>],
    parameters: &'a BTreeMap<String, String>,
}

impl LiteralReader<'_> {
    fn lists(&self) -> Candidates {
        let keywords = (0..self.tokens.len()).filter(|&index| self.tokens[index].is_keyword("in"));
        keywords
            .filter_map(|keyword| {
                let (values, end) = self.list(keyword + 1)?;
                Some((format!("tag IN {}", self.text(keyword + 1, end)), values))
            })
            .collect()
    }

    /// For each name, the runs of `name = 'a' OR name = 'b'`, and all its comparisons together. With `is_negated`, the
    /// same for `name != 'a' AND name != 'b'`.
    fn chains(&self, is_negated: bool) -> Candidates {
        let other_operator = if is_negated { "or" } else { "and" };
        let mut chains: BTreeMap<_, Vec<(&str, String)>> = BTreeMap::new();
        let mut run = 1;
        for (index, token) in self.tokens.iter().enumerate() {
            let ends_run = [other_operator, "select", "where", "on"]
                .iter()
                .any(|word| token.is_keyword(word));
            run += usize::from(ends_run);
            let comparison = if is_negated {
                self.inequality(index)
            } else {
                self.equality(index)
            };
            if let Some((name, text, value)) = comparison {
                for run in [0, run] {
                    chains
                        .entry((name.value(), run))
                        .or_default()
                        .push((text, value.clone()));
                }
            }
        }
        let chains = chains.into_values().filter(|chain| chain.len() > 1);
        chains
            .map(|chain| {
                let texts: Vec<_> = chain.iter().map(|(text, _)| *text).collect();
                let condition = if is_negated {
                    format!("tag IN ({})", texts.join(", "))
                } else {
                    format!("tag = {}", texts.join(" OR tag = "))
                };
                (
                    condition,
                    chain.into_iter().map(|(_, value)| value).collect(),
                )
            })
            .collect()
    }

    /// The name, and the text and value of the string, on the two sides of an `=` at `index`.
    fn equality(&self, index: usize) -> Option<(&Token<'_>, &str, String)> {
        let left = self.tokens.get(index.checked_sub(1)?)?;
        if !self.tokens[index].is_symbol('=') {
            return None;
        }
        if is_name(left) {
            let (value, end) = self.string(index + 1)?;
            return Some((left, self.text(index + 1, end), value));
        }
        let right = self.tokens.get(index + 1).filter(|token| is_name(token))?;
        Some((right, left.text, parse_string(left.text)?))
    }

    /// The same for `name != 'a'`, whose name is at `index`.
    fn inequality(&self, index: usize) -> Option<(&Token<'_>, &str, String)> {
        let [name, first, second] = self.tokens.get(index..index + 3)? else {
            return None;
        };
        if !is_name(name) || !matches!((first.text, second.text), ("!", "=") | ("<", ">")) {
            return None;
        }
        let (value, end) = self.string(index + 3)?;
        Some((name, self.text(index + 3, end), value))
    }

    /// Reads a string, an array parameter, or a list of these in brackets. Returns the index after it.
    fn list(&self, start: usize) -> Option<(BTreeSet<String>, usize)> {
        let first = self.tokens.get(start)?;
        if !first.is_symbol('(') && !first.is_symbol('[') {
            return self.element(start);
        }
        let mut values = BTreeSet::new();
        let mut index = start;
        loop {
            let (element, end) = self.element(index + 1)?;
            values.extend(element);
            index = end;
            match self.tokens.get(index)?.text {
                "," => {}
                ")" | "]" => return Some((values, index + 1)),
                _ => return None,
            }
        }
    }

    fn element(&self, start: usize) -> Option<(BTreeSet<String>, usize)> {
        if let Some((value, end)) = self.string(start) {
            return Some((BTreeSet::from([value]), end));
        }
        let (array, end) = self.parameter(start, &["Array", "(", "String", ")"])?;
        let elements = tokenize(array).filter(|token| token.kind != TokenKind::Symbol);
        Some((
            elements
                .map(|token| parse_string(token.text))
                .collect::<Option<_>>()?,
            end,
        ))
    }

    fn string(&self, start: usize) -> Option<(String, usize)> {
        match self.parameter(start, &["String"]) {
            Some((value, end)) => Some((value.to_owned(), end)),
            None => Some((parse_string(self.tokens.get(start)?.text)?, start + 1)),
        }
    }

    /// The value of `{name:TYPE}`, unless it has escapes.
    fn parameter(&self, start: usize, data_type: &[&str]) -> Option<(&str, usize)> {
        let end = start + data_type.len() + 4;
        let texts: Vec<_> = self
            .tokens
            .get(start..end)?
            .iter()
            .map(|token| token.text)
            .collect();
        let ["{", name, ":", found_type @ .., "}"] = texts.as_slice() else {
            return None;
        };
        let value = self.parameters.get(*name)?;
        (found_type == data_type && !value.contains(['\\', '\t', '\n'])).then_some((value, end))
    }

    fn text(&self, start: usize, end: usize) -> &str {
        &self.query[self.tokens[start].offset..self.tokens[end - 1].span().end]
    }
}
