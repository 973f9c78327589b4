//! Tasks that send requests and read secrets. They send only to receivers that the tests start.

mod requests;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use process_tests::clock::second_ahead;
use process_tests::mirror::MirrorObjects;
use process_tests::{Cluster, Node, S3Service, Sandbox, tools, wait};
use serde_json::{Value, json};

use super::rights::token;
use super::{ADMIN, Api, RARELY, TASKS, sandbox, text};

const ROWS: &str = r#"array.from(rows: [{n: 1}, {n: 2}, {n: 3}])"#;

#[derive(Clone)]
struct Received {
    /// The request line and the headers.
    head: String,
    body: String,
}

/// Answers `/moved` with a redirect, `/mute` not at all, and everything else with 200.
struct Receiver {
    url: String,
    requests: Arc<Mutex<Vec<Received>>>,
}

impl Receiver {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::<Mutex<Vec<Received>>>::default();
        let shared = requests.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // A node that is killed breaks its connection.
                let _ = Self::serve(&stream, &shared);
            }
        });
        Self { url, requests }
    }

    fn serve(mut stream: &TcpStream, requests: &Mutex<Vec<Received>>) -> std::io::Result<()> {
        let mut reader = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = String::new();
        reader.take(length.unwrap_or(0)).read_to_string(&mut body)?;

        let response = match head.split(' ').nth(1) {
            Some("/moved") => "HTTP/1.1 307 Moved\r\nlocation: /\r\n\r\n",
            Some("/mute") => "",
            _ => "HTTP/1.1 200 OK\r\n\r\n",
        };
        requests.lock().unwrap().push(Received { head, body });
        stream.write_all(response.as_bytes())
    }

    fn take(&self) -> Vec<Received> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }

    fn bodies(&self) -> Vec<String> {
        self.requests
            .lock()
            .unwrap()
            .iter()
            .map(|request| request.body.clone())
            .collect()
    }

    fn origins(&self) -> String {
        json!([self.url]).to_string()
    }

    /// A script that knows this receiver as `url`.
    fn script(&self, schedule: &str, body: &str) -> String {
        let packages = [
            "array",
            "http",
            "strings",
            "slack",
            "pagerduty",
            "contrib/sranka/telegram",
            "influxdata/influxdb/secrets",
        ];
        let imports = packages
            .map(|package| format!("import {package:?}\n"))
            .concat();
        format!(
            "{imports}option task = {{name: \"t\", {schedule}}}\nurl = {:?}\n{body}",
            self.url
        )
    }
}

/// Returns the node, and the path of its secrets.
fn start(receiver: &Receiver) -> (Sandbox, Node, String) {
    let sandbox = sandbox().with("auth", "enabled", "true").with(
        "notifications",
        "allowed_origins",
        &receiver.origins(),
    );
    let node = sandbox.start();
    let setup = json!({"username": "root", "password": "long enough", "org": "o", "bucket": "d", "token": ADMIN});
    let created = Api(node.client(), "").expect(201, "POST", "/api/v2/setup", &setup);
    let secrets = format!("/api/v2/orgs/{}/secrets", text(&created["org"]["id"]));
    (sandbox, node, secrets)
}

/// Runs a new task once, and returns the run as text.
fn run_once(api: Api<'_>, receiver: &Receiver, body: &str) -> String {
    api.run(&api.create(&receiver.script(RARELY, body)), &json!({}))
        .to_string()
}

#[test]
fn step_sends_once_for_each_row_whatever_follows_it() {
    let receiver = Receiver::start();
    let (_sandbox, node, _) = start(&receiver);
    let api = Api(node.client(), ADMIN);
    let written = node.client().send(
        "POST",
        &format!("/write?db=d&u=root&p={ADMIN}"),
        &[],
        "m v=1 1\nm v=1 2\nm v=1 3",
    );
    assert_eq!(written.unwrap().status, 204);

    let points = r#"from(bucket: "d") |> range(start: 0)"#;
    let mapped = format!("{points} |> map(fn: (r) => ({{r with status: http.post(url: url)}}))");
    for body in [
        format!("{mapped} |> last()"),
        format!("{mapped} |> group() |> limit(n: 1)"),
        format!("{points} |> filter(fn: (r) => http.post(url: url) == 200) |> count()"),
        format!("sent = {mapped}\nunion(tables: [sent |> first(), sent |> last()])"),
        format!("sent = {mapped}\nrow = sent |> findRecord(fn: (key) => true, idx: 0)\nsent"),
        format!(
            "all = {{f: [http.post]}}\n{points} |> map(fn: (r) => ({{r with status: all.f[0](url: url)}})) |> last()"
        ),
    ] {
        let run = run_once(api, &receiver, &body);
        assert_eq!(receiver.take().len(), 3, "{body}: {run}");
    }
}

