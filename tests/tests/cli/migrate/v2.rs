//! Migrates an InfluxDB 2.x. No package has one, so a real 1.x writes the shards and `meta.db`, whose formats 2.x has
//! kept, and the test writes the Bolt file around them.

mod dashboards;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use process_tests::client::url_encode;
use process_tests::{InfluxDb, Sandbox, environment, tools};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::bolt::{Tables, encode, influxdb_tables};

use super::{CommandOutput, TargetNode, path_str};

/// The bcrypt hash of `secret`.
const HASH: &str = "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";
/// The SHA-512 digest of `abc`, from FIPS 180.
const HASHED_TOKEN: &str = "$influxdb2-sha512$3a81oZNherrMQXNJriBBMRLm-k6JqX6iCp7u5ktV05ohkpkqJ0_BqDa6PCOj_uu9RU1EI2Q86A4qmslPpUyknw==";
const HOME: u64 = 0xa1;
const NEXT_DOOR: u64 = 0xa2;
/// The id, the organization and the name. Each bucket has one point, whose value is the id.
const BUCKETS: [(u64, u64, &str); 4] = [
    (0xb1, HOME, "sensors"),
    (0xb2, HOME, "telegraf/week"),
    (0xb3, HOME, "telegraf/year"),
    (0xb4, NEXT_DOOR, "sensors"),
];
const ADA: u64 = 0xc1;
const BERT: u64 = 0xc2;
const FORMER: u64 = 0xc3;
pub(crate) const RENAME: &str = "--db=00000000000000b4:theirs";

fn id(number: u64) -> String {
    format!("{number:016x}")
}

/// The directory of a stopped InfluxDB 2.x.
pub(crate) struct V2Files {
    directory: TempDir,
    tables: Tables,
}

impl V2Files {
    pub(crate) fn new() -> Self {
        let influxdb = InfluxDb::start();
        for (bucket, ..) in BUCKETS {
            let (client, name) = (influxdb.client(), id(bucket));
            client.run(&format!("CREATE DATABASE \"{name}\""));
            client.write(&name, &format!("m v={bucket} 1"));
        }
        let (directory, tables) = (influxdb.stop(), influxdb_tables());
        let path = |name: &str| directory.path().join(name);
        fs::create_dir(path("engine")).unwrap();
        for name in ["data", "wal"] {
            fs::rename(path(name), path("engine").join(name)).unwrap();
        }
        let meta = fs::read(path("meta/meta.db")).unwrap();
        fs::remove_dir_all(path("meta")).unwrap();
        let mut files = Self { directory, tables };
        files.put("v1_tsm1_metadata", "meta.db", &meta);
        for (number, name) in [(HOME, "home"), (NEXT_DOOR, "next door")] {
            files.put_record("organizationsv1", number, json!({"name": name}));
        }
        for (number, organization, name) in BUCKETS {
            let bucket =
                json!({"orgID": id(organization), "name": name, "type": 0, "retentionPeriod": 0});
            files.put_record("bucketsv1", number, bucket);
        }
        files.add_users();
        files.add_tokens();
        let mapping = json!({"bucketID": id(0xb1), "database": "farm", "retention_policy": "p"});
        files.put_record("dbrpv1", 0xe1, mapping);
        files.put("dbrpdefaultv1", &(id(HOME) + "farm"), id(0xe1).as_bytes());
        files.save();
        files
    }

    fn add_users(&mut self) {
        for (user, name, status) in [
            (ADA, "ada", "active"),
            (BERT, "bert", "active"),
            (FORMER, "former", "inactive"),
        ] {
            self.put_record("usersv1", user, json!({"name": name, "status": status}));
            self.put("userspasswordv1", &id(user), HASH.as_bytes());
        }
        for (user, role, kind, resource) in [
            (ADA, "owner", "instance", 1),
            (BERT, "member", "orgs", HOME),
            (FORMER, "owner", "orgs", HOME),
        ] {
            let role = json!({"userID": id(user), "userType": role, "resourceType": kind, "resourceID": id(resource)});
            self.put_record("userresourcemappingsv1", user, role);
        }
        let permissions = [permission("read", "id", 0xb2)];
        let user = json!({"token": "grafana", "userID": id(ADA), "permissions": permissions});
        self.put_record("legacy/authorizationsv1", 0xc4, user);
        self.put("legacy/authorizationPasswordv1", &id(0xc4), HASH.as_bytes());
    }

