//! Engines find the Iceberg tables through the REST catalog of the node.

use std::fs;

use process_tests::client::url_encode;
use process_tests::node::quote_path;
use process_tests::{Node, Reply, S3Service, Sandbox, wait};
use serde_json::{Value, json};

use crate::iceberg::readers::{IcebergReader, TableAddress};

const ADMIN: &str = "root:pw";
const ALICE: &str = "alice:open:sesame";
const BOB: &str = "bob:pw";
/// Alice's token until the year 2100, signed with `sekrit`.
const ALICE_JWT: &str = "eyJhbGciOiJIUzI1NiJ9.eyJ1c2VybmFtZSI6ImFsaWNlIiwiZXhwIjo0MTAyNDQ0ODAwfQ.5QlR9JdPnOJ9X53u7F7Pf0vP0Y7d75P101gQ81VrRFY";

/// A node with an admin and two users without privileges. It exports on request.
struct CatalogNode {
    node: Node,
    sandbox: Sandbox,
}

impl CatalogNode {
    fn start() -> Self {
        let sandbox = Sandbox::new();
        let location = quote_path(&sandbox.path().join("tables"));
        Self::start_in(sandbox.with("iceberg", "location", &location))
    }

    fn start_in(sandbox: Sandbox) -> Self {
        let sandbox = sandbox
            .with("iceberg", "interval", "\"0s\"")
            .with("logging", "access_log", "true")
            .with("auth", "enabled", "true")
            .with("auth", "jwt_secret", "\"sekrit\"");
        let node = sandbox.start();
        assert_error(&node.client().get("/iceberg/v1/config"), 403, "Forbidden");
        node.client()
            .run("CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES");
        let catalog = Self { node, sandbox };
        catalog.run(
            "CREATE USER alice WITH PASSWORD 'open:sesame'; CREATE USER bob WITH PASSWORD 'pw'",
        );
        catalog
    }

    fn send(&self, token: &str, method: &str, target: &str, body: &str) -> Reply {
        let headers = [("Authorization", &*format!("Bearer {token}"))];
        let client = self.node.client();
        let reply = match body {
            "" => client.send(method, target, &headers, ()),
            body => client.send(method, target, &headers, body),
        };
        reply.expect("a valid catalog response")
    }

    fn run(&self, statements: &str) {
        let target = format!("/query?q={}", url_encode(statements));
        let reply = self.send(ADMIN, "POST", &target, "");
        let text = reply.text();
        assert!(reply.status == 200 && !text.contains("error"), "{text}");
    }

    /// Writes to a default policy or to `db/policy`, and exports.
    fn export(&self, namespace: &str, lines: &str) {
        let target = format!("/api/v2/write?bucket={}", url_encode(namespace));
        let reply = self.send(ADMIN, "POST", &target, lines);
        assert_eq!(reply.status, 204, "{}", reply.text());
        let reply = self.send(ADMIN, "POST", "/api/v1/iceberg", "");
        assert_eq!(reply.status, 200, "{}", reply.text());
    }

    fn get(&self, token: &str, path: &str) -> Reply {
        self.send(token, "GET", &format!("/iceberg/v1/{path}"), "")
    }

    fn json(&self, token: &str, path: &str) -> Value {
        let reply = self.get(token, path);
        assert_eq!(reply.status, 200, "{path}: {}", reply.text());
        reply.json()
    }

    /// Walks the catalog like a client, and loads each table. Returns them as `namespace.table`.
    fn visible_tables(&self, token: &str) -> Vec<String> {
        let mut names = Vec::new();
        for levels in self.json(token, "namespaces")["namespaces"]
            .as_array()
            .expect("a valid catalog response")
        {
            let namespace = levels[0].as_str().expect("a valid catalog response");
            let path = format!("namespaces/{}", url_encode(namespace));
            assert_eq!(self.json(token, &path)["namespace"], *levels);
            let tables = self.json(token, &format!("{path}/tables"));
            for table in tables["identifiers"]
                .as_array()
                .expect("a valid catalog response")
            {
                assert_eq!(table["namespace"], *levels);
                let name = table["name"].as_str().expect("a valid catalog response");
                self.json(token, &format!("{path}/tables/{}", url_encode(name)));
                names.push(format!("{namespace}.{name}"));
            }
        }
        names
    }

