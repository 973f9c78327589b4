//! The functions that compute a value.

use super::{cells, error};

/// An expression, and what `display` shows for it. The hashes are those of Python's `hashlib`, and of xxHash's manual.
const CASES: &str = r#"
[types.isType(v: 1, type: "int"), types.isType(v: 1, type: "uint"), types.isType(v: /a/, type: "regexp")] => [true, false, true]
[types.isNumeric(v: 1.5), types.isNumeric(v: "1"), types.isNumeric(v: debug.null(type: "int"))] => [true, false, false]
[1, 2] |> array.concat(v: [3, 4]) |> array.filter(fn: (x) => x != 2) |> array.map(fn: (x) => x * x) => [1, 9, 16]
[bitwise.sand(a: 12, b: 10), bitwise.sor(a: 12, b: 10), bitwise.sxor(a: 12, b: 10)] => [8, 14, 6]
[bitwise.snot(a: 0), bitwise.sclear(a: 12, b: 10), bitwise.slshift(a: 3, b: 2)] => [-1, 4, 12]
[bitwise.srshift(a: -8, b: 1), bitwise.srshift(a: -8, b: 99), bitwise.slshift(a: 1, b: 64)] => [-4, -1, 0]
[bitwise.uand, bitwise.uor, bitwise.uxor] |> array.map(fn: (x) => x(a: uint(v: 12), b: uint(v: 10))) => [8, 14, 6]
[bitwise.uclear, bitwise.ulshift, bitwise.urshift] |> array.map(fn: (x) => x(a: uint(v: 6), b: uint(v: 2))) => [4, 24, 1]
bitwise.unot(a: uint(v: 1)) => 18446744073709551614
{b: bytes(v: "hi"), a: string(v: bytes(v: "é")), d: ["k": 1m]} => {a: é, b: 0x6869, d: [k: 1m]}
[1, 2, 3, 4] => [\n    1,\n    2,\n    3,\n    4\n]
string(v: json.encode(v: {b: [1.5, 2.0], a: "<\"", t: 2020-01-01, n: debug.null()})) => {"a":"\u003c\"","b":[1.5,2],"n":null,"t":"2020-01-01T00:00:00Z"}
j.parse(data: bytes(v: "{\"a\": [1, 2.5], \"b\": true}")) => {a: [1, 2.5], b: true}
int(v: dynamic.jsonParse(data: bytes(v: "{\"a\": [1, 7]}")).a[1]) => 7
dynamic.dynamic(v: [1]) |> dynamic.asArray() => [dynamic(1)]
[exists dynamic.dynamic(v: {a: 1}).b, dynamic.isType(v: dynamic.dynamic(v: {}), type: "object")] => [false, true]
string(v: dynamic.jsonEncode(v: dynamic.dynamic(v: {a: 1}))) => {"a":1}
[experimental.objectKeys(o: {a: 1, b: 2}), [record.get(r: {a: 1}, key: "b", default: 2)], record.any] => [[a, b], [2], {}]
[experimental.catch(fn: () => 1).value, experimental.catch(fn: () => die(msg: "no")).msg] => [1, die: no]
[a.toBool(arr: [1]), a.toFloat(arr: ["1.5"]), a.toInt(arr: [1.5])] => [[true], [1.5], [1]]
[a.toDuration(arr: ["1m"]), a.toString(arr: [1]), a.toUInt(arr: [1])] => [[1m], [1], [1]]
a.toTime(arr: [0]) => [1970-01-01T00:00:00.000000000Z]
[hex.int(v: "-ff"), hex.uint(v: "10"), hex.bytes(v: "00Ff")] => [-255, 16, 0x00ff]
[hex.string(v: -255), hex.string(v: bytes(v: "A")), hex.string(v: true)] => [-ff, 41, true]
[hash.b64(v: "abc"), hash.md5(v: "abc"), hash.xxhash64(v: "")] => [YWJj, 900150983cd24fb0d6963f7d28e17f72, 17241709254077376921]
[hash.sha1(v: "abc"), hash.hmac(v: "abc", k: "k")] => [a9993e364706816aba3e25717850c26c9cd0d89d, +b7wkf4A2fUShZODbbqZ4ZPwgXQ=]
hash.sha256(v: "abc") => ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
[http.basicAuth(u: "a", p: "b"), http.pathEscape(inputString: "a/b c+é")] => [Basic YTpi, a%2Fb%20c+%C3%A9]
[pagerduty.actionFromLevel(level: "OK"), pagerduty.actionFromSeverity(severity: "x"), pagerduty.severityFromLevel(level: "warn")] => [resolve, trigger, warning]
linearBins(start: 1.0, width: 0.5, count: 2) => [1, 1.5, +Inf]
logarithmicBins(start: 1.0, factor: 10.0, count: 3, infinity: false) => [1, 10, 100]
strings.hasPrefix(v: runtime.version(), prefix: "v0.") => true
sampledata.int() |> tableFind(fn: (key) => key.tag == "t2") |> getRecord(idx: 1) => {_time: 2021-01-01T00:00:10.000000000Z, _value: 4, tag: t2}
sampledata.int() |> limit(n: 2) |> tableFind(fn: (key) => true) |> getColumn(column: "_value") => [-2, 10]
"#;