    fn add_tokens(&mut self) {
        let everything = ["read", "write"]
            .map(|action| json!({"action": action, "resource": {"type": "instance"}}));
        let of = |organization| {
            ["read", "write"].map(|action| permission(action, "orgID", organization))
        };
        let tokens = [
            json!({"token": "operator", "permissions": everything}),
            json!({"token": "home", "permissions": of(HOME)}),
            json!({"token": "next-door", "orgID": id(NEXT_DOOR), "permissions": of(NEXT_DOOR)}),
            json!({"hashedToken": HASHED_TOKEN, "permissions": [permission("write", "id", 0xb3)]}),
            json!({"token": "paused", "status": "inactive", "permissions": everything}),
            json!({"token": "former", "userID": id(FORMER), "permissions": everything}),
        ];
        for (number, token) in (0xd1..).zip(tokens) {
            self.put_record("authorizationsv1", number, token);
        }
    }

    /// Leaves the server without an active owner, and makes `bert` the owner of both organizations.
    pub(crate) fn retire_server_owner(&mut self) {
        self.put_record("usersv1", ADA, json!({"name": "ada", "status": "inactive"}));
        for organization in [HOME, NEXT_DOOR] {
            let role = json!({"userID": id(BERT), "userType": "owner", "resourceType": "orgs", "resourceID": id(organization)});
            self.put_record("userresourcemappingsv1", organization, role);
        }
        let permissions = [permission("write", "id", 0xb1)];
        let token = json!({"token": "berts", "userID": id(BERT), "permissions": permissions});
        self.put_record("authorizationsv1", 0xd9, token);
        self.save();
    }

    /// Adds a yearly task that copies `sensors` into itself.
    fn add_task(&mut self, number: u64, name: &str, organization: u64, owner: u64) {
        let flux = format!(
            "option task = {{name: \"{name}\", every: 52w}}\nfrom(bucket: \"sensors\") |> range(start: -1h) |> to(bucket: \"sensors\")"
        );
        let task = json!({
            "name": name, "flux": flux, "every": "52w", "orgID": id(organization), "ownerID": id(owner),
            "latestCompleted": "2100-01-01T00:00:00Z",
        });
        self.put_record("tasksv1", number, task);
    }

    /// Removes the second bucket `sensors`, so that no bucket needs a new name.
    pub(crate) fn remove_bucket_with_shared_name(&mut self) {
        self.remove("bucketsv1", 0xb4);
        self.save();
    }

    /// Adds a yearly task that posts to the URL which a Flux expression gives.
    pub(crate) fn add_sender(&mut self, number: u64, name: &str, url: &str, is_active: bool) {
        let flux = format!(
            "import \"http\"\nimport \"influxdata/influxdb/secrets\"\noption task = {{name: \"{name}\", every: 52w}}\n\
             from(bucket: \"sensors\") |> range(start: -1h) |> map(fn: (r) => ({{r with status: http.post(url: {url})}}))"
        );
        let task = json!({
            "name": name, "flux": flux, "every": "52w", "ownerID": id(ADA), "latestCompleted": "2100-01-01T00:00:00Z",
            "status": if is_active { "active" } else { "inactive" },
        });
        self.put_record("tasksv1", number, task);
        self.save();
    }

    pub(crate) fn add_secret(&mut self, name: &str, base64: &str) {
        self.put("secretsv1", &(id(HOME) + name), base64.as_bytes());
        self.save();
    }

    /// Moves `data` and `wal` to another directory, and returns its path.
    pub(crate) fn move_engine(&self, name: &str) -> PathBuf {
        let engine = self.path().join(name);
        fs::create_dir_all(&engine).unwrap();
        for name in ["data", "wal"] {
            fs::rename(self.path().join("engine").join(name), engine.join(name)).unwrap();
        }
        fs::remove_dir(self.path().join("engine")).unwrap();
        engine
    }

    fn put(&mut self, table: &str, key: &str, value: &[u8]) {
        let rows = self.tables.entry(table.into()).or_default();
        rows.insert(key.into(), value.into());
    }

