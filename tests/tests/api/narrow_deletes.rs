//! A delete in InfluxQL is refused if it would remove points that it has not named.

use process_tests::client::url_encode;
use process_tests::{Client, Node, Sandbox, advice};

/// Has the same two series in the policies `autogen` and `archive`, where they are older.
fn start_with_archive(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    let client = node.client();
    client
        .run("CREATE DATABASE d; CREATE RETENTION POLICY archive ON d DURATION INF REPLICATION 1");
    client.write("d", "m,host=a v=1 20\nm,host=b v=2 20\nraw,host=a v=3 20");
    client
        .send("POST", "/write?db=d&rp=archive", &[], "m,host=a v=1 10")
        .unwrap();
    node
}

/// The points of `m` in `autogen` and in `archive`.
fn counts(client: &Client) -> [usize; 2] {
    ["autogen", "archive"]
        .map(|policy| client.rows("d", &format!("SELECT v FROM {policy}.m")).len())
}

/// The error of a statement that is sent with the parameter `rp`.
fn error_with_policy(client: &Client, policy: &str, statement: &str) -> Option<String> {
    let target = format!("/query?db=d&rp={policy}&q={}", url_encode(statement));
    let reply = client.send("POST", &target, &[], ()).unwrap().json();
    reply["results"][0]["error"].as_str().map(str::to_string)
}

#[test]
fn comparison_that_is_true_only_because_its_key_is_no_tag_is_refused() {
    let sandbox = Sandbox::new();
    let node = start_with_archive(&sandbox);
    let client = node.client();

    for condition in [
        "hots != 'a'",
        "hots = ''",
        "hots !~ /a/",
        "hots =~ /a|^$/",
        "v::tag != 'a'",
        "host = 'b' OR hots != 'a'",
        "_name = 'm' AND hots != 'a'",
    ] {
        for statement in ["DELETE FROM m", "DROP SERIES FROM /./", "DELETE"] {
            let error = client.query_error("d", &format!("{statement} WHERE {condition}"));
            assert!(error.contains("is no tag of the selected"), "{error}");
        }
    }
    for harmless in [
        "FROM m WHERE hots = 'a'",
        "FROM m WHERE hots != ''",
        "FROM m WHERE hots =~ /a/",
        "FROM m WHERE hots != 'a' AND hots != ''",
        "FROM absent WHERE hots != 'a'",
        "WHERE _name = 'absent' AND hots != 'a'",
    ] {
        let _done = client.query("d", &format!("DELETE {harmless}"));
    }
    assert_eq!(counts(client), [2, 1]);

    for _repetition in 0..2 {
        let _done = client.query("d", "DELETE FROM m WHERE host != 'c'");
        assert_eq!(counts(client), [0, 0]);
    }
}

#[test]
fn delete_with_a_policy_parameter_is_refused_exactly_if_it_has_points_in_another_policy() {
    let sandbox = Sandbox::new();
    let node = start_with_archive(&sandbox);
    let client = node.client();

    let mut refusal = String::new();
    for (policy, statement) in [
        ("misspelt", "DELETE FROM raw"),
        ("autogen", "DELETE WHERE time < 15"),
        ("autogen", "DELETE FROM archive.raw, m"),
        ("autogen", "DROP SERIES WHERE host = 'a'"),
        ("autogen", "DROP MEASUREMENT m"),
    ] {
        refusal = error_with_policy(client, policy, statement).expect(statement);
        assert!(refusal.contains("nothing was removed"), "{refusal}");
    }
    assert_eq!(counts(client), [2, 1]);
    assert_eq!(client.rows("d", "SELECT v FROM raw").len(), 1);

    for (statement, expected) in [
        ("DROP MEASUREMENT raw", [2, 1]),
        ("DROP SERIES FROM m WHERE host = 'b'", [1, 1]),
        ("DELETE FROM m WHERE time > 15", [0, 1]),
        (advice::find(&refusal, "DELETE"), [0, 1]),
        ("DELETE FROM archive.m", [0, 0]),
    ] {
        assert_eq!(error_with_policy(client, "autogen", statement), None);
        assert_eq!(counts(client), expected, "{statement}");
    }
}

#[test]
fn delete_with_an_empty_policy_parameter_reaches_all_policies() {
    let sandbox = Sandbox::new();
    let node = start_with_archive(&sandbox);

    assert_eq!(error_with_policy(node.client(), "", "DELETE FROM m"), None);

    assert_eq!(counts(node.client()), [0, 0]);
}

#[test]
fn tag_of_a_policy_or_measurement_that_a_comparison_does_not_reach_is_no_excuse() {
    let sandbox = Sandbox::new();
    let node = start_with_archive(&sandbox);
    let client = node.client();
    client.write("d", "other,room=x v=1 20");
    let lines = "m,dc=x v=1 10";
    client
        .send("POST", "/write?db=d&rp=archive", &[], lines)
        .unwrap();

    for statement in [
        "DELETE FROM m WHERE dc != 'x' AND time > 15",
        "DELETE WHERE (_name = 'm' AND room != 'x' OR _name = 'other' AND room = 'y') AND time > 15",
    ] {
        let error = error_with_policy(client, "autogen", statement).expect(statement);
        assert!(error.contains("is no tag of the selected"), "{error}");
    }
    assert_eq!(counts(client), [2, 2]);
}
