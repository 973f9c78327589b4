//! What a join does with the rows of its sides.

use serde_json::Value as Json;

use crate::pushdown::step::{column_names, join_keys, text};

/// What a join does with the rows of one side.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Role {
    /// Whether a row has no effect unless the other side has one with the same keys.
    pub needs_match: bool,
    /// Whether each row of the join has the values of a row of this side, and depends on no other row of it.
    pub is_passed_on: bool,
}

/// The roles of the left and the right side.
pub(super) fn roles(join: &Json) -> [Role; 2] {
    let role = |needs_match, is_passed_on| Role {
        needs_match,
        is_passed_on,
    };
    let matched = role(true, true);
    let kept = role(false, true);
    let looked_up = role(true, false);

    match (text(join, "Type"), text(join, "Strictness")) {
        ("INNER", "ALL") => [matched, matched],
        ("CROSS" | "COMMA", _) => [kept, kept],
        ("LEFT", "ALL" | "ANTI" | "ASOF") => [kept, looked_up],
        ("RIGHT", "ALL" | "ANTI") => [looked_up, kept],
        ("LEFT", "SEMI") | ("INNER", "ASOF") => [matched, looked_up],
        ("RIGHT", "SEMI") => [looked_up, matched],
        // Which rows an `ANY` join chooses depends on their order.
        _ => [Role::default(); 2],
    }
}

/// The names of the pairs of a left and a right column that must be equal.
pub(super) fn equal_keys<'p>(
    join: &Json,
    [left, right]: [&'p Json; 2],
) -> Option<Vec<(&'p str, &'p str)>> {
    let (left_keys, right_keys) = join_keys(join)?;
    let left_keys = split_names(left_keys, left)?;
    let right_keys = split_names(right_keys, right)?;
    if left_keys.len() != right_keys.len() {
        return None;
    }

    let mut pairs: Vec<_> = left_keys.into_iter().zip(right_keys).collect();
    if text(join, "Strictness") == "ASOF" {
        // The last pair is the inequality.
        pairs.pop();
    }
    Some(pairs)
}

/// Splits a list of columns of a step. Their names may contain commas, so it returns `None` unless only one way is possible.
fn split_names<'p>(mut list: &str, step: &'p Json) -> Option<Vec<&'p str>> {
    let mut names = Vec::new();
    while !list.is_empty() {
        let mut readings = column_names(step).filter_map(|name| match list.strip_prefix(name)? {
            "" => Some((name, "")),
            rest => Some((name, rest.strip_prefix(", ")?)),
        });
        let (Some((name, rest)), None) = (readings.next(), readings.next()) else {
            return None;
        };

        names.push(name);
        list = rest;
    }
    Some(names)
}
