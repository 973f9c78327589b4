//! The condition of a delete is read again from Raft, the catalog, backups and the S3 manifest, however it is nested.

use std::collections::BTreeSet;

use process_tests::mirror::MirrorObjects;
use process_tests::random::{SeededRng, seed};
use process_tests::{
    Client, Cluster, Reply, S3Service, Sandbox, environment, tests_path, tools, wait,
};
use serde_json::{Value, json};

use crate::{COUNT, assert_mentions};

/// The manual's limit.
const MAX_DEPTH: usize = 60;
const HOSTS: usize = 200;

struct Condition {
    text: String,
    /// The form in which it must be stored.
    stored: Value,
    /// The hosts that the text selects.
    hosts: BTreeSet<usize>,
}

/// An `AND` gets comparisons that exclude a host and an `OR` those that add one, so that deep levels still count.
fn random_comparison(rng: &mut SeededRng, is_negated: bool) -> Condition {
    let host = rng.below(HOSTS);
    let (text, stored) = match (is_negated, rng.below(4)) {
        (false, 0) => (
            format!("h =~ /h{host}x/"),
            json!({ "Match": ["h", format!("h{host}x")] }),
        ),
        (true, 0) => (
            format!("h !~ /h{host}x/"),
            json!({ "NotMatch": ["h", format!("h{host}x")] }),
        ),
        (false, _) => (
            format!("h = 'h{host}x'"),
            json!({ "Equal": ["h", format!("h{host}x")] }),
        ),
        (true, _) => (
            format!("h != 'h{host}x'"),
            json!({ "NotEqual": ["h", format!("h{host}x")] }),
        ),
    };

    let hosts = (0..HOSTS)
        .filter(|other| (*other == host) != is_negated)
        .collect();
    Condition {
        text,
        stored,
        hosts,
    }
}

/// `depth` alternating runs of `AND` and `OR`, each with up to `width` further comparisons in nested parentheses.
fn random_condition(rng: &mut SeededRng, depth: usize, width: usize) -> Condition {
    let mut is_and = rng.below(2) == 0;
    let Condition {
        mut text,
        mut stored,
        mut hosts,
    } = random_comparison(rng, is_and);

    for _ in 0..depth {
        let operator = if is_and { "And" } else { "Or" };
        let mut run = vec![stored];
        for _ in 0..=rng.below(width) {
            let next = random_comparison(rng, is_and);
            hosts = if is_and {
                &hosts & &next.hosts
            } else {
                &hosts | &next.hosts
            };
            if rng.below(2) == 0 {
                text = format!("({text}) {operator} {}", next.text);
                run.push(next.stored);
            } else {
                text = format!("({}) {operator} (({text}))", next.text);
                run.insert(0, next.stored);
            }
        }
        stored = json!({ operator: run });
        is_and = !is_and;
    }
    Condition {
        text,
        stored,
        hosts,
    }
}

/// Each host has one point, whose time is its number.
fn write_hosts(client: &Client, measurement: &str) {
    let lines: String = (0..HOSTS)
        .map(|host| format!("{measurement},h=h{host}x v=1 {host}\n"))
        .collect();
    client.write("d", &lines);
}

fn assert_deleted(client: &Client, database: &str, conditions: &[Condition]) {
    for (index, condition) in conditions.iter().enumerate() {
        let rows = client.rows(database, &format!("SELECT v FROM m{index}"));
        let remaining: Vec<_> = rows.iter().map(|row| row[0].clone()).collect();
        let expected: Vec<_> = (0..HOSTS)
            .filter(|host| !condition.hosts.contains(host))
            .collect();
        assert_eq!(remaining, expected, "{}", condition.text);
    }
}

fn assert_stored(manifest: &Value, conditions: &[Condition]) {
    let tombstones = manifest["tombstones"].as_array().unwrap();
    assert_eq!(tombstones.len(), conditions.len());
    for (tombstone, condition) in tombstones.iter().zip(conditions) {
        assert_eq!(tombstone[1]["series"], condition.stored);
    }
}

fn start_backup(client: &Client) -> Reply {
    client.send("POST", "/api/v1/backup", &[], "").unwrap()
}

