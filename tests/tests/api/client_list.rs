//! The list of the clients that write, in `/api/v1/clients` and `hyperbytedb clients`.

mod cut_off;
mod diagnoses;

use std::io::Write;
use std::net::{TcpStream, UdpSocket};
use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::client::url_encode;
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Sandbox, advice, tools, wait};
use serde_json::{Value, json};

const ADMIN: (&str, &str) = ("Authorization", "Token root:pw");

fn now_seconds() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs()
}

fn as_admin(client: &Client, method: &str, target: &str, body: &str) -> Value {
    client.send(method, target, &[ADMIN], body).unwrap().json()
}

fn report(client: &Client) -> Value {
    client
        .send("GET", "/api/v1/clients", &[ADMIN], ())
        .unwrap()
        .json()
}

/// The entries whose member has this text.
fn entries(client: &Client, member: &str, text: &str) -> Vec<Value> {
    let mut all = report(client)["clients"].as_array().unwrap().clone();
    all.retain(|entry| entry[member] == text);
    all
}

#[track_caller]
fn entry(client: &Client, agent: &str) -> Value {
    let mut found = entries(client, "agent", agent);
    assert_eq!(found.len(), 1, "{agent}: {found:?}");
    found.remove(0)
}

/// Returns the status.
fn write(client: &Client, agent: &str, login: &str, target: &str, body: &str) -> u16 {
    let authorization = format!("Token {login}");
    let headers = [("User-Agent", agent), ("Authorization", &authorization)];
    client.send("POST", target, &headers, body).unwrap().status
}

fn set_up_users(client: &Client) {
    client.run("CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES");
    let statements = "CREATE DATABASE d; CREATE RETENTION POLICY week ON d DURATION 7d REPLICATION 1; \
        CREATE USER ann WITH PASSWORD 'pw'; GRANT READ ON d TO ann";
    as_admin(
        client,
        "POST",
        &format!("/query?q={}", url_encode(statements)),
        "",
    );
}

fn create_token(client: &Client, status: &str) -> Value {
    let permissions = json!([{ "action": "write", "resource": { "type": "buckets" } }]);
    let body = json!({ "description": "the porch", "status": status, "permissions": permissions });
    as_admin(client, "POST", "/api/v2/authorizations", &body.to_string())
}

