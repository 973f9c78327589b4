//! Streams with wrong clocks, changed policies and points that expire.

use process_tests::clock::FakeClock;
use process_tests::{Node, Sandbox, environment, wait};
use serde_json::{Value, json};

use super::{
    DAY_NS, Destination, create_stream, metric, restart, rows, wait_for_lag, wait_for_stream,
    wait_until_sent, write,
};
use crate::tokens::{Caller, OPERATOR, secured, set_up};

pub(super) const DAY_SECONDS: i64 = 86_400;

/// A source whose destination is down, with two unsent points in a bucket that keeps them for an hour.
struct Outage {
    source: Caller,
    path: String,
    far: Destination,
    node: Node,
    clock: FakeClock,
    sandbox: Sandbox,
}

pub(super) fn set_duration(source: &Caller, duration: &str) {
    let options = format!("DURATION {duration} SHARD DURATION 1h");
    source.run(
        "",
        &format!("ALTER RETENTION POLICY autogen ON first {options}"),
    );
}

/// The time of the first point of `m`.
fn first_time_ns(source: &Caller) -> u64 {
    let reply = source.send("GET", "/query?db=first&epoch=ns&q=SELECT+v+FROM+m", &[]);
    reply.json()["results"][0]["series"][0]["values"][0][0]
        .as_u64()
        .unwrap()
}

impl Outage {
    fn start(mut sandbox: Sandbox, stream: Value) -> Self {
        // Only the stream may keep expired points on the disk, and no hold.
        sandbox.set("retention", "interval", "\"100ms\"");
        let clock = FakeClock::install(&mut sandbox);
        let (node, source) = set_up(&sandbox);
        set_duration(&source, "1h");
        let far = Destination::start();
        far.proxy.set_outage(true);

        let path = create_stream(&source, &far.proxy.url(), stream);
        write(&source, "m,host=a v=1\nm,host=b v=1");
        wait_for_stream(&source, &path, "latestErrorMessage", Value::is_string);
        Self {
            source,
            path,
            far,
            node,
            clock,
            sandbox,
        }
    }

    /// The node is off while the clock moves, and has its points in files afterwards.
    fn restart_at(self, seconds_ahead: i64) -> Self {
        compact(&self.source);
        self.node.stop();
        self.clock.set(seconds_ahead);
        let node = self.sandbox.start();
        let source = Caller::new(node.client(), OPERATOR);
        compact(&source);
        Self {
            source,
            node,
            ..self
        }
    }

    fn wait_for_expired(&self, wanted: u64) {
        wait_for_stream(&self.source, &self.path, "expiredPoints", |count| {
            count == wanted
        });
    }

    fn wait_until_files_are_removed(&self) {
        wait::until("the files are removed", || {
            self.sandbox.data_files(".parquet").is_empty().then_some(())
        });
    }
}

/// Writes go on, but less than twice the required space is free.
pub(super) fn make_disk_low(sandbox: &mut Sandbox) {
    let mut df = environment::command("df");
    let output = df
        .args(["-m", "--output=avail"])
        .arg(sandbox.path())
        .output()
        .unwrap();
    let listing = String::from_utf8(output.stdout).unwrap();
    let free_mb: u64 = listing.split_whitespace().last().unwrap().parse().unwrap();
    sandbox.set(
        "storage",
        "disk_min_free_mb",
        &(free_mb * 2 / 3).to_string(),
    );
}

fn compact(source: &Caller) {
    let body = br#"{"db":"first","wait_secs":30}"#;
    assert_eq!(source.send("POST", "/api/v1/compact", body).status, 200);
}

#[test]
fn points_that_expire_while_the_node_is_off_are_counted_and_then_removed() {
    let outage = Outage::start(secured(), json!({ "maxAgeSeconds": 60 })).restart_at(DAY_SECONDS);
    outage.wait_for_expired(2);
    outage.wait_until_files_are_removed();

    write(&outage.source, "m,host=c v=1");
    outage.far.proxy.set_outage(false);
    outage
        .far
        .wait_for("SHOW TAG VALUES WITH KEY = host", &json!([["host", "c"]]));
}

