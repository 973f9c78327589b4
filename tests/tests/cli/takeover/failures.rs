//! Every failure of a takeover leaves a way on and a way back.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use process_tests::disk::SmallDisk;
use process_tests::node::{find_files, kill_and_reap};
use process_tests::random::{self, SeededRng};
use process_tests::{Client, InfluxDb, Sandbox, environment, privileges, setting, tools, wait};
use serde_json::json;

use super::{
    WaitingTakeover, failure, files_with, on_volume, staging, start_influxdb_again, values,
};
use crate::first_start::influxdb_files::{USUAL_PLACES, listing, run_quoted_command};

const DAY_NS: i64 = 86_400_000_000_000;

/// The lines of the log that show how far an attempt has come. The last one is followed by the rename.
const MILESTONES: [&str; 4] = [
    "taking over the data",
    "COMPARISON",
    "migration finished",
    "has arrived with",
];

/// The length of the temporary node's WAL and data files.
fn copied_bytes(sandbox: &Sandbox) -> u64 {
    let files = [("wal", ".log"), ("files", ".parquet")]
        .into_iter()
        .flat_map(|(directory, suffix)| find_files(&staging(sandbox).join(directory), suffix));
    files
        .filter_map(|file| Some(file.metadata().ok()?.len()))
        .sum()
}

#[test]
fn takeover_that_is_killed_at_random_moments_serves_all_values_or_none() {
    let mut rng = SeededRng::new(random::seed());
    let influxdb = InfluxDb::start();
    influxdb
        .client()
        .run("CREATE DATABASE d WITH SHARD DURATION 1d");
    for day in 0..setting::size(10_i64, 200) {
        let lines: String = (0..5000)
            .map(|index| {
                format!(
                    "m,host=h{} v={}i {}\n",
                    index % 10,
                    rng.below(1000),
                    day * DAY_NS + index
                )
            })
            .collect();
        influxdb.client().write("d", &lines);
    }
    let totals = "SELECT count(v), sum(v) FROM m GROUP BY host";
    let expected = influxdb.client().query("d", totals);
    let files = influxdb.stop();

    let mut sandbox = on_volume(files.path(), &[]);
    let before = listing(&sandbox, USUAL_PLACES);
    let address = tools::free_address();
    sandbox.set("server", "port", address.rsplit(':').next().unwrap());
    let client = Client::new(&format!("http://{address}"));

    for milestone in MILESTONES.into_iter().flat_map(|milestone| [milestone; 2]) {
        let earlier_log = sandbox.log().len();
        let wanted_bytes = copied_bytes(&sandbox) + rng.below_u64(200_000);
        let mut process = sandbox.spawn();
        wait::until("the attempt gets far enough", || {
            let reply = client
                .try_query("d", totals)
                .ok()
                .filter(|reply| reply.status != 503);
            if let Some(reply) = &reply {
                assert_eq!(reply.json(), expected);
            }

            let log = sandbox.log().split_off(earlier_log);
            let has_copied = copied_bytes(&sandbox) >= wanted_bytes || log.contains(MILESTONES[1]);
            (reply.is_some() || log.contains(milestone) && has_copied).then_some(())
        });
        kill_and_reap(&mut process);
    }

    let node = sandbox.start();
    assert_eq!(node.client().query("d", totals), expected);
    node.stop();
    assert_eq!(listing(&sandbox, USUAL_PLACES), before);
    assert_eq!(
        start_influxdb_again(&sandbox).client().query("d", totals),
        expected
    );
}

#[test]
fn takeover_fails_if_influxdb_runs_meanwhile_and_the_next_one_has_only_its_current_data() {
    let files = files_with("m v=1 1");
    let mut sandbox = on_volume(files.path(), &[]);
    let mut takeover = WaitingTakeover::start(&mut sandbox);
    start_influxdb_again(&sandbox)
        .client()
        .run("CREATE USER former WITH PASSWORD 'x'");

    // This attempt ends its migration, but its listing of the files is older than that change.
    takeover.lock = None;
    assert_eq!(takeover.exit_code(), Some(1));
    assert!(
        sandbox.log().contains("InfluxDB is still running"),
        "{}",
        sandbox.log()
    );

    let influxdb = start_influxdb_again(&sandbox);
    influxdb.client().run("DROP USER former");
    influxdb.client().write("d", "m v=2 2");
    let _deleted = influxdb.client().query("d", "DELETE FROM m WHERE time = 1");
    drop(influxdb);

    let node = sandbox.start();
    assert_eq!(values(node.client()), json!([2]));
    assert!(node.client().rows("", "SHOW USERS").is_empty());
}

#[test]
fn differing_values_are_remembered_until_the_source_changes_and_the_advised_command_accepts_them() {
    let influxdb = InfluxDb::start();
    let client = influxdb.client();
    client.run("CREATE DATABASE d WITH SHARD DURATION 1d");
    client.write("d", &format!("m v=1 {DAY_NS}"));
    client.run("ALTER RETENTION POLICY autogen ON d SHARD DURATION 30d");
    client.write("d", &format!("m v=2 0\nm v=3 {DAY_NS}"));
    let files = influxdb.stop();
    let sandbox = on_volume(files.path(), &[]);
    let has_compared = |output: &str| {
        assert!(output.contains("1 different"), "{output}");
        output.contains("takeover: DATABASE")
    };

    assert!(has_compared(&failure(&sandbox)));
    assert!(!has_compared(&failure(&sandbox)));
    start_influxdb_again(&sandbox)
        .client()
        .write("d", "m v=4 1");
    let message = failure(&sandbox);
    assert!(has_compared(&message));

    let output = run_quoted_command(&sandbox, &message).output().unwrap();
    assert_eq!(output.status.code(), Some(5), "{output:?}");
    assert_eq!(
        values(sandbox.start().client()).as_array().unwrap().len(),
        3
    );
}

