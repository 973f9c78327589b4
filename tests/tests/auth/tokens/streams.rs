//! Replication streams between real nodes.

mod cluster;
mod destinations;
mod expiry;

use std::collections::BTreeMap;
use std::time::Duration;

use process_tests::client::url_encode;
use process_tests::http_faults::HttpFaultProxy;
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox, tools, wait};
use serde_json::{Value, json};

use super::rights::all_access;
use super::{Caller, OPERATOR, secured, set_up, text};

const DAY_NS: u64 = 86_400_000_000_000;

/// A node behind a proxy that can be switched off.
struct Destination {
    caller: Caller,
    proxy: HttpFaultProxy,
    _node: Node,
    _sandbox: Sandbox,
}

impl Destination {
    fn start() -> Self {
        let sandbox = secured();
        let (node, caller) = set_up(&sandbox);
        let proxy = HttpFaultProxy::start(node.address(), 1);
        proxy.enable_faults(false);
        Self {
            caller,
            proxy,
            _node: node,
            _sandbox: sandbox,
        }
    }

    fn wait_for_count(&self, count: u64) {
        let wanted = json!([["1970-01-01T00:00:00Z", count]]);
        self.wait_for("SELECT count(v) FROM m", &wanted);
    }

    fn wait_for(&self, statement: &str, wanted: &Value) {
        wait::until(&format!("{statement} gives {wanted}"), || {
            (rows(&self.caller, statement) == *wanted).then_some(())
        });
    }
}

fn rows(caller: &Caller, statement: &str) -> Value {
    let answer: Value = serde_json::from_str(&caller.run("first", statement)).unwrap();
    answer["results"][0]["series"][0]["values"].clone()
}

/// Returns the path of a new stream of the bucket `first`.
fn create_stream(source: &Caller, url: &str, mut body: Value) -> String {
    let remote = json!({ "name": url, "remoteURL": url, "remoteAPIToken": OPERATOR });
    body["remoteID"] = source.expect(201, "POST", "remotes", &remote)["id"].take();
    body["localBucketID"] = source.get("buckets?name=first")["buckets"][0]["id"].take();
    (body["name"], body["remoteBucketName"]) = (url.into(), "first".into());
    format!(
        "replications/{}",
        text(&source.expect(201, "POST", "replications", &body)["id"])
    )
}

fn wait_for_stream(source: &Caller, path: &str, member: &str, holds: impl Fn(&Value) -> bool) {
    wait::until(member, || holds(&source.get(path)[member]).then_some(()));
}

fn wait_until_sent(source: &Caller, path: &str) {
    wait_for_stream(source, path, "remainingBytesToBeSynced", |bytes| bytes == 0);
}

