//! A Trino coordinator and two workers on loopback, and a client for Trino's HTTP protocol.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use process_tests::tools::{self, ChildGuard};
use process_tests::{Client, environment, wait};
use serde_json::Value;
use tempfile::TempDir;

pub const WORKERS: [&str; 2] = ["worker-1", "worker-2"];
const COORDINATOR: &str = "coordinator";
const START_TIMEOUT: Duration = Duration::from_secs(600);
const USER: (&str, &str) = ("x-trino-user", "test");
/// The servers live for a minute, so a quick start matters more than fast code.
const JVM_OPTIONS: &str = "-Xmx768m\n-XX:+UseSerialGC\n-XX:TieredStopAtLevel=1\n\
    -XX:+ExitOnOutOfMemoryError\n-Djdk.attach.allowAttachSelf=true\n";

pub struct QueryResult {
    pub id: String,
    pub rows: Vec<Vec<Value>>,
}

/// The servers are killed on drop.
pub struct TrinoCluster {
    _servers: Vec<ChildGuard>,
    client: Client,
    directory: TempDir,
}

impl TrinoCluster {
    /// `catalogs` are pairs of a name and the text of a properties file, which may refer to `variables`.
    pub fn start(catalogs: &[(&str, &str)], variables: &[(&str, &str)]) -> Self {
        let launcher = tools::find_program("trino-server", "conda-forge's trino-server");
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path();
        link_iceberg_plugin(&launcher, root);
        fs::create_dir(root.join("catalog")).expect("a directory");
        for (name, text) in catalogs {
            fs::write(root.join(format!("catalog/{name}.properties")), text).expect("a file");
        }
        let coordinator = tools::free_address();
        let workers = WORKERS.map(|name| (name, tools::free_address()));
        let servers = [(COORDINATOR, coordinator.clone())].into_iter();
        let servers = servers.chain(workers).map(|(name, address)| {
            let home = write_config(root, name, &address, &coordinator);
            // The launcher has no shebang line.
            let mut command = environment::command("sh");
            environment::pass_on(&mut command, &["JAVA_HOME"]);
            command.arg(&launcher).arg("run");
            command.arg("--etc-dir").arg(&home);
            command.arg("--data-dir").arg(home.join("data"));
            command.envs(variables.iter().copied());
            tools::start(&mut command, &root.join(format!("{name}.log")))
        });
        let cluster = Self {
            _servers: servers.collect(),
            client: Client::new(&format!("http://{coordinator}")),
            directory,
        };
        cluster.wait_for_workers();
        cluster
    }

    fn wait_for_workers(&self) {
        for name in [COORDINATOR].iter().chain(&WORKERS) {
            wait::until_within(name, START_TIMEOUT, || {
                let log = fs::read_to_string(self.directory.path().join(format!("{name}.log")));
                let log = log.unwrap_or_default();
                assert!(!log.contains("\tERROR\tmain\t"), "{name}: {log}");
                log.contains("SERVER STARTED").then_some(())
            });
        }
        let workers =
            "SELECT 1 FROM system.runtime.nodes WHERE state = 'active' AND NOT coordinator";
        wait::until_within("the workers have joined", START_TIMEOUT, || {
            (self.try_query(workers).ok()?.rows.len() == WORKERS.len()).then_some(())
        });
    }

    pub fn query(&self, statement: &str) -> QueryResult {
        let result = self.try_query(statement);
        result.unwrap_or_else(|error| panic!("{statement}: {error}"))
    }

    /// Returns Trino's message if the statement fails.
    pub fn try_query(&self, statement: &str) -> Result<QueryResult, String> {
        let mut reply = self
            .client
            .send("POST", "/v1/statement", &[USER], statement);
        let mut rows = Vec::new();
        loop {
            let page = reply.map_err(|error| error.to_string())?.json();
            if let Some(message) = page["error"]["message"].as_str() {
                return Err(message.to_string());
            }
            let data = page["data"].as_array().into_iter().flatten();
            rows.extend(data.filter_map(|row| row.as_array().cloned()));
            let Some(next) = page["nextUri"].as_str() else {
                let id = page["id"].as_str().expect("a query id").to_string();
                return Ok(QueryResult { id, rows });
            };
            let target = next.strip_prefix(self.client.url());
            let target = target.expect("a URL of the coordinator");
            reply = self.client.send("GET", target, &[USER], ());
        }
    }

    /// The servers that scanned the table of a finished query, each with its number of splits. A small file is one
    /// split.
    pub fn splits_by_server(&self, query_id: &str) -> Vec<(String, u64)> {
        // The scan is the last stage.
        let statement = format!(
            "WITH tasks AS (SELECT * FROM system.runtime.tasks WHERE query_id = '{query_id}') \
             SELECT node_id, sum(completed_splits) FROM tasks \
             WHERE stage_id = (SELECT max(stage_id) FROM tasks) AND raw_input_rows > 0 GROUP BY 1 ORDER BY 1"
        );
        let rows = self.query(&statement).rows;
        let parse = |row: &Vec<Value>| Some((row[0].as_str()?.to_string(), row[1].as_u64()?));
        let servers: Option<Vec<_>> = rows.iter().map(parse).collect();
        servers.expect("names and counts")
    }
}

impl Drop for TrinoCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("kept: {} (Trino's logs)", self.directory.path().display());
        }
    }
}

/// Loading all plugins would take several times as long.
fn link_iceberg_plugin(launcher: &Path, root: &Path) {
    let launcher = launcher.canonicalize().expect("the launcher's path");
    let plugin = launcher.with_file_name("../opt/trino-server/plugin/iceberg");
    assert!(plugin.is_dir(), "{} is missing", plugin.display());
    fs::create_dir(root.join("plugin")).expect("a directory");
    std::os::unix::fs::symlink(plugin, root.join("plugin/iceberg")).expect("a link");
}

/// Returns the directory with the server's configuration.
fn write_config(root: &Path, name: &str, address: &str, coordinator: &str) -> PathBuf {
    let (host, port) = address.split_once(':').expect("host and port");
    let role = if name == COORDINATOR {
        "coordinator=true\nnode-scheduler.include-coordinator=false"
    } else {
        "coordinator=false"
    };
    let shared = root.display();
    let config = format!(
        "{role}\nnode.environment=test\nnode.id={name}\nnode.bind-ip={host}\nnode.internal-address={host}\n\
         http-server.http.port={port}\nhttp-server.log.enabled=false\ndiscovery.uri=http://{coordinator}\n\
         plugin.dir={shared}/plugin\ncatalog.config-dir={shared}/catalog\n"
    );
    let home = root.join(name);
    fs::create_dir(&home).expect("a directory");
    fs::write(home.join("config.properties"), config).expect("a file");
    fs::write(home.join("jvm.config"), JVM_OPTIONS).expect("a file");
    home
}
