//! Notices columns of numbers that become text because of a sign or a unit, as in `$188.04`, `(78.00)` or `21.5 °C`.
//!
//! The import asks about them. It removes nothing unasked, since recurring imports rely on the types that they have stored.

use std::collections::HashSet;
use std::fmt;

use points::FieldType;

use super::error::{ExampleCell, shell_quote_list};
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

/// The fields that would be stored as text although all their digits belong to such numbers, each with an example.
#[derive(Debug)]
pub struct SignedNumbers(Vec<(String, ExampleCell)>);

impl SignedNumbers {
    pub(super) fn find(fields: &[FieldProfile]) -> Option<Self> {
        let mut seen_names = HashSet::new();
        let found: Vec<(String, ExampleCell)> = fields
            .iter()
            .filter(|field| field.field_type == Some(FieldType::String) && !field.has_explicit_type)
            .filter_map(|field| Some((field.name.clone(), field.number_with_sign()?.clone())))
            .filter(|(name, _)| seen_names.insert(name.clone()))
            .collect();
        (!found.is_empty()).then_some(Self(found))
    }
}

impl fmt::Display for SignedNumbers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = || self.0.iter().map(|(_, cell)| &cell.value);
        let has_other_signs = values().any(|value| normalize_accounting(value).is_none());
        let remedy = match (has_other_signs, values().any(|value| value.contains('('))) {
            (true, true) => "--strip-units --accounting",
            (true, false) => "--strip-units",
            (false, _) => "--accounting",
        };

        let names: Vec<String> = self.0.iter().map(|(name, _)| format!("{name:?}")).collect();
        let types: Vec<String> = self
            .0
            .iter()
            .map(|(name, _)| format!("{name}=string"))
            .collect();
        write!(
            f,
            "column{} {}: numbers with a sign or a unit, such as {}, would be stored as text, and a field that has text \
             rejects numbers; use {remedy} to store numbers, or --types {} to store text",
            if names.len() == 1 { "" } else { "s" },
            names.join(", "),
            self.0[0].1,
            shell_quote_list(&types)
        )
    }
}
