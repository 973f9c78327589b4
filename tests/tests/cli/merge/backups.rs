//! Merges from backups.

use std::fs;
use std::time::UNIX_EPOCH;

use process_tests::manual::{assert_output_matches, page_blocks};
use process_tests::node::find_files;
use process_tests::{S3Service, Sandbox, binary, environment};

use super::{DAY, HOUR, Home, NEW_YEAR, corrupt, file_of, hourly};

#[test]
fn merge_of_a_deleted_sensor_keeps_corrections_new_points_and_other_deletes() {
    let home = Home::new();
    let oven = hourly("W,entity=oven", 0, 24);
    let fridge = hourly("W,entity=fridge", 0, 24);
    home.write(&[&oven[..], &fridge, &hourly("W,entity=sold", 0, 24)].concat());
    home.back_up();
    home.execute("DROP SERIES FROM W WHERE entity != 'fridge'");
    let correction = [format!("W,entity=oven v=-1.5 {NEW_YEAR}")];
    let later = hourly("W,entity=oven", 1, 3);
    home.write(&[&correction[..], &later].concat());

    let options = "--from backups --db d --measurement W --tag entity=oven";
    home.merge(&format!("{options} --apply")).assert(
        0,
        &[
            "added 23 of the source's 24 values",
            "1 different value",
            "--as",
        ],
    );

    home.assert_has_exactly(&[&correction, &oven[1..], &later, &fridge]);
    home.merge(options).assert(0, &["nothing to add"]);
    home.merge(&format!("{options} --as old --apply"))
        .assert(0, &[]);
    assert_eq!(home.export("--db old"), oven.into_iter().collect());
}

#[test]
fn merge_without_apply_lists_each_series_or_beyond_fifty_each_measurement_and_changes_nothing() {
    let home = Home::new();
    let hosts: Vec<String> = (0..50)
        .map(|host| format!("cpu,host=h{host} a=1,b=2i 1"))
        .collect();
    home.write(&[hosts, hourly("W,entity=oven", 0, 3)].concat());
    home.back_up();
    home.execute("DROP DATABASE d");

    let all = home.merge("--from backups");
    let hosts = home.merge("--from backups --measurement cpu");

    all.assert(
        3,
        &[
            "the backup was taken at 20",
            "would run: CREATE DATABASE d",
            "103 values",
            "--apply",
        ],
    );
    assert!(
        all.has_line("d autogen W v 3 2025-01-01T00:00:00Z 2025-01-01T02:00:00Z"),
        "{all:?}"
    );
    all.assert_lacks("host=").assert_lacks("_internal");
    let time = "1970-01-01T00:00:00.000000001Z";
    assert!(
        hosts.has_line(&format!("d autogen cpu,host=h49 a,b 2 {time} {time}")),
        "{hosts:?}"
    );
    let databases = home.node.client().rows("", "SHOW DATABASES");
    assert!(databases.iter().all(|row| row[0] != "d"), "{databases:?}");
}

#[test]
fn options_select_policies_tags_and_inclusive_times_and_other_files_are_not_read() {
    let home = Home::new();
    home.execute("CREATE RETENTION POLICY other ON d DURATION INF REPLICATION 1");
    let line = format!("m v=1 {NEW_YEAR}");
    let reply = home
        .node
        .client()
        .send("POST", "/write?db=d&rp=other", &[], line);
    assert_eq!(reply.unwrap().status, 204);
    let series = ["m,a=1", "m,a=1,b=x", "m,a=2", "m,a=3"].map(|series| hourly(series, 0, 4));
    home.write(
        &[
            series.concat(),
            hourly("m,a=1", 40, 1),
            hourly("n,a=1", 0, 4),
        ]
        .concat(),
    );
    home.back_up();
    home.execute("DROP DATABASE d");
    for file in process_tests::node::find_files(&home.path("backups"), ".parquet") {
        if !file.to_str().unwrap().contains("/autogen/m/2025-01-01/") {
            corrupt(&file);
        }
    }

    home.merge(
        "--from backups --rp autogen --measurement m --tag a=1 --tag a=2 --tag b= \
         --start 2025-01-01T01:00:00Z --end 2025-01-01T03:00:00+01:00 --apply",
    )
    .assert(0, &["added 4 "]);

    home.assert_has_exactly(&[&series[0][1..3], &series[2][1..3]]);
    assert_eq!(
        home.node
            .client()
            .rows("d", "SHOW RETENTION POLICIES")
            .len(),
        1
    );
}

