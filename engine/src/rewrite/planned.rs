//! The corrections that follow planning.
//!
//! The plan shows whether a statement needs them, so other statements are spared their questions. They change neither
//! the columns nor the rows that a statement needs, and so hide nothing from pushdown.

use std::collections::BTreeMap;

use sql_protocol::EngineError;

use super::means::widen_means;
use super::outline::Outline;
use super::{Analyzer, Rewriter, mixed_numbers, names, refusal, sums, zeros};
use crate::pushdown::Hazards;
use crate::statement::Statement;

/// Returns the text to run in place of the statement's body, if that differs.
///
/// # Errors
/// When the statement would give a wrong answer and cannot be rewritten.
pub fn correct_planned(
    statement: &Statement<'_>,
    hazards: Hazards,
    analyzer: &dyn Analyzer,
) -> Result<Option<String>, EngineError> {
    if hazards.has_variant_keys && !mixed_numbers::asks_for_variants(statement) {
        return Err(refusal(
            "equal numbers of different types would differ in this key; cast them to one type, such as float",
        ));
    }

    let widened = (hazards.averages_integers)
        .then(|| widen_means(statement.body, analyzer))
        .flatten();
    if !hazards.sums_integers && !hazards.has_float_keys {
        return Ok(widened);
    }

    let outline = &Outline::new(widened.as_deref().unwrap_or(statement.body));
    let mut rewriter = Rewriter::new(outline, analyzer, BTreeMap::new());
    if hazards.has_float_keys {
        zeros::rewrite(&mut rewriter);
    }
    if hazards.sums_integers {
        sums::rewrite(&mut rewriter);
    }
    if rewriter.edits.is_empty() {
        return Ok(widened);
    }

    names::keep(&mut rewriter, None);
    Ok(Some(rewriter.text(outline.all())))
}
