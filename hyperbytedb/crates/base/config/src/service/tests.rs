use std::fs;

use tempfile::TempDir;

use influxdb_conf::InfluxDbDirectories;

use super::*;

/// A process in a directory with these files. `command` has its variables and then its arguments, as in a shell.
fn process(files: &[(&str, &str)], command: &str) -> (TempDir, InfluxdProcess) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().canonicalize().unwrap();
    for (name, text) in files {
        fs::write(path.join(name), text).unwrap();
    }

    let (variables, arguments) = command.split_once("influxd ").unwrap();
    let process = InfluxdProcess {
        arguments: arguments.split_whitespace().map(Into::into).collect(),
        environment: variables
            .split_whitespace()
            .filter_map(|variable| variable.split_once('='))
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
        home: path.join("home"),
        open_files: files.iter().map(|(name, _)| path.join(name)).collect(),
        working_directory: path,
    };
    (directory, process)
}

fn node_config(process: &InfluxdProcess, node_file: &str) -> Result<Config, ConfigError> {
    let service = ServiceSettings::read(process)?;
    service.check(&service.merge_into(node_file.parse().unwrap()))
}

#[test]
fn settings_of_1x_come_from_its_last_flag_and_its_variables_and_leave_the_nodes_directories() {
    let conf = "[meta]\ndir = 'm'\n[data]\ndir = 'unused'\n[http]\nauth-enabled = false\nhttps-enabled = true";
    let (_directory, process) = process(
        &[("second.conf", conf)],
        "INFLUXDB_HTTP_AUTH_ENABLED=true INFLUXDB_DATA_DIR=/d influxd -config first.conf --config=second.conf",
    );

    let files = ServiceSettings::read(&process).unwrap().files;
    let config = node_config(
        &process,
        "[server]\nport = 8096\n[storage]\ndata_dir = '/ours'",
    )
    .unwrap();

    let expected = InfluxDbDirectories {
        meta: process.working_directory.join("m"),
        data: "/d".into(),
        wal: process.home.join(".influxdb/wal"),
    };
    assert_eq!(files, InfluxDbFiles::V1(expected));
    assert!(config.auth.enabled && config.server.tls_enabled);
    assert_eq!(config.server.tls_key_path, "/etc/ssl/influxdb.pem");
    assert_eq!(
        (&*config.server.bind_address, config.server.port),
        ("::", 8086)
    );
    assert_eq!(config.storage.data_dir, "/ours");
}

#[test]
fn influxdb_with_tsi1_and_a_linked_policy_is_accepted_without_limits() {
    let conf = "[data]\ndir = 'data'\nindex-version = 'tsi1'";
    let (_directory, mut process) = process(&[("c", conf)], "influxd -config c");
    let [data, disk] = ["data", "disk"].map(|name| process.resolve(name));
    fs::create_dir_all(data.join("db")).unwrap();
    fs::create_dir(&disk).unwrap();
    std::os::unix::fs::symlink(&disk, data.join("db/autogen")).unwrap();
    process.open_files.push(disk.join("1/000001.tsm"));

    let limits = node_config(&process, "").unwrap().cardinality;

    assert_eq!(limits.max_series_per_database, 0);
    assert_eq!(limits.max_tag_values_per_measurement, 0);
}

#[test]
fn open_influxdb_does_not_turn_off_the_authentication_of_the_nodes_file() {
    let (_directory, process) = process(
        &[("c", "[http]\nauth-enabled = false")],
        "influxd -config c",
    );

    assert!(
        node_config(&process, "[auth]\nenabled = true")
            .unwrap()
            .auth
            .enabled
    );
    assert!(!node_config(&process, "").unwrap().auth.enabled);
}

#[test]
fn flags_of_2x_override_its_variables_and_those_its_file_and_leftovers_of_1x_do_not_count() {
    let file = "bolt-path = 'b.bolt'\nhttp-bind-address = ':1'\ntls-cert = 'a'\ntls-key = 'k'\nsession-length = 5";
    let (_directory, process) = process(
        &[("config.toml", file), ("b.bolt", "")],
        "INFLUXDB_HTTP_AUTH_ENABLED=false INFLUXD_HTTP_BIND_ADDRESS=:2 INFLUXD_TLS_CERT=b \
         influxd --metrics-disabled --http-bind-address 127.0.0.1:3",
    );

    let service = ServiceSettings::read(&process).unwrap();
    let config = node_config(&process, "[auth]\nenabled = false").unwrap();

    assert!(service.files.is_v2());
    assert_eq!(service.unsupported.len(), 1);
    assert!(service.unsupported[0].starts_with("session-length"));
    assert!(config.auth.enabled && config.server.report_v2_version && !config.metrics.enabled);
    assert_eq!(
        (&*config.server.bind_address, config.server.port),
        ("127.0.0.1", 3)
    );
    assert_eq!(config.server.tls_cert_path, "b");
}

#[test]
fn settings_that_the_node_cannot_enforce_or_that_name_other_files_are_refused() {
    let cases = [
        (
            "[http]\nauth-enabled = true\nping-auth-enabled = true",
            "other",
            "ping-auth-enabled",
        ),
        (
            "[http]\nenabled = false",
            "other",
            "HTTP cannot be turned off",
        ),
        (
            "[[udp]]\nenabled = true\nbind-address = '127.0.0.1:name'",
            "other",
            "127.0.0.1:name",
        ),
        (
            "[http]\nbind-address = 'db1:8086'",
            "other",
            "give it an IP address",
        ),
        ("", "000001.tsm", "its settings name other directories"),
        ("", "other.bolt", "uses another Bolt file"),
    ];

    for (conf, open_file, cause) in cases {
        let (_directory, process) = process(&[("c", conf), (open_file, "")], "influxd -config c");

        let error = node_config(&process, "").unwrap_err().to_string();

        assert!(error.contains(cause), "{error}");
    }
}
