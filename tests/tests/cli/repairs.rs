//! An owner follows the messages of a node and of its commands. That must harm nothing that is still intact.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use process_tests::cluster::wipe;
use process_tests::node::find_files;
use process_tests::{Cluster, Node, Sandbox, advice, environment, tools, wait};

const RECOVER: [&str; 3] = ["recover", "--from", "files"];

fn node_with_points(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d WITH NAME raw");
    node.client().write("d", "m v=1 1");
    node.client().flush();
    node
}

fn count(node: &Node, database: &str) -> usize {
    node.client().rows(database, "SELECT v FROM m").len()
}

#[track_caller]
fn succeed(sandbox: &Sandbox, arguments: &[&str]) -> String {
    let (is_success, output) = sandbox.run_with_config(arguments);
    assert!(is_success, "{output}");
    output
}

#[track_caller]
fn assert_mentions(output: &str, words: &[&str]) {
    for word in words {
        assert!(output.contains(word), "{word}: {output}");
    }
}

#[test]
fn backup_and_export_in_the_data_directory_get_a_warning_and_survive_a_start() {
    let sandbox = Sandbox::new();
    let node = node_with_points(&sandbox);
    for command in [
        &["backup", "--to", "data/backups"][..],
        &["export", "--db", "d", "--parquet", "--to", "data/export"],
        &["export", "--db", "d", "--out", "data/d.lp"],
    ] {
        let output = succeed(&sandbox, &[command, &["--url", node.url()]].concat());
        assert_mentions(&output, &["a directory of the node"]);
    }
    let output = succeed(&sandbox, &["backup", "--to", "data-2", "--url", node.url()]);
    assert!(!output.contains("warning"), "{output}");

    node.stop();
    let files = sandbox.data_files(".parquet");
    sandbox.start().stop();
    assert_eq!(sandbox.data_files(".parquet"), files);
    assert_eq!(
        sandbox.log().matches("not the node's data files").count(),
        1
    );
    tools::run(&mut sandbox.command(&["backup", "verify", "data/backups"]));
}

#[test]
fn health_of_a_node_with_a_missing_file_advises_a_rebuild_that_keeps_its_schema() {
    let sandbox = Sandbox::new();
    let node = node_with_points(&sandbox);
    let client = node.client();
    client.run("CREATE USER u WITH PASSWORD 'p'");
    client.run("CREATE RETENTION POLICY hourly ON d DURATION 9d REPLICATION 1");
    client.run(
        "CREATE CONTINUOUS QUERY q ON d BEGIN SELECT mean(v) INTO n FROM m GROUP BY time(1h) END",
    );
    let _checked_below = client.query("d", "ALTER MEASUREMENT m RENAME TO renamed");
    let task = r#"{"flux": "option task = {name: \"copy\", every: 1h} from(bucket: \"d\") |> range(start: -1h)"}"#;
    assert_eq!(
        client
            .send("POST", "/api/v2/tasks", &[], task)
            .unwrap()
            .status,
        201
    );
    let describe = |node: &Node| {
        let queries =
            "SHOW USERS; SHOW RETENTION POLICIES; SHOW CONTINUOUS QUERIES; SELECT v FROM renamed";
        node.client().query("d", queries)
    };
    let before = describe(&node);
    // A clean stop would leave no entries in the WAL.
    node.kill();

    let (is_success, output) = sandbox.run_with_config(&RECOVER);
    assert!(
        !is_success && output.contains("nothing to rebuild"),
        "{output}"
    );
    let file = sandbox.data_files(".parquet").remove(0);
    fs::remove_file(&file).unwrap();
    let node = sandbox.start_unready();
    let health = wait::eventually(|| {
        let health = node.client().get("/health").text();
        assert_mentions(&health, &["recover --from files"]);
        health
    });
    assert!(!health.contains("remove it"), "{health}");
    node.stop();

    let (is_success, output) = sandbox.run_with_config(&RECOVER);
    assert!(!is_success && output.contains("--force"), "{output}");
    let name = file.file_name().unwrap().to_str().unwrap();
    assert_mentions(
        &succeed(&sandbox, &[&RECOVER[..], &["--force"]].concat()),
        &["given up", name, "may have returned"],
    );
    let node = sandbox.start();
    assert_eq!(describe(&node), before);
    assert_mentions(&node.client().get("/api/v2/tasks").text(), &["copy"]);
}

