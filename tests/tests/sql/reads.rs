//! Every kind of read has the same rights, listing, kill, cancellation and failures, because all pass through one stack.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use process_tests::client::url_encode;
use process_tests::{Node, Reply, Sandbox, wait};

use crate::request::{PASSWORD, SqlClient, start_with_database};

/// Computes for many minutes on few points, and sends nothing meanwhile.
const SLOW: &str = "SELECT count(x) FROM (SELECT mean(value) AS x FROM sparse WHERE time >= 0 AND time < 1d GROUP BY time(10ms), id fill(0))";
const ENDLESS: &str = "SELECT sum(sipHash64(number)) FROM numbers(10000000000000)";
const CSV: (&str, &str) = ("Accept", "application/csv");

/// A request of one kind.
struct ReadKind {
    /// A user who may send it.
    user: &'static str,
    /// Without the database and the credentials.
    target: String,
    accept: &'static str,
    body: Vec<u8>,
    /// A part of its text in `SHOW QUERIES`.
    listed: &'static str,
    /// The status for a user without the privilege.
    refusal: u16,
}

fn kind(user: &'static str, target: &str, listed: &'static str) -> ReadKind {
    ReadKind {
        user,
        target: target.to_string(),
        accept: "*/*",
        body: Vec::new(),
        listed,
        refusal: 403,
    }
}

fn influxql(user: &'static str, text: &str, listed: &'static str) -> ReadKind {
    kind(user, &format!("/query?q={}", url_encode(text)), listed)
}

fn sql(user: &'static str, text: &str, listed: &'static str) -> ReadKind {
    kind(user, &format!("/api/v1/sql?q={}", url_encode(text)), listed)
}

/// A bucket that may not be read looks missing.
fn flux(script: &str, listed: &'static str) -> ReadKind {
    ReadKind {
        body: serde_json::json!({"query": script})
            .to_string()
            .into_bytes(),
        refusal: 404,
        ..kind("ann", "/api/v2/query?org=any", listed)
    }
}

/// Computes for many minutes and returns no row: each filter makes 2^16 calls for each series.
fn slow_script() -> String {
    let double = |level: u32| format!("f{} = (x) => f{level}(x: f{level}(x: x))\n", level + 1);
    let functions: String = (0..15).map(double).collect();
    let filters = " |> filter(fn: (r) => f15(x: r._value) > 0.0)".repeat(100);
    format!(
        "f0 = (x) => x + 1.0\n{functions}from(bucket: \"db\") |> range(start: 0){filters} |> filter(fn: (r) => r._value + 1.0 > 9.0)"
    )
}

/// Each kind of read, for the measurement `m`. Where it can, it first reads `a`.
fn read_kinds() -> [ReadKind; 11] {
    let select = || influxql("ann", "SELECT value FROM a, m", "FROM a, m");
    let export = |format| format!("/api/v1/export?format={format}&rp=autogen&measurement=m&day=0");
    // A Snappy literal that holds the protocol buffer for `{__name__="m"}` in the first half hour of 1970.
    let remote_read = b"\x15\x50\x0a\x13\x10\xff\xff\x7f\x1a\x0d\x12\x08__name__\x1a\x01m";
    [
        select(),
        ReadKind {
            accept: CSV.1,
            ..select()
        },
        flux(
            r#"from(bucket: "db") |> range(start: 0) |> filter(fn: (r) => r._measurement =~ /^[am]$/)"#,
            "=~ /^[am]$/",
        ),
        sql("ann", "SELECT value FROM m", "FROM m"),
        ReadKind {
            body: remote_read.to_vec(),
            ..kind("ann", "/api/v1/prom/read?rp=autogen", "FROM db.autogen.")
        },
        kind(
            "ann",
            "/prometheus/db/api/v1/query?time=1&query=sum(a)%2Bsum(m)",
            "sum(a)+sum(m)",
        ),
        kind("root", "/api/v1/export?lponly=true", "EXPORT lines"),
        kind("root", &export("parquet"), "EXPORT parquet"),
        kind("root", &export("iceberg_rows"), "EXPORT iceberg_rows"),
        kind("root", "/api/v1/digest?by=measurement", "EXPORT digest"),
        kind("root", "/api/v1/digest?by=field", "EXPORT digest"),
    ]
}

