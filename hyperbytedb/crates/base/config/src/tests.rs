use std::io::Write;

use super::*;

fn load_text(text: &str) -> Result<Config, ConfigError> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    load(Some(file.path()))
}

#[test]
fn empty_file_yields_defaults() {
    let mut expected = Config::default();
    let machine = expected.memory();
    memory::derive_limits(&mut expected, machine, &|_| false);
    assert_eq!(load_text("").unwrap(), expected);
}

#[test]
fn longest_flush_interval_is_the_usual_one_if_that_is_set_or_the_node_has_a_bucket() {
    let bucket = "[storage]\nbackend = \"s3\"\n[storage.s3]\nbucket = \"b\"\n";
    let bucket_with_limit = format!("{bucket}[flush]\nmax_interval_secs = 3600");

    for (text, seconds) in [
        ("", 14_400),
        ("[flush]\ninterval_secs = 600", 600),
        ("[flush]\ninterval_secs = 86400", 86_400),
        (
            "[flush]\ninterval_secs = 60\nmax_interval_secs = 14400",
            14_400,
        ),
        (bucket, 600),
        (&bucket_with_limit, 3_600),
    ] {
        let config = load_text(text).unwrap();
        assert_eq!(config.flush.max_interval_secs, seconds, "{text}");

        let changed = config.changed_to_toml().unwrap();
        assert_eq!(load_text(&changed).unwrap().flush, config.flush, "{text}");
    }

    let error = load_text("[flush]\nmax_interval_secs = 60").unwrap_err();
    let expected = "flush.max_interval_secs: must not be below flush.interval_secs, which is 600";
    assert_eq!(error.0, [expected]);
}

#[test]
fn reports_all_errors_with_their_keys() {
    let error = load_text(
        "[server]\nprt = 1\nport = \"x\"\n[flush]\ninterval_secs = true\n[nosuch]\na = 1\n",
    )
    .unwrap_err();
    let text = error.to_string();
    for expected in [
        "server.prt: unknown key; did you mean server.port?",
        "server.port: expected a number, found text",
        "flush.interval_secs: expected a number, found true or false",
        "nosuch: unknown key",
    ] {
        assert!(text.contains(expected), "{expected:?} is not in {text}");
    }
    let error = load_text("[wal]\nsync = \"never\"\n[server]\ntls_enabled = true\n").unwrap_err();
    // TLS requires both a certificate path and a key path.
    assert_eq!(error.0.len(), 3);
}

#[test]
fn reports_each_out_of_range_number() {
    let text = "[server]\nport = 70000\n[cluster]\nnode_id = -1\n[flush]\ninterval_secs = 3\n";
    let error = load_text(text).unwrap_err();
    assert_eq!(error.0.len(), 2, "{error}");
    assert!(error.0[0].starts_with("cluster.node_id: "), "{error}");
    assert!(error.0[1].starts_with("server.port: "), "{error}");
}

#[test]
fn config_round_trips_through_toml() {
    let mut config = Config::default();
    config.server.port = 9999;
    assert_eq!(load_text(&config.to_toml().unwrap()).unwrap(), config);
}

#[test]
fn toml_of_changed_settings_omits_defaults() {
    let mut config = Config::default();
    assert_eq!(config.changed_to_toml().unwrap(), "");
    config.server.port = 9999;
    config.storage.s3.bucket = "b".into();
    let output = config.changed_to_toml().unwrap();
    assert_eq!(
        output,
        "[server]\nport = 9999\n\n[storage.s3]\nbucket = \"b\"\n"
    );
}

#[test]
fn error_includes_path_when_file_is_missing() {
    let error = load(Some(Path::new("/nowhere/node.toml"))).unwrap_err();
    assert!(error.to_string().contains("/nowhere/node.toml"));
}

