//! A product of integers that is divided with `/` is computed in floats.
//!
//! ClickHouse has no checked arithmetic, and `bytes * 8 * 1000000000 / nanoseconds` wraps around on a fast link. The
//! quotient is a float anyway, so no result changes its type.

use sql_protocol::ColumnType;
use sql_syntax::TokenKind;

use super::Rewriter;
use super::corrections::Rule;
use super::operands::{factor_before, product_before, value_starting_at};
use super::outline::{Outline, Span};
use super::types::{self, base_type};

/// A product of integers with no more bits than this between them cannot overflow.
const SAFE_BITS: u32 = 63;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Number {
    Integer { bits: u32 },
    Float,
}

impl Number {
    /// `None` for any other type. A decimal, for example, would make the quotient a decimal.
    fn of_type(data_type: &str) -> Option<Self> {
        let name = base_type(data_type);
        if name.starts_with("Float") {
            return Some(Self::Float);
        }

        let size = name.trim_start_matches('U').strip_prefix("Int");
        let bits = size.map_or((name == "Bool").then_some(1), |size| size.parse().ok())?;
        Some(Self::Integer { bits })
    }

    /// The number that a literal or a field stands for, without a question to ClickHouse.
    fn evident(rewriter: &Rewriter<'_>, value: &Span) -> Option<Self> {
        let outline = rewriter.outline;
        if value.len() > 1 || !outline.is_kind(value.start, TokenKind::Number) {
            let is_float = rewriter.column_type(value.clone()) == Some(ColumnType::Float);
            return is_float.then_some(Self::Float);
        }

        let text = outline.tokens.get(value.start)?.text;
        match text.parse::<u64>() {
            Ok(number) => Some(Self::Integer {
                bits: number.bit_width(),
            }),
            Err(_) => text.parse::<f64>().is_ok().then_some(Self::Float),
        }
    }

    fn integer_bits(self) -> Option<u32> {
        match self {
            Self::Integer { bits } => Some(bits),
            Self::Float => None,
        }
    }
}

struct Quotient {
    dividend: Span,
    /// The factors of the dividend, and then the divisor.
    values: Vec<Span>,
}

impl Quotient {
    /// The quotient whose slash is at `index`, unless its tokens show that it multiplies no integers.
    fn at(rewriter: &Rewriter<'_>, index: usize) -> Option<Self> {
        let outline = rewriter.outline;
        if !outline.is_symbol(index, '/') {
            return None;
        }

        let dividend = product_before(outline, index);
        let mut values = Vec::new();
        let mut may_multiply_integers = false;
        let mut pending = vec![dividend.clone()];
        while let Some(value) = pending.pop() {
            let Some([left, right]) = factors(outline, value.clone()) else {
                values.push(value);
                continue;
            };
            may_multiply_integers |= !is_float(rewriter, &left) && !is_float(rewriter, &right);
            pending.extend([right, left]);
        }

        values.push(value_starting_at(outline, index + 1));
        may_multiply_integers.then_some(Self { dividend, values })
    }

    /// `numbers` describes each of the values.
    fn widen(&self, rewriter: &mut Rewriter<'_>, numbers: &[Number]) {
        let factors = self.values[..self.values.len() - 1].iter().zip(numbers);
        let (integers, bits): (Vec<_>, Vec<_>) = factors
            .filter_map(|(factor, number)| Some((factor.clone(), number.integer_bits()?)))
            .unzip();
        let can_overflow = integers.len() > 1 && bits.iter().sum::<u32>() > SAFE_BITS;
        if !can_overflow || !rewriter.corrects(Rule::Products, self.dividend.clone()) {
            return;
        }

        for factor in integers {
            rewriter.edits.wrap(factor, "toFloat64(", ")");
        }
        // Adding 0 turns the -0.0 of `0 * -8` back into 0.
        rewriter.edits.wrap(self.dividend.clone(), "plus(", ", 0)");
    }
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) {
    let quotients: Vec<_> = (rewriter.outline.outside_apply().into_iter())
        .filter_map(|index| Quotient::at(rewriter, index))
        .collect();

    let open: Vec<_> = (quotients.iter())
        .flat_map(|quotient| quotient.values.iter().cloned())
        .filter(|value| Number::evident(rewriter, value).is_none())
        .collect();
    let mut found = types::of_values(rewriter, &open, "Int|Float|Bool").into_iter();

    for quotient in quotients {
        // Each open value must take its type from the list, even after one that is no number.
        let numbers: Vec<_> = (quotient.values.iter())
            .map(|value| {
                Number::evident(rewriter, value).or_else(|| Number::of_type(&found.next()??))
            })
            .collect();
        if let Some(numbers) = numbers.into_iter().collect::<Option<Vec<_>>>() {
            quotient.widen(rewriter, &numbers);
        }
    }
}

/// The two sides of the last operator of a value, if that is `*`. The value may be in brackets, and have signs before them.
fn factors(outline: &Outline<'_>, mut value: Span) -> Option<[Span; 2]> {
    loop {
        let last = factor_before(outline, value.end);
        if last.start > value.start {
            let operator = last.start - 1;
            let is_product = outline.is_symbol(operator, '*')
                && product_before(outline, operator).start == value.start;
            return is_product.then_some([value.start..operator, last]);
        }

        let start = value
            .clone()
            .find(|&index| !outline.is_symbol(index, '-'))?;
        let inner = outline.without_brackets(start..value.end);
        if inner.start == start {
            return None;
        }
        value = inner;
    }
}

/// Returns true if a value is evidently a float, or is a product whose first or last factor is one.
fn is_float(rewriter: &Rewriter<'_>, value: &Span) -> bool {
    let is_evident = |value: &Span| Number::evident(rewriter, value) == Some(Number::Float);
    let outline = rewriter.outline;
    is_evident(&value_starting_at(outline, value.start))
        || is_evident(&factor_before(outline, value.end))
}
