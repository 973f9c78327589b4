//! Prometheus remote write: content negotiation, and the counts of version 2.0. The messages are encoded by hand from
//! the specification, so that the tests do not share the server's field numbers.

use std::time::SystemTime;

use process_tests::protobuf::{bytes_field, snappy, varint};
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Reply, Sandbox};
use serde_json::json;

const TARGET: &str = "/api/v1/prom/write?db=db";
const PROTOBUF: &str = "application/x-protobuf";
const V2_TYPE: &str = "application/x-protobuf;proto=io.prometheus.write.v2.Request";
/// The headers that Prometheus 3 sends.
const V2_HEADERS: [(&str, &str); 3] = [
    ("Content-Type", V2_TYPE),
    ("Content-Encoding", "snappy"),
    ("X-Prometheus-Remote-Write-Version", "2.0.0"),
];
pub const STALE_MARKER: f64 = f64::from_bits(0x7ff0_0000_0000_0002);

/// The symbols of all version 2.0 requests, and labels that refer to them.
const SYMBOLS: [&str; 8] = ["", "__name__", "up", "text", "job", "a", "b", "time"];
const UP: &[u8] = &[1, 2, 4, 5];
const TEXT: &[u8] = &[1, 3];
const WITH_TIME: &[u8] = &[1, 2, 7, 5];
const INVALID_LABELS: [&[u8]; 3] = [&[1, 2, 4, 5, 4, 6], &[0, 5, 1, 2], &[]];

fn double_field(number: u8, value: f64) -> Vec<u8> {
    [&[number << 3 | 1][..], &value.to_le_bytes()].concat()
}

pub fn sample(value: f64, time_ms: u64) -> Vec<u8> {
    let fields = [double_field(1, value), vec![2 << 3], varint(time_ms)];
    bytes_field(2, &fields.concat())
}

fn histogram(sum: f64) -> Vec<u8> {
    bytes_field(3, &double_field(3, sum))
}

fn exemplar() -> Vec<u8> {
    bytes_field(4, &double_field(2, 1.0))
}

/// A request from the label references and the encoded elements of each series.
fn v2_body(series: &[(&[u8], Vec<u8>)]) -> Vec<u8> {
    let symbols = SYMBOLS.map(|symbol| bytes_field(4, symbol.as_bytes()));
    let series = series.iter().flat_map(|(labels, elements)| {
        bytes_field(5, &[bytes_field(1, labels), elements.clone()].concat())
    });
    snappy(&[symbols.concat(), series.collect()].concat())
}

pub fn v1_body(samples: &[u8]) -> Vec<u8> {
    let label = [bytes_field(1, b"__name__"), bytes_field(2, b"up")].concat();
    let series = [&bytes_field(1, &label), samples].concat();
    snappy(&bytes_field(1, &series))
}

fn post(client: &Client, headers: &[(&str, &str)], body: &[u8]) -> Reply {
    client.send("POST", TARGET, headers, body).unwrap()
}

/// The status, and the numbers of written samples, histograms and exemplars.
fn outcome(reply: &Reply) -> (u16, [usize; 3]) {
    let counts = ["Samples", "Histograms", "Exemplars"].map(|kind| {
        let count = reply.header(&format!("X-Prometheus-Remote-Write-{kind}-Written"));
        let count = count.parse();
        count.unwrap_or_else(|_| panic!("no count of {kind}: {reply:?}"))
    });
    (reply.status, counts)
}

fn stored_samples(client: &Client) -> usize {
    client.rows("db", "SELECT value FROM up").len()
}

