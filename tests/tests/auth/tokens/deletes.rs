//! A delete removes exactly what it names.

use std::collections::BTreeSet;

use process_tests::Sandbox;
use serde_json::{Value, json};
use test_support::random::{SeededRng, seed};

use super::{Caller, PASSWORD, on_bucket, secured, set_up, text};

/// The range from 0 to 5 ns, with further members.
fn range_with(members: &Value) -> Value {
    let mut body =
        json!({"start": "1970-01-01T00:00:00Z", "stop": "1970-01-01T00:00:00.000000005Z"});
    body.as_object_mut()
        .unwrap()
        .extend(members.as_object().unwrap().clone());
    body
}

fn delete(caller: &Caller, parameters: &str, members: &Value) -> u16 {
    caller
        .api(
            "POST",
            &format!("delete?{parameters}"),
            &range_with(members),
        )
        .status
}

/// The values of the field `v`.
fn values(caller: &Caller, source: &str) -> BTreeSet<u64> {
    let reply = caller.query("", &format!("SELECT v FROM {source}")).json();
    let rows = reply["results"][0]["series"][0]["values"]
        .as_array()
        .cloned();
    let rows = rows.unwrap_or_default().into_iter();
    rows.map(|row| row[1].as_u64().unwrap()).collect()
}

#[test]
fn predicate_is_found_in_any_case_and_never_overlooked() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    operator.write("first", "m,id=a v=1 1\nm,id=b v=2 1\nm,id=c v=3 1");
    for members in [
        json!({"predicates": "id=a"}),
        json!({"predicate": "", "filter": "id=a"}),
        json!({"predicate": "", "Predicate": "id=a"}),
        json!({"predicate": "true"}),
        json!({"predicate": "1=1"}),
        json!({"predicate": "v=\"\""}),
    ] {
        assert_eq!(
            delete(&operator, "bucket=first", &members),
            400,
            "{members}"
        );
    }
    for members in [
        json!({"PREDICATE": "id=a", "note": 1}),
        json!({"Predicate": "id=b AND time < now()"}),
        json!({"predicate": "id=c AND time > 1"}),
    ] {
        assert_eq!(
            delete(&operator, "bucket=first", &members),
            204,
            "{members}"
        );
    }
    assert_eq!(values(&operator, "first..m"), [3].into());
    let repeated = json!({"org": "home", "orgId": "", "bucket": "first", "bucketID": null});
    assert_eq!(delete(&operator, "bucket=first", &repeated), 204);
    assert_eq!(values(&operator, "first..m"), [].into());
}

#[test]
fn bucket_id_takes_precedence_and_never_means_a_name() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let (like_an_id, all) = ("0123456789abcdef", json!({}));
    let [scratch, other] = ["scratch", like_an_id].map(|name| operator.create_bucket(name));
    for name in ["first", "scratch", like_an_id] {
        operator.write(name, "m v=1 1");
    }
    let (weak, _) =
        operator.create_token(&["read", "write"].map(|action| on_bucket(action, &scratch)));
    for (id, status) in [
        ("first", 400),
        (like_an_id, 404),
        (&other, 403),
        (&scratch, 204),
    ] {
        assert_eq!(
            delete(&weak, &format!("bucket=first&bucketID={id}"), &all),
            status,
            "{id}"
        );
    }
    let left = |name| values(&operator, &format!("\"{name}\"..m")).len();
    assert_eq!(["first", "scratch", like_an_id].map(left), [1, 0, 1]);
}

#[test]
fn bucket_is_one_policy_for_everybody_also_if_influxql_has_created_it() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let caller = Caller::new(node.client(), "made-up");
    let [home, _] = ["home", "home/archive"].map(|name| caller.create_bucket(name));
    caller.run(
        "",
        "CREATE DATABASE old; CREATE RETENTION POLICY archive ON old DURATION INF REPLICATION 1",
    );
    let old = caller.get("buckets?name=old")["buckets"][0]["id"].clone();
    let path = format!("buckets/{}", old.as_str().unwrap());
    caller.expect(
        200,
        "PATCH",
        &path,
        &json!({"description": "still a database"}),
    );
    for (caller, status) in [(caller.with("no:token"), 200), (caller, 204)] {
        for bucket in [&home, "home/archive", "old", "old/archive"] {
            assert_eq!(
                caller.write(bucket, "m v=1 1\nm v=5 5").status,
                204,
                "{bucket}"
            );
        }
        assert_eq!(delete(&caller, "bucket=home", &json!({})), status);
        assert_eq!(delete(&caller, "bucket=old", &json!({})), 200);
        let left = ["home..m", "home.archive.m", "old..m", "old.archive.m"];
        let left = left.map(|source| Vec::from_iter(values(&caller, source)));
        assert_eq!(left, [vec![], vec![1, 5], vec![5], vec![1, 5]]);

        let by_field = json!({"predicate": "_field=\"v\""});
        assert_eq!(delete(&caller, "bucket=old", &by_field), 501);
    }
}

