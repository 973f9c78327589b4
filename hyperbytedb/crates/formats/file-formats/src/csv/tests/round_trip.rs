//! Tests that random tables in random notations are either imported exactly or rejected before anything is stored.
//!
//! The writer shares no code with the reader: chrono formats the times, and the server's decoder reads the result.

use std::collections::BTreeMap;

use ::points::line_protocol::FieldValue;
use ::points::{DecodeOptions, decode};
use chrono::{DateTime, FixedOffset};
use encoding_rs::{Encoding, WINDOWS_1252};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use proptest::prelude::*;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::*;

/// The debug-formatted value for each combination of tag, time and field.
type ValueMap = BTreeMap<(String, i64, String), String>;

/// Zones, each with a time at which its clocks are set back.
const ZONES: [(&str, i64); 5] = [
    ("UTC", 1_761_440_400),
    ("Europe/Berlin", 1_761_440_400),
    ("America/New_York", 1_762_063_200),
    ("Australia/Lord_Howe", 1_743_865_200),
    ("America/Santiago", 1_743_908_400),
];
/// Time patterns, each with its resolution in seconds.
const PATTERNS: [(&str, i64); 15] = [
    ("%Y-%m-%d %H:%M:%S", 1),
    ("%Y-%m-%dT%H:%M:%S%:z", 1),
    ("%Y-%m-%d %H:%M%:z", 60),
    ("%Y-%m-%d %H:%M:%S%.3f", 1),
    ("%Y-%m-%d %H:%M %Z", 60),
    ("%d.%m.%Y %H:%M", 60),
    ("%d/%m/%Y %H:%M:%S", 1),
    ("%m/%d/%y %I:%M %p", 60),
    ("%-m/%-d/%Y %-H:%M", 60),
    ("%y-%m-%d %H:%M", 60),
    ("%d-%b-%Y %H:%M", 60),
    ("%Y%m%d%H", 3600),
    ("%Y%m%d%H%M%S", 1),
    ("%y%m%d%H%M", 60),
    ("%s", 1),
];
const WORDS: [&str; 9] = [
    "ok",
    "K\u{f6}ln",
    "a,b",
    "a;b|c",
    "say \"x\"",
    " padded ",
    "x=y z",
    "time",
    "#one",
];

/// How a table is written.
struct CsvStyle {
    delimiter: char,
    quotes_all: bool,
    line_end: &'static str,
    mark: DecimalMark,
    thousands: &'static str,
    accounting: bool,
    zone: TimeZone,
    pattern: &'static str,
    splits_time: bool,
    missing: &'static str,
}

impl CsvStyle {
    fn row(&self, cells: &[String]) -> String {
        let quote = |cell: &String| {
            let is_plain = !cell.contains([self.delimiter, '"', '\n']) && cell.trim() == cell;
            if is_plain && !self.quotes_all {
                cell.clone()
            } else {
                format!("\"{}\"", cell.replace('"', "\"\""))
            }
        };
        cells
            .iter()
            .map(quote)
            .collect::<Vec<String>>()
            .join(&self.delimiter.to_string())
            + self.line_end
    }

    fn time(&self, seconds: i64) -> Vec<String> {
        let rule = self
            .zone
            .to_offset_info(Timestamp::from_second(seconds).unwrap());
        let text = DateTime::from_timestamp(seconds, 0)
            .unwrap()
            .with_timezone(&FixedOffset::east_opt(rule.offset().seconds()).unwrap())
            .format(&self.pattern.replace("%Z", rule.abbreviation()))
            .to_string();
        text.splitn(if self.splits_time { 2 } else { 1 }, ' ')
            .map(str::to_string)
            .collect()
    }

    /// Returns a random number with `decimals` decimal places, and its text in this style.
    fn number(&self, decimals: usize, rng: &mut StdRng) -> (f64, String) {
        let digits = rng.random_range(1..11);
        let magnitude =
            rng.random_range(1..10_u64.pow(digits)) as f64 / 10_f64.powi(decimals as i32);
        let plain = format!("{magnitude:.decimals$}");
        let (integer_part, fraction) = plain.split_once('.').unwrap_or((&plain, ""));
        let groups: Vec<&str> = integer_part
            .as_bytes()
            .rchunks(3)
            .rev()
            .map(|group| str::from_utf8(group).unwrap())
            .collect();
        let mark = if self.mark == DecimalMark::Point {
            "."
        } else {
            ","
        };
        let text = format!(
            "{}{}{fraction}",
            groups.join(self.thousands),
            if decimals == 0 { "" } else { mark }
        );
        let value: f64 = plain.parse().unwrap();
        match rng.random_range(0..6) {
            0 if self.accounting => (-value, format!("({text})")),
            1 if self.accounting => (-value, format!("{text}-")),
            0..=2 => (-value, format!("-{text}")),
            _ => (value, text),
        }
    }
}