/// Prometheus logs an error unless the status is 2xx and the counts equal what it sent. It must do so exactly if data
/// was lost, and the count of samples must agree with what a query finds.
#[test]
fn v2_status_and_counts_match_what_is_stored() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db WITH DURATION 30d");
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    client.write("db", &format!("text value=\"s\" {now_ms}000000"));
    let mut rng = SeededRng::new(seed_or(1));
    let mut time_ms = now_ms;
    for _ in 0..120 {
        let (mut series, mut causes) = (Vec::new(), Vec::new());
        let (mut valid, mut special, mut stale_histograms) = (0, 0, 0);
        for _ in 0..rng.between(1, 5) {
            time_ms += 1;
            let (labels, element, cause) = match rng.below(20) {
                0 | 1 | 8..=11 => {
                    special += 1;
                    let value = [STALE_MARKER, f64::NAN, f64::NEG_INFINITY][rng.below(3)];
                    (UP, sample(value, time_ms), "")
                }
                2 => (UP, sample(1.0, u64::MAX / 4), "2262"),
                3 => (UP, sample(1.0, 1), "beyond retention policy"),
                4 => (TEXT, sample(1.0, now_ms), "field type conflict"),
                5 => (UP, histogram(1.0), "native histogram"),
                6 => (UP, exemplar(), "exemplar"),
                7 => (INVALID_LABELS[rng.below(3)], sample(1.0, time_ms), "label"),
                13 => (WITH_TIME, sample(1.0, time_ms), "named time"),
                12 => {
                    stale_histograms += 1;
                    (UP, histogram(STALE_MARKER), "")
                }
                _ => {
                    valid += 1;
                    (UP, sample(1.0, time_ms), "")
                }
            };
            series.push((labels, element));
            causes.extend(Some(cause).filter(|cause| !cause.is_empty()));
        }
        let stored_before = stored_samples(client);
        let reply = post(client, &V2_HEADERS, &v2_body(&series));
        let status = if causes.is_empty() { 204 } else { 400 };
        let counts = [valid + special, stale_histograms, 0];
        assert_eq!(outcome(&reply), (status, counts), "{}", reply.text());
        assert_eq!(stored_samples(client) - stored_before, valid);
        for cause in causes {
            assert!(reply.text().contains(cause), "{cause}: {}", reply.text());
        }
    }
}

#[test]
fn v2_request_that_lacks_only_unsupported_values_is_not_counted_as_the_clients_fault() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", "text value=\"s\" 1");

    let unsupported = [histogram(1.0), exemplar()].concat();
    for other_series in [UP, WITH_TIME, TEXT] {
        let body = v2_body(&[(UP, unsupported.clone()), (other_series, sample(1.0, 2))]);
        assert_eq!(post(client, &V2_HEADERS, &body).status, 400);
    }

    let metrics = client.get("/metrics").text();
    assert!(
        metrics.contains("hyperbytedb_http_writes_total 4\n"),
        "{metrics}"
    );
    for (cause, count) in [("unsupported_values", 1), ("client", 2), ("server", 0)] {
        let line = format!("hyperbytedb_http_writes_failed_total{{cause=\"{cause}\"}} {count}\n");
        assert!(metrics.contains(&line), "{line}: {metrics}");
    }
}

#[test]
fn v2_request_that_fails_as_a_whole_reports_zero_counts() {
    let sandbox = Sandbox::new().with("server", "max_body_size_bytes", "1000");
    let node = sandbox.start();
    let client = node.client();
    let send = |body: &[u8]| outcome(&post(client, &V2_HEADERS, body));
    let body = v2_body(&[(UP, sample(1.0, 1))]);
    assert_eq!(send(&body), (404, [0; 3]));
    client.run("CREATE DATABASE db");
    assert_eq!(send(b"not snappy"), (400, [0; 3]));
    assert_eq!(send(&[0; 2000]), (413, [0; 3]));
    let missing_symbol = v2_body(&[(UP, sample(1.0, 1)), (&[1, 99], sample(1.0, 1))]);
    assert_eq!(send(&missing_symbol), (400, [0; 3]));
    assert_eq!(stored_samples(client), 0);
}

