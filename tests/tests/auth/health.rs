//! What `/health` tells those who are not administrators.

use process_tests::{Client, Cluster, Sandbox, wait};

#[test]
fn health_names_a_damaged_file_only_to_an_administrator() {
    let mut sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE clinic");
    client.run("CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES");
    client.run("CREATE USER guest WITH PASSWORD 'pw'");
    client.write("clinic", "diagnoses v=1 1\nintact v=1 1");
    client.flush();
    node.stop();
    for file in sandbox.data_files(".parquet") {
        if file.to_string_lossy().contains("diagnoses") {
            std::fs::remove_file(file).unwrap();
        }
    }

    sandbox.set("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();

    for login in ["", "u=guest&p=pw", "u=root&p=wrong"] {
        let reply = client.get(&format!("/health?{login}"));
        let text = reply.text();
        assert_eq!(reply.status, 503, "{text}");
        assert!(text.contains("1 data file(s) cannot be read"), "{text}");
        for hidden in ["clinic", "diagnoses", "/"] {
            assert!(!text.contains(hidden), "{text}");
        }
        assert_eq!(client.get(&format!("/ready?{login}")).status, 200);
    }

    // On a busy machine, the first check of a password may take longer than `/health` waits.
    assert_eq!(client.get("/api/v1/session?u=root&p=pw").status, 200);
    let reply = client.get("/health?u=root&p=pw");
    assert_eq!(reply.status, 503);
    assert!(reply.text().contains("diagnoses"), "{}", reply.text());
}

#[test]
fn health_of_a_secured_replicator_has_no_path() {
    let mut cluster = Cluster::new(1).with_elections();
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "'made-up-secret'");
    let node = &mut cluster.nodes[0];
    node.start();
    node.wait_for_state("member");
    let replicator = Client::new(&format!("http://{}", node.replicator_address));

    node.kill_database();

    let text = wait::until("the replicator's report", || {
        Some(replicator.get("/health").text()).filter(|text| text.contains("database"))
    });
    assert!(
        text.contains("the database of this node does not respond"),
        "{text}"
    );
    assert!(!text.contains('/'), "{text}");
}
