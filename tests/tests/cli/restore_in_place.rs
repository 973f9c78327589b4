//! `restore --force` over an intact node, with a backup of that same node.

use process_tests::client::url_encode;
use process_tests::disk::SmallDisk;
use process_tests::mirror::MirrorObjects;
use process_tests::node::find_files;
use process_tests::{
    Client, DiskSnapshot, Node, S3Service, Sandbox, advice, tests_path, tools, wait,
};
use serde_json::{Value, json};

const RESTORE: [&str; 4] = ["restore", "--from", "backups", "--force"];
const KEEPS: &str = "the node keeps its users";
const TAKES: &str = "the node now has the backup's users";

fn back_up(sandbox: &Sandbox, node: &Node) {
    let mut backup = sandbox.command(&["backup", "--to", "backups", "--url", node.url()]);
    tools::run(
        backup
            .args(["--user", "root"])
            .env("HYPERBYTEDB_PASSWORD", "old"),
    );
}

fn restore(sandbox: &Sandbox) -> String {
    let (has_succeeded, output) = sandbox.run_with_config(&RESTORE);
    assert!(has_succeeded, "{output}");
    output
}

/// Returns true if a statement succeeds with a token, or with `user:password`.
fn succeeds(client: &Client, login: &str, statement: &str) -> bool {
    let target = format!("/query?db=d&q={}", url_encode(statement));
    let headers = [("Authorization", &*format!("Token {login}"))];
    let reply = client.send("POST", &target, &headers, ()).unwrap();
    reply.status == 200 && !reply.text().contains("\"error\"")
}

fn call(client: &Client, login: &str, method: &str, path: &str, body: &Value) -> Value {
    let headers = [("Authorization", &*format!("Token {login}"))];
    let target = format!("/api/v2/{path}");
    let reply = client
        .send(method, &target, &headers, &*body.to_string())
        .unwrap();
    assert!(reply.status < 300, "{}", reply.text());
    serde_json::from_slice(&reply.body).unwrap_or_default()
}

/// Returns the id and the secret of a token that reads all buckets.
fn create_token(client: &Client) -> [String; 2] {
    let body = json!({ "permissions": [{ "action": "read", "resource": { "type": "buckets" } }] });
    let token = call(client, "root:old", "POST", "authorizations", &body);
    ["id", "token"].map(|name| token[name].as_str().unwrap().to_string())
}

/// A stopped node with the users `root` and `gone`, and a point, of which its backup has all. Afterwards, it has lost that
/// user, and got a second point.
fn node_with_later_changes() -> Sandbox {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE USER root WITH PASSWORD 'old' WITH ALL PRIVILEGES");
    client.run("CREATE USER gone WITH PASSWORD 'pw'; GRANT READ ON d TO root");
    client.write("d", "m v=1 1");
    back_up(&sandbox, &node);

    client.run("DROP USER gone; REVOKE READ ON d FROM root");
    client.write("d", "m v=2 2");
    node.stop();
    sandbox
}

#[test]
fn node_keeps_its_credentials_until_the_advised_command_takes_those_of_the_backup() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE USER root WITH PASSWORD 'old' WITH ALL PRIVILEGES");
    let run = |login, statements| assert!(succeeds(client, login, statements), "{statements}");
    run(
        "root:old",
        "CREATE DATABASE d; CREATE USER gone WITH PASSWORD 'pw' WITH ALL PRIVILEGES",
    );
    run(
        "gone:pw",
        "CREATE CONTINUOUS QUERY c ON d BEGIN SELECT sum(v) INTO n FROM m GROUP BY time(1d) END",
    );
    let script =
        "option task = {name: \"nightly\", every: 1d}\nfrom(bucket: \"d\") |> range(start: -1d)";
    call(
        client,
        "gone:pw",
        "POST",
        "tasks",
        &json!({ "flux": script }),
    );
    let [revoked_id, revoked] = create_token(client);
    back_up(&sandbox, &node);

    let [_, newer] = create_token(client);
    call(
        client,
        "root:old",
        "DELETE",
        &format!("authorizations/{revoked_id}"),
        &json!({}),
    );
    run("root:old", "DROP USER gone; SET PASSWORD FOR root = 'new'");
    node.stop();
    let accepted = || {
        let node = sandbox.start();
        let logins = ["root:old", "gone:pw", &revoked, "root:new", &newer];
        let accepted = logins.map(|login| succeeds(node.client(), login, "SELECT v FROM m"));
        node.stop();
        accepted
    };

    let output = restore(&sandbox);
    for text in [
        KEEPS,
        "disk was reverted to a snapshot",
        "user \"gone\" is only in the backup",
        "user \"root\" has different passwords",
        &format!("token {revoked_id} \"\" is only in the backup"),
        "continuous query c on d has lost its user",
        "\"nightly\" has lost its user",
    ] {
        assert!(output.contains(text), "{text}: {output}");
    }
    assert_eq!(accepted(), [false, false, false, true, true]);

    advice::follow(&output, "hyperbytedb restore --from");
    assert_eq!(accepted(), [true, true, true, false, false]);
}

