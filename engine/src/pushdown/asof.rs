//! Carries the conditions on tags from the left side of an `ASOF JOIN` to its right side.
//!
//! ClickHouse does this for other joins, but loads the whole right side of an `ASOF JOIN`. Where two tags must be equal,
//! a right row matters only if its tag has a value that the left side allows. A missing tag is the empty string on both
//! sides. No bound of time is carried, because the match of a row may be any distance away from it.

use serde_json::Value as Json;

use super::step::{Columns, column_names, join_keys, keeps_rows, kind, list, text};
use super::value::Value;

/// If `join` is an `ASOF` join that returns no right row without a match, returns the pairs of a left and a right tag
/// that it requires to be equal, as column indexes. `left` and `right` are the columns that reach it.
pub(super) fn equal_tags(
    join: &Json,
    left: &Columns<'_, Value>,
    right: &Columns<'_, Value>,
) -> Vec<(u32, u32)> {
    if text(join, "Strictness") != "ASOF" || !matches!(text(join, "Type"), "INNER" | "LEFT") {
        return Vec::new();
    }

    let keys = equal_keys(join).unwrap_or_default();
    keys.into_iter()
        .filter_map(
            |(left_key, right_key)| match (left.get(left_key)?, right.get(right_key)?) {
                (Value::Tag(left), Value::Tag(right)) => Some((*left, *right)),
                _ => None,
            },
        )
        .collect()
}

/// Returns true if an `ASOF` join at or beneath `step` gets rows that an earlier join may have repeated.
///
/// ClickHouse misreads a nullable time in a block that stores its repeated values only once, which a statement can allow
/// with [`REPEATS_LAZILY`](crate::settings::REPEATS_LAZILY). Whether a block does that depends on its share of repeats, so a
/// narrower read could turn a right answer into a wrong one.
pub(super) fn has_asof_join_of_repeated_rows(step: &Json) -> bool {
    let children = list(step, "Plans");
    if text(step, "Strictness") == "ASOF" {
        children.iter().any(may_repeat_rows)
    } else {
        children.iter().any(has_asof_join_of_repeated_rows)
    }
}

fn may_repeat_rows(step: &Json) -> bool {
    kind(step).contains("Join")
        || !keeps_rows(step)
        || list(step, "Plans").iter().any(may_repeat_rows)
}

/// The pairs of keys before the last one, which is the inequality.
///
/// The name of a computed key may contain commas. The pairs therefore end before the first piece that is not the name
/// of a column.
fn equal_keys(join: &Json) -> Option<Vec<(&str, &str)>> {
    let [left, right] = list(join, "Plans") else {
        return None;
    };
    let (left_keys, right_keys) = join_keys(join)?;

    let (left_keys, _) = left_keys.rsplit_once(", ")?;
    let (right_keys, _) = right_keys.rsplit_once(", ")?;
    let has_column = |side: &Json, key: &str| column_names(side).any(|name| name == key);
    let pairs = left_keys
        .split(", ")
        .zip(right_keys.split(", "))
        .take_while(|(left_key, right_key)| {
            has_column(left, left_key) && has_column(right, right_key)
        });
    Some(pairs.collect())
}
