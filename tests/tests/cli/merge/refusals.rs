//! What a merge refuses, and that a refusal changes nothing.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use process_tests::http_faults::{HttpFaultProxy, NOT_FOUND_ON_NODE};

use super::{Home, corrupt, file_of, hourly, run};

/// A node whose measurement `m` was dropped after a backup.
fn home_after_a_drop() -> Home {
    let home = Home::new();
    home.write(&hourly("m", 0, 3));
    home.back_up();
    home.execute("DROP MEASUREMENT m");
    home
}

#[test]
fn wrong_options_and_paths_are_refused_with_their_cause() {
    let home = home_after_a_drop();
    fs::create_dir(home.path("mount-point")).unwrap();

    for (options, status, cause) in [
        ("--from backups --force", 2, "--force"),
        ("--from backups --as e", 2, "--database"),
        ("--from backups --tag host", 2, "KEY=VALUE"),
        ("--from backups --start yesterday", 2, "RFC 3339"),
        (
            "--from backups --start 2025-01-02T00:00:00Z --end 2025-01-01T00:00:00Z",
            1,
            "--start is after --end",
        ),
        (
            "--from backups --db e",
            1,
            "no backup that contains the database e",
        ),
        (
            "--from backups --rp week",
            1,
            "no retention policy \"week\"",
        ),
        (
            "--from backups --measurement n",
            1,
            "no measurement \"n\": choose one of [\"m\"]",
        ),
        ("--from backups --manifest none", 1, "no such backup"),
        ("--from backups --set-aside", 1, "backups has backups"),
        (
            "--from backups --wal-dir node/wal",
            1,
            "backups has backups",
        ),
        ("--from nowhere", 1, "No such file"),
        (
            "--from mount-point",
            1,
            "no backups, no data files and no WAL",
        ),
        ("--from mount-point --wal-dir mount-point", 1, "has no WAL"),
        ("--from mount-point --meta-dir nowhere", 1, "has no catalog"),
        (
            "--from node/files --set-aside",
            1,
            "no .kept or .untrusted files",
        ),
        ("--from node --set-aside --wal-dir node/wal", 2, "--wal-dir"),
    ] {
        home.merge(&format!("{options} --apply"))
            .assert(status, &[cause]);
    }
    for option in ["--apply", "--measurement m", "--set-aside"] {
        home.run(&format!("restore --from backups --db d --as e {option}"))
            .assert(2, &["--merge"]);
    }

    home.assert_has_exactly(&[]);
}

#[test]
fn tag_that_matches_none_of_the_selected_points_is_refused_before_anything_is_merged() {
    let home = Home::new();
    let series = ["m,id=a,room=hall", "m,id=b,room=attic", "m,id=gone"];
    home.write(&series.map(|series| hourly(series, 0, 3)).concat());
    home.back_up();
    home.execute("DELETE FROM m WHERE id = 'gone'");
    home.back_up();
    home.execute("DROP MEASUREMENT m");

    for (options, cause) in [
        (
            "--tag id=c",
            r#"no value "c" of the tag "id": choose one of ["a", "b""#,
        ),
        ("--tag name=a", r#"of the tag "name", and no other either"#),
        ("--tag id=a --tag id=c", r#"no value "c""#),
        ("--tag id=a --tag room=hal", r#"no value "hal""#),
        ("--tag id=a --tag room=attic", r#"no value "a""#),
        ("--tag id=gone", "choose an earlier one"),
    ] {
        home.merge(&format!("--from backups {options} --apply"))
            .assert(1, &[cause]);
    }

    home.assert_has_exactly(&[]);
}

#[test]
fn restore_of_a_database_that_exists_names_the_merge() {
    let home = home_after_a_drop();

    home.run("restore --from backups --db d")
        .assert(1, &["--merge"]);

    home.run("restore --from backups --db d --merge --apply")
        .assert(0, &[]);
    home.assert_has_exactly(&[&hourly("m", 0, 3)]);
}

#[test]
fn server_without_the_route_gets_no_points() {
    let home = home_after_a_drop();
    let answer_as_an_older_node = |head: &str, _: &[u8]| {
        head.contains("/api/v1/merge")
            .then_some((NOT_FOUND_ON_NODE, "404 page not found"))
    };
    let proxy =
        HttpFaultProxy::with_interceptor(home.node.address(), 0, Box::new(answer_as_an_older_node));

    let merge = format!(
        "restore --merge --from backups --apply --url {}",
        proxy.url()
    );
    run(&home.sandbox, &merge).assert(1, &["upgrade the node"]);

    home.assert_has_exactly(&[]);
}

#[test]
fn corrupt_file_of_the_node_fails_the_merge_which_would_otherwise_overwrite_its_values() {
    let home = Home::new();
    home.write(&hourly("m", 0, 3));
    home.back_up();
    let Home { sandbox, node } = home;
    node.stop();
    corrupt(&file_of(&sandbox.path().join("node/files"), "m"));
    let home = Home::start_in(sandbox);

    home.merge("--from backups --apply").assert(
        1,
        &["is corrupt", "hyperbytedb repair", "you can repeat it"],
    );

    assert_eq!(home.node.client().statistic("write", "pointReq"), 0);
}

#[test]
fn forbidden_file_of_a_backup_is_an_error_and_no_damage() {
    let home = home_after_a_drop();
    let file = file_of(&home.path("backups"), "m");
    fs::set_permissions(&file, Permissions::from_mode(0o000)).unwrap();

    home.merge("--from backups --apply")
        .assert(1, &[file.to_str().unwrap(), "Permission denied"])
        .assert_lacks("skipped");
}

#[test]
fn directories_of_a_running_node_are_refused() {
    let home = Home::new();
    home.write(&hourly("m", 0, 3));
    home.node.client().flush();

    for from in ["node", "node/files", "node/wal"] {
        home.merge(&format!("--from {from}"))
            .assert(1, &["a running node uses"]);
    }
}

#[test]
fn route_refuses_a_missing_name_a_malformed_body_and_a_write_to_an_unknown_policy() {
    let home = Home::new();

    for (parameters, body, status) in [
        ("db=d", "", 400),
        ("rp=autogen", "", 400),
        ("db=d&rp=autogen&apply=yes", "", 400),
        ("db=d&rp=autogen&duration_ns=-1", "", 400),
        ("db=d&rp=autogen", "m v=1", 400),
        ("db=none&rp=autogen&apply=true", "", 404),
        ("db=none&rp=autogen", "", 200),
    ] {
        let target = format!("/api/v1/merge?{parameters}");
        let reply = home.node.client().send("POST", &target, &[], body).unwrap();
        assert_eq!(reply.status, status, "{parameters}: {}", reply.text());
    }
}
