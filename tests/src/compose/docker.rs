//! Runs services as containers in a private Docker engine. Needs root, but no registry.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{SECRETS, ServiceRunner, compose_file, compose_script, profile_flags};
use crate::{Checkout, environment, privileges, tools};

/// A Docker engine with the project's containers, removed on drop.
#[derive(Debug)]
pub struct DockerRunner {
    directory: tempfile::TempDir,
    profile_args: Vec<String>,
    /// Whether it builds the images from the sources.
    compiles: bool,
}

impl DockerRunner {
    /// Runs `scripts/docker`. Only an engine that compiles needs the caller's proxy. Compose would also take the caller's
    /// S3 bucket and keys from there.
    fn docker_script(&self, arguments: &[&str]) -> Command {
        let script = crate::tests_path("../scripts/docker");
        let mut command = if self.compiles {
            environment::build_command(script)
        } else {
            environment::command(script)
        };
        command.args(arguments);
        command
    }

    /// Starts an engine without images.
    fn start_engine(compiles: bool) -> Self {
        privileges::require_root();
        let runner = Self {
            directory: tempfile::tempdir().expect("a directory"),
            profile_args: Vec::new(),
            compiles,
        };
        tools::run(&mut runner.docker_script(&["start", runner.engine_dir()]));
        runner
    }

    /// Starts an engine with images of the programs under test.
    #[must_use]
    pub fn with_images() -> Self {
        let runner = Self::start_engine(false);
        let checkout = Checkout::with_dist().and_s3_server();
        tools::run(
            checkout
                .script("docker")
                .args(["images", runner.engine_dir()]),
        );
        runner
    }

    /// Starts an engine that can build the images from the sources: it has their bases, and can download packages.
    #[must_use]
    pub fn for_compiling() -> Self {
        let runner = Self::start_engine(true);
        for step in ["online", "bases"] {
            tools::run(&mut runner.docker_script(&[step, runner.engine_dir()]));
        }
        runner
    }

    fn engine_dir(&self) -> &str {
        self.directory.path().to_str().expect("a path in UTF-8")
    }

    /// Runs a command in the network namespace of the containers.
    fn run(&self, arguments: &[&str]) -> String {
        let mut command = self.docker_script(&["run", self.engine_dir()]);
        let prometheus = ("PROMETHEUS_IMAGE", "hyperbytedb-prometheus:latest");
        tools::run(command.args(arguments).envs(SECRETS).envs([prometheus]))
    }

    fn compose(&self, arguments: &[&str]) -> String {
        let file = compose_file();
        let file = file.to_str().expect("a path in UTF-8");
        let profile: Vec<&str> = self.profile_args.iter().map(String::as_str).collect();
        let script = compose_script();
        let script = script.to_str().expect("a path in UTF-8");
        let prefix = [script, "-p", "hb", "-f", file];
        self.run(&[&prefix[..], &profile, arguments].concat())
    }

    fn run_network_command(&self, action: &str, flags: &[&str], service: &str) {
        let (prefix, container) = (["docker", "network", action], container_name(service));
        self.run(&[&prefix[..], flags, &["hb_default", &container]].concat());
    }

    /// The output of `docker inspect` for a service's container.
    ///
    /// # Panics
    /// When there is no such container.
    #[must_use]
    pub fn inspect(&self, service: &str) -> Value {
        let output = self.run(&["docker", "inspect", &container_name(service)]);
        let mut output: Value = serde_json::from_str(&output).expect("JSON");
        output[0].take()
    }

    /// The size of an image in MB.
    ///
    /// # Panics
    /// When the image does not exist.
    #[must_use]
    pub fn image_size(&self, image: &str) -> u64 {
        let arguments = ["docker", "image", "inspect", "--format", "{{.Size}}", image];
        let size = self.run(&arguments).trim().parse::<u64>();
        size.expect("a number") / 1_000_000
    }

    /// Runs shell commands with access to this engine. `docker-compose` stands for this machine's version of Compose.
    #[must_use]
    pub fn shell(&self, commands: &str) -> String {
        let script = compose_script();
        let function = format!("docker-compose() {{ '{}' \"$@\"; }}", script.display());
        self.run(&["bash", "-euc", &format!("{function}\n{commands}")])
    }

    /// The memory usage of the containers, as Docker shows it.
    #[must_use]
    pub fn memory_usage(&self) -> String {
        let format = "{{.Name}} {{.MemUsage}}";
        self.run(&["docker", "stats", "--no-stream", "--format", format])
    }
}

fn container_name(service: &str) -> String {
    format!("hb_{service}_1")
}

impl ServiceRunner for DockerRunner {
    fn reset(&mut self, profile: &str) {
        self.compose(&["down", "--volumes"]);
        self.profile_args = profile_flags(profile);
    }

    fn start(&mut self, services: &[&str]) {
        self.compose(&[&["up", "-d", "--no-build"], services].concat());
    }

    fn restart(&mut self, service: &str) {
        self.compose(&["restart", service]);
    }

    fn kill(&mut self, service: &str) {
        self.compose(&["kill", "-s", "KILL", service]);
    }

    fn stop(&mut self) {
        self.compose(&["stop"]);
        let container_ids = self.run(&["docker", "ps", "--all", "--quiet"]);
        let container_ids: Vec<&str> = container_ids.lines().collect();
        let format = "{{.Name}} {{.State.ExitCode}}";
        let prefix = ["docker", "inspect", "--format", format];
        let exit_codes = self.run(&[&prefix[..], &container_ids].concat());
        assert!(
            exit_codes.lines().all(|line| line.ends_with(" 0")),
            "{exit_codes}"
        );
    }

    fn disconnect(&self, service: &str) {
        self.run_network_command("disconnect", &[], service);
    }

    fn connect(&self, service: &str) {
        self.run_network_command("connect", &["--alias", service], service);
    }

    fn exec(&self, service: &str, arguments: &[&str]) -> Command {
        let mut command = self.docker_script(&[
            "run",
            self.engine_dir(),
            "docker",
            "exec",
            &container_name(service),
        ]);
        command.args(arguments);
        command
    }

    fn curl(&self) -> Command {
        self.docker_script(&["run", self.engine_dir(), "curl"])
    }

    fn is_healthy(&self, service: &str) -> bool {
        self.inspect(service)["State"]["Health"]["Status"] == "healthy"
    }
}

impl Drop for DockerRunner {
    fn drop(&mut self) {
        if std::thread::panicking() && Path::new(self.engine_dir()).join("docker.pid").exists() {
            for name in ["node1", "replicator1"] {
                let arguments = ["run", self.engine_dir(), "docker", "logs", "--tail", "30"];
                let log = self
                    .docker_script(&arguments)
                    .arg(container_name(name))
                    .output();
                eprintln!("{name}: {log:?}");
            }
        }
        let result = self.docker_script(&["stop", self.engine_dir()]).status();
        if !result.is_ok_and(|status| status.success()) {
            eprintln!("the engine in {} is still running", self.engine_dir());
        }
    }
}