#[test]
fn points_of_a_corrupt_file_are_estimated_and_removed_after_their_maximum_age() {
    let mut outage = Outage::start(secured(), json!({ "maxAgeSeconds": 60 }));
    compact(&outage.source);
    outage.node.stop();
    for path in outage.sandbox.data_files(".parquet") {
        let length = std::fs::read(&path).unwrap().len();
        std::fs::write(&path, vec![0; length]).unwrap();
    }

    outage.clock.set(DAY_SECONDS);
    outage.node = outage.sandbox.start();
    outage.source = Caller::new(outage.node.client(), OPERATOR);
    outage.wait_for_expired(2);
    outage.wait_until_files_are_removed();
    assert!(outage.sandbox.log().contains("their number is estimated"));
}

#[test]
fn refused_points_that_expire_before_their_repeat_are_counted_once_and_removed() {
    let outage = Outage::start(secured(), json!({ "maxAgeSeconds": 60 }));
    let time_ns = first_time_ns(&outage.source);
    write(&outage.far.caller, &format!("m v=1i {time_ns}"));
    outage.far.proxy.set_outage(false);
    wait_until_sent(&outage.source, &outage.path);
    assert_eq!(outage.source.get(&outage.path)["refusedPoints"], 2);

    // This one waits both for the pass and for the repeat.
    outage.far.proxy.set_outage(true);
    write(&outage.source, &format!("m,host=c v=1 {time_ns}"));
    outage.source.expect(200, "PATCH", &outage.path, &json!({}));

    let outage = outage.restart_at(DAY_SECONDS);
    outage.wait_for_expired(3);
    outage.wait_until_files_are_removed();
}

#[test]
fn suspect_clock_gives_up_no_point() {
    let outage = Outage::start(secured(), json!({ "maxAgeSeconds": 60 }));
    let outage = outage.restart_at(365 * DAY_SECONDS);
    let (requests, _) = outage.far.proxy.counts();
    wait::until("the stream has tried again", || {
        (outage.far.proxy.counts().0 > requests).then_some(())
    });

    outage.far.proxy.set_outage(false);
    outage.far.wait_for_count(2);
    outage.wait_for_expired(0);
}

#[test]
fn low_disk_gives_up_expired_points_before_their_maximum_age_and_counts_them() {
    let mut sandbox = secured();
    make_disk_low(&mut sandbox);

    let outage = Outage::start(sandbox, json!({})).restart_at(DAY_SECONDS);
    outage.wait_for_expired(2);
    assert_eq!(
        metric(&outage.source, "hyperbytedb_stream_expired_points_total"),
        2.0
    );
}

#[test]
fn point_that_a_longer_policy_lets_in_is_sent_even_if_the_policy_is_shortened_again() {
    let Outage {
        source,
        path,
        far,
        node,
        sandbox,
        ..
    } = Outage::start(secured(), json!({ "sendHistory": true }));
    set_duration(&source, "60d");
    write(
        &source,
        &format!("m,host=c v=1 {}", first_time_ns(&source) - 30 * DAY_NS),
    );
    set_duration(&source, "1h");
    compact(&source);

    let (_node, source) = restart(&sandbox, node);
    far.proxy.set_outage(false);
    far.wait_for_count(3);
    assert_eq!(source.get(&path)["expiredPoints"], 0);
}

#[test]
fn lag_is_shown_after_a_wrong_clock_was_corrected() {
    let mut sandbox = secured();
    let clock = FakeClock::install(&mut sandbox);
    clock.set(DAY_SECONDS);
    let (_node, source) = set_up(&sandbox);
    let far = Destination::start();
    let path = create_stream(&source, &far.proxy.url(), json!({}));
    write(&source, "m v=1");
    wait_until_sent(&source, &path);

    clock.set(0);
    wait::until("the point lies in the future", || {
        rows(&source, "SELECT v FROM m WHERE time > now()")
            .is_array()
            .then_some(())
    });
    far.proxy.set_outage(true);
    write(&source, "m v=2");
    wait_for_lag(&source, &path);
}