const ALIASES: &str = r#"import a "experimental/array" import j "experimental/json""#;

#[test]
fn scalar_function_gives_the_documented_result() {
    for case in CASES.trim().lines() {
        let (expression, wanted) = case.rsplit_once(" => ").unwrap();
        let script = format!("{ALIASES} array.from(rows: [{{v: display(v: {expression})}}])");
        assert_eq!(
            cells(&script, "v"),
            wanted.replace("\\n", "\n"),
            "{expression}"
        );
    }
}

#[test]
fn wrong_value_is_refused_with_its_cause() {
    for (expression, wanted) in [
        (r#"die(msg: "my words")"#, "my words"),
        ("json.encode(v: 0.0 / 0.0)", "JSON has no number"),
        ("json.encode(v: () => 1)", "type function"),
        (r#"j.parse(data: bytes(v: "{"))"#, "not JSON"),
        (r#"j.parse(data: "{}")"#, "must be bytes"),
        (r#"hex.int(v: "g")"#, "hexadecimal"),
        (r#"debug.null(type: "array")"#, "must be one of"),
        ("dynamic.dynamic(v: 1).a", "type int"),
        ("bitwise.slshift(a: 1, b: -1)", "must not be negative"),
        (
            "sampledata.int() |> tableFind(fn: (key) => false)",
            "no table",
        ),
        (r#"csv.from(csv: "a,b\n1,2")"#, "mode: \"raw\""),
        (
            r#"csv.from(csv: "a,b\n1", mode: "raw")"#,
            "line 2 of the CSV has 1 fields",
        ),
        (r#"csv.from(csv: "a,a", mode: "raw")"#, "twice"),
    ] {
        let error = error(&format!("{ALIASES} x = {expression}")).to_string();
        assert!(error.contains(wanted), "{expression}: {error}");
    }
}

#[test]
fn boundaries_are_midnights_of_the_location() {
    // Now is Monday, 28 October 2024. Berlin's clocks went back on the day before.
    for (call, start, stop) in [
        ("yesterday()", "10-26T22", "10-27T23"),
        ("sunday()", "10-26T22", "10-27T23"),
        ("monday()", "10-20T22", "10-21T22"),
        ("tuesday()", "10-21T22", "10-22T22"),
        ("wednesday()", "10-22T22", "10-23T22"),
        ("thursday()", "10-23T22", "10-24T22"),
        ("friday()", "10-24T22", "10-25T22"),
        ("saturday()", "10-25T22", "10-26T22"),
        ("week()", "10-27T23", "11-03T23"),
        (
            "week(week_offset: -1, start_sunday: true)",
            "10-19T22",
            "10-26T22",
        ),
        ("month()", "09-30T22", "10-31T23"),
        ("month(month_offset: -8)", "01-31T23", "02-29T23"),
    ] {
        let script = format!(
            r#"option location = timezone.location(name: "Europe/Berlin") array.from(rows: [boundaries.{call}])"#
        );
        assert_eq!(
            cells(&script, "start,stop"),
            format!("2024-{start}:00:00Z,2024-{stop}:00:00Z"),
            "{call}"
        );
    }
}
