//! collectd: its plugins network and write_influxdb_udp.

use std::fs;
use std::time::{Duration, SystemTime};

use process_tests::tools::ChildGuard;
use process_tests::{Node, Sandbox, environment, tools, wait};
use serde_json::{Value, json};

/// The size of the only file in the directory that the plugin filecount measures.
const FILE_BYTES: usize = 1234;

/// Starts collectd with the plugins load and memory, and with further configuration.
fn start_collectd(sandbox: &Sandbox, host: &str, plugins: &str) -> ChildGuard {
    let program = tools::find_program("collectd", "collectd-core");
    // collectd splits the path of its configuration at spaces.
    let stem = sandbox.path().join(host.replace(' ', "-"));
    let file = |extension: &str| stem.with_extension(extension);
    let text = format!(
        "Hostname \"{host}\"\nInterval 0.05\nBaseDir {:?}\nPIDFile {:?}\n\
         LoadPlugin load\nLoadPlugin memory\n{plugins}",
        sandbox.path(),
        file("pid"),
    );
    fs::write(file("conf"), text).expect("collectd's configuration");
    let mut command = environment::command(program);
    tools::start(command.arg("-f").arg("-C").arg(file("conf")), &file("log"))
}

/// A node with a collectd listener. It has collectd's own `types.db`, and the user `alice` with the password `s3cret`.
struct Listener {
    node: Node,
    sandbox: Sandbox,
}

impl Listener {
    fn start(security_level: &str) -> Self {
        let sandbox = Sandbox::new()
            .with("collectd", "enabled", "true")
            .with("collectd", "bind_address", "\"127.0.0.1:0\"")
            .with("collectd", "batch_timeout", "\"20ms\"")
            .with("collectd", "auth_file", "\"auth_file\"")
            .with("collectd", "security_level", &format!("{security_level:?}"));
        fs::write(sandbox.path().join("auth_file"), "alice: s3cret\n").expect("the auth file");
        let measured = sandbox.path().join("measured");
        fs::create_dir(&measured).expect("a directory");
        fs::write(measured.join("file"), [0; FILE_BYTES]).expect("a file");
        let node = sandbox.start();
        Self { node, sandbox }
    }

    /// Starts a collectd that sends to this listener. Its datagrams are larger than InfluxDB's limit.
    fn start_sender(&self, host: &str, security_level: &str, password: &str) -> ChildGuard {
        let address = self.node.listener_addresses("collectd")[0];
        let plugins = format!(
            "LoadPlugin filecount\n<Plugin filecount>\n<Directory {:?}>\nInstance \"dir\"\n</Directory>\n</Plugin>\n\
             LoadPlugin network\n<Plugin network>\nMaxPacketSize 2000\n<Server \"{}\" \"{}\">\n\
             SecurityLevel \"{security_level}\"\nUsername \"alice\"\nPassword \"{password}\"\n</Server>\n</Plugin>\n",
            self.sandbox.path().join("measured"),
            address.ip(),
            address.port(),
        );
        start_collectd(&self.sandbox, host, &plugins)
    }

    /// Waits for a result, and returns its first row.
    fn first_row(&self, statement: &str) -> Vec<Value> {
        wait::until(statement, || {
            let reply = self.node.client().try_query("collectd", statement).ok()?;
            let row = &reply.json()["results"][0]["series"][0]["values"][0];
            row.as_array().cloned()
        })
    }

    fn assert_host_is_stored(&self, host: &str) {
        let row = self.first_row(&format!(
            "SELECT instance, value FROM filecount_value WHERE host = '{host}' AND type = 'bytes'"
        ));
        assert_eq!(row[1..], [json!("dir"), json!(FILE_BYTES)]);
        let time = SystemTime::UNIX_EPOCH + Duration::from_nanos(row[0].as_u64().expect("a time"));
        assert!(
            time.elapsed().expect("a time in the past") < Duration::from_secs(3600),
            "{row:?}"
        );
        self.first_row(&format!("SELECT * FROM load_midterm WHERE host = '{host}'"));
    }

    fn statistic(&self, name: &str) -> u64 {
        self.node.client().statistic("collectd", name)
    }

    fn wait_for_rejection(&self) {
        wait::until("a rejection in SHOW STATS", || {
            (self.statistic("pointsParseFail") > 0).then_some(())
        });
    }
}

#[test]
fn network_plugin_writes_points_at_the_required_level_or_above() {
    let levels = ["none", "sign", "encrypt"];
    for (rank, required) in levels.iter().enumerate() {
        let listener = Listener::start(required);
        for level in &levels[rank..] {
            let _sender = listener.start_sender(level, level, "s3cret");
            listener.assert_host_is_stored(level);
        }
        assert_eq!(listener.statistic("pointsParseFail"), 0);
        let log = listener.sandbox.log();
        assert!(
            !log.contains("skipped"),
            "types.db is not understood: {log}"
        );
    }
}

#[test]
fn network_plugin_is_rejected_with_a_wrong_password_or_a_low_level() {
    for (required, level, password, reason) in [
        ("sign", "none", "s3cret", "less protection"),
        ("encrypt", "none", "s3cret", "less protection"),
        ("encrypt", "sign", "s3cret", "less protection"),
        ("none", "sign", "wrong", "its password differs"),
        ("sign", "sign", "wrong", "its password differs"),
        ("encrypt", "encrypt", "wrong", "its password differs"),
    ] {
        let listener = Listener::start(required);
        let _sender = listener.start_sender("refused", level, password);
        listener.wait_for_rejection();
        assert_eq!(listener.statistic("pointsRx"), 0, "{level} at {required}");
        let log = wait::until("the reason in the log", || {
            Some(listener.sandbox.log()).filter(|log| log.contains(reason))
        });
        assert!(!log.contains("s3cret"), "{log}");
    }
}

#[test]
fn changed_auth_file_revokes_the_old_password_and_admits_the_new() {
    let listener = Listener::start("encrypt");
    let _old = listener.start_sender("old", "encrypt", "s3cret");
    listener.assert_host_is_stored("old");
    assert_eq!(listener.statistic("pointsParseFail"), 0);
    fs::write(listener.sandbox.path().join("auth_file"), "alice: second").unwrap();
    listener.wait_for_rejection();
    let _new = listener.start_sender("new", "encrypt", "second");
    listener.assert_host_is_stored("new");
}

#[test]
fn udp_plugin_writes_points() {
    let sandbox = Sandbox::new()
        .with("udp", "enabled", "true")
        .with("udp", "bind_address", "\"127.0.0.1:0\"")
        .with("udp", "database", "\"collectd\"")
        .with("udp", "batch_timeout", "\"20ms\"");
    let node = sandbox.start();
    let address = sandbox.udp_address();
    let (host, port) = address.rsplit_once(':').expect("an address");
    let plugin = format!(
        "LoadPlugin write_influxdb_udp\n<Plugin write_influxdb_udp>\n  Server \"{host}\" \"{port}\"\n</Plugin>\n"
    );
    let _running = start_collectd(&sandbox, "a host", &plugin);
    let series = wait::until("values of collectd", || {
        let reply = node.client().try_query("collectd", "SHOW SERIES").ok()?;
        let series = reply.json()["results"][0]["series"][0]["values"].clone();
        series.as_array().filter(|series| series.len() > 2).cloned()
    });
    let has_series = |part: &str| {
        let mut texts = series.iter().filter_map(|row| row[0].as_str());
        texts.any(|text| text.contains(part))
    };
    assert!(
        has_series("load") && has_series("memory") && has_series("a\\ host"),
        "{}",
        Value::from(series.clone())
    );
}