#[test]
fn grants_follow_a_rename_and_come_from_the_backup_only_for_a_dropped_database() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE USER root WITH PASSWORD 'old' WITH ALL PRIVILEGES; CREATE USER u WITH PASSWORD 'pw'");
    for name in ["dropped", "recreated", "reduced", "renamed"] {
        client.run(&format!("CREATE DATABASE {name}; GRANT ALL ON {name} TO u"));
    }
    back_up(&sandbox, &node);
    client.run(
        "DROP DATABASE dropped; DROP DATABASE recreated; CREATE DATABASE recreated; GRANT READ ON reduced TO u; \
         ALTER DATABASE renamed RENAME TO other; GRANT WRITE ON other TO u; CREATE DATABASE newer; GRANT ALL ON newer TO u; \
         CREATE USER later WITH PASSWORD 'pw'; GRANT WRITE ON recreated TO later",
    );
    let resource = json!({ "type": "buckets", "name": "recreated/autogen" });
    let body = json!({ "permissions": [{ "action": "write", "resource": resource }] });
    call(client, "root:old", "POST", "authorizations", &body);
    node.stop();

    let output = restore(&sandbox);

    let node = sandbox.start();
    assert_eq!(
        node.client().rows("", "SHOW GRANTS FOR u"),
        [
            ["dropped", "ALL PRIVILEGES"],
            ["recreated", "ALL PRIVILEGES"],
            ["reduced", "READ"],
            ["renamed", "WRITE"]
        ]
    );
    assert!(output.contains("bucket that the backup lacks"), "{output}");
    assert_eq!(output.matches("`GRANT").count(), 1, "{output}");
    node.client().run(advice::find(&output, "GRANT"));
    assert_eq!(
        node.client().rows("", "SHOW GRANTS FOR later"),
        [["recreated", "WRITE"]]
    );
}

#[test]
fn advised_commands_bring_the_newer_points_back_and_then_free_their_space() {
    let sandbox = node_with_later_changes();

    let output = restore(&sandbox);

    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SELECT v FROM m"), [[1, 1]]);
    let merge = advice::find(&output, "hyperbytedb restore --merge");
    let with_apply = format!("`{merge} --apply --url {}`", node.url());
    advice::follow(&with_apply, "hyperbytedb");
    advice::follow(&output, "rm -r");
    assert_eq!(node.client().rows("d", "SELECT v FROM m"), [[1, 1], [2, 2]]);
    for name in ["data", "wal", "meta"] {
        assert!(!sandbox.path().join(name).join(".replaced-1").exists());
    }
}

#[test]
fn full_disk_costs_the_replaced_files_but_not_the_credentials() {
    let sandbox = node_with_later_changes().with("storage", "disk_min_free_mb", "1000000000");

    let output = restore(&sandbox);

    assert!(output.contains("too full to keep"), "{output}");
    assert!(output.contains(KEEPS), "{output}");
    assert_eq!(find_files(&sandbox.data_dir(), ".parquet").len(), 1);
}

#[test]
fn backup_of_another_node_brings_its_own_users() {
    let other = node_with_later_changes();
    let sandbox = node_with_later_changes();
    let backups = other.path().join("backups").display().to_string();

    let (has_succeeded, output) =
        sandbox.run_with_config(&["restore", "--force", "--from", &backups]);

    assert!(has_succeeded && !output.contains(KEEPS), "{output}");
    assert!(output.contains(TAKES), "{output}");
    assert_eq!(sandbox.start().client().rows("", "SHOW USERS").len(), 2);
}

#[test]
fn restore_that_is_repeated_after_a_failure_still_keeps_the_credentials() {
    let sandbox = node_with_later_changes();
    let backed_up = find_files(&sandbox.path().join("backups"), ".parquet").remove(0);
    let name = backed_up.file_name().unwrap();
    let restored = sandbox.data_dir().join("d/autogen/m/1970-01-01").join(name);

    // The command opens the file at this path only after it has replaced the catalog.
    let strace = tools::find_program("strace", "strace");
    let fault = ["-f", "-o", "trace", "-e", "inject=openat:error=EIO", "-P"];
    let restore_command = sandbox.command(&RESTORE);
    let failed = sandbox
        .command_for(&strace, &fault)
        .arg(&restored)
        .arg(restore_command.get_program())
        .args(RESTORE)
        .arg("--config")
        .arg(sandbox.write_config())
        .output()
        .unwrap();
    assert!(!failed.status.success());
    assert!(sandbox.path().join("meta/.replaced-1").exists());

    restore(&sandbox);

    let node = sandbox.start();
    assert_eq!(node.client().rows("", "SHOW USERS").len(), 1);
    assert_eq!(
        node.client().rows("", "SHOW GRANTS FOR root"),
        [["d", "NO PRIVILEGES"]]
    );
}

