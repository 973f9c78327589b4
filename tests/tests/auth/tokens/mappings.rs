//! Mappings give buckets further names for clients of 1.x, and nobody a right.

use process_tests::{advice, tools};
use serde_json::json;

use super::{Caller, on_all, on_bucket, secured, set_up, succeeded, text};

fn map(caller: &Caller, status: u16, database: &str, policy: &str, bucket: &str) -> String {
    let body = json!({ "database": database, "retention_policy": policy, "bucketID": bucket });
    let mapping = caller.expect(status, "POST", "dbrps", &body);
    format!("dbrps/{}", mapping["id"].as_str().unwrap_or_default())
}

fn write(caller: &Caller, names: &str, line: &str) -> u16 {
    caller
        .send("POST", &format!("/write?{names}"), line.as_bytes())
        .status
}

fn fill(caller: &Caller, buckets: &[String]) {
    for bucket in buckets {
        assert_eq!(caller.write(bucket, "m v=1 1").status, 204);
    }
}

/// Asks in Flux, which follows no mapping.
fn have_points<const N: usize>(caller: &Caller, buckets: &[String; N]) -> [bool; N] {
    buckets.each_ref().map(|id| {
        let script = format!(r#"from(bucketID: "{id}") |> range(start: 0) |> filter(fn: (r) => r._measurement == "m")"#);
        let reply = caller.api("POST", "query", &json!({ "query": script }));
        assert_eq!(reply.status, 200, "{}", reply.text());
        reply.text().contains(",v,m")
    })
}

#[test]
fn mapped_names_lead_to_their_buckets_in_writes_queries_and_deletes() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let [sensors, archive] = ["sensors", "archive"].map(|name| operator.create_bucket(name));
    map(&operator, 201, "farm", "raw", &sensors);
    let century = map(&operator, 201, "farm", "century", &archive);
    map(&operator, 422, "farm", "raw", &archive);
    // Agents do this whenever they start.
    operator.run("", "CREATE DATABASE farm");
    assert_eq!(write(&operator, "db=farm", "fresh v=1 1"), 204);
    assert_eq!(write(&operator, "db=farm&rp=century", "old v=2 1"), 204);
    assert!(
        operator
            .run("sensors", "SELECT v FROM fresh")
            .contains(",1]")
    );
    assert!(
        operator
            .run("", "SHOW USERS; SELECT v FROM farm.century.old")
            .contains(",2]")
    );
    let measurements = operator.query("farm", "SHOW MEASUREMENTS").json();
    assert_eq!(
        measurements["results"][0]["series"][0]["values"],
        json!([["fresh"], ["old"]])
    );
    operator.run("farm", "SELECT v INTO century.copy FROM fresh");
    assert!(
        operator
            .run("archive", "SELECT v FROM copy")
            .contains(",1]")
    );

    let changed = operator.expect(200, "PATCH", &century, &json!({ "default": true }));
    assert_eq!(changed["content"]["default"], true);
    assert!(operator.run("farm", "SHOW FIELD KEYS").contains("old"));
    let defaults = operator.get("dbrps?db=farm&default=true");
    assert_eq!(defaults["content"].as_array().unwrap().len(), 1);
    assert_eq!(text(&defaults["content"][0]["bucketID"]), archive);
    operator.run("farm", "DELETE WHERE time < 5");
    assert!(
        !operator
            .run("", "SELECT v FROM sensors.././, archive.././")
            .contains("series")
    );

    operator.delete(&format!("buckets/{archive}"));
    operator.create_bucket("archive");
    assert!(
        !operator
            .run("farm", "SHOW RETENTION POLICIES")
            .contains("century")
    );
}

