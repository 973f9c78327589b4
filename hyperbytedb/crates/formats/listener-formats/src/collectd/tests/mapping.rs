//! How value lists become points.

use super::*;

fn split() -> Fixture {
    Fixture::with_mode(MultiValueMode::Split)
}

fn join() -> Fixture {
    Fixture::with_mode(MultiValueMode::Join)
}

#[test]
fn split_makes_a_point_per_value_and_join_one_per_list() {
    let datagram = [
        name(HOST, "h"),
        name(PLUGIN_INSTANCE, "i"),
        name(TYPE_INSTANCE, "t"),
        list("pair", &[gauge(2.0), gauge(-3.0)]),
    ]
    .concat();
    let tags = "host=h,instance=i,type=pair,type_instance=t";
    let expected = vec![
        format!("p_rx,{tags} value=-3 77"),
        format!("p_tx,{tags} value=2 77"),
    ];
    assert_eq!(split().parse(&datagram), (expected, ParseReport::default()));
    let expected = vec![format!("p,{tags} rx=-3 tx=2 77")];
    assert_eq!(join().parse(&datagram), (expected, ParseReport::default()));
}

#[test]
fn names_and_time_last_until_replaced_or_the_datagram_ends() {
    let datagram = [
        name(HOST, "h"),
        part(TIME_SECONDS, &2u64.to_be_bytes()),
        simple_list(),
        part(0x100, b"a notification\0"),
        values(&[gauge(2.0)]),
        name(HOST, ""),
        values(&[gauge(3.0)]),
        name(HOST, "next"),
    ];
    let mut fixture = split();
    let expected = [
        "p_value,host=h,type=gauge value=1.5 2000000000",
        "p_value,host=h,type=gauge value=2 2000000000",
        "p_value,type=gauge value=3 2000000000",
    ];
    assert_eq!(fixture.parse(&datagram.concat()).0, expected);
    assert_eq!(fixture.parse(&simple_list()).0, [SIMPLE_LINE]);
}

#[test]
fn high_resolution_time_rounds_to_the_nearest_nanosecond() {
    let mut fixture = split();
    for (units, time_ns) in [
        (1u64, 1),
        (8, 7),
        (3 << 29, 1_500_000_000),
        ((1 << 30) - 1, 999_999_999),
    ] {
        let time = part(TIME_HIGH_RESOLUTION, &units.to_be_bytes());
        let (lines, _) = fixture.parse(&[time, simple_list()].concat());
        assert_eq!(lines, [format!("p_value,type=gauge value=1.5 {time_ns}")]);
    }
}

#[test]
fn values_are_cast_to_the_declared_kind() {
    let derive = |number: i64| (2, number.to_be_bytes());
    let counter = |number: u64| (0, number.to_be_bytes());
    let cases = [
        ("derive", gauge(2.9), Some(2.0)),
        ("derive", gauge(-2.9), Some(-2.0)),
        ("derive", gauge(-0.5), Some(0.0)),
        ("derive", counter(u64::MAX), Some(-1.0)),
        ("counter", derive(-1), Some(u64::MAX as f64)),
        ("counter", gauge(1e19), Some(1e19)),
        ("gauge", derive(-7), Some(-7.0)),
        ("gauge", counter(u64::MAX), Some(u64::MAX as f64)),
        ("absolute", (3, 9u64.to_be_bytes()), Some(9.0)),
        ("gauge", gauge(f64::INFINITY), None),
        ("derive", gauge(f64::NAN), None),
        ("derive", gauge(1e19), None),
        ("counter", gauge(-1.0), None),
        ("counter", gauge(1e300), None),
    ];
    let mut fixture = split();
    for (type_name, value, expected) in cases {
        let (lines, report) = fixture.parse(&list(type_name, &[value]));
        let line = expected.map(|number| format!("p_value,type={type_name} value={number} 77"));
        assert_eq!(lines, Vec::from_iter(line), "{type_name} {value:?}");
        assert_eq!(report.dropped_points, usize::from(expected.is_none()));
        assert_eq!(report.rejected, 0);
    }
}

