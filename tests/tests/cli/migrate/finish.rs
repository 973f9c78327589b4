//! Runs and `migrate finish` compare everything afresh, whatever earlier steps have reported.

use std::fs;
use std::path::Path;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::{Client, Cluster, InfluxDb, Sandbox, binary, environment, tools, wait};
use serde_json::{Value, json};

use super::{CommandOutput, START_NS, TargetNode, path_str};

/// An InfluxDB with two databases of one point each, a continuous query and a user.
pub(super) fn small_influxdb() -> InfluxDb {
    let influxdb = InfluxDb::start_with(&[("INFLUXDB_SUBSCRIBER_ENABLED", "true")]);
    let client = influxdb.client();
    for database in ["d", "e"] {
        client.run(&format!("CREATE DATABASE {database}"));
        client.write(database, &format!("m v=1 {START_NS}"));
    }
    client.run(
        "CREATE CONTINUOUS QUERY c ON d BEGIN SELECT sum(v) INTO o FROM m GROUP BY time(1h) END",
    );
    client.run("CREATE USER anna WITH PASSWORD 'x'; GRANT READ ON d TO anna");
    influxdb
}

/// The first column of a statement's result.
pub(super) fn names(client: &Client, statement: &str) -> Value {
    let rows = client.rows("", statement);
    rows.iter().map(|row| row[0].clone()).collect()
}

pub(super) fn point_count(client: &Client, database: &str) -> usize {
    client.rows(database, "SELECT v FROM m").len()
}

/// Makes a directory look as if InfluxDB had been idle for a minute.
pub(super) fn backdate(directory: &Path) {
    let touch = ["-exec", "touch", "-d", "1 minute ago", "{}", "+"];
    tools::run(environment::command("find").arg(directory).args(touch));
}

#[test]
fn finish_alone_migrates_a_stopped_influxdb() {
    let files = small_influxdb().stop();
    let target = TargetNode::start();
    target.migrate("finish", "").assert(1, "with --from");
    target
        .migrate("finish", path_str(files.path()))
        .assert(0, "migration finished");
    let client = target.node.client();
    assert_eq!([point_count(client, "d"), point_count(client, "e")], [1, 1]);
    assert_eq!(names(client, "SHOW CONTINUOUS QUERIES"), json!(["c"]));
    assert_eq!(names(client, "SHOW GRANTS FOR anna"), json!(["d"]));
    target
        .migrate("finish", "")
        .assert(0, "nothing was compared");
    target
        .migrate("finish", path_str(files.path()))
        .assert(1, "is finished");
}

#[test]
fn finish_without_a_source_neither_trusts_the_backup_of_a_live_move_nor_closes_on_a_typo() {
    let influxdb = small_influxdb();
    let (target, backup) = (TargetNode::start(), tempfile::tempdir().unwrap());
    let (from, to) = (influxdb.client().url(), target.node.url());
    tools::run(&mut (target.sandbox).command(&["shadow", "subscribe", "--from", from, "--to", to]));
    influxdb.back_up(backup.path(), None);
    target
        .migrate("run", path_str(backup.path()))
        .assert(0, "equal");
    target.migrate("finish", "").assert(1, "read the backup");
    target
        .migrate_with("finish", "", &["--db=typo", "--force"])
        .assert(1, "typo");
    let files = influxdb.stop();
    target
        .migrate_with("finish", path_str(files.path()), &["--skip=cqs"])
        .assert(0, "are never created");
    target
        .migrate_with("finish", "", &["--db=e"])
        .assert(1, "no migration is open");
}

#[test]
fn finish_includes_what_only_earlier_runs_covered() {
    let influxdb = small_influxdb();
    let (target, backup) = (TargetNode::start(), tempfile::tempdir().unwrap());
    influxdb.back_up(backup.path(), None);
    target
        .migrate("run", path_str(backup.path()))
        .assert(0, "equal");
    let old = influxdb.client();
    old.write("e", "m v=2 2");
    old.run("GRANT READ ON e TO anna; DROP CONTINUOUS QUERY c ON d");
    old.run(
        "CREATE CONTINUOUS QUERY c2 ON d BEGIN SELECT max(v) INTO o FROM m GROUP BY time(1h) END",
    );
    let files = influxdb.stop();
    let narrow = ["--db", "d", "--skip", "users,cqs"];
    target
        .migrate_with("run", path_str(files.path()), &narrow)
        .assert(0, "equal");
    target
        .migrate("finish", "")
        .assert(0, "all of \"e\" is included");
    let client = target.node.client();
    assert_eq!(point_count(client, "e"), 2);
    assert_eq!(names(client, "SHOW CONTINUOUS QUERIES"), json!(["c2"]));
    assert_eq!(names(client, "SHOW GRANTS FOR anna"), json!(["d", "e"]));
}

