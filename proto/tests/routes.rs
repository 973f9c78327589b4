//! The types of the routes against responses that were recorded from a cluster which did not have them yet.

// In a test, a panic is a failure.
#![allow(clippy::unwrap_used)]

use proto::routes::{
    AcceptedLosses, AddedNode, Drain, Leader, Metrics, NodeList, Removal, Replicas,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Each line has a path and a response.
const RECORDED: &str = include_str!("recorded_responses.txt");

/// The members that some release or state leaves out, or that may be null.
const OPTIONAL_MEMBERS: [&str; 13] = [
    "as_of",
    "database_version",
    "day",
    "delivery_error",
    "empty",
    "leader_addr",
    "leader_id",
    "member_addr",
    "member_state",
    "missing",
    "replicator",
    "replicator_version",
    "warning",
];

fn rewrite_as<T: Serialize + DeserializeOwned>(response: &Value) -> Option<String> {
    let typed = T::deserialize(response).ok()?;
    Some(serde_json::to_string(&typed).unwrap())
}

/// Reads a response into its type and writes it again. `None` if it is refused.
fn rewrite(path: &str, response: &Value) -> Option<String> {
    match path {
        "/cluster/metrics" => rewrite_as::<Metrics>(response),
        "/cluster/nodes" => rewrite_as::<NodeList>(response),
        "/cluster/leader" => rewrite_as::<Leader>(response),
        "/cluster/replicas" => rewrite_as::<Replicas>(response),
        "/cluster/membership/add-node" => rewrite_as::<AddedNode>(response),
        "/cluster/membership/remove-node" => rewrite_as::<Removal>(response),
        "/cluster/accept-loss" => rewrite_as::<AcceptedLosses>(response),
        "/internal/drain" => rewrite_as::<Drain>(response),
        _ => panic!("{path} has no type"),
    }
}

/// The JSON pointer of each object in a value, with the name of each of its members.
fn members(value: &Value, pointer: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for (name, member) in value.as_object().into_iter().flatten() {
        found.push((pointer.to_string(), name.clone()));
        found.extend(members(member, &format!("{pointer}/{name}")));
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        found.extend(members(item, &format!("{pointer}/{index}")));
    }
    found
}

#[test]
fn recorded_response_is_written_again_letter_for_letter() {
    for line in RECORDED.lines() {
        let (path, text) = line.split_once(' ').unwrap();
        let response = serde_json::from_str(text).unwrap();
        assert_eq!(rewrite(path, &response).as_deref(), Some(text));
    }
}

#[test]
fn response_without_a_member_that_every_release_sends_is_refused() {
    for line in RECORDED.lines() {
        let (path, text) = line.split_once(' ').unwrap();
        let response: Value = serde_json::from_str(text).unwrap();
        assert_eq!(rewrite(path, &serde_json::json!({})), None, "{path}");

        for (pointer, name) in members(&response, "") {
            let mut incomplete = response.clone();
            let object = incomplete.pointer_mut(&pointer).unwrap();
            object.as_object_mut().unwrap().remove(&name);

            let is_accepted = rewrite(path, &incomplete).is_some();
            let is_optional = OPTIONAL_MEMBERS.contains(&name.as_str());
            assert!(is_optional || !is_accepted, "{path}: {pointer}/{name}");
        }
    }
}
