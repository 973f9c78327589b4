//! Decimals in the standard's spelling, such as `numeric(10, 2)`.
//!
//! ClickHouse cuts off the digits that a cast has no room for, and gives a quotient no more digits than its dividend.

use sql_syntax::TokenKind;

use super::Rewriter;
use super::casts::Cast;
use super::corrections::Rule;
use super::operands::{operand_after, product_before, value_starting_at};
use super::origins::depends_on;
use super::outline::{Clause, Outline, Span};
use super::types::{self, base_type};

/// The most digits of a decimal in 64, 128 and 256 bits.
const DIGITS_64: u32 = 18;
const DIGITS_128: u32 = 38;
const DIGITS_256: u32 = 76;

/// The error of a few operations on floats, where `_unit` is that of the last digit to keep. It stays below the 15th
/// digit, and below the microseconds of a time in seconds.
const ERROR: &str = "greatest(abs(_value) * 4e-16, least(abs(_value) * 8e-16, _unit * 1e-7))";
/// A sum has the errors of all its terms, however small it is. This too stays below a time's microseconds.
const SUM_ERROR: &str =
    "greatest(abs(_value) * 4e-16, least(abs(_value) * 4e-15, 5e-7), _unit * 5e-10)";
/// A share of `_unit`. Large values must keep their digits.
const ERROR_MAX: f64 = 0.01;

/// A value that loses digits in a cast, or in a function such as `round`.
pub(super) struct Rounding {
    value: Span,
    /// The number of digits that stay after the point, if there are any.
    scale: Option<Span>,
    /// An expression of `_value`. Its sign is the side whose result a value on a boundary gets.
    direction: &'static str,
    is_decimal_cast: bool,
    has_quotient: bool,
    has_sum: bool,
}

impl Rounding {
    fn at(outline: &Outline<'_>, index: usize, slashes: &[usize], sums: &[usize]) -> Option<Self> {
        let decimal = DecimalCast::at(outline, index);
        let (name, value, arguments) = if let Some(cast) = Cast::at(outline, index) {
            let name = outline.tokens.get(cast.data_type)?.value();
            let sizes = decimal.as_ref().map(|_| outline.arguments(cast.data_type));
            (name.to_ascii_lowercase(), cast.value(outline), sizes)
        } else {
            let name = outline.call(index)?;
            let arguments = outline.arguments(index);
            (name, arguments.first()?.clone(), Some(arguments))
        };

        let direction = match name.trim_end_matches(|c: char| c.is_ascii_digit()) {
            "floor" => "1",
            // Zero must not become -0.
            "ceil" | "ceiling" => "-(_value != 0)",
            "round" | "trunc" | "truncate" | "toint" | "touint" | "int" | "uint" | "integer"
            | "bigint" | "smallint" | "tinyint" => "sign(_value)",
            _ if decimal.as_ref()?.may_take_float(outline) => "sign(_value)",
            _ => return None,
        };
        Some(Self {
            scale: arguments.and_then(|it| it.get(1).cloned()),
            direction,
            is_decimal_cast: decimal.is_some(),
            has_quotient: depends_on(outline, value.clone(), slashes),
            has_sum: depends_on(outline, value.clone(), sums),
            value,
        })
    }

    /// Moves a float over the boundary that the exact quotient lies on, as for 66.5 or `29 / 100 * 100`. A cast to a
    /// decimal would refuse infinity and large values. The lambda spares copies, which multiply in a chain of aliases.
    fn allow_for_error(&self, rewriter: &mut Rewriter<'_>) {
        let error = if self.has_sum { SUM_ERROR } else { ERROR };
        let shift = format!("{} * least({error}, _unit * {ERROR_MAX})", self.direction);
        let scale = self.scale.clone().map(|span| rewriter.text(span));
        let unit = format!("pow(0.1, {})", scale.as_deref().unwrap_or("0"));
        let after = format!("], [{unit}])[1]");

        // A constant must stay one for `LIMIT`, `WITH FILL` and pushdown, and ClickHouse folds no lambda.
        let value = rewriter.text(self.value.clone());
        let call = format!("arrayMap((_value, _unit) -> {shift}, [{value}{after}");
        let selected = format!("if(isConstant({call}), {call}, NULL)");
        let answer = (rewriter.analyzer).answer(&rewriter.query_at(self.value.start, &selected));

        let mut selects = rewriter.outline.selects.iter();
        if let Some(constant) = answer.and_then(|text| text.trim().parse::<f64>().ok()) {
            (rewriter.edits).wrap(self.value.clone(), "plus(", &format!(", {constant:e})"));
        } else if selects.any(|select| select.clause(Clause::Interpolate).is_some()) {
            // ClickHouse cannot interpolate a column that has a lambda.
            let alias = format!("_value_{}_{}", self.value.start, self.value.end);
            let shift = shift.replace("_value", &alias).replace("_unit", &unit);
            let after = format!(") AS {alias}, {shift})");
            (rewriter.edits).wrap(self.value.clone(), "plus(toFloat64(", &after);
        } else {
            let before = format!("arrayMap((_value, _unit) -> _value + {shift}, [");
            rewriter.edits.wrap(self.value.clone(), &before, &after);
        }
    }
}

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
    fn may_take_float(&self, outline: &Outline<'_>) -> bool {
        let value = self.cast.value(outline);
        let is_digits = self.cast.is_operator()
            && value.len() == 1
            && outline.is_kind(value.start, TokenKind::Number);
        !is_digits && !self.cast.is_literal && self.scale < DIGITS_256
    }
}

