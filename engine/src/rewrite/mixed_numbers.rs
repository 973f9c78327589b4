//! An integer beside a float becomes a float, and a `UInt64` beside a signed integer becomes an `Int64`.
//!
//! ClickHouse finds no common type for these. It then makes a `Variant`, whose nulls are
//! counted and whose values equal none of the other type, or refuses the statement. Later versions have the setting
//! `allow_lossy_numeric_supertype`, which can replace [`convert_operands`] except for joins.

use std::collections::BTreeSet;

use sql_protocol::EngineError;
use sql_syntax::{TokenKind, quote_identifier};

use super::corrections::Rule;
use super::edits::Edits;
use super::names::is_matcher;
use super::operands::{alternatives, operand_after, operand_before, operator_at};
use super::outline::{Clause, Outline, Select, Span};
use super::set_operations::{bare_select, distinct_names, operations};
use super::sources::sources;
use super::types::{self, Probe, base_type};
use super::{Rewriter, integers};
use crate::settings::MAKES_VARIANTS;
use crate::statement::Statement;

/// A float cannot hold all values of these, or of `UInt32` together with a signed type. `Int32` may stand for
/// any of them in [`types::inspect_numbers`].
const WIDE_INTEGERS: [&str; 8] = [
    "Int32", "UInt32", "Int64", "UInt64", "Int128", "UInt128", "Int256", "UInt256",
];
/// ClickHouse gives a literal with fewer digits a type that fits into a float.
const WIDE_LITERAL_DIGITS: usize = 10;

/// What a number becomes beside the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Conversion {
    ToFloat,
    /// This fails for a value above 2^63. `Int128` would hold it, but few clients can read that type.
    ToSigned {
        is_nullable: bool,
    },
}

impl Conversion {
    fn apply(self, value: &str) -> String {
        match self {
            Self::ToFloat => format!("toFloat64({value})"),
            Self::ToSigned { is_nullable } => {
                let (before, after) = integers::conversion(value, is_nullable);
                format!("{before}{value}{after}")
            }
        }
    }
}

/// The positions of the values to convert.
type Conversions = Vec<(usize, Conversion)>;

pub(super) fn rewrite(
    rewriter: &mut Rewriter<'_>,
    statement: &Statement<'_>,
) -> Result<(), EngineError> {
    if chooses_mixed_type(rewriter.outline, statement) {
        return Ok(());
    }

    // The types of expressions and those of columns depend on each other.
    while convert_operands(rewriter)? || convert_columns(rewriter) {}
    Ok(())
}

/// A user who sets [`MAKES_VARIANTS`], or reads a member as in `value.Int64`, has chosen what such values become.
fn chooses_mixed_type(outline: &Outline<'_>, statement: &Statement<'_>) -> bool {
    let reads_member = outline.all().any(|index| {
        outline.is_symbol(index, '.')
            && (outline.name(index + 1))
                .is_some_and(|name| name == "Float64" || WIDE_INTEGERS.contains(&&*name))
    });
    reads_member || (statement.setting_names()).any(|name| name == MAKES_VARIANTS)
}

/// Returns true if the statement's variants are the user's own choice.
pub(super) fn asks_for_variants(statement: &Statement<'_>) -> bool {
    let outline = Outline::new(statement.body);
    chooses_mixed_type(&outline, statement)
        || (outline.tokens.iter()).any(|token| token.text.contains("Variant"))
}

fn conversions<'a>(types: impl Iterator<Item = &'a str> + Clone) -> Conversions {
    let floats = integers_beside_float(types.clone());
    if floats.is_empty() {
        return unsigned_beside_signed(types);
    }
    (floats.into_iter().map(|it| (it, Conversion::ToFloat))).collect()
}

fn unsigned_beside_signed<'a>(types: impl Iterator<Item = &'a str> + Clone) -> Conversions {
    const SIGNED: [&str; 4] = ["Int8", "Int16", "Int32", "Int64"];
    const OTHERS: [&str; 6] = ["UInt8", "UInt16", "UInt32", "UInt64", "Bool", "Nothing"];
    let mut names = types.clone().map(base_type);
    let are_integers = (names.clone()).all(|name| SIGNED.contains(&name) || OTHERS.contains(&name));
    if !are_integers || !names.any(|name| SIGNED.contains(&name)) {
        return Vec::new();
    }

    let unsigned = types
        .enumerate()
        .filter(|(_, name)| base_type(name) == "UInt64");
    let convert = |(position, name): (usize, &str)| {
        let is_nullable = name.contains("Nullable");
        (position, Conversion::ToSigned { is_nullable })
    };
    unsigned.map(convert).collect()
}