impl ReadKind {
    fn method_and_target(&self, user: &str) -> (&str, String) {
        let method = if self.body.is_empty() { "GET" } else { "POST" };
        (
            method,
            format!("{}&db=db&u={user}&p={PASSWORD}", self.target),
        )
    }

    /// Fails if the response breaks off.
    fn send(&self, node: &Node, user: &str) -> Result<Reply, ureq::Error> {
        let (method, target) = self.method_and_target(user);
        let headers = [("Accept", self.accept)];
        match self.body.as_slice() {
            [] => node.client().send(method, &target, &headers, ()),
            body => node.client().send(method, &target, &headers, body),
        }
    }

    /// Sends the request in HTTP/1.0, where the body is not in chunks, and does not read the response.
    fn open(&self, node: &Node) -> TcpStream {
        let (method, target) = self.method_and_target(self.user);
        let (accept, length) = (self.accept, self.body.len());
        let head = format!(
            "{method} {target} HTTP/1.0\r\nAccept: {accept}\r\nContent-Length: {length}\r\n\r\n"
        );
        let mut stream = TcpStream::connect(node.address()).unwrap();
        stream.set_read_timeout(Some(wait::DEADLINE)).unwrap();
        stream
            .write_all(&[head.as_bytes(), &self.body].concat())
            .unwrap();
        stream
    }
}

/// The last bytes of a response.
fn read_tail(mut stream: TcpStream) -> String {
    let mut bytes = Vec::new();
    if let Err(error) = stream.read_to_end(&mut bytes) {
        // A response that breaks off ends like this.
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    }
    String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(2_000)..]).into_owned()
}

fn client_of(node: &Node, user: &str) -> SqlClient {
    SqlClient::new(node, "db").as_user(user)
}

fn write_sparse(client: &SqlClient) {
    let lines = (0..2_000).map(|id| format!("sparse,id={id} value=1 1\n"));
    client.write(&lines.collect::<String>());
}

fn sandbox_with_slots(slots: &str) -> Sandbox {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let sandbox = sandbox.with("server", "max_concurrent_queries", slots);
    sandbox.with("sql", "processes_max", slots)
}

/// Starts a node with the admin `root`, the readers `ann` and `bob`, and `eve`, who has no privileges.
fn start_with_users(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    let create = |user| format!("CREATE USER {user} WITH PASSWORD '{PASSWORD}'");
    SqlClient::new(&node, "").influxql(&format!("{} WITH ALL PRIVILEGES", create("root")));
    let root = client_of(&node, "root");
    root.influxql(&["ann", "bob", "eve"].map(create).join(";"));
    root.influxql("CREATE DATABASE db; GRANT READ ON db TO ann; GRANT READ ON db TO bob");
    for name in ["a", "m"] {
        let lines =
            (0..20_000).map(|time| format!("{name} value={} {time}\n", f64::from(time).sin()));
        root.write(&lines.collect::<String>());
    }
    write_sparse(&root);
    node
}

/// The ids of the requests that their user sees listed.
fn listed_ids(node: &Node, kind: &ReadKind) -> Vec<u64> {
    let document = client_of(node, kind.user).influxql("SHOW QUERIES");
    let rows = document["results"][0]["series"][0]["values"]
        .as_array()
        .unwrap()
        .iter();
    let rows =
        rows.filter(|row| row[1].as_str().unwrap().contains(kind.listed) && row[5] == kind.user);
    rows.map(|row| row[0].as_u64().unwrap()).collect()
}

fn wait_until_listed(node: &Node, kind: &ReadKind, count: usize) -> Vec<u64> {
    let description = format!("{} is listed {count} times", kind.target);
    wait::until(&description, || {
        Some(listed_ids(node, kind)).filter(|ids| ids.len() == count)
    })
}

/// `kind` must not end by itself.
fn check_kill_and_disconnect(node: &Node, kind: &ReadKind) {
    let stream = kind.open(node);
    let kill = format!("KILL QUERY {}", wait_until_listed(node, kind, 1)[0]);
    let refusal = influxql("bob", &kill, "").send(node, "bob").unwrap();
    assert_eq!(refusal.status, 403, "{}", kind.target);
    client_of(node, kind.user).influxql(&kill);
    let tail = read_tail(stream);
    assert!(
        tail.contains("query interrupted"),
        "{}: {tail}",
        kind.target
    );
    wait_until_listed(node, kind, 0);

    let stream = kind.open(node);
    wait_until_listed(node, kind, 1);
    drop(stream);
    wait_until_listed(node, kind, 0);
}

