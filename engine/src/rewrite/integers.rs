//! Conversions to `Int64` that fail instead of changing the value. [`crate::error`] adds the advice.

use sql_protocol::EngineError;

use super::Rewriter;
use super::outline::Span;

/// What to put before and after `value`, which is given as text, to convert it.
///
/// `accurateCast` also checks whatever lies beneath a null, so that is replaced first.
pub(super) fn conversion(value: &str, is_nullable: bool) -> (String, &'static str) {
    if is_nullable {
        let before = format!("if(isNull({value}), NULL, accurateCast(ifNull(");
        (before, ", 0), 'Int64'))")
    } else {
        ("accurateCast(".to_owned(), ", 'Int64')")
    }
}

pub(super) fn convert(
    rewriter: &mut Rewriter<'_>,
    value: Span,
    is_nullable: bool,
) -> Result<(), EngineError> {
    let (before, after) = conversion(&rewriter.copy(value.clone())?, is_nullable);
    rewriter.edits.wrap(value, &before, after);
    Ok(())
}