fn cluster_that_keeps_tombstones(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count).with_elections();
    cluster.set("cluster", "anti_entropy_enabled", "false");
    cluster.set("compaction", "enabled", "false");
    cluster
}

/// The test parses the manifests with the default limit of `serde_json`, as earlier builds do.
#[test]
fn every_accepted_condition_keeps_its_form_and_meaning_in_all_encodings() {
    let rng = &mut SeededRng::new(seed());
    let mut conditions = Vec::new();
    for _ in 0..6 {
        let depth = rng.below(MAX_DEPTH);
        conditions.push(random_condition(rng, depth, 4));
        conditions.push(random_condition(rng, MAX_DEPTH, 2));
        conditions.push(random_condition(rng, 2, 100));
    }

    let service = S3Service::s3s();
    let mut cluster = cluster_that_keeps_tombstones(1);
    MirrorObjects::configure(&service, &mut cluster.nodes[0].sandbox);
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    for index in 0..conditions.len() {
        write_hosts(cluster.client(0), &format!("m{index}"));
    }
    cluster.client(0).flush();

    for (index, condition) in conditions.iter().enumerate() {
        cluster.change_schema(
            0,
            "d",
            &format!("DELETE FROM m{index} WHERE {}", condition.text),
        );
    }
    let too_deep = format!(
        "DELETE WHERE {}",
        random_condition(rng, MAX_DEPTH + 1, 1).text
    );
    assert_mentions(
        &cluster.client(0).query_error("d", &too_deep),
        "more than 60 levels",
    );
    assert_deleted(cluster.client(0), "d", &conditions);

    let mirror = MirrorObjects::new(&service, 1);
    wait::eventually(|| assert_stored(&mirror.manifest(), &conditions));

    let node = &mut cluster.nodes[0];
    node.kill();
    node.start();
    assert_deleted(node.client(), "d", &conditions);
    assert_stored(&start_backup(node.client()).json()["manifest"], &conditions);

    cluster.wait_for_leader();
    cluster.nodes[0].run("backup --to backup");
    cluster.nodes[0].run("restore --from backup --database d --as copy");
    assert_deleted(cluster.client(0), "copy", &conditions);
}

#[test]
fn predicate_of_a_thousand_terms_still_applies_after_a_restart() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    write_hosts(node.client(), "m");
    node.client().flush();

    let predicate = ["h='h7x'"; 1000].join(" AND ");
    let body = json!({ "start": "1970-01-01T00:00:00Z", "stop": "1971-01-01T00:00:00Z", "predicate": predicate });
    let reply = node
        .client()
        .send("POST", "/api/v2/delete?bucket=d", &[], body.to_string())
        .unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());

    node.kill();
    assert_eq!(sandbox.start().client().rows("d", COUNT)[0][1], HOSTS - 1);
}

/// The last build that stored conditions as binary trees wrote the fixture, and could not open it again. Its file has one
/// point for each of the hosts 0 to 599, with that number as its value. A delete of the hosts 0 to 500 is nested 500
/// levels deep, which was the limit.
#[test]
fn deepest_delete_of_an_earlier_build_survives_a_start_a_backup_and_a_snapshot() {
    let mut cluster = cluster_that_keeps_tombstones(2);
    let fixture = tests_path("../hyperbytedb/crates/storage/storage/tests/fixtures/deep-delete/.");
    tools::run(
        environment::command("cp")
            .arg("-r")
            .arg(fixture)
            .arg(cluster.nodes[0].sandbox.path()),
    );

    let assert_points = |client: &Client, database: &str| {
        assert_eq!(
            client.rows(database, "SELECT count(v), min(v) FROM m"),
            [[0, 99, 501]]
        );
    };
    let assert_intact = |client: &Client| {
        assert_points(client, "d");
        assert_mentions(&start_backup(client).text(), &r#"{"Or":["#.repeat(500));
    };

    cluster.nodes[0].run_standalone(|node| {
        assert_intact(node.client());
        node.run("backup --to backup");
        node.run("restore --from backup --database d --as copy");
        assert_points(node.client(), "copy");
    });

    let cluster = cluster.start_unsettled();
    cluster.wait_for_count(COUNT, 99);
    // The first node still has the tombstone, so the snapshot from which the second one started had it too.
    assert_intact(cluster.client(0));
}
