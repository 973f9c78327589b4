//! Tries every kind of change with tokens that may only write, and then with an administrator, and reads the log of changes.

use std::fs;

use process_tests::client::url_encode;
use process_tests::{Sandbox, advice, tests_path};
use serde_json::{Value, json};

use super::{Caller, OPERATOR, on_all, on_bucket, secured, set_up, succeeded, text};

/// Stands wherever a request can have a secret.
const SECRET: &str = "open-sesame";
const ALWAYS: &str = r#"{"start": "1970-01-01T00:00:00Z", "stop": "2100-01-01T00:00:00Z"}"#;

/// Every kind of statement that changes something, with the beginning of its line. An administrator can run them in order.
#[rustfmt::skip]
const STATEMENTS: &[(&str, &str)] = &[
    ("CREATE DATABASE d", "CREATE DATABASE d"),
    ("CREATE RETENTION POLICY week ON d DURATION 7d REPLICATION 1", "CREATE RETENTION POLICY week ON d DURATION 168h"),
    ("ALTER RETENTION POLICY week ON d DURATION 2d", "ALTER RETENTION POLICY week ON d DURATION 48h"),
    ("CREATE SUBSCRIPTION out ON d.week DESTINATIONS ALL 'http://u:open-sesame@127.0.0.1:1/open-sesame?key=open-sesame'",
     "CREATE SUBSCRIPTION out ON d.week DESTINATIONS [REDACTED]@127.0.0.1:1"),
    ("DROP SUBSCRIPTION out ON d.week", "DROP SUBSCRIPTION out ON d.week"),
    ("DROP RETENTION POLICY week ON d", "DROP RETENTION POLICY week ON d"),
    ("ALTER DATABASE d RENAME TO e", "ALTER DATABASE d RENAME TO e"),
    ("DROP DATABASE d", "DROP DATABASE d"),
    ("DROP DATABASE e", "DROP DATABASE e"),
    ("CREATE USER ann WITH PASSWORD 'open-sesame'", "CREATE USER ann"),
    ("SET PASSWORD FOR ann = 'open-sesame too'", "SET PASSWORD FOR ann"),
    ("GRANT READ ON first TO ann", "GRANT READ ON first TO ann"),
    ("REVOKE READ ON first FROM ann", "REVOKE READ ON first FROM ann"),
    ("DROP USER ann", "DROP USER ann"),
    ("CREATE CONTINUOUS QUERY q ON first BEGIN SELECT max(v) INTO peak FROM m GROUP BY time(1m) END", "CREATE CONTINUOUS QUERY q ON first"),
    ("BACKFILL CONTINUOUS QUERY q ON first", "BACKFILL CONTINUOUS QUERY q ON first"),
    ("KILL BACKFILL q ON first", "KILL BACKFILL q ON first"),
    ("DROP CONTINUOUS QUERY stored ON first", "DROP CONTINUOUS QUERY stored ON first"),
    ("ALTER MEASUREMENT m ALTER FIELD w TYPE integer", "ALTER MEASUREMENT m ON first ALTER FIELD w TYPE integer"),
    ("ALTER MEASUREMENT m DROP FIELD w", "ALTER MEASUREMENT m ON first DROP FIELD w"),
    ("ALTER MEASUREMENT other RENAME TO renamed", "ALTER MEASUREMENT other ON first RENAME TO renamed"),
    ("DELETE FROM m WHERE h = 'b\\nc' AND time < 5",
     r"DELETE FROM first.autogen.m WHERE h = 'b\nc' AND time <= '1970-01-01T00:00:00.000000004Z'"),
    ("DROP SERIES FROM m WHERE h = 'b'", "DELETE FROM first.*.m WHERE h = 'b'"),
    ("DROP MEASUREMENT renamed", "DROP MEASUREMENT renamed ON first"),
    ("DROP SHARD {shard}", "DELETE FROM first.autogen./.*/ WHERE time >="),
];