    fn put_record(&mut self, table: &str, number: u64, members: Value) {
        let mut record =
            json!({"id": id(number), "orgID": id(HOME), "userID": id(ADA), "status": "active"});
        for (name, value) in members.as_object().unwrap() {
            record[name] = value.clone();
        }
        self.put(table, &id(number), record.to_string().as_bytes());
    }

    fn remove(&mut self, table: &str, number: u64) {
        let rows = self.tables.get_mut(table).unwrap();
        rows.remove(id(number).as_bytes()).unwrap();
    }

    fn save(&self) {
        fs::write(self.path().join("influxd.bolt"), encode(&self.tables)).unwrap();
    }

    /// Writes what `influx backup` would, for the buckets with these ids. The archives are empty, because the points
    /// are still in the WAL.
    pub(crate) fn back_up(&self, directory: &Path, buckets: &[u64]) {
        fs::create_dir(directory).unwrap();
        let name = |suffix: &str| format!("20240101T000000Z.{suffix}");
        let describe = |number: u64, name: String| {
            let size = fs::metadata(directory.join(&name)).unwrap().len();
            json!({"id": number, "fileName": name, "size": size})
        };

        let entries = buckets.iter().map(|bucket| {
            let data = self.path().join("engine/data");
            let policy = format!("{}/autogen", id(*bucket));
            let shard = fs::read_dir(data.join(&policy)).unwrap().next().unwrap();
            let shard = shard.unwrap().file_name().into_string().unwrap();
            let archive = name(&format!("{shard}.tar.gz"));
            let mut tar = environment::command("tar");
            tar.arg("-czf").arg(directory.join(&archive));
            tools::run(tar.args(["--files-from", "/dev/null"]));

            let groups = json!([{"shards": [describe(shard.parse().unwrap(), archive)]}]);
            json!({"bucketID": id(*bucket), "retentionPolicies": [{"shardGroups": groups}]})
        });
        let entries: Vec<Value> = entries.collect();

        fs::write(directory.join(name("bolt")), encode(&self.tables)).unwrap();
        let manifest =
            json!({"manifestVersion": 2, "kv": describe(0, name("bolt")), "buckets": entries});
        fs::write(directory.join(name("manifest")), manifest.to_string()).unwrap();
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }
}

fn permission(action: &str, member: &str, number: u64) -> Value {
    json!({"action": action, "resource": {"type": "buckets", member: id(number)}})
}

/// A node with authentication, whose admin `mover` runs the commands.
fn start_target() -> TargetNode {
    let mut sandbox = Sandbox::new().with("auth", "enabled", "true");
    let variables =
        "env INFLUXDB_ADMIN_USER=mover INFLUXDB_ADMIN_PASSWORD=x HYPERBYTEDB_PASSWORD=x";
    sandbox.launcher = variables.split(' ').map(str::to_string).collect();
    TargetNode::start_in(sandbox)
}

fn migrate(target: &TargetNode, step: &str, from: &str, options: &[&str]) -> CommandOutput {
    target.migrate_with(step, from, &[options, &["--user=mover"]].concat())
}

fn api(target: &TargetNode, method: &str, path: &str, token: &str, body: &str) -> (u16, String) {
    send(target, method, &format!("/api/v2/{path}"), token, body)
}

/// Calls a route of the logins for 1.x clients with the operator token.
fn logins(target: &TargetNode, method: &str, path: &str, body: &Value) -> (u16, String) {
    let path = format!("/private/legacy/authorizations{path}");
    send(target, method, &path, "operator", &body.to_string())
}

fn send(target: &TargetNode, method: &str, path: &str, token: &str, body: &str) -> (u16, String) {
    let login = format!("Token {token}");
    let headers = [("authorization", login.as_str())];
    let reply = target.node.client().send(method, path, &headers, body);
    reply.map(|reply| (reply.status, reply.text())).unwrap()
}