#[test]
fn merge_that_finds_nothing_lists_the_earlier_backups_which_then_have_the_points() {
    let home = Home::new();
    let lines = hourly("m", 0, 3);
    home.write(&lines);
    let before = home.back_up();
    home.execute("DROP MEASUREMENT m");
    let after = home.back_up();

    let manifest = format!("--manifest {before}");
    home.merge("--from backups --db d --measurement m")
        .assert(1, &["no measurement \"m\"", &manifest])
        .assert_lacks(&format!("--manifest {after}"));
    home.merge("--from backups --db d")
        .assert(0, &["no values that match", &manifest]);

    home.merge(&format!("--from backups {manifest} --apply"))
        .assert(0, &[]);
    home.assert_has_exactly(&[&lines]);
}

#[test]
fn merge_into_a_recreated_database_adds_policies_and_all_types_but_keeps_its_default_and_durations()
{
    let home = Home::new();
    let door = [
        format!("door state=1i {NEW_YEAR}"),
        format!("door state=\"open\" {}", NEW_YEAR + 30 * DAY),
    ];
    home.write(&door);
    home.execute(
        "CREATE RETENTION POLICY years ON d DURATION 30000d REPLICATION 1 DEFAULT; \
         CREATE CONTINUOUS QUERY hourly ON d BEGIN SELECT mean(v) INTO means FROM none GROUP BY time(1h) END",
    );
    let daily = hourly("daily", 0, 2);
    home.write(&daily);
    home.back_up();
    home.merge("--from backups")
        .assert(0, &[])
        .assert_lacks("CONTINUOUS");
    home.execute("DROP DATABASE d; CREATE DATABASE d WITH DURATION 20000d NAME autogen");

    home.merge("--from backups --apply")
        .assert(0, &["CREATE CONTINUOUS QUERY hourly"]);

    assert_eq!(home.export("--db d --rp autogen"), door.into());
    assert_eq!(
        home.export("--db d --rp years"),
        daily.into_iter().collect()
    );
    let client = home.node.client();
    let policies: Vec<String> = client
        .rows("d", "SHOW RETENTION POLICIES")
        .iter()
        .map(|row| format!("{} {} {}", row[0], row[1], row[4]))
        .collect();
    assert_eq!(
        policies,
        [
            r#""autogen" "480000h0m0s" true"#,
            r#""years" "720000h0m0s" false"#
        ]
    );
    let queries = client.query("d", "SHOW CONTINUOUS QUERIES").to_string();
    assert!(!queries.contains("hourly"), "{queries}");
}

#[test]
fn merge_follows_the_renames_of_a_database_and_a_measurement_in_its_lookup_and_its_write() {
    let home = Home::new();
    let lines = hourly("wether", 0, 3);
    home.write(&lines);
    home.back_up();
    home.execute("DELETE FROM wether");
    home.write(&[format!("wether v=-1.5 {NEW_YEAR}")]);
    home.execute("ALTER MEASUREMENT wether RENAME TO weather");
    home.node.client().run("ALTER DATABASE d RENAME TO e");

    let merge = home.merge("--from backups --db d --apply");

    let line = "e autogen weather v 2 2025-01-01T01:00:00Z 2025-01-01T02:00:00Z";
    assert!(merge.assert(0, &[]).has_line(line), "{merge:?}");
    let mut expected = hourly("weather", 0, 3);
    expected[0] = format!("weather v=-1.5 {NEW_YEAR}");
    assert_eq!(home.export("--db e"), expected.into_iter().collect());
}

