//! Backups of a node that is reset or restored, and of one whose backup was interrupted.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use process_tests::node::find_files;
use process_tests::{DiskSnapshot, Node, Sandbox, tools};
use serde_json::{Value, json};

fn start(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node
}

fn try_backup(sandbox: &Sandbox, node: &Node, options: &[&str]) -> (bool, String) {
    let backup = ["backup", "--to", "backups", "--json", "--url", node.url()];
    sandbox.run_with_config(&[&backup, options].concat())
}

#[track_caller]
fn backup(sandbox: &Sandbox, node: &Node, options: &[&str]) -> Value {
    let (is_success, output) = try_backup(sandbox, node, options);
    assert!(is_success, "{output}");
    serde_json::from_str(&output).unwrap()
}

#[track_caller]
fn verify(sandbox: &Sandbox) {
    tools::run(&mut sandbox.command(&["backup", "verify", "backups"]));
}

fn stored(sandbox: &Sandbox, directory: &str) -> Vec<PathBuf> {
    find_files(&sandbox.path().join("backups").join(directory), "")
}

fn make_old(path: &Path) {
    let time = SystemTime::now() - Duration::from_secs(2 * 86_400);
    File::open(path).unwrap().set_modified(time).unwrap();
}

#[test]
fn backup_after_a_reset_leaves_the_earlier_backup_intact() {
    let sandbox = Sandbox::new();
    start(&sandbox).stop();
    let snapshot = DiskSnapshot::take(&sandbox);
    for value in [1, 2] {
        snapshot.apply_to(&sandbox);
        let node = sandbox.start();
        node.client().write("d", &format!("m v={value} 1"));
        assert_eq!(backup(&sandbox, &node, &[])["files_copied"], 1);
    }
    assert_eq!(stored(&sandbox, "files").len(), 2);
    verify(&sandbox);
}

#[test]
fn stored_file_with_other_content_is_replaced_only_if_no_backup_lists_it() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().write("d", "m v=1 1");
    backup(&sandbox, &node, &[]);

    // This makes it a backup of another file with the same name and length.
    let file = stored(&sandbox, "files").remove(0);
    let mut content = fs::read(&file).unwrap();
    content[20] ^= 1;
    fs::write(&file, &content).unwrap();
    let manifest_path = stored(&sandbox, "manifests").remove(0);
    let mut manifest: Value = serde_json::from_slice(&fs::read(&manifest_path).unwrap()).unwrap();
    manifest.as_object_mut().unwrap().remove("checksum");
    manifest["tables"][0]["files"][0]["crc32c"] = json!([1]);
    fs::write(&manifest_path, manifest.to_string()).unwrap();

    let (is_success, output) = try_backup(&sandbox, &node, &[]);
    assert!(!is_success && output.contains("other contents"), "{output}");
    assert_eq!(fs::read(&file).unwrap(), content);

    fs::remove_file(&manifest_path).unwrap();
    assert_eq!(backup(&sandbox, &node, &[])["files_copied"], 1);
    verify(&sandbox);
}

#[test]
fn intact_file_is_reused_although_its_manifest_is_corrupt() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().write("d", "m v=1 1");
    backup(&sandbox, &node, &[]);
    fs::write(stored(&sandbox, "manifests").remove(0), "{").unwrap();
    let (is_success, output) = try_backup(&sandbox, &node, &[]);
    assert!(
        is_success && output.contains(r#""files_copied": 0"#),
        "{output}"
    );
}

#[test]
fn keep_and_restore_follow_a_node_across_its_own_restores_but_not_a_second_node() {
    let sandbox = Sandbox::new();
    let restore = ["restore", "--from", "backups", "--force"];
    for count in 1..=3 {
        let node = start(&sandbox);
        node.client().write("d", &format!("m v=1 {count}"));
        assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), count);
        backup(&sandbox, &node, &["--keep", "1"]);
        assert_eq!(stored(&sandbox, "manifests").len(), 1);
        node.stop();
        for _attempt in 0..2 {
            let (is_restored, output) = sandbox.run_with_config(&restore);
            assert!(is_restored, "{output}");
        }
    }

    let second = Sandbox::new();
    std::os::unix::fs::symlink(
        sandbox.path().join("backups"),
        second.path().join("backups"),
    )
    .unwrap();
    assert!(second.run_with_config(&restore).0);
    backup(&second, &second.start(), &["--keep", "1"]);
    assert_eq!(stored(&sandbox, "manifests").len(), 2);
    verify(&sandbox);
}

#[test]
fn keep_follows_a_node_that_was_restored_after_losing_its_catalog() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().write("d", "m v=1 1");
    backup(&sandbox, &node, &[]);
    node.stop();

    fs::remove_dir_all(sandbox.path().join("meta")).unwrap();
    let (is_restored, output) =
        sandbox.run_with_config(&["restore", "--from", "backups", "--force"]);
    assert!(is_restored, "{output}");
    backup(&sandbox, &sandbox.start(), &["--keep", "1"]);
    assert_eq!(stored(&sandbox, "manifests").len(), 1);
}

