//! Tries every token on every bucket through every route, and compares with a model of who may do what.

use process_tests::client::url_encode;
use process_tests::node::quote_path;
use process_tests::{Reply, Sandbox, tests_path};
use serde_json::{Value, json};

use super::{Caller, on_all, on_bucket, secured, set_up, succeeded, text};

/// A bucket. Its tag key, tag value, field and one of its measurements contain its mark, which no other bucket has.
struct TestBucket {
    id: String,
    database: &'static str,
    policy: &'static str,
    mark: &'static str,
}

/// A token with the ids that it may read and write; `*` stands for all.
struct TestToken {
    caller: Caller,
    reads: Vec<String>,
    writes: Vec<String>,
}

const RANGE: &str = r#"{"start": "2000-01-01T00:00:00Z", "stop": "2000-01-02T00:00:00Z"}"#;
/// A remote read of all series, and an empty remote write, both as one literal of Snappy.
const REMOTE_READ: &str = "\x06\x14\x0a\x04\x08\x00\x10\x64";
const REMOTE_WRITE: &str = "\0";

/// Requests that must succeed exactly if the bucket may be read: the method, the target and the body.
#[rustfmt::skip]
const READS: &[(&str, &str, &str)] = &[
    ("GET", "/query?db=DB&rp=RP&q=SELECT+*+FROM+m", ""),
    ("GET", "/query?q=SELECT+*+FROM+(SELECT+*+FROM+DB.RP././)", ""),
    ("GET", "/query?q=EXPLAIN+ANALYZE+SELECT+*+FROM+DB.RP.m", ""),
    ("GET", "/query?db=DB&q=SHOW+SERIES+FROM+RP.m", ""),
    ("GET", "/query?db=DB&rp=RP&q=SHOW+FIELD+KEYS", ""),
    ("POST", "/api/v1/prom/read?db=DB&rp=RP", REMOTE_READ),
    ("GET", "/prometheus/DB/RP/api/v1/query?query=m&time=1", ""),
    ("GET", "/prometheus/DB/RP/api/v1/query_range?query=m&start=1&end=2&step=1", ""),
    ("GET", "/prometheus/DB/RP/api/v1/series?match[]=m", ""),
    ("GET", "/api/v1/sql?db=DB/RP&q=SELECT+*+FROM+m", ""),
    ("POST", "/api/v2/query", r#"{"query": "from(bucket: \"DB/RP\") |> range(start: 0)"}"#),
    ("GET", "/iceberg/v1/namespaces/DB%2FRP/tables/m", ""),
    ("GET", "/api/v2/buckets/ID", ""),
    ("GET", "/api/v2/buckets/DB%2FRP", ""),
    ("GET", "/api/v2/dbrps/ID", ""),
];

/// The same for writes.
#[rustfmt::skip]
const WRITES: &[(&str, &str, &str)] = &[
    ("POST", "/write?db=DB&rp=RP", "w v=1 1"),
    ("POST", "/api/v2/write?bucket=DB/RP", "w v=1 1"),
    ("POST", "/api/v2/write?bucket=ID", "w v=1 1"),
    ("POST", "/api/v3/write_lp?db=DB/RP", "w v=1 1"),
    ("POST", "/api/v1/import?db=DB&rp=RP", "w v=1 1"),
    ("POST", "/api/v1/prom/write?db=DB&rp=RP", REMOTE_WRITE),
    ("POST", "/prometheus/DB/RP/api/v1/write", REMOTE_WRITE),
    ("PATCH", "/api/v2/buckets/ID", "{}"),
];

/// The same for deletes, which need both rights.
const DELETES: &[(&str, &str, &str)] = &[
    ("POST", "/api/v2/delete?bucket=ID", RANGE),
    ("POST", "/query?db=DB&q=DELETE+FROM+RP.w", ""),
];

/// Requests that span buckets. Together they must show the mark of a bucket exactly if it may be read.
const LISTINGS: &[&str] = &[
    "/query?q=SHOW+MEASUREMENTS+ON+*.*",
    "/query?db=DB&q=SHOW+MEASUREMENTS",
    "/query?db=DB&q=SHOW+SERIES",
    "/query?db=DB&q=SHOW+TAG+KEYS",
    "/query?db=DB&q=SHOW+TAG+VALUES+WITH+KEY+%3D~+/./",
    "/query?db=DB&q=SHOW+SERIES+EXACT+CARDINALITY",
    "/query?db=DB&q=SELECT+*+FROM+m",
    "/query?db=DB&q=SELECT+*+FROM+m+GROUP+BY+*",
    "/prometheus/DB/api/v1/labels",
    "/prometheus/DB/api/v1/label/__name__/values",
    "/prometheus/DB/api/v1/query?query=m&time=1",
    "/api/v1/sql?q=SELECT+name+FROM+system.tables",
    "/iceberg/v1/namespaces/DB%2FRP/tables",
];

impl TestBucket {
    fn create(operator: &Caller, name: &'static str, mark: &'static str) -> Self {
        let (database, policy) = name.split_once('/').unwrap_or((name, "autogen"));
        let id = operator.create_bucket(name);
        let lines = format!("m,t{mark}={mark} f{mark}=1,value=1 1\n{mark} v=1 1");
        assert_eq!(operator.write(&id, &lines).status, 204);
        Self {
            id,
            database,
            policy,
            mark,
        }
    }

    fn send(&self, caller: &Caller, (method, target, body): (&str, &str, &str)) -> Reply {
        let target = target
            .replace("DB", self.database)
            .replace("RP", self.policy);
        let body = body.replace("DB/RP", &format!("{}/{}", self.database, self.policy));
        // Only a whole word is the placeholder.
        let target = target.replace("=ID", &format!("={}", self.id));
        caller.send(
            method,
            &target.replace("/ID", &format!("/{}", self.id)),
            body.as_bytes(),
        )
    }
}

impl TestToken {
    fn create(operator: &Caller, reads: &[&str], writes: &[&str]) -> Self {
        let permission = |action, id: &&str| match *id {
            "*" => on_all(action, "buckets"),
            id => on_bucket(action, id),
        };
        let reading = reads.iter().map(|id| permission("read", id));
        let permissions: Vec<_> = reading
            .chain(writes.iter().map(|id| permission("write", id)))
            .collect();
        let owned = |ids: &[&str]| ids.iter().map(ToString::to_string).collect();
        Self {
            caller: operator.create_token(&permissions).0,
            reads: owned(reads),
            writes: owned(writes),
        }
    }

    fn check(&self, buckets: &[TestBucket], phase: &str) {
        let covers = |ids: &[String], bucket: &TestBucket| {
            ids.iter().any(|id| id == "*" || *id == bucket.id)
        };
        let may_delete = |bucket| covers(&self.reads, bucket) && covers(&self.writes, bucket);
        let context = format!("{phase}, reads {:?}, writes {:?}", self.reads, self.writes);
        let mut listed = String::new();
        for bucket in buckets {
            for (requests, is_allowed) in [
                (READS, covers(&self.reads, bucket)),
                (WRITES, covers(&self.writes, bucket)),
                (DELETES, may_delete(bucket)),
            ] {
                for request in requests {
                    let reply = bucket.send(&self.caller, *request);
                    let body = String::from_utf8_lossy(&reply.body);
                    let outcome = format!(
                        "{context}, {} {request:?}: {} {body}",
                        bucket.mark, reply.status
                    );
                    assert_eq!(succeeded(&reply), is_allowed, "{outcome}");
                    assert!(reply.status < 500, "{outcome}");
                }
            }
            for target in LISTINGS {
                listed += &bucket.send(&self.caller, ("GET", target, "")).text();
            }
            for target in buckets {
                let (from, into) = (
                    (bucket.database, bucket.policy),
                    (target.database, target.policy),
                );
                let copy = format!(
                    "SELECT value INTO {}.{}.w FROM {}.{}.m",
                    into.0, into.1, from.0, from.1
                );
                let is_allowed = covers(&self.reads, bucket) && covers(&self.writes, target);
                assert_eq!(
                    succeeded(&self.caller.query("", &copy)),
                    is_allowed,
                    "{context}, {copy}"
                );
            }
            let mut siblings = buckets
                .iter()
                .filter(|other| other.database == bucket.database);
            let may_delete_all = siblings.all(may_delete);
            let may_delete_default = buckets
                .iter()
                .filter(|other| other.database == bucket.database && other.policy == "autogen")
                .all(may_delete);
            for (statement, is_allowed) in [
                ("DELETE FROM w", may_delete_default),
                ("DROP SERIES FROM w", may_delete_all),
                ("DELETE WHERE time < 0", may_delete_default),
            ] {
                let reply = self.caller.query(bucket.database, statement);
                assert_eq!(
                    succeeded(&reply),
                    is_allowed,
                    "{context}, {}: {statement}",
                    bucket.mark
                );
            }
        }
        let listing = self.caller.get("buckets").to_string();
        for bucket in buckets {
            let shown = [listed.contains(bucket.mark), listing.contains(&bucket.id)];
            assert_eq!(
                shown,
                [covers(&self.reads, bucket); 2],
                "{context}, {}: {listed}",
                bucket.mark
            );
        }
    }
}

/// A node that exports Iceberg tables on request.
fn exporting() -> Sandbox {
    let sandbox = secured().with("iceberg", "interval", "\"0s\"");
    let location = quote_path(&sandbox.path().join("tables"));
    sandbox.with("iceberg", "location", &location)
}

#[test]
fn token_reaches_exactly_its_buckets_also_after_a_rename_and_a_drop() {
    let sandbox = exporting();
    let (_node, operator) = set_up(&sandbox);
    let mut buckets = [("farm", "apple"), ("farm/year", "birch"), ("shed", "cedar")]
        .map(|(name, mark)| TestBucket::create(&operator, name, mark));
    let [farm, year, shed] = buckets.each_ref().map(|bucket| bucket.id.clone());
    let tokens = [
        TestToken::create(&operator, &[&farm], &[&year]),
        TestToken::create(&operator, &[&year, &shed], &[&shed]),
        TestToken::create(&operator, &[], &[&farm, &year]),
        TestToken::create(&operator, &["*"], &[]),
        TestToken::create(&operator, &[&shed], &["*"]),
    ];
    let check = |buckets: &[TestBucket], phase| {
        assert_eq!(operator.send("POST", "/api/v1/iceberg", &[]).status, 200);
        tokens.iter().for_each(|token| token.check(buckets, phase));
    };
    check(&buckets, "at first");

    // One bucket gets a new name. Another takes its old one, and a third that of a dropped policy.
    operator.expect(
        200,
        "PATCH",
        &format!("buckets/{shed}"),
        &json!({ "name": "barn" }),
    );
    buckets[2].database = "barn";
    operator.delete(&format!("buckets/{year}"));
    buckets[1] = TestBucket::create(&operator, "farm/year", "damson");
    let mut buckets = Vec::from(buckets);
    buckets.push(TestBucket::create(&operator, "shed", "elder"));
    check(&buckets, "after the changes");
}

#[test]
fn token_of_a_recreated_policy_sees_nothing_of_the_earlier_one_in_the_iceberg_catalog() {
    const TABLE: (&str, &str, &str) = ("GET", "/iceberg/v1/namespaces/DB%2FRP/tables/m", "");
    const LISTING: (&str, &str, &str) = ("GET", "/iceberg/v1/namespaces/DB%2FRP/tables", "");
    let sandbox = exporting();
    let (_node, operator) = set_up(&sandbox);
    let export = || assert_eq!(operator.send("POST", "/api/v1/iceberg", &[]).status, 200);
    operator.create_bucket("farm");
    for (name, has_expired_points) in [("farm/year", false), ("farm/hour", true)] {
        let earlier = TestBucket::create(&operator, name, "birch");
        export();
        if has_expired_points {
            operator.run(
                "",
                "ALTER RETENTION POLICY hour ON farm DURATION 1h SHARD DURATION 1h",
            );
            export();
        }
        operator.delete(&format!("buckets/{}", earlier.id));
        let bucket = TestBucket::create(&operator, name, "damson");
        let reader = TestToken::create(&operator, &[&bucket.id], &[]).caller;
        let visible = || {
            [TABLE, LISTING]
                .map(|request| bucket.send(&reader, request).text())
                .concat()
        };
        assert!(!visible().contains("birch"), "{name}: {}", visible());
        // The second export must remember what the first found.
        for _ in 0..2 {
            export();
            let visible = visible();
            assert!(
                visible.contains("damson") && !visible.contains("birch"),
                "{name}: {visible}"
            );
            assert_eq!(
                succeeded(&bucket.send(&reader, TABLE)),
                !has_expired_points,
                "{name}"
            );
            let table = bucket.send(&operator, TABLE).text();
            assert_eq!(
                table.contains("fbirch"),
                has_expired_points,
                "{name}: {table}"
            );
        }
    }
}

/// Each route of the manual that needs credentials, with one of its methods, and whether it is for admins.
pub(super) fn protected_routes() -> Vec<(String, String, bool)> {
    let manual = std::fs::read_to_string(tests_path("../docs/reference/http.md")).unwrap();
    let mut routes = Vec::new();
    for row in manual.lines().filter(|line| line.starts_with("| [`/")) {
        let cells: Vec<&str> = row.split(" | ").collect();
        let path = row.split('`').nth(1).unwrap().replace("{id}", "status");
        for method in cells[1].split(", ").filter(|method| *method != "OPTIONS") {
            if !cells[2].starts_with("anyone") {
                routes.push((
                    method.to_string(),
                    path.clone(),
                    cells[2].starts_with("admins"),
                ));
            }
        }
    }
    assert!(routes.len() > 50, "{routes:?}");
    routes
}

/// A token with all that the organization has, which is what provisioning scripts ask for.
pub(super) fn all_access(operator: &Caller) -> Caller {
    let organization = text(&operator.get("orgs")["orgs"][0]["id"]);
    let user = text(&operator.get("me")["id"]);
    let mut permissions = Vec::new();
    for action in ["read", "write"] {
        for kind in [
            "authorizations",
            "buckets",
            "dbrp",
            "orgs",
            "tasks",
            "users",
        ] {
            permissions.push(
                json!({ "action": action, "resource": { "type": kind, "orgID": organization } }),
            );
        }
        permissions.push(json!({ "action": action, "resource": { "type": "users", "id": user } }));
    }
    operator.create_token(&permissions).0
}

#[test]
fn only_an_operator_token_is_an_admin_and_a_dead_token_opens_no_route() {
    let sandbox: Sandbox = secured().with("statement_summary", "require_auth", "true");
    let (_node, operator) = set_up(&sandbox);
    let all_access = all_access(&operator);
    let permissions = operator.get("authorizations")["authorizations"][0]["permissions"].clone();
    let [(revoked, revoked_path), (inactive, inactive_path)] =
        [(); 2].map(|()| operator.create_token(permissions.as_array().unwrap()));
    inactive.run("", "SHOW USERS");
    operator.delete(&revoked_path);
    operator.expect(
        200,
        "PATCH",
        &inactive_path,
        &json!({ "status": "inactive" }),
    );
    for (method, path, is_for_admins) in protected_routes() {
        let target = format!("{path}?db=first&bucket=first&measurement=m");
        let status = |caller: &Caller| caller.send(&method, &target, &[]).status;
        let is_write = ["/api/v2/write", "/api/v2/delete"].contains(&path.as_str());
        let expected = [401, if is_write { 403 } else { 401 }];
        assert_eq!(
            [status(&revoked), status(&inactive)],
            expected,
            "{method} {path}"
        );
        if is_for_admins {
            assert_eq!(status(&all_access), 403, "{method} {path}");
            assert!(![401, 403].contains(&status(&operator)), "{method} {path}");
        }
    }
    for statement in [
        "CREATE USER x WITH PASSWORD 'x' WITH ALL PRIVILEGES",
        "SET PASSWORD FOR root = 'x'",
        "CREATE SUBSCRIPTION s ON first.autogen DESTINATIONS ALL 'udp://127.0.0.1:1'",
        "CREATE CONTINUOUS QUERY c ON first BEGIN SELECT max(v) INTO n FROM m GROUP BY time(1h) END",
    ] {
        assert_eq!(
            all_access.query("first", statement).status,
            403,
            "{statement}"
        );
    }
    let stronger = json!({ "permissions": permissions });
    all_access.expect(403, "POST", "authorizations", &stronger);
    all_access.expect(403, "PATCH", &inactive_path, &json!({ "status": "active" }));
    let as_password = format!(
        "/query?q=SHOW+USERS&u=root&p={}",
        url_encode(&all_access.token)
    );
    assert_eq!(operator.client.get(&as_password).status, 403);
    assert_eq!(all_access.get("me")["name"], Value::from("root"));
}

#[test]
fn each_change_needs_the_permission_of_its_route() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let organization = text(&operator.get("orgs")["orgs"][0]["id"]);
    let routes = [
        (
            "users",
            "POST users, DELETE users/ID, POST users/ID/password",
        ),
        (
            "orgs",
            "PATCH orgs/ID, POST orgs/ORG/members, DELETE orgs/ORG/members/ID, \
             POST orgs/ORG/owners, DELETE orgs/ORG/owners/ID",
        ),
        (
            "buckets",
            "POST buckets, PATCH buckets/ID, DELETE buckets/ID",
        ),
        ("dbrp", "POST dbrps, PATCH dbrps/ID, DELETE dbrps/ID"),
        (
            "tasks",
            "POST tasks, PATCH tasks/ID, DELETE tasks/ID, POST tasks/ID/runs, DELETE tasks/ID/runs/ID, POST tasks/ID/runs/ID/retry",
        ),
        (
            "authorizations",
            "POST authorizations, PATCH authorizations/ID, DELETE authorizations/ID, POST LOGINS, PATCH LOGINS/ID, \
             DELETE LOGINS/ID, POST LOGINS/ID/password",
        ),
    ];
    for (needed, requests) in routes {
        let others = routes
            .iter()
            .flat_map(|(kind, _)| [("read", *kind), ("write", *kind)]);
        let others = others.filter(|right| *right != ("write", needed));
        let others: Vec<Value> = others
            .map(|(action, kind)| super::on_all(action, kind))
            .collect();
        let (lacking, _) = operator.create_token(&others);
        for request in requests.split(", ") {
            let (method, path) = request.split_once(' ').unwrap();
            let path = format!("/api/v2/{path}")
                .replace("/api/v2/LOGINS", "/private/legacy/authorizations")
                .replace("ID", "00000000000000aa")
                .replace("ORG", &organization);
            let statuses =
                [&lacking, &operator].map(|caller| caller.send(method, &path, b"{}").status);
            assert!(
                matches!(statuses, [401, 400 | 404]),
                "{request}: {statuses:?}"
            );
        }
    }
}