/// The positions of the integers that must become floats. Decimals count too, since their own quotients are floats.
fn integers_beside_float<'a>(types: impl Iterator<Item = &'a str>) -> Vec<usize> {
    let types: Vec<_> = types.map(base_type).collect();
    // Such a `Variant` is about to become a float itself.
    let members = types.iter().flat_map(|name| {
        let inner = name
            .strip_prefix("Variant(")
            .and_then(|it| it.strip_suffix(')'));
        let parts = inner.unwrap_or(name).split(", ");
        // The scale in `Decimal(10, 2)` is no member.
        parts.filter(|part| !part.starts_with(|c: char| c.is_ascii_digit()))
    });
    let is_number = |name: &str| {
        ["Float", "Decimal", "UInt", "Bool", "Nothing"]
            .iter()
            .any(|start| name.starts_with(start))
            || (name.starts_with("Int") && !name.starts_with("Interval"))
    };
    if !members.clone().all(is_number) || !members.clone().any(|name| name.starts_with("Float")) {
        return Vec::new();
    }

    (0..types.len())
        .filter(|&position| {
            WIDE_INTEGERS.contains(&types[position]) || types[position].starts_with("Decimal")
        })
        .collect()
}

/// Returns true if there was one to convert.
fn convert_operands(rewriter: &mut Rewriter<'_>) -> Result<bool, EngineError> {
    let outline = rewriter.outline;
    let mut expressions = outline.outside_apply();
    expressions.retain(|&index| may_be_mixed(outline, &operands(outline, index)));

    // These ignore the types after a value that is never null, and so are valid without a common type.
    let is_coalesce = |&index: &usize| outline.is_any_keyword(index, &["coalesce", "ifnull"]);
    if !expressions.iter().all(is_coalesce) && has_common_types(rewriter) {
        expressions.retain(is_coalesce);
    }

    let mut probes: Vec<Probe> = (expressions.into_iter())
        .map(|index| operands(outline, index))
        .collect();
    let keys = (outline.selects.iter()).flat_map(|select| join_keys(outline, select));
    probes.extend(keys.filter(|values| may_be_mixed(outline, values)));

    let wanted = "Float.*(Decimal|Int(32|64|128|256))|(Decimal|Int(32|64|128|256)).*Float";
    let corrections_before = rewriter.made.len();
    let mut seen = BTreeSet::new();
    types::inspect_numbers(rewriter, &probes, wanted, |rewriter, number, types| {
        seen.extend(types.iter().map(|name| base_type(name).to_owned()));
        for position in integers_beside_float(types.iter().map(String::as_str)) {
            let value = probes[number][position].clone();
            if rewriter.corrects(Rule::MixedNumbers, value.clone()) {
                rewriter.edits.wrap(value, "toFloat64(", ")");
            }
        }
    });

    let has_signed = seen.iter().any(|name| name.starts_with("Int"));
    if rewriter.made.len() == corrections_before && has_signed && seen.contains("UInt64") {
        convert_unsigned(rewriter, &probes)?;
    }
    Ok(rewriter.made.len() > corrections_before)
}

/// This asks again, because [`types::inspect_numbers`] does not tell the sign of a nested value.
fn convert_unsigned(rewriter: &mut Rewriter<'_>, probes: &[Probe]) -> Result<(), EngineError> {
    let mut result = Ok(());
    let wanted = r"\bInt.*UInt64|UInt64.*\bInt";
    types::inspect(rewriter, probes, wanted, |rewriter, number, types| {
        for (position, conversion) in unsigned_beside_signed(types.iter().map(String::as_str)) {
            let value = probes[number][position].clone();
            if result.is_ok() && rewriter.corrects(Rule::MixedNumbers, value.clone()) {
                let is_nullable = conversion == Conversion::ToSigned { is_nullable: true };
                result = integers::convert(rewriter, value, is_nullable);
            }
        }
    });
    result
}

/// Returns true if the statement is valid without a `Variant`. This does not check the keys in `ON`.
fn has_common_types(rewriter: &Rewriter<'_>) -> bool {
    let query = rewriter.query(&rewriter.edits);
    let question = format!("DESCRIBE ({query}) SETTINGS {MAKES_VARIANTS} = 0");
    rewriter.analyzer.analyze(&question).is_ok()
}

/// The values for which the expression at `index` needs a common type.
fn operands(outline: &Outline<'_>, index: usize) -> Vec<Span> {
    if is_list_of_in(outline, index) {
        return Vec::new();
    }

    let is_array = outline.is_symbol(index, '[')
        && (outline.is_operand(index) || outline.is_keyword(index.wrapping_sub(1), "array"));
    if is_array {
        return outline.split(index + 1..outline.partner(index));
    }

    let arguments = || outline.arguments(index).into_iter();
    match outline.call(index).as_deref() {
        Some("array" | "greatest" | "least") => arguments().collect(),
        Some("map") => arguments().skip(1).step_by(2).collect(),
        Some("lag" | "lead" | "laginframe" | "leadinframe") => arguments().step_by(2).collect(),
        _ => alternatives(outline, index),
    }
}

