//! Buckets with plain names and stable ids.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Caller, OPERATOR, on_bucket, secured, set_up, text};

fn names(caller: &Caller, parameters: &str) -> BTreeSet<String> {
    let list = caller.get(&format!("buckets?{parameters}"));
    let buckets = list["buckets"].as_array().unwrap().iter();
    buckets.map(|bucket| text(&bucket["name"])).collect()
}

#[test]
fn id_stays_through_renames_and_restarts_but_not_through_a_drop() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    operator.run("", "CREATE DATABASE old");
    let id = |caller: &Caller, name: &str| {
        text(&caller.get(&format!("buckets?name={name}"))["buckets"][0]["id"])
    };
    let ids = ["old", "first"].map(|name| id(&operator, name));
    operator.run("", "ALTER DATABASE old RENAME TO moved");
    operator.expect(
        200,
        "PATCH",
        &format!("buckets/{}", ids[1]),
        &json!({ "name": "second" }),
    );
    assert_eq!(operator.write("first", "m v=1").status, 404);
    node.kill();

    let node = sandbox.start();
    let operator = Caller::new(node.client(), OPERATOR);
    assert_eq!(["moved", "second"].map(|name| id(&operator, name)), ids);
    assert_eq!(
        names(&operator, ""),
        ["moved/autogen", "second"].map(String::from).into()
    );
    operator.run("", "DROP DATABASE moved; CREATE DATABASE moved");
    assert_ne!(id(&operator, "moved"), ids[0]);
}

#[test]
fn buckets_of_one_database_leave_each_other_alone() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let year = operator.create_bucket("plant/year");
    assert!(names(&operator, "name=plant").is_empty());
    let plant = operator.create_bucket("plant");
    for (bucket, line) in [("plant/year", "m v=1 1"), ("plant", "m v=2 1")] {
        assert_eq!(operator.write(bucket, line).status, 204);
    }
    for name in ["plant", "plant/autogen", "plant/year"] {
        let error = operator.expect(422, "POST", "buckets", &json!({ "name": name }));
        assert_eq!(error["code"], "conflict");
    }
    for (name, status) in [
        ("other", 422),
        ("plant/month", 422),
        ("first", 422),
        ("_x", 400),
        ("a/b/c", 400),
    ] {
        let change = json!({ "name": name, "retentionRules": [{ "everySeconds": 3600 }] });
        operator.expect(status, "PATCH", &format!("buckets/{plant}"), &change);
    }
    assert!(operator.run("plant", "SELECT v FROM m").contains(",2]"));
    operator.delete(&format!("buckets/{plant}"));
    assert!(
        operator
            .run("plant", "SELECT v FROM year.m")
            .contains(",1]")
    );
    operator.delete(&format!("buckets/{year}"));
    assert!(!operator.run("", "SHOW DATABASES").contains("plant"));
}

#[test]
fn token_of_a_bucket_may_send_back_either_of_its_names_but_renames_nothing() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    operator.run("", "CREATE DATABASE d WITH DURATION 7d");
    let id = text(&operator.get("buckets?name=d")["buckets"][0]["id"]);
    let path = format!("buckets/{id}");
    let (own, _) = operator.create_token(&[on_bucket("read", &id), on_bucket("write", &id)]);

    for (listed, sent, days) in [("d/autogen", "d", 30), ("d", "d/autogen", 60)] {
        operator.expect(200, "PATCH", &path, &json!({ "name": listed }));
        let rules = json!([{ "everySeconds": days * 86_400 }]);

        let bucket = own.expect(
            200,
            "PATCH",
            &path,
            &json!({ "name": sent, "retentionRules": rules }),
        );

        assert_eq!(bucket["retentionRules"][0]["everySeconds"], days * 86_400);
        assert_eq!(bucket["name"], listed);
    }
    own.expect(401, "PATCH", &path, &json!({ "name": "other" }));
}

#[test]
fn link_of_a_bucket_leads_its_readers_to_an_empty_list_of_labels() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let id = operator.create_bucket("second");
    let link = text(&operator.get(&format!("buckets/{id}"))["links"]["labels"]);
    let path = link.strip_prefix("/api/v2/").unwrap();
    let (reader, _) = operator.create_token(&[on_bucket("read", &id)]);
    let (writer, _) = operator.create_token(&[on_bucket("write", &id)]);

    let expected = json!({ "links": { "self": link }, "labels": [] });
    assert_eq!(reader.get(path), expected);
    assert_eq!(reader.get(&format!("{path}/")), expected);
    writer.expect(401, "GET", path, &Value::Null);
    operator.expect(405, "DELETE", path, &Value::Null);

    operator.delete(&format!("buckets/{id}"));
    operator.expect(404, "GET", path, &Value::Null);
}

#[test]
fn bucket_whose_name_ends_in_labels_is_reachable_by_that_name() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);

    for name in ["x/labels", "0123456789abcdef/labels"] {
        operator.create_bucket(name);
        for spelling in [name.to_string(), name.replace('/', "%2F")] {
            assert_eq!(operator.get(&format!("buckets/{spelling}"))["name"], name);
        }

        let deleted = operator.api("DELETE", &format!("buckets/{name}"), &Value::Null);
        assert!(deleted.status < 300, "{}", deleted.text());
        assert!(!names(&operator, "").contains(name));
    }
}

#[test]
fn links_lead_through_all_pages_once() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    for number in 0..5 {
        operator.create_bucket(&format!("b{number}"));
    }
    for order in ["false", "true"] {
        let (mut path, mut ids) = (
            Some(format!("buckets?limit=2&descending={order}")),
            Vec::new(),
        );
        let mut page_count = 0;
        while let Some(next) = path {
            let page = operator.get(next.trim_start_matches("/api/v2/"));
            ids.extend(
                page["buckets"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|bucket| text(&bucket["id"])),
            );
            path = page["links"]["next"].as_str().map(str::to_string);
            page_count += 1;
        }
        assert_eq!((page_count, ids.len()), (3, 6));
        assert!(
            ids.is_sorted_by(|a, b| (a < b) == (order == "false") && a != b),
            "{ids:?}"
        );
    }
    operator.expect(400, "GET", "buckets?limit=many", &Value::Null);
}

#[test]
fn write_of_a_token_to_the_old_name_of_a_database_is_forwarded_with_a_warning() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    operator.run("", "CREATE DATABASE old");
    operator.run("", "ALTER DATABASE old RENAME TO moved");

    assert_eq!(operator.write("old", "m v=1").status, 204);
    node.stop();
    assert!(sandbox.log().contains("still use the old name"));
}
