//! A node: the real binary in a directory of its own.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;

use tempfile::TempDir;

use crate::binary;
use crate::client::Client;
use crate::process::{self, Frozen};
use crate::{environment, logs, privileges, wait};

/// The log message in which the server reports its address.
const HTTP_LISTEN_MESSAGE: &str = "listening on http";

/// A directory with the data, configuration and log of a node. It is removed when the sandbox and all its nodes are
/// dropped, unless the test failed. Such a test also prints the end of the logs.
#[derive(Debug)]
pub struct Sandbox {
    directory: Arc<SandboxDirectory>,
    settings: Vec<(String, String, String)>,
    /// TOML that follows the settings.
    sections: String,
    /// The command prefix that starts processes; empty for none.
    pub launcher: Vec<String>,
    /// The directory of another build, whose programs run in place of those under test.
    pub other_build: Option<PathBuf>,
}

#[derive(Debug)]
struct SandboxDirectory(TempDir);

/// A running process.
#[derive(Debug)]
pub struct Node {
    child: Child,
    client: Client,
    /// The log of this process until it was ready.
    startup_log: String,
    /// A node may outlive its sandbox, but not its directory.
    _directory: Arc<SandboxDirectory>,
}

/// The result of a process that exited on its own.
#[derive(Debug)]
pub struct ProcessExit {
    pub status: ExitStatus,
    /// Standard output and standard error together.
    pub output: String,
}

impl Default for Sandbox {
    fn default() -> Self {
        Self::new()
    }
}

impl Sandbox {
    #[must_use]
    pub fn new() -> Self {
        let directory = tempfile::Builder::new()
            .prefix("hyperbytedb-test-")
            .tempdir()
            .expect("a temporary directory");
        let mut sandbox = Self {
            directory: Arc::new(SandboxDirectory(directory)),
            settings: Vec::new(),
            sections: String::new(),
            launcher: Vec::new(),
            other_build: None,
        };
        for name in ["data", "wal", "meta"] {
            let path = sandbox.path().join(name);
            sandbox.set("storage", &format!("{name}_dir"), &quote_path(&path));
        }
        sandbox.set("server", "bind_address", "\"127.0.0.1\"");
        sandbox.set("server", "port", "0");
        sandbox
    }

    /// Sets a configuration key to a TOML value.
    pub fn set(&mut self, section: &str, key: &str, value: &str) {
        self.unset(section, key);
        self.settings
            .push((section.to_string(), key.to_string(), value.to_string()));
    }

    /// Sets an environment variable for the programs.
    #[must_use]
    pub fn with_variable(mut self, name: &str, value: &str) -> Self {
        self.launcher
            .splice(..0, ["env".into(), format!("{name}={value}")]);
        self
    }

    /// Removes a configuration key.
    pub fn unset(&mut self, section: &str, key: &str) {
        self.settings
            .retain(|(entry_section, name, _)| entry_section != section || name != key);
    }

    /// Like [`Sandbox::set`], for method chains.
    #[must_use]
    pub fn with(mut self, section: &str, key: &str, value: &str) -> Self {
        self.set(section, key, value);
        self
    }

    /// Appends TOML to the configuration, for sections that repeat.
    #[must_use]
    pub fn with_sections(mut self, toml: &str) -> Self {
        self.sections.push_str(toml);
        self
    }