#[test]
fn finish_leaves_out_what_no_run_selected_also_when_run_as_printed() {
    let influxdb = small_influxdb();
    influxdb.client().write("d", "m v=0 1");
    let files = influxdb.stop();
    for is_printed in [false, true] {
        let target = TargetNode::start();
        let narrow = [
            "--db=d:it's",
            "--skip=users,cqs",
            "--start=2001-01-01T00:00:00Z",
        ];
        let run = target.migrate_with("run", path_str(files.path()), &narrow);
        let output = if is_printed {
            let line = run
                .text
                .lines()
                .find_map(|line| line.strip_prefix("    hyperbytedb "));
            let script = format!("exec \"$0\" {}", line.expect(&run.text));
            let mut shell = target
                .sandbox
                .command_for(Path::new("sh"), &["-c", &script]);
            shell.arg(binary::hyperbytedb()).output().unwrap().into()
        } else {
            target.migrate("finish", "")
        };
        output.assert(0, "\"e\" is not selected");
        let client = target.node.client();
        assert_eq!(names(client, "SHOW DATABASES"), json!(["it's"]));
        assert_eq!(client.rows("", "SELECT v FROM \"it's\"..m").len(), 1);
        assert_eq!(names(client, "SHOW USERS"), json!([]));
        assert_eq!(names(client, "SHOW CONTINUOUS QUERIES"), json!([]));
    }
}

#[test]
fn finish_is_refused_while_influxdb_runs_and_the_node_is_no_source() {
    let influxdb = small_influxdb();
    let target = TargetNode::start();
    target
        .migrate("run", influxdb.client().url())
        .assert(3, "\"anna\" is missing");
    target.migrate("finish", "").assert(1, "stop it");
    let directory = path_str(influxdb.directory());
    target
        .migrate("finish", directory)
        .assert(1, "belongs to a running server");
    let alias = format!("http://localhost:{}", target.node.port());
    for subcommand in ["run", "verify"] {
        target
            .migrate(subcommand, &alias)
            .assert(1, "the node itself");
    }
    // Forcing ends the migration, but does not call it a success.
    target
        .migrate_with("finish", "", &["--force"])
        .assert(3, "in spite of the errors");
    target.migrate("run", directory).assert(1, "is finished");
}

#[test]
fn finish_is_refused_when_the_source_has_lost_a_shard_since_the_last_run() {
    let files = small_influxdb().stop();
    let target = TargetNode::start();
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "equal");
    for tree in ["data", "wal"] {
        fs::remove_dir_all(files.path().join(tree).join("d/autogen/1")).unwrap();
    }
    target.migrate("finish", "").assert(3, "stays open");
    assert_eq!(point_count(target.node.client(), "d"), 1);
}

#[test]
fn forwarded_points_do_not_block_finish_if_the_source_has_them() {
    let influxdb = small_influxdb();
    influxdb.client().write("d", "m v=2 2\nm v=3 3");
    let files = influxdb.stop();
    let target = TargetNode::start();
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "equal");
    assert_eq!(target.forward("m v=2 2"), 204);
    // With a client's change, the digests alone cannot decide.
    target.node.client().write("d", "m v=-3 3");
    target.migrate("finish", "").assert(0, "migration finished");
}

