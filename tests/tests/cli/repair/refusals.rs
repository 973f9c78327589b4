//! The cases in which `repair` gives nothing up.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use process_tests::{Cluster, advice, tests_path, tools};

use super::{Home, corrupt, files_of};
use crate::influx::assert_failure;

#[test]
fn passing_read_error_of_the_backup_gives_nothing_up() {
    let home = Home::new("m v=1 1");
    home.back_up();
    corrupt(&home.file("m"));
    let source = tests_path("tests/storage/read_errors/bad_sector.c");
    let library = tools::compile_library(&source, home.sandbox.path());
    let arguments = ["repair", "--from", &home.place(), "--accept-loss"];

    let mut repair = home.sandbox.command(&arguments);
    repair
        .args(["--url", home.node.url()])
        .env("LD_PRELOAD", library)
        .env("BAD_FILE", &files_of(home.place().as_ref(), "m")[0])
        .env("PASSING_FAULT", home.sandbox.path().join("never"));
    assert_failure(&mut repair, 1, "Input/output error");

    home.expect(&arguments, 0, &["put back: "]);
    home.assert_is_healthy_with(&["m v=1 1"]);
}

#[test]
fn copy_that_cannot_be_read_keeps_no_other_file_from_being_put_back() {
    let lines = ["attic v=1 1", "cellar v=2 2", "porch v=3 3"];
    let home = Home::new(&lines.join("\n"));
    home.back_up();
    for name in ["attic", "cellar", "porch"] {
        corrupt(&home.file(name));
    }
    let copy = files_of(home.place().as_ref(), "cellar").remove(0);
    fs::set_permissions(&copy, Permissions::from_mode(0o000)).unwrap();

    let output = home.expect(
        &["repair", "--from", &home.place()],
        3,
        &["1 file could not be put back", "Permission denied"],
    );

    assert_eq!(output.matches("put back: ").count(), 2, "{output}");
    fs::set_permissions(&copy, Permissions::from_mode(0o600)).unwrap();
    advice::follow(&output, "hyperbytedb repair");
    home.assert_is_healthy_with(&lines);
}

#[test]
fn location_without_readable_backups_of_this_node_gives_nothing_up() {
    let home = Home::new("m v=1 1");
    home.back_up();
    Home::new("m v=2 2").expect(
        &[
            "backup",
            "--to",
            home.sandbox.path().join("foreign").to_str().unwrap(),
        ],
        0,
        &[],
    );
    fs::create_dir(home.sandbox.path().join("mount-point")).unwrap();
    corrupt(&home.file("m"));
    let assert_refused = |place: &str, text| {
        home.expect(&["repair", "--accept-loss", "--from", place], 1, &[text]);
    };

    assert_refused("mount-point", "has no backups");
    assert_refused("mistyped", "has no backups");
    assert_refused("foreign", "no backups of this node");

    let copy = files_of(home.place().as_ref(), "m").remove(0);
    fs::set_permissions(&copy, Permissions::from_mode(0o000)).unwrap();
    assert_refused(&home.place(), "Permission denied");
    fs::set_permissions(&copy, Permissions::from_mode(0o600)).unwrap();

    home.expect(&["repair", "--from", &home.place()], 0, &[]);
    home.assert_is_healthy_with(&["m v=1 1"]);
}

#[test]
fn file_that_the_node_may_not_read_is_an_error_and_no_damage() {
    let home = Home::new("m v=1 1");
    let path = home.file("m");
    fs::set_permissions(&path, Permissions::from_mode(0o000)).unwrap();

    let output = home.expect(&["repair", "--accept-loss"], 1, &["Permission denied"]);

    assert!(!output.contains("corrupt"), "{output}");
    fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
    home.assert_is_healthy_with(&["m v=1 1"]);
}

#[test]
fn file_that_the_wal_covers_is_not_given_up_and_the_advised_rebuild_brings_it_back() {
    let home = Home::new("other v=1 1");
    home.node.client().write("d", "m v=1 1\nm v=2 2");
    home.node.client().flush();
    corrupt(&home.file("m"));

    let output = home.expect(
        &["repair", "--accept-loss"],
        1,
        &["the WAL still has its points"],
    );
    let home = home.rebuild(&output);

    home.assert_is_healthy_with(&["m v=1 1", "m v=2 2", "other v=1 1"]);
}

#[test]
fn member_of_a_cluster_refuses_and_names_its_own_command() {
    let cluster = Cluster::start(1);

    let (is_success, output) = cluster.nodes[0].sandbox.run_with_config(&[
        "repair",
        "--accept-loss",
        "--url",
        cluster.client(0).url(),
    ]);

    assert!(
        !is_success && output.contains("cluster accept-loss"),
        "{output}"
    );
}

#[test]
fn only_an_administrator_reaches_the_route() {
    let mut home = Home::new("m v=1 1");
    let client = home.node.client();
    client.run("CREATE USER root WITH PASSWORD 'p' WITH ALL PRIVILEGES");
    client.run("CREATE USER writer WITH PASSWORD 'p'; GRANT ALL ON d TO writer");
    home.sandbox.set("auth", "enabled", "true");
    let home = home.restart();
    let path = home.file("m");
    corrupt(&path);
    let name = path
        .strip_prefix(home.sandbox.data_dir())
        .unwrap()
        .to_str()
        .unwrap();

    for (method, query) in [
        ("POST", "step=verify"),
        ("POST", "step=report"),
        ("POST", "step=give_up"),
        ("PUT", &format!("file={name}")),
    ] {
        for (credentials, status) in [("", 401), ("&u=writer&p=p", 403)] {
            let target = format!("/api/v1/repair?{query}{credentials}");
            let reply = home
                .node
                .client()
                .send(method, &target, &[], format!("[{name:?}]"));
            assert_eq!(reply.unwrap().status, status, "{target}");
        }
    }
    assert!(path.exists());

    let password_file = home.sandbox.path().join("password");
    fs::write(&password_file, "p").unwrap();
    let arguments = [
        "repair",
        "--user",
        "root",
        "--password-file",
        password_file.to_str().unwrap(),
    ];
    advice::follow(&home.expect(&arguments, 3, &[]), "hyperbytedb repair");
    assert!(!path.exists());
}