/// The ids of the buckets whose point a client of 1.x can read, and of those that it can write to.
fn rights(target: &TargetNode, user: &str, password: &str) -> [Vec<u64>; 2] {
    let places = [
        "sensors&rp=autogen",
        "telegraf&rp=week",
        "telegraf&rp=year",
        "theirs",
    ];
    let (client, mut rights) = (target.node.client(), [Vec::new(), Vec::new()]);
    for (place, (bucket, ..)) in places.into_iter().zip(BUCKETS) {
        let parameters = format!("db={place}&u={user}&p={password}");
        let reply = client.get(&format!(
            "/query?{parameters}&q={}",
            url_encode("SELECT v FROM m")
        ));
        if reply.json()["results"][0]["series"][0]["values"][0][1] == bucket {
            rights[0].push(bucket);
        }
        let reply = client.send("POST", &format!("/write?{parameters}"), &[], "other v=1 1");
        rights[1].extend((reply.unwrap().status == 204).then_some(bucket));
    }
    rights
}

#[test]
fn every_credential_keeps_exactly_its_rights_when_two_organizations_are_merged() {
    let (files, target) = (V2Files::new(), start_target());
    let from = path_str(files.path());
    for step in ["plan", "finish"] {
        migrate(&target, step, from, &[]).assert(1, "--db 00000000000000b4:NEW");
    }
    let plan = migrate(&target, "plan", from, &[RENAME]);
    plan.assert(0, "3 users, 5 tokens, 1 mapping");
    let finish = migrate(&target, "finish", from, &[RENAME]);
    finish.assert(0, "migration finished");
    migrate(&target, "verify", from, &[]).assert(0, "equal");

    let (all, home, none) = ([0xb1, 0xb2, 0xb3, 0xb4], [0xb1, 0xb2, 0xb3], []);
    let expected: [(&str, &str, &[u64], &[u64]); 10] = [
        ("any", "operator", &all, &all),
        ("any", "home", &home, &home),
        ("any", "next-door", &[0xb4], &[0xb4]),
        ("any", "abc", &none, &[0xb3]),
        ("any", "paused", &none, &none),
        ("any", "former", &none, &none),
        ("ada", "secret", &all, &all),
        ("bert", "secret", &home, &none),
        ("former", "secret", &none, &none),
        ("grafana", "secret", &[0xb2], &none),
    ];
    for (user, password, reads, writes) in expected {
        assert_eq!(
            rights(&target, user, password),
            [reads, writes],
            "{user} {password}"
        );
    }
    let mapped = target
        .node
        .client()
        .get("/query?db=farm&u=bert&p=secret&q=SELECT+v+FROM+m");
    assert_eq!(
        mapped.json()["results"][0]["series"][0]["values"][0][1],
        0xb1
    );
    for (number, name) in [(0xb1, "sensors"), (0xb2, "telegraf/week"), (0xb4, "theirs")] {
        let (_, bucket) = api(
            &target,
            "GET",
            &format!("buckets/{}", id(number)),
            "operator",
            "",
        );
        assert!(
            bucket.contains(&format!("\"name\": \"{name}\"")),
            "{bucket}"
        );
    }
}

#[test]
fn later_run_follows_influxdb_but_revives_no_token_and_tasks_wait_for_the_finish() {
    let (mut files, target) = (V2Files::new(), start_target());
    files.add_task(0xf1, "ours", HOME, BERT);
    files.add_task(0xf2, "old name", NEXT_DOOR, ADA);
    files.add_task(0xf3, "orphan", HOME, FORMER);
    files.save();
    let from = path_str(files.path()).to_string();
    migrate(&target, "run", &from, &[RENAME]).assert(0, "equal");
    let tasks = || {
        let (_, text) = api(&target, "GET", "tasks", "operator", "");
        let list: Value = serde_json::from_str(&text).unwrap();
        let tasks = list["tasks"].as_array().expect(&text).iter();
        let tasks =
            tasks.map(|task| json!([task["name"], task["status"], task["ownerID"] == id(BERT)]));
        tasks.collect::<Value>()
    };
    assert_eq!(tasks(), json!([]));
    let path = format!("authorizations/{}", id(0xd2));
    assert_eq!(api(&target, "DELETE", &path, "operator", "").0, 204);

    files.remove("authorizationsv1", 0xd3);
    for (number, name) in [(0xb2, "telegraf/year"), (0xb3, "telegraf/week")] {
        let bucket = json!({"name": name, "type": 0, "retentionPeriod": 0});
        files.put_record("bucketsv1", number, bucket);
    }
    files.save();
    migrate(&target, "finish", &from, &[]).assert(0, "was deleted and is not recreated");
    for token in ["home", "next-door"] {
        assert_eq!(api(&target, "GET", "buckets", token, "").0, 401, "{token}");
    }
    // The rights and the points have followed the ids.
    let query = "/query?db=telegraf&rp=year&u=grafana&p=secret&q=SELECT+v+FROM+m";
    let reply = target.node.client().get(query).json();
    assert_eq!(reply["results"][0]["series"][0]["values"][0][1], 0xb2);
    let expected = json!([
        ["ours", "active", true],
        ["old name", "inactive", false],
        ["orphan", "inactive", false]
    ]);
    assert_eq!(tasks(), expected);
}