/// Earlier versions stored no options, and recorded a time after the directory's last change, as `--force` does.
#[test]
fn migration_that_an_earlier_version_left_open_can_be_finished() {
    let files = small_influxdb().stop();
    backdate(files.path());
    let target = TargetNode::start();
    target
        .migrate_with("run", path_str(files.path()), &["--db=d", "--force"])
        .assert(0, "equal");
    let path = target.sandbox.path().join("state");
    let state = fs::read_to_string(&path).unwrap();
    let begun = json!({"begun": {"from": files.path(), "to": target.node.url(), "start": null, "end": null}});
    fs::write(
        &path,
        format!("{begun}\n{}", state.split_once('\n').unwrap().1),
    )
    .unwrap();
    target.migrate("finish", "").assert(0, "migration finished");
    let client = target.node.client();
    assert_eq!(names(client, "SHOW DATABASES"), json!(["d"]));
    assert_eq!(names(client, "SHOW CONTINUOUS QUERIES"), json!(["c"]));
}

#[test]
fn copy_of_the_directory_is_refused_after_a_run_from_newer_data() {
    let influxdb = small_influxdb();
    let copy = influxdb.copy_files();
    backdate(copy.path());
    influxdb
        .client()
        .write("d", &format!("m v=2 {}", START_NS + 1));
    let files = influxdb.stop();
    let target = TargetNode::start();
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "equal");
    for subcommand in ["run", "finish"] {
        target
            .migrate(subcommand, path_str(copy.path()))
            .assert(1, "would undo newer");
    }
    // A refused source does not become the default.
    target.migrate("finish", "").assert(0, "migration finished");
    assert_eq!(point_count(target.node.client(), "d"), 2);
}

#[test]
fn run_copies_again_what_the_node_has_lost_or_cannot_read() {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE d");
    influxdb.client().write("d", &numbered_points(5000));
    let files = influxdb.stop();
    let mut target =
        TargetNode::start_in(Sandbox::new().with("retention", "interval", "\"500ms\""));
    let source = path_str(files.path());
    target.migrate("run", source).assert(0, "equal");

    tools::run(
        &mut target
            .sandbox
            .command(&["compact", "--wait", "--url", target.node.url()]),
    );
    target
        .node
        .client()
        .run("ALTER RETENTION POLICY autogen ON d DURATION 1w");
    wait::until("the points expire", || {
        target
            .sandbox
            .data_files(".parquet")
            .is_empty()
            .then_some(())
    });
    target
        .node
        .client()
        .run("ALTER RETENTION POLICY autogen ON d DURATION INF");
    target.migrate("run", source).assert(0, "equal");
    assert_eq!(point_count(target.node.client(), "d"), 5000);

    target.node.stop();
    let path = target.sandbox.data_files(".parquet").remove(0);
    let mut bytes = fs::read(&path).unwrap();
    let offset = bytes.len() / 3;
    bytes[offset] ^= 0x55;
    fs::write(&path, bytes).unwrap();
    target.node = target.sandbox.start();
    target.migrate("verify", source).assert(1, "corrupt");
    target
        .migrate("run", source)
        .assert(1, "--save-removed=none");
    // A run fails until the node has removed the file that it replaced.
    wait::until("a run succeeds", || {
        let output = target.migrate_with("run", source, &["--save-removed=none"]);
        (output.status == Some(0)).then_some(())
    });
    target.migrate("verify", source).assert(0, "equal");
}

fn numbered_points(count: i64) -> String {
    let lines = (0..count).map(|n| format!("m v={n} {}\n", START_NS + n * 1000));
    lines.collect()
}

#[test]
fn cluster_node_that_missed_a_run_keeps_answering_with_the_earlier_points() {
    const POINTS: u64 = 200_000;
    const COUNT: &str = "SELECT count(v) FROM m";
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE d");
    influxdb
        .client()
        .write("d", &numbered_points(POINTS.cast_signed()));
    let mut cluster = Cluster::new(3).with_elections().start_all();
    let run = |cluster: &Cluster, source: &Path| {
        let url = cluster.client(0).url();
        let mut command = cluster.nodes[0]
            .sandbox
            .command(&["migrate", "run", "--to", url, "--from"]);
        CommandOutput::from(command.arg(source).output().unwrap()).assert(0, "equal");
    };
    run(&cluster, influxdb.directory());
    cluster.wait_for_count(COUNT, POINTS);
    cluster.nodes[2].kill();
    // One point is overwritten, and one is new.
    influxdb
        .client()
        .write("d", &format!("m v=-1 {START_NS}\nm v=1 {}", START_NS + 1));
    run(&cluster, influxdb.stop().path());
    cluster.nodes[2].start();
    wait::until("the node catches up", || {
        let reply = cluster.client(2).try_query("d", COUNT).ok()?;
        if reply.status != 200 || reply.text().contains("error") {
            return None;
        }
        let count = reply.json()["results"][0]["series"][0]["values"][0][1].as_u64();
        assert!(count >= Some(POINTS), "{}", reply.text());
        (count == Some(POINTS + 1)).then_some(())
    });
}

