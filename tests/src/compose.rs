//! Runs the services defined in docker-compose.yml, either in Docker or, if no Docker engine is available, as plain
//! processes.

use std::path::PathBuf;
use std::process::Command;

pub mod docker;
pub mod image;
pub mod processes;

/// The secret that all nodes of a cluster share.
const SECRET: (&str, &str) = ("CLUSTER_SECRET", "what-all-share");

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

/// The arguments of `docker-compose` for a profile.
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