struct TestCase {
    file: Vec<u8>,
    encoding: Option<&'static Encoding>,
    /// All options that describe the file.
    options: CsvOptions,
    expected: ValueMap,
}

fn random_style(rng: &mut StdRng, zone: &str, pattern: &'static str) -> CsvStyle {
    let (mark, separator) = *[(DecimalMark::Point, ","), (DecimalMark::Comma, ".")]
        .choose(rng)
        .unwrap();
    CsvStyle {
        delimiter: *[',', ';', '\t', '|'].choose(rng).unwrap(),
        quotes_all: rng.random_bool(0.3),
        line_end: ["\n", "\r\n"].choose(rng).unwrap(),
        mark,
        thousands: ["", "", separator, " ", "'"].choose(rng).unwrap(),
        accounting: rng.random_bool(0.1),
        zone: TimeZone::get(zone).unwrap(),
        pattern,
        splits_time: pattern.contains(' ') && rng.random_bool(0.3),
        missing: ["", "", "n/a", "-"].choose(rng).unwrap(),
    }
}

/// The series and times of the rows, sorted by time or by series, ascending or descending.
fn random_keys(rng: &mut StdRng, clock_change: i64, resolution: i64) -> Vec<(&'static str, i64)> {
    let steps = [1, 900, 1800, 3600, 86_400 * 5].map(|step: i64| step.max(resolution));
    let (step, rows) = (*steps.choose(rng).unwrap(), rng.random_range(1..16));
    let start = if rng.random() {
        clock_change - rng.random_range(0..rows) * step
    } else {
        rng.random_range(300_000..520_000) * 3600
    };
    let count = rng.random_range(1..4);
    let series: Vec<&str> = WORDS.sample(rng, count).copied().collect();
    let mut keys: Vec<(&str, i64)> = series
        .iter()
        .flat_map(|tag| (0..rows).map(move |row| (*tag, start + row * step)))
        .collect();
    if rng.random() {
        keys.sort_by_key(|(_, time)| *time);
    }
    if rng.random_bool(0.3) {
        keys.reverse();
    }
    keys
}

fn random_case(rng: &mut StdRng) -> TestCase {
    let (pattern, resolution) = *PATTERNS.choose(rng).unwrap();
    // A pattern without minutes cannot express times in Lord Howe, whose clocks change by half an hour.
    let zones: Vec<_> = ZONES
        .iter()
        .filter(|(zone, _)| resolution < 3600 || !zone.contains("Lord_Howe"))
        .collect();
    let (zone, clock_change) = **zones.choose(rng).unwrap();
    let style = random_style(rng, zone, pattern);
    let time_names = if style.splits_time {
        vec!["Day", "Clock"]
    } else {
        vec!["Time"]
    };
    let decimals: Vec<usize> = (0..rng.random_range(1..4))
        .map(|_| rng.random_range(0..5))
        .collect();
    let mut header: Vec<String> = time_names
        .iter()
        .chain(&["site", "note"])
        .map(|name| name.to_string())
        .collect();
    header.extend((0..decimals.len()).map(|index| format!("v{index}, \u{b0}C")));
    let mut order: Vec<usize> = (0..header.len()).collect();
    order.shuffle(rng);
    let row = |cells: &[String]| {
        style.row(
            &order
                .iter()
                .map(|index| cells[*index].clone())
                .collect::<Vec<String>>(),
        )
    };
    let mut text = if rng.random_bool(0.3) {
        format!("Report{0}{0}", style.line_end)
    } else {
        String::new()
    } + &row(&header);
    if rng.random_bool(0.3) {
        text += &row(&vec!["[unit]".to_string(); header.len()]);
    }
    let mut expected = ValueMap::new();
    for (tag, seconds) in random_keys(rng, clock_change, resolution) {
        let mut cells = style.time(seconds);
        let note = format!(
            "{}{}",
            WORDS.choose(rng).unwrap(),
            ["", "\nnext line"].choose(rng).unwrap()
        );
        let mut add_expected = |field: &str, value: FieldValue<'_>| {
            expected.insert(
                (tag.to_string(), seconds * SECOND, field.to_string()),
                format!("{value:?}"),
            )
        };
        add_expected("note", FieldValue::String(&note));
        cells.extend([tag.to_string(), note]);
        for (index, decimals) in decimals.iter().enumerate() {
            let (value, number) = style.number(*decimals, rng);
            if index > 0 && rng.random_bool(0.1) {
                cells.push(style.missing.to_string());
            } else {
                add_expected(&header[cells.len()], FieldValue::Float(value));
                cells.push(number);
            }
        }
        text += &row(&cells);
    }
    let (file, encoding) = encode(&text, rng);
    let number_columns = header[header.len() - decimals.len()..].iter();
    let options = CsvOptions {
        time: time_names.iter().map(|name| name.to_string()).collect(),
        time_format: Some(pattern.to_string()),
        zone: Some(zone.to_string()),
        decimal: Some(style.mark),
        accounting: style.accounting,
        missing: vec![style.missing.to_string()],
        types: number_columns
            .map(|name| (name.clone(), FieldType::Float))
            .collect(),
        ..options("tags site")
    };
    TestCase {
        file,
        encoding,
        options,
        expected,
    }
}