#[test]
fn ignored_key_is_accepted_with_warning() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let text =
        "[flush]\nwal_batch_size = 60\n[cluster]\nnode_id = 3\nreplication_max_retries = 4\n";
    file.write_all(text.as_bytes()).unwrap();
    let LoadedConfig {
        config, warnings, ..
    } = load_with_warnings(Some(file.path())).unwrap();
    assert_eq!(config.cluster.node_id, 3);
    assert_eq!(
        warnings,
        [
            "cluster.replication_max_retries: has no effect in this version",
            "flush.wal_batch_size: has no effect in this version",
        ]
    );
}

/// The fixture is the output of `config show` of the last release that printed the obsolete keys.
#[test]
fn shown_configuration_of_an_earlier_release_loads_and_is_shown_without_its_obsolete_keys() {
    let fixture =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/shown-with-obsolete-keys.toml");

    let loaded = load_with_warnings(Some(&fixture)).unwrap();

    let is_obsolete = |warning: &&String| warning.ends_with("has no effect in this version");
    assert_eq!(loaded.warnings.iter().filter(is_obsolete).count(), 13);
    let shown: toml::Table = loaded.config.to_toml().unwrap().parse().unwrap();
    for key in ignored_keys::ignored_keys() {
        let (section, name) = key.split_once('.').unwrap();
        assert_eq!(shown[section].get(name), None, "{key}");
    }
}

#[test]
fn repeated_sections_get_their_own_defaults_and_round_trip() {
    let text = "[[udp]]\ndatabase = \"a\"\n[[udp]]\nenabled = true\n[graphite]\nenabled = true\n";
    let config = load_text(text).unwrap();
    let listeners = config
        .listeners()
        .map(|(keys, _)| (keys.path, keys.database));
    assert_eq!(
        listeners.collect::<Vec<_>>(),
        [("udp.1".into(), "udp"), ("graphite".into(), "graphite")]
    );
    assert_eq!(load_text(&config.to_toml().unwrap()).unwrap(), config);
    assert_eq!(
        load_text(&config.changed_to_toml().unwrap()).unwrap().udp,
        config.udp
    );
}

#[test]
fn invalid_listener_and_http_settings_are_reported_with_their_keys() {
    let graphite = "[[graphite]]\n[[graphite]]\nenabled = true\n";
    for (text, key) in [
        (format!("{graphite}databse = \"x\""), "graphite.1.databse"),
        (
            format!("{graphite}batch_size = -1"),
            "graphite.1.batch_size",
        ),
        (format!("{graphite}protocol = \"x\""), "graphite.1.protocol"),
        (
            format!("{graphite}templates = [\"host\"]"),
            "graphite.1.templates",
        ),
        (format!("{graphite}tags = [\"x\"]"), "graphite.1.tags"),
        ("udp = [1]".into(), "udp.0"),
        ("[udp.1.2]\nenabled = true".into(), "udp.1.2"),
        (
            "[collectd]\nenabled = true\nsecurity_level = \"x\"".into(),
            "collectd.security_level",
        ),
        (
            "[server]\nunix_socket_permissions = 0o660".into(),
            "server.unix_socket_permissions",
        ),
        (
            "[server]\nunix_socket_permissions = \"0888\"".into(),
            "server.unix_socket_permissions",
        ),
        (
            "[server.response_headers]\nContent-Length = 1".into(),
            "server.response_headers",
        ),
        (
            "[server.response_headers]\na = \"b\\nc: d\"".into(),
            "server.response_headers",
        ),
        (
            "[logging]\naccess_log_status_filters = [\"5x0\"]".into(),
            "logging.access_log_status_filters",
        ),
    ] {
        let errors = load_text(&text).unwrap_err().0;
        assert!(
            matches!(&errors[..], [error] if error.starts_with(&format!("{key}: "))),
            "{text}: {errors:?}"
        );
    }
}