fn metric(caller: &Caller, name: &str) -> f64 {
    let metrics = caller.send("GET", "/metrics", &[]).text();
    let line = metrics.lines().find(|line| line.starts_with(name)).unwrap();
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

fn wait_for_lag(source: &Caller, path: &str) {
    wait_for_stream(source, path, "lagSeconds", |seconds| {
        seconds.as_u64() > Some(1)
    });
    wait::until("the metric shows the lag", || {
        (metric(source, "hyperbytedb_stream_lag_seconds") > 1.0).then_some(())
    });
}

fn write(caller: &Caller, lines: &str) {
    assert_eq!(caller.write("first", lines).status, 204);
}

fn restart(sandbox: &Sandbox, node: Node) -> (Node, Caller) {
    node.kill();
    let node = sandbox.start();
    let caller = Caller::new(node.client(), OPERATOR);
    (node, caller)
}

#[test]
fn destination_ends_with_the_latest_values_despite_overwrites_compactions_outages_and_kills() {
    let sandbox = secured().with("flush", "interval_secs", "1").with(
        "compaction",
        "min_files_to_compact",
        "2",
    );
    // After each kill, the cursor waits this long for the requests of the killed process.
    let sandbox = sandbox.with("subscriptions", "timeout", "\"5s\"");
    let ((mut node, mut source), far) = (set_up(&sandbox), Destination::start());
    write(&source, "m,host=0 before=1i 0");
    let path = create_stream(&source, &far.proxy.url(), json!({}));
    let (mut rng, mut model) = (SeededRng::new(seed_or(3)), BTreeMap::new());
    for step in 0..40 {
        let mut lines = Vec::new();
        for value in step * 20..(step + 1) * 20 {
            let (host, field, time) = (
                rng.below(3),
                rng.below(2),
                rng.below_u64(5) * DAY_NS + rng.below_u64(9),
            );
            lines.push(format!("m,host={host} f{field}={value}i {time}"));
            model.insert((field, host, time), value);
        }
        write(&source, &lines.join("\n"));
        match rng.below(8) {
            0 => (node, source) = restart(&sandbox, node),
            1 => far.proxy.set_outage(true),
            2 => assert_eq!(
                source
                    .send(
                        "POST",
                        "/api/v1/compact",
                        br#"{"db":"first","wait_secs":30}"#
                    )
                    .status,
                200
            ),
            3 => {
                far.proxy.set_outage(false);
                far.wait_for(
                    "SELECT max(f0) FROM m",
                    &rows(&source, "SELECT max(f0) FROM m"),
                );
            }
            _ => {}
        }
    }
    far.proxy.set_outage(false);
    wait_until_sent(&source, &path);
    for ((field, host, time), value) in model {
        let found = rows(
            &far.caller,
            &format!("SELECT f{field} FROM m WHERE host = '{host}' AND time = {time}"),
        );
        assert_eq!(found[0][1], value, "f{field} of {host} at {time}");
    }
    assert_eq!(rows(&far.caller, "SELECT before FROM m"), Value::Null);
    source.expect(200, "PATCH", &path, &json!({ "sendHistory": true }));
    far.wait_for(
        "SELECT before FROM m",
        &json!([["1970-01-01T00:00:00Z", 1]]),
    );
    assert!(!sandbox.log().contains(OPERATOR));
}

#[test]
fn refused_point_is_counted_and_an_update_repeats_only_its_request() {
    let sandbox = secured();
    let ((_node, source), far) = (set_up(&sandbox), Destination::start());
    write(&far.caller, "m v=1.5 0");
    let path = create_stream(&source, &far.proxy.url(), json!({}));
    write(&source, "n v=3i 1");
    wait_until_sent(&source, &path);
    write(&source, "m v=2i 1\nm w=4i 2");
    wait_for_stream(&source, &path, "refusedPoints", |count| count == 1);
    assert!(text(&source.get(&path)["latestRefusal"]).contains("conflict"));
    assert_eq!(rows(&far.caller, "SELECT v FROM n")[0][1], 3);
    assert_eq!(rows(&far.caller, "SELECT w FROM m")[0][1], 4);
    far.caller
        .run("first", "DROP MEASUREMENT m; DROP MEASUREMENT n");
    wait::until("the update has sent the point", || {
        source.expect(200, "PATCH", &path, &json!({}));
        wait::within(Duration::from_secs(3), || {
            (rows(&far.caller, "SELECT v FROM m")[0][1] == 2).then_some(())
        })
    });
    wait_until_sent(&source, &path);
    assert_eq!(rows(&far.caller, "SELECT v FROM n"), Value::Null);
}

#[test]
fn stream_of_a_restored_node_waits_for_an_update() {
    let (sandbox, restored, far) = (secured(), secured(), Destination::start());
    let (node, source) = set_up(&sandbox);
    far.proxy.set_outage(true);
    let path = create_stream(&source, &far.proxy.url(), json!({}));
    write(&source, "m v=1i 0");
    let (location, config) = (sandbox.path().join("backup"), restored.write_config());
    let location = location.to_str().unwrap();
    tools::run(&mut sandbox.command(&[
        "backup",
        "--to",
        location,
        "--url",
        node.url(),
        "--user",
        "root",
        "--password",
        "password",
    ]));
    node.kill();
    tools::run(&mut restored.command(&[
        "restore",
        "--from",
        location,
        "--config",
        config.to_str().unwrap(),
    ]));
    far.proxy.set_outage(false);
    let node = restored.start();
    let source = Caller::new(node.client(), OPERATOR);
    assert!(text(&source.get(&path)["latestErrorMessage"]).starts_with("paused"));
    source.expect(204, "POST", &format!("{path}/validate"), &Value::Null);
    assert_eq!(rows(&far.caller, "SELECT v FROM m"), Value::Null);
    source.expect(200, "PATCH", &path, &json!({}));
    far.wait_for("SELECT v FROM m", &json!([["1970-01-01T00:00:00Z", 1]]));
}

#[test]
fn chain_works_but_the_stream_that_closes_a_ring_is_refused() {
    let nodes = [(); 3].map(|()| Destination::start());
    create_stream(&nodes[1].caller, &nodes[2].proxy.url(), json!({}));
    write(&nodes[1].caller, "m v=1i 0");
    nodes[2].wait_for(
        "SELECT count(v) FROM m",
        &json!([["1970-01-01T00:00:00Z", 1]]),
    );
    create_stream(&nodes[0].caller, &nodes[1].proxy.url(), json!({}));
    write(&nodes[0].caller, "m v=1i 1");
    nodes[2].wait_for(
        "SELECT count(v) FROM m",
        &json!([["1970-01-01T00:00:00Z", 2]]),
    );
    for (from, to) in [(2, 0), (1, 1)] {
        let path = create_stream(&nodes[from].caller, &nodes[to].proxy.url(), json!({}));
        wait_for_stream(&nodes[from].caller, &path, "latestResponseCode", |code| {
            code == 508
        });
        assert!(text(&nodes[from].caller.get(&path)["latestErrorMessage"]).contains("ring"));
    }
}

/// Subscribes `to` to the bucket `first` of `from`.
fn subscribe(from: &Caller, to: &Destination) {
    let url = format!("{}?u=root&p={}", to.proxy.url(), url_encode(OPERATOR));
    from.run(
        "",
        &format!("CREATE SUBSCRIPTION s ON first.autogen DESTINATIONS ALL '{url}'"),
    );
}

fn wait_for_subscription(caller: &Caller, delivered: f64, lost: f64) {
    let counts = wait::until("the subscription has handled all points", || {
        let names = ["points_total", "points_lost_total"];
        let counts = names.map(|name| metric(caller, &format!("hyperbytedb_subscription_{name}")));
        (counts[0] + counts[1] >= delivered + lost).then_some(counts)
    });
    assert_eq!(counts, [delivered, lost]);
}

#[test]
fn subscription_back_to_the_source_of_a_stream_is_refused_only_the_streams_points() {
    let [source, far] = [(); 2].map(|()| Destination::start());
    create_stream(&source.caller, &far.proxy.url(), json!({}));
    subscribe(&far.caller, &source);

    write(&source.caller, "m v=1i 0");
    wait_for_subscription(&far.caller, 0.0, 1.0);

    // This one goes to the source, and comes back once.
    write(&far.caller, "m v=1i 1");
    wait_for_subscription(&far.caller, 1.0, 2.0);
}

#[test]
fn subscription_with_a_token_loses_only_the_rejected_points() {
    let [source, far] = [(); 2].map(|()| Destination::start());
    write(&far.caller, "conflict v=1i 0");
    subscribe(&source.caller, &far);

    write(&source.caller, "conflict v=1.5 1\nm v=1 1\nm v=1 2");
    wait_for_subscription(&source.caller, 2.0, 1.0);
}

#[test]
fn commands_manage_streams_only_for_an_admin_and_a_stream_ends_with_its_bucket() {
    let sandbox = secured();
    let ((node, source), far) = (set_up(&sandbox), Destination::start());
    let influx = |words: &str, last: &str| {
        let mut command = sandbox.command(&["influx"]);
        command.args(words.split(' ')).args([
            last,
            "--json",
            "--host",
            node.url(),
            "--token",
            OPERATOR,
        ]);
        serde_json::from_slice::<Value>(&command.output().unwrap().stdout).unwrap_or_default()
    };
    let remote = influx(
        &format!(
            "remote create -n far --allow-insecure-tls --remote-url {} --remote-api-token",
            far.proxy.url()
        ),
        OPERATOR,
    );
    assert!(!remote.to_string().contains(OPERATOR));
    let (remote, bucket) = (text(&remote["id"]), source.create_bucket("other"));
    assert_eq!(
        influx("remote update --allow-insecure-tls=false -i", &remote)["allowInsecureTLS"],
        false
    );
    assert_eq!(source.write("other", "m v=1i 0").status, 204);
    let stream = influx(
        &format!(
            "replication create -n s --remote-id {remote} --local-bucket-id {bucket} --send-history --remote-bucket"
        ),
        "first",
    );
    far.wait_for("SELECT v FROM m", &json!([["1970-01-01T00:00:00Z", 1]]));
    assert_eq!(
        influx("replication update --max-age 90 -i", &text(&stream["id"]))["maxAgeSeconds"],
        90
    );
    assert_eq!(influx("replication list -n", "s")[0]["id"], stream["id"]);
    for (method, path) in [
        ("GET", "remotes"),
        ("GET", "replications"),
        ("DELETE", &format!("remotes/{remote}")),
    ] {
        all_access(&source).expect(401, method, path, &Value::Null);
    }
    source.expect(422, "DELETE", &format!("remotes/{remote}"), &Value::Null);
    source.expect(
        400,
        "POST",
        "remotes",
        &json!({ "name": "x", "remoteURL": "http://user:password@host" }),
    );
    source.delete(&format!("buckets/{bucket}"));
    assert_eq!(source.get("replications")["replications"], json!([]));
    assert_eq!(influx("remote delete -i", &remote)["name"], "far");
    assert_eq!(influx("remote list -n", "far"), json!([]));
}
