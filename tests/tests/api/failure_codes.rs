//! The codes by which the subcommands tell failures apart.

use process_tests::Sandbox;

const CODE_HEADER: &str = "X-Hyperbytedb-Code";

#[test]
fn rejected_write_has_the_code_of_its_reason() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d WITH DURATION 1d");
    client.write("d", "m v=1");
    for (database, lines, status, code) in [
        ("d", "m v=2", 204, ""),
        ("d", "m v=", 400, "malformed"),
        ("d", "m v=2\nm v=", 400, "malformed"),
        ("d", "m v=2\nm v=2 1", 400, "expired"),
        ("d", "m v=true\nm v=2 1", 400, "partial_write"),
        ("d", "m,time=a v=2", 400, "partial_write"),
        ("missing", "m v=2", 404, "other"),
    ] {
        let reply = client.try_write(database, lines).unwrap();
        let answer = (reply.status, reply.header(CODE_HEADER));
        assert_eq!(answer, (status, code), "{lines}: {}", reply.text());
    }
}

#[test]
fn failed_change_has_the_code_of_its_reason_and_status_200() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE USER u WITH PASSWORD 'a'");
    client.write("d", "a v=1 1\nb v=1 1");
    for (statement, code) in [
        ("CREATE DATABASE d", ""),
        ("CREATE DATABASE d WITH NAME year", "policy_conflict"),
        (
            "CREATE RETENTION POLICY autogen ON d DURATION 1d REPLICATION 1",
            "already_exists",
        ),
        (
            "CREATE DATABASE e; CREATE USER u WITH PASSWORD 'b'",
            "already_exists",
        ),
        ("ALTER MEASUREMENT a RENAME TO b", "already_exists"),
        (
            "CREATE RETENTION POLICY p ON \"already exists\" DURATION 1d REPLICATION 1",
            "other",
        ),
    ] {
        let reply = client.try_query("d", statement).unwrap();
        let answer = (reply.status, reply.header(CODE_HEADER));
        assert_eq!(answer, (200, code), "{statement}: {}", reply.text());
    }
}
