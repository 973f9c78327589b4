//! Runs an `ASOF JOIN` without an equality, which ClickHouse's hash join refuses.
//!
//! A merge join needs no equality and can spill to disk, but its setting applies to all joins of the statement. If that
//! setting also allows hash joins, a merge join silently drops the conditions that compare its sides with anything but
//! `=`. So an `ASOF JOIN` beside other joins gets a constant key instead, which leaves those joins as they are. Only
//! if the hash join cannot run it even then, and no condition can be lost, do all joins become merge joins.

use super::edits::Edits;
use super::operands::{conjuncts, operator_at};
use super::outline::{Clause, Outline, Span};
use crate::settings::{MERGE_JOIN_FIRST, MERGE_JOIN_ONLY};

/// The keywords that may stand before `JOIN`.
#[rustfmt::skip]
const MODIFIERS: [&str; 15] = [
    "global", "natural", "asof", "any", "all", "semi", "anti", "inner", "left", "right", "full", "outer", "cross", "paste",
    "array",
];

/// A way to run a statement in which a hash join has refused an `ASOF JOIN`.
#[derive(Debug, PartialEq, Eq)]
pub enum AsofRemedy {
    /// Run this text, in which each `ASOF JOIN` has an equality.
    ConstantKeys(String),
    /// Run the same text with these algorithms for joins.
    Algorithms(&'static str),
}

/// The remedies in the order in which to try them. `body` is the statement without a closing semicolon.
#[must_use]
pub fn asof_remedies(body: &str) -> Vec<AsofRemedy> {
    let outline = &Outline::new(body);
    let joins: Vec<_> = outline
        .selects
        .iter()
        .filter_map(|select| select.clause(Clause::From))
        .flat_map(|from| find_joins(outline, from))
        .collect();
    let keys = add_constant_keys(outline, &joins).map(AsofRemedy::ConstantKeys);

    if joins.iter().any(|join| join.may_lose_condition(outline)) {
        return vec![keys.unwrap_or(AsofRemedy::Algorithms(MERGE_JOIN_ONLY))];
    }
    keys.filter(|_| joins.len() > 1)
        .into_iter()
        .chain([AsofRemedy::Algorithms(MERGE_JOIN_FIRST)])
        .collect()
}

struct Join {
    is_asof: bool,
    /// What follows `ON`.
    condition: Option<Span>,
    /// Whether `USING` lists more than one column.
    has_several_columns: bool,
}

impl Join {
    /// `span` reaches from the join's first keyword, or its comma, to the next join.
    fn parse(outline: &Outline<'_>, span: Span) -> Self {
        let after = |keyword: &str| {
            let index = outline
                .level(span.clone())
                .find(|&index| outline.is_keyword(index, keyword) && !outline.is_operand(index))?;
            Some(index + 1..span.end)
        };
        let columns = after("using").and_then(|list| outline.elements(list));

        Self {
            is_asof: after("asof").is_some(),
            condition: after("on"),
            has_several_columns: columns.is_some_and(|columns| columns.len() > 1),
        }
    }

    /// Returns false only if the condition certainly has nothing but the keys of a merge join.
    fn may_lose_condition(&self, outline: &Outline<'_>) -> bool {
        let Some(mut condition) = self.condition.clone() else {
            return false;
        };
        if self.is_asof {
            return condition.any(|index| outline.is_keyword(index, "and"));
        }

        let terms = conjuncts(outline, condition);
        terms.is_empty() || !terms.into_iter().all(|term| is_key(outline, term))
    }
}

/// Returns true for `a.x = b.y`. A name without its table may be the alias of any expression.
fn is_key(outline: &Outline<'_>, term: Span) -> bool {
    let is_qualified_column = |span: Span| {
        outline.without_brackets(span.clone()).len() > 1 && outline.column(span).is_some()
    };

    outline
        .level(term.clone())
        .find(|&index| outline.is_symbol(index, '='))
        .is_some_and(|equals| {
            is_qualified_column(term.start..equals) && is_qualified_column(equals + 1..term.end)
        })
}

/// The joins of one `FROM` clause, including those that are written as commas. An `ARRAY JOIN` has no algorithm.
fn find_joins(outline: &Outline<'_>, from: Span) -> Vec<Join> {
    let is_modifier =
        |index: &usize| outline.is_any_keyword(*index, &MODIFIERS) && !outline.is_operand(*index);
    let separators: Vec<Span> = outline
        .level(from.clone())
        .filter(|&index| {
            outline.is_symbol(index, ',')
                || (outline.is_keyword(index, "join") && !outline.is_operand(index))
        })
        .map(|last| {
            let first = (from.start..last).rev().take_while(is_modifier).last();
            first.unwrap_or(last)..last + 1
        })
        .collect();

    let ends = separators
        .iter()
        .skip(1)
        .map(|next| next.start)
        .chain([from.end]);
    separators
        .iter()
        .zip(ends)
        .filter(|(separator, _)| !outline.is_keyword(separator.end - 2, "array"))
        .map(|(separator, end)| Join::parse(outline, separator.start..end))
        .collect()
}

/// Returns `None` if an `ASOF JOIN` that may need a key has no place for one, as with `USING (time)`.
///
/// Tokens do not tell whether an equality compares the two sides, so every `ON` of an `ASOF JOIN` gets a key. It comes
/// last, because the planner carries conditions only across the keys before the first computed one.
fn add_constant_keys(outline: &Outline<'_>, joins: &[Join]) -> Option<String> {
    let mut edits = Edits::default();
    for join in joins {
        if !join.is_asof || join.has_several_columns {
            continue;
        }

        let condition = join.condition.clone()?;
        let keys: String = conjuncts(outline, condition.clone())
            .into_iter()
            .filter_map(|term| constant_key(outline, term))
            .collect();
        if keys.is_empty() {
            return None;
        }
        edits.wrap(condition, "", &keys);
    }

    (!edits.is_empty()).then(|| edits.apply(outline, outline.all()))
}

/// For `a >= b`, a further condition that is always true, and that ClickHouse takes for an equality of the two sides.
fn constant_key(outline: &Outline<'_>, term: Span) -> Option<String> {
    if outline.is_keyword(term.start, "not") {
        return None;
    }

    let (operator, _) = outline
        .level(term.clone())
        .filter_map(|index| operator_at(outline, index))
        .find(|(_, symbols)| matches!(symbols.as_str(), "<" | "<=" | ">" | ">="))?;

    let left = Edits::default().apply(outline, term.start..operator.start);
    let right = Edits::default().apply(outline, operator.end..term.end);
    Some(format!(" AND ignore({left}) = ignore({right})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asof_join_that_is_the_only_join_gets_the_algorithm_that_can_spill() {
        for text in [
            "SELECT * FROM a ASOF LEFT JOIN b ON a.time - INTERVAL 1 HOUR >= b.time",
            "SELECT left, asof FROM a ASOF JOIN (SELECT x, y FROM b) USING (time) ARRAY JOIN x",
        ] {
            let expected = [AsofRemedy::Algorithms(MERGE_JOIN_FIRST)];
            assert_eq!(asof_remedies(text), expected, "{text}");
        }
    }
}