/// The same for the routes: the method, the path, the body, the line, and the name under which later requests use the id
/// of the response.
#[rustfmt::skip]
const REQUESTS: &[(&str, &str, &str, &str, &str)] = &[
    ("POST", "/api/v1/correct?db=first&rp=autogen",
     r#"{"series": [{"measurement": "m", "tags": {"h": "a"}}], "changes": [[{"series": 0, "time": "1", "field": "v", "old": "1.0", "new": null}]]}"#,
     "CORRECT first.autogen: remove values of m", ""),
    ("POST", "/api/v1/backup", "", "BACKUP", ""),
    ("GET", "/api/v1/export?db=first", "", "EXPORT lines db=first", ""),
    ("GET", "/api/v1/export?db=first&format=days", "", "EXPORT parquet db=first", ""),
    ("POST", "/api/v2/delete?bucket=spare", ALWAYS, "DELETE FROM spare.autogen./.*/", ""),
    ("POST", "/api/v2/buckets", r#"{"name": "new"}"#, "CREATE BUCKET new.autogen", ""),
    ("PATCH", "/api/v2/buckets/{spare}", r#"{"retentionRules": [{"type": "expire", "everySeconds": 864000000}]}"#, "ALTER RETENTION POLICY autogen ON spare", ""),
    ("PATCH", "/api/v2/buckets/{spare}", r#"{"name": "moved"}"#, "ALTER DATABASE spare RENAME TO moved", ""),
    ("PATCH", "/api/v2/buckets/moved%2Fautogen", r#"{"retentionRules": [{"type": "expire", "everySeconds": 8640000}]}"#, "ALTER RETENTION POLICY autogen ON moved", ""),
    ("DELETE", "/api/v2/buckets/{spare}", "", "DROP DATABASE moved", ""),
    ("DELETE", "/api/v2/buckets/new%2Fautogen", "", "DROP RETENTION POLICY autogen ON new", ""),
    ("PATCH", "/api/v2/orgs/{org}/secrets", r#"{"key": "open-sesame"}"#, "SET SECRET \"key\"", ""),
    ("DELETE", "/api/v2/orgs/{org}/secrets/key", "", "DROP SECRET \"key\"", ""),
    ("POST", "/api/v2/users", r#"{"name": "bob"}"#, "CREATE USER bob", "{user}"),
    ("POST", "/api/v2/users/{user}/password", r#"{"password": "open-sesame"}"#, "SET PASSWORD FOR bob", ""),
    ("POST", "/api/v2/orgs/{org}/members", r#"{"id": "{user}"}"#, "SET PERMISSIONS FOR bob TO [read:", ""),
    ("DELETE", "/api/v2/users/{user}", "", "DROP USER bob", ""),
    ("POST", "/api/v2/authorizations",
     r#"{"description": "two\nlines", "permissions": [{"action": "read", "resource": {"type": "buckets", "id": "{first}"}}]}"#, "CREATE TOKEN", "{token}"),
    ("PATCH", "/api/v2/authorizations/{token}", r#"{"status": "inactive"}"#, r"ALTER TOKEN {token} 'two\nlines' INACTIVE", ""),
    ("DELETE", "/api/v2/authorizations/{token}", "", "DROP TOKEN {token}", ""),
    ("POST", "/private/legacy/authorizations/{account}/password", r#"{"password": "open-sesame"}"#, "SET PASSWORD FOR pump", ""),
    ("PATCH", "/private/legacy/authorizations/{account}", r#"{"status": "inactive"}"#, "SET PERMISSIONS FOR pump TO []", ""),
    ("POST", "/api/v2/dbrps", r#"{"database": "old", "retention_policy": "p", "bucketID": "{first}"}"#, "SET MAPPING", "{mapping}"),
    ("DELETE", "/api/v2/dbrps/{mapping}", "", "DROP MAPPING {mapping}", ""),
    ("POST", "/api/v2/remotes", r#"{"name": "far", "remoteURL": "http://127.0.0.1:1", "remoteAPIToken": "open-sesame"}"#, "SET REMOTE", "{remote}"),
    ("POST", "/api/v2/replications",
     r#"{"name": "copy", "remoteID": "{remote}", "localBucketID": "{first}", "remoteBucketName": "b"}"#, "CREATE REPLICATION", "{stream}"),
    ("DELETE", "/api/v2/replications/{stream}", "", "DROP REPLICATION {stream}", ""),
    ("DELETE", "/api/v2/remotes/{remote}", "", "DROP REMOTE {remote}", ""),
    ("POST", "/api/v2/tasks",
     r#"{"flux": "option task = {name: \"t\", every: 1d}\nkey = \"open-sesame\"\nfrom(bucket: \"first\") |> range(start: -1h)"}"#, "CREATE TASK", "{task}"),
    ("POST", "/api/v2/tasks/{task}/runs", "{}", "RUN TASK {task} 't'", ""),
    ("PATCH", "/api/v2/tasks/{task}", r#"{"status": "inactive"}"#, "ALTER TASK {task} 't' INACTIVE", ""),
    ("DELETE", "/api/v2/tasks/{task}", "", "DROP TASK {task} 't'", ""),
    ("DELETE", "/api/v2/dashboards/{dashboard}", "", "DELETE FROM _dashboards", ""),
];

/// A node with something of every kind that a request could remove.
struct Fixture {
    sandbox: Sandbox,
    _node: process_tests::Node,
    operator: Caller,
    /// The placeholders of the tables above.
    ids: Vec<(&'static str, String)>,
}

impl Fixture {
    fn new() -> Self {
        let sandbox = secured().with("logging", "format", "\"json\"");
        let (node, operator) = set_up(&sandbox);
        let first = text(&operator.get("buckets?name=first")["buckets"][0]["id"]);
        let spare = operator.create_bucket("spare");
        for bucket in ["first", "spare"] {
            operator.write(
                bucket,
                "m,h=a v=1,w=1 1\nm,h=b v=2 2\nother v=3 3\nlast v=4 4",
            );
        }
        operator.run(
            "",
            "CREATE CONTINUOUS QUERY stored ON first BEGIN SELECT min(v) INTO low FROM m GROUP BY time(1d) END",
        );

        let rights = [on_bucket("write", &first), on_bucket("write", &spare)];
        let account = json!({"token": "pump", "permissions": rights}).to_string();
        let accounts = "/private/legacy/authorizations";
        let account = text(&operator.send("POST", accounts, account.as_bytes()).json()["id"]);
        let path = format!("{accounts}/{account}/password");
        operator.send("POST", &path, br#"{"password": "password"}"#);

        let dashboard = operator.expect(201, "POST", "dashboards", &json!({"name": "home"}));
        let shards = operator.query("", "SHOW SHARDS").json();
        let mut shards = shards["results"][0]["series"].as_array().unwrap().iter();
        let shards = shards.find(|series| series["name"] == "first").unwrap();
        let ids = vec![
            ("{org}", text(&operator.get("orgs")["orgs"][0]["id"])),
            ("{first}", first),
            ("{spare}", spare),
            ("{account}", account),
            ("{dashboard}", text(&dashboard["id"])),
            ("{shard}", shards["values"][0][0].to_string()),
        ];
        Self {
            sandbox,
            _node: node,
            operator,
            ids,
        }
    }

    fn fill(&self, template: &str) -> String {
        let ids = self.ids.iter();
        ids.fold(template.to_string(), |text, (name, id)| {
            text.replace(name, id)
        })
    }

    fn id(&self, name: &str) -> String {
        self.fill(&format!("{{{name}}}"))
    }

    /// The fields of each line in the log of changes.
    fn lines(&self) -> Vec<Value> {
        let log = self.sandbox.log();
        log.lines()
            .filter(|line| line.contains(r#""target":"changes""#))
            .map(|line| serde_json::from_str::<Value>(line).unwrap()["fields"].take())
            .collect()
    }

    fn contents(&self) -> String {
        let statements = "SELECT * FROM first.././; SELECT * FROM spare.././; SHOW DATABASES; SHOW USERS; \
            SHOW RETENTION POLICIES ON first; SHOW RETENTION POLICIES ON spare; SHOW CONTINUOUS QUERIES";
        let lists = ["dashboards", "authorizations", "dbrps"].map(|path| {
            let list = self.operator.get(path).to_string();
            list.matches("\"id\"").count()
        });
        format!("{} {lists:?}", self.operator.run("", statements))
    }

    /// Checks that `send` adds exactly one line, which begins with `expected`.
    #[track_caller]
    fn expect_line<T>(&self, expected: &str, send: impl FnOnce() -> T) -> T {
        let before = self.lines().len();
        let response = send();

        let lines = self.lines().split_off(before);
        assert_eq!(lines.len(), 1, "{expected}: {lines:?}");
        let line = &lines[0];
        assert!(
            text(&line["what"]).starts_with(&self.fill(expected)),
            "{line}"
        );
        assert_eq!(
            ["outcome", "user", "token_description", "address"].map(|name| text(&line[name])),
            ["done", "root", "root's Token", "127.0.0.1"],
            "{line}"
        );
        response
    }
}

/// The paths of all routes, from the page that is generated from their table.
fn all_routes() -> Vec<String> {
    let page = fs::read_to_string(tests_path("../docs/reference/http.md")).unwrap();
    let headings = page.lines().filter_map(|line| line.strip_prefix("## /"));
    let routes: Vec<String> = headings.map(|path| format!("/{path}")).collect();
    assert!(routes.len() > 60, "{routes:?}");
    routes
}

/// Sends every change, and every method to every route.
fn try_everything(caller: &Caller, fixture: &Fixture) {
    for (statement, _) in STATEMENTS {
        let reply = caller.query("first", &fixture.fill(statement));
        assert!(!succeeded(&reply), "{statement}: {}", reply.text());
    }
    for (method, path, body, ..) in REQUESTS {
        caller.send(method, &fixture.fill(path), fixture.fill(body).as_bytes());
    }

    let parameters = format!("?db=first&bucket=first&q={}", url_encode("DELETE FROM m"));
    for route in all_routes() {
        let target = route
            .replace("{id}", &fixture.id("first"))
            .replace("{db}", "first")
            .replace("{name}", "host")
            + &parameters;
        for method in ["POST", "PUT", "PATCH", "DELETE"] {
            caller.send(method, &target, ALWAYS.as_bytes());
        }
        caller.send("GET", &target, &[]);
    }
}

#[test]
fn write_only_token_removes_nothing_and_each_change_of_an_admin_has_one_line_without_secrets() {
    let mut fixture = Fixture::new();
    let rights = ["first", "spare"].map(|name| on_bucket("write", &fixture.id(name)));
    let (sensor, _) = fixture.operator.create_token(&rights);
    let (agent, _) = fixture.operator.create_token(&[on_all("write", "buckets")]);
    let account = fixture.operator.with("pump:password");

    // The right to write all buckets includes that to create one.
    fixture.operator.create_bucket("new");
    let before = fixture.contents();
    for caller in [&sensor, &agent, &account] {
        try_everything(caller, &fixture);
        assert_eq!(fixture.contents(), before, "{}", caller.token);
    }
    fixture.operator.run("", "DROP DATABASE new");

    let lines = fixture.lines();
    let refusals = lines.iter().filter(|line| line["outcome"] == "refused");
    assert!((20..=40).contains(&refusals.count()), "{lines:?}");

    for (method, path, body, expected, id_name) in REQUESTS {
        let [path, body] = [path, body].map(|template| fixture.fill(template));
        let reply = fixture.expect_line(expected, || {
            let reply = fixture.operator.send(method, &path, body.as_bytes());
            assert!(reply.status < 300, "{method} {path}: {}", reply.text());
            reply
        });
        if !id_name.is_empty() {
            fixture.ids.push((id_name, text(&reply.json()["id"])));
        }
    }
    for (statement, expected) in STATEMENTS {
        fixture.expect_line(expected, || {
            fixture.operator.run("first", &fixture.fill(statement))
        });
    }

    let log = fixture.sandbox.log();
    for secret in [SECRET, OPERATOR, &sensor.token, "$argon2", "$influxdb2-"] {
        assert!(!log.contains(secret), "{secret}: {log}");
    }
}

#[test]
fn statement_that_changes_nothing_has_no_line() {
    let fixture = Fixture::new();
    let repeated = "CREATE DATABASE d; CREATE RETENTION POLICY week ON d DURATION 7d REPLICATION 1; \
        ALTER RETENTION POLICY week ON d DURATION 7d; CREATE USER ann WITH PASSWORD 'x'; GRANT READ ON d TO ann; \
        DROP DATABASE absent; DROP RETENTION POLICY absent ON d; DROP MEASUREMENT absent";
    fixture.operator.run("d", repeated);
    let before = fixture.lines();

    fixture.operator.run("d", repeated);
    fixture.operator.write("d", "new_measurement new_field=1");

    assert_eq!(fixture.lines(), before);
}

#[test]
fn refusal_names_the_missing_right_and_is_logged_once_with_its_token() {
    let fixture = Fixture::new();
    let first = fixture.id("first");
    let bucket = format!("buckets/{first}");
    let [read, write] = ["read", "write"].map(|action| on_bucket(action, &first));
    let (sensor, sensor_path) = fixture.operator.create_token(std::slice::from_ref(&write));
    let (agent, _) = fixture.operator.create_token(&[on_all("write", "buckets")]);
    let (client, _) = fixture.operator.create_token(&[read.clone(), write]);
    let always: Value = serde_json::from_str(ALWAYS).unwrap();
    let retention =
        |days: u32| json!({"retentionRules": [{"type": "expire", "everySeconds": days * 86400}]});

    for (reply, right) in [
        (
            sensor.api("POST", "delete?bucket=first", &always),
            "read:buckets/",
        ),
        (
            sensor.api("POST", "delete?bucket=first", &always),
            "read:buckets/",
        ),
        (sensor.query("first", "DELETE FROM m"), "READ on first"),
        (
            client.with("pump:password").query("first", "DELETE FROM m"),
            "READ on first",
        ),
        (agent.api("DELETE", &bucket, &Value::Null), "read:buckets/"),
        (
            client.api("DELETE", &bucket, &Value::Null),
            "write:buckets is",
        ),
        (
            client.api("PATCH", &bucket, &retention(36_500)),
            "write:buckets is",
        ),
    ] {
        assert!(
            !succeeded(&reply) && reply.text().contains(right),
            "{}",
            reply.text()
        );
    }

    let by_sensor: Vec<[String; 2]> = fixture
        .lines()
        .iter()
        .filter(|line| line["token"].as_str() == sensor_path.strip_prefix("authorizations/"))
        .map(|line| [text(&line["what"]), text(&line["outcome"])])
        .collect();
    assert_eq!(
        by_sensor,
        [
            ["POST /api/v2/delete bucket=first", "refused"],
            ["DELETE FROM m db=first", "refused"]
        ]
    );

    // The rights that the refusals name are enough, and a change that removes nothing needs no more than before.
    let (owner, _) = fixture
        .operator
        .create_token(&[read, on_all("write", "buckets")]);
    owner.expect(200, "PATCH", &bucket, &retention(36_500));
    client.expect(200, "PATCH", &bucket, &retention(36_500));
    client.expect(200, "PATCH", &bucket, &retention(0));
    client.expect(204, "POST", "delete?bucket=first", &always);
    owner.delete(&bucket);
}

#[test]
fn user_who_may_only_write_removes_nothing_until_the_advised_grant() {
    let fixture = Fixture::new();
    let operator = &fixture.operator;
    operator.run(
        "",
        "CREATE USER ann WITH PASSWORD 'x'; GRANT WRITE ON first TO ann",
    );
    let ann = operator.with("ann:x");
    let has_points = || operator.run("first", "SELECT * FROM m").contains("values");

    let mut refusals = vec![ann.send("POST", "/api/v2/delete?bucket=first", ALWAYS.as_bytes())];
    for statement in [
        "DELETE FROM m",
        "DELETE FROM autogen.m",
        "DELETE FROM absent, m",
        "DELETE WHERE time < now()",
        "DROP SERIES FROM /m/",
        "DROP CONTINUOUS QUERY stored ON first",
    ] {
        refusals.push(ann.query("first", statement));
    }
    for refusal in &refusals {
        assert_eq!(refusal.status, 403, "{}", refusal.text());
        assert_eq!(
            advice::find(&refusal.text(), "GRANT"),
            "GRANT ALL ON first TO ann"
        );
    }
    ann.run("first", "DELETE FROM absent; DROP SERIES FROM absent");
    assert_eq!(ann.write("first", "m v=2 2").status, 204);
    assert!(has_points());

    operator.run("", advice::find(&refusals[0].text(), "GRANT"));
    ann.run("first", "DELETE FROM m");
    assert!(!has_points());
}

#[test]
fn slow_statement_is_logged_with_its_user_and_token() {
    let sandbox = secured().with("logging", "slow_query_ms", "1");
    let (_node, operator) = set_up(&sandbox);

    // Hashing the password takes longer than the threshold.
    operator.run("", "CREATE USER ann WITH PASSWORD 'x'");

    let log = sandbox.log();
    let line = log.lines().find(|line| line.contains("slow statement"));
    assert!(
        line.is_some_and(|line| line.contains("user=\"root\" token=")),
        "{log}"
    );
}
