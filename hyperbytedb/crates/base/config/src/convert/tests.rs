use super::rules::ValueConversion::*;
use super::*;

fn convert(text: &str) -> Result<ConvertedConfig, String> {
    super::convert(text, None)
}

const INFLUXDB_CONF: &str = r#"
        reporting-enabled = false
        [data]
          dir = "/var/lib/influxdb/data"
          cache-max-memory-size = "1g"
          wal-fsync-delay = "100ms"
        [coordinator]
          query-timeout = "1m30s"
          max-select-series = 7
        [http]
          bind-address = ":9999"
          https-enabled = true
          https-certificate = "/etc/ssl/influxdb.pem"
          max-connection-limit = 0
          max-concurrent-write-limit = 2
          bnid-address = "x"
        [[graphite]]
          enabled = true
          database = "graphite"
        [[collectd]]
          enabled = false
        [[udp]]
          enabled = true
          bind-address = ":8089"
          batch-timeout = "2s"
    "#;

#[test]
fn body_memory_limit_is_raised_when_max_body_size_is_large() {
    let converted = convert("[http]\nbind-address = \"\"\nmax-body-size = 50000000").unwrap();
    let expected = "[server]\nmax_body_size_bytes = 50000000\nbody_memory_max_mb = 525\n[auth]\nenabled = false";
    let mut settings = converted.settings;
    settings["server"]
        .as_table_mut()
        .unwrap()
        .remove("bind_address");
    assert_eq!(settings, expected.parse::<Table>().unwrap());
}

#[test]
fn authentication_is_always_stated_and_is_off_unless_influxdb_has_it_on() {
    for (text, expected) in [
        ("", false),
        ("[http]\nauth-enabled = false", false),
        ("[http]\nauth-enabled = true", true),
    ] {
        let settings = convert(text).unwrap().settings;
        assert_eq!(
            settings["auth"]["enabled"].as_bool(),
            Some(expected),
            "{text}"
        );
    }
}

#[test]
fn file_of_influxdb_2_does_not_turn_authentication_off() {
    let has_key = |text: &str| convert(text).unwrap().settings.contains_key("auth");

    assert!(!has_key("bolt-path = \"/var/lib/influxdb/influxd.bolt\""));
    assert!(has_key(
        "reporting-disabled = true\nbind-address = \"127.0.0.1:8088\"\n[[udp]]"
    ));
}

#[test]
fn flush_interval_is_converted_unless_it_is_the_default() {
    let flush_keys = |duration: &str| {
        let text = format!("[data]\ncache-snapshot-write-cold-duration = {duration:?}");
        let settings = convert(&text).unwrap().settings;
        settings.get("flush").map(Value::to_string)
    };

    assert_eq!(flush_keys("10m0s"), None);
    assert_eq!(flush_keys("5m").unwrap(), "{ interval_secs = 300 }");
}

#[test]
fn parses_values_like_influxdb() {
    let convert_one = |section: &str, key: &str, value: &str| {
        let text = format!("[{section}]\n{key} = {value}");
        let converted = convert(&text).unwrap();
        assert_eq!(converted.unsupported, [""; 0], "{text}");
        let settings = converted.settings;
        let keys = settings
            .iter()
            .filter(|(section, _)| *section != "auth")
            .flat_map(|(_, keys)| keys.as_table().unwrap());
        let keys = keys.filter(|(name, _)| *name != "bind_address");
        let keys: Vec<String> = keys
            .map(|(name, value)| format!("{name} = {value}"))
            .collect();
        keys.join(", ")
    };
    for (value, bytes) in [
        ("1000", "1000"),
        ("\"512k\"", "524288"),
        ("\"1MiB\"", "1048576"),
        ("\"1.5 MB\"", "1500000"),
    ] {
        let expected = format!("max_body_size_bytes = {bytes}");
        assert_eq!(convert_one("http", "max-body-size", value), expected);
    }
    let unlimited = convert_one("http", "max-body-size", "0");
    assert!(
        unlimited.contains("max_body_size_bytes = 268435456"),
        "{unlimited}"
    );
    assert_eq!(
        convert_one("data", "cache-max-memory-size", "\"1GiB\""),
        "cache_max_memory_mb = 1024"
    );
    assert_eq!(convert_one("data", "cache-max-memory-size", "0"), "");
    for (duration, expected) in [("0s", ""), ("1m2.5s", "batch_timeout = \"62500ms\"")] {
        let converted = convert_one("udp", "batch-timeout", &format!("{duration:?}"));
        assert_eq!(converted, expected);
    }
    assert_eq!(convert_one("data", "engine", "\"tsm1\""), "");
    assert_eq!(
        convert_one("coordinator", "query-timeout", "30000000000"),
        "query_timeout_secs = 30"
    );
    assert_eq!(
        convert_one("http", "enqueued-write-timeout", "30000000000"),
        "request_queue_timeout_ms = 30000"
    );
    assert_eq!(
        convert_one("retention", "check-interval", "1800000000000"),
        "interval = \"30m\""
    );
    assert_eq!(
        convert("[HTTP]\nAuth-Enabled = true").unwrap().settings["auth"]["enabled"],
        Value::Boolean(true)
    );
}

