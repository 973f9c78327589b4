//! Tests the metadata that is read from a server's directories: identity, warnings and precreated shards.

use chrono::Utc;
use test_support::wait;

use crate::server::InfluxServer;
use crate::{MONDAY, SECOND, assert_same_points, open_path, query_all_points, read};

#[test]
fn backup_and_directory_name_the_same_server_and_a_running_one_is_noticed() {
    let mut server = InfluxServer::start();
    server.query("CREATE DATABASE plant");
    server.write("plant", "autogen", format!("m v=1i {MONDAY}"));
    let before = Utc::now().timestamp() * SECOND;
    let backup = server.backup("portable", &["-portable"]);
    server.write("plant", "autogen", format!("m v=2i {MONDAY}"));

    server.query("CREATE DATABASE later");
    let [old, new] = [&backup, server.directory()].map(|path| open_path(path).expect("a dataset"));
    assert!(old.taken_at >= Some(before) && new.taken_at.is_none());
    assert!(old.schema.index < new.schema.index);
    assert!(old.schema.cluster_id == new.schema.cluster_id && old.schema.cluster_id != 0);
    assert!(new.running_server.is_some() && old.running_server.is_none());
    server.kill();
    assert!(
        open_path(server.directory())
            .expect("a dataset")
            .running_server
            .is_none()
    );
}

#[test]
fn precreated_shard_reads_as_empty() {
    let server = InfluxServer::start();
    // Shard groups are aligned to the year 1. Choose a duration so that the current group ends in 10 to 20 minutes.
    let now = Utc::now().timestamp() + 62_135_596_800;
    let ends_soon = |seconds: &i64| (600..1200).contains(&(seconds - now % seconds));
    let seconds = (3600..).find(ends_soon).expect("a duration");
    server.query(&format!(
        "CREATE DATABASE plant WITH SHARD DURATION {seconds}s"
    ));
    server.write("plant", "autogen", "m v=1");
    wait::until_true("the second shard exists", || server.shards().len() == 2);
    // Touch `meta.db`: the server may have precreated the second group before it created the first shard's directories.
    server.query("CREATE DATABASE later");
    let expected = query_all_points(&server);
    for path in [
        server.directory(),
        &server.backup("portable", &["-portable"]),
    ] {
        let dataset = open_path(path).expect("a dataset");
        let has_files: Vec<bool> = dataset.shards.iter().map(|shard| shard.has_files).collect();
        assert!(has_files == [true, false] && dataset.is_complete("plant", "autogen"));
        assert_same_points(&read(path).0, &expected);
    }
}
