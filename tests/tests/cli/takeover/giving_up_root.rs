//! The node of the image `drop-in` starts as root, and serves as another user wherever it can.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

use process_tests::https::SelfSignedCert;
use process_tests::node::find_files;
use process_tests::{Node, Sandbox, binary, environment, privileges, tools};
use serde_json::json;

use super::{files_with, in_image, values};
use crate::first_start::influxdb_files::{USUAL_PLACES, container, influxdb_files, listing};

const ROOT: u32 = 0;
const IMAGE_USER: u32 = 1500;
const OTHER_USER: u32 = 4242;

/// A container of `drop-in` whose volume belongs to `owner`, and has InfluxDB's files if there are any.
fn drop_in(files: Option<&Path>, owner: u32, variables: &[&str]) -> Sandbox {
    privileges::require_root();
    let places = files.map_or([""; 3], |_| USUAL_PLACES);
    let mut sandbox = in_image(
        container(files.unwrap_or(Path::new("")), places, variables, ""),
        "drop-in",
    );
    sandbox.set("sql", "enabled", "false");

    // Other users may not enter the checkout.
    let program = sandbox.path().join("hyperbytedb");
    if fs::hard_link(binary::hyperbytedb(), &program).is_err() {
        fs::copy(binary::hyperbytedb(), &program).unwrap();
    }
    sandbox.other_build = Some(sandbox.path().to_path_buf());

    let volume = sandbox.path().join("volume");
    fs::create_dir_all(&volume).unwrap();
    chown(&volume, Some(owner), Some(owner)).unwrap();
    for directory in [sandbox.path(), &volume] {
        fs::set_permissions(directory, Permissions::from_mode(0o755)).unwrap();
    }
    sandbox
}

/// Asserts the real, the effective, the saved and the file system's user of every thread.
#[track_caller]
fn assert_runs_as(sandbox: &Sandbox, node: &Node, user: u32) {
    let expected = format!("Uid:\t{user}\t{user}\t{user}\t{user}\n");
    for thread in fs::read_dir(format!("/proc/{}/task", node.pid()))
        .unwrap()
        .flatten()
    {
        // A thread may have ended since the listing.
        if let Ok(status) = fs::read_to_string(thread.path().join("status")) {
            assert!(status.contains(&expected), "{status}\n{}", sandbox.log());
        }
    }
}

#[test]
fn node_becomes_the_owner_of_its_volume_or_the_images_user_as_root() {
    let files = files_with("m v=1 1");
    for (files, owner, user, catalog) in [
        (None, ROOT, IMAGE_USER, "volume/hyperbytedb/meta"),
        (None, OTHER_USER, OTHER_USER, "volume/meta"),
        (
            Some(files.path()),
            ROOT,
            IMAGE_USER,
            "volume/hyperbytedb/meta",
        ),
        (
            Some(files.path()),
            OTHER_USER,
            OTHER_USER,
            "volume/hyperbytedb/meta",
        ),
    ] {
        let sandbox = drop_in(files, owner, &["INFLUXDB_DB=d"]);
        let list_theirs = || files.map(|_| listing(&sandbox, USUAL_PLACES));
        let before = list_theirs();

        let node = sandbox.start();
        node.client().write("d", "m v=2 1");
        assert_runs_as(&sandbox, &node, user);
        node.stop();

        let node = sandbox.start();
        assert_runs_as(&sandbox, &node, user);
        assert_eq!(values(node.client()), json!([2]));
        assert_eq!(list_theirs(), before);
        assert_eq!(
            sandbox.path().join("volume").metadata().unwrap().uid(),
            owner
        );
        assert_eq!(
            sandbox
                .path()
                .join(catalog)
                .join("CURRENT")
                .metadata()
                .unwrap()
                .uid(),
            user
        );
    }
}

#[test]
fn init_scripts_run_once_and_before_the_node_gives_up_root_as_root() {
    let sandbox = drop_in(
        None,
        ROOT,
        &["HYPERBYTEDB_INIT_DIR=scripts", "HYPERBYTEDB_INIT_PORT=0"],
    );
    let scripts = sandbox.path().join("scripts");
    fs::create_dir(&scripts).unwrap();
    fs::write(
        scripts.join("a.sh"),
        format!("id -u >>'{}/users'", scripts.display()),
    )
    .unwrap();
    fs::set_permissions(&scripts, Permissions::from_mode(0o700)).unwrap();

    sandbox.start().stop();

    assert_runs_as(&sandbox, &sandbox.start(), IMAGE_USER);
    assert_eq!(fs::read_to_string(scripts.join("users")).unwrap(), "0\n");
}