#[test]
fn every_listener_is_converted_in_its_position() {
    let listeners = r#"
            [[udp]]
            enabled = true
            database = "one"
            [[udp]]
            enabled = false
            [[udp]]
            enabled = true
            bind-address = ":8090"
            database = "two"
        "#;
    let converted = convert(listeners).unwrap();
    let expected = r#"
            [auth]
            enabled = false
            [server]
            bind_address = "::"
            [[udp]]
            enabled = true
            bind_address = "[::]:8089"
            database = "one"
            [[udp]]
            enabled = false
            [[udp]]
            enabled = true
            bind_address = "[::]:8090"
            database = "two"
        "#;
    assert_eq!(
        converted.to_toml().unwrap().parse::<Table>(),
        expected.parse()
    );
    assert_eq!(converted.added.len(), 3);
    assert!(converted.added[0].starts_with("bind-address of [http] is not set"));
    assert_eq!(converted.unsupported, [""; 0]);
}

#[test]
fn http_settings_are_converted_with_the_defaults_that_they_imply() {
    let text = r#"
            [http]
            bind-address = "127.0.0.1:8086"
            max-row-limit = 10
            unix-socket-enabled = true
            access-log-path = "/var/log/access.log"
            suppress-write-log = true
            [http.headers]
            "X-Made.By" = "me"
        "#;
    let expected = r#"
            [auth]
            enabled = false
            [server]
            bind_address = "127.0.0.1"
            port = 8086
            unix_socket_enabled = true
            unix_socket_permissions = "0777"
            response_headers = { "x-made.by" = "me" }
            [query]
            max_row_limit = 10
            [logging]
            access_log = true
            access_log_path = "/var/log/access.log"
            access_log_writes = false
        "#;
    assert_eq!(Ok(convert(text).unwrap().settings), expected.parse());
}

#[test]
fn keys_are_converted_or_reported() {
    let converted = convert(INFLUXDB_CONF).unwrap();
    let settings: Table = converted.to_toml().unwrap().parse().unwrap();
    let expected = r#"
            [auth]
            enabled = false
            [storage]
            cache_max_memory_mb = 1024
            [server]
            query_timeout_secs = 90
            bind_address = "::"
            port = 9999
            tls_enabled = true
            tls_cert_path = "/etc/ssl/influxdb.pem"
            tls_key_path = "/etc/ssl/influxdb.pem"
            [udp]
            enabled = true
            bind_address = "[::]:8089"
            batch_timeout = "2s"
            [graphite]
            enabled = true
            bind_address = "[::]:2003"
            database = "graphite"
            [collectd]
            enabled = false
        "#;
    assert_eq!(settings, expected.parse::<Table>().unwrap());
    let mut unsupported = converted.unsupported;
    unsupported.sort();
    let [series, unknown] = unsupported.as_slice() else {
        panic!("{unsupported:?}");
    };
    assert!(series.starts_with("coordinator.max-select-series = 7"));
    assert!(unknown.starts_with("http.bnid-address: InfluxDB has no such key"));
    for key in [
        "data.dir: ",
        "data.wal-fsync-delay: ",
        "http.max-concurrent-write-limit: ",
    ] {
        let mut ignored = converted.ignored.iter();
        assert!(ignored.any(|line| line.starts_with(key)), "{key}");
    }
}

#[test]
fn cardinality_limits_apply_only_with_the_index_that_enforces_them() {
    for (index, limit) in [("inmem", 3), ("tsi1", 0)] {
        let text = format!(
            "[data]\nindex-version = '{index}'\nmax-series-per-database = 3\nmax-values-per-tag = 3"
        );
        let settings = convert(&text).unwrap().settings;
        for key in ["max_series_per_database", "max_tag_values_per_measurement"] {
            assert_eq!(
                settings["cardinality"][key],
                Value::Integer(limit),
                "{index}"
            );
        }
    }
}

/// Covers the keys that `influxd config` prints in versions after 1.6.
#[test]
fn defaults_of_newer_influxdb_are_supported() {
    let newer_defaults = r#"
            reporting-disabled = false
            [data]
            aggressive-points-per-block = 10000
            ingress-metric-by-login-enabled = false
            ingress-metric-by-measurement-enabled = false
            max-concurrent-deletes = 1
            series-id-set-cache-size = 100
            series-id-set-cache-max-size = 0
            series-id-set-cache-target-hit-rate = 0.0
            series-id-set-cache-shrink-conservatism = 2.5
            strict-error-handling = false
            tar-stream-buffer-size = 1048576
            [coordinator]
            log-timedout-queries = false
            termination-query-log = false
            [http]
            enqueued-write-timeout = 0
            prom-read-auth-enabled = false
            https-insecure-certificate = false
            user-query-bytes-enabled = false
            [[udp]]
            writers = 1
        "#;
    let converted = convert(newer_defaults).unwrap();
    assert_eq!(converted.unsupported, [""; 0]);
    let expected = "[server]\nbind_address = \"::\"\n[auth]\nenabled = false";
    assert_eq!(converted.settings, expected.parse::<Table>().unwrap());
}

/// The target key of every rule exists and accepts the converted value.
#[test]
fn converted_config_can_be_loaded() {
    let mut settings = Table::new();
    for (section, name, rule) in rules() {
        let MapsTo(key, conversion) = rule else {
            continue;
        };
        let value: Value = match conversion {
            Unchanged | NonEmpty | LogFormat => continue,
            Negated => true.into(),
            List => "5xx".into(),
            HostAndPort | SocketAddress => "127.0.0.1:8086".into(),
            Limit => 100.into(),
            Mebibytes => "50m".into(),
            ByteSize => "1m".into(),
            Seconds | Milliseconds | TimeoutMs | DurationText => "10s".into(),
        };
        assert!(
            convert_key(&mut settings, key, *conversion, &value),
            "{section}.{name}"
        );
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("node.toml");
    std::fs::write(&path, toml::to_string(&settings).unwrap()).unwrap();
    crate::load(Some(&path)).unwrap();
}