    /// Makes a limit on the size of files an I/O error for the node, and not a signal that ends it.
    pub fn ignore_file_size_signal(&mut self) {
        self.launcher = ["sh", "-c", r#"trap "" XFSZ; exec "$@""#, "sh"]
            .map(String::from)
            .into();
    }

    /// Starts each process in a new namespace, such as `--mount`, which a shell script prepares.
    pub fn unshare(&mut self, namespace: &str, preparation: &str) {
        privileges::require_namespaces();
        let script = format!("{preparation}\nexec \"$@\"");

        let mut launcher = vec!["unshare", namespace];
        if !privileges::is_root() {
            launcher.push("--map-root-user");
        }
        launcher.extend(["sh", "-ec", &script, "sh"]);
        self.launcher = launcher.into_iter().map(str::to_string).collect();
    }

    /// The URL scheme for clients: `http` or `https`.
    #[must_use]
    pub fn scheme(&self) -> &'static str {
        let enables_tls = |(section, key, value): &(String, String, String)| {
            (section.as_str(), key.as_str(), value.as_str()) == ("server", "tls_enabled", "true")
        };
        if self.settings.iter().any(enables_tls) {
            "https"
        } else {
            "http"
        }
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        self.directory.0.path()
    }

    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.path().join("data")
    }

    #[must_use]
    pub fn wal_dir(&self) -> PathBuf {
        self.path().join("wal")
    }

    /// All files in the data directory with the given suffix, sorted, except those that a restore has moved aside.
    #[must_use]
    pub fn data_files(&self, suffix: &str) -> Vec<PathBuf> {
        let mut files = find_files(&self.data_dir(), suffix);
        files.retain(|path| !path.to_string_lossy().contains("/.replaced-"));
        files
    }

    /// The output of the node since the sandbox was created.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read(self.log_path())
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
            .unwrap_or_default()
    }

    /// The address of the UDP listener; panics if there is none.
    #[must_use]
    pub fn udp_address(&self) -> String {
        let log = self.log();
        let addresses = listener_addresses(&log, "UDP");
        addresses.last().expect("a UDP listener").to_string()
    }

    fn log_path(&self) -> PathBuf {
        self.path().join("node.log")
    }

    /// Starts the node and waits until it serves requests, whether or not it can store points.
    #[must_use]
    pub fn start_unready(&self) -> Node {
        let offset = fs::metadata(self.log_path()).map_or(0, |metadata| metadata.len());
        let mut child = self.spawn();
        let url = wait::within(wait::DEADLINE, || {
            if let Some(status) = child.try_wait().expect("the state of the node") {
                panic!("the node exited during startup ({status}):\n{}", self.log());
            }
            listening_url(&self.log_path(), offset)
        });
        let Some(url) = url else {
            kill_and_reap(&mut child);
            panic!("the node did not log its listen address:\n{}", self.log());
        };
        Node {
            child,
            client: Client::new(&url),
            startup_log: read_log(&self.log_path(), offset).unwrap_or_default(),
            _directory: Arc::clone(&self.directory),
        }
    }

    /// Starts the node and waits until it is ready.
    #[must_use]
    pub fn start(&self) -> Node {
        let node = self.start_unready();
        if node.url().starts_with("https:") {
            // Some nodes require a client certificate.
            return node;
        }
        let ready = wait::within(wait::DEADLINE, || {
            // `/health` would fail if files are corrupt. A node of a cluster may have to wait for its peers.
            let ready = node.client.send("GET", "/ready", &[], ()).ok();
            ready.filter(|reply| reply.status == 200 || reply.text().contains("member_state"))
        });
        assert!(
            ready.is_some(),
            "the node did not become ready:\n{}",
            self.log()
        );
        node
    }

    /// Stops a node, and starts it with a further setting. A test of a short timeout prepares its data first, because the
    /// timeout would also limit that.
    #[must_use]
    pub fn restart_with(&mut self, node: Node, section: &str, key: &str, value: &str) -> Node {
        node.stop();
        self.set(section, key, value);
        self.start()
    }

    /// Starts the process without waiting for it.
    #[must_use]
    pub fn spawn(&self) -> Child {
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log_path())
            .expect("the log file");
        let config = self.write_config();
        let mut command = self.command(&["serve", "--config", &config.to_string_lossy()]);
        command
            .stdout(log.try_clone().expect("a second log handle"))
            .stderr(log)
            .spawn()
            .expect("the node process")
    }

    /// Runs a node that is expected to exit on its own.
    #[must_use]
    pub fn run_until_exit(&self) -> ProcessExit {
        let offset = self.log().len();
        let mut child = self.spawn();
        let status = wait::within(wait::DEADLINE, || {
            child.try_wait().expect("the state of the node")
        });
        let Some(status) = status else {
            kill_and_reap(&mut child);
            panic!("the node did not exit:\n{}", self.log());
        };
        ProcessExit {
            status,
            output: self.log()[offset..].to_string(),
        }
    }

    /// A command that runs the server binary in the sandbox.
    #[must_use]
    pub fn command(&self, arguments: &[&str]) -> Command {
        self.command_for(&binary::hyperbytedb(), arguments)
    }

    /// Runs a command with the node's configuration, and returns whether it succeeded and all its output.
    #[must_use]
    pub fn run_with_config(&self, arguments: &[&str]) -> (bool, String) {
        let mut command = self.command(arguments);
        let output = command.arg("--config").arg(self.write_config()).output();
        let output = output.expect("the command");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.success(), text)
    }

    /// Like [`Sandbox::command`], for another binary.
    #[must_use]
    pub fn command_for(&self, binary: &Path, arguments: &[&str]) -> Command {
        let other_build = self.other_build.as_ref().zip(binary.file_name());
        let binary = other_build.map_or(binary.into(), |(build, name)| build.join(name));
        let mut command = match self.launcher.split_first() {
            None => environment::command(binary),
            Some((launcher, launcher_args)) => {
                let mut command = environment::command(launcher);
                command.args(launcher_args).arg(binary);
                command
            }
        };
        command
            .args(arguments)
            .current_dir(self.path())
            .env("HOME", self.path())
            .env("XDG_CONFIG_HOME", self.path().join("config"))
            .stdin(Stdio::null());
        command
    }

    /// Writes the configuration file and returns its path.
    pub fn write_config(&self) -> PathBuf {
        let mut sections: Vec<&str> = Vec::new();
        for (section, _, _) in &self.settings {
            if !sections.contains(&section.as_str()) {
                sections.push(section);
            }
        }
        let mut text = String::new();
        for section in sections {
            text.push_str(&format!("[{section}]\n"));
            for (_, key, value) in self
                .settings
                .iter()
                .filter(|(entry_section, _, _)| entry_section == section)
            {
                text.push_str(&format!("{key} = {value}\n"));
            }
        }
        // Replace the file atomically, because the node's other process may be about to read it.
        let path = self.path().join("node.toml");
        let temp_path = self.path().join("node.toml.new");
        fs::write(&temp_path, text + &self.sections).expect("the configuration file");
        fs::rename(&temp_path, &path).expect("the renamed configuration file");
        path
    }
}

