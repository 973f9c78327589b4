//! Random listener settings and lines. Names and filters share a small alphabet, so that filters often match.
//!
//! The documented differences from InfluxDB are avoided: no part ends with a backslash or has two in a row, all text is
//! UTF-8, and every template is valid.

use std::collections::BTreeSet;

use process_tests::random::SeededRng;

use super::ListenerCase;

const LINES_PER_CASE: usize = 120;
const COMMON_PARTS: &[&str] = &["a", "b", "c"];
const ODD_PARTS: &[&str] = &[
    "", "", "*", "é", "time", "value", "#", "x,y", "k=v", "q\"r", "h;t=1", "p\\q", "d\\,e", "f\\=g",
];
const TAG_KEYS: &[&str] = &["host", "host", "region", "Z", "a", "measurements"];
const SEPARATORS: &[&str] = &[".", "_", "_", "", "::", " ", ","];
const SPACES: &[&str] = &["\t", "  ", "\u{b}", "\u{c}", "\u{85}", "\u{a0}", "\u{2003}"];
const SPECIAL_NUMBERS: &[&str] = &["NaN", "-nan", "inf", "-Infinity", "1e999", "1e-999", "1i"];

fn pick<'a>(rng: &mut SeededRng, choices: &[&'a str]) -> &'a str {
    choices[rng.below(choices.len())]
}

fn one_in(rng: &mut SeededRng, count: usize) -> bool {
    rng.below(count) == 0
}

/// Between `min` and `max` items.
fn several<T>(
    rng: &mut SeededRng,
    (min, max): (u64, u64),
    mut item: impl FnMut(&mut SeededRng) -> T,
) -> Vec<T> {
    (0..rng.between(min, max)).map(|_| item(rng)).collect()
}

pub fn case(rng: &mut SeededRng) -> ListenerCase {
    let mut filters = several(rng, (0, 8), |rng| {
        several(rng, (0, 3), |rng| pick(rng, &["a", "b", "c", "*", "*"])).join(".")
    });
    let mut seen = BTreeSet::new();
    filters.retain(|filter| seen.insert(filter.clone()));
    let entries = filters.iter().map(|filter| {
        let tags = several(rng, (0, 2), tag).join(",");
        let entry = format!("{filter} {} {tags}", template(rng));
        entry.trim().to_owned()
    });
    ListenerCase {
        templates: entries.collect(),
        uses_udp: one_in(rng, 4),
        separator: pick(rng, SEPARATORS).to_owned(),
        tags: several(rng, (0, 3), tag),
        lines: (0..LINES_PER_CASE).map(|_| line(rng)).collect(),
    }
}

fn tag(rng: &mut SeededRng) -> String {
    format!("{}={}", pick(rng, TAG_KEYS), pick(rng, &["eu", "1", "ü.x"]))
}

fn template(rng: &mut SeededRng) -> String {
    let mut words = several(rng, (0, 4), |rng| match rng.below(40) {
        0 => "time",
        1..10 => "",
        10..18 => "measurement",
        _ => pick(rng, TAG_KEYS),
    });
    let special: &[&str] = match rng.below(6) {
        0 => &["measurement"],
        1 => &["measurement*"],
        2 => &["measurement", "field"],
        3 => &["measurement*", "field"],
        4 => &["measurement", "field*"],
        _ => &["measurement", "field", "field*"],
    };
    for word in special {
        words.insert(rng.below(words.len() + 1), word);
    }
    words.join(".")
}

fn line(rng: &mut SeededRng) -> String {
    let parts = several(rng, (1, 6), |rng| {
        let is_odd = one_in(rng, 5);
        pick(rng, if is_odd { ODD_PARTS } else { COMMON_PARTS })
    });
    let mut words = vec![parts.join("."), value(rng)];
    // Few distinct times, so that points overwrite each other.
    let seconds = 1_700_000_000 + rng.below(3);
    match rng.below(20) {
        0 => {}
        1 => words.push("-1".to_owned()),
        2 => words.truncate(1),
        3 => words.extend([seconds.to_string(), "extra".to_owned()]),
        4 => words.push(format!("{seconds}000")),
        5..9 => words.push(format!("{seconds}.{}", rng.below(1_000_000_000))),
        _ => words.push(seconds.to_string()),
    }
    if one_in(rng, 8) {
        let space = pick(rng, SPACES);
        format!("{space}{}\r", words.join(space))
    } else {
        words.join(" ")
    }
}

fn value(rng: &mut SeededRng) -> String {
    let mut text = |length, alphabet: &str| -> String {
        let letter =
            |rng: &mut SeededRng| char::from(alphabet.as_bytes()[rng.below(alphabet.len())]);
        several(rng, length, letter).into_iter().collect()
    };
    let decimal = text((1, 6), "0123456789._e+-");
    let (digits, exponent) = (text((1, 20), "00123456789abcdeF8._"), text((1, 2), "0123-"));
    match rng.below(12) {
        0 => pick(rng, SPECIAL_NUMBERS).to_owned(),
        1 | 2 => decimal,
        3 | 4 => format!("0x{digits}p{exponent}"),
        5 => format!("{:e}", f64::from_bits(rng.next_u64())),
        _ => format!("{}.{}", rng.below(1_000), rng.below(100)),
    }
}
