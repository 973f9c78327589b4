//! The clients of a small node: agents, dashboards, bulk writers and careless analysts.
//!
//! Every value is a function of its host, round and field, so results are checked without storing the points.

use std::fmt::Write as _;
use std::io::{Read, Write as _};
use std::net::TcpStream;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;
use process_tests::client::url_encode;
use process_tests::random::SeededRng;
use process_tests::{Client, Node, wait};
use serde_json::Value;

use super::readers::{BROKEN_RESPONSE, READERS, Reader};
use super::shapes::{Digest, Points, SHAPES, Selection};
use super::writes::remote_write;

pub const DATABASE: &str = "d";
pub const HOSTS: u64 = 10_000;
pub const FIELDS: u64 = 10;
const REGIONS: u64 = 10;
const LINES_PER_WRITE: u64 = 5_000;
/// The rounds that are written before the clock starts, so that even a short run has files to query and compact.
pub const HISTORY_ROUNDS: u64 = 30;
/// The time range of a dashboard.
const DASHBOARD_ROUNDS: u64 = 12;
/// About 4 MB, near the largest body that a node with 256 MiB accepts.
const BULK_LINES: u64 = 30_000;
const BULK_CLIENTS: u64 = 4;
const PROMETHEUS_AGENTS: usize = 12;
/// Each of them holds a range of rows and the buffers of its response.
const STALLED_CLIENTS: usize = 16;
const LOW_MEMORY: &str = "the node is low on memory";

/// The timestamp of a round. Rounds are ten seconds apart.
fn time_ns(round: u64) -> u64 {
    (1_700_006_400 + round * 10) * 1_000_000_000
}

/// The load, and what the node has acknowledged of it.
pub struct Load {
    address: String,
    client: Client,
    seed: u64,
    /// The complete rounds of `cpu`. A round has one point for each host.
    pub rounds: AtomicU64,
    pub bulk_writes: AtomicU64,
    pub retried_writes: AtomicU64,
    pub dashboard_queries: AtomicU64,
    pub retried_queries: AtomicU64,
    pub refused_queries: AtomicU64,
    /// The sums of all values of `cpu` and `bulk`, in quarters.
    sums: [AtomicU64; 2],
}

fn increment(counter: &AtomicU64) -> u64 {
    counter.fetch_add(1, Ordering::SeqCst)
}

impl Load {
    pub fn new(node: &Node, seed: u64) -> Self {
        Self {
            address: node.address().to_string(),
            client: node.client().clone(),
            seed,
            rounds: AtomicU64::default(),
            bulk_writes: AtomicU64::default(),
            retried_writes: AtomicU64::default(),
            dashboard_queries: AtomicU64::default(),
            retried_queries: AtomicU64::default(),
            refused_queries: AtomicU64::default(),
            sums: Default::default(),
        }
    }

    /// A value in quarters, whose sums are exact as floats in any order.
    fn quarters(&self, host: u64, round: u64, field: u64) -> u64 {
        let index = (round * HOSTS + host) * FIELDS + field;
        SeededRng::new(self.seed.wrapping_add(index)).below_u64(40_000)
    }

    fn value(&self, host: u64, round: u64, field: u64) -> f64 {
        self.quarters(host, round, field) as f64 / 4.0
    }

    /// Returns lines and the sum of their values in quarters. The lines are numbered across all rounds.
    fn lines(&self, measurement: &str, numbers: Range<u64>) -> (String, u64) {
        let (mut text, mut sum) = (String::new(), 0);
        for number in numbers {
            let (host, round) = (number % HOSTS, number / HOSTS);
            let region = host % REGIONS;
            write!(text, "{measurement},host=h{host},region=r{region}").unwrap();
            for field in 0..FIELDS {
                let quarters = self.quarters(host, round, field);
                let separator = if field == 0 { ' ' } else { ',' };
                let (whole, hundredths) = (quarters / 4, quarters % 4 * 25);
                write!(text, "{separator}f{field}={whole}.{hundredths}").unwrap();
                sum += quarters;
            }
            writeln!(text, " {}", time_ns(round)).unwrap();
        }
        (text, sum)
    }

    /// Writes a body, and retries on 503 as agents do.
    fn write(&self, headers: &[(&str, &str)], body: &[u8]) {
        let target = format!("/write?db={DATABASE}");
        wait::until("a write is accepted", || {
            let reply = self.client.send("POST", &target, headers, body).unwrap();
            if reply.status == 503 {
                increment(&self.retried_writes);
                return None;
            }
            assert_eq!(reply.status, 204, "{}", reply.text());
            Some(())
        });
    }