impl Drop for SandboxDirectory {
    fn drop(&mut self) {
        if std::thread::panicking() {
            logs::print_all_on_failure(self.0.path());
            self.0.disable_cleanup(true);
            eprintln!(
                "kept: {} (node.log, data, wal, meta)",
                self.0.path().display()
            );
        }
    }
}

impl Node {
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    #[must_use]
    pub fn url(&self) -> &str {
        self.client.url()
    }

    /// Address and port.
    #[must_use]
    pub fn address(&self) -> &str {
        self.url().rsplit('/').next().unwrap_or_default()
    }

    /// The addresses of the `UDP`, `Graphite` or `collectd` listeners, in the order of the configuration.
    #[must_use]
    pub fn listener_addresses(&self, protocol: &str) -> Vec<SocketAddr> {
        listener_addresses(&self.startup_log, protocol)
    }

    /// The resident memory in bytes, according to the kernel.
    #[must_use]
    pub fn resident_bytes(&self) -> u64 {
        self.memory_bytes("VmRSS:")
    }

    /// The most resident memory that the node has had, in MiB.
    #[must_use]
    pub fn peak_mib(&self) -> u64 {
        self.memory_bytes("VmHWM:") >> 20
    }

    fn memory_bytes(&self, label: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()));
        let status = status.expect("the state of the process");
        let line = status.lines().find(|line| line.starts_with(label));
        let kilobytes = line.and_then(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok());
        kilobytes.expect("a size in kB") << 10
    }

    /// The port of the node.
    #[must_use]
    pub fn port(&self) -> &str {
        self.url().rsplit(':').next().unwrap_or_default()
    }

    /// The process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills the node with SIGKILL.
    pub fn kill(mut self) {
        kill_and_reap(&mut self.child);
    }

    /// Sends SIGTERM and waits for the node to exit; panics unless it exits successfully.
    pub fn stop(self) {
        self.signal("TERM");
        self.wait_stopped();
    }

    pub fn signal(&self, name: &str) {
        signal(&self.child, name);
    }

    /// Sets a soft limit of the running process, such as `nofile` or `fsize`.
    pub fn set_limit(&self, resource: &str, value: &str) {
        let mut command = environment::command("prlimit");
        command.arg(format!("--pid={}", self.pid()));
        crate::tools::run(command.arg(format!("--{resource}={value}:")));
    }

    /// Runs `work` while all threads of the node are suspended.
    pub fn frozen<T>(&self, work: impl FnOnce() -> T) -> T {
        let _frozen = self.freeze();
        work()
    }

    /// Suspends all threads of the node until the result is dropped, for work that cannot borrow the node.
    pub fn freeze(&self) -> Frozen {
        Frozen::new(self.pid())
    }

    /// Waits for the node to exit; panics unless it exits successfully.
    pub fn wait_stopped(mut self) {
        let status = wait::until("the node stops", || {
            self.child.try_wait().expect("the state of the node")
        });
        assert!(status.success(), "the node stopped with {status}");
    }

    /// Returns true if the node is still running.
    #[must_use]
    pub fn is_running(&mut self) -> bool {
        self.child
            .try_wait()
            .expect("the state of the node")
            .is_none()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        kill_and_reap(&mut self.child);
    }
}