#[test]
fn each_problem_is_named_with_its_client_and_no_secret_reaches_the_list_or_the_log() {
    let sandbox = Sandbox::new()
        .with("auth", "enabled", "true")
        .with("server", "max_body_size_bytes", "2000")
        .with("server", "max_points_per_request", "5")
        .with("cardinality", "max_tag_values_per_measurement", "1");
    let node = sandbox.start();
    let client = node.client();
    set_up_users(client);
    let [active, inactive] = ["active", "inactive"].map(|status| create_token(client, status));
    let [token, inactive] = [&active, &inactive].map(|token| token["token"].as_str().unwrap());
    write(
        client,
        "healthy",
        token,
        "/write?db=d",
        "m,t=a v=1\nold v=true 1",
    );

    let in_seconds = format!("m v=1 {}", now_seconds());
    let conflicting_in_seconds = format!("old v=1 {}", now_seconds());
    let ahead = format!("m v=1 {}", now_seconds() + 7200);
    let too_fine = format!("m v=1 {}000", now_seconds());
    let too_large = "m v=1\n".repeat(400);
    let too_many = "m v=1\n".repeat(6);
    let token_as_bucket = format!("/api/v2/write?bucket={token}");
    #[rustfmt::skip]
    let cases: [(&str, &str, &str, u16, &str, &str); 20] = [
        ("hushed:hush", "/write?db=d", "m v=1", 401, "wrong_password", "password"),
        ("hush", "/api/v2/write?bucket=d", "m v=1", 401, "unknown_token", "revoked"),
        (inactive, "/api/v2/write?bucket=d", "m v=1", 403, "inactive_token", "inactive"),
        ("ann:pw", "/write?db=d", "m v=1", 403, "missing_right", "GRANT ALL ON d TO ann"),
        ("ann:pw", "/write?db=misspelt", "m v=1", 403, "unknown_database", "name"),
        (token, &token_as_bucket, "m v=1", 404, "unknown_database", "name"),
        ("root:pw", "/write?db=d?p=hush", "m v=1", 404, "unknown_database", "name"),
        (token, "/api/v2/write?bucket=d/month", "m v=1", 404, "unknown_policy", "policy"),
        (token, "/api/v2/write?bucket=d", "m v=hush", 400, "malformed_lines", "double quotes"),
        ("root:pw", "/write?db=d", "m v=1\nm hush", 400, "malformed_lines", "line protocol"),
        ("root:pw", "/write?db=d", "m v=\"hush\"", 400, "type_conflict", r#"field \"v\" of the measurement \"m\""#),
        ("root:pw", "/api/v3/write_lp?db=d", "m v=\"hush\"", 400, "type_conflict", "float"),
        (token, "/api/v2/write?bucket=d/week", "m v=1 1500000000000000000", 422, "expired_points", "week"),
        ("root:pw", "/write?db=d&rp=week", &in_seconds, 400, "wrong_precision", "has rejected them"),
        ("root:pw", "/write?db=d", &conflicting_in_seconds, 400, "type_conflict", "boolean"),
        ("root:pw", "/write?db=d&precision=s", &too_fine, 400, "wrong_precision", "precision=ms"),
        ("root:pw", "/write?db=d&precision=s", &ahead, 204, "times_ahead", "2h0m0s"),
        ("root:pw", "/write?db=d", "m,t=hush v=1", 400, "limit", "max_tag_values_per_measurement"),
        ("root:pw", "/write?db=d", &too_many, 413, "too_many_points", "max_points_per_request"),
        ("root:pw", "/write?db=d", &too_large, 413, "body_too_large", "max_body_size_bytes"),
    ];
    for (number, (login, target, body, status, kind, words)) in cases.into_iter().enumerate() {
        let agent = format!("case {number}");
        assert_eq!(
            write(client, &agent, login, target, body),
            status,
            "{agent}"
        );

        let entry = entry(client, &agent);
        assert_eq!(entry["problem"]["kind"], kind, "{entry}");
        assert!(entry["problem"].to_string().contains(words), "{entry}");
        assert_eq!(
            entry["refused_requests"],
            u64::from(status != 204),
            "{entry}"
        );
    }

    let report = report(client);
    let last = report["clients"].as_array().unwrap().last().unwrap();
    assert_eq!(
        json!([last["token_description"], last["problem"]]),
        json!(["the porch", null])
    );
    assert_eq!(report["tokens"].as_array().unwrap().len(), 1);
    assert_eq!(report["tokens"][0]["id"], active["id"]);

    let log = sandbox.log();
    for secret in ["hush", &token[..20], &inactive[..20]] {
        assert!(
            !report.to_string().contains(secret) && !log.contains(secret),
            "{secret}: {report}\n{log}"
        );
    }
    let token_id = active["id"].as_str().unwrap();
    for words in ["address=127.0.0.1", "user=\"ann\"", token_id, "times_ahead"] {
        assert!(log.contains(words), "{words}: {log}");
    }
    assert!(!log.contains("misspelt"), "{log}");
    assert_eq!(client.get("/health").status, 200);
}

#[test]
fn partial_write_counts_its_stored_and_its_refused_points_for_the_address_behind_a_proxy() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");

    let headers = [
        ("User-Agent", "agent"),
        ("X-Forwarded-For", "192.0.2.9, 192.0.2.1"),
    ];
    for lines in ["m v=1 1\nm v=2 2", "m v=3 3\nm v=true 4\nbroken"] {
        client.send("POST", "/write?db=d", &headers, lines).unwrap();
    }

    let listed = entry(client, "agent");
    let members = [
        "address",
        "forwarded_for",
        "points",
        "refused_points",
        "refused_requests",
    ];
    assert_eq!(
        json!(members.map(|name| &listed[name])),
        json!(["127.0.0.1", "192.0.2.1", 3, 2, 1])
    );
}

#[test]
fn write_that_returns_with_its_credentials_has_no_problem_and_a_limit_blames_no_other_user() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true").with(
        "server",
        "max_body_size_bytes",
        "2000",
    );
    let node = sandbox.start();
    let client = node.client();
    set_up_users(client);

    let challenge = client.send("POST", "/write?db=d", &[("User-Agent", "wget")], "m v=1");
    assert_eq!(challenge.unwrap().status, 401);
    write(client, "wget", "root:pw", "/write?db=d", "m v=1");
    assert_eq!(entry(client, "wget")["problem"], Value::Null);

    write(
        client,
        "wget",
        "root:pw",
        "/write?db=d",
        &"m v=1\n".repeat(400),
    );
    let listed: Vec<Value> = entries(client, "agent", "wget")
        .iter()
        .map(|entry| json!([entry["user"], entry["problem"]["kind"]]))
        .collect();
    assert_eq!(
        listed,
        [json!([null, "body_too_large"]), json!(["root", null])]
    );

    let chunked = [("User-Agent", "urllib"), ("Transfer-Encoding", "chunked")];
    for (login, status) in [(&[][..], 401), (&[ADMIN][..], 204)] {
        let headers = [&chunked[..], login].concat();
        let reply = client
            .send("POST", "/write?db=d", &headers, "m v=1")
            .unwrap();
        assert_eq!(reply.status, status);
    }
    assert_eq!(entry(client, "urllib")["problem"], Value::Null);

    // Once the queue of open challenges is full, the oldest counts as failed without a wait.
    for _ in 0..1025 {
        let headers = [("User-Agent", "forgetful")];
        client
            .send("POST", "/write?db=d", &headers, "m v=1")
            .unwrap();
    }
    assert_eq!(
        entry(client, "forgetful")["problem"]["kind"],
        "missing_credentials"
    );
}