#[test]
fn values_that_alter_field_converts_or_hides_neither_differ_nor_are_overwritten() {
    let home = Home::new();
    home.write(&["m s=\"1.5\" 1".into(), "m s=\"2.5\" 2".into()]);
    home.execute("ALTER MEASUREMENT m ALTER FIELD s TYPE float");
    home.back_up();
    home.merge("--from backups")
        .assert(0, &[])
        .assert_lacks("different");

    home.execute("ALTER MEASUREMENT m ALTER FIELD s TYPE string");
    home.write(&["m s=\"fog\" 2".into()]);
    home.execute("ALTER MEASUREMENT m ALTER FIELD s TYPE float FORCE");
    home.merge("--from backups --apply")
        .assert(0, &["nothing to add", "1 different value"]);

    home.execute("ALTER MEASUREMENT m ALTER FIELD s TYPE string");
    home.assert_has_exactly(&[&["m s=\"1.5\" 1".into(), "m s=\"fog\" 2".into()]]);
}

#[test]
fn corrupt_and_missing_files_of_a_backup_are_named_and_the_rest_is_merged_from_a_directory_or_s3() {
    let service = S3Service::s3s();
    let mut sandbox = service.configure(Sandbox::new());
    sandbox.unset("storage", "backend");
    let home = Home::start_in(sandbox);
    let config = home.sandbox.write_config();
    let kept = hourly("kept", 0, 3);
    home.write(&[&kept[..], &hourly("rotten", 0, 5), &hourly("gone", 0, 7)].concat());

    for (place, directory) in [
        ("backups", home.path("backups")),
        ("s3://files/backups", service.object_path("backups")),
    ] {
        let place = format!("{place} --config {}", config.display());
        home.run(&format!("backup --to {place}")).assert(0, &[]);
        corrupt(&file_of(&directory, "rotten"));
        fs::remove_file(file_of(&directory, "gone")).unwrap();

        home.merge(&format!("--from {place} --db d --as copy --apply")).assert(
            3,
            &[
                "rotten/2025-01-01/",
                "with 5 rows from 2025-01-01T00:00:00Z to 2025-01-01T04:00:00Z: checksum mismatch",
                "gone/2025-01-01/",
                "it is missing",
            ],
        );
        assert_eq!(home.export("--db copy"), kept.iter().cloned().collect());
        home.execute("DROP DATABASE copy");
    }
}

/// Runs the blocks of a folder's `backup.md` that have a tag, and compares their output. Returns their exit statuses.
fn follow_manual(home: &Home, folder: &str, tag: &str) -> Vec<i32> {
    let mut statuses = Vec::new();
    let mut printed = String::new();
    for block in page_blocks(&format!("docs/{folder}/backup.md"))
        .iter()
        .filter(|block| block.has_tag(tag))
    {
        if block.is_tagged("text") {
            assert_output_matches(&printed, &block.text);
            continue;
        }

        let script = format!(
            "exec 2>&1; hyperbytedb() {{ \"$0\" \"$@\"; }}\n{}",
            block.text
        );
        let output = environment::command("sh")
            .args(["-ec", &script])
            .arg(binary::hyperbytedb())
            .current_dir(home.sandbox.path())
            .env("HOME", home.sandbox.path())
            .env("XDG_CONFIG_HOME", home.path("config"))
            .env("HYPERBYTEDB_URL", home.node.url())
            .output()
            .unwrap();
        statuses.push(output.status.code().unwrap());
        printed = String::from_utf8(output.stdout).unwrap();
    }
    statuses
}

#[test]
fn steps_of_the_manual_take_the_values_in_which_the_source_differs() {
    let home = Home::new();
    let client = home.node.client();
    let point = |value: f64| format!("weather,city=Oslo temperature={value} {NEW_YEAR}");
    client.run("CREATE DATABASE home");
    client.write("home", &point(3.5));
    home.back_up();
    client.write("home", &point(85.5));
    home.merge("--from backups --db home")
        .assert(0, &["1 different value", "\"Values that differ\""]);

    assert_eq!(follow_manual(&home, "reference", "differing"), [0, 0]);

    assert_eq!(home.export("--db home"), [point(3.5)].into());
    home.merge("--from backups --db home")
        .assert_lacks("different value");
}

