//! A real InfluxDB 1.x, to compare its responses with those of a node.

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use crate::client::Client;
use crate::tools::{self, ChildGuard};
use crate::{environment, wait};

/// A running InfluxDB with its files in a temporary directory.
#[derive(Debug)]
pub struct InfluxDb {
    client: Client,
    /// The address for backups.
    rpc_address: String,
    process: ChildGuard,
    directory: TempDir,
}

impl InfluxDb {
    /// Starts an InfluxDB that checks for due continuous queries every second.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    /// Like [`InfluxDb::start`], with environment variables that override its configuration.
    #[must_use]
    pub fn start_with(variables: &[(&str, &str)]) -> Self {
        Self::launch(variables, "")
    }

    /// Like [`InfluxDb::start`], with further sections for its configuration file.
    #[must_use]
    pub fn start_with_sections(sections: &str) -> Self {
        Self::launch(&[], sections)
    }

    fn launch(variables: &[(&str, &str)], sections: &str) -> Self {
        let program = tools::find_program("influxd", "influxdb");
        let directory = TempDir::with_prefix("influxdb-").expect("a temporary directory");
        let (http_address, rpc_address) = (tools::free_address(), tools::free_address());
        let config = directory.path().join("influxdb.conf");
        fs::write(
            &config,
            config_text(directory.path(), &http_address, &rpc_address) + sections,
        )
        .expect("its configuration");
        // Limit InfluxDB's memory, because a faulty statement once made it use up all the memory of a machine.
        let mut command = environment::command("prlimit");
        command.arg("--as=16000000000").arg(program);
        command.arg("run").arg("-config").arg(&config);
        command.envs(variables.iter().copied());
        let process = tools::start(&mut command, &directory.path().join("influxdb.log"));
        let client = Client::new(&format!("http://{http_address}"));
        wait::until("InfluxDB responds", || {
            let reply = client.send("GET", "/ping", &[], ());
            reply.ok().filter(|reply| reply.status == 204)
        });
        Self {
            client,
            rpc_address,
            process,
            directory,
        }
    }

    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The directory with the server's files.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Copies the server's `meta`, `data` and `wal` as they are at one moment.
    #[must_use]
    pub fn copy_files(&self) -> TempDir {
        let copy = tempfile::tempdir().expect("a temporary directory");
        let mut command = environment::command("cp");
        command
            .args(["-a", "meta", "data", "wal"])
            .arg(copy.path())
            .current_dir(self.directory());
        self.process.frozen(|| tools::run(&mut command));
        copy
    }

    /// Writes a backup to a directory. If `database` is given, backs up that database in the legacy format. Otherwise
    /// backs up everything in the portable format.
    pub fn back_up(&self, directory: &Path, database: Option<&str>) {
        let mut command = environment::command("influxd");
        command.args(["backup", "-host", &self.rpc_address]);
        match database {
            None => command.arg("-portable"),
            Some(name) => command.args(["-database", name]),
        };
        command.arg(directory);
        let output = command.output().expect("influxd backup");
        assert!(output.status.success(), "{output:?}");
    }

    /// Kills the server and returns the directory with its files.
    #[must_use]
    pub fn stop(self) -> TempDir {
        self.directory
    }
}

fn config_text(directory: &Path, http: &str, rpc: &str) -> String {
    let directory = directory.display();
    format!(
        "reporting-disabled = true
bind-address = \"{rpc}\"
[meta]
  dir = \"{directory}/meta\"
[data]
  dir = \"{directory}/data\"
  wal-dir = \"{directory}/wal\"
  query-log-enabled = false
[monitor]
  store-enabled = false
[subscriber]
  enabled = false
[http]
  bind-address = \"{http}\"
  log-enabled = false
[ifql]
  enabled = false
[continuous_queries]
  run-interval = \"1s\"
[logging]
  level = \"warn\"
"
    )
}