#[test]
fn unsupported_content_gets_415_and_stores_nothing() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let (v1, v2) = (v1_body(&sample(1.0, 1)), v2_body(&[(UP, sample(1.0, 1))]));
    let zstd = b"\x28\xb5\x2f\xfd\x20\x01\x09\0\0x".to_vec();
    let json_v2 = V2_TYPE.replace("x-protobuf", "json");
    let v3_type = V2_TYPE.replace("v2", "v3");
    for (content_type, encoding, version, body) in [
        (json_v2.as_str(), "snappy", "2.0.0", &v2),
        ("application/json", "snappy", "2.0.0", &v1),
        (&v3_type, "snappy", "2.0.0", &v2),
        (V2_TYPE, "gzip", "2.0.0", &v2),
        (V2_TYPE, "snappy", "2.0.0", &v1),
        (PROTOBUF, "snappy", "0.1.0", &v2),
        (PROTOBUF, "zstd", "0.1.0", &zstd),
        ("application/json", "snappy", "0.1.0", &b"{}".to_vec()),
    ] {
        let headers = [
            ("Content-Type", content_type),
            ("Content-Encoding", encoding),
            ("X-Prometheus-Remote-Write-Version", version),
        ];
        let reply = post(client, &headers, body);
        assert_eq!(reply.status, 415, "{headers:?}: {}", reply.text());
    }
    assert_eq!(stored_samples(client), 0);
    let spaced = "Application/X-Protobuf; Proto=\"io.prometheus.write.v2.Request\"";
    let reply = post(client, &[("Content-Type", spaced)], &v2);
    assert_eq!(outcome(&reply), (204, [1, 0, 0]));
    assert_eq!(
        client.rows("db", "SELECT value, job FROM up"),
        [[json!(1_000_000), json!(1), json!("a")]]
    );
}

#[test]
fn v1_accepts_careless_headers_and_nan_as_influxdb_does() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let header_sets: [&[(&str, &str)]; 5] = [
        &[],
        &[("Content-Type", PROTOBUF), ("Content-Encoding", "snappy")],
        &[("Content-Type", "application/x-www-form-urlencoded")],
        &[("Content-Encoding", "identity")],
        &[(
            "Content-Type",
            "application/x-protobuf;proto=prometheus.WriteRequest",
        )],
    ];
    for (number, headers) in header_sets.into_iter().enumerate() {
        let samples = [
            sample(1.0, number as u64),
            sample(f64::NAN, 100),
            sample(STALE_MARKER, 101),
        ];
        let reply = post(client, headers, &v1_body(&samples.concat()));
        assert_eq!(reply.status, 204, "{headers:?}: {}", reply.text());
        assert_eq!(stored_samples(client), number + 1);
    }
}

#[test]
fn v2_error_counts_each_cause_separately() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db WITH DURATION 30d");
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    client.write("db", &format!("text value=\"s\" {now_ms}000000"));
    let body = v2_body(&[
        (TEXT, sample(1.0, now_ms).repeat(2)),
        (UP, sample(1.0, 1).repeat(3)),
        (WITH_TIME, sample(1.0, now_ms).repeat(4)),
    ]);
    let text = post(client, &V2_HEADERS, &body).text();
    for cause in [
        "2 sample(s): field type",
        "3 sample(s): points beyond",
        "4 sample(s), such as",
    ] {
        assert!(text.contains(cause), "{text}");
    }
}

#[test]
fn v1_drops_samples_with_a_time_label_as_a_partial_write() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let label = |name: &[u8], value: &[u8]| {
        bytes_field(1, &[bytes_field(1, name), bytes_field(2, value)].concat())
    };
    // A label with an empty value does not exist.
    let series = [&b"a"[..], b""].map(|time| {
        let fields = [
            label(b"__name__", b"up"),
            label(b"time", time),
            sample(1.0, 1),
            sample(1.0, 2),
        ];
        bytes_field(1, &fields.concat())
    });
    let reply = post(client, &[], &snappy(&series.concat()));
    let error = r#"partial write: invalid tag key: input tag "time" on measurement "up" is invalid dropped=2"#;
    assert_eq!(
        (reply.status, reply.json()),
        (400, json!({ "error": error }))
    );
    assert_eq!(stored_samples(client), 2);
}

#[test]
fn parameters_forward_and_consistency_are_not_ignored() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db; ALTER DATABASE db RENAME TO renamed");
    let body = v2_body(&[(UP, sample(1.0, 1))]);
    for (parameter, status) in [
        ("forward=false", 409),
        ("consistency=some", 400),
        ("consistency=all", 204),
    ] {
        let target = format!("{TARGET}&{parameter}");
        let reply = client
            .send("POST", &target, &V2_HEADERS, &body[..])
            .unwrap();
        assert_eq!(reply.status, status, "{parameter}: {}", reply.text());
    }
}