#[test]
fn migrated_login_is_a_login_and_later_runs_undo_no_revocation() {
    let files = V2Files::new();
    let target = start_target();
    let from = path_str(files.path());
    // The login must belong to this user, although it has another id than InfluxDB's.
    let create = "/query?u=mover&p=x&q=CREATE+USER+ada+WITH+PASSWORD+'x'+WITH+ALL+PRIVILEGES";
    assert_eq!(send(&target, "POST", create, "", "").0, 200);
    migrate(&target, "run", from, &[RENAME]).assert(0, "equal");
    let reads = |user, password| rights(&target, user, password)[0].clone();
    let list: Value = serde_json::from_str(&logins(&target, "GET", "", &json!({})).1).unwrap();
    let listed = &list["authorizations"][0];
    assert_eq!([&listed["token"], &listed["user"]], ["grafana", "ada"]);
    assert_eq!(reads("grafana", "secret"), [0xb2]);

    // With two organizations, `bert` has rights on single buckets, but also one on the organization.
    let revoke = "/query?u=mover&p=x&q=REVOKE+READ+ON+sensors+FROM+bert";
    let (_, refusal) = send(&target, "POST", revoke, "", "");
    assert!(refusal.contains("DROP USER bert"), "{refusal}");

    let path = format!("/{}", id(0xc4));
    let set_status = |status| logins(&target, "PATCH", &path, &json!({ "status": status })).0;
    let password = json!({ "password": "another-one" });
    assert_eq!(
        logins(&target, "POST", &format!("{path}/password"), &password).0,
        204
    );
    assert_eq!(set_status("inactive"), 200);
    migrate(&target, "run", from, &[]).assert(0, "keeps the role or the status");
    assert!(reads("grafana", "another-one").is_empty());
    assert_eq!(set_status("active"), 200);
    assert!(reads("grafana", "secret").is_empty());
    assert_eq!(reads("grafana", "another-one"), [0xb2]);

    assert_eq!(logins(&target, "DELETE", &path, &json!({})).0, 204);
    migrate(&target, "finish", from, &[]).assert(0, "was dropped here");
    for password in ["secret", "another-one"] {
        assert!(reads("grafana", password).is_empty());
    }
}

#[test]
fn removed_role_stays_removed_and_a_user_that_may_be_a_login_gets_no_twin() {
    let mut files = V2Files::new();
    files.remove("bucketsv1", 0xb4);
    files.remove("authorizationsv1", 0xd3);
    // This user is stored just as earlier builds stored a login.
    files.put_record(
        "usersv1",
        0xc5,
        json!({"name": "panel", "status": "active"}),
    );
    files.put("userspasswordv1", &id(0xc5), HASH.as_bytes());
    let role = json!({"userID": id(0xc5), "userType": "member", "resourceType": "buckets", "resourceID": id(0xb1)});
    files.put_record("userresourcemappingsv1", 0xc5, role);
    files.save();
    let target = start_target();
    let from = path_str(files.path());
    migrate(&target, "run", from, &[]).assert(0, "equal");

    for (name, status) in [("panel", 422), ("bert", 201)] {
        let body = json!({"token": name, "permissions": [permission("read", "id", 0xb1)]});
        assert_eq!(logins(&target, "POST", "", &body).0, status, "{name}");
    }
    // The first request of `bert` also replaces its bcrypt hash.
    for (pair, status) in [("panel:secret", 401), ("bert:secret", 204)] {
        let body = r#"{"password": "my-own-choice"}"#;
        assert_eq!(
            api(&target, "PUT", "me/password", pair, body).0,
            status,
            "{pair}"
        );
    }
    let role = format!("orgs/{}/members/{}", id(HOME), id(BERT));
    assert_eq!(api(&target, "DELETE", &role, "operator", "").0, 204);
    migrate(&target, "finish", from, &[]).assert(0, "migration finished");
    assert_eq!(api(&target, "GET", "me", "bert:my-own-choice", "").0, 200);
    assert!(rights(&target, "bert", "my-own-choice")[0].is_empty());
    for (user, reads) in [("panel", [0xb1]), ("grafana", [0xb2])] {
        assert_eq!(rights(&target, user, "secret")[0], reads, "{user}");
    }
}

