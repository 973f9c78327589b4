//! Runs the services defined in docker-compose.yml, either in Docker or, if no Docker engine is available, as plain
//! processes.

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use crate::{environment, privileges, tools};

pub mod docker;
pub mod image;
pub mod processes;

/// The administrator's password, if `deploy/authentication.env` has turned authentication on.
pub const ADMIN_PASSWORD: &str = "of-the-admin";

/// The variables that a user chooses, and that no file in `deploy/` sets.
const SECRETS: [(&str, &str); 2] = [
    ("ADMIN_PASSWORD", ADMIN_PASSWORD),
    ("READER_PASSWORD", "of-the-reader"),
];

/// A backend that runs the Compose services.
pub trait ServiceRunner {
    /// Discards all state and loads the variables of `profile` from `deploy/`. Pass `""` for no profile.
    fn reset(&mut self, profile: &str);
    /// Starts stopped services.
    fn start(&mut self, services: &[&str]);
    /// Stops a service as an operator would, and starts it again.
    fn restart(&mut self, service: &str);
    /// Kills a service with SIGKILL.
    fn kill(&mut self, service: &str);
    /// Stops all services; panics unless each exits successfully.
    fn stop(&mut self);
    /// Cuts a service off from the others.
    fn disconnect(&self, service: &str);
    /// Reconnects a service.
    fn connect(&self, service: &str);
    /// A command that runs in the environment of a service, with its files and variables.
    fn exec(&self, service: &str, arguments: &[&str]) -> Command;
    /// A `curl` command that runs on the machine that publishes the services' ports.
    fn curl(&self) -> Command;
    /// Returns true if the health check of a service succeeds.
    fn is_healthy(&self, service: &str) -> bool;
}

fn compose_file() -> PathBuf {
    crate::tests_path("../docker-compose.yml")
}

/// The script that runs this machine's version of Docker Compose.
fn compose_script() -> PathBuf {
    crate::tests_path("../scripts/compose")
}

/// The services of docker-compose.yml, in all profiles, as Compose resolves them with the variables of `profile`.
/// Volumes and ports are in the short syntax.
#[must_use]
pub fn resolve_services(profile: &str) -> Value {
    privileges::require_root();
    let mut compose = environment::command(compose_script());
    compose.arg("-f").arg(compose_file());
    compose.args(profile_flags(profile));
    let output = compose.args(["--profile", "*", "config"]).envs(SECRETS);
    let output = output.output().expect("scripts/compose");
    assert!(output.status.success(), "{output:?}");
    let mut services = yaml_to_json(&String::from_utf8_lossy(&output.stdout))["services"].take();
    for service in services.as_object_mut().expect("services").values_mut() {
        shorten(&mut service["volumes"], "source");
        shorten(&mut service["ports"], "published");
    }
    services
}

/// Parses a YAML document.
#[must_use]
pub fn yaml_to_json(yaml: &str) -> Value {
    let to_json = "import json, sys, yaml; print(json.dumps(yaml.safe_load(sys.argv[1])))";
    let json = tools::run(environment::command("/usr/bin/python3").args(["-c", to_json, yaml]));
    serde_json::from_str(&json).expect("JSON")
}

/// Version 2 of Compose prints volumes and ports as maps. Turns them into `SOURCE:TARGET`, as version 1 prints them.
fn shorten(entries: &mut Value, source_key: &str) {
    let text = |value: &Value| value.to_string().trim_matches('"').to_string();
    let entries = entries.as_array_mut().into_iter().flatten();
    for entry in entries.filter(|entry| entry.is_object()) {
        let (source, target) = (text(&entry[source_key]), text(&entry["target"]));
        let mode = if entry["read_only"] == true {
            ":ro"
        } else {
            ""
        };
        *entry = format!("{source}:{target}{mode}").into();
    }
}

/// The arguments of Compose for a profile.
fn profile_flags(profile: &str) -> Vec<String> {
    if profile.is_empty() {
        return Vec::new();
    }
    let env_file = crate::tests_path(&format!("../deploy/{profile}.env"));
    let env_file = env_file.display().to_string();
    ["--env-file", &env_file, "--profile", profile]
        .map(str::to_string)
        .to_vec()
}