/// The values of an array after `IN` need no common type, since each is converted to that of the left side.
fn is_list_of_in(outline: &Outline<'_>, index: usize) -> bool {
    let is_opening =
        |token: usize| outline.is_symbol(token, '(') || outline.is_keyword(token, "array");

    (outline.is_symbol(index, '[') || outline.is_keyword(index, "array"))
        && (0..index)
            .rfind(|&token| !is_opening(token))
            .is_some_and(|token| outline.is_keyword(token, "in"))
}

/// The operands of each comparison in `ON` that can be a key.
fn join_keys(outline: &Outline<'_>, select: &Select) -> Vec<Vec<Span>> {
    let from = select.clause(Clause::From).unwrap_or_default();
    let is_asof = (outline.level(from.clone())).any(|index| outline.is_keyword(index, "asof"));
    let operator = |index: usize| {
        if outline.is_keyword(index, "is") && outline.is_keyword(index + 2, "distinct") {
            return Some(index..index + 4);
        }
        let (span, symbols) = operator_at(outline, index)?;
        (is_asof || ["=", "==", "<=>"].contains(&symbols.as_str())).then_some(span)
    };

    (outline.own_tokens(from))
        .filter_map(operator)
        .map(|span| {
            vec![
                operand_before(outline, span.start),
                operand_after(outline, span.end),
            ]
        })
        .collect()
}

/// Returns false if the tokens show that there is nothing to convert, which spares most statements the question.
fn may_be_mixed(outline: &Outline<'_>, values: &[Span]) -> bool {
    let mut open_values = 0;
    let mut may_have_integer = false;
    for value in values {
        if value.is_empty() || is_matcher(outline, value.clone()) {
            return false;
        }

        match &outline.tokens[value.clone()] {
            [text] if text.kind == TokenKind::String => return false,
            [null] if null.is_keyword("null") => {}
            [number]
                if number.kind == TokenKind::Number && number.text.len() < WIDE_LITERAL_DIGITS =>
            {
                open_values += usize::from(number.text.parse::<u32>().is_err());
            }
            _ => {
                open_values += 1;
                may_have_integer = true;
            }
        }
    }
    may_have_integer && open_values > 1
}

/// Converts the columns of set operations and of `USING`. Returns true if there was one.
fn convert_columns(rewriter: &mut Rewriter<'_>) -> bool {
    let outline = rewriter.outline;
    let operations = operations(outline);
    let has_using = outline
        .all()
        .any(|index| outline.is_keyword(index, "using"));
    if (operations.is_empty() && !has_using) || has_common_types(rewriter) {
        return false;
    }

    let count = rewriter.made.len();
    for sides in operations {
        convert_sides(rewriter, &sides);
    }
    for select in &outline.selects {
        convert_using(rewriter, select);
    }
    rewriter.made.len() > count
}

/// Each side with such integers becomes a subquery, so that its own clauses still see them as integers.
fn convert_sides(rewriter: &mut Rewriter<'_>, sides: &[Span]) -> Option<()> {
    let outline = rewriter.outline;
    // Integers that nothing compares need no common type, and so may be of any size.
    let is_only_listed = sides[0].start == 0
        && sides.last()?.end == outline.tokens.len()
        && (sides[1..].iter()).all(|side| {
            outline.is_keyword(side.start - 2, "union") && outline.is_keyword(side.start - 1, "all")
        });

    // The other sides can use the names in the `WITH` of the first.
    let without_with = |side: &Span| {
        let definitions = bare_select(outline, side).and_then(|select| select.clause(Clause::With));
        definitions.map_or(side.start, |span| span.end)..side.end
    };
    let sides: Vec<_> = sides.iter().map(without_with).collect();
    let columns = (sides.iter())
        .map(|side| types::query_columns(rewriter, &rewriter.edits, side.clone()))
        .collect::<Option<Vec<_>>>()?;

    let mut integers = vec![Conversions::new(); sides.len()];
    for position in 0..columns.iter().map(Vec::len).min()? {
        let types = columns.iter().map(|side| side[position].1.as_str());
        for (side, conversion) in conversions(types) {
            if conversion == Conversion::ToFloat || !is_only_listed {
                integers[side].push((position, conversion));
            }
        }
    }

    // Leading sides are combined as integers, unless the operator after them binds more tightly.
    let mut leading = integers.iter().take_while(|it| **it == integers[0]).count();
    if leading == sides.len() || outline.is_keyword(sides[leading - 1].end, "intersect") {
        leading = 1;
    }
    let first = sides[0].start..sides[leading - 1].end;
    let names = original_names(rewriter, &sides[0], &columns[0]);
    convert_side(rewriter, first, &names, &integers[0]);

    for position in leading..sides.len() {
        let names: Vec<_> = columns[position]
            .iter()
            .map(|(name, _)| name.clone())
            .collect();
        convert_side(
            rewriter,
            sides[position].clone(),
            &names,
            &integers[position],
        );
    }
    Some(())
}