#[test]
fn token_for_the_only_organization_covers_new_buckets_unless_the_node_has_other_data() {
    let mut files = V2Files::new();
    files.remove("bucketsv1", 0xb4);
    files.remove("authorizationsv1", 0xd3);
    files.save();
    for has_other_data in [false, true] {
        let target = start_target();
        let create = || {
            let statement = "/query?u=mover&p=x&q=CREATE+DATABASE+other";
            target
                .node
                .client()
                .send("POST", statement, &[], "")
                .unwrap();
        };
        if has_other_data {
            create();
        }
        migrate(&target, "finish", path_str(files.path()), &[]).assert(0, "equal");
        create();
        let write = |bucket| {
            api(
                &target,
                "POST",
                &format!("write?bucket={bucket}"),
                "home",
                "m v=1",
            )
            .0
        };
        assert_eq!(write("sensors"), 204);
        assert_eq!(write("other") == 204, !has_other_data);
    }
}

#[test]
fn task_that_cannot_run_is_named_and_arrives_inactive() {
    let (mut files, target) = (V2Files::new(), start_target());
    files.add_task(0xf1, "fine", HOME, ADA);
    let faults = [
        ("noSuchFunction()", "noSuchFunction"),
        ("import \"slack\"", "import"),
    ];
    for (number, (code, _)) in (0xf2..).zip(faults) {
        let flux = format!("option task = {{name: \"t{number}\", every: 1h}}\n{code}");
        let task =
            json!({"name": format!("t{number}"), "flux": flux, "every": "1h", "ownerID": id(ADA)});
        files.put_record("tasksv1", number, task);
    }
    files.save();
    for step in ["plan", "finish"] {
        let output = migrate(&target, step, path_str(files.path()), &[RENAME]);
        output.assert(0, "cannot run here");
        let notes: Vec<&str> = output
            .text
            .lines()
            .filter(|line| line.contains("cannot run"))
            .collect();
        assert_eq!(notes.len(), 2, "{notes:?}");
        for ((note, (_, cause)), number) in notes.iter().zip(faults).zip(0xf2..) {
            assert!(
                note.contains(&format!("t{number}")) && note.contains(cause),
                "{note}"
            );
        }
        assert!(!output.text.contains("authentication is off"));
    }
    let (_, active) = api(&target, "GET", "tasks?status=active", "operator", "");
    assert_eq!(active.matches("\"latestCompleted\"").count(), 1, "{active}");
    let path = format!("tasks/{}", id(0xf2));
    assert_eq!(
        api(
            &target,
            "PATCH",
            &path,
            "operator",
            r#"{"status":"active"}"#
        )
        .0,
        400
    );
}

