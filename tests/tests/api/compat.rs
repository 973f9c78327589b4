//! Compares responses with those recorded from a real InfluxDB. `tests/compat/README.md` describes the format.

use std::fs;
use std::path::PathBuf;

use process_tests::compare::{equal, json_equal};
use process_tests::{Client, Sandbox};
use serde_json::Value;

struct CompatCase {
    name: String,
    database: String,
    writes: String,
    queries: Vec<(String, Value)>,
}

fn read_cases() -> Vec<CompatCase> {
    let directory = process_tests::tests_path("compat/cases");
    let entries = fs::read_dir(&directory).expect("the directory of cases");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("a case").path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "no case in {}", directory.display());
    paths
        .iter()
        .enumerate()
        .map(|(number, path)| read_case(number, path))
        .collect()
}

fn read_case(number: usize, path: &PathBuf) -> CompatCase {
    let name = path.display().to_string();
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{name}: {error}"));
    let case: Value = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
    let list = |key: &str| {
        let list = case[key].as_array();
        list.unwrap_or_else(|| panic!("{name}: {key}")).clone()
    };
    let as_string = |value: &Value| {
        let text = value.as_str();
        text.unwrap_or_else(|| panic!("{name}: {value}"))
            .to_string()
    };
    let writes: Vec<String> = list("writes").iter().map(as_string).collect();
    let queries = list("queries");
    let queries = queries
        .iter()
        .map(|item| (as_string(&item["q"]), item["expect"].clone()));
    CompatCase {
        queries: queries.collect(),
        writes: writes.join("\n"),
        database: format!("case_{number}"),
        name,
    }
}

fn load_cases(client: &Client, cases: &[CompatCase]) {
    for case in cases {
        client.run(&format!("CREATE DATABASE {}", case.database));
        client.write(&case.database, &case.writes);
    }
}

/// The cases whose response differs from the recorded one.
fn differences(client: &Client, cases: &[CompatCase], label: &str) -> Vec<String> {
    let mut mismatches = Vec::new();
    for case in cases {
        for (query, expected) in &case.queries {
            let reply = client.try_query(&case.database, query).expect("a reply");
            let mut result = reply.json()["results"][0].clone();
            if let Some(fields) = result.as_object_mut() {
                fields.remove("statement_id");
            }
            if !json_equal(&result, expected, equal) {
                mismatches.push(format!(
                    "{} ({label})\n  {query}\n  expected {expected}\n  got      {result}",
                    case.name
                ));
            }
        }
    }
    mismatches
}

#[test]
fn responses_match_recorded_ones_in_memory_and_in_files() {
    let cases = read_cases();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    load_cases(node.client(), &cases);
    let mut mismatches = differences(node.client(), &cases, "memory");
    // A clean stop flushes memory to files.
    node.stop();
    let node = sandbox.start();
    mismatches.extend(differences(node.client(), &cases, "files"));
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}