#[test]
fn keep_spares_the_backups_of_a_node_that_was_replaced_by_another_nodes_backup() {
    let sandboxes = [Sandbox::new(), Sandbox::new()];
    for sandbox in &sandboxes {
        let node = start(sandbox);
        node.client().write("d", "m v=1 1");
        backup(sandbox, &node, &[]);
        node.stop();
    }

    let [replaced, other] = &sandboxes;
    let source = other.path().join("backups").display().to_string();
    let (is_restored, output) =
        replaced.run_with_config(&["restore", "--from", &source, "--force"]);
    assert!(is_restored, "{output}");
    backup(replaced, &replaced.start(), &["--keep", "1"]);
    assert_eq!(stored(replaced, "manifests").len(), 2);
}

#[test]
fn keep_removes_only_old_leftovers_of_its_own_node() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().write("d", "m v=1 1");
    backup(&sandbox, &node, &[]);
    let listed = stored(&sandbox, "files").remove(0);
    let other_node = sandbox.path().join("backups/files/0123456789abcdef");
    fs::create_dir(&other_node).unwrap();

    let leftovers = ["7.parquet", ".8.parquet.part"].map(|name| listed.with_file_name(name));
    let recent = listed.with_file_name("9.parquet");
    let foreign = [
        listed.with_file_name("notes.txt"),
        other_node.join("7.parquet"),
    ];
    for path in leftovers.iter().chain(&foreign) {
        fs::write(path, "x").unwrap();
        make_old(path);
    }
    fs::write(&recent, "x").unwrap();
    make_old(&listed);

    backup(&sandbox, &node, &["--keep", "1"]);
    let next_share = listed.ancestors().nth(5).unwrap().join(".next-share");
    let mut expected = [&foreign[..], &[recent, listed, next_share]].concat();
    expected.sort();
    assert_eq!(stored(&sandbox, "files"), expected);
}

#[test]
fn restore_names_paused_streams_and_active_subscriptions_without_their_secrets() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let destination = Sandbox::new();
    let destination = start(&destination);
    let url = destination.url().replace("://", "://user:hunter2@");
    (node.client()).run(&format!(
        "CREATE SUBSCRIPTION feed ON d.autogen DESTINATIONS ALL '{url}'"
    ));

    let api = |method: &str, path: &str, body: Value| {
        let headers = [("Authorization", "Token any")];
        let target = format!("/api/v2/{path}");
        let reply = node
            .client()
            .send(method, &target, &headers, body.to_string());
        let reply = reply.unwrap();
        assert!(reply.status < 300, "{}", reply.text());
        reply.json()
    };
    let remote =
        json!({"name": "far", "remoteURL": destination.url(), "remoteAPIToken": "hunter2"});
    let stream = json!({
        "name": "sensors",
        "remoteID": api("POST", "remotes", remote)["id"],
        "localBucketID": api("GET", "buckets?name=d/autogen", json!({}))["buckets"][0]["id"],
        "remoteBucketName": "d",
    });
    api("POST", "replications", stream);
    backup(&sandbox, &node, &[]);
    node.stop();

    let (is_restored, output) =
        sandbox.run_with_config(&["restore", "--from", "backups", "--force"]);
    assert!(is_restored && !output.contains("hunter2"), "{output}");
    let paused = r#"paused: stream "sensors", until `hyperbytedb influx replication update"#;
    assert!(output.contains(paused), "{output}");
    assert!(
        output.contains("active: subscription feed on d.autogen"),
        "{output}"
    );
}

#[test]
fn keep_zero_keeps_all_backups_and_says_so() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    backup(&sandbox, &node, &[]);

    let (is_success, output) = try_backup(&sandbox, &node, &["--keep", "0"]);
    assert!(
        is_success && output.contains("keeps all backups"),
        "{output}"
    );
    assert_eq!(stored(&sandbox, "manifests").len(), 2);
}

#[test]
fn keep_spares_the_new_backup_when_an_earlier_one_is_dated_later() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    backup(&sandbox, &node, &[]);
    let earlier = stored(&sandbox, "manifests").remove(0);
    let postdated = earlier.with_file_name("22000101T000000.000Z-1.json");
    fs::rename(earlier, &postdated).unwrap();

    node.client().write("d", "m v=1 1");
    backup(&sandbox, &node, &["--keep", "1"]);
    assert!(!postdated.exists());
    assert_eq!(stored(&sandbox, "manifests").len(), 1);
    verify(&sandbox);
}

#[test]
fn restore_of_one_database_names_the_backup_that_it_has_chosen() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    let run =
        |arguments: &[&str]| tools::run(sandbox.command(arguments).args(["--url", node.url()]));
    let backup = run(&["backup", "--to=backups"]);
    let (name, _) = backup.split_once(": ").unwrap();

    let output = run(&["restore", "--from=backups", "--db=d", "--as=copy"]);

    assert_eq!(output, format!("{name}: restored the database \"copy\"\n"));
}