#[test]
fn rule_arrives_inactive_and_its_owner_gets_monitoring_but_no_secret_of_another_organization() {
    let mut files = V2Files::new();
    let target = start_target();
    let flux = "import \"influxdata/influxdb/monitor\"\nimport \"influxdata/influxdb/secrets\"\nimport \"slack\"\n\
        option task = {name: \"rule\", every: 1h}\n\
        chat = slack.endpoint(url: \"http://127.0.0.1:9/key\", token: secrets.get(key: \"own\"))\n\
        monitor.from(start: -1h) |> chat(mapFn: (r) => ({channel: \"\", text: \"\", color: \"good\"}))()";
    let rule =
        json!({"name": "rule", "type": "slack", "flux": flux, "every": "1h", "ownerID": id(BERT)});
    files.put_record("tasksv1", 0xf1, rule);
    for (organization, name, base64) in [
        (HOME, "own", "YQ=="),
        (HOME, "both", "YQ=="),
        (NEXT_DOOR, "both", "Yg=="),
    ] {
        files.put("secretsv1", &(id(organization) + name), base64.as_bytes());
    }
    files.save();

    for step in ["plan", "finish"] {
        let output = migrate(&target, step, path_str(files.path()), &[RENAME]);
        output.assert(0, "add http://127.0.0.1:9 to notifications.allowed_origins");
        output.assert(0, "secret \"both\" stays behind");
    }
    let (_, tasks) = api(&target, "GET", "tasks?status=inactive", "operator", "");
    assert!(tasks.contains("\"rule\""), "{tasks}");
    let secrets = format!("orgs/{}/secrets", id(HOME));
    let (_, names) = api(&target, "GET", &secrets, "operator", "");
    let names: Value = serde_json::from_str(&names).unwrap();
    assert_eq!(names["secrets"], json!(["own"]));

    // The base64 of `bert:secret`.
    let bert = [("authorization", "Basic YmVydDpzZWNyZXQ=")];
    let status = |path: &str| {
        target
            .node
            .client()
            .send("GET", path, &bert, ())
            .unwrap()
            .status
    };
    assert_eq!(status("/query?db=_monitoring&q=SHOW+MEASUREMENTS"), 200);
    assert_eq!(status(&format!("/api/v2/{secrets}")), 401);
}

#[test]
fn task_that_was_switched_off_gets_no_advice_to_activate_it() {
    let mut files = V2Files::new();
    let target = start_target();
    let sender = "import \"http\"\nfrom(bucket: \"sensors\") |> range(start: 0) |> map(fn: (r) => ({s: http.post(url: r.url)}))";
    let cases = [(sender, ADA), ("noSuchFunction()", ADA), (sender, FORMER)];
    for (number, (code, owner)) in (0xf1..).zip(cases) {
        let flux = format!("{code}\noption task = {{name: \"muted\", every: 1h}}");
        let task = json!({"name": "muted", "status": "inactive", "flux": flux, "every": "1h", "ownerID": id(owner)});
        files.put_record("tasksv1", number, task);
    }
    files.save();

    for step in ["plan", "finish"] {
        let output = migrate(&target, step, path_str(files.path()), &[RENAME]);
        output.assert(0, "\"muted\" was switched off in InfluxDB");
        assert!(!output.text.contains("activate"), "{}", output.text);
    }
}

#[test]
fn finish_notices_the_lock_of_a_running_server_and_then_requires_credentials() {
    let (files, target) = (V2Files::new(), TargetNode::start_in(Sandbox::new()));
    // The layout of InfluxDB's Helm chart.
    files.move_engine("");
    let step = |step, options: &[&str]| {
        target.migrate_with(step, path_str(files.path()), &[&[RENAME], options].concat())
    };
    let bolt = fs::File::open(files.path().join("influxd.bolt")).unwrap();
    bolt.lock().unwrap();
    step("plan", &[]).assert(0, "locked by a running InfluxDB");
    step("finish", &[]).assert(1, "belongs to a running server");
    step("finish", &["--force"]).assert(0, "now requires credentials");

    let reply = target.node.client().try_query("", "SHOW DATABASES");
    assert_eq!(reply.unwrap().status, 401);
}

#[test]
fn finish_is_refused_by_an_open_node_with_clients_until_its_owner_sets_the_key() {
    let files = V2Files::new();
    let finish = |target: &TargetNode| {
        target.migrate_with("finish", path_str(files.path()), &[RENAME, "--force"])
    };
    let target = TargetNode::start_in(Sandbox::new());
    target.node.client().run("CREATE DATABASE own");
    target.node.client().write("own", "m v=1 1");

    finish(&target).assert(1, "auth.enabled = false");
    assert_eq!(target.node.client().rows("", "SHOW DATABASES"), [["own"]]);

    let TargetNode { node, sandbox, .. } = target;
    node.stop();
    let target = TargetNode::start_in(sandbox.with("auth", "enabled", "false"));
    finish(&target).assert(0, "the tokens protect nothing");
    assert_eq!(
        target.node.client().rows("own", "SELECT v FROM m"),
        [[1, 1]]
    );
}