/// Returns the roundings that need [`round_floats`].
pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) -> Vec<Rounding> {
    let outline = rewriter.outline;
    let casts: Vec<_> = (outline.outside_apply().into_iter())
        .filter_map(|index| DecimalCast::at(outline, index))
        .collect();
    if casts.is_empty() {
        return Vec::new();
    }

    round_casts(rewriter, &casts);
    let slashes = divide_as_floats(rewriter, &casts);
    let mut sums = outline.outside_apply();
    sums.retain(|&index| depends_on(outline, terms(outline, index), &slashes));

    let mut roundings: Vec<_> = (outline.outside_apply().into_iter())
        .filter_map(|index| Rounding::at(outline, index, &slashes, &sums))
        .filter(|rounding| rounding.is_decimal_cast || rounding.has_quotient)
        .filter(|rounding| rewriter.corrects(Rule::Decimals, rounding.value.clone()))
        .collect();
    // The value of an outer one depends on the correction of an inner one.
    roundings.sort_by_key(|rounding| rounding.value.end);
    roundings
}

/// The tokens that the operator or aggregate at `index` adds up, if it is such.
fn terms(outline: &Outline<'_>, index: usize) -> Span {
    let is_operator = |&token: &usize| matches!(outline.tokens[token].text, "+" | "-" | "%");
    if is_operator(&index) && !outline.is_operand(index) {
        let rest = operand_after(outline, index + 1);
        let next = outline.level(rest.clone()).skip(1).find(is_operator);
        product_before(outline, index).start..next.unwrap_or(rest.end)
    } else if outline.is_any_keyword(index, &["sum", "sumif", "avg", "avgif"]) {
        index + 1..outline.partner(index + 1)
    } else {
        Span::default()
    }
}

fn round_casts(rewriter: &mut Rewriter<'_>, casts: &[DecimalCast]) {
    let outline = rewriter.outline;
    for decimal in casts {
        let value = decimal.cast.value(outline);
        if decimal.scale >= DIGITS_256 || !rewriter.corrects(Rule::Decimals, value) {
            continue;
        }

        // One more digit decides which way to round.
        let digits = if decimal.precision <= DIGITS_64 {
            DIGITS_128
        } else {
            DIGITS_256
        };
        let wider = format!("Decimal({digits}, {})", decimal.scale + 1);
        let original = rewriter.text(decimal.data_type.clone());
        let after = format!(", {}) AS {original})", decimal.scale);

        let edits = &mut rewriter.edits;
        edits.replace_all(decimal.data_type.clone(), &wider);
        edits.wrap(decimal.cast.span(outline), "CAST(round(", &after);
    }
}

/// Rounds floats like the decimals that they stand for.
pub(super) fn round_floats(rewriter: &mut Rewriter<'_>, roundings: &[Rounding]) {
    let probes: Vec<_> = roundings.iter().map(|it| vec![it.value.clone()]).collect();
    types::inspect_numbers(rewriter, &probes, "Float", |rewriter, number, types| {
        let rounding = &roundings[number];
        if rounding.has_quotient && base_type(&types[0]) == "Float64" {
            rounding.allow_for_error(rewriter);
        }
        // A float stands for the digits that it prints. Its binary value may lie just below them, as that of 1.005 does.
        if rounding.is_decimal_cast && base_type(&types[0]).starts_with("Float") {
            (rewriter.edits).wrap(rounding.value.clone(), "toString(", ")");
        }
    });
}

/// A decimal with more digits would not do: the digits of its products add up, until they wrap around.
/// Returns the slashes of the quotients.
fn divide_as_floats(rewriter: &mut Rewriter<'_>, casts: &[DecimalCast]) -> Vec<usize> {
    let outline = rewriter.outline;
    let type_tokens: Vec<_> = casts.iter().map(|it| it.data_type.start).collect();
    let is_slash = |&index: &usize| outline.is_symbol(index, '/');
    let mut converted = Vec::new();
    for slash in outline.outside_apply().into_iter().filter(is_slash) {
        let dividend = product_before(outline, slash);
        let quotient = dividend.start..value_starting_at(outline, slash + 1).end;
        if depends_on(outline, quotient, &type_tokens)
            && rewriter.corrects(Rule::Decimals, dividend.clone())
        {
            rewriter.edits.wrap(dividend, "toFloat64(", ")");
            converted.push(slash);
        }
    }
    converted
}