#[test]
fn delete_for_another_organization_is_refused_unless_an_id_names_the_bucket() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let id = operator.create_bucket("b");
    let (by_id, _) = operator.create_token(&["read", "write"].map(|action| on_bucket(action, &id)));
    let organization = text(&operator.get("orgs")["orgs"][0]["id"]);

    for (caller, parameters, is_deleted) in [
        (&operator, "bucket=b&org=staging", false),
        (&operator.with(PASSWORD), "bucket=b&org=staging", false),
        (&operator, "bucket=b&orgID=0000000000000009", false),
        (&operator, "bucket=b&org=home", true),
        (&operator, "bucket=b&org=-", true),
        (&operator, "bucket=b&org=", true),
        (&operator, &format!("bucket=b&org={organization}"), true),
        (&operator, &format!("bucket={id}&org=staging"), true),
        (&operator, &format!("bucketID={id}&org=staging"), true),
        (&by_id, "bucket=b&org=staging", true),
    ] {
        operator.write("b", "m v=1 1");
        let status = delete(caller, parameters, &json!({}));

        assert_eq!(status, if is_deleted { 204 } else { 404 }, "{parameters}");
        assert_eq!(values(&operator, "b..m").is_empty(), is_deleted);
    }
}

#[test]
fn random_predicates_delete_the_series_that_a_model_selects() {
    const KEYS: [&str; 3] = ["host", "id", "name"];
    const VALUES: [&str; 6] = ["12", "012", "-5", "1.50", "true", "web_1"];
    let mut random = SeededRng::new(seed());
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    // A field with the name of a tag must not get in the way.
    operator.write("first", "login v=0,host=\"12\" 1");
    let series =
        |number: usize| [number % 6, number / 6 % 6, number / 36].map(|index| VALUES[index]);
    let lines = (0..216).map(|number| {
        let [host, id, name] = series(number);
        format!("m,host={host},id={id},name={name} v={number} 1\n")
    });
    operator.write("first", &lines.collect::<String>());
    let mut model: BTreeSet<u64> = (0..216).collect();
    for _ in 0..12 {
        let mut conditions = Vec::new();
        let mut selected = model.clone();
        for _ in 0..random.between(2, 4) {
            let (key, value) = (random.below(3), VALUES[random.below(6)]);
            selected.retain(|number| series(*number as usize)[key] == value);
            let quote = ["", "\"", "'"][random.below(3)];
            conditions.push(format!("({} = {quote}{value}{quote})", KEYS[key]));
        }
        let predicate = json!({"predicate": conditions.join(" and ")});
        assert_eq!(
            delete(&operator, "bucket=first", &predicate),
            204,
            "{predicate}"
        );
        model = &model - &selected;
        assert_eq!(values(&operator, "first..m"), model, "{predicate}");
    }
    assert_eq!(values(&operator, "first..login"), [0].into());
}

#[test]
fn influx_on_an_open_node_deletes_from_one_policy_and_refuses_an_empty_script() {
    let sandbox = process_tests::Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run(
        "CREATE DATABASE home; CREATE RETENTION POLICY archive ON home DURATION INF REPLICATION 1",
    );
    client.write("home", "m v=1 1");
    let _response = client.query("home", "SELECT v INTO archive.m FROM m");
    let influx = |words: &str| {
        sandbox
            .command(&["influx"])
            .args(words.split(' '))
            .args(["--host", node.url()])
            .output()
            .unwrap()
    };
    assert!(
        influx("delete -b home --start 1970-01-01T00:00:00Z --stop 1971-01-01T00:00:00Z")
            .status
            .success()
    );
    assert_eq!(
        ["m", "archive.m"].map(|name| client.rows("home", &format!("SELECT v FROM {name}")).len()),
        [0, 1]
    );
    let refusal = influx("task update --id 0000000000000001 -f /dev/null").stderr;
    assert!(String::from_utf8_lossy(&refusal).contains("empty"));
}