#[test]
fn rights_are_those_on_the_bucket_whatever_its_name() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let [mine, secret] = ["mine", "secret"].map(|name| operator.create_bucket(name));
    assert_eq!(operator.write("secret", "hidden v=1 1").status, 204);
    operator.run(
        "",
        "CREATE USER ann WITH PASSWORD 'pw'; GRANT ALL ON mine TO ann; GRANT ALL ON first TO ann",
    );
    let permissions = [
        on_bucket("read", &mine),
        on_bucket("write", &mine),
        on_all("write", "dbrp"),
    ];
    let (token, _) = operator.create_token(&permissions);
    map(&token, 401, "alias", "own", &mine);
    map(&operator, 201, "alias", "own", &mine);
    map(&token, 401, "alias", "stolen", &secret);
    map(&token, 401, "secret", "autogen", &mine);
    map(&operator.with("ann:pw"), 401, "further", "own", &mine);
    map(&operator, 201, "alias", "other", &secret);
    map(&operator, 201, "first", "autogen", &secret);
    for caller in [token, operator.with("ann:pw")] {
        assert_eq!(write(&caller, "db=alias", "m v=1 1"), 204);
        assert!(caller.run("alias", "SELECT v FROM m").contains(",1]"));
        assert!(caller.run("", "SHOW DATABASES").contains("alias"));
        let listed = caller.run(
            "alias",
            "SHOW MEASUREMENTS; SHOW MEASUREMENTS ON *.*; SHOW RETENTION POLICIES",
        );
        assert!(
            !listed.contains("hidden") && !listed.contains("other"),
            "{listed}"
        );
        for (database, policy) in [("alias", "other"), ("first", "autogen")] {
            assert_eq!(
                write(&caller, &format!("db={database}&rp={policy}"), "m v=1 1"),
                403
            );
            for statement in [
                format!("SELECT v FROM {policy}.hidden"),
                format!("DELETE FROM {policy}.hidden"),
                "DROP SERIES FROM hidden".to_string(),
            ] {
                assert!(
                    !succeeded(&caller.query(database, &statement)),
                    "{database}: {statement}"
                );
            }
        }
        caller.run("alias", "DELETE FROM hidden");
        assert!(!succeeded(&caller.query("first", "DELETE FROM hidden")));
    }
    assert!(
        operator
            .run("secret", "SELECT v FROM hidden")
            .contains(",1]")
    );
}

#[test]
fn token_for_single_buckets_cannot_leave_a_mapping_on_a_free_name() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let [team, spare] = ["team", "spare"].map(|name| operator.create_bucket(name));
    let mut permissions = vec![on_all("write", "dbrp")];
    for id in [&team, &spare] {
        permissions.extend(["read", "write"].map(|action| on_bucket(action, id)));
    }
    let (token, _) = operator.create_token(&permissions);
    let granted = map(&operator, 201, "alias", "own", &team);
    token.expect(
        401,
        "PATCH",
        &granted,
        &json!({"retention_policy": "autogen"}),
    );
    token.delete(&granted);

    let path = format!("buckets/{spare}");
    operator.expect(200, "PATCH", &path, &json!({"name": "wages"}));
    let mapping = map(&token, 201, "wages", "autogen", &team);
    token.expect(401, "PATCH", &path, &json!({"name": "spare"}));
    token.expect(401, "DELETE", &path, &json!(null));
    token.delete(&mapping);
    operator.delete(&path);
    let (creator, _) =
        operator.create_token(&[on_all("write", "dbrp"), on_all("write", "buckets")]);
    map(&creator, 201, "wages", "autogen", &team);
}

#[test]
fn first_mapping_of_a_name_is_its_default_unless_influxql_created_the_database() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let year = operator.create_bucket("year");
    operator.run("", "CREATE DATABASE old");
    for (name, default) in [("first", "year"), ("free", "year"), ("old", "autogen")] {
        map(&operator, 201, name, "year", &year);
        map(&operator, 201, name, "later", &year);
        let defaults = operator.get(&format!("dbrps?db={name}&default=true"));
        assert_eq!(
            defaults["content"][0]["retention_policy"], default,
            "{name}"
        );
    }
}

#[test]
fn delete_without_a_policy_reaches_only_the_default_bucket() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let buckets = ["farm", "farm/year"].map(|name| operator.create_bucket(name));
    operator.run(
        "",
        "CREATE USER ann WITH PASSWORD 'pw'; GRANT ALL ON farm TO ann",
    );
    let rights = ["read", "write"].map(|action| buckets.each_ref().map(|id| on_bucket(action, id)));
    let (token, _) = operator.create_token(rights.as_flattened());

    let check = |database| {
        for caller in [&operator, &operator.with("ann:pw"), &token] {
            for (statement, expected) in [
                ("DELETE FROM m", [false, true]),
                ("DELETE WHERE time < 5", [false, true]),
                ("DELETE FROM year.m", [true, false]),
                ("DELETE FROM m, year.m", [false, false]),
                ("DROP SERIES FROM m", [false, false]),
            ] {
                fill(&operator, &buckets);
                caller.run(database, statement);
                assert_eq!(
                    have_points(&operator, &buckets),
                    expected,
                    "{database}: {statement}"
                );
            }
        }
    };
    check("farm");
    map(&operator, 201, "alias", "recent", &buckets[0]);
    map(&operator, 201, "alias", "year", &buckets[1]);
    check("alias");
}