#[test]
fn finish_through_a_follower_of_a_healthy_cluster_doubts_no_node() {
    let files = small_influxdb().stop();
    let mut cluster = Cluster::new(3);
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("cluster", "heartbeat_miss_threshold", "60");
    let cluster = cluster.start_all();
    let follower = &cluster.nodes[(cluster.leader() + 1) % 3];
    let arguments = [
        "migrate",
        "finish",
        "--to",
        &follower.url(),
        "--from",
        path_str(files.path()),
    ];
    let output = follower.sandbox.command(&arguments).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        text.contains("migration finished") && !text.contains("arrived"),
        "{text}"
    );
}

#[test]
fn names_and_strings_that_are_not_utf8_are_reported_apart_as_repaired() {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE home");
    let lines = &b"m,room=K\xfcche v=1 1\nm s=\"\xe4\" 1\nm s=\"\xf6\" 2"[..];
    let reply = influxdb.client().send("POST", "/write?db=home", &[], lines);
    assert_eq!(reply.unwrap().status, 204);
    let directory = influxdb.stop();

    let output = TargetNode::start().migrate("finish", path_str(directory.path()));
    output.assert(0, "repaired: 2 × texts");
    output.assert(0, "repaired: 1 × names");
    output.assert(0, "may have merged");
    assert!(!output.text.contains("not copied"), "{}", output.text);
}

#[test]
fn forced_run_after_the_finish_revives_a_dropped_user_only_from_another_server() {
    let [files, other_files] = [(); 2].map(|()| small_influxdb().stop());
    let source = path_str(files.path());
    let target = TargetNode::start();
    let client = target.node.client();
    target
        .migrate("finish", source)
        .assert(0, "migration finished");
    client.run("DROP USER anna; DROP DATABASE e");

    target
        .migrate("run", source)
        .assert(1, "migrate run --force");
    target
        .migrate_with("run", source, &["--force"])
        .assert(0, "\"anna\" was dropped here");
    assert_eq!(names(client, "SHOW USERS"), json!([]));
    assert_eq!(point_count(client, "e"), 1);

    target
        .migrate("finish", source)
        .assert(0, "migration finished");
    target
        .migrate_with("run", path_str(other_files.path()), &["--force"])
        .assert(0, "equal");
    assert_eq!(names(client, "SHOW USERS"), json!(["anna"]));
}

#[test]
fn finish_says_neither_equal_nor_finished_if_an_unseen_influxdb_changes_its_files() {
    // The first of these requests is part of the comparison, and the second follows it.
    for request in ["/api/v1/migration/digests", "/api/v1/migration/complete"] {
        let files = small_influxdb().stop();
        let target = TargetNode::start();
        let segment = files.path().join("wal/d/autogen/1/_00009.wal");
        let write_segment = move |head: &str, _: &[u8]| {
            if head.contains(request) {
                fs::copy(segment.with_file_name("_00001.wal"), &segment).unwrap();
            }
            None
        };
        let proxy =
            HttpFaultProxy::with_interceptor(target.node.address(), 0, Box::new(write_segment));

        let arguments = [
            "migrate",
            "finish",
            "--to",
            &proxy.url(),
            "--from",
            path_str(files.path()),
        ];
        let output = CommandOutput::from(target.sandbox.command(&arguments).output().unwrap());

        output.assert(3, "_00009.wal has changed during the migration");
        assert!(!output.text.contains("finished"), "{}", output.text);
        assert_eq!(
            output.text.contains("equal"),
            request.ends_with("complete"),
            "{}",
            output.text
        );
        target
            .migrate("finish", path_str(files.path()))
            .assert(0, "migration finished");
    }
}
