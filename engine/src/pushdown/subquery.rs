//! Keeps scalar subqueries from running inside `EXPLAIN`.
//!
//! ClickHouse runs a scalar subquery while it plans, and folds the result into the plan. The subquery's own scans then
//! do not show, and its result may be another one when the statement runs: `any`, a `LIMIT` and a sum of floats all
//! depend on the order of rows. So each is planned by itself, innermost first, and replaced in the text that gets
//! explained. The replacement is an opaque value of the same type, unless the subquery gives a time that is the same on
//! every run, such as `max(time)`. Then it is run, and the replacement is its result. The statement runs it again, on the
//! same points. An opaque value carries the number of its subquery, so that `dependencies` can tell where it comes from.
//!
//! A subquery that is missed here, or cannot be planned by itself, stays in place. If it then reads a table during
//! planning, planning fails and the statement reads everything.

use std::ops::Range;

use sql_syntax::{Token, quote_string, tokenize};

use super::constant::base_type;
use super::plan::Plan;
use super::rows::RowSet;
use super::{ClockUse, Planner, ScanPlan};
use crate::schema::FIRST_TEMPORARY_ID;
use crate::statement::{is_any_keyword, is_name};

const SUBQUERIES_MAX: usize = 32;
/// The argument of `rand` in an opaque value. The number of its subquery may follow.
const OPAQUE_SEED: &str = "opaque";
/// The numbers of newest rows among which to look for one that passes a filter which the node cannot apply.
const PROBE_ROWS: [u32; 4] = [64, 2048, 65_536, 1 << 20];

/// A query in brackets after one of these is a table or a set.
const BEFORE_TABLE: [&str; 11] = [
    "any",
    "some",
    "from",
    "join",
    "in",
    "as",
    "materialized",
    "union",
    "all",
    "except",
    "intersect",
];

/// Returns the query without its scalar subqueries, and the scans of those. `None` means that it cannot be planned.
pub(super) fn hide_scalars(
    planner: &Planner<'_>,
    query: &str,
    narrows: bool,
) -> Option<(String, ScanPlan)> {
    let mut query = query.to_owned();
    let mut scans = ScanPlan::default();
    let mut skipped = 0;
    let mut planned_texts = Vec::new();
    for _ in 0..SUBQUERIES_MAX {
        let tokens: Vec<_> = tokenize(&query).collect();
        let Some(scalar) = scalars(&tokens).into_iter().nth(skipped) else {
            return Some((query, scans));
        };
        if planner.has_nested_settings || has_uncertain_scope(planner, &tokens) {
            return None;
        }
        let alone = format!(
            "{}SELECT * FROM {}",
            with_clause(&query, &tokens),
            &query[scalar.query.clone()]
        );
        let plan = planner.explain(&alone);
        skipped += usize::from(plan.is_none());
        let Some(plan) = plan else {
            continue;
        };
        let mut subquery_scans = planner.scans(&plan, &alone, narrows)?;

        // Equal subqueries must stay equal, or one in `GROUP BY` would no longer be the one that is selected.
        planned_texts.push(query[scalar.query.clone()].to_owned());
        let number = planned_texts
            .iter()
            .position(|text| *text == query[scalar.query.clone()]);

        let replacement = if scalar.is_exists {
            opaque("1", None)
        } else {
            let time =
                narrows.then(|| repeatable_time(planner, &plan, &alone, &mut subquery_scans));
            time.flatten()
                .unwrap_or_else(|| opaque_value(&plan, number))
        };
        scans.merge(subquery_scans);
        query.replace_range(scalar.start..scalar.query.end, &format!(" {replacement} "));
    }
    None
}

struct Scalar {
    /// The offset of the bracket, or of `EXISTS` before it.
    start: usize,
    /// The query with its brackets.
    query: Range<usize>,
    is_exists: bool,
}

/// The subqueries that have a `FROM` and seem to be values, in the order in which they end.
fn scalars(tokens: &[Token<'_>]) -> Vec<Scalar> {
    let mut scalars = Vec::new();
    let mut open = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        if token.is_symbol('(') {
            open.push(index);
        } else if token.is_symbol(')')
            && let Some(start) = open.pop()
            && is_any_keyword(&tokens[start + 1], &["select", "with"])
            && tokens[start..index]
                .iter()
                .any(|token| token.is_keyword("from"))
            && let Some(before) = tokens[..start].iter().rfind(|token| !token.is_symbol('('))
            && !is_any_keyword(before, &BEFORE_TABLE)
            && !follows_table(&tokens[..start])
        {
            let is_exists = tokens[start - 1].is_keyword("exists");
            scalars.push(Scalar {
                start: tokens[start - usize::from(is_exists)].offset,
                query: tokens[start].offset..token.span().end,
                is_exists,
            });
        }
    }
    scalars
}

/// Returns true if the tokens end with the comma in `FROM a,`, or with `UNION DISTINCT`.
fn follows_table(tokens: &[Token<'_>]) -> bool {
    match tokens {
        [.., before, last] if last.is_keyword("distinct") => return !before.is_keyword("select"),
        [.., last] if last.is_symbol(',') => {}
        _ => return false,
    }
    let mut depth = 0;
    for token in tokens.iter().rev() {
        depth += i32::from(token.is_symbol(')')) - i32::from(token.is_symbol('('));
        if depth < 0 || (depth == 0 && is_any_keyword(token, &["select", "with", "by", "from"])) {
            return token.is_keyword("from");
        }
    }
    false
}

/// Returns true if a name in a subquery could mean something else once the subquery stands alone.
fn has_uncertain_scope(planner: &Planner<'_>, tokens: &[Token<'_>]) -> bool {
    let is_table = |name: &Token<'_>| {
        planner
            .tables
            .values()
            .any(|table| table.name == name.value())
    };
    let has_leading_with = tokens.first().is_some_and(|token| token.is_keyword("with"));
    tokens.windows(4).any(|window| {
        let [first, second, third, fourth] = window else {
            return false;
        };
        let is_inner_with = second.is_keyword("with")
            && (fourth.is_keyword("as")
                || !is_any_keyword(third, &["fill", "ties", "totals", "rollup", "cube"]));
        let hides_table = is_name(first)
            && second.is_keyword("as")
            && (third.is_symbol('(') || third.is_keyword("materialized"))
            && is_table(first);
        is_inner_with || hides_table || (has_leading_with && second.is_keyword("recursive"))
    })
}

