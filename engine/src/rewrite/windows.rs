//! Window functions and their frames.

use sql_protocol::EngineError;
use sql_syntax::quote_string;

use super::corrections::Rule;
use super::outline::{Outline, Span};
use super::{Rewriter, refusal};

const NEIGHBOURS: [&str; 5] = ["lag", "lead", "laginframe", "leadinframe", "nth_value"];

const NULL_KEY: &str = "the key of a RANGE frame with an offset is null in some row, and the frames of other rows would \
                        take that one in; add WHERE key IS NOT NULL, or sort with ASC NULLS FIRST or DESC NULLS LAST";

/// Where a window has no such row, these functions return the default of their argument's type.
pub(super) fn make_neighbours_nullable(rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    for index in outline.all() {
        if !(outline.function(index)).is_some_and(|name| NEIGHBOURS.contains(&name.as_str())) {
            continue;
        }
        let mut modifiers = outline.level(index + 1..outline.call_end(index));
        if modifiers.any(|token| outline.is_keyword(token, "ignore")) {
            return Err(refusal(
                "IGNORE NULLS has no effect in lag, lead and nth_value; for the previous value that is not null, write \
                 last_value(value) OVER (ORDER BY time ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING), or leave out \
                 the nulls with WHERE value IS NOT NULL",
            ));
        }

        let arguments = outline.arguments(index);
        let has_default =
            (arguments.get(2)).is_some_and(|default| !outline.is_keyword(default.start, "null"));
        if !has_default
            && let Some(value) = arguments.first()
            && rewriter.corrects(Rule::NullableNeighbour, value.clone())
        {
            // Unlike `toNullable`, this also takes the types that cannot be null, such as arrays.
            (rewriter.edits).wrap(value.clone(), "arrayElementOrNull([", "], 1)");
        }
    }
    Ok(())
}

/// A `RANGE` frame with an offset takes null for the smallest key, wherever the rows with null are sorted. `open` is the
/// bracket of the window.
pub(super) fn keep_null_keys_apart(
    rewriter: &mut Rewriter<'_>,
    open: usize,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let Some(frame) = range_with_offset(outline, open) else {
        return Ok(());
    };
    let Some(order) =
        Order::for_window(outline, open).or_else(|| Order::for_parent_window(outline, open))
    else {
        return Ok(());
    };

    let has_modifier = |keywords: &[&str]| {
        (order.modifiers.clone()).any(|index| outline.is_any_keyword(index, keywords))
    };
    if has_modifier(&["desc", "descending"]) != has_modifier(&["first"])
        || !rewriter.corrects(Rule::NullKeysInRange, order.key.clone())
    {
        return Ok(());
    }

    // A bounded frame is the same at whichever end the nulls are. A named window may also serve `rank`, which is not.
    let is_own = outline.is_keyword(open - 1, "over") && order.modifiers.end == frame.start;
    let is_bounded = !(outline.level(frame)).any(|index| outline.is_keyword(index, "unbounded"));
    if is_own && is_bounded && !has_modifier(&["nulls"]) {
        (rewriter.edits).wrap(order.key.start..order.modifiers.end, "", " NULLS FIRST");
    } else {
        let key = rewriter.copy(order.key.clone())?;
        let guard = format!(") + throwIf(isNull({key}), {})", quote_string(NULL_KEY));
        rewriter.edits.wrap(order.key, "(", &guard);
    }
    Ok(())
}

/// The frame of the window in the bracket, if it is such a `RANGE`.
fn range_with_offset(outline: &Outline<'_>, open: usize) -> Option<Span> {
    let is_window = outline.is_symbol(open, '(')
        && outline.is_any_keyword(open.wrapping_sub(1), &["over", "as"])
        && !outline.starts_subquery(open);
    if !is_window {
        return None;
    }

    let close = outline.partner(open);
    let mut tokens = outline.level(open + 1..close);
    let start = tokens.find(|&i| outline.is_keyword(i, "range") && !outline.is_operand(i))?;
    let has_offset = tokens.any(|index| {
        outline.is_any_keyword(index, &["preceding", "following"])
            && !outline.is_keyword(index - 1, "unbounded")
    });
    has_offset.then_some(start..close)
}

/// The `ORDER BY` of a window that has one key.
struct Order {
    key: Span,
    /// `DESC`, `NULLS FIRST` and the like.
    modifiers: Span,
}

impl Order {
    fn for_window(outline: &Outline<'_>, open: usize) -> Option<Self> {
        let close = outline.partner(open);
        let find = |start: usize, keywords: &[&str]| {
            let mut tokens = outline.level(start..close);
            tokens.find(|&i| outline.is_any_keyword(i, keywords) && !outline.is_operand(i))
        };

        let mut tokens = outline.level(open + 1..close);
        let order =
            tokens.find(|&i| outline.is_keyword(i, "order") && outline.is_keyword(i + 1, "by"))?;
        let start = order + 2;
        let end = find(start, &["range"]).unwrap_or(close);
        let modifiers = find(start, &["asc", "ascending", "desc", "descending", "nulls"]);
        let key_end = modifiers.unwrap_or(end);
        Some(Self {
            key: start..key_end,
            modifiers: key_end..end,
        })
    }

    /// That of `w` in `(w RANGE …)`. Its definition follows in `WINDOW`, or precedes the window in that clause.
    fn for_parent_window(outline: &Outline<'_>, open: usize) -> Option<Self> {
        let parent = outline.name(open + 1)?;
        let mut candidates = (open..outline.tokens.len()).chain((0..open).rev());
        let definition = candidates.find(|&index| {
            outline.is_keyword(index + 1, "as")
                && outline.is_symbol(index + 2, '(')
                && outline.name(index).as_ref() == Some(&parent)
        })?;
        Self::for_window(outline, definition + 2)
    }
}