    pub fn write_round(&self) {
        let first = self.rounds.load(Ordering::SeqCst) * HOSTS;
        for start in (first..first + HOSTS).step_by(LINES_PER_WRITE as usize) {
            let (text, sum) = self.lines("cpu", start..start + LINES_PER_WRITE);
            self.write(&[], text.as_bytes());
            self.sums[0].fetch_add(sum, Ordering::SeqCst);
        }
        increment(&self.rounds);
    }

    /// Sends more large bodies at once than the node has room for, half of them compressed.
    pub fn write_burst(&self) {
        let write = |is_compressed: bool| {
            let start = increment(&self.bulk_writes) * BULK_LINES;
            let (text, sum) = self.lines("bulk", start..start + BULK_LINES);
            if is_compressed {
                self.write(&[("Content-Encoding", "gzip")], &gzip(text.as_bytes()));
            } else {
                self.write(&[], text.as_bytes());
            }
            self.sums[1].fetch_add(sum, Ordering::SeqCst);
        };
        thread::scope(|scope| {
            for client in 0..BULK_CLIENTS {
                scope.spawn(move || write(client % 2 == 0));
            }
        });
    }

    /// Sends Prometheus's usual batch from more agents at once than the node has room for.
    pub fn write_samples(&self) {
        let write = || {
            wait::until("a remote write is accepted", || {
                let status = remote_write(&self.client, 2_000).unwrap().status;
                assert!(matches!(status, 204 | 503), "{status}");
                (status == 204).then_some(())
            });
        };
        thread::scope(|scope| {
            for _ in 0..PROMETHEUS_AGENTS {
                scope.spawn(write);
            }
        });
    }

    fn shapes(&self) -> [Points; 3] {
        SHAPES.map(|shape| Points {
            shape,
            seed: self.seed,
            size_percent: 100,
            has_repeats: false,
        })
    }

    pub fn write_shapes(&self) {
        for points in self.shapes() {
            points.write_bodies(|body| self.write(&[], body.as_bytes()));
        }
    }

    /// Repeats some points of logs, sparse fields and a long series, and then reads all three at once in several ways.
    pub fn read_shapes(&self) {
        let read = |mut points: Points| {
            self.write(&[], points.repeated_body().as_bytes());
            let expected = points.expected();

            // SQL is off on this node. The other reads of whole measurements take too long beside this load.
            let is_used = |reader: &Reader| match reader {
                Reader::Flux(_) | Reader::RemoteRead => reader.can_read(points.shape),
                Reader::InfluxQl(selection) => *selection != Selection::All,
                _ => false,
            };
            for reader in READERS.into_iter().filter(is_used) {
                match self.read_shape(reader, points) {
                    Ok(digest) => assert_eq!(
                        digest,
                        expected.of(reader.selection()),
                        "{reader:?} of {points:?}"
                    ),
                    Err(error) => {
                        let is_justified = reader.has_too_large_result(points.shape)
                            && error.contains("query.memory_max_mb");
                        assert!(is_justified, "{reader:?} of {points:?}: {error}");
                    }
                }
            }
        };
        thread::scope(|scope| {
            for points in self.shapes() {
                scope.spawn(move || read(points));
            }
        });
    }

    /// A read that the node stops to protect itself is repeated, and counted.
    fn read_shape(&self, reader: Reader, points: Points) -> Result<Digest, String> {
        wait::until("a read ends", || {
            match reader.read(&self.client, points.shape.measurement(), points.shape) {
                Err(error) if error.contains(LOW_MEMORY) || error.starts_with(BROKEN_RESPONSE) => {
                    assert_eq!(self.client.get("/ping").status, 204);
                    increment(&self.retried_queries);
                    None
                }
                result => Some(result),
            }
        })
    }

    /// The series of a result. A query that the node stops to protect itself is repeated, and counted.
    fn query(&self, statement: &str) -> Vec<Value> {
        increment(&self.dashboard_queries);
        self.query_node(&self.client, statement)
    }

    fn query_node(&self, client: &Client, statement: &str) -> Vec<Value> {
        wait::until(statement, || {
            let Ok(reply) = client.try_query(DATABASE, statement) else {
                // The node aborts the response of a stopped query if its client is behind. It must still be alive.
                assert_eq!(client.get("/ping").status, 204);
                increment(&self.retried_queries);
                return None;
            };
            let mut response = reply.json();
            let result = response["results"][0].take();
            if let Some(error) = result["error"].as_str() {
                assert!(error.contains(LOW_MEMORY), "{statement}: {error}");
                increment(&self.retried_queries);
                return None;
            }
            Some(result["series"].as_array().unwrap().clone())
        })
    }