#[test]
fn delete_without_a_policy_is_refused_if_the_request_names_another_bucket() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let buckets = ["farm", "farm/year"].map(|name| operator.create_bucket(name));

    for (policy, source, expected) in [
        ("year", "m", [true, true]),
        ("year", "year.m", [true, false]),
        ("autogen", "m", [false, true]),
        ("", "m", [false, true]),
    ] {
        fill(&operator, &buckets);
        let target = format!("/query?db=farm&rp={policy}&q=DELETE+FROM+{source}");
        let answer = operator.send("POST", &target, b"").text();

        assert_eq!(have_points(&operator, &buckets), expected, "{target}");
        let is_refused = answer.contains("rp names another");
        assert_eq!(is_refused, expected == [true, true], "{answer}");
    }
}

#[test]
fn delete_from_a_bucket_removes_nothing_if_one_source_has_the_key_as_a_field() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let buckets = [operator.create_bucket("farm")];
    assert_eq!(
        operator.write("farm", "m v=1 1\njob status=1 1").status,
        204
    );

    let reply = operator.query("farm", "DELETE FROM m, job WHERE status != 'ok'");

    assert!(
        reply.text().contains("fields not supported"),
        "{}",
        reply.text()
    );
    assert_eq!(have_points(&operator, &buckets), [true]);
}

#[test]
fn delete_without_a_policy_is_refused_if_there_is_no_default_bucket() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    operator.run(
        "",
        "CREATE RETENTION POLICY brief ON first DURATION 1d REPLICATION 1 DEFAULT",
    );
    operator.run("", "DROP RETENTION POLICY brief ON first");

    let refusal = operator.query("first", "DELETE FROM m").text();

    assert!(
        refusal.contains("default retention policy not set"),
        "{refusal}"
    );
}

#[test]
fn drops_are_refused_while_a_mapping_leads_their_name_to_another_bucket() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let buckets = ["house", "successor"].map(|name| operator.create_bucket(name));
    fill(&operator, &buckets);

    // The first mapping hides the policy, and the second only takes its place as the default.
    for policy in ["autogen", "recent"] {
        let mapping = map(&operator, 201, "house", policy, &buckets[1]);
        for (database, statement) in [
            ("house", "DROP MEASUREMENT m"),
            ("house", "ALTER MEASUREMENT m DROP FIELD v"),
            ("first", "ALTER MEASUREMENT m ON house DROP FIELD v"),
            ("", &format!("DROP RETENTION POLICY {policy} ON house")),
            ("", "DROP DATABASE house"),
        ] {
            let refusal = operator.query(database, statement).text();
            assert!(
                refusal.contains("use that bucket's own name") && !refusal.contains("remove"),
                "{statement}: {refusal}"
            );
        }
        operator.delete(&mapping);
    }
    assert_eq!(have_points(&operator, &buckets), [true, true]);

    // These hide nothing.
    map(&operator, 201, "house", "autogen", &buckets[0]);
    map(&operator, 201, "house", "further", &buckets[1]);
    operator.run("house", "DROP MEASUREMENT m");
    assert_eq!(have_points(&operator, &buckets), [false, true]);
    operator.run("", "DROP RETENTION POLICY autogen ON house");
}

#[test]
fn advice_of_a_refused_drop_leads_to_the_points_that_the_name_shows() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    let buckets = ["house", "successor"].map(|name| operator.create_bucket(name));
    fill(&operator, &buckets);
    map(&operator, 201, "house", "autogen", &buckets[1]);
    let refusal = operator.query("house", "DROP MEASUREMENT m").text();
    let first_row = |command: &str| -> Vec<String> {
        let arguments: Vec<&str> = command.split(' ').skip(1).collect();
        let output = tools::run(
            sandbox
                .command(&arguments)
                .env("INFLUX_HOST", node.url())
                .env("INFLUX_TOKEN", &operator.token),
        );
        let row = output.lines().nth(1).unwrap();
        row.split_whitespace().map(str::to_string).collect()
    };

    let mapping = first_row(advice::find(&refusal, "hyperbytedb influx v1 dbrp"));
    let command = advice::find(&refusal, "hyperbytedb influx bucket").replace("ID", &mapping[2]);
    let bucket = first_row(&command);
    operator.run(&bucket[1], "DROP MEASUREMENT m");

    assert_eq!(have_points(&operator, &buckets), [true, false]);
}