#[test]
fn advised_correction_moves_the_points_of_each_wrong_unit_whatever_the_names_are() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE \"-it's $(mine)\"");
    let database = "-it's $(mine)";
    let target = format!("/write?db={}", url_encode(database));
    let seconds = now_seconds();

    for (index, zeros) in ["", "000", "000000"].into_iter().enumerate() {
        let line = format!("a\\ \"b\"'$x v={index} {}{zeros}", seconds - index as u64);
        assert_eq!(write(client, zeros, "any", &target, &line), 204);
    }
    for (moved_count, zeros) in (1..).zip(["", "000", "000000"]) {
        let command = entry(client, zeros)["problem"]["command"].clone();
        let message = format!("`{} --apply moved.undo`", command.as_str().unwrap());
        advice::follow_against(&message, "hyperbytedb correct", node.url());

        let rows = client.rows(database, "SELECT v FROM /a/ WHERE time > now() - 1h");
        assert_eq!(rows.len(), moved_count);
    }
}

#[test]
fn command_shows_control_characters_of_a_strangers_texts_as_escapes() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let target = format!("/write?db={}", url_encode("a\x1b[2J\nb\u{202e}"));
    write(node.client(), "stranger", "any", &target, "m v=1");

    let output = tools::run(&mut sandbox.command(&["clients", "--url", node.url()]));

    assert!(output.contains(r"a\u{1b}[2J\nb\u{202e}"), "{output}");
}

/// HTTP answers for each line alone, so a second database with the same history says which lines are refused.
#[test]
fn senders_of_random_types_in_one_batch_are_refused_just_the_points_that_http_refuses() {
    const SENDER_COUNT: usize = 100;
    const LINES_PER_SENDER: usize = 2;

    for widens_integers in ["false", "true"] {
        let sandbox = Sandbox::new()
            .with("write", "widen_integers", widens_integers)
            .with("udp", "enabled", "true")
            .with("udp", "database", "\"d\"")
            .with("udp", "bind_address", "\"127.0.0.1:0\"")
            .with(
                "udp",
                "batch_size",
                &(SENDER_COUNT * LINES_PER_SENDER).to_string(),
            )
            .with("udp", "batch_timeout", "\"1h\"");
        let node = sandbox.start();
        let client = node.client();

        let times = [0, 30].map(|days| (now_seconds() - days * 86_400) * 1_000_000_000);
        for database in ["d", "twin"] {
            client.run(&format!("CREATE DATABASE {database}"));
            let [now, old] = times;
            client.write(
                database,
                &format!(
                    "m v=1,w=1 {now}\nm v=1i,w=true {old}\no v=true,w=1i {now}\no v=1,w=1i {old}"
                ),
            );
            client.run(&format!("ALTER MEASUREMENT o ON {database} RENAME TO n"));
        }

        let mut rng = SeededRng::new(seed_or(1));
        let mut expected = Vec::new();
        for sender in 0..SENDER_COUNT {
            let lines: [String; LINES_PER_SENDER] = std::array::from_fn(|_| {
                let measurement = ["m", "n", "o"][rng.below(3)];
                let first = ["v=2", "v=2i", "v=false"][rng.below(3)];
                let second = ["", ",w=2", ",w=2i", ",w=false"][rng.below(4)];
                let time = times[rng.below(times.len())];
                format!("{measurement},s={sender} {first}{second} {time}")
            });
            let refused_count = lines
                .iter()
                .map(|line| {
                    client
                        .send("POST", "/write?db=twin", &[], line.as_str())
                        .unwrap()
                })
                .filter(|reply| reply.status != 204)
                .count();

            let address = format!("127.0.1.{}", sender + 1);
            UdpSocket::bind((address.as_str(), 0))
                .unwrap()
                .send_to(lines.join("\n").as_bytes(), sandbox.udp_address())
                .unwrap();
            expected.push((address, lines, refused_count));
        }

        for (address, lines, refused_count) in expected {
            let entry = wait::until(&address, || entries(client, "address", &address).pop());
            let problem = (refused_count > 0).then_some("type_conflict");
            assert_eq!(
                json!([
                    entry["points"],
                    entry["refused_points"],
                    entry["problem"]["kind"]
                ]),
                json!([LINES_PER_SENDER - refused_count, refused_count, problem]),
                "{lines:?}, widen_integers = {widens_integers}"
            );
        }
    }
}