/// The `WITH` clause that starts the query, whose names subqueries may use.
fn with_clause<'a>(query: &'a str, tokens: &[Token<'_>]) -> &'a str {
    let mut depth = 0;
    let select = tokens.iter().find(|token| {
        depth += i32::from(token.is_symbol('(')) - i32::from(token.is_symbol(')'));
        depth == 0 && token.is_keyword("select")
    });
    match (tokens.first(), select) {
        (Some(first), Some(select)) if first.is_keyword("with") => &query[..select.offset],
        _ => "",
    }
}

/// An expression with the type of `value` that is not a constant. It may stand for the result of the subquery whose plan
/// has this number.
fn opaque(value: &str, number: Option<usize>) -> String {
    let number = number.map_or_else(String::new, |number| number.to_string());
    format!("arrayElement([{value}], rand('{OPAQUE_SEED}{number}') % 2)")
}

/// The number of the subquery for which an opaque value stands, given the argument of its `rand`.
pub(super) fn opaque_number(seed: &str) -> Option<usize> {
    seed.strip_prefix(OPAQUE_SEED)?.parse().ok()
}

fn has_opaque_value(text: &str) -> bool {
    text.contains(&format!("rand('{OPAQUE_SEED}"))
}

/// Returns true if the name of a column may stem from what has replaced a subquery, and so is not its real name.
pub(super) fn is_stand_in(name: &str) -> bool {
    has_opaque_value(name) || name.contains("fromUnixTimestamp64Nano")
}

/// The clause with which to explain `query`. ClickHouse decides whether it can simplify an outer join by evaluating the
/// filter, and would take an opaque value for the real one.
pub(super) fn settings_clause(query: &str) -> &'static str {
    if has_opaque_value(query) {
        "SETTINGS query_plan_convert_outer_join_to_inner_join = 0, query_plan_convert_any_join_to_semi_or_anti_join = 0"
    } else {
        ""
    }
}

/// An opaque value of the subquery's type.
fn opaque_value(plan: &Plan, number: Option<usize>) -> String {
    let value = |data_type: &str| format!("defaultValueOfTypeName({})", quote_string(data_type));
    match plan.result_types().as_slice() {
        [data_type] if matches!(base_type(data_type), "Array" | "Map" | "Tuple") => {
            opaque(&value(data_type), None)
        }
        [data_type] => opaque(&format!("toNullable({})", value(data_type)), number),
        types => opaque(&value(&format!("Tuple({})", types.join(", "))), None),
    }
}

/// Runs a subquery that gives the same time on every run, and returns that time as an expression.
fn repeatable_time(
    planner: &Planner<'_>,
    plan: &Plan,
    query: &str,
    scans: &mut ScanPlan,
) -> Option<String> {
    let types = plan.result_types();
    let [data_type] = types.as_slice() else {
        return None;
    };
    // An opaque value in the text stands for an inner subquery, whose real result is not known.
    let is_repeatable = plan.is_repeatable()
        && !ClockUse::from_query(&planner.with_filters(query)).is_read
        && !has_opaque_value(query)
        // The node can serve a partial table only once the whole statement has been planned.
        && scans.tables.keys().all(|id| scans.source_id(*id) < FIRST_TEMPORARY_ID);
    if !is_repeatable || !base_type(data_type).starts_with("DateTime") {
        return None;
    }
    let sql = format!("SELECT toUnixTimestamp64Nano(toDateTime64(({query}), 9))");
    let run = |scans: &ScanPlan| {
        let answer = planner.runner.query(&sql, Some(scans))?;
        answer.trim().parse::<i64>().ok()
    };
    let probed = plan.is_bare_aggregate().then(|| probe_newest(scans, run));
    let nanoseconds = probed.flatten().or_else(|| run(scans))?;
    let time = format!("fromUnixTimestamp64Nano(toInt64({nanoseconds}), 'UTC')");
    Some(format!(
        "toNullable(CAST({time}, {}))",
        quote_string(data_type)
    ))
}

/// Finds a `max(time)` whose conditions are not known exactly, by running it on ever more of the newest rows. Its scan
/// then needs nothing older than the result.
fn probe_newest(scans: &mut ScanPlan, run: impl Fn(&ScanPlan) -> Option<i64>) -> Option<i64> {
    let (&table_id, scan) = scans.tables.first_key_value()?;
    let is_only_scan = scans.tables.len() == 1 && scan.aggregations.len() == 1;
    if !is_only_scan || !scan.newest.first()?.rows.is_widened {
        return None;
    }
    let time = PROBE_ROWS.into_iter().find_map(|count| {
        let mut probe = scans.clone();
        let newest = probe.tables.get_mut(&table_id)?.newest.first_mut()?;
        newest.count = count;
        newest.rows.is_widened = false;
        // Depending on the settings, no rows give null or 1970.
        run(&probe).filter(|time| *time != 0)
    })?;
    let newest = scans.tables.get_mut(&table_id)?.newest.first_mut()?;
    newest.rows = (newest.rows).intersection(&RowSet::between(time.into(), i128::MAX));
    Some(time)
}