#[test]
fn endpoints_send_the_formats_of_their_vendors_and_keep_text_as_text() {
    let receiver = Receiver::start();
    let (_sandbox, node, _) = start(&receiver);
    let words = "a \"b\"\n";
    let cases = [
        (
            r#"slack.endpoint(url: url, token: "k")(mapFn: (r) => ({channel: "c", text: r.t, color: "good"}))"#,
            "authorization: Bearer k",
            json!({"channel": "c", "attachments": [{"color": "good", "text": words, "mrkdwn_in": ["text"]}]}),
        ),
        (
            r#"telegram.endpoint(url: url + "/bot", token: "1:k")(mapFn: (r) => ({channel: "c", text: r.t}))"#,
            "POST /bot1:k/sendMessage ",
            json!({"chat_id": "c", "text": words, "parse_mode": "MarkdownV2", "disable_web_page_preview": false, "disable_notification": true}),
        ),
        (
            r#"pagerduty.endpoint(url: url)(mapFn: (r) => ({routingKey: "k", client: "c", clientURL: "u", class: "l",
                group: "g", severity: "info", eventAction: "trigger", source: "s", summary: r.t, timestamp: 2026-01-01T00:00:00Z}))"#,
            "content-type: application/json",
            json!({
                "routing_key": "k", "event_action": "trigger", "client": "c", "client_url": "u",
                // The SHA-256 digest of an empty group key.
                "dedup_key": "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
                "payload": {"summary": words, "timestamp": "2026-01-01T00:00:00Z", "source": "s", "severity": "info", "group": "g", "class": "l"},
            }),
        ),
    ];
    for (endpoint, head, body) in cases {
        let script = format!("array.from(rows: [{{t: {words:?}}}]) |> {endpoint}()");
        let run = run_once(Api(node.client(), ADMIN), &receiver, &script);
        let requests = receiver.take();
        assert_eq!(requests.len(), 1, "{run}");
        assert!(requests[0].head.contains(head), "{}", requests[0].head);
        assert_eq!(
            serde_json::from_str::<Value>(&requests[0].body).unwrap(),
            body
        );
    }
}

