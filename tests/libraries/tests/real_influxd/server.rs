//! A running InfluxDB server with its own temporary directory.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use chrono::Utc;
use serde_json::Value;
use tempfile::TempDir;
use test_support::environment;
use test_support::ports::free_address;
use test_support::wait;

pub struct InfluxServer {
    process: Child,
    http_address: String,
    rpc_address: String,
    directory: TempDir,
}

impl Drop for InfluxServer {
    fn drop(&mut self) {
        self.kill();
    }
}

impl InfluxServer {
    pub fn start() -> Self {
        let version = environment::command("influxd").arg("version").output();
        version.expect("influxd is not installed: run `scripts/setup tests`");
        let directory = TempDir::with_prefix("influxdb-files-").expect("a directory");
        let http_address = free_address();
        let rpc_address = free_address();
        let config = directory.path().join("influxdb.conf");
        fs::write(
            &config,
            configuration(directory.path(), &http_address, &rpc_address),
        )
        .expect("a file");
        let log = fs::File::create(directory.path().join("log")).expect("a log");
        // Limit the address space: a faulty statement once exhausted a machine's memory.
        let process = environment::command("prlimit")
            .args(["--as=16000000000", "influxd", "run", "-config"])
            .arg(config)
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("prlimit runs");
        let server = Self {
            process,
            http_address,
            rpc_address,
            directory,
        };
        wait::eventually(|| {
            let log = || fs::read_to_string(server.directory.path().join("log"));
            let is_listening = TcpStream::connect(&server.http_address).is_ok();
            assert!(is_listening, "InfluxDB did not start: {:?}", log());
        });
        server
    }

    /// The directory that contains `meta`, `data` and `wal`.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Kills the process, so that its WAL is not flushed to TSM files.
    pub fn kill(&mut self) {
        let _killed = self.process.kill();
        let _reaped = self.process.wait();
    }

    pub fn write(&self, database: &str, policy: &str, lines: impl AsRef<[u8]>) {
        let path = format!("/write?db={database}&rp={policy}");
        self.post(&path, "*/*", lines.as_ref());
    }

    /// Executes statements and returns the series of their results.
    pub fn query(&self, statements: &str) -> Vec<Value> {
        self.query_as("application/json", statements)
    }

    fn query_as(&self, format: &str, statements: &str) -> Vec<Value> {
        let encoded = statements.bytes().map(|byte| format!("%{byte:02x}"));
        let encoded: String = encoded.collect();
        let path = format!("/query?db=plant&epoch=ns&q={encoded}");
        let response = self.post(&path, format, b"");
        let response: Value = match format {
            "application/json" => serde_json::from_slice(&response).expect("JSON"),
            _ => rmp_serde::from_slice(&response).expect("MessagePack"),
        };
        let results = response["results"].as_array().expect("results");
        let error = results.iter().find_map(|result| result.get("error"));
        assert_eq!(error, None, "{statements}");
        let series = results
            .iter()
            .filter_map(|result| result["series"].as_array());
        series.flatten().cloned().collect()
    }

    /// Returns the database, the retention policy and a time condition for each shard.
    pub fn shards(&self) -> Vec<[String; 3]> {
        let databases = self.query("SHOW SHARDS");
        let shards = databases
            .iter()
            .filter_map(|series| series["values"].as_array());
        let parse_shard = |row: &Value| {
            let text = |column: usize| row[column].as_str().expect("a text");
            // The outer bounds of the earliest and latest possible shards cannot be written in a statement.
            let start = Some(text(4)).filter(|start| *start > "1677-09-22");
            let end = Some(text(5)).filter(|end| *end < "2262-04-11");
            let start = start.map(|start| format!("time >= '{start}'"));
            let end = end.map(|end| format!("time < '{end}'"));
            let condition: Vec<String> = start.into_iter().chain(end).collect();
            [text(1).into(), text(2).into(), condition.join(" AND ")]
        };
        shards.flatten().map(parse_shard).collect()
    }

    /// Returns all points of a shard, grouped by series. Shards are queried one at a time because a field may have a
    /// different type in each, and a statement that spans several would convert its values.
    pub fn points(&self, database: &str, policy: &str, condition: &str) -> Vec<Value> {
        let measurements = self.query(&format!("SHOW MEASUREMENTS ON {database}"));
        let names = measurements
            .iter()
            .filter_map(|series| series["values"].as_array());
        let select = |name: &Value| {
            let name = name[0].as_str().expect("a name");
            let name = name.replace('\\', r"\\").replace('"', "\\\"");
            let source = format!("{database}.\"{policy}\".\"{name}\"");
            format!("SELECT *::field FROM {source} WHERE {condition} GROUP BY *;")
        };
        let statements: String = names.flatten().map(select).collect();
        // Prefer MessagePack, which distinguishes integers from floats. The database `latin` needs JSON, which replaces
        // bytes that are not UTF-8.
        let format = match database {
            "latin" => "application/json",
            _ => "application/x-msgpack",
        };
        self.query_as(format, &statements)
    }

    /// Writes a backup to the directory `name`, which may contain earlier backups, and returns its path.
    pub fn backup(&self, name: &str, arguments: &[&str]) -> PathBuf {
        let path = self.directory.path().join(name);
        // A portable backup would overwrite another one made in the same second.
        let manifest = || Utc::now().format("%Y%m%dT%H%M%SZ.manifest").to_string();
        wait::until_true("the next second", || !path.join(manifest()).exists());
        let mut command = environment::command("influxd");
        command
            .args(["backup", "-host", &self.rpc_address])
            .args(arguments);
        let output = command.arg(&path).output().expect("influxd runs");
        assert!(output.status.success(), "{output:?}");
        path
    }

    /// Sends an HTTP/1.0 request, so that the response is not chunked and ends when the connection closes.
    fn post(&self, path: &str, accept: &str, body: &[u8]) -> Vec<u8> {
        let mut stream = TcpStream::connect(&self.http_address).expect("a connection");
        let length = body.len();
        let headers = format!("Accept: {accept}\r\nContent-Length: {length}");
        write!(stream, "POST {path} HTTP/1.0\r\n{headers}\r\n\r\n").expect("a head");
        stream.write_all(body).expect("a body");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).expect("a response");
        let end = response.windows(4).position(|part| part == b"\r\n\r\n");
        let body = response.split_off(end.expect("a head") + 4);
        let text = || String::from_utf8_lossy(&body);
        assert!(response.starts_with(b"HTTP/1.0 2"), "{}", text());
        body
    }
}

/// Lists the files under a path recursively, sorted. A running server may remove some of them at any time.
pub fn files_below(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else {
        return vec![path.to_path_buf()];
    };
    let mut files: Vec<PathBuf> = entries
        .flatten()
        .flat_map(|entry| files_below(&entry.path()))
        .collect();
    files.sort();
    files
}

fn configuration(directory: &Path, http: &str, rpc: &str) -> String {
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
[shard-precreation]
  check-interval = \"50ms\"
[monitor]
  store-enabled = false
[subscriber]
  enabled = false
[http]
  bind-address = \"{http}\"
  log-enabled = false
[continuous_queries]
  enabled = false
"
    )
}
