//! Casts of a text field to a number or a time.
//!
//! A cast of null is null through [`CAST_KEEPS_NULL`]. But with that setting, a text that may be null also becomes null
//! if it does not parse, and a wrong value would drop out of a sum in silence. Such a text is tested for null first, and
//! then cast as one that cannot be null.

use std::collections::BTreeMap;

use sql_protocol::EngineError;

use super::casts::Cast;
use super::operands::value_ending_at;
use super::outline::{Outline, Span};
use super::{Rewriter, types};
use crate::settings::CAST_KEEPS_NULL;
use crate::statement::Statement;

/// Casts to these types parse nothing, ask for null, or cannot give null.
#[rustfmt::skip]
const LENIENT_TYPES: [&str; 12] = [
    "string", "text", "varchar", "char", "character", "nullable", "lowcardinality", "variant", "dynamic", "array", "map",
    "tuple",
];

#[derive(Clone)]
pub(super) struct TextCast {
    value: Span,
    /// The tokens with which the whole cast begins.
    head: Span,
    /// The tokens with which it ends.
    tail: Span,
}

impl TextCast {
    fn at(outline: &Outline<'_>, index: usize) -> Option<Self> {
        let cast = Cast::at(outline, index)?;
        let type_name = outline.tokens.get(cast.data_type)?.value();
        let family = type_name.split('(').next()?.trim().to_ascii_lowercase();
        if cast.is_literal || LENIENT_TYPES.contains(&family.as_str()) {
            return None;
        }

        if outline.is_symbol(index, ':') {
            let value = value_ending_at(outline, cast.value_end);
            return Some(Self {
                head: value.clone(),
                value,
                tail: cast.data_type..type_end(outline, cast.data_type),
            });
        }

        let closing = outline.partner(index + 1);
        Some(Self {
            value: index + 2..cast.value_end + 1,
            head: index..index + 1,
            tail: closing..closing + 1,
        })
    }

    pub fn rewrite(&self, rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
        let test = format!("if(isNull({}), NULL, ", rewriter.copy(self.value.clone())?);

        rewriter
            .edits
            .wrap(self.value.clone(), "assumeNotNull(", ")");
        rewriter.edits.wrap(self.head.clone(), &test, "");
        rewriter.edits.wrap(self.tail.clone(), "", ")");
        Ok(())
    }
}

/// The token after the type that begins at `start`.
fn type_end(outline: &Outline<'_>, start: usize) -> usize {
    let mut end = start + 1;
    while outline.is_symbol(end, '(')
        || outline.is_any_keyword(end, &["precision", "signed", "unsigned"])
    {
        end = outline.partner(end) + 1;
    }
    end
}

/// The casts of texts that may be null, by their first token, and from the innermost to the outermost.
pub(super) fn find(
    rewriter: &mut Rewriter<'_>,
    statement: &Statement<'_>,
) -> BTreeMap<usize, Vec<TextCast>> {
    if (statement.setting_names()).any(|name| name == CAST_KEEPS_NULL) {
        return BTreeMap::new();
    }

    let outline = rewriter.outline;
    let casts: Vec<TextCast> = (outline.outside_apply().into_iter())
        .filter_map(|index| TextCast::at(outline, index))
        .collect();
    let probes: Vec<_> = casts.iter().map(|it| vec![it.value.clone()]).collect();

    let mut texts = Vec::new();
    let wanted = r"^Nullable\(String";
    let unknown = types::inspect(rewriter, &probes, wanted, |_, number, types| {
        if types == ["Nullable(String)"] {
            texts.push(number);
        }
    });
    // The test for null suits values of any type.
    texts.extend(unknown);
    texts.sort_by_key(|&number| casts[number].tail.end);

    let mut by_start: BTreeMap<usize, Vec<TextCast>> = BTreeMap::new();
    for number in texts {
        let cast = casts[number].clone();
        by_start.entry(cast.head.start).or_default().push(cast);
    }
    by_start
}
