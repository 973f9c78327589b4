//! Runs services as containers in a private Docker engine. Needs root, but no registry.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{SECRET, Services, compose_file, profile_flags};
use crate::{dist, tools};

/// A Docker engine with the project's containers, removed on drop.
#[derive(Debug)]
pub struct Containers {
    directory: tempfile::TempDir,
    profile: Vec<String>,
}

fn script(arguments: &[&str]) -> Command {
    let mut command = Command::new(crate::tests_path("../scripts/docker"));
    command.args(arguments);
    command
}

impl Containers {
    /// Starts an engine and builds the images.
    ///
    /// # Errors
    /// When this machine cannot run an engine.
    ///
    /// # Panics
    /// When an image cannot be built.
    pub fn new() -> Result<Self, String> {
        if !tools::is_root() {
            return Err("starting a private Docker engine needs root".to_string());
        }
        tools::program("dockerd", "docker.io")?;
        tools::program("docker-compose", "docker-compose")?;
        tools::program("debootstrap", "debootstrap")?;
        let containers = Self {
            directory: tempfile::tempdir().map_err(|error| error.to_string())?,
            profile: Vec::new(),
        };
        let started = script(&["start", containers.engine_dir()]).output();
        let started = started.map_err(|error| error.to_string())?;
        if !started.status.success() {
            return Err(String::from_utf8_lossy(&started.stderr).into_owned());
        }
        dist::add_s3(&dist::build());
        tools::run(&mut script(&["images", containers.engine_dir()]));
        Ok(containers)
    }

    fn engine_dir(&self) -> &str {
        self.directory.path().to_str().expect("a path in UTF-8")
    }

    /// Runs a command in the network namespace of the containers.
    fn run(&self, arguments: &[&str]) -> String {
        let mut command = script(&["run", self.engine_dir()]);
        let prometheus = ("PROMETHEUS_IMAGE", "hyperbytedb-prometheus:latest");
        tools::run(command.args(arguments).envs([SECRET, prometheus]))
    }

    fn compose(&self, arguments: &[&str]) -> String {
        let file = compose_file();
        let file = file.to_str().expect("a path in UTF-8");
        let profile: Vec<&str> = self.profile.iter().map(String::as_str).collect();
        let prefix = ["docker-compose", "-p", "hb", "-f", file];
        self.run(&[&prefix[..], &profile, arguments].concat())
    }

    fn network(&self, action: &str, flags: &[&str], service: &str) {
        let (prefix, container) = (["docker", "network", action], container(service));
        self.run(&[&prefix[..], flags, &["hb_default", &container]].concat());
    }

    /// The output of `docker inspect` for a service's container.
    ///
    /// # Panics
    /// When there is no such container.
    #[must_use]
    pub fn inspect(&self, service: &str) -> Value {
        let output = self.run(&["docker", "inspect", &container(service)]);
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

    /// Runs shell commands with access to this engine.
    #[must_use]
    pub fn shell(&self, commands: &str) -> String {
        self.run(&["bash", "-euc", commands])
    }

    /// The memory usage of the containers, as Docker shows it.
    #[must_use]
    pub fn memory(&self) -> String {
        let format = "{{.Name}} {{.MemUsage}}";
        self.run(&["docker", "stats", "--no-stream", "--format", format])
    }
}

fn container(service: &str) -> String {
    format!("hb_{service}_1")
}

impl Services for Containers {
    fn reset(&mut self, profile: &str) {
        self.compose(&["down", "--volumes"]);
        self.profile = profile_flags(profile);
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
        self.network("disconnect", &[], service);
    }

    fn connect(&self, service: &str) {
        self.network("connect", &["--alias", service], service);
    }

    fn exec(&self, service: &str, arguments: &[&str]) -> Command {
        let mut command = script(&[
            "run",
            self.engine_dir(),
            "docker",
            "exec",
            &container(service),
        ]);
        command.args(arguments);
        command
    }

    fn curl(&self) -> Command {
        script(&["run", self.engine_dir(), "curl"])
    }

    fn is_healthy(&self, service: &str) -> bool {
        self.inspect(service)["State"]["Health"]["Status"] == "healthy"
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        if std::thread::panicking() && Path::new(self.engine_dir()).join("docker.pid").exists() {
            for name in ["node1", "replicator1"] {
                let arguments = ["run", self.engine_dir(), "docker", "logs", "--tail", "30"];
                let log = script(&arguments).arg(container(name)).output();
                eprintln!("{name}: {log:?}");
            }
        }
        let stopped = script(&["stop", self.engine_dir()]).status();
        if !stopped.is_ok_and(|status| status.success()) {
            eprintln!("the engine in {} is still running", self.engine_dir());
        }
    }
}
