//! Expressions in which ClickHouse treats null, or no rows, in another way than standard SQL.

use sql_protocol::EngineError;
use sql_syntax::TokenKind;

use super::Rewriter;
use super::corrections::Rule;
use super::names::is_matcher;
use super::operands::{operand_before, operator_at, simple_case};
use super::outline::Span;

/// `CASE a WHEN b` means `a = b`, but ClickHouse lets two nulls match.
pub(super) fn spell_out_case(rewriter: &mut Rewriter<'_>, index: usize) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let Some((subject, values)) = simple_case(outline, index) else {
        return Ok(());
    };
    let is_in_literal = |token: usize| {
        outline.is_kind(token, TokenKind::Number)
            || outline.is_kind(token, TokenKind::String)
            || outline.is_symbol(token, '-')
            || outline.is_any_keyword(token, &["true", "false"])
    };
    if values.iter().cloned().flatten().all(is_in_literal)
        || !rewriter.corrects(Rule::SimpleCase, subject.clone())
    {
        return Ok(());
    }

    for value in values {
        let comparison = format!("({}) = (", rewriter.copy(subject.clone())?);
        rewriter.edits.wrap(value, &comparison, ")");
    }
    rewriter.edits.replace_all(subject, "");
    Ok(())
}

/// `concat_ws` leaves out nulls. Each value that is there gets the separator before it, and the first one is cut off.
pub(super) fn skip_in_concat_ws(
    rewriter: &mut Rewriter<'_>,
    index: usize,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    if outline.call(index).as_deref() != Some("concat_ws") {
        return Ok(());
    }
    let arguments = outline.arguments(index);
    let [separator, values @ ..] = arguments.as_slice() else {
        return Ok(());
    };
    let is_several_columns = |value: &Span| {
        is_matcher(outline, value.clone()) || outline.is_keyword(value.start, "untuple")
    };
    if values.is_empty()
        || values.iter().any(is_several_columns)
        || !rewriter.corrects(Rule::ConcatWs, index..outline.call_end(index))
    {
        return Ok(());
    }

    for value in values {
        let before = format!("ifNull(concat({}, ", rewriter.copy(separator.clone())?);
        rewriter.edits.wrap(value.clone(), &before, "), '')");
    }
    let after = format!(
        "), octet_length({}) + 1)",
        rewriter.copy(separator.clone())?
    );
    (rewriter.edits).replace_all(index..values[0].start, "byteSlice(concat(");
    rewriter.edits.replace(outline.partner(index + 1), &after);
    Ok(())
}

/// ClickHouse turns `a > ALL (query)` into a comparison with the query's maximum, which forgets its nulls and is null if
/// it has no rows. `index` is the operator.
pub(super) fn quantify_comparison(rewriter: &mut Rewriter<'_>, index: usize) {
    // A correlated query that matches no row gives an empty array, whose element has the count 0.
    const SUMMARY: &str = "[(min(*), max(*), countIf(isNull(*)), count())]";

    let outline = rewriter.outline;
    let Some((operator, symbols)) = operator_at(outline, index) else {
        return;
    };
    let open = operator.end + 1;
    if !outline.is_any_keyword(operator.end, &["all", "any", "some"])
        || !outline.starts_subquery(open)
    {
        return;
    }

    let is_all = outline.is_keyword(operator.end, "all");
    let left = operand_before(outline, index);
    // Only a constant string is converted for a comparison, as with a time.
    let value = if rewriter.literal_text(left.clone()).is_some() {
        rewriter.text(left.clone())
    } else {
        "_value".to_owned()
    };
    let with_minimum = format!("{value} {symbols} _rows.1");
    let with_maximum = format!("{value} {symbols} _rows.2");
    let condition = match (symbols.as_str(), is_all) {
        // These are `IN` and `NOT IN`.
        ("=" | "==", false) | ("<>" | "!=", true) => return,
        (_, true) => format!(
            "_rows.4 = 0 OR ({with_minimum} AND {with_maximum} AND if(_rows.3 > 0, NULL, 1))"
        ),
        (_, false) => format!(
            "_rows.4 > 0 AND ({with_minimum} OR {with_maximum} OR if(_rows.3 > 0, NULL, 0))"
        ),
    };

    let comparison = left.start..outline.partner(open) + 1;
    if !rewriter.corrects(Rule::QuantifiedComparison, comparison.clone()) {
        return;
    }

    let start = format!("arrayMap((_value, _rows) -> {condition}, [");
    rewriter.edits.wrap(comparison, &start, ")[1]])[1]");
    (rewriter.edits).replace_all(index..open, &format!("], [(SELECT {SUMMARY} FROM"));
}