#[test]
fn every_kind_of_read_is_authorized_listed_killed_cancelled_and_fails_visibly() {
    let sandbox = sandbox_with_slots("1");
    let node = start_with_users(&sandbox);
    for kind in &read_kinds() {
        for (user, status) in [(kind.user, 200), ("eve", kind.refusal)] {
            let reply = kind.send(&node, user).unwrap();
            assert_eq!(reply.status, status, "{user}: {}", kind.target);
        }
    }
    let summary = kind("root", "/api/v1/statements?limit=100", "").send(&node, "root");
    let summary = summary.unwrap().text();
    for kind in &read_kinds() {
        assert!(summary.contains(kind.listed), "{}: {summary}", kind.target);
    }

    check_kill_and_disconnect(&node, &flux(&slow_script(), "f0 = "));
    // These two compute without output. Afterwards they hold the only slots, so that all kinds wait.
    let slow_kinds = [
        influxql("ann", SLOW, "sparse"),
        sql("ann", ENDLESS, ENDLESS),
    ];
    let holders = slow_kinds.each_ref().map(|kind| {
        check_kill_and_disconnect(&node, kind);
        let holder = kind.open(&node);
        wait_until_listed(&node, kind, 1);
        holder
    });
    for kind in &read_kinds() {
        check_kill_and_disconnect(&node, kind);
    }
    drop(holders);
    node.stop();

    let files = sandbox.data_files(".parquet");
    let path = files
        .iter()
        .find(|path| path.iter().any(|part| part == "m"));
    let path = path.unwrap_or_else(|| panic!("{files:?}"));
    let mut bytes = fs::read(path).unwrap();
    let half = bytes.len() / 2;
    bytes[4..half].fill(0);
    fs::write(path, bytes).unwrap();
    let node = sandbox.start();
    for kind in &read_kinds() {
        let is_complete = kind.send(&node, kind.user).is_ok_and(|reply| {
            reply.status == 200
                && !reply.text().contains("\r\n,error,reference\r\n")
                && !(kind.target.starts_with("/query") && reply.text().contains("\"error\":"))
        });
        assert!(!is_complete, "{}", kind.target);
        let tail = read_tail(kind.open(&node));
        assert!(tail.contains(".parquet"), "{}: {tail}", kind.target);
    }
}

#[test]
fn export_that_is_killed_while_its_client_stalls_ends_with_the_reason() {
    let sandbox = sandbox_with_slots("1");
    let node = start_with_users(&sandbox);
    let root = client_of(&node, "root");
    // More than the buffers between node and client hold, in one chunk for each measurement.
    let text = "x".repeat(1_000);
    for part in 0..30 {
        let lines = (0..1_100).map(|time| format!("large{part} s=\"{text}\" {time}\n"));
        root.write(&lines.collect::<String>());
    }
    let export = kind("root", "/api/v1/export?lponly=true", "EXPORT lines");
    let mut stream = export.open(&node);
    stream.read_exact(&mut [0; 1_000]).unwrap();
    // This gets the only slot once the export waits for its client.
    root.influxql("SELECT count(value) FROM m");
    root.influxql(&format!("KILL QUERY {}", listed_ids(&node, &export)[0]));
    wait_until_listed(&node, &export, 0);
    let tail = read_tail(stream);
    assert!(
        tail.ends_with("\n# BROKEN OFF: query interrupted\n"),
        "{tail}"
    );
}

#[test]
fn one_user_cannot_take_every_slot_or_engine() {
    let sandbox = sandbox_with_slots("2");
    let node = start_with_users(&sandbox);
    let slow_kinds = [
        influxql("ann", SLOW, "sparse"),
        sql("ann", ENDLESS, ENDLESS),
    ];
    let _holders = slow_kinds.each_ref().map(|kind| {
        let holders = [kind.open(&node), kind.open(&node)];
        wait_until_listed(&node, kind, 2);
        holders
    });
    let bob = client_of(&node, "bob");
    assert_eq!(bob.value("SELECT count() FROM m"), 20_000);
    bob.influxql("SELECT count(value) FROM m");
}

