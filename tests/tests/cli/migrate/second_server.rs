//! A run from a second server does not take the points of the first for deleted.

use process_tests::InfluxDb;

use super::finish::point_count;
use super::{CommandOutput, DAY_NS, START_NS, TargetNode, path_str};

const REFUSED: &str = "seems to be from another InfluxDB";

/// A server with a point of `d` in each week, and with `extra_shards` of another database after each of them.
fn site(name: &str, weeks: i64, extra_shards: i64) -> InfluxDb {
    let influxdb = InfluxDb::start_with(&[("INFLUXDB_SUBSCRIBER_ENABLED", "true")]);
    let client = influxdb.client();
    client.run("CREATE DATABASE d; CREATE DATABASE extra WITH DURATION INF SHARD DURATION 1d");
    for week in 0..weeks {
        let time = START_NS + week * 7 * DAY_NS;
        client.write("d", &format!("m,site={name} v=1 {time}"));
        for day in 0..extra_shards {
            client.write("extra", &format!("m v=1 {}", time + day * DAY_NS));
        }
    }
    influxdb
}

#[test]
fn server_that_shares_only_its_first_shard_is_refused_even_if_it_has_the_same_points() {
    let first = site("north", 36, 0);
    let second = site("north", 35, 2);
    let target = TargetNode::start();
    target
        .migrate("run", first.client().url())
        .assert(0, "equal");

    target
        .migrate("run", second.client().url())
        .assert(1, REFUSED);

    assert_eq!(point_count(target.node.client(), "d"), 36);
}

#[test]
fn server_with_the_same_shards_and_other_points_is_refused_by_url_and_by_directory() {
    let first = site("north", 3, 0);
    let second = site("south", 3, 0);
    let target = TargetNode::start();
    target
        .migrate("run", first.client().url())
        .assert(0, "equal");

    let url = second.client().url();
    let subscribe = [
        "shadow",
        "subscribe",
        "--from",
        url,
        "--to",
        target.node.url(),
    ];
    let output = target.sandbox.command(&subscribe).output().unwrap();
    CommandOutput::from(output).assert(1, REFUSED);
    target.migrate("run", url).assert(1, REFUSED);
    let files = second.stop();
    target
        .migrate("finish", path_str(files.path()))
        .assert(1, REFUSED);

    // The first server is still accepted, although it has replaced all points of its oldest shard.
    let old = first.client();
    let _deleted = old.query("d", &format!("DELETE FROM m WHERE time = {START_NS}"));
    old.write("d", &format!("m,site=north v=2 {}", START_NS + 1));
    let files = first.stop();
    target
        .migrate("finish", path_str(files.path()))
        .assert(0, "Removed 1 point");
    let north = "SELECT v FROM m WHERE site = 'north'";
    assert_eq!(target.node.client().rows("d", north).len(), 3);
}

#[test]
fn server_whose_agent_has_the_same_host_name_and_some_of_the_same_values_is_refused() {
    let [first, second] = [10, 70].map(|load| {
        let influxdb = InfluxDb::start();
        influxdb.client().run("CREATE DATABASE d");
        let lines: String = (0..360)
            .map(|time| format!("m,host=raspberrypi guest=0,v={load} {time}\n"))
            .collect();
        influxdb.client().write("d", &lines);
        influxdb
    });
    let target = TargetNode::start();
    target
        .migrate("run", first.client().url())
        .assert(0, "equal");

    target
        .migrate("run", second.client().url())
        .assert(1, REFUSED);

    assert_eq!(target.node.client().rows("d", "SELECT v FROM m")[0][1], 10);
}
