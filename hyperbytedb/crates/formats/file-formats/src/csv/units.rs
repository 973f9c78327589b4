//! Separates a number from its unit or currency, as in `21.5 °C`, `5.5mph` and `-$1,188.04`.

use super::error::ExampleCell;
use super::number::{NumberShape, normalize_accounting};
use super::signed_numbers::{is_country_prefix, is_currency};

const MAX_UNIT_CHARACTERS: usize = 12;
/// The units that are recognized directly after an integer. Other letters there may belong to a code, as in `2nd` or `4b`.
const COMMON_UNITS: [&str; 18] = [
    "W", "kW", "Wh", "kWh", "V", "mV", "mA", "Hz", "hPa", "kg", "km", "mm", "ms", "mph", "ppm",
    "dB", "dBm", "lx",
];
/// After these, as in `1.5k`, a number has another scale than one without a unit.
const MULTIPLIERS: [&str; 5] = ["k", "K", "M", "G", "B"];

/// A number with a unit.
pub(super) struct Quantity {
    /// With its sign or its parentheses.
    pub(super) number: String,
    pub(super) unit: String,
    /// False if the text may as well be a code.
    pub(super) is_evident: bool,
}

impl Quantity {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let (prefix, rest) = text.split_at(text.find(|ch: char| ch.is_ascii_digit() || ch == '.')?);
        let (digits, suffix) = rest.split_at(number_length(rest));

        let is_opening = |ch: &char| matches!(ch, '-' | '+' | '\u{2212}' | '(');
        let is_closing = |ch: &char| matches!(ch, '-' | ')');
        let currency: String = prefix
            .chars()
            .filter(|ch| !is_opening(ch) && !ch.is_whitespace())
            .collect();
        let unit = suffix.trim_matches(|ch: char| is_closing(&ch) || ch.is_whitespace());
        if currency.is_empty() && unit.is_empty()
            || !is_currency_prefix(&currency)
            || !is_unit(unit)
        {
            return None;
        }

        let number: String = prefix
            .chars()
            .filter(is_opening)
            .chain(digits.chars())
            .chain(suffix.chars().filter(is_closing))
            .collect();
        if NumberShape::detect(&number).is_none() && normalize_accounting(&number).is_none() {
            return None;
        }

        let is_evident = !suffix.starts_with(char::is_alphabetic)
            || digits.contains(['.', ','])
            || COMMON_UNITS.contains(&unit);
        Some(Self {
            number,
            unit: currency + &unit.replace(char::is_whitespace, ""),
            is_evident,
        })
    }
}

/// The length of the digits at the start of a text, with their separators and their exponent.
fn number_length(text: &str) -> usize {
    let is_part = |ch: char| ch.is_ascii_digit() || ".,' \u{a0}\u{202f}\u{2019}".contains(ch);
    let rest = text.trim_start_matches(is_part);

    let exponent = rest
        .strip_prefix(['e', 'E'])
        .map(|signed| signed.strip_prefix(['-', '+']).unwrap_or(signed))
        .filter(|digits| digits.starts_with(|ch: char| ch.is_ascii_digit()));
    let rest = exponent.map_or(rest, |digits| {
        digits.trim_start_matches(|ch: char| ch.is_ascii_digit())
    });
    text[..text.len() - rest.len()].trim_end().len()
}

fn is_currency_prefix(text: &str) -> bool {
    match text.strip_suffix(is_currency) {
        Some(country) => is_country_prefix(country),
        None => text.is_empty(),
    }
}

fn is_unit(text: &str) -> bool {
    let is_part = |ch: char| ch.is_alphabetic() || is_currency(ch) || "°%‰℃℉/·²³".contains(ch);
    let plain = text
        .replace("m2", "m²")
        .replace("m3", "m³")
        .replace("° ", "°");
    plain.chars().count() <= MAX_UNIT_CHARACTERS && plain.chars().all(is_part)
}

/// Checks that the numbers of a field have one unit.
#[derive(Default)]
pub(super) struct UnitCheck {
    first: Option<(String, ExampleCell)>,
    /// A number other than zero that has no unit.
    bare: Option<ExampleCell>,
    other: Option<ExampleCell>,
}

impl UnitCheck {
    pub(super) fn observe(&mut self, line: u64, text: &str, unit: Option<&str>) {
        let example = || ExampleCell::new(line, text);
        let Some(unit) = unit else {
            if self.bare.is_none() && text.contains(|ch| matches!(ch, '1'..='9')) {
                self.bare = Some(example());
            }
            return;
        };

        let (first_unit, _) = self
            .first
            .get_or_insert_with(|| (unit.to_string(), example()));
        if first_unit != unit {
            self.other.get_or_insert_with(example);
        }
    }

    /// Two cells with different units, if there are any.
    pub(super) fn conflict(&self) -> Option<(&ExampleCell, &ExampleCell)> {
        let (unit, first) = self.first.as_ref()?;
        let of_other_scale = self
            .bare
            .as_ref()
            .filter(|_| MULTIPLIERS.contains(&unit.as_str()));
        Some((first, self.other.as_ref().or(of_other_scale)?))
    }
}
