//! A delete removes the same points whichever node gets it, or is refused.

use process_tests::cluster::ClusterNode;
use process_tests::{Client, Cluster, Sandbox};
use proto::member::MemberState;
use proto::v1::{OpenGapsRequest, Watermark};

use crate::member_states::{connect_as_replicator, enter_state};
use crate::{COUNT, assert_mentions, start_with_points};

const DAY_NS: u64 = 86_400_000_000_000;
/// The first Monday of 1970, on which shards of a day and of a week both begin.
const MONDAY_NS: u64 = 4 * DAY_NS;
const CREATE: &str = "CREATE DATABASE d WITH SHARD DURATION 1d NAME autogen";

fn write_days(client: &Client, days: &[u64]) {
    for day in days {
        client.write("d", &format!("m v={day} {}", MONDAY_NS + day * DAY_NS));
    }
}

fn stored_days(client: &Client) -> Vec<u64> {
    let rows = client.rows("d", "SELECT v FROM m");
    rows.iter().map(|row| row[1].as_u64().unwrap()).collect()
}

fn shard_ids(client: &Client) -> Vec<u64> {
    let rows = client.rows("", "SHOW SHARDS");
    rows.iter().map(|row| row[0].as_u64().unwrap()).collect()
}

#[test]
fn shard_id_means_the_same_points_on_another_node_and_after_a_restart() {
    let mut cluster = Cluster::new(2).with_elections().start_all();
    cluster.change_schema(0, "", CREATE);
    write_days(cluster.client(0), &[3]);
    let newest = shard_ids(cluster.client(0))[0];
    write_days(cluster.client(0), &[1, 0, 2]);
    cluster.wait_for_count(COUNT, 4);

    let ids = shard_ids(cluster.client(0));
    assert_eq!(shard_ids(cluster.client(1)), ids);
    assert_eq!(ids[3], newest);
    assert!(ids.iter().all(|id| *id < 1 << 53), "{ids:?}");
    cluster.change_schema(1, "", &format!("DROP SHARD {}", ids[0]));

    cluster.client(1).flush();
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    cluster.change_schema(1, "", &format!("DROP SHARD {}", ids[1]));
    cluster.wait_for_count(COUNT, 2);
    assert_eq!(stored_days(cluster.client(0)), [2, 3]);
}

#[test]
fn shard_id_outlives_a_rename_but_not_its_database_or_its_duration() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run(CREATE);
    write_days(client, &[0, 1]);

    for change in [
        &format!("DROP DATABASE d; {CREATE}"),
        "ALTER RETENTION POLICY autogen ON d SHARD DURATION 7d",
    ] {
        let monday = shard_ids(client)[0];
        client.run(change);
        write_days(client, &[0, 1]);

        client.run(&format!("DROP SHARD {monday}"));
        assert_eq!(stored_days(client), [0, 1], "{change}");
    }

    let week = shard_ids(client)[0];
    client.run(&format!("ALTER DATABASE d RENAME TO e; DROP SHARD {week}"));
    assert!(client.rows("e", "SELECT v FROM m").is_empty());
}

fn open_gap(node: &ClusterNode) {
    let through = vec![Watermark {
        origin_node: 3,
        log_id: 7,
        position: 20,
    }];
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = connect_as_replicator(node).await;
        client.open_gaps(OpenGapsRequest { through }).await.unwrap();
    });
}

#[test]
fn node_that_lacks_points_refuses_only_the_deletes_that_depend_on_them() {
    const REFUSED: &str = "only a complete node can tell";
    const INVALID: &str = "invalid condition on tags";
    // The replicator is stopped, so that it repairs nothing. A delete that the node accepts fails only there.
    const ACCEPTED: &str = "the replicator of this node does not respond";

    let mut cluster = Cluster::new(1).with_elections();
    cluster.set("cluster", "read_while_syncing", "true");
    let mut cluster = start_with_points(cluster);
    let node = &mut cluster.nodes[0];
    node.client().write("d", "m,host=a v=1 1");
    node.client()
        .run("CREATE RETENTION POLICY year ON d DURATION 52w REPLICATION 1");
    node.client().run(
        "CREATE CONTINUOUS QUERY q ON d BEGIN SELECT mean(v) INTO year.job FROM job GROUP BY time(1h) END",
    );
    node.kill_replicator();

    let drop_known_shard = format!("DROP SHARD {}", shard_ids(node.client())[0]);
    let answer = |statement: &str| node.client().try_query("d", statement).unwrap().text();
    let check = |with_known_tag| {
        for (statement, expected) in [
            ("DELETE FROM job WHERE status != 'ok'", REFUSED),
            (
                "DROP SERIES FROM m WHERE host = 'a' OR status != 'ok'",
                REFUSED,
            ),
            ("DELETE FROM m, job WHERE host != 'a'", REFUSED),
            ("DELETE FROM year.m WHERE host != 'a'", REFUSED),
            ("DELETE WHERE _name != 'm'", REFUSED),
            ("DELETE WHERE _name::tag != 'm'", REFUSED),
            ("DELETE WHERE host != 'a'", REFUSED),
            ("DELETE FROM /./ WHERE host = ''", REFUSED),
            ("DROP SHARD 5", REFUSED),
            ("DELETE FROM job WHERE status::field != 'ok'", INVALID),
            ("DELETE FROM m WHERE host != 'a'", with_known_tag),
            ("DROP SERIES WHERE host = 'a'", with_known_tag),
            ("DELETE FROM job WHERE status::tag != 'ok'", ACCEPTED),
            ("DELETE FROM job WHERE time < 5", ACCEPTED),
            (
                "DELETE FROM job WHERE time < now() - 30d",
                "would also remove the roll-up",
            ),
            ("DELETE FROM autogen.job WHERE time < now() - 30d", ACCEPTED),
            ("DELETE FROM job WHERE time >= 1789948808", "has no unit"),
            (&drop_known_shard, ACCEPTED),
        ] {
            let answer = answer(statement);
            assert!(answer.contains(expected), "{statement}: {answer}");
        }
    };

    node.client().run("DROP SHARD 5");
    assert_mentions(&answer("DELETE FROM job WHERE status != 'ok'"), ACCEPTED);

    open_gap(node);
    check(ACCEPTED);

    enter_state(node, MemberState::Syncing);
    check(REFUSED);
    assert_mentions(&answer("DROP SHARD 5"), "state is syncing");
}