#[test]
fn node_stays_root_and_says_why_until_its_user_can_read_the_key_as_root() {
    let mut sandbox = drop_in(None, ROOT, &[]);
    let tls = SelfSignedCert::new(sandbox.path());
    sandbox
        .launcher
        .push(format!("INFLUXD_TLS_CERT={}", tls.certificate.display()));
    sandbox
        .launcher
        .push(format!("INFLUXD_TLS_KEY={}", tls.key.display()));

    let node = sandbox.start();
    assert!(node.url().starts_with("https:"));
    assert_runs_as(&sandbox, &node, ROOT);
    let log = sandbox.log();
    let reason = log
        .lines()
        .find(|line| line.contains("stays root"))
        .expect(&log);
    assert!(reason.contains("shared.key"), "{reason}");
    node.stop();

    chown(&tls.key, Some(IMAGE_USER), None).unwrap();
    assert_runs_as(&sandbox, &sandbox.start(), IMAGE_USER);
    let files = find_files(&sandbox.path().join("volume"), "");
    assert!(
        files
            .iter()
            .all(|file| file.metadata().unwrap().uid() == IMAGE_USER),
        "{files:?}"
    );
}

#[test]
fn node_serves_as_root_if_the_container_lacks_a_capability_as_root() {
    let files = files_with("m v=1 1");
    for capabilities in ["-all", "-chown", "-setuid", "-setgid", "-dac_override"] {
        let mut sandbox = drop_in(Some(files.path()), ROOT, &[]);
        sandbox.launcher.extend([
            "setpriv".to_string(),
            format!("--bounding-set={capabilities}"),
        ]);

        let node = sandbox.start();

        assert_runs_as(&sandbox, &node, ROOT);
        assert_eq!(values(node.client()), json!([1]), "{capabilities}");
        assert!(sandbox.log().contains("stays root"), "{}", sandbox.log());
    }
}

#[test]
fn node_that_root_has_started_in_the_default_image_stays_root_in_both_images_as_root() {
    let mut sandbox = drop_in(None, ROOT, &["INFLUXDB_DB=d"]);
    let drop_in_launcher = sandbox.launcher.clone();
    sandbox
        .launcher
        .retain(|word| !word.contains("GIVE_UP_ROOT"));
    let node = sandbox.start();
    node.client().write("d", "m v=1 1");
    assert_runs_as(&sandbox, &node, ROOT);
    node.stop();

    sandbox.launcher = drop_in_launcher;
    let node = sandbox.start();
    assert_runs_as(&sandbox, &node, ROOT);
    assert_eq!(values(node.client()), json!([1]));
    node.stop();

    // That is what the warning advises.
    let mut chown = environment::command("chown");
    tools::run(
        chown
            .args(["-R", "1500:1500", "files", "wal", "meta"])
            .current_dir(sandbox.path().join("volume")),
    );
    assert_runs_as(&sandbox, &sandbox.start(), IMAGE_USER);
}

#[test]
fn node_gives_up_root_after_a_takeover_from_directories_that_have_a_second_name_as_root() {
    let files = files_with("m v=1 1");
    let sandbox = drop_in(Some(files.path()), ROOT, &[]);
    std::os::unix::fs::symlink("volume", sandbox.path().join("link")).unwrap();
    let conf = "[meta]\ndir = 'link/meta'\n[data]\ndir = 'link/data'\nwal-dir = 'link/wal'\n";
    fs::write(sandbox.path().join("influxdb.conf"), conf).unwrap();

    assert_runs_as(&sandbox, &sandbox.start(), IMAGE_USER);
}

#[test]
fn root_resets_a_password_and_the_node_can_still_use_its_catalog_as_root() {
    let sandbox = drop_in(
        Some(influxdb_files().path()),
        ROOT,
        &["INFLUXDB_HTTP_AUTH_ENABLED=true"],
    );
    sandbox.start().stop();
    fs::write(sandbox.path().join("password"), "new").unwrap();

    tools::run(&mut sandbox.command(&["reset-password", "anna", "--password-file", "password"]));

    let files = find_files(&sandbox.path().join("volume/hyperbytedb/meta"), "");
    assert!(
        files
            .iter()
            .all(|file| file.metadata().unwrap().uid() == IMAGE_USER)
    );
    let node = sandbox.start();
    assert_eq!(
        node.client().get("/query?u=anna&p=new&q=SHOW+USERS").status,
        200
    );
}
