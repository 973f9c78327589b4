//! Conversions whose standard spelling loses digits in ClickHouse: casts to types without a size, and `TIMESTAMP`
//! literals. ClickHouse's own names of types keep their meaning.

use sql_syntax::TokenKind;

use super::Rewriter;
use super::corrections::Rule;
use super::operands::{type_end, value_ending_at};
use super::outline::{Outline, Span};

/// The most binary digits that `float(n)` can have in 32 bits.
const FLOAT32_DIGITS: u32 = 24;
const TIME_TYPE: &str = "DateTime64(9)";

/// Where a cast has its parts.
#[derive(Clone, Copy)]
pub(super) struct Cast {
    /// The token of `CAST`, or the first of `::`.
    index: usize,
    /// The last token of the value.
    pub value_end: usize,
    /// Whether the value is just a string or a placeholder.
    pub is_literal: bool,
    /// The first token of the type.
    pub data_type: usize,
}

impl Cast {
    /// Reads the cast whose `CAST` or `::` is at `index`.
    pub fn at(outline: &Outline<'_>, index: usize) -> Option<Self> {
        let is_literal =
            |last: usize| outline.is_kind(last, TokenKind::String) || outline.is_symbol(last, '}');
        if index > 0 && outline.is_symbol(index, ':') && outline.is_symbol(index + 1, ':') {
            return Some(Self {
                index,
                value_end: index - 1,
                is_literal: is_literal(index - 1),
                data_type: index + 2,
            });
        }
        if outline.call(index)? != "cast" {
            return None;
        }

        let ends_value =
            |&token: &usize| outline.is_keyword(token, "as") || outline.is_symbol(token, ',');
        let inside = outline.level(index + 2..outline.partner(index + 1));
        let separator = inside.filter(ends_value).last()?;
        let value_end = separator - 1;
        Some(Self {
            index,
            value_end,
            is_literal: outline.partner(value_end) == index + 2 && is_literal(value_end),
            data_type: separator + 1,
        })
    }

    /// Returns true for `value::type`.
    pub fn is_operator(&self) -> bool {
        self.value_end < self.index
    }

    pub fn value(&self, outline: &Outline<'_>) -> Span {
        if self.is_operator() {
            value_ending_at(outline, self.value_end)
        } else {
            self.index + 2..self.value_end + 1
        }
    }

    /// The whole cast.
    pub fn span(&self, outline: &Outline<'_>) -> Span {
        if self.is_operator() {
            self.value(outline).start..type_end(outline, self.data_type)
        } else {
            self.index..outline.partner(self.index + 1) + 1
        }
    }
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    for index in outline.outside_apply() {
        if let Some(cast) = Cast::at(outline, index) {
            let Some((span, wide_type)) = widened_type(outline, &cast) else {
                continue;
            };
            // A narrow number would lose digits in silence, so those corrections are never dropped.
            let is_number = wide_type != TIME_TYPE;
            if is_number || rewriter.corrects(Rule::TimestampFraction, cast.value(outline)) {
                rewriter.edits.replace_all(span, wide_type);
            }
        } else if outline.is_keyword(index, "timestamp")
            && has_fraction(outline, index + 1)
            && rewriter.corrects(Rule::TimestampFraction, index + 1..index + 2)
        {
            let time = format!("toDateTime64({}, 9)", outline.tokens[index + 1].text);
            rewriter.edits.replace_all(index..index + 2, &time);
        }
    }
}

fn has_fraction(outline: &Outline<'_>, index: usize) -> bool {
    outline.is_kind(index, TokenKind::String) && outline.tokens[index].text.contains('.')
}

/// The tokens of the type, and the type that keeps the digits.
fn widened_type(outline: &Outline<'_>, cast: &Cast) -> Option<(Span, &'static str)> {
    let start = cast.data_type;
    let name = outline.tokens.get(start)?.text;
    if name == "Decimal" || outline.is_any_keyword(start + 1, &["signed", "unsigned"]) {
        return None;
    }

    if outline.is_symbol(start + 1, '(') {
        let digits: u32 = outline.tokens.get(start + 2)?.text.parse().ok()?;
        let is_wide = outline.is_keyword(start, "float") && digits > FLOAT32_DIGITS;
        return is_wide.then(|| (start..outline.partner(start + 1) + 1, "Float64"));
    }

    // Such a time loses nothing, and may lie beyond the years that nanoseconds can count.
    let is_whole_literal = cast.is_literal
        && outline.is_kind(cast.value_end, TokenKind::String)
        && !has_fraction(outline, cast.value_end);
    let wide_type = match name.to_ascii_lowercase().as_str() {
        "numeric" | "decimal" | "dec" | "float" => "Float64",
        "int" | "integer" => "Int64",
        "timestamp" if !is_whole_literal => TIME_TYPE,
        _ => return None,
    };
    Some((start..start + 1, wide_type))
}