#[test]
fn limit_that_rejects_a_point_of_a_shared_batch_is_the_problem_of_its_sender_alone() {
    let senders = [
        ("m,s=a v=2", None),
        ("m,s=a t=\"more than ten bytes\"", Some("too long")),
        ("m,s=a v=true", Some("has the type float")),
        ("m,s=b v=1", None),
        ("m,s=c v=1", Some("limit of values")),
        ("m,other=a v=1", None),
        ("m,third=a v=1", Some("limit of series")),
        ("n v=1", Some("limit of measurements")),
    ];
    let sandbox = Sandbox::new()
        .with("write", "max_string_bytes", "10")
        .with("cardinality", "max_series_per_database", "3")
        .with("cardinality", "max_tag_values_per_measurement", "2")
        .with("cardinality", "max_measurements_per_database", "1")
        .with("udp", "enabled", "true")
        .with("udp", "database", "\"d\"")
        .with("udp", "bind_address", "\"127.0.0.1:0\"")
        .with("udp", "batch_size", &senders.len().to_string())
        .with("udp", "batch_timeout", "\"1h\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m,s=a v=1");

    let address_of = |index: usize| format!("127.0.0.{}", index + 2);
    for (index, (line, _)) in senders.iter().enumerate() {
        UdpSocket::bind((address_of(index), 0))
            .unwrap()
            .send_to(line.as_bytes(), sandbox.udp_address())
            .unwrap();
    }

    for (index, (line, problem)) in senders.into_iter().enumerate() {
        let entry = wait::until(line, || {
            entries(client, "address", &address_of(index)).pop()
        });
        let refused_count = usize::from(problem.is_some());
        assert_eq!(
            json!([entry["points"], entry["refused_points"]]),
            json!([1 - refused_count, refused_count]),
            "{line}"
        );

        let shown = entry["problem"].to_string();
        match problem {
            Some(text) => assert!(shown.contains(text), "{line}: {shown}"),
            None => assert!(entry["problem"].is_null(), "{line}: {shown}"),
        }
    }
}

#[test]
fn senders_that_share_a_batch_of_a_listener_get_only_their_own_problems() {
    let sandbox = Sandbox::new()
        .with("udp", "enabled", "true")
        .with("udp", "database", "\"d\"")
        .with("udp", "bind_address", "\"127.0.0.1:0\"")
        .with("udp", "batch_size", "8")
        .with("udp", "batch_timeout", "\"1h\"")
        .with_sections("[[graphite]]\nenabled = true\nbind_address = \"127.0.0.1:0\"\n");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d WITH DURATION 7d");
    client.write("d", "m v=1\nn v=1\no v=1");

    let in_seconds = format!("m v=1 {}", now_seconds());
    let senders = [
        ("127.0.0.2", "m,s=a v=2", json!([1, 0, null])),
        (
            "127.0.0.3",
            "m,s=b v=true\nm,s=c v=3",
            json!([1, 1, "type_conflict"]),
        ),
        (
            "127.0.0.4",
            "m v=1 1500000000000000000",
            json!([0, 1, "expired_points"]),
        ),
        ("127.0.0.5", &in_seconds, json!([0, 1, "wrong_precision"])),
        ("127.0.0.6", "n,s=a v=1i", json!([0, 1, "type_conflict"])),
        ("127.0.0.7", "n,s=b v=1", json!([1, 0, null])),
        ("127.0.0.8", "o v=true", json!([0, 1, "type_conflict"])),
    ];
    for (address, lines, _) in &senders {
        let socket = UdpSocket::bind((*address, 0)).unwrap();
        socket
            .send_to(lines.as_bytes(), sandbox.udp_address())
            .unwrap();
    }
    for (address, _, expected) in senders {
        let entry = wait::until(address, || entries(client, "address", address).pop());
        assert_eq!(
            json!([
                entry["points"],
                entry["refused_points"],
                entry["problem"]["kind"]
            ]),
            expected
        );
    }

    let mut graphite = TcpStream::connect(node.listener_addresses("Graphite")[0]).unwrap();
    graphite.write_all(b"POST /write HTTP/1.1\r\n").unwrap();
    let entry = wait::until("Graphite's sender", || {
        entries(client, "database", "graphite").pop()
    });
    assert_eq!(entry["problem"]["kind"], "wrong_port");

    let mut graphite = TcpStream::connect(node.listener_addresses("Graphite")[0]).unwrap();
    writeln!(graphite, "a.b 1 {}000", now_seconds()).unwrap();
    wait::until("the advice is about the unit", || {
        entries(client, "database", "graphite")
            .pop()
            .filter(|entry| entry["problem"]["advice"] == "Let the client send seconds.")
    });
}
