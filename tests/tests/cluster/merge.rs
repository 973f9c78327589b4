//! `restore --merge` in a cluster, where a member must know all values before it can tell which are missing.

use std::fs;

use process_tests::{Cluster, advice, wait};

use crate::{COUNT, READ_ALL, assert_mentions, start_with_points};

#[test]
fn merge_waits_for_the_writes_of_other_members_and_reaches_all_of_them() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    let mut cluster = start_with_points(cluster);
    cluster.nodes[0].run("backup --to backups");
    cluster.change_schema(0, "d", "DELETE FROM m WHERE time >= 50");
    cluster.wait_for_count(COUNT, 50);

    cluster.nodes[2].kill_replicator();
    cluster.client(2).write("d", "m v=-1 50");
    let merge = "restore --merge --from backups --apply";
    assert_mentions(&cluster.nodes[0].refusal(merge), "nothing was merged");
    assert_eq!(cluster.client(0).rows("d", COUNT)[0][1], 50);

    cluster.nodes[2].start_replicator();
    cluster.nodes[0].run("cluster status --wait-equal 60");
    assert_mentions(&cluster.nodes[0].run(merge), "added 49 ");
    cluster.wait_for_count(COUNT, 100);
    cluster.wait_for_count(READ_ALL, 99);
}

#[test]
fn member_that_has_lost_a_file_refuses_a_merge() {
    let mut cluster = start_with_points(Cluster::new(1).with_elections());
    cluster.nodes[0].run("backup --to backups");
    cluster.nodes[0].kill();
    for file in cluster.nodes[0].sandbox.data_files(".parquet") {
        fs::write(file, "corrupt").unwrap();
    }
    cluster.nodes[0].start();

    wait::eventually(|| {
        let refusal = cluster.nodes[0].refusal("restore --merge --from backups --apply");
        assert_mentions(&refusal, "accept-loss");
    });
}

#[test]
fn advice_of_a_member_for_its_orphans_merges_their_points() {
    let mut cluster = start_with_points(Cluster::new(1).with_elections());
    let member = &mut cluster.nodes[0];
    member.client().flush();
    let file = member.sandbox.data_files(".parquet").pop().unwrap();
    fs::copy(&file, file.with_extension("parquet.kept")).unwrap();
    let _dropped = member.client().query("d", "DROP MEASUREMENT m");
    member.kill();
    member.start();
    cluster.wait_until_settled();

    let health = cluster.client(0).get("/health").json();
    let merge = advice::find(health["message"].as_str().unwrap(), "hyperbytedb restore");
    let url = cluster.nodes[0].url();
    advice::follow(&format!("`{merge} --url {url} --apply`"), merge);

    cluster.wait_for_count(COUNT, 100);
}