#[test]
fn advice_for_a_lost_data_directory_of_a_single_node_says_its_cost_and_keeps_the_wal() {
    let sandbox = Sandbox::new();
    node_with_points(&sandbox).stop();
    let node = sandbox.start();
    node.client().write("d", "m v=2 2");
    node.kill();
    wipe(sandbox.path(), &["data"]);

    let refusal = sandbox.run_until_exit().output;
    assert_mentions(&refusal, &["mounted?", "gives up all their points"]);
    assert!(!refusal.contains("--from s3"), "{refusal}");
    advice::follow(&refusal, "hyperbytedb recover");

    assert_eq!(count(&sandbox.start(), "d"), 1);
}

#[test]
fn advice_for_a_lost_data_directory_of_a_member_leads_to_its_peers() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_for_count("SELECT count(v) FROM m", 1);
    let member = &mut cluster.nodes[2];
    member.client().flush();
    member.kill();
    wipe(member.sandbox.path(), &["data"]);

    let refusal = member.sandbox.run_until_exit().output;
    assert_mentions(&refusal, &["mounted?", "copies its peers", "undelivered"]);
    assert!(!refusal.contains("recover --from"), "{refusal}");
    wipe(member.sandbox.path(), &["data", "wal", "meta"]);
    member.start();

    cluster.wait_for_count("SELECT count(v) FROM m", 1);
}

#[test]
fn new_installation_beside_old_files_passes_health_and_its_advice_takes_them_in() {
    let old = Sandbox::new();
    node_with_points(&old).stop();
    let sandbox = Sandbox::new();
    sandbox.start().stop();
    fs::rename(old.data_dir().join("d"), sandbox.data_dir().join("d")).unwrap();

    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE d WITH DURATION 9d NAME raw");
    let health = node.client().get("/health");
    assert_eq!(health.status, 200);
    assert_mentions(
        &health.text(),
        &["1 orphan", "recover --from files", "*.parquet.kept"],
    );
    assert_mentions(
        &succeed(&sandbox, &["inspect", "orphans"]),
        &["kept orphan: d/raw/m/"],
    );
    node.stop();

    let statement = "ALTER RETENTION POLICY raw ON d DURATION 9d";
    assert_mentions(
        &succeed(&sandbox, &RECOVER),
        &["orphans of d.raw.m", statement, "exports need a decision"],
    );
    let node = sandbox.start();
    assert_eq!(count(&node, "d"), 1);
    assert!(!node.client().get("/health").text().contains("orphan"));
    node.client().run(statement);
    assert_eq!(count(&node, "d"), 0);
}

#[test]
fn folder_that_the_node_may_not_read_stops_a_start_only_if_it_has_files_of_the_catalog() {
    let sandbox = Sandbox::new();
    node_with_points(&sandbox).stop();
    let set_mode = |name: &str, mode| {
        fs::set_permissions(
            sandbox.data_dir().join(name),
            fs::Permissions::from_mode(mode),
        )
        .unwrap();
    };

    fs::create_dir(sandbox.data_dir().join("backups")).unwrap();
    set_mode("backups", 0o000);
    let node = sandbox.start();
    assert_eq!(count(&node, "d"), 1);
    node.stop();
    set_mode("backups", 0o700);

    set_mode("d/raw", 0o000);
    for output in [
        sandbox.run_until_exit().output,
        sandbox.run_with_config(&RECOVER).1,
    ] {
        assert_mentions(&output, &["d/raw: Permission denied"]);
    }
    set_mode("d/raw", 0o700);
}

#[test]
fn rebuild_without_a_catalog_names_all_that_is_lost_and_each_default_policy() {
    let sandbox = Sandbox::new();
    node_with_points(&sandbox).stop();
    wipe(sandbox.path(), &["meta"]);

    let lost = [
        "users",
        "tokens",
        "tasks",
        "continuous queries",
        "renames",
        "default",
    ];
    let output = succeed(&sandbox, &RECOVER);
    assert_mentions(&output, &lost);
    assert_mentions(
        &output,
        &["the default policy of d is now raw", "no administrator"],
    );
    let help = tools::run(&mut sandbox.command(&["recover", "--help"]));
    assert_mentions(
        &help.split_whitespace().collect::<Vec<_>>().join(" "),
        &lost,
    );
}

