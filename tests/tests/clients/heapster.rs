//! heapster: its InfluxDB sink.

use process_tests::Sandbox;
use serde_json::json;

use crate::replay::{assert_empty_result, assert_error, assert_written, send};

/// The sink writes to the policy `default`, which InfluxDB has not created automatically since 1.0. On either server,
/// users must create it first.
#[test]
fn sink_can_write_only_after_a_policy_named_default_is_created() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let create = "/query?q=CREATE%20DATABASE%20k8s&params=null";
    for _ in 0..2 {
        assert_empty_result(&send(client, "POST", create, &[("Content-Type", "")], ""));
    }
    let target = "/write?consistency=&db=k8s&precision=&rp=default";
    let lines = "cpu/usage_rate,nodename=n1,type=node value=5i 1700000000000000000\n";
    let rejection = send(client, "POST", target, &[("Content-Type", "")], lines);
    assert_error(&rejection, 500, "retention policy not found: default");
    client.run("CREATE RETENTION POLICY \"default\" ON k8s DURATION 0d REPLICATION 1 DEFAULT");
    assert_written(&send(
        client,
        "POST",
        target,
        &[("Content-Type", "")],
        lines,
    ));
    let rows = client.rows("k8s", "SELECT value FROM \"cpu/usage_rate\"");
    assert_eq!(rows, [[json!(1_700_000_000_000_000_000_i64), json!(5)]]);
}