    /// The last column of a table. The tests identify tables by it.
    fn last_column(&self, token: &str, path: &str) -> String {
        let metadata = &self.json(token, &format!("namespaces/{path}"))["metadata"];
        let mut schemas = metadata["schemas"]
            .as_array()
            .expect("a valid catalog response")
            .iter();
        let schema = schemas.find(|schema| schema["schema-id"] == metadata["current-schema-id"]);
        let field = schema.expect("a valid catalog response")["fields"]
            .as_array()
            .expect("a valid catalog response")
            .last();
        field.expect("a valid catalog response")["name"]
            .as_str()
            .expect("a valid catalog response")
            .to_string()
    }

    /// The responses to all requests about the table `m` of a namespace.
    fn responses(&self, token: &str, namespace: &str) -> Vec<(u16, String)> {
        let mut responses = Vec::new();
        for suffix in ["", "/tables", "/tables/m", "/views"] {
            for method in ["GET", "HEAD"] {
                let target = format!("/iceberg/v1/namespaces/{namespace}{suffix}");
                let reply = self.send(token, method, &target, "");
                responses.push((reply.status, reply.text()));
            }
        }
        responses
    }

    fn url(&self) -> String {
        format!("{}/iceberg", self.node.url())
    }
}

/// Checks that a response follows the specification's error model, and returns its message.
#[track_caller]
fn assert_error(reply: &Reply, status: u16, exception: &str) -> String {
    assert_eq!(reply.status, status, "{}", reply.text());
    assert_eq!(reply.header("content-type"), "application/json");
    let error = &reply.json()["error"];
    assert_eq!(error["code"], status);
    assert_eq!(error["type"], format!("{exception}Exception"));
    error["message"]
        .as_str()
        .expect("a valid catalog response")
        .to_string()
}

#[test]
fn tables_are_visible_only_while_the_user_may_read_their_database() {
    let catalog = CatalogNode::start();
    let missing = catalog.responses(ALICE, "db");
    assert!(missing.iter().all(|(status, _)| *status == 404));
    catalog.run("CREATE DATABASE db; CREATE DATABASE other; GRANT WRITE ON db TO alice");
    catalog.export("db", "m v=1 1");
    catalog.export("other", "m v=1 1");
    assert_eq!(catalog.visible_tables(ADMIN), ["db.m", "other.m"]);
    assert_eq!(catalog.json(ALICE, "namespaces"), json!({"namespaces": []}));
    assert_eq!(catalog.responses(ALICE, "db"), missing);

    catalog.run("GRANT READ ON db TO alice");
    assert_eq!(catalog.visible_tables(ALICE), ["db.m"]);
    assert_eq!(catalog.visible_tables(ALICE_JWT), ["db.m"]);
    let statuses = catalog.responses(ALICE, "db").into_iter();
    let statuses: Vec<_> = statuses.map(|(status, _)| status).collect();
    assert_eq!(statuses, [200, 204].repeat(4));
    let basic = [("Authorization", "Basic YWxpY2U6b3BlbjpzZXNhbWU=")];
    let client = catalog.node.client();
    let reply = client.send("GET", "/iceberg/v1/namespaces", &basic, ());
    assert_eq!(reply.unwrap().json(), json!({"namespaces": [["db"]]}));

    catalog.run("REVOKE READ ON db FROM alice");
    assert_eq!(catalog.responses(ALICE, "db"), missing);
    catalog.run("DROP USER alice");
    assert_error(&catalog.get(ALICE, "namespaces"), 401, "NotAuthorized");
    let log = wait::until("the last request is logged", || {
        Some(catalog.sandbox.log()).filter(|log| log.contains("\" 401 "))
    });
    assert!(!log.contains("sesame") && !log.contains(ALICE_JWT), "{log}");
}