/// The names of the side's columns without the edits that show in those of `columns`.
fn original_names(
    rewriter: &Rewriter<'_>,
    side: &Span,
    columns: &[(String, String)],
) -> Vec<String> {
    let outline = rewriter.outline;
    let unedited = Edits::default();
    if let Some(original) = types::query_columns(rewriter, &unedited, side.clone()) {
        return original.into_iter().map(|(name, _)| name).collect();
    }

    // ClickHouse has no name for what it would have refused.
    let mut names: Vec<_> = columns.iter().map(|(name, _)| name.clone()).collect();
    let items = bare_select(outline, side).map(|select| outline.items(select, Clause::Select));
    let items = items.filter(|items| items.len() == names.len());
    for (name, item) in names.iter_mut().zip(items.into_iter().flatten()) {
        if item.alias.is_none() && rewriter.edits.touches(item.expression.clone()) {
            *name = unedited.apply(outline, item.expression);
        }
    }
    names
}

fn convert_side(rewriter: &mut Rewriter<'_>, side: Span, names: &[String], integers: &Conversions) {
    if integers.is_empty() || !rewriter.corrects(Rule::MixedNumbers, side.clone()) {
        return;
    }

    let distinct = distinct_names(names);
    let columns = (integers.iter())
        .filter_map(|&(position, conversion)| Some((distinct.get(position)?.clone(), conversion)));
    let before = format!("{} (", select_converted(columns, "_side."));
    let after = format!(") AS _side({})", distinct.join(", "));
    rewriter.edits.wrap(side.clone(), &before, &after);

    // Columns of one name have equal values, unless one of them is converted. Repeating the first keeps that name.
    let repeated: Vec<_> = names.iter().map(|name| quote_identifier(name)).collect();
    let is_unique = |&(position, _): &(usize, Conversion)| {
        names
            .iter()
            .filter(|name| Some(*name) == names.get(position))
            .count()
            == 1
    };
    if repeated != distinct && integers.iter().all(is_unique) {
        let before = format!("SELECT _side.{} FROM (", repeated.join(", _side."));
        rewriter.edits.wrap(side, &before, ") AS _side");
    }
}

fn convert_using(rewriter: &mut Rewriter<'_>, select: &Select) {
    let outline = rewriter.outline;
    let from = select.clause(Clause::From).unwrap_or_default();
    let mut keys: Vec<_> = (outline.level(from))
        .filter(|&index| outline.is_keyword(index, "using"))
        .flat_map(|index| index + 1..=outline.partner(index + 1))
        .filter_map(|index| outline.name(index))
        .collect();
    keys.sort();
    keys.dedup();
    if keys.is_empty() {
        return;
    }

    let sources = sources(outline, select);
    let columns: Vec<_> = (sources.iter())
        .map(|source| types::source_columns(rewriter, source.span.clone()).unwrap_or_default())
        .collect();
    let mut integers = vec![Vec::new(); sources.len()];
    for key in keys {
        let types = columns.iter().map(|columns| {
            let column = columns.iter().find(|(name, _)| *name == key);
            column.map_or("Nothing", |(_, data_type)| data_type.as_str())
        });
        for (source, conversion) in conversions(types) {
            integers[source].push((quote_identifier(&key), conversion));
        }
    }

    for (source, integers) in sources.into_iter().zip(integers) {
        if !integers.is_empty() && rewriter.corrects(Rule::MixedNumbers, source.span.clone()) {
            let before = format!("({} ", select_converted(integers.into_iter(), ""));
            source.enclose(rewriter, select, &before);
        }
    }
}

/// The beginning of a query that converts these columns, up to `FROM`.
fn select_converted(
    columns: impl Iterator<Item = (String, Conversion)>,
    qualifier: &str,
) -> String {
    let conversions: Vec<_> = columns
        .map(|(name, conversion)| {
            let value = conversion.apply(&format!("{qualifier}{name}"));
            format!("{value} AS {name}")
        })
        .collect();
    format!("SELECT * REPLACE ({}) FROM", conversions.join(", "))
}
