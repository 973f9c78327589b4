//! The Helm chart. The tests in this file need no other programs. Those in the submodules need Helm and a Kubernetes
//! control plane, so only `make helm` runs them.

mod container;
mod control_plane;
mod kubelet;
mod pods;
mod values;

use std::collections::BTreeSet;
use std::fs;

use process_tests::{Sandbox, tools};
use serde_json::Value;

use control_plane::chart;

fn chart_file(name: &str) -> String {
    fs::read_to_string(chart().join(name)).unwrap()
}

/// The text of all templates.
fn templates() -> String {
    let entries = fs::read_dir(chart().join("templates")).unwrap();
    entries
        .map(|entry| fs::read_to_string(entry.unwrap().path()).unwrap())
        .collect()
}

/// What follows each occurrence of `prefix`, up to the first character that cannot be part of a dotted name.
fn names_after<'a>(text: &'a str, prefix: &str) -> BTreeSet<&'a str> {
    let is_end = |c: char| !(c.is_ascii_alphanumeric() || c == '_' || c == '.');
    let rests = text.split(prefix).skip(1);
    rests.filter_map(|rest| rest.split(is_end).next()).collect()
}

/// The configuration keys and their sections, as the program prints them.
fn config_keys() -> BTreeSet<String> {
    let sandbox = Sandbox::new();
    let mut show = sandbox.command(&["config", "show"]);
    // Unless it is set, this key is left out.
    let settings = tools::run(show.env("HYPERBYTEDB__AUTH__ENABLED", "false"));
    let (mut section, mut keys) = ("", BTreeSet::new());
    for line in settings.lines() {
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']']);
        } else if let Some((key, _)) = line.split_once(" = ") {
            keys.insert(format!("{section}.{key}"));
        }
    }
    keys
}

#[test]
fn keys_that_the_chart_sets_exist_and_are_reserved() {
    let config = chart_file("templates/_config.tpl");
    let keys_before = |separator: &'static str| -> BTreeSet<String> {
        let keys = config
            .lines()
            .filter_map(|line| Some(line.split_once(separator)?.0));
        let keys = keys.filter(|key| key.contains('.') && !key.contains([' ', '{']));
        keys.map(str::to_string).collect()
    };
    let (mut set, reserved) = (keys_before(" = "), keys_before(": "));
    let templates = templates();
    let variables = names_after(&templates, "HYPERBYTEDB__").into_iter();
    set.extend(variables.map(|name| name.to_lowercase().replace("__", ".")));
    assert!(set.contains("server.port") && set.contains("cluster.node_id"));
    assert_eq!(&set - &reserved, BTreeSet::new(), "not reserved");
    assert_eq!(&reserved - &config_keys(), BTreeSet::new(), "unknown");
}

#[test]
fn flags_that_the_jobs_pass_exist() {
    for command in ["backup", "restore"] {
        let help = tools::run(&mut Sandbox::new().command(&[command, "--help"]));
        let template = chart_file(&format!("templates/{command}.yaml"));
        let words = template
            .split([' ', '"'])
            .filter(|word| word.starts_with("--"));
        let flags: Vec<&str> = words
            .filter_map(|word| Some(word.split_once('=')?.0))
            .collect();
        assert!(flags.contains(&"--config"), "{flags:?}");
        for flag in flags {
            assert!(
                help.contains(&format!("{flag} <")),
                "{command} has no {flag}"
            );
        }
    }
}

#[test]
fn values_that_the_templates_read_are_in_the_schema() {
    let schema: Value = serde_json::from_str(&chart_file("values.schema.json")).unwrap();
    let templates = templates();
    let paths = names_after(&templates, ".Values.");
    assert!(paths.contains("cluster.enabled"), "{paths:?}");
    for path in paths {
        let value = path
            .split('.')
            .fold(&schema, |parent, name| &parent["properties"][name]);
        assert!(value.is_object(), "{path}");
    }
}

#[test]
fn chart_has_the_version_of_the_programs() {
    let (metadata, version) = (chart_file("Chart.yaml"), env!("CARGO_PKG_VERSION"));
    for key in ["version", "appVersion"] {
        let line = format!("\n{key}: {version}\n");
        assert!(metadata.contains(&line), "Chart.yaml lacks{line}");
    }
}
