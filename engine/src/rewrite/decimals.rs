//! Decimals in the standard's spelling, such as `numeric(10, 2)`.
//!
//! ClickHouse cuts off the digits that a cast has no room for, and gives a quotient no more digits than its dividend.

use sql_syntax::TokenKind;

use super::Rewriter;
use super::casts::Cast;
use super::corrections::Rule;
use super::operands::{product_before, value_starting_at};
use super::origins::depends_on;
use super::outline::{Outline, Span};
use super::types::{self, Probe, base_type};

/// The most digits of a decimal in 64, 128 and 256 bits.
const DIGITS_64: u32 = 18;
const DIGITS_128: u32 = 38;
const DIGITS_256: u32 = 76;

struct DecimalCast {
    cast: Cast,
    data_type: Span,
    precision: u32,
    scale: u32,
}

impl DecimalCast {
    fn at(outline: &Outline<'_>, index: usize) -> Option<Self> {
        let cast = Cast::at(outline, index)?;
        let start = cast.data_type;
        let is_standard = outline.is_any_keyword(start, &["numeric", "decimal", "dec"])
            && outline.tokens[start].text != "Decimal";
        if !is_standard || !outline.is_symbol(start + 1, '(') {
            return None;
        }

        let sizes = outline.arguments(start);
        let number = |size: &Span| outline.tokens[size.start].text.parse().ok();
        Some(Self {
            cast,
            data_type: start..outline.partner(start + 1) + 1,
            precision: number(sizes.first()?)?,
            scale: sizes.get(1).map_or(Some(0), number)?,
        })
    }

    /// ClickHouse reads the digits of a number before `::` without making a float of them.
    fn is_of_digits(&self, outline: &Outline<'_>) -> bool {
        let value = self.cast.value(outline);
        self.cast.is_operator()
            && value.len() == 1
            && outline.is_kind(value.start, TokenKind::Number)
    }
}

/// Returns the values of the casts, for [`read_floats_as_printed`].
pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) -> Vec<Probe> {
    let outline = rewriter.outline;
    let casts: Vec<_> = (outline.outside_apply().into_iter())
        .filter_map(|index| DecimalCast::at(outline, index))
        .collect();
    if casts.is_empty() {
        return Vec::new();
    }

    let values = round_casts(rewriter, &casts);
    divide_as_floats(rewriter, &casts);
    values
}

fn round_casts(rewriter: &mut Rewriter<'_>, casts: &[DecimalCast]) -> Vec<Probe> {
    let outline = rewriter.outline;
    let mut probes: Vec<Probe> = Vec::new();
    for decimal in casts {
        let value = decimal.cast.value(outline);
        if decimal.scale >= DIGITS_256 || !rewriter.corrects(Rule::Decimals, value.clone()) {
            continue;
        }

        // One more digit decides which way to round.
        let digits = if decimal.precision <= DIGITS_64 {
            DIGITS_128
        } else {
            DIGITS_256
        };
        let wider = format!("Decimal({digits}, {})", decimal.scale + 1);
        let after = format!(
            ", {}) AS {})",
            decimal.scale,
            rewriter.text(decimal.data_type.clone())
        );
        rewriter
            .edits
            .replace_all(decimal.data_type.clone(), &wider);
        rewriter
            .edits
            .wrap(decimal.cast.span(outline), "CAST(round(", &after);

        if !decimal.cast.is_literal && !decimal.is_of_digits(outline) {
            probes.push(vec![value]);
        }
    }
    probes
}

/// A float stands for the digits that it prints. Its binary value may lie just below them, as that of 1.005 does.
pub(super) fn read_floats_as_printed(rewriter: &mut Rewriter<'_>, probes: &[Probe]) {
    types::inspect(rewriter, probes, "Float", |rewriter, number, types| {
        if types
            .iter()
            .all(|name| base_type(name).starts_with("Float"))
        {
            rewriter
                .edits
                .wrap(probes[number][0].clone(), "toString(", ")");
        }
    });
}

/// A decimal with more digits would not do: the digits of its products add up, until they wrap around.
fn divide_as_floats(rewriter: &mut Rewriter<'_>, casts: &[DecimalCast]) {
    let outline = rewriter.outline;
    let type_tokens: Vec<_> = casts.iter().map(|it| it.data_type.start).collect();
    let slashes =
        (outline.outside_apply().into_iter()).filter(|&index| outline.is_symbol(index, '/'));
    for slash in slashes {
        let dividend = product_before(outline, slash);
        let quotient = dividend.start..value_starting_at(outline, slash + 1).end;
        if depends_on(outline, quotient, &type_tokens)
            && rewriter.corrects(Rule::Decimals, dividend.clone())
        {
            rewriter.edits.wrap(dividend, "toFloat64(", ")");
        }
    }
}
