//! Tokens in a cluster.

use process_tests::cluster::RECOVERY_TIMEOUT;
use process_tests::{Cluster, wait};

use super::{Caller, OPERATOR, on_bucket, setup_body};

fn wait_for_status(description: &str, expected: u16, status: impl Fn() -> u16) {
    wait::until(description, RECOVERY_TIMEOUT, || {
        (status() == expected).then_some(())
    });
}

#[test]
fn revoked_token_is_dead_on_every_node_also_one_that_was_down_or_wiped() {
    let mut cluster = Cluster::new(3);
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    let operator = |cluster: &Cluster, index| Caller::new(cluster.client(index), OPERATOR);
    let set_up = |caller: Caller| caller.api("POST", "setup", &setup_body()).status;
    cluster.nodes[0].start();
    assert_eq!(set_up(operator(&cluster, 0)), 503);
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    // An attempt whose outcome was unknown may have succeeded.
    wait::until("the set-up is done", RECOVERY_TIMEOUT, || {
        [201, 422]
            .contains(&set_up(operator(&cluster, 1)))
            .then_some(())
    });
    wait_for_status("every node votes", 204, || {
        let statuses = (0..3).map(|index| operator(&cluster, index).write("first", "m v=1").status);
        statuses.max().unwrap()
    });
    let bucket = operator(&cluster, 0).create_bucket("shared");
    let [(kept, _), (revoked, path)] =
        [(); 2].map(|()| operator(&cluster, 1).create_token(&[on_bucket("write", &bucket)]));
    let write = |cluster: &Cluster, index, token: &Caller| {
        let caller = Caller::new(cluster.client(index), &token.token);
        caller.write(&bucket, "m v=1").status
    };
    for index in 0..3 {
        wait_for_status("the token works", 204, || write(&cluster, index, &revoked));
    }

    cluster.nodes[2].kill();
    wait::until("the token is revoked", RECOVERY_TIMEOUT, || {
        let reply = operator(&cluster, 0).api("DELETE", &path, &serde_json::Value::Null);
        [204, 404].contains(&reply.status).then_some(())
    });
    cluster.nodes[2].start();
    for index in 0..3 {
        wait_for_status("the token is dead", 401, || {
            write(&cluster, index, &revoked)
        });
    }

    cluster.nodes[2].kill();
    cluster.nodes[2].wipe();
    cluster.nodes[2].start();
    assert!([422, 503].contains(&set_up(operator(&cluster, 2))));
    wait_for_status("the other token is back", 204, || write(&cluster, 2, &kept));
    assert_eq!(write(&cluster, 2, &revoked), 401);
}