#[test]
fn preview_of_the_guide_lists_a_dropped_measurement_and_adds_nothing() {
    let home = Home::new();
    let client = home.node.client();
    client.run("CREATE DATABASE home");
    client.write("home", "practice value=42 1767532811000000000");
    home.back_up();
    let _dropped = client.query("home", "DROP MEASUREMENT practice");

    assert_eq!(follow_manual(&home, "guide", "merge"), [3]);

    assert!(home.export("--db home").is_empty());
}

#[test]
fn steps_of_the_manual_get_one_of_two_deleted_series_back() {
    let home = Home::new();
    let client = home.node.client();
    client.run("CREATE DATABASE home");
    for city in ["Oslo", "Bergen"] {
        for time in [NEW_YEAR, NEW_YEAR + DAY] {
            client.write(
                "home",
                &format!("weather,city={city} temperature=3.5 {time}"),
            );
        }
    }
    home.back_up();
    let _deleted = client.query("home", "DELETE FROM weather");

    assert_eq!(follow_manual(&home, "reference", "merge"), [0]);

    let lines = home.export("--db home");
    assert!(
        lines.len() == 2 && lines.iter().all(|line| line.contains("Oslo")),
        "{lines:?}"
    );
}

#[test]
fn duration_of_the_node_decides_what_has_expired_and_the_manual_reads_those_values() {
    let home = Home::new();
    let client = home.node.client();
    let now = UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    client.run("CREATE DATABASE home");
    client.write(
        "home",
        &format!("m a=1,b=2 {}\nm a=3 {}", now - 9 * DAY, now - HOUR),
    );
    client.run("ALTER RETENTION POLICY autogen ON home DURATION 8d");
    home.back_up();
    client.run("DROP DATABASE home");

    // The policy that the merge would create counts too.
    home.merge("--from backups --db home")
        .assert(3, &["1 value would return", "2 expired values"]);
    home.merge("--from backups --db home --apply")
        .assert(0, &["added 1 ", "2 expired values"]);

    assert_eq!(follow_manual(&home, "reference", "expired"), [0]);
    assert_eq!(home.export("--db home").len(), 1);
    assert_eq!(home.export("--db home_old").len(), 2);
}

#[test]
fn merge_on_a_terminal_shows_its_progress() {
    let home = Home::new();
    home.write(&hourly("m", 0, 3));
    home.back_up();

    let merge = format!(
        "{} restore --merge --from backups --url {}",
        binary::hyperbytedb().display(),
        home.node.url()
    );
    let arguments = ["--quiet", "--return", "--command", &merge, "/dev/null"];
    let mut terminal = home.sandbox.command_for("script".as_ref(), &arguments);
    let output = process_tests::tools::run(terminal.env("TERM", "xterm"));

    assert!(output.contains("million values"), "{output}");
}

#[test]
fn values_of_another_type_than_the_nodes_get_a_warning_before_they_are_added() {
    let home = Home::new();
    home.write(&["m v=1,same=1 1".to_string()]);
    home.back_up();
    home.execute("DROP MEASUREMENT m");
    home.write(&["m v=\"on\",same=2 2".to_string()]);

    home.merge("--from backups").assert(
        3,
        &["d.autogen.m, the source's values of v have another type"],
    );
}

#[test]
fn skipped_file_that_may_have_corrected_an_older_one_gets_a_warning() {
    let home = Home::start_in(Sandbox::new().with("compaction", "enabled", "false"));
    for line in ["m v=999 1", "m v=20 1"] {
        home.write(&[line.to_string()]);
        home.back_up();
    }
    let newest = find_files(&home.path("backups"), ".parquet")
        .into_iter()
        .max()
        .unwrap();
    fs::write(newest, "").unwrap();
    home.execute("DROP MEASUREMENT m");

    home.merge("--from backups")
        .assert(3, &["values that were overwritten there may return"]);
}
