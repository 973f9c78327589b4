//! Casts of a text field to a number or a time.
//!
//! A cast of null is null through [`CAST_KEEPS_NULL`]. But with that setting, a text that may be null also becomes null
//! if it does not parse, and a wrong value would drop out of a sum in silence. Such a text is tested for null first, and
//! then cast as one that cannot be null.

use std::collections::BTreeMap;

use sql_protocol::EngineError;

use super::Rewriter;
use super::casts::Cast;
use super::operands::value_ending_at;
use super::outline::{Outline, Select, Span};
use crate::settings::CAST_KEEPS_NULL;
use crate::statement::Statement;

const NULLABLE_TEXT_TYPES: &str = "('Nullable(String)', 'LowCardinality(Nullable(String))')";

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
) -> Result<BTreeMap<usize, Vec<TextCast>>, EngineError> {
    let outline = rewriter.outline;
    let casts: Vec<TextCast> = outline
        .outside_apply()
        .into_iter()
        .filter_map(|index| TextCast::at(outline, index))
        .collect();

    // Most statements cast only numbers and times, which one question shows.
    if casts.is_empty()
        || statement
            .setting_names()
            .any(|name| name == CAST_KEEPS_NULL)
        || all_are(rewriter, &casts, ValueKind::Other)?
    {
        return Ok(BTreeMap::new());
    }

    let mut text_casts = if all_are(rewriter, &[], ValueKind::Other)? {
        // Equal values are asked about together, since one of them may be the key of a group.
        let groups = group_by(&casts, |cast| {
            let name = outline.column(cast.value.clone());
            name.map_or_else(|| compact_text(rewriter, cast), String::from)
        });
        select_texts(rewriter, &groups)?
    } else {
        // The statement fails on empty tables, so no type is known. The test for null suits values of any type.
        casts
    };

    text_casts.sort_by_key(|cast| cast.tail.end);
    let mut by_start: BTreeMap<usize, Vec<TextCast>> = BTreeMap::new();
    for cast in text_casts {
        by_start.entry(cast.head.start).or_default().push(cast);
    }
    Ok(by_start)
}

/// Finds the casts of texts by halving, so that a few among many take few questions.
fn select_texts(
    rewriter: &mut Rewriter<'_>,
    groups: &[Vec<TextCast>],
) -> Result<Vec<TextCast>, EngineError> {
    let casts = groups.concat();
    if all_are(rewriter, &casts, ValueKind::Other)? {
        return Ok(Vec::new());
    }
    if all_are(rewriter, &casts, ValueKind::NullableText)? {
        return Ok(casts);
    }

    if groups.len() > 1 {
        let (first, second) = groups.split_at(groups.len() / 2);
        return Ok([
            select_texts(rewriter, first)?,
            select_texts(rewriter, second)?,
        ]
        .concat());
    }

    // One name may stand for columns of several tables.
    let parts = group_by(&casts, |cast| {
        let select = rewriter
            .outline
            .selects
            .iter()
            .map(Select::span)
            .filter(|span| span.contains(&cast.value.start))
            .map(|span| span.start)
            .max();
        (select, compact_text(rewriter, cast))
    });
    if parts.len() > 1 {
        select_texts(rewriter, &parts)
    } else {
        Ok(Vec::new())
    }
}

fn group_by<K: Ord>(casts: &[TextCast], key: impl Fn(&TextCast) -> K) -> Vec<Vec<TextCast>> {
    let mut groups: BTreeMap<K, Vec<TextCast>> = BTreeMap::new();
    for cast in casts {
        groups.entry(key(cast)).or_default().push(cast.clone());
    }
    groups.into_values().collect()
}

fn compact_text(rewriter: &Rewriter<'_>, cast: &TextCast) -> String {
    rewriter
        .text(cast.value.clone())
        .replace(char::is_whitespace, "")
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueKind {
    NullableText,
    Other,
}

/// Returns true if the statement is valid, and the values of all these casts are of one kind. Tokens do not tell a
/// type, so each value is put beside a cast to a type that exists only then.
fn all_are(
    rewriter: &mut Rewriter<'_>,
    casts: &[TextCast],
    kind: ValueKind,
) -> Result<bool, EngineError> {
    let expects_text = kind == ValueKind::NullableText;
    let mut edits = rewriter.edits.clone();
    for cast in casts {
        let value = rewriter.copy(cast.value.clone())?;
        let is_text = format!("toTypeName({value}) IN {NULLABLE_TEXT_TYPES}");
        let after =
            format!(", CAST('', if(({is_text}) = {expects_text}, 'String', 'NoSuchType'))), 1)");
        edits.wrap(cast.value.clone(), "tupleElement(tuple(", &after);
    }

    rewriter.is_valid(&rewriter.query(&edits))
}
