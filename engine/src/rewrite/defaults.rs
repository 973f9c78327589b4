//! The corrections that are settings of ClickHouse.

use super::casts::Cast;
use super::corrections::{Correction, Corrections, Rule};
use super::outline::{Clause, Outline, Select};
use crate::error::has_asof_join;
use crate::settings::{
    CAST_KEEPS_NULL, CLICKHOUSE_DEFAULTS, MOVE_IF_INTO_AGGREGATE, NULL_FOR_EMPTY,
    NULL_KEYS_OF_TOTALS, REPEATS_LAZILY, USE_SUBCOLUMNS, WIDE_ROUNDED_TIMES,
};
use crate::statement::{Assignment, Statement};

/// The settings that the statement gets besides its own.
#[must_use]
pub fn implied_settings(
    statement: &Statement<'_>,
    dropped: &Corrections,
    has_distant_points: bool,
) -> Vec<Assignment> {
    let mut implied = Vec::new();
    if statement.is_standard {
        let outline = Outline::new(statement.body);
        let is_dropped = |rule: Rule| dropped.iter().any(|correction| correction.rule == rule);
        if may_aggregate_no_rows(&outline) && allows_null_for_empty(&outline, dropped) {
            implied.push((NULL_FOR_EMPTY, "1"));
        }
        if has_distant_points {
            implied.push((WIDE_ROUNDED_TIMES, "1"));
        }
        if is_dropped(Rule::NullKeysOfTotals) {
            implied.push((NULL_KEYS_OF_TOTALS, "0"));
        }
        if is_dropped(Rule::NullableCast) {
            implied.push((CAST_KEEPS_NULL, "0"));
        }
        if outline.all().any(|index| outline.is_keyword(index, "over")) {
            implied.push((USE_SUBCOLUMNS, "0"));
        }
        if (outline.all()).any(|index| Cast::at(&outline, index).is_some()) {
            implied.push((MOVE_IF_INTO_AGGREGATE, "0"));
        }
    } else {
        implied.extend(CLICKHOUSE_DEFAULTS);
    }
    if has_asof_join(statement.body) {
        implied.push((REPEATS_LAZILY, "0"));
    }

    let is_set = |name: &str| {
        statement
            .settings
            .iter()
            .any(|setting| setting.name == name)
    };
    (implied.iter().filter(|(name, _)| !is_set(name)))
        .map(|(name, value)| Assignment::new(name, value))
        .collect()
}

/// The corrections that settings make in the whole statement.
pub(super) fn corrections(outline: &Outline<'_>) -> impl Iterator<Item = Correction> {
    let has_totals =
        (outline.all()).any(|index| outline.is_any_keyword(index, &["rollup", "cube", "grouping"]));
    let rules = [
        may_aggregate_no_rows(outline).then_some(Rule::NullForEmpty),
        has_totals.then_some(Rule::NullKeysOfTotals),
    ];
    rules.into_iter().flatten().map(Correction::of_statement)
}

/// A group of a plain `GROUP BY` always has rows. There, [`NULL_FOR_EMPTY`] would only slow the aggregates down.
pub(super) fn may_aggregate_no_rows(outline: &Outline<'_>) -> bool {
    const KEYWORDS: [&str; 8] = [
        "over", "filter", "rollup", "cube", "grouping", "totals", "apply", "fill",
    ];
    let selects_rows = |index: usize| {
        outline.is_any_keyword(index, &KEYWORDS)
            || (outline.function(index)).is_some_and(|name| name.ends_with("if"))
    };
    let has_one_group = |select: &Select| {
        let has_keys = select.clause(Clause::GroupBy).is_some_and(|keys| {
            !outline.is_keyword(keys.start, "all") && !outline.is_symbol(keys.start, '(')
        });
        let clauses = select.clauses(&[Clause::With, Clause::Select, Clause::Having]);
        let mut tokens = clauses.flat_map(|span| outline.own_tokens(span));
        !has_keys
            && tokens.any(|index| outline.is_operand(index) && outline.function(index).is_some())
    };
    outline.all().any(selects_rows) || outline.selects.iter().any(has_one_group)
}

/// Returns false if [`NULL_FOR_EMPTY`] would cause an error. [`super::empty_groups`] then corrects each aggregate by itself.
pub(super) fn allows_null_for_empty(outline: &Outline<'_>, dropped: &Corrections) -> bool {
    // ClickHouse cannot combine the setting with this combinator.
    let conflicts =
        |index: usize| (outline.function(index)).is_some_and(|name| name.contains("simplestate"));
    let is_dropped = |correction: &Correction| {
        matches!(
            correction.rule,
            Rule::NullForEmpty | Rule::NullableAggregate
        )
    };
    !outline.all().any(conflicts) && !dropped.iter().any(is_dropped)
}
