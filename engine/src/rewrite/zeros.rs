//! Turns a computed -0.0 into 0. ClickHouse compares the bits of keys, and so has two groups for `round(degrees)`.
//!
//! Each operation that can make a negative zero is corrected, wherever it stands. A key then still equals the same
//! expression in other clauses. The scans do the same for stored values.

use sql_syntax::TokenKind;

use super::Rewriter;
use super::casts::Cast;
use super::operands::{product_before, value_starting_at};
use super::outline::{Outline, Span};
use super::types::{self, base_type};

#[rustfmt::skip]
const FUNCTIONS: [&str; 12] = [
    "round", "roundbankers", "trunc", "truncate", "ceil", "ceiling", "negate", "multiply", "divide", "modulo", "mod",
    "jsonextractfloat",
];
/// A statement can have a key only if it has one of these.
#[rustfmt::skip]
const BEFORE_KEYS: [&str; 13] = [
    "by", "distinct", "in", "any", "some", "all", "join", "union", "except", "intersect", "case", "transform", "has",
];

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    let may_have_key = |index: usize| {
        outline.is_any_keyword(index, &BEFORE_KEYS)
            || (outline.call(index))
                .is_some_and(|it| it.contains("uniq") || it.contains("distinct"))
    };
    if !outline.all().any(may_have_key) {
        return;
    }

    let probes: Vec<_> = (outline.outside_apply().into_iter())
        .filter_map(|index| operation_at(outline, index))
        .map(|operation| vec![operation])
        .collect();
    let mut floats = Vec::new();
    types::inspect_numbers(rewriter, &probes, "Float", |_, number, types| {
        floats.push((number, base_type(&types[0]).to_owned()));
    });

    for (number, data_type) in floats {
        let operation = probes[number][0].clone();
        match data_type.as_str() {
            "Float64" => rewriter.edits.wrap(operation, "plus(", ", 0)"),
            "Float32" => rewriter.edits.wrap(operation, "toFloat32(plus(", ", 0))"),
            _ => {}
        }
    }
}

/// The expression whose function or operator is at `index`, if its result can be -0.0 although its operands are not.
fn operation_at(outline: &Outline<'_>, index: usize) -> Option<Span> {
    // A text such as `-0.0` can be parsed.
    if let Some(cast) = Cast::at(outline, index) {
        let name = outline.tokens.get(cast.data_type)?.value().to_lowercase();
        return (name.contains("float") || name == "double").then(|| cast.span(outline));
    }
    if let Some(name) = outline.call(index) {
        let is_candidate = outline.is_operand(index)
            && (FUNCTIONS.contains(&name.as_str()) || name.starts_with("tofloat"));
        return is_candidate.then(|| index..outline.call_end(index));
    }

    let is_positive = |span: &Span| match &outline.tokens[span.clone()] {
        [number] if number.kind == TokenKind::Number => number.text.parse() != Ok(0.0),
        _ => false,
    };
    let symbol = outline.tokens[index].text;
    if !matches!(symbol, "-" | "*" | "/" | "%") || (symbol == "-") != outline.is_operand(index) {
        return None;
    }

    let right = value_starting_at(outline, index + 1);
    if symbol == "-" {
        return (!is_positive(&right)).then_some(index..right.end);
    }
    let left = product_before(outline, index);
    let keeps_sign = is_positive(&left) || (symbol != "%" && is_positive(&right));
    (!keeps_sign).then_some(left.start..right.end)
}