#[test]
fn privileges_follow_the_database_through_rename_and_recreation() {
    let catalog = CatalogNode::start();
    let missing = catalog.responses(BOB, "db");
    catalog.run("CREATE DATABASE db; GRANT READ ON db TO alice");
    catalog.export("db", "m v=1 1");
    catalog.run("ALTER DATABASE db RENAME TO moved");
    assert_eq!(catalog.visible_tables(ALICE), ["db.m"]);

    // The first statement stops forwarding writes from the old name.
    catalog.run("DROP DATABASE db; CREATE DATABASE db; GRANT READ ON db TO bob");
    assert_eq!(catalog.visible_tables(ALICE), ["db.m"]);
    assert_eq!(catalog.responses(BOB, "db"), missing);

    catalog.run("DROP DATABASE moved; CREATE DATABASE moved; GRANT READ ON moved TO alice");
    assert_eq!(catalog.responses(ALICE, "db"), missing);
    assert_eq!(catalog.responses(BOB, "db"), missing);
    assert_eq!(catalog.visible_tables(ADMIN), ["db.m"]);

    catalog.export("db", "n v=1 1");
    assert_eq!(catalog.visible_tables(BOB), ["db.n"]);
    assert_eq!(catalog.responses(ALICE, "db"), missing);
}

#[test]
fn responses_reflect_the_latest_export_and_default_policy() {
    let catalog = CatalogNode::start();
    catalog
        .run("CREATE DATABASE db; CREATE RETENTION POLICY long ON db DURATION INF REPLICATION 1");
    catalog.export("db", "m a=1 1");
    catalog.export("db/long", "m long=1 1");
    assert_eq!(catalog.visible_tables(ADMIN), ["db.m", "db/long.m"]);
    assert_eq!(catalog.last_column(ADMIN, "db/tables/m"), "a");
    catalog.export("db", "m b=1 2");
    assert_eq!(catalog.last_column(ADMIN, "db/tables/m"), "b");
    assert_eq!(catalog.last_column(ADMIN, "db%2Fautogen/tables/m"), "b");

    catalog.run("ALTER RETENTION POLICY long ON db DEFAULT");
    assert_eq!(catalog.visible_tables(ADMIN), ["db.m", "db/autogen.m"]);
    assert_eq!(catalog.last_column(ADMIN, "db/tables/m"), "long");
    let children = catalog.json(ADMIN, "namespaces?parent=db");
    assert_eq!(children, json!({"namespaces": []}));
    let top_level = catalog.json(ADMIN, "namespaces?parent=");
    assert_eq!(top_level, catalog.json(ADMIN, "namespaces"));

    catalog.run("DROP RETENTION POLICY autogen ON db");
    catalog.export("db", "n v=1 1");
    assert_eq!(catalog.visible_tables(ADMIN), ["db.m", "db.n"]);
    let dropped = catalog.get(ADMIN, "namespaces/db%2Fautogen/tables/m");
    assert_error(&dropped, 404, "NoSuchTable");
}