#[test]
fn restore_that_is_killed_lets_no_node_start_and_keeps_the_credentials_when_repeated() {
    let mut sandbox = node_with_later_changes();
    let snapshot = DiskSnapshot::take(&sandbox);
    let source = tests_path("tests/cli/killed_recover/fatal_rename.c");
    let library = tools::compile_library(&source, sandbox.path());
    let launcher = sandbox.launcher.clone();

    // The last case has a full disk, so the old catalog is deleted.
    for (pattern, number, min_free_mb) in [
        ("*>*/meta/.replaced-*", 3, "0"),
        ("*/.restoring/d>*", 1, "0"),
        ("*/.restoring/d>*", 1, "1000000000"),
    ] {
        snapshot.apply_to(&sandbox);
        sandbox.set("storage", "disk_min_free_mb", min_free_mb);
        sandbox.launcher.extend([
            "env".to_string(),
            format!("LD_PRELOAD={}", library.display()),
            format!("FATAL_RENAME={pattern}"),
            format!("FATAL_NUMBER={number}"),
        ]);
        assert!(!sandbox.run_with_config(&RESTORE).0, "{pattern}");
        sandbox.launcher.clone_from(&launcher);
        sandbox.set("storage", "disk_min_free_mb", "0");

        let refusal = sandbox.run_until_exit().output;
        assert!(refusal.contains("a restore was interrupted"), "{refusal}");
        // The repeated restore would undo what these change.
        for command in [
            &["reset-password", "root"][..],
            &["recover", "--from", "files", "--force"],
        ] {
            let (succeeded, refusal) = sandbox.run_with_config(command);
            assert!(
                !succeeded && refusal.contains("a restore was interrupted"),
                "{refusal}"
            );
        }
        let output = restore(&sandbox);

        let node = sandbox.start();
        assert_eq!(node.client().rows("", "SHOW USERS").len(), 1, "{output}");
        assert_eq!(node.client().rows("d", "SELECT v FROM m"), [[1, 1]]);
        node.kill();
    }
}

#[test]
fn unchanged_node_is_told_that_it_keeps_its_users_and_is_advised_no_merge() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE d; CREATE USER root WITH PASSWORD 'old' WITH ALL PRIVILEGES");
    node.client().write("d", "m v=1 1");
    back_up(&sandbox, &node);
    node.stop();

    let output = restore(&sandbox);

    assert!(output.contains(KEEPS), "{output}");
    assert!(!output.contains("--merge"), "{output}");
    for name in ["data", "wal"] {
        assert!(!sandbox.path().join(name).join(".replaced-1").exists());
    }
}

#[test]
fn newer_files_that_are_only_in_the_s3_bucket_are_counted_as_not_kept() {
    let service = S3Service::s3s();
    let mut sandbox = Sandbox::new().with("storage.s3", "cache_max_mb", "0");
    MirrorObjects::configure(&service, &mut sandbox);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "older v=1 1");
    back_up(&sandbox, &node);
    node.client().write("d", "newer v=1 1");
    node.client().flush();
    wait::until_true("both files are evicted", || {
        sandbox.data_files(".parquet.away").len() == 2 && sandbox.data_files(".parquet").is_empty()
    });
    node.kill();

    let output = restore(&sandbox);

    let report = output.find("only in the S3 bucket, and not kept here: 1 file ");
    assert!(report.is_some(), "{output}");
    assert!(!output[..report.unwrap()].contains("kept:"), "{output}");
}

#[test]
fn full_disk_of_the_wal_costs_the_wal_but_not_the_data_files_on_another_disk_as_root() {
    let sandbox = node_with_later_changes();
    let old_wal = sandbox.path().join("old-wal");
    std::fs::rename(sandbox.wal_dir(), &old_wal).unwrap();
    let disk = SmallDisk::mount(&sandbox.wal_dir(), 8);
    let mut copy = sandbox.command_for("cp".as_ref(), &["-a", "--sparse=always", "old-wal/."]);
    tools::run(copy.arg(sandbox.wal_dir()));
    disk.fill();

    let output = restore(&sandbox);

    let warning = format!(
        "too full to keep the replaced files in {},",
        sandbox.wal_dir().display()
    );
    assert!(output.contains(&warning), "{output}");
    assert!(output.contains("kept: 1 file"), "{output}");
    assert!(find_files(&sandbox.wal_dir(), "CURRENT").is_empty());
}