#[test]
fn request_that_breaks_a_rule_is_not_sent_and_its_error_shows_no_key() {
    let receiver = Receiver::start();
    let other = Receiver::start();
    let (sandbox, node, secrets) = start(&receiver);
    let api = Api(node.client(), ADMIN);
    api.expect(
        204,
        "PATCH",
        &secrets,
        &json!({"key": "hunter\"2", "long": "hunter".repeat(9)}),
    );

    let elsewhere = format!("http.post(url: \"{}/hunter\")", other.url);
    let disguised = format!(
        "http.post(url: url + \"hunter@{}\")",
        other.url.trim_start_matches("http://")
    );
    for (call, cause) in [
        (elsewhere.as_str(), "notifications.allowed_origins"),
        (disguised.as_str(), "notifications.allowed_origins"),
        (
            r#"http.post(url: url, headers: {HOST: "a"})"#,
            "cannot set the header host",
        ),
        (
            r#"http.post(url: url, headers: {"Content-Length": "0"})"#,
            "cannot set the header",
        ),
        (
            r#"http.post(url: url, headers: {A: "hunter\r\nB: c"})"#,
            "control character",
        ),
        (r#"die(msg: secrets.get(key: "key"))"#, "[REDACTED]"),
        (r#"int(v: secrets.get(key: "key"))"#, "[REDACTED]"),
        (r#"int(v: secrets.get(key: "long"))"#, "[REDACTED]"),
        (r#"secrets.get(key: "other")"#, "there is no secret"),
    ] {
        let run = run_once(api, &receiver, &format!("{call}\n{ROWS}"));
        assert!(
            run.contains(cause) && !run.contains("hunter"),
            "{call}: {run}"
        );
    }
    for call in ["http.post(url: url)", r#"secrets.get(key: "key")"#] {
        let query = receiver.script(RARELY, &format!("{call}\n{ROWS}"));
        api.expect(400, "POST", "/api/v2/query", &json!({"query": query}));
    }
    assert_eq!(receiver.take().len() + other.take().len(), 0);
    assert!(!sandbox.log().contains("hunter"));

    run_once(
        api,
        &receiver,
        &format!("http.post(url: url + \"/moved\")\n{ROWS}"),
    );
    assert_eq!(receiver.take().len(), 1);
}

#[test]
fn node_refuses_senders_by_default_and_origins_that_are_its_own_or_have_a_path() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let script = Receiver::start().script(RARELY, &format!("http.post(url: url)\n{ROWS}"));
    let refusal = Api(node.client(), "").expect(400, "POST", TASKS, &json!({"flux": script}));
    assert!(text(&refusal["message"]).contains("notifications.allowed_origins"));

    for (origin, cause) in [
        (node.url().to_string(), "is this node"),
        (format!("{}/path", node.url()), "is not an origin"),
    ] {
        let invalid = Sandbox::new().with("server", "port", node.port()).with(
            "notifications",
            "allowed_origins",
            &json!([origin]).to_string(),
        );
        let (_, errors) = invalid.run_with_config(&["config", "show"]);
        assert!(errors.contains(cause), "{errors}");
    }
}

#[test]
fn right_on_tasks_gives_no_secret_and_no_say_in_the_schedule_of_a_sender() {
    let receiver = Receiver::start();
    let (_sandbox, node, secrets) = start(&receiver);
    let admin = Api(node.client(), ADMIN);
    let (weak, _) = token(
        node.client(),
        &[
            "read tasks",
            "write tasks",
            "read buckets",
            "write buckets",
            "write orgs",
        ],
    );
    let weak = Api(node.client(), &weak);
    admin.expect(204, "PATCH", &secrets, &json!({"a/b": "1", "key": "2"}));
    admin.expect(204, "DELETE", &format!("{secrets}/a%2Fb"), &Value::Null);
    admin.expect(400, "PATCH", &secrets, &json!({"long": "x".repeat(16385)}));
    assert_eq!(admin.get(&secrets)["secrets"], json!(["key"]));
    weak.expect(401, "GET", &secrets, &Value::Null);
    weak.expect(
        401,
        "POST",
        &format!("{secrets}/delete"),
        &json!({"secrets": ["key"]}),
    );

    let script = receiver.script(RARELY, &format!("secrets.get(key: \"key\")\n{ROWS}"));
    let reader = admin.create(&script);
    weak.expect(403, "POST", TASKS, &json!({"flux": script}));
    weak.expect(403, "POST", &format!("{reader}/runs"), &json!({}));
    weak.expect(403, "PATCH", &reader, &json!({}));

    let script = receiver.script(RARELY, &format!("http.post(url: url)\n{ROWS}"));
    let schedule = json!({"every": "99y"});
    weak.expect(403, "PATCH", &reader, &schedule);
    weak.expect(403, "PATCH", &admin.create(&script), &schedule);
    weak.expect(200, "PATCH", &reader, &json!({"status": "inactive"}));
    weak.expect(403, "PATCH", &reader, &json!({"status": "active"}));
    admin.expect(200, "PATCH", &reader, &json!({"status": "active"}));
    let own = weak.create(&script);
    weak.expect(200, "PATCH", &own, &schedule);
    admin.expect(200, "PATCH", &own, &json!({"every": "98y"}));
}

#[test]
fn secret_can_name_a_bucket_and_a_sender_that_would_fail_or_repeat_is_refused() {
    let receiver = Receiver::start();
    let (_sandbox, node, secrets) = start(&receiver);
    let api = Api(node.client(), ADMIN);
    api.expect(204, "PATCH", &secrets, &json!({"bucket": "d"}));

    let points = r#"from(bucket: secrets.get(key: "bucket")) |> range(start: 0)"#;
    let run = run_once(api, &receiver, points);
    assert!(run.contains("success"), "{run}");

    for (body, cause) in [
        ("http.post(url: url)", "no tables"),
        (
            r#"from(bucket: "d") |> range(start: 0) |> to(bucket: "d", fieldFn: (r) => ({v: http.post(url: url)}))"#,
            "fieldFn cannot send",
        ),
    ] {
        let refusal = api.expect(
            400,
            "POST",
            TASKS,
            &json!({"flux": receiver.script(RARELY, body)}),
        );
        assert!(text(&refusal["message"]).contains(cause), "{refusal}");
    }
}

#[test]
fn run_whose_request_got_no_answer_is_not_retried() {
    let receiver = Receiver::start();
    let (_sandbox, node, _) = start(&receiver);
    let body = format!("http.post(url: url + \"/mute\", data: bytes(v: string(v: now())))\n{ROWS}");
    let api = Api(node.client(), ADMIN);
    let error = api.wait_for_failure(&api.create(&receiver.script("every: 1s", &body)));
    assert!(error.contains("did not answer"), "{error}");

    let bodies = wait::until("two runs", || {
        Some(receiver.bodies()).filter(|bodies| bodies.len() > 1)
    });
    assert_ne!(bodies[0], bodies[1]);
}

#[test]
fn restored_node_has_its_secrets_and_its_senders_are_inactive() {
    let receiver = Receiver::start();
    let sandbox = sandbox().with("notifications", "allowed_origins", &receiver.origins());
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let sender = api.create(&receiver.script(RARELY, &format!("http.post(url: url)\n{ROWS}")));
    let quiet = api.create(&receiver.script(RARELY, ROWS));
    let secrets = format!("/api/v2/orgs/{}/secrets", text(&api.get(&sender)["orgID"]));
    api.expect(204, "PATCH", &secrets, &json!({"key": "1"}));
    let directory = sandbox.path().join("copy").display().to_string();
    let (is_saved, output) =
        sandbox.run_with_config(&["backup", "--url", node.url(), "--to", &directory]);
    assert!(is_saved, "{output}");
    node.stop();

    let (is_restored, output) =
        sandbox.run_with_config(&["restore", "--from", &directory, "--force"]);
    assert!(
        is_restored && output.contains("inactive: task \"t\""),
        "{output}"
    );
    let node = sandbox.start();
    let api = Api(node.client(), "");
    assert_eq!(api.get(&sender)["status"], "inactive");
    assert_eq!(api.get(&quiet)["status"], "active");
    assert_eq!(api.get(&secrets)["secrets"], json!(["key"]));
}

#[test]
fn node_that_is_recovered_from_its_bucket_has_its_secrets_and_its_senders_are_inactive() {
    let receiver = Receiver::start();
    let service = S3Service::s3s();
    let mut sandbox = sandbox().with("notifications", "allowed_origins", &receiver.origins());
    MirrorObjects::configure(&service, &mut sandbox);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let sender = api.create(&receiver.script(RARELY, &format!("http.post(url: url)\n{ROWS}")));
    let quiet = api.create(&receiver.script(RARELY, ROWS));
    let secrets = format!("/api/v2/orgs/{}/secrets", text(&api.get(&sender)["orgID"]));
    api.expect(204, "PATCH", &secrets, &json!({"key": "1"}));

    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    MirrorObjects::new(&service, 1).wait_until_equal_to(&sandbox, node.client());
    node.stop();

    let (is_recovered, output) = sandbox.run_with_config(&["recover", "--from", "s3", "--force"]);
    assert!(
        is_recovered && output.contains("inactive: task \"t\""),
        "{output}"
    );
    let node = sandbox.start();
    let api = Api(node.client(), "");
    assert_eq!(api.get(&sender)["status"], "inactive");
    assert_eq!(api.get(&quiet)["status"], "active");
    assert_eq!(api.get(&secrets)["secrets"], json!(["key"]));
}

#[test]
fn influx_command_lists_and_deletes_secrets_and_prints_no_value() {
    let receiver = Receiver::start();
    let (sandbox, node, secrets) = start(&receiver);
    let secret = |arguments: &[&str]| {
        let connection = ["--host", node.url(), "--token", ADMIN, "--hide-headers"];
        let arguments = [&["influx", "secret"], arguments, &connection].concat();
        let output = tools::run(&mut sandbox.command(&arguments));
        assert!(!output.contains("hunter"), "{output}");
        output
    };

    for key in ["a/b", "kept"] {
        secret(&["update", "--key", key, "--value", "hunter"]);
    }
    let list = secret(&["list"]);
    let keys: Vec<_> = list
        .lines()
        .flat_map(|line| line.split('\t').next())
        .collect();
    assert_eq!(keys, ["a/b", "kept"]);

    secret(&["delete", "--key", "a/b"]);
    let remaining = Api(node.client(), ADMIN).get(&secrets);
    assert_eq!(remaining["secrets"], json!(["kept"]));
}

#[test]
fn late_points_and_a_new_leader_repeat_no_request() {
    let receiver = Receiver::start();
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("continuous_queries", "run_interval", "\"200ms\"");
    cluster.set("notifications", "allowed_origins", &receiver.origins());
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.create_database("twins");

    // A run sends only if its second has points. Its twin, which sends nothing, shows that the late ones were noticed.
    // The twin writes to another bucket, or the sender would wait for the silent member.
    let count = r#"from(bucket: "d") |> range(start: -1s) |> filter(fn: (r) => r._measurement == "live") |> group() |> count()"#;
    let send = "map(fn: (r) => ({status: http.post(url: url, data: bytes(v: string(v: int(v: now()) / 1000000000)))}))";
    let store = r#"map(fn: (r) => ({_time: now(), _measurement: "twin", _field: "n", _value: r._value})) |> to(bucket: "twins")"#;
    let api = Api(cluster.client(0), "");
    let sender = api.create(&receiver.script("every: 1s", &format!("{count} |> {send}")));
    api.create(&receiver.script("every: 1s", &format!("{count} |> {store}")));

    let mut expected = Vec::new();
    for leader_fails in [false, true] {
        let leader = cluster.leader();
        let silent = (leader + 1) % 3;
        cluster.nodes[silent].kill_replicator();
        // The points lie ahead, so that neither is written after its run.
        let second = second_ahead().as_secs();
        for index in [leader, silent] {
            cluster
                .client(index)
                .write("d", &format!("live,node={index} v=1 {second}000000000"));
        }
        expected.push((second + 1).to_string());
        wait::until("the request", || {
            (receiver.bodies().len() >= expected.len()).then_some(())
        });
        wait_for_two_more_runs(Api(cluster.client(leader), ""), &sender);

        if leader_fails {
            cluster.nodes[leader].kill();
        }
        cluster.nodes[silent].start_replicator();
        if leader_fails {
            wait::until("another leader", || {
                (cluster.leader() != leader).then_some(())
            });
            cluster.nodes[leader].start();
        }
        cluster.wait_for_count("SELECT sum(n) FROM twins..twin", 2 * expected.len() as u64);
        wait_for_two_more_runs(Api(cluster.client(cluster.leader()), ""), &sender);
        assert_eq!(receiver.bodies(), expected);
    }

    let api = Api(cluster.client(0), "");
    let secrets = format!("/api/v2/orgs/{}/secrets", text(&api.get(&sender)["orgID"]));
    cluster.wait_for_voters();
    api.expect(204, "PATCH", &secrets, &json!({"key": "1"}));
    wait::until("another node has the secret", || {
        (Api(cluster.client(1), "").get(&secrets)["secrets"] == json!(["key"])).then_some(())
    });
}

/// Afterwards, the run that was in progress has been stored, and no repeat that was planned is still waiting.
fn wait_for_two_more_runs(api: Api<'_>, task: &str) {
    for _ in 0..2 {
        let completed = api.get(task)["latestCompleted"].clone();
        wait::until("another run", || {
            (api.get(task)["latestCompleted"] != completed).then_some(())
        });
    }
}