#[test]
fn names_resolve_as_each_client_spells_them() {
    let catalog = CatalogNode::start();
    catalog
        .run(r#"CREATE DATABASE "My.Db"; CREATE DATABASE "MY.DB"; GRANT READ ON "My.Db" TO alice"#);
    let lines = [
        r"a\ b space=1 1",
        r"a+b plus=1 1",
        r"c\ d lone_space=1 1",
        r"cpu.Load dotted=1 1",
        r"../%2F?é odd=1 1",
    ];
    catalog.export("My.Db", &lines.join("\n"));
    catalog.export("MY.DB", "a+b hidden=1 1");
    assert_eq!(catalog.visible_tables(ALICE).len(), lines.len());
    for (path, column) in [
        ("My.Db/tables/a%20b", "space"),
        ("My.Db/tables/a%2Bb", "plus"),
        ("My.Db/tables/a+b", "plus"),
        ("My.Db/tables/c+d", "lone_space"),
        ("My%1FDb%1Fcpu/tables/Load", "dotted"),
        ("My%1FDb/autogen/tables/a%2Bb", "plus"),
        ("my.db/tables/cpu.load", "dotted"),
        ("my.db/tables/a%2Bb", "plus"),
        ("My.Db/tables/..%2F%252F%3F%C3%A9", "odd"),
    ] {
        assert_eq!(catalog.last_column(ALICE, path), column, "{path}");
    }
    // The admin sees two databases with this name in lowercase.
    let ambiguous = catalog.get(ADMIN, "namespaces/my.db/tables/a%2Bb");
    assert_error(&ambiguous, 404, "NoSuchTable");

    let java = [
        ("Authorization", &*format!("Bearer {ALICE}")),
        ("X-Client-Version", "Apache Iceberg 1.4.2 (commit 0)"),
    ];
    let target = "/iceberg/v1/namespaces/my.db/tables/a+b";
    let reply = catalog.node.client().send("GET", target, &java, ());
    let space = catalog.json(ALICE, "namespaces/My.Db/tables/a%20b");
    assert_eq!(reply.unwrap().json(), space);

    for name in ["..", "%2F", "%00", "", &"a.".repeat(5000)] {
        let reply = catalog.get(ALICE, &format!("namespaces/{name}/tables/m"));
        assert_error(&reply, 404, "NoSuchTable");
    }
    let metrics = catalog.node.client().get("/metrics").text();
    assert!(metrics.contains("\"/iceberg/v1/{id}\""), "{metrics}");
    assert!(!metrics.contains("namespaces"), "{metrics}");
}

#[test]
fn dropped_table_is_not_answered_with_one_that_differs_in_case() {
    let catalog = CatalogNode::start();
    catalog.run("CREATE DATABASE db");
    catalog.export("db", "cpu lower=1 1\nCPU upper=1 1");
    catalog.send(ADMIN, "POST", "/query?db=db&q=DROP+MEASUREMENT+cpu", "");
    catalog.export("db", "CPU upper=2 2");
    assert_eq!(catalog.visible_tables(ADMIN), ["db.CPU"]);
    let reply = catalog.get(ADMIN, "namespaces/db/tables/cpu");
    assert_error(&reply, 404, "NoSuchTable");
}

#[test]
fn writes_and_invalid_requests_get_errors_in_the_iceberg_model() {
    let catalog = CatalogNode::start();
    catalog.run("CREATE DATABASE db");
    catalog.export("db", "m v=1 1");
    for (method, path) in [
        ("POST", "namespaces"),
        ("DELETE", "namespaces/db"),
        ("POST", "namespaces/db/properties"),
        ("POST", "namespaces/db/register"),
        ("POST", "namespaces/db/tables"),
        ("POST", "namespaces/db/tables/m"),
        ("DELETE", "namespaces/db/tables/m?purgeRequested=true"),
        ("POST", "namespaces/db/views"),
        ("POST", "tables/rename"),
        ("POST", "transactions/commit"),
    ] {
        let body = if method == "POST" { "{}" } else { "" };
        let reply = catalog.send(ADMIN, method, &format!("/iceberg/v1/{path}"), body);
        let message = assert_error(&reply, 405, "UnsupportedOperation");
        assert!(message.contains("read-only"), "{path}: {message}");
    }
    assert_eq!(catalog.visible_tables(ADMIN), ["db.m"]);

    for (path, status, exception) in [
        ("namespaces/none/tables", 404, "NoSuchNamespace"),
        ("namespaces/db/tables/none", 404, "NoSuchTable"),
        ("namespaces/db%1Fm/tables/snapshots", 404, "NoSuchTable"),
        ("namespaces/db/views/m", 404, "NoSuchView"),
        ("namespaces/db/tables/m/credentials", 404, "NotFound"),
        ("", 404, "NotFound"),
        ("namespaces/%FF", 400, "BadRequest"),
    ] {
        assert_error(&catalog.get(ADMIN, path), status, exception);
    }
    assert_error(&catalog.get("root:wrong", "config"), 401, "NotAuthorized");
    let client = catalog.node.client();
    let login = client.send("POST", "/iceberg/v1/oauth/tokens", &[], "client_id=root");
    let message = assert_error(&login.unwrap(), 401, "NotAuthorized");
    assert!(message.contains("USER:PASSWORD"), "{message}");
}

#[test]
fn catalog_without_a_location_names_the_key() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let reply = node.client().get("/iceberg/v1/config");
    let message = assert_error(&reply, 501, "UnsupportedOperation");
    assert!(message.contains("iceberg.location"), "{message}");
    let foreign = [("Origin", "http://example.test")];
    let reply = node
        .client()
        .send("GET", "/iceberg/v1/config", &foreign, ());
    assert_error(&reply.unwrap(), 403, "Forbidden");
}