fn encode(text: &str, rng: &mut StdRng) -> (Vec<u8>, Option<&'static Encoding>) {
    let with_bom = format!("\u{feff}{text}");
    match rng.random_range(0..5) {
        0 => (WINDOWS_1252.encode(text).0.into_owned(), Some(WINDOWS_1252)),
        1 => (
            with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            None,
        ),
        2 => (with_bom.into_bytes(), None),
        _ => (text.as_bytes().to_vec(), None),
    }
}

#[track_caller]
fn assert_exact(result: &ImportResult, case: &TestCase) {
    let mut stored = ValueMap::new();
    for table in decode(result.lines.as_bytes(), &DecodeOptions::default())
        .batch
        .tables
    {
        for (row, time) in table.times.iter().enumerate() {
            let tag = table.series[table.series_indexes[row] as usize]
                .get("site")
                .unwrap();
            for field in table.fields.iter().filter(|field| field.is_present(row)) {
                let value = FieldValue::from_column(&field.values, row).unwrap();
                stored.insert(
                    (tag.to_string(), *time, field.name.clone()),
                    format!("{value:?}"),
                );
            }
        }
    }
    let is_exact = stored == case.expected
        && result.rejected.is_empty()
        && result.counts.values == stored.len() as u64;
    assert!(
        is_exact,
        "{}\n{:?}\n{result:#?}\n{:?}",
        String::from_utf8_lossy(&case.file),
        case.options,
        case.expected
    );
}

/// Omits some of the options that can be inferred from the file. Returns true if the file is still imported.
fn check_with_fewer_options(case: &TestCase, rng: &mut StdRng) -> bool {
    let all_options = case.options.clone();
    let options = CsvOptions {
        time_format: all_options.time_format.filter(|_| rng.random_bool(0.2)),
        decimal: all_options.decimal.filter(|_| rng.random_bool(0.2)),
        types: Vec::new(),
        ..all_options
    };
    let result = import_bytes(
        &case.file,
        case.encoding.filter(|_| rng.random_bool(0.8)),
        &options,
    );
    result.inspect(|result| assert_exact(result, case)).is_ok()
}

proptest! {
    #[test]
    fn random_table_is_imported_exactly_or_rejected(seed: u64) {
        let rng = &mut StdRng::seed_from_u64(seed);
        for _ in 0..8 {
            let case = random_case(rng);
            match import_bytes(&case.file, case.encoding, &case.options) {
                Ok(result) => assert_exact(&result, &case),
                // This is legitimate if the rows cover only one of the two occurrences of the repeated hour.
                Err(CsvError::RepeatedHour { .. }) => {}
                Err(error) => panic!("{}\n{error}", String::from_utf8_lossy(&case.file)),
            }
            check_with_fewer_options(&case, rng);
        }
    }

    #[test]
    fn corrupt_file_never_panics(seed: u64, edits in prop::collection::vec((any::<usize>(), "[\"\n\r,;|#:\\\\=${}0-9a-z \u{f6}-]{0,3}"), 1..6)) {
        let annotated = "#datatype measurement,\"double:,.\",dateTime:2006-01-02 15:04,duration\n#timezone -0500\n\
            #concat tag,a,${m}\nm,v,t,d\nx,\"1,5\",2026-01-31 12:00,1h\n#constant long,n,1\nv|long:strict,t|time\n1,2\n";
        let case = random_case(&mut StdRng::seed_from_u64(seed));
        for (mut file, options) in [(annotated.as_bytes().to_vec(), options("")), (case.file, case.options)] {
            for (position, text) in &edits {
                let start = position % file.len();
                file.splice(start..=start, text.bytes());
            }
            if let Ok(result) = import_bytes(&file, case.encoding, &options) {
                let RowCounts { rows, converted_rows, empty_rows, .. } = result.counts;
                prop_assert_eq!(rows, converted_rows + empty_rows + result.rejected.len() as u64);
            }
        }
    }
}

/// Complements the property tests above, which an importer could largely pass by rejecting files.
#[test]
fn most_random_tables_import_without_format_options() {
    let rng = &mut StdRng::seed_from_u64(1);
    let imported = (0..500)
        .filter(|_| check_with_fewer_options(&random_case(rng), rng))
        .count();
    assert!(imported > 250, "{imported} of 500");
}
