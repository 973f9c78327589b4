//! Notices columns of numbers that become text because of a sign or a unit, as in `$188.04`, `(78.00)` or `21.5 °C`.
//!
//! They are removed only on request, since recurring imports rely on the types that they have stored so far.

use std::collections::HashSet;

use points::FieldType;

use super::error::shell_quote_list;
use super::fields::FieldProfile;
use super::number::{NumberShape, normalize_accounting};
use super::units::Quantity;

/// Returns true if a text that is not a number would be one without the signs at its ends, or without its unit.
pub(super) fn is_number_with_sign(text: &str) -> bool {
    // Several countries put a letter or two before their dollar sign, as in `R$` and `US$`.
    let without_country = match text.split_once('$') {
        Some((country, amount)) if is_country_prefix(country) => amount,
        _ => text,
    };

    NumberShape::detect(without_country.trim_matches(is_sign)).is_some()
        || Quantity::parse(text).is_some_and(|quantity| quantity.is_evident)
}

pub(super) fn is_country_prefix(text: &str) -> bool {
    text.len() <= 2 && text.bytes().all(|byte| byte.is_ascii_uppercase())
}

pub(super) fn is_currency(character: char) -> bool {
    matches!(character, '$' | '¢'..='¥' | '฿' | '\u{20a0}'..='\u{20cf}')
}

fn is_sign(character: char) -> bool {
    is_currency(character) || character.is_whitespace() || "%‰°()+-−".contains(character)
}

/// Names the fields that are stored as text although all their digits belong to such numbers.
pub(super) fn note(fields: &[FieldProfile]) -> Option<String> {
    let mut seen_names = HashSet::new();
    let (names, examples): (Vec<&str>, Vec<_>) = fields
        .iter()
        .filter(|field| field.field_type == Some(FieldType::String) && !field.has_explicit_type)
        .filter_map(|field| Some((field.name.as_str(), field.number_with_sign()?)))
        .filter(|(name, _)| seen_names.insert(*name))
        .unzip();
    let example = examples.first()?;

    let has_other_signs = examples
        .iter()
        .any(|cell| normalize_accounting(&cell.value).is_none());
    let has_parentheses = examples.iter().any(|cell| cell.value.contains('('));
    let remedy = if has_other_signs && has_parentheses {
        "use --strip-units and --accounting"
    } else if has_other_signs {
        "use --strip-units"
    } else {
        "use --accounting"
    };

    let noun = if names.len() == 1 {
        "column"
    } else {
        "columns"
    };
    let quoted: Vec<String> = names.iter().map(|name| format!("{name:?}")).collect();
    let types: Vec<String> = names.iter().map(|name| format!("{name}=string")).collect();
    let types: Vec<&str> = types.iter().map(String::as_str).collect();
    Some(format!(
        "{noun} {}: numbers with a sign or a unit, such as {example}, are stored as text, and a field that has text rejects \
         numbers. To store numbers, {remedy}. Drop the field first if it is already stored. If you want text, use \
         --types {}",
        quoted.join(", "),
        shell_quote_list(&types)
    ))
}