#[test]
fn nan_drops_only_its_own_value() {
    let one_nan = list("pair", &[gauge(f64::NAN), gauge(1.0)]);
    let (lines, report) = split().parse(&one_nan);
    assert_eq!(lines, ["p_rx,type=pair value=1 77"]);
    assert_eq!(report.dropped_points, 1);
    let (lines, report) = join().parse(&one_nan);
    assert_eq!(lines, ["p,type=pair rx=1 77"]);
    assert_eq!(report.dropped_points, 0);
    let (lines, report) = join().parse(&list("pair", &[gauge(f64::NAN); 2]));
    assert_eq!((lines.len(), report.dropped_points), (0, 1));
}

#[test]
fn join_skips_the_field_time_and_keeps_the_last_duplicate() {
    let datagram = list("clashing", &[gauge(1.0), gauge(2.0), gauge(3.0)]);
    let (lines, report) = join().parse(&datagram);
    assert_eq!(lines, ["p,type=clashing a=3 77"]);
    assert_eq!(report.time_fields.measurements(), ["p"]);
}

#[test]
fn missing_plugin_is_rejected_only_if_it_leaves_no_measurement() {
    let datagram = [name(TYPE, "gauge"), values(&[gauge(1.0)])].concat();
    assert_eq!(split().parse(&datagram).0, ["_value,type=gauge value=1 77"]);
    assert_rejected(join().parse(&datagram), "empty name");
}

#[test]
fn invalid_list_does_not_affect_the_other_lists() {
    let after = |part: Vec<u8>| [part, values(&[gauge(1.0)])].concat();
    let time = |part_type, number: u64| after(part(part_type, &number.to_be_bytes()));
    let cases = [
        (after(name(TYPE, "new\n")), r#"type "new\n" is not in"#),
        (after(name(TYPE, "pair")), "is 1, but 2 in"),
        (values(&[]), "is 0, but 1 in"),
        (after(name(HOST, b"\xff")), "host is not UTF-8"),
        (after(name(PLUGIN, [b'p'; MAX_NAME_BYTES + 1])), "longer"),
        (time(TIME_SECONDS, 1 << 40), "outside the years"),
        (time(TIME_HIGH_RESOLUTION, u64::MAX), "outside the years"),
    ];
    for (invalid, reason) in cases {
        let (lines, report) = split().parse(&[simple_list(), invalid].concat());
        assert_eq!(lines, [SIMPLE_LINE], "{reason}");
        assert_rejected((Vec::new(), report), reason);
    }
}

#[test]
fn malformed_part_drops_the_whole_datagram() {
    let cases = [
        (vec![0], "truncated"),
        (vec![0, 0, 0, 0], "truncated"),
        (part(0x100, b""), "truncated"),
        (vec![0, 0, 0, 6, 0], "truncated"),
        (part(HOST, b"unterminated"), "type 0x0"),
        (part(TIME_SECONDS, &[0; 4]), "type 0x1"),
        (part(9, &[0; 9]), "type 0x9"),
        (part(VALUES, &[0, 1, 1, 0]), "type 0x6"),
        (part(VALUES, &[0, 0, 1]), "type 0x6"),
        (values(&[(4, [0; 8])]), "type 0x6"),
        (part(0x200, &[0; 31]), "truncated signature"),
        (part(0x210, &[0, 9, 1]), "truncated signature"),
    ];
    for (malformed, reason) in cases {
        assert_rejected(split().parse(&[simple_list(), malformed].concat()), reason);
    }
}

#[test]
fn largest_datagram_is_read_completely() {
    let count = 65_507 / simple_list().len();
    let (lines, _) = split().parse(&simple_list().repeat(count));
    assert_eq!(lines, vec![SIMPLE_LINE; count]);
}