#[test]
fn restored_files_are_copies_unless_there_is_no_room_and_damaged_files_stay() {
    let mut sandbox = Sandbox::new();
    let node = node_with_points(&sandbox);
    succeed(
        &sandbox,
        &["backup", "--to", "backups", "--url", node.url()],
    );
    node.stop();
    let damaged = sandbox.data_files(".parquet")[0].with_extension("parquet.damaged");
    fs::write(&damaged, "the only copy").unwrap();

    let restore = ["restore", "--from", "backups", "--force"];
    let backed_up = find_files(&sandbox.path().join("backups"), ".parquet").remove(0);
    let link_count = |path: &Path| fs::metadata(path).unwrap().nlink();
    assert!(!succeed(&sandbox, &restore).contains("linked"));
    assert_eq!(link_count(&backed_up), 1);
    assert!(damaged.exists());

    sandbox.set("storage", "disk_min_free_mb", "1000000000");
    assert_mentions(&succeed(&sandbox, &restore), &["warning", "linked"]);
    assert_eq!(link_count(&backed_up), 2);
}

#[test]
fn backup_of_one_database_replaces_only_a_node_that_has_nothing_else() {
    for (other, lost) in [
        ("CREATE DATABASE other", &[][..]),
        ("CREATE DATABASE other", &["meta"]),
        ("CREATE USER u WITH PASSWORD 'p'", &[]),
    ] {
        let sandbox = Sandbox::new();
        let node = node_with_points(&sandbox);
        let backup = [
            "backup",
            "--to",
            "backups",
            "--db",
            "d",
            "--url",
            node.url(),
        ];
        let output = succeed(&sandbox, &backup);
        let name = output.split(':').next().unwrap();
        let restore = [
            "restore",
            "--from",
            "backups",
            "--manifest",
            name,
            "--force",
        ];
        node.stop();
        succeed(&sandbox, &restore);

        let node = sandbox.start();
        node.client().run(other);
        let _only_if_it_exists = node.client().try_write("other", "m v=1 1");
        node.stop();
        wipe(sandbox.path(), lost);
        if !lost.is_empty() {
            assert_mentions(&sandbox.run_until_exit().output, &["no catalog"]);
        }
        let files = sandbox.data_files(".parquet");
        let (is_success, output) = sandbox.run_with_config(&restore);
        assert!(!is_success && output.contains("--database d"), "{output}");
        assert_eq!(sandbox.data_files(".parquet"), files);

        wipe(sandbox.path(), &["data", "meta", "wal"]);
        succeed(&sandbox, &restore[..5]);
        assert_eq!(count(&sandbox.start(), "d"), 1);
    }
}

fn copy_back(directory: &Path, kept: &str) {
    tools::run(
        environment::command("cp")
            .args(["-a", kept, "."])
            .current_dir(directory),
    );
}

#[test]
fn restore_after_the_loss_of_the_catalog_keeps_newer_files_and_says_how_to_take_them_in() {
    let sandbox = Sandbox::new();
    let node = node_with_points(&sandbox);
    node.client().run("CREATE USER u WITH PASSWORD 'p'");
    succeed(
        &sandbox,
        &["backup", "--to", "backups", "--url", node.url()],
    );
    node.client().write("d", "m v=2 1700000000000000000");
    node.client().flush();
    node.client().write("d", "m v=3 3");
    node.kill();
    wipe(sandbox.path(), &["meta"]);
    assert_mentions(&sandbox.run_until_exit().output, &["no catalog"]);

    let restore = ["restore", "--from", "backups", "--force"];
    let (is_restored, refusal) = sandbox.run_with_config(&restore[..3]);
    assert!(!is_restored);
    assert_mentions(&refusal, &["1 file (", "recover --from files"]);
    assert_mentions(&succeed(&sandbox, &restore), &["kept: 1 file ("]);

    copy_back(&sandbox.data_dir(), ".replaced-1/files/.");
    copy_back(&sandbox.wal_dir(), ".replaced-1/.");
    succeed(&sandbox, &RECOVER);
    let node = sandbox.start();
    assert_eq!(count(&node, "d"), 3);
    assert_eq!(node.client().rows("d", "SHOW USERS").len(), 1);
}