#[test]
fn corrupt_file_is_tried_again_once_its_intact_twin_is_put_back() {
    let influxdb = InfluxDb::start_with(&[("INFLUXDB_DATA_CACHE_SNAPSHOT_MEMORY_SIZE", "1")]);
    influxdb.client().run("CREATE DATABASE d");
    influxdb.client().write("d", "m v=1 1");
    wait::until("InfluxDB has written a file", || {
        find_files(influxdb.directory(), ".tsm").pop()
    });
    let files = influxdb.stop();
    let sandbox = on_volume(files.path(), &[]);
    let file = find_files(&sandbox.path().join("volume/data"), ".tsm").remove(0);
    let intact = fs::read(&file).unwrap();
    let mut corrupt = intact.clone();
    corrupt[12] ^= 0xff;

    fs::write(&file, corrupt).unwrap();
    assert!(failure(&sandbox).contains("checksum mismatch"));

    fs::write(&file, intact).unwrap();
    assert_eq!(values(sandbox.start().client()), json!([1]));
}

#[test]
fn catalog_that_this_user_may_not_read_is_not_reported_as_lost() {
    let files = files_with("m v=1 1");
    let sandbox = on_volume(files.path(), &[]);
    sandbox.start().stop();
    let catalog = sandbox.path().join("volume/hyperbytedb/meta");

    fs::set_permissions(&catalog, Permissions::from_mode(0o000)).unwrap();
    let message = failure(&sandbox);
    fs::set_permissions(&catalog, Permissions::from_mode(0o700)).unwrap();

    assert!(
        message.contains("cannot write to it") && !message.contains("no catalog"),
        "{message}"
    );
}

#[test]
fn read_only_volume_is_taken_over_into_other_directories_as_advised_as_root() {
    let files = files_with("m v=1 1");
    let mut sandbox = on_volume(files.path(), &[]);
    let variables = sandbox.launcher.clone();
    sandbox.unshare("--mount", "mount --bind -o ro volume volume");
    sandbox.launcher.extend(variables);
    let message = failure(&sandbox);
    assert!(
        message.contains("in a new directory") && !message.contains("migrate-volume"),
        "{message}"
    );

    for (key, name) in [
        ("data_dir", "files"),
        ("wal_dir", "wal"),
        ("meta_dir", "meta"),
    ] {
        sandbox.set("storage", key, &format!("'copy/{name}'"));
    }
    assert_eq!(values(sandbox.start().client()), json!([1]));
}

#[test]
fn settings_with_s3_or_a_cluster_refuse_the_takeover_and_the_advised_command_needs_no_variables() {
    let files = files_with("m v=1 1");
    let s3 = [
        "HYPERBYTEDB__STORAGE__BACKEND=s3",
        "HYPERBYTEDB__STORAGE__S3__BUCKET=b",
    ];
    let cluster = [
        "HYPERBYTEDB__CLUSTER__ENABLED=true",
        "HYPERBYTEDB__CLUSTER__CLUSTER_ADDR=127.0.0.1:1",
    ];

    for variables in [s3, cluster] {
        let mut sandbox = on_volume(files.path(), &variables);
        let message = failure(&sandbox);
        assert!(message.contains("a cluster or S3"), "{message}");

        let output = tools::run(&mut run_quoted_command(&sandbox, &message));
        assert!(!output.contains("HYPERBYTEDB__"), "{output}");
        sandbox
            .launcher
            .retain(|word| !variables.contains(&word.as_str()));
        assert_eq!(values(sandbox.start().client()), json!([1]));
    }
}

#[test]
fn unreadable_shard_stops_the_takeover_only_until_it_can_be_read() {
    assert!(
        !privileges::is_root(),
        "scripts/test takes root's powers from this test"
    );
    let files = files_with("m v=1 1");
    let sandbox = on_volume(files.path(), &[]);
    let database = sandbox.path().join("volume/wal/d");

    fs::set_permissions(&database, Permissions::from_mode(0o000)).unwrap();
    let message = failure(&sandbox);
    fs::set_permissions(&database, Permissions::from_mode(0o700)).unwrap();

    assert!(
        message.contains("may not use") && message.contains("hyperbytedb-drop-in"),
        "{message}"
    );
    assert_eq!(values(sandbox.start().client()), json!([1]));
}

#[test]
fn full_disk_stops_the_takeover_before_the_copy_and_only_until_there_is_space_as_root() {
    let files = files_with("m v=1 1");
    let mut sandbox = on_volume(files.path(), &[]);
    sandbox.set("storage", "disk_min_free_mb", "1");
    let volume = sandbox.path().join("volume");
    let originals = sandbox.path().join("originals");
    fs::rename(&volume, &originals).unwrap();
    let disk = SmallDisk::mount(&volume, 200);
    tools::run(
        environment::command("cp")
            .arg("-aT")
            .arg(originals)
            .arg(&volume),
    );

    disk.fill();
    let message = failure(&sandbox);
    assert!(message.contains("the copy needs about"), "{message}");

    disk.free_space();
    assert_eq!(values(sandbox.start().client()), json!([1]));
}