#[test]
fn changes_and_async_requests_outlast_their_client() {
    let sandbox = sandbox_with_slots("4");
    let node = start_with_users(&sandbox);
    let into = SLOW.replacen(" FROM", " INTO total FROM", 1);
    let mut background = influxql("bob", SLOW, "sparse");
    background.target += "&async=true";
    // The read leaves last. Once it has ended, the node has noticed that the others have left too.
    let kinds = [
        influxql("root", &into, "INTO"),
        background,
        influxql("ann", SLOW, "sparse"),
    ];
    for kind in &kinds {
        let _stream = kind.open(&node);
        wait_until_listed(&node, kind, 1);
    }
    wait_until_listed(&node, &kinds[2], 0);
    for kind in &kinds[..2] {
        assert_eq!(listed_ids(&node, kind).len(), 1, "{}", kind.target);
    }
}

#[test]
fn script_of_changes_runs_to_its_end_although_its_client_left_while_it_waited() {
    let sandbox = sandbox_with_slots("1");
    let node = start_with_users(&sandbox);
    let blocker = influxql("ann", SLOW, "sparse");
    let blocking = blocker.open(&node);
    wait_until_listed(&node, &blocker, 1);
    // The middle statement has more output than the node buffers.
    let text = "CREATE DATABASE first; SELECT mean(value) FROM sparse WHERE time >= 0 AND time < 1d \
                GROUP BY time(200ms) fill(0); CREATE DATABASE last";
    let (script, read) = (
        influxql("root", text, "first"),
        influxql("bob", SLOW, "sparse"),
    );
    let streams = [script.open(&node), read.open(&node)];
    wait_until_listed(&node, &script, 1);
    wait_until_listed(&node, &read, 1);
    // The read leaves last. Once it has ended, the node has noticed that the script's client has left too.
    drop(streams);
    wait_until_listed(&node, &read, 0);
    drop(blocking);
    let target = format!("/query?q=SHOW+DATABASES&u=root&p={PASSWORD}");
    wait::until("the last statement", || {
        node.client()
            .get(&target)
            .text()
            .contains("last")
            .then_some(())
    });
}

#[test]
fn csv_hides_no_error_of_a_statement() {
    let mut sandbox = Sandbox::new();
    let (node, client) = start_with_database(&sandbox);
    write_sparse(&client);
    let (rows, invalid) = (
        "SELECT count(value) FROM sparse",
        "SELECT value FROM missing..m",
    );
    let console = [CSV, ("X-Hyperbytedb-Console", "1")];
    let assert_fails = |node: &Node, statements: &str, headers, status: u16, reason: &str| {
        let target = format!("/query?db=db&q={}", url_encode(statements));
        let reply = node.client().send("GET", &target, headers, ()).unwrap();
        let text = reply.text();
        assert_eq!(reply.status, status, "{statements}: {text}");
        assert!(text.contains(reason), "{statements}: {text}");
    };
    let plain = [CSV];

    for (statements, headers) in [
        (invalid.to_string(), &plain[..]),
        (invalid.to_string(), &console[..]),
        (format!("{rows}; {invalid}"), &plain[..]),
    ] {
        assert_fails(&node, &statements, headers, 400, "database not found");
    }

    let node = sandbox.restart_with(node, "server", "query_timeout_secs", "1");
    for (statements, headers) in [
        (SLOW.to_string(), &plain[..]),
        (format!("{rows}; {SLOW}"), &console[..]),
    ] {
        assert_fails(&node, &statements, headers, 503, "query_timeout_secs");
    }
}

#[test]
fn arrow_result_has_its_end_marker_only_if_it_is_complete() {
    const END_MARKER: &[u8] = b"\xff\xff\xff\xff\0\0\0\0";
    let sandbox = Sandbox::new();
    let (_node, client) = start_with_database(&sandbox);
    let arrow = client.with("format", "arrow");
    for (rows, is_complete) in [(800_000, true), (1_000_000, false)] {
        let statement =
            format!("SELECT cityHash64(number), intDiv(1, number - 900000) FROM numbers({rows})");
        let mut bytes = Vec::new();
        let result = arrow.open(&statement).read_to_end(&mut bytes);
        assert_eq!(result.is_ok(), is_complete);
        let trailer = bytes.windows(7).rposition(|part| part == b"\nCode: ");
        assert_eq!(trailer.is_none(), is_complete);
        let data = &bytes[..trailer.unwrap_or(bytes.len())];
        assert_eq!(data.ends_with(END_MARKER), is_complete);
    }
}