#[test]
fn wal_that_outlives_its_catalog_survives_a_restore_and_brings_back_newer_policies() {
    let sandbox = Sandbox::new();
    let node = node_with_points(&sandbox);
    let client = node.client();
    client.run("CREATE DATABASE dropped; CREATE DATABASE lengthened WITH DURATION 1d");
    client.write("dropped", "m v=1 1");
    client.run("DROP DATABASE dropped");
    succeed(
        &sandbox,
        &["backup", "--to", "backups", "--url", node.url()],
    );

    client.run("CREATE DATABASE newer; ALTER RETENTION POLICY autogen ON lengthened DURATION INF");
    for database in ["d", "newer", "lengthened"] {
        client.write(database, "m v=2 2");
    }
    node.kill();
    wipe(sandbox.path(), &["meta"]);

    let restore = ["restore", "--from", "backups", "--force"];
    let (_, refusal) = sandbox.run_with_config(&restore[..3]);
    assert_mentions(&refusal, &["recover --from files"]);
    succeed(&sandbox, &restore);
    copy_back(&sandbox.wal_dir(), ".replaced-1/.");
    succeed(&sandbox, &RECOVER);

    let node = sandbox.start();
    let counts = ["d", "newer", "lengthened"].map(|database| count(&node, database));
    assert_eq!(counts, [2, 1, 1]);
    assert_mentions(
        &node.client().query_error("dropped", "SELECT v FROM m"),
        &["database not found"],
    );
}

#[test]
fn restore_keeps_a_wal_that_the_replaced_catalog_does_not_name() {
    let sandbox = Sandbox::new();
    let node = node_with_points(&sandbox);
    succeed(
        &sandbox,
        &["backup", "--to", "backups", "--url", node.url()],
    );
    node.client().write("d", "m v=2 2");
    node.kill();

    let unmounted = sandbox.path().join("unmounted");
    fs::rename(sandbox.wal_dir(), &unmounted).unwrap();
    sandbox.start().stop();
    fs::remove_dir_all(sandbox.wal_dir()).unwrap();
    fs::rename(&unmounted, sandbox.wal_dir()).unwrap();

    succeed(&sandbox, &["restore", "--from", "backups", "--force"]);
    copy_back(&sandbox.wal_dir(), ".replaced-1/.");
    succeed(&sandbox, &RECOVER);
    assert_eq!(count(&sandbox.start(), "d"), 2);
}

#[test]
fn repeated_rebuild_is_refused_and_revives_no_dropped_database() {
    let sandbox = Sandbox::new();
    let node = node_with_points(&sandbox);
    node.client().run("CREATE DATABASE dropped");
    node.client().write("dropped", "m v=1 1");
    node.client().run("DROP DATABASE dropped");
    node.kill();
    fs::write(sandbox.wal_dir().join("CURRENT"), "corrupt").unwrap();

    succeed(&sandbox, &RECOVER);
    let (is_success, output) = sandbox.run_with_config(&RECOVER);

    assert!(!is_success, "{output}");
    let error = sandbox
        .start()
        .client()
        .query_error("dropped", "SELECT v FROM m");
    assert_mentions(&error, &["database not found"]);
}

#[test]
fn gauges_of_the_alerts_show_a_missing_file_and_a_corrupt_wal_until_they_are_mended() {
    let sandbox = Sandbox::new();
    node_with_points(&sandbox).stop();
    let file = sandbox.data_files(".parquet").remove(0);
    let contents = fs::read(&file).unwrap();
    fs::remove_file(&file).unwrap();
    let wal_copy = sandbox.wal_dir().join("000004.log.damaged");
    fs::write(&wal_copy, "").unwrap();

    // The counter of corrupt files does not outlast a restart.
    sandbox.start().kill();
    let node = sandbox.start();
    assert_mentions(
        &node.client().get("/metrics").text(),
        &[
            "\nhyperbytedb_files_damaged 1",
            "\nhyperbytedb_wal_corrupt 1",
        ],
    );

    fs::write(file, contents).unwrap();
    fs::remove_file(wal_copy).unwrap();
    assert_eq!(node.client().get("/health").status, 200);
    assert_mentions(
        &node.client().get("/metrics").text(),
        &[
            "\nhyperbytedb_files_damaged 0",
            "\nhyperbytedb_wal_corrupt 0",
        ],
    );
}

#[test]
fn node_without_its_wal_fails_its_health_check_until_the_named_file_is_removed() {
    let sandbox = Sandbox::new().with("flush", "interval_secs", "3600");
    let node = node_with_points(&sandbox);
    node.client().write("d", "m v=2 2");
    node.kill();
    wipe(sandbox.path(), &["wal"]);

    let node = sandbox.start();
    let health = node.client().get("/health");
    assert_eq!(health.status, 503);
    assert_eq!(count(&node, "d"), 1);
    let metrics = node.client().get("/metrics").text();
    assert_mentions(&metrics, &["\nhyperbytedb_wal_corrupt 1"]);

    let message = health.json()["message"].as_str().unwrap().to_string();
    let (_, file) = message.split_once("and remove ").unwrap();
    fs::remove_file(file).unwrap();
    assert_eq!(node.client().get("/health").status, 200);
}
