//! Tests numbers with a unit.

use proptest::prelude::*;

use super::*;
use crate::csv::units::Quantity;

fn file(values: &[&str]) -> String {
    let rows = values
        .iter()
        .zip(10..)
        .map(|(value, day)| format!("2026-01-{day};{value}\n"));
    format!("date;v\n{}", rows.collect::<String>())
}

fn stored(values: &[&str], option_text: &str) -> Vec<String> {
    let lines = import_lines(&file(values), &options(option_text));
    let field = |line: &str| line["m v=".len()..line.rfind(' ').unwrap()].to_string();
    lines.lines().map(field).collect()
}

#[test]
fn numbers_with_a_unit_get_a_question_whose_option_stores_the_numbers() {
    for (value, number) in [
        ("21.5 °C", "21.5"),
        ("-3°C", "-3"),
        ("5.5mph", "5.5"),
        ("12\u{a0}m3/h", "12"),
        ("1 234,5 kWh", "1234.5"),
        ("1e3 W", "1000"),
        ("-$1,188.04", "-1188.04"),
        ("R$ 12,50", "12.5"),
        ("41%", "41"),
    ] {
        for option_text in ["", "tags"] {
            assert_rejected(&file(&[value]), &options(option_text), "use --strip-units");
        }

        assert_eq!(stored(&[value], "types v=string"), [format!("\"{value}\"")]);
        assert_eq!(stored(&[value], "strip-units"), [number]);
    }
}

#[test]
fn stripping_respects_the_other_options_and_leaves_other_text() {
    assert_eq!(
        stored(&["($78.00)", "$1.50"], "strip-units; accounting"),
        ["-78", "1.5"]
    );
    assert_eq!(
        stored(&["-999 W", "0", "5 W"], "strip-units; missing -999"),
        ["0", "5"]
    );
    assert_eq!(
        stored(&["5 W", "1 kW"], "strip-units; types v=string"),
        ["\"5 W\"", "\"1 kW\""]
    );
    assert_eq!(
        stored(&["Room 5", "12 Main St"], "strip-units; tags"),
        ["\"Room 5\"", "\"12 Main St\""]
    );
}

#[test]
fn column_with_two_units_is_refused() {
    for values in [["900 W", "1.2 kW"], ["$5", "€5"], ["900", "1.5k"]] {
        assert_rejected(&file(&values), &options("strip-units"), "two units");
    }
}

proptest! {
    #[test]
    fn quantity_keeps_the_digits_of_its_text(text in "[-+(). ,0-9eE$€°WkR\u{a0}\u{2212}]{0,10}") {
        let digits = |text: &str| text.replace(|ch: char| !ch.is_ascii_digit(), "");
        if let Some(quantity) = Quantity::parse(&text) {
            prop_assert_eq!(digits(&quantity.number), digits(&text));
        }
    }
}