#[test]
fn peer_port_needs_an_unset_bind_address_and_the_port_of_the_server() {
    let load = |server: &str, address: &str| {
        let text =
            format!("[server]\n{server}\n[cluster]\nenabled = true\ncluster_addr = '{address}'");
        let config = load_text(&text).unwrap();
        (
            config.has_peer_port,
            peer_port::warnings(&config).join("\n"),
        )
    };

    for address in [
        "node1.example.com:8086",
        "192.0.2.1:8086",
        "[2001:db8::1]:8086",
    ] {
        let (has_peer_port, warnings) = load("", address);
        assert!(has_peer_port, "{address}");
        assert!(warnings.contains("serves only its peers"), "{warnings}");
    }
    for server in ["bind_address = '127.0.0.1'", "port = 9000"] {
        let (has_peer_port, warnings) = load(server, "192.0.2.1:8086");
        assert!(!has_peer_port, "{server}");
        assert!(warnings.contains("cannot deliver writes"), "{warnings}");
    }
    for address in ["0.0.0.0:8086", "[::]:8086"] {
        assert!(load("", address).1.contains("peers cannot connect"));
    }
    let protected = "[auth]\nenabled = true\n[metrics]\nrequire_auth = true\n[cluster]\nenabled = true\nsecret = 's'\n";
    let config = load_text(&format!("{protected}cluster_addr = '192.0.2.1:8086'")).unwrap();
    let warnings = peer_port::warnings(&config).join("\n");
    assert!(warnings.contains("metrics.require_auth"), "{warnings}");
    for address in ["127.0.0.1:8086", "localhost:8086"] {
        assert_eq!(load("", address), (false, String::new()));
    }

    let open = "[server]\nbind_address = '0.0.0.0'\n[cluster]\nenabled = true\nsecret = 's'\n";
    for text in [open, "[cluster]\n"] {
        let config = load_text(&format!("{text}cluster_addr = '192.0.2.1:8086'")).unwrap();
        assert!(!config.has_peer_port);
        assert_eq!(peer_port::warnings(&config), [""; 0]);
    }
}

#[test]
fn value_that_toml_cannot_express_is_an_error_and_not_an_empty_file() {
    let mut config = Config::default();
    config.storage.disk_min_free_mb = u64::MAX;
    config.changed_to_toml().unwrap_err();
}

fn load_warnings(text: &str) -> Vec<String> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    load_with_warnings(Some(file.path())).unwrap().warnings
}

#[test]
fn configured_feature_gets_a_warning_unless_its_switch_is_set() {
    let bucket = "storage.s3.bucket = 'b'";
    for (text, switch, choice) in [
        (bucket, "storage.backend", "storage.backend = 'local'"),
        (bucket, "storage.backend", "iceberg.location = 's3://b/t'"),
        (
            "[cluster]\npeers = 'b:8086'",
            "cluster.enabled",
            "enabled = false",
        ),
        (
            "[rate_limit]\nmax_requests_per_second = 9",
            "rate_limit.enabled",
            "enabled = true",
        ),
        (
            "[collectd]\ndatabase = 'd'",
            "collectd.enabled",
            "enabled = false",
        ),
        (
            "[[udp]]\n[[udp]]\ndatabase = 'd'",
            "udp.1.enabled",
            "enabled = true",
        ),
    ] {
        let warnings = load_warnings(text);
        assert!(
            matches!(&warnings[..], [warning] if warning.contains(switch)),
            "{text}: {warnings:?}"
        );

        assert_eq!(load_warnings(&format!("{text}\n{choice}")), [""; 0]);
    }
}

#[test]
fn every_directory_that_begins_with_a_tilde_gets_a_warning() {
    let mut keys = vec!["iceberg.location".to_string()];
    let defaults = serde_json::json!(Config::default());
    sources::for_each_key(&defaults, &mut Vec::new(), &mut |path, _| {
        keys.extend(Some(path.join(".")).filter(|key| key.ends_with("_dir")));
    });

    for key in keys {
        let warnings = load_warnings(&format!("{key} = '~/d'")).concat();
        assert!(warnings.starts_with(&format!("{key}: ~")), "{key}");
        assert_eq!(load_warnings(&format!("{key} = './~/d'")), [""; 0]);
    }
}