#[test]
fn unreadable_table_list_is_named_only_to_admins() {
    let catalog = CatalogNode::start();
    catalog.run("CREATE DATABASE db; CREATE DATABASE merger; GRANT READ ON db TO alice");
    catalog.export("db", "m v=1 1");
    catalog.export("merger", "m v=1 1");
    let list = catalog.sandbox.path().join("tables/merger/_tables.json");
    fs::remove_file(&list).unwrap();
    fs::create_dir(&list).unwrap();
    let message =
        |token| assert_error(&catalog.get(token, "namespaces"), 503, "ServiceUnavailable");
    assert!(message(ADMIN).contains("merger"));
    assert!(!message(ALICE).contains("merger"));
    assert_eq!(
        catalog.responses(ALICE, "merger"),
        catalog.responses(ALICE, "none")
    );
    // A table is loaded without the lists of other databases.
    assert_eq!(catalog.last_column(ALICE, "db/tables/m"), "v");
}

#[test]
fn engines_read_permitted_tables_from_a_bucket_through_the_catalog() {
    let service = S3Service::s3s();
    let sandbox = Sandbox::new().with("iceberg", "location", "\"s3://files/tables\"");
    let catalog = CatalogNode::start_in(service.configure(sandbox));
    catalog
        .run("CREATE DATABASE db; CREATE RETENTION POLICY long ON db DURATION INF REPLICATION 1");
    catalog.run("CREATE DATABASE hidden; GRANT READ ON db TO alice");
    catalog.export("db", "m v=1i 1000\ncpu.Load v=2i 1000");
    catalog.export("db/long", "m v=3i 1000");
    catalog.export("hidden", "m v=4i 1000");
    let address = |namespace, table| {
        TableAddress::catalog(&catalog.url(), ALICE, namespace, table).in_bucket(&service)
    };
    for reader in IcebergReader::ALL {
        for (namespace, table, value) in
            [("db", "m", 1), ("db", "cpu.Load", 2), ("db/long", "m", 3)]
        {
            let rows = reader.read(&address(namespace, table));
            assert_eq!(json!(rows), json!([{"time": 1, "v": value}]), "{reader:?}");
        }
        assert!(
            reader.try_read(&address("hidden", "m")).is_err(),
            "{reader:?}"
        );
    }

    let expected = json!([{"name": "db.cpu.Load"}, {"name": "db.m"}, {"name": "db/long.m"}]);
    for (reader, listing) in [
        (
            IcebergReader::PyIceberg,
            "(lambda catalog: [{'name': '.'.join(name)} \
             for namespace in catalog.list_namespaces() for name in catalog.list_tables(namespace)])({table}.catalog)",
        ),
        (
            IcebergReader::DuckDB,
            "SELECT schema || '.' || name AS name FROM (SHOW ALL TABLES) ORDER BY 1",
        ),
        (IcebergReader::ClickHouse, "SHOW TABLES FROM node"),
    ] {
        let tables = reader.query(&address("db", "m"), listing);
        assert_eq!(json!(tables), expected, "{reader:?}");
    }

    let (_, secret) = service.credentials();
    for path in ["config", "namespaces/db/tables/m"] {
        let text = catalog.json(ADMIN, path).to_string();
        assert!(!text.contains(secret), "{text}");
    }
}