/// Sends a signal, such as `TERM`, to a process.
pub fn signal(child: &Child, name: &str) {
    process::signal(child.id(), name);
}

/// Kills a process with SIGKILL and waits for it to exit.
pub fn kill_and_reap(child: &mut Child) {
    // The process may already have exited.
    let _ignored = child.kill();
    let _status = child.wait();
}

fn listener_addresses(log: &str, protocol: &str) -> Vec<SocketAddr> {
    let addresses = log.lines().filter_map(|line| {
        let (line, _) = line.split_once(" for database ")?;
        let (subject, url) = line.split_once("listening on ")?;
        let mut named = ["Graphite", "collectd"].into_iter();
        let found = named.find(|name| subject.trim_end().ends_with(name));
        let address = url.split_once("://")?.1.parse().ok()?;
        (found.unwrap_or("UDP") == protocol).then_some(address)
    });
    addresses.collect()
}

fn read_log(log: &Path, offset: u64) -> Option<String> {
    let mut file = File::open(log).ok()?;
    file.seek(SeekFrom::Start(offset)).ok()?;
    let mut text = String::new();
    file.read_to_string(&mut text).ok()?;
    Some(text)
}

/// The URL from the first complete listen message after `offset` in the log.
fn listening_url(log: &Path, offset: u64) -> Option<String> {
    let text = read_log(log, offset)?;
    let complete = &text[..=text.rfind('\n')?];
    let line = complete
        .lines()
        .find(|line| line.contains(HTTP_LISTEN_MESSAGE))?;
    let (_, rest) = line.split_once(HTTP_LISTEN_MESSAGE)?;
    let (scheme_suffix, address) = rest.split_once("://")?;
    let end = address
        .find(|c: char| !(c.is_ascii_hexdigit() || ".:[]".contains(c)))
        .unwrap_or(address.len());
    Some(format!("http{scheme_suffix}://{}", &address[..end]))
}

/// All files in a directory with the given suffix, sorted.
#[must_use]
pub fn find_files(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut pending = vec![directory.to_path_buf()];
    while let Some(directory) = pending.pop() {
        // Files that disappear during the listing are ignored.
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                pending.push(path);
            } else if path.to_string_lossy().ends_with(suffix) {
                files.push(path);
            }
        }
    }
    files.sort();
    files
}

/// A path as a TOML string.
#[must_use]
pub fn quote_path(path: &Path) -> String {
    format!("'{}'", path.display())
}
