//! Aggregates of no rows, in a statement that cannot have the setting [`NULL_FOR_EMPTY`].
//!
//! Each aggregate then gets the combinator that the setting would add. One whose result must not be null fails instead
//! if it has no rows, since its default would pass for a value, as 1970 does for `max(time)`.

use sql_syntax::quote_string;

use super::Rewriter;
use super::corrections::Rule;
use super::defaults::{allows_null_for_empty, may_aggregate_no_rows};
use crate::settings::NULL_FOR_EMPTY;
use crate::statement::Statement;

/// In lower case, and without the combinator `If`.
#[rustfmt::skip]
const FUNCTIONS: [&str; 13] = [
    "sum", "avg", "min", "max", "any", "anylast", "any_value", "argmin", "argmax", "first_value", "last_value", "median",
    "quantile",
];

const NO_ROWS: &str = "an aggregate has no rows, and stands where null is not allowed; give it a value for that case, as in \
                       ifNull(maxOrNull(n), 0)";

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, statement: &Statement<'_>) {
    let outline = rewriter.outline;
    let is_chosen = statement.setting_names().any(|name| name == NULL_FOR_EMPTY);
    if is_chosen || !may_aggregate_no_rows(outline) {
        return;
    }

    let has_setting = allows_null_for_empty(outline, &rewriter.dropped);
    for index in outline.outside_apply() {
        let Some(name) = outline
            .call(index)
            .filter(|_| !outline.starts_subquery(index + 1))
        else {
            continue;
        };
        let stem = name.strip_suffix("if").unwrap_or(&name);
        if !FUNCTIONS.contains(&stem) {
            continue;
        }

        let call = outline.aggregate_span(index);
        let is_nullable = rewriter.corrects(Rule::NullableAggregate, call.clone());
        // Where null is not allowed, 0 is the right sum of nothing.
        if has_setting || (!is_nullable && stem == "sum") {
            continue;
        }

        let function = rewriter.text(index..index + 1);
        (rewriter.edits).replace(index, &format!("{}OrNull", function.trim()));
        if !is_nullable {
            let alias = format!("_aggregate_{index}");
            let check = format!("throwIf(isNull({alias}), {})", quote_string(NO_ROWS));
            let after = format!(" AS {alias})][1 + {check}]");
            rewriter.edits.wrap(call, "[assumeNotNull(", &after);
        }
    }
}
