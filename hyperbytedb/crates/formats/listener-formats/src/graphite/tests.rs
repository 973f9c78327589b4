//! The process tests compare random templates and lines with a real InfluxDB.

use points::Batch;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

const NOW_NS: i64 = 42;

fn owned(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

fn parser(separator: &str, tags: &[&str], templates: &[&str]) -> GraphiteParser {
    GraphiteParser::new(separator, &owned(tags), &owned(templates)).unwrap()
}

fn parse(parser: &mut GraphiteParser, input: &[u8]) -> (Batch, ParseReport) {
    let mut builder = BatchBuilder::default();
    let report = parser.parse(input, NOW_NS, &mut builder);
    (builder.take(), report)
}

/// The points of an input as line protocol.
fn lines(input: &str) -> (Vec<String>, ParseReport) {
    let (batch, report) = parse(&mut parser(".", &[], &[]), input.as_bytes());
    let mut lines = Vec::new();
    for table in &batch.tables {
        for row in 0..table.rows() {
            let mut line = Vec::new();
            table.write_row(row, &mut line).unwrap();
            lines.push(String::from_utf8(line).unwrap());
        }
    }
    (lines, report)
}

/// Checks the series key and field that each name gets.
#[track_caller]
fn assert_names(mut parser: GraphiteParser, cases: &[(&str, &str)]) {
    for (name, expected) in cases {
        let (batch, report) = parse(&mut parser, format!("{name} 1").as_bytes());
        assert_eq!(report, ParseReport::default(), "{name}");
        let table = &batch.tables[0];
        let series = table.series[0].series_key(&table.measurement);
        assert_eq!(format!("{series} {}", table.fields[0].name), *expected);
    }
}

#[test]
fn template_splits_name_into_measurement_tags_and_field() {
    let templates = ["servers.* .host.resource.measurement.field*"];
    let cases = [
        (
            "servers.nas.cpu.load.short.term",
            "load,host=nas,resource=cpu short_term",
        ),
        ("servers.nas.cpu.load", "load,host=nas,resource=cpu value"),
        ("servers..cpu.load.", "load,resource=cpu value"),
        ("servers.nas", "servers.nas,host=nas value"),
        ("other.nas.cpu", "other.nas.cpu value"),
        ("disk;host=a", "disk;host=a value"),
    ];
    assert_names(parser("_", &[], &templates), &cases);
}

#[test]
fn entry_without_filter_replaces_default_and_empty_separator_is_a_dot() {
    let cases = [("a.b.c.d", "a.c.d,host=b value")];
    assert_names(parser("", &[], &["measurement.host.measurement*"]), &cases);
}

#[test]
fn entry_tags_are_joined_and_listener_tags_fill_missing_keys() {
    let templates = ["t.* .region.measurement region=eu", "u .measurement.region"];
    let cases = [
        ("t.us.m", "m,dc=2,region=eu_us value"),
        ("u.m.us", "m,dc=2,region=us value"),
        ("u.m", "m,dc=2,region=any value"),
        ("u.m.", "m,dc=2 value"),
        ("v", "v,dc=2,region=any value"),
    ];
    let tags = ["region=any", "dc=1", "dc=2"];
    assert_names(parser("_", &tags, &templates), &cases);
}

#[test]
fn filter_walk_never_goes_back() {
    let templates = ["a.b.c measurement t=1", "a.*.d measurement t=2"];
    let cases = [
        ("a.b.c.x", "a,t=1 value"),
        ("a.x.d", "a,t=2 value"),
        ("a.b.d", "a.b.d value"),
    ];
    assert_names(parser(".", &[], &templates), &cases);
}

#[test]
fn wildcard_inherits_only_an_earlier_template() {
    let (short, long) = ("a measurement t=1", "a.*.c measurement t=2");
    assert_names(parser(".", &[], &[short, long]), &[("a.b", "a,t=1 value")]);
    assert_names(parser(".", &[], &[long, short]), &[("a.b", "a.b value")]);
}

#[test]
fn backslash_is_an_escape_only_in_the_measurement() {
    let mut parser = parser(".", &[], &["measurement.t.field"]);
    let (batch, _) = parse(&mut parser, br#"a\,\=\"\b\.c\,\.d\=\ 1"#);
    let table = &batch.tables[0];
    assert_eq!(table.measurement, r#"a,="\b\"#);
    assert_eq!(table.series[0].get("t"), Some(r"c\,\"));
    assert_eq!(table.fields[0].name, r"d\=\");
}

#[test]
fn invalid_settings_are_refused_with_their_text() {
    use TemplateError::*;
    type Variant = fn(String) -> TemplateError;
    let cases: [(&[&str], Variant, &str); 13] = [
        (&[" "], InvalidFormat, " "),
        (&["a b c d"], InvalidFormat, "a b c d"),
        (
            &["measurement a=1 b=2"],
            InvalidFormat,
            "measurement a=1 b=2",
        ),
        (&["a measurements"], NoMeasurement, "measurements"),
        (
            &["measurement.field.field"],
            RepeatedField,
            "measurement.field.field",
        ),
        (
            &["measurement*.field*"],
            TwoWildcards,
            "measurement*.field*",
        ),
        (&["cpu* measurement"], InvalidFilter, "cpu*"),
        (&["a..b measurement"], InvalidFilter, "a..b"),
        (&["a measurement", "a measurement*"], DuplicateFilter, "a"),
        (
            &["measurement", "measurement*"],
            DuplicateDefault,
            "measurement*",
        ),
        (&["a measurement b"], InvalidTag, "b"),
        (&["measurement a=1,b="], InvalidTag, "b="),
        (&["measurement a=1=2"], InvalidTag, "a=1=2"),
    ];
    for (templates, variant, text) in cases {
        let error = GraphiteParser::new(".", &[], &owned(templates)).unwrap_err();
        assert_eq!(error, variant(text.to_owned()));
    }
    let error = GraphiteParser::new(".", &owned(&["=1"]), &[]).unwrap_err();
    assert_eq!(error, InvalidTag("=1".to_owned()));
}

#[test]
fn any_white_space_separates_words_and_last_newline_is_optional() {
    let (lines, report) = lines("a\t1  2\r\n\n \r\n a\u{b}2\u{a0}3\u{3000}\na 3 0");
    let expected = [
        "a value=1 2000000000",
        "a value=2 3000000000",
        "a value=3 0",
    ];
    assert_eq!(lines, expected);
    assert_eq!(report, ParseReport::default());
}

#[test]
fn lines_without_timestamp_get_distinct_times() {
    let (lines, _) = lines("a 1\na 2 -1\na 3");
    assert_eq!(lines, ["a value=1 42", "a value=2 43", "a value=3 44"]);
}

#[test]
fn times_are_seconds_within_influxdbs_range() {
    let cases = [
        ("-1", Ok(NOW_NS)),
        ("1.25", Ok(1_250_000_000)),
        ("1e3", Ok(1_000_000_000_000)),
        ("2147472000", Ok(*TIME_RANGE_NS.end())),
        ("-2147558400", Ok(*TIME_RANGE_NS.start())),
        ("2147472000.5", Err(LineError::TimeOutOfRange)),
        ("-2147558401", Err(LineError::TimeOutOfRange)),
        ("1700000000000", Err(LineError::TimeOutOfRange)),
        ("-inf", Err(LineError::TimeOutOfRange)),
        ("nan", Err(LineError::TimeOutOfRange)),
        ("N", Err(LineError::InvalidTime)),
    ];
    for (text, expected) in cases {
        assert_eq!(parse_time(text, NOW_NS), expected, "{text}");
    }
}

#[test]
fn numbers_follow_gos_syntax() {
    let valid = [
        ("+.5", 0.5),
        ("-5.", -5.0),
        ("1_0.2_5E+0_1", 102.5),
        ("0X_1.8P1", 3.0),
        ("-0x.8p0", -0.5),
        ("0x1.00000000000008p0", 1.0),
        ("0x1.0000000000000800001p0", 1.0 + f64::EPSILON),
        ("0x1.00000000000018p0", 1.0 + 2.0 * f64::EPSILON),
        ("0x1p-1075", 0.0),
        ("0x3p-1076", 5e-324),
        ("0x1p-99999999999999999999", 0.0),
        ("0x1.fffffffffffff8p1023", f64::INFINITY),
        ("-Infinity", f64::NEG_INFINITY),
    ];
    for (text, expected) in valid {
        assert_eq!(parse_float(text), Some(expected), "{text}");
    }
    let invalid =
        ". - 1e 1i 1,5 --1 +-1_0 _1 1_ 1__0 1_.0 1_e1 -nan 0x10 0xp1 0x1p 0x_.8p0 0x1p_1 0b1 ١";
    for text in invalid.split(' ') {
        assert_eq!(parse_float(text), None, "{text}");
    }
}

#[test]
fn invalid_line_is_counted_and_does_not_affect_others() {
    let (lines, report) = lines("a 1 1\nb\nc 1 1 1\nd x\ne inf\nf 1e999\ng NaN x\nh 2 0");
    assert_eq!(lines, ["a value=1 1000000000", "h value=2 0"]);
    assert_eq!((report.rejected, report.dropped_points), (5, 1));
    let expected = format!("invalid line \"b\": {}", LineError::WordCount);
    assert_eq!(report.errors[0].reason, expected);
    assert_eq!(report.errors.len(), 3, "{:?}", report.errors);
    assert_eq!(report.losses(), 3);
}

#[test]
fn names_that_cannot_be_stored_are_rejected_with_the_reason() {
    let mut parser = parser(".", &[], &["measurement.field.time"]);
    let long = format!("{} 1", "m".repeat(65_527));
    let cases: [(&[u8], LineError); 4] = [
        (b"m\xff 1", LineError::InvalidUtf8),
        (b"m.time 1", PointError::NoFields.into()),
        (b"m.f.x 1", PointError::TimeTag.into()),
        (long.as_bytes(), PointError::KeyTooLong(65_536).into()),
    ];
    for (line, error) in cases {
        let (batch, report) = parse(&mut parser, line);
        assert_eq!(batch, Batch::default());
        let message = &report.errors[0].reason;
        assert!(message.ends_with(&error.to_string()), "{message}");
        assert!(message.len() < 2 * MAX_QUOTED_BYTES, "{message}");
    }
}

fn template_entry() -> impl Strategy<Value = String> {
    const WORD: &str = "(measurement|field|field\\*|time|a|b|é|)";
    let pattern = format!(
        "([ab*](\\.[ab*]){{0,2}} )?({WORD}\\.){{0,3}}measurement\\*?(\\.{WORD}){{0,2}}( [ab]=x)?"
    );
    let valid = proptest::string::string_regex(&pattern).unwrap();
    prop_oneof![9 => valid, 1 => "(measurement|[a.*=, ]|\\PC){0,8}"]
}

fn input_line() -> impl Strategy<Value = Vec<u8>> {
    const NUMBER: &str = "([0-9]{1,10}|-?0x[0-9a-f._]{0,20}p-?[0-9]{0,5}|[-+0-9._einfaNx]{1,6})";
    let pattern = format!("([ab.]|[.,=\\\\\"é]|time|\\PC){{1,9}}\\s{NUMBER}( {NUMBER})?");
    let plausible = proptest::string::string_regex(&pattern).unwrap();
    prop_oneof![3 => plausible.prop_map(String::into_bytes), 1 => vec(any::<u8>(), 0..40)]
}

proptest! {
    #[test]
    fn hexadecimal_form_of_a_float_is_exact(fraction in 0..1u64 << 52, exponent in 0..2047u64) {
        let (whole, power) = (u8::from(exponent > 0), exponent.max(1).cast_signed() - 1023);
        let parsed = parse_float(&format!("0x{whole}.{fraction:013x}p{power}"));
        prop_assert_eq!(parsed, Some(f64::from_bits(exponent << 52 | fraction)));
    }

    #[test]
    fn long_hexadecimal_number_rounds_like_an_integer(number: u128, shift in 0..128u32) {
        let number = number >> shift;
        prop_assert_eq!(parse_float(&format!("0x{number:x}p0")), Some(number as f64));
    }

    #[test]
    fn any_input_is_accounted_for_and_gives_a_valid_batch(
        separator in "[._, \\\\é]{0,2}",
        tags in vec("[abc]=[x ,]", 0..3),
        templates in vec(template_entry(), 0..4),
        input in vec(input_line(), 0..24),
    ) {
        let is_valid = |entries: &[String]| GraphiteParser::new(&separator, &tags, entries).is_ok();
        let valid_count = (0..=templates.len()).rfind(|count| is_valid(&templates[..*count])).unwrap();
        let mut parser = GraphiteParser::new(&separator, &tags, &templates[..valid_count]).unwrap();
        let input = input.join(&b'\n');
        let (batch, report) = parse(&mut parser, &input);

        let text = String::from_utf8_lossy(&input);
        let line_count = text.split('\n').filter(|line| !line.trim().is_empty()).count();
        prop_assert_eq!(batch.rows() + report.rejected + report.dropped_points, line_count);
        for error in &report.errors {
            prop_assert!(!error.reason.contains(char::is_control));
        }
        prop_assert_eq!(Batch::decode(&batch.encode()), Ok(batch));
    }
}
