//! Casts of values that may be null.
//!
//! A cast of null is null through [`CAST_KEEPS_NULL`]. Two kinds of value are instead tested for null, and then cast as
//! ones that cannot be null:
//!
//! - Texts. With that setting, one that may be null also becomes null if it does not parse, and a wrong value would drop
//!   out of a sum in silence.
//! - All values, if the setting is off because another cast of the statement must not be nullable.

use std::collections::BTreeMap;

use sql_protocol::EngineError;

use super::casts::Cast;
use super::corrections::Rule;
use super::origins::depends_on;
use super::outline::Outline;
use super::{Rewriter, types};
use crate::settings::CAST_KEEPS_NULL;
use crate::statement::Statement;

/// Casts to these types ask for null, or cannot give null.
#[rustfmt::skip]
const UNAFFECTED_TYPES: [&str; 7] = ["nullable", "lowcardinality", "variant", "dynamic", "array", "map", "tuple"];
/// Casts to these types parse nothing.
const TEXT_TYPES: [&str; 5] = ["string", "text", "varchar", "char", "character"];

/// The casts that need [`test_for_null`], by their first token, and from the innermost to the outermost.
pub(super) fn find(
    rewriter: &mut Rewriter<'_>,
    statement: &Statement<'_>,
    is_rehearsal: bool,
) -> BTreeMap<usize, Vec<Cast>> {
    if (statement.setting_names()).any(|name| name == CAST_KEEPS_NULL) {
        return BTreeMap::new();
    }

    let outline = rewriter.outline;
    let is_setting_off = (rewriter.dropped.iter()).any(|it| it.rule == Rule::NullableCast);
    let mut casts = nullable_casts(rewriter, is_rehearsal);
    casts.retain(|cast| {
        !is_among(outline, cast, &UNAFFECTED_TYPES)
            && (is_setting_off || !is_among(outline, cast, &TEXT_TYPES))
    });

    let wanted = if is_setting_off {
        "Nullable"
    } else {
        "Nullable.String"
    };
    let probes: Vec<_> = casts.iter().map(|it| vec![it.value(outline)]).collect();
    let mut tested = Vec::new();
    let unknown = types::inspect(rewriter, &probes, wanted, |_, number, types| {
        let is_nullable = types.iter().all(|name| name.starts_with("Nullable("));
        if types == ["Nullable(String)"] || (is_setting_off && is_nullable) {
            tested.push(number);
        }
    });
    // The test suits values of any type.
    tested.extend(unknown);
    if is_setting_off {
        // The result of another cast cannot be null until that one has got its test.
        let type_tokens: Vec<_> = casts.iter().map(|cast| cast.data_type).collect();
        let follows_cast =
            |&number: &usize| depends_on(outline, casts[number].value(outline), &type_tokens);
        tested.extend((0..casts.len()).filter(follows_cast));
    }
    tested.sort_by_key(|&number| casts[number].span(outline).end);
    tested.dedup();

    let mut by_start: BTreeMap<usize, Vec<Cast>> = BTreeMap::new();
    for cast in tested.into_iter().map(|number| casts[number]) {
        if rewriter.corrects(Rule::TextCast, cast.value(outline)) {
            let start = cast.span(outline).start;
            by_start.entry(start).or_default().push(cast);
        }
    }
    by_start
}

/// The casts that are to keep null and can be edited.
fn nullable_casts(rewriter: &mut Rewriter<'_>, is_rehearsal: bool) -> Vec<Cast> {
    let outline = rewriter.outline;
    let editable = outline.outside_apply();
    let mut casts = Vec::new();
    for index in outline.all() {
        let Some(cast) = Cast::at(outline, index) else {
            continue;
        };
        let is_nullable = rewriter.corrects(Rule::NullableCast, cast.value(outline));
        if cast.is_literal || editable.binary_search(&index).is_err() {
            continue;
        }

        if is_nullable {
            casts.push(cast);
        } else if is_rehearsal && !is_among(outline, &cast, &UNAFFECTED_TYPES) {
            // A subquery is null on empty tables, and the failure of its cast would hide the errors after it.
            (rewriter.edits).wrap(cast.value(outline), "assumeNotNull(", ")");
        }
    }
    casts
}

fn is_among(outline: &Outline<'_>, cast: &Cast, families: &[&str]) -> bool {
    outline.tokens.get(cast.data_type).is_some_and(|token| {
        let name = token.value().to_ascii_lowercase();
        families.contains(&name.split('(').next().unwrap_or_default().trim())
    })
}

pub(super) fn test_for_null(rewriter: &mut Rewriter<'_>, cast: &Cast) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let value = cast.value(outline);
    let test = format!("if(isNull({}), NULL, ", rewriter.copy(value.clone())?);

    rewriter.edits.wrap(value, "assumeNotNull(", ")");
    rewriter.edits.wrap(cast.span(outline), &test, ")");
    Ok(())
}