#[test]
fn plan_saves_dashboards_and_telegraf_configurations_and_counts_streams() {
    let (mut files, target) = (V2Files::new(), start_target());
    let script = r#"from(bucket: v.bucket) |> range(start: v.timeRangeStart)"#;
    for (number, organization) in [(0x11, HOME), (0x12, NEXT_DOOR)] {
        let cells = json!([{"id": id(1), "x": 0, "y": 0, "w": 6, "h": 4}]);
        files.put_record(
            "dashboardsv2",
            number,
            json!({"name": "../a b", "orgID": id(organization), "cells": cells}),
        );
        let view =
            json!({"name": "c", "properties": {"type": "xy", "queries": [{"text": script}]}});
        files.put(
            "dashboardcellviewsv1",
            &(id(number) + &id(1)),
            view.to_string().as_bytes(),
        );
        let arguments = json!({"type": "constant", "values": ["sensors"]});
        files.put_record(
            "variablesv1",
            number,
            json!({"name": "bucket", "orgID": id(organization), "arguments": arguments}),
        );
    }
    files.put_record(
        "telegrafv1",
        0x13,
        json!({"name": "shed", "config": "token = \"é\"\n"}),
    );
    files.put("replicationsv2", &id(HOME), &3_u64.to_be_bytes());
    files.put("replicationsv2", &id(NEXT_DOOR), &0_u64.to_be_bytes());
    files.save();
    let saved = TempDir::new().unwrap();
    let options = [RENAME, "--save-extras", path_str(saved.path())];
    let plan = migrate(&target, "plan", path_str(files.path()), &options);
    plan.assert(0, "3 replication streams");
    assert_eq!(
        plan.text.matches("uses the old name of the bucket").count(),
        1,
        "{}",
        plan.text
    );
    let dashboard = fs::read(
        saved
            .path()
            .join(format!("dashboards/a-b-{}.json", id(0x11))),
    );
    let dashboard: Value = serde_json::from_slice(&dashboard.unwrap()).unwrap();
    assert_eq!(
        dashboard["panels"][0]["targets"][0]["query"],
        script.replace("v.bucket", "\"${bucket}\"")
    );
    assert_eq!(
        dashboard["templating"]["list"][1]["current"]["value"],
        "sensors"
    );
    let config = saved
        .path()
        .join(format!("telegraf/shed-{}.conf", id(0x13)));
    assert_eq!(fs::read_to_string(&config).unwrap(), "token = \"é\"\n");
    assert_eq!(fs::metadata(&config).unwrap().mode() & 0o777, 0o600);
}

#[test]
fn run_advises_moving_the_clients_after_the_finish() {
    let files = V2Files::new();
    let output = migrate(
        &start_target(),
        "run",
        path_str(files.directory.path()),
        &[RENAME],
    );

    output.assert(0, "next, stop InfluxDB, finish");
    output.assert(0, "and only then move the clients");
}

#[test]
fn renamed_bucket_takes_the_place_of_its_old_copy() {
    let mut files = V2Files::new();
    let target = start_target();
    let from = path_str(files.path()).to_string();
    migrate(&target, "run", &from, &[RENAME]).assert(0, "equal");

    let bucket = json!({"name": "meters", "type": 0, "retentionPeriod": 0});
    files.put_record("bucketsv1", 0xb1, bucket);
    files.save();
    migrate(&target, "finish", &from, &[]).assert(0, "removes the copy in \"sensors\"");

    let (_, bucket) = api(
        &target,
        "GET",
        &format!("buckets/{}", id(0xb1)),
        "operator",
        "",
    );
    assert!(bucket.contains("meters"), "{bucket}");
}

#[test]
fn plan_that_the_node_refuses_says_so_and_describes_a_first_run() {
    let files = V2Files::new();
    let plan = start_target().migrate_with("plan", path_str(files.path()), &[RENAME]);
    plan.assert(0, "assumes a first run");
    plan.assert(0, "sensors");
}
