//! What is read from the bucket leaves the disk again, and the bucket keeps what readers need.

use std::fs;

use process_tests::client::url_encode;
use process_tests::cluster::wipe;
use process_tests::disk::SmallDisk;
use process_tests::wait;

use super::Fixture;

#[test]
fn recovery_leaves_no_download_on_the_disk() {
    let fixture = Fixture::new();
    fixture.start_with("a v=1 1\nb v=1 1").stop();
    wipe(fixture.sandbox.path(), &["data", "wal", "meta"]);

    let (is_recovered, output) = fixture
        .sandbox
        .run_with_config(&["recover", "--from", "s3"]);

    assert!(is_recovered, "{output}");
    let markers = fixture.sandbox.data_files(".parquet.away");
    assert_eq!(markers.len(), 2);
    assert_eq!(fixture.sandbox.data_files("").len(), 2);
}

#[test]
fn object_of_a_dropped_file_stays_until_the_backup_that_holds_it_ends() {
    let mut fixture = Fixture::new();
    fixture.sandbox.set("storage.s3", "cache_max_mb", "0");
    let node = fixture.start_with("held v=1 1");
    let client = node.client();
    fixture.wait_for_eviction();
    let (path, object) = fixture.file_and_object("held");
    let content = fs::read(&object).unwrap();
    let backup = client
        .send("POST", "/api/v1/backup", &[], "")
        .unwrap()
        .json();
    let target = format!("/api/v1/backup?id={}", backup["id"].as_str().unwrap());

    // The later file shows when the mirror has come to its deletes.
    fixture.upload(&node, "d", "later v=1 1");
    let (_, later_object) = fixture.file_and_object("later");
    let _dropped = client.query("d", "DROP MEASUREMENT held; DROP MEASUREMENT later");
    wait::until("the other object is deleted", || {
        (!later_object.exists()).then_some(())
    });

    let copy = client.get(&format!("{target}&file={}", url_encode(&path)));
    assert!(copy.body == content, "{}", copy.text());
    client.send("DELETE", &target, &[], "").unwrap();
    wait::until("the held object is deleted", || {
        (!object.exists()).then_some(())
    });
}

#[test]
fn query_that_would_take_the_space_of_writes_fails_and_writes_go_on_as_root() {
    let mut fixture = Fixture::new();
    fixture.sandbox.set("storage.s3", "cache_max_mb", "0");
    fixture.sandbox.set("storage", "disk_min_free_mb", "8");
    let data_dir = fixture.sandbox.data_dir();
    let _disk = SmallDisk::mount(&data_dir, 24);
    let node = fixture.start_with("m v=1 1");
    let client = node.client();
    fixture.wait_for_eviction();

    let filler = data_dir.join("filler");
    fs::write(&filler, vec![1; 12 << 20]).unwrap();
    let error = client.query_error("d", "SELECT v FROM m");
    assert!(error.contains("keeps free for writes"), "{error}");
    client.write("d", "m v=2 2");

    fs::remove_file(filler).unwrap();
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 2);
}