    /// Runs the queries of three panels, and compares every value.
    pub fn refresh_dashboard(&self, rng: &mut SeededRng) {
        let end = self.rounds.load(Ordering::SeqCst);
        let recent = end - DASHBOARD_ROUNDS..end;
        let (start_ns, end_ns) = (time_ns(recent.start), time_ns(end));
        let range = format!("time >= {start_ns} AND time < {end_ns}");
        let (host, field) = (rng.below_u64(HOSTS), rng.below_u64(FIELDS));

        let history = self.query(&format!(
            "SELECT mean(f{field}) FROM cpu WHERE host = 'h{host}' AND time >= {} AND time < {end_ns} GROUP BY time(10s)",
            time_ns(0)
        ));
        let expected = (0..end).map(|round| self.value(host, round, field));
        assert_eq!(values(&history[0]), expected.collect::<Vec<_>>());

        let regions = self.query(&format!(
            "SELECT sum(f{field}) FROM cpu WHERE {range} GROUP BY time(10s), region"
        ));
        assert_eq!(regions.len() as u64, REGIONS);
        for series in &regions {
            let hosts = (tag_number(series, "region")..HOSTS).step_by(REGIONS as usize);
            let sum = |round| hosts.clone().map(|h| self.value(h, round, field)).sum();
            let expected: Vec<f64> = recent.clone().map(sum).collect();
            assert_eq!(values(series), expected);
        }

        let latest = self.query(&format!(
            "SELECT last(f{field}) FROM cpu WHERE {range} GROUP BY host"
        ));
        assert_eq!(latest.len() as u64, HOSTS);
        for series in &latest {
            let expected = self.value(tag_number(series, "host"), end - 1, field);
            assert_eq!(values(series), [expected]);
        }
    }

    /// Sends queries that cannot fit, and expects each to be refused with the cause.
    pub fn send_oversized_queries(&self) {
        let statement = "SELECT sample(f0, 1000000), * FROM cpu";
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let error = self.client.query_error(DATABASE, statement);
                    let names_cause =
                        error.contains("query.memory_max_mb") || error.contains(LOW_MEMORY);
                    assert!(names_cause, "{error}");
                    increment(&self.refused_queries);
                });
            }
        });
    }

    /// Requests many large results without reading them, and disconnects once all have begun. Each of these queries
    /// keeps its memory, but lets the next one run.
    pub fn stall_readers(&self) {
        let (start_ns, end_ns) = (time_ns(0), time_ns(15));
        let statement = format!("SELECT * FROM cpu WHERE time >= {start_ns} AND time < {end_ns}");
        let target = format!("/query?db={DATABASE}&q={}", url_encode(&statement));
        let connect = |_| {
            let mut stream = TcpStream::connect(&self.address).unwrap();
            write!(stream, "GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
            stream.set_read_timeout(Some(wait::DEADLINE)).unwrap();
            stream
        };
        let streams: Vec<TcpStream> = (0..STALLED_CLIENTS).map(connect).collect();
        for mut stream in &streams {
            stream.read_exact(&mut [0]).unwrap();
        }
    }

    /// Compares the number and the sum of all stored values with those of the acknowledged writes.
    pub fn assert_stored(&self, client: &Client) {
        let points = [
            ("cpu", self.rounds.load(Ordering::SeqCst) * HOSTS),
            ("bulk", self.bulk_writes.load(Ordering::SeqCst) * BULK_LINES),
        ];
        for ((measurement, points), quarters) in points.into_iter().zip(&self.sums) {
            let total = |function: &str| -> f64 {
                let statement = format!("SELECT {function}(*) FROM {measurement}");
                let series = self.query_node(client, &statement);
                let row = series[0]["values"][0].as_array().unwrap();
                row[1..].iter().map(|cell| cell.as_f64().unwrap()).sum()
            };
            let sum = quarters.load(Ordering::SeqCst) as f64 / 4.0;
            let expected = [(points * FIELDS) as f64, sum];
            assert_eq!(["count", "sum"].map(total), expected, "{measurement}");
        }
    }
}

/// Runs `action` at a fixed rate until `end`, and at least once. It catches up after a delay.
pub fn repeat(interval: Duration, end: Instant, mut action: impl FnMut()) {
    let mut due = Instant::now();
    loop {
        action();
        due += interval;
        if due.max(Instant::now()) >= end {
            return;
        }
        thread::sleep(due.saturating_duration_since(Instant::now()));
    }
}

pub fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// The first column after the time.
fn values(series: &Value) -> Vec<f64> {
    let rows = series["values"].as_array().unwrap();
    rows.iter().map(|row| row[1].as_f64().unwrap()).collect()
}

/// The number in a tag value such as `h17`.
fn tag_number(series: &Value, key: &str) -> u64 {
    series["tags"][key].as_str().unwrap()[1..].parse().unwrap()
}
