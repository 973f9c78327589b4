//! The label matchers of Prometheus remote read.

use process_tests::protobuf::{bytes_field, decompress, fields, snappy, take_varint};
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Reply, Sandbox};

/// The number of a match type, a label, and a value.
type Matcher = (u8, &'static str, &'static str);

/// Patterns, each with the texts of this test that it matches as a whole.
const PATTERNS: [(&str, &[&str]); 5] = [
    ("disk_.*", &["disk_free", "disk_total"]),
    (".*_total", &["disk_total", "web_total"]),
    ("disk|web_total|", &["web_total", ""]),
    ("/users/{id}", &["/users/{id}"]),
    (r"\<a\>", &["<a>"]),
];
const NAMES: [&str; 3] = ["disk_free", "disk_total", "web_total"];
const VALUES: [&str; 4] = ["", "/users/{id}", "<a>", "disk_free"];
/// InfluxQL has meanings of its own for all but the first.
const LABELS: [&str; 3] = ["uri", "_name", "_tagKey"];

pub fn read(client: &Client, matchers: &[Matcher]) -> Reply {
    let mut query = vec![1 << 3, 0, 2 << 3, 100];
    for (kind, label, value) in matchers {
        let fields = [
            vec![1 << 3, *kind],
            bytes_field(2, label.as_bytes()),
            bytes_field(3, value.as_bytes()),
        ];
        query.extend(bytes_field(3, &fields.concat()));
    }
    let body = snappy(&bytes_field(1, &query));
    client
        .send("POST", "/api/v1/prom/read?db=db", &[], &*body)
        .unwrap()
}

/// The times in milliseconds of the samples in a response, sorted. Each series has one.
fn sample_times(reply: &Reply) -> Vec<usize> {
    assert_eq!(reply.status, 200, "{}", reply.text());
    let response = decompress(&reply.body);
    let series = fields(fields(&response, 1)[0], 1);
    // The time follows the value, which has a key and eight bytes, and its own key.
    let times = series
        .iter()
        .map(|series| take_varint(&mut &fields(series, 2)[0][10..]));
    let mut times: Vec<usize> = times.collect();
    times.sort_unstable();
    times
}

#[test]
fn remote_read_returns_the_series_that_satisfy_all_matchers() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let mut rng = SeededRng::new(seed_or(1));
    let mut series = Vec::new();
    for time in 1..=60 {
        let name = NAMES[rng.below(NAMES.len())];
        let mut labels = LABELS
            .map(|label| (label, VALUES[rng.below(VALUES.len())]))
            .to_vec();
        labels.push(("__name__", name));
        // Remote write stores the name as a tag too. Line protocol usually does not.
        let tags = labels[..LABELS.len() + time % 2]
            .iter()
            .filter(|(_, value)| !value.is_empty());
        let tags: Vec<String> = tags
            .map(|(label, value)| format!(",{label}={value}"))
            .collect();
        client.write(
            "db",
            &format!("{name},id={time}{} value=1 {time}000000", tags.concat()),
        );
        series.push((time, labels));
    }
    let mut non_empty = 0;
    for _ in 0..300 {
        let (mut matchers, mut expected) = (Vec::new(), series.clone());
        for _ in 0..rng.between(1, 3) {
            let (label, texts) = match rng.below(2) {
                0 => ("__name__", &[NAMES[0], NAMES[1], NAMES[2], ""]),
                _ => (LABELS[rng.below(LABELS.len())], &VALUES),
            };
            let (kind, text) = (rng.below(4) as u8, [texts[rng.below(texts.len())]]);
            let (value, matching) = if kind < 2 {
                (text[0], &text[..])
            } else {
                PATTERNS[rng.below(PATTERNS.len())]
            };
            matchers.push((kind, label, value));
            expected.retain(|(_, labels)| {
                matching.iter().any(|text| labels.contains(&(label, text))) == (kind % 2 == 0)
            });
        }
        let expected: Vec<usize> = expected.iter().map(|(time, _)| *time).collect();
        assert_eq!(
            sample_times(&read(client, &matchers)),
            expected,
            "{matchers:?}"
        );
        non_empty += usize::from(!expected.is_empty());
    }
    assert!(non_empty > 100, "{non_empty}");
}

#[test]
fn invalid_pattern_in_remote_read_gets_400() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    for matcher in [(2, "__name__", "("), (3, "job", r"\q"), (2, "job", "a)|(b")] {
        let reply = read(node.client(), &[matcher]);
        assert_eq!(reply.status, 400, "{matcher:?}");
        assert!(
            reply.text().contains("error parsing regexp"),
            "{}",
            reply.text()
        );
    }
}
