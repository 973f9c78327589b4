//! Reads InfluxDB's environment variables, such as `INFLUXDB_HTTP_AUTH_ENABLED=true`, so that a container started with
//! the same variables behaves as InfluxDB's did.

use std::collections::BTreeMap;

use toml::Table;

use super::bootstrap::is_first_start_variable;
use super::convert::{key_for_variable, set_key};
use super::influxdb::CONFIG_PATH_VARIABLE;

const PREFIX: &str = "INFLUXDB_";
/// InfluxDB's directory variables and the keys that they set. They are honoured so that data stays on the volumes that
/// are mounted at those paths.
const DIRECTORIES: [(&str, &str); 3] = [
    ("DATA_DIR", "storage.data_dir"),
    ("DATA_WAL_DIR", "storage.wal_dir"),
    ("META_DIR", "storage.meta_dir"),
];

/// InfluxDB's environment variables, grouped by purpose.
#[derive(Default)]
pub struct InfluxDbVariables {
    /// The settings, in the form of InfluxDB's configuration file.
    pub keys: Table,
    /// The HyperbyteDB key and the path of each configured directory.
    pub directories: Vec<(&'static str, String)>,
    /// A warning for each variable that matches no key.
    pub unknown: Vec<String>,
}

impl InfluxDbVariables {
    pub fn parse(environment: &BTreeMap<String, String>) -> Self {
        let mut parsed = Self::default();
        for (variable, value) in environment {
            let Some(name) = variable.strip_prefix(PREFIX) else {
                continue;
            };
            // Kubernetes sets these if there is a service named `influxdb`.
            let is_from_kubernetes = name.starts_with("SERVICE_") || name.starts_with("PORT");
            if is_first_start_variable(name)
                || is_from_kubernetes
                || variable == CONFIG_PATH_VARIABLE
            {
                continue;
            }
            if let Some((_, key)) = DIRECTORIES.iter().find(|(suffix, _)| *suffix == name) {
                parsed.directories.push((key, value.clone()));
                continue;
            }
            // InfluxDB numbers its listeners, but only one is supported.
            let name = name
                .strip_prefix("UDP_0_")
                .map_or_else(|| name.to_string(), |key| format!("UDP_{key}"));
            match key_for_variable(&name) {
                Some(("", key)) => {
                    parsed.keys.insert(key.to_string(), value.as_str().into());
                }
                Some((section, key)) => {
                    set_key(
                        &mut parsed.keys,
                        &format!("{section}.{key}"),
                        value.as_str(),
                    );
                }
                None => {
                    let warning = format!("{variable}: InfluxDB has no such variable");
                    parsed.unknown.push(warning);
                }
            }
        }
        parsed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::influxdb::InfluxDbSettings;

    #[test]
    fn variables_can_disable_udp_and_subscriptions_enabled_in_the_file() {
        let file = "[[udp]]\nenabled = true\n[subscriber]\nenabled = true"
            .parse()
            .unwrap();
        let variables = ["INFLUXDB_UDP_0_ENABLED", "INFLUXDB_SUBSCRIBER_ENABLED"];
        let variables = variables.map(|name| (name.to_string(), "false".to_string()));
        let converted = InfluxDbSettings::new(&file, variables.into()).converted;
        for section in ["udp", "subscriptions"] {
            assert_eq!(
                converted.settings[section]["enabled"],
                false.into(),
                "{section}"
            );
        }
        assert_eq!(converted.unsupported, [""; 0]);
    }

    #[test]
    fn variables_map_to_config_keys() {
        let variables = [
            ("INFLUXDB_HTTP_AUTH_ENABLED", "TRUE"),
            ("INFLUXDB_HTTP_SHARED_SECRET", "12345678"),
            ("INFLUXDB_HTTP_MAX_BODY_SIZE", "1m"),
            ("INFLUXDB_HTTP_MAX_CONNECTION_LIMIT", "70"),
            ("INFLUXDB_DATA_MAX_SERIES_PER_DATABASE", "0"),
            ("INFLUXDB_COORDINATOR_QUERY_TIMEOUT", "10s"),
            ("INFLUXDB_DATA_DIR", "/var/lib/influxdb/data"),
            ("INFLUXDB_MONITOR_STORE_ENABLED", "false"),
            ("INFLUXDB_ADMIN_USER", "root"),
            ("INFLUXDB_PORT", "tcp://10.0.0.1:8086"),
            ("INFLUXDB_HTTP_NO_SUCH_KEY", "1"),
            ("PATH", "/bin"),
        ];
        let variables = variables.map(|(name, value)| (name.to_string(), value.to_string()));
        let converted = InfluxDbSettings::new(&Table::new(), variables.into()).converted;
        let expected = r#"
            [auth]
            enabled = true
            jwt_secret = "12345678"
            [cardinality]
            max_series_per_database = 0
            [server]
            max_body_size_bytes = 1048576
            max_connections = 70
            query_timeout_secs = 10
            [storage]
            data_dir = "/var/lib/influxdb/data"
        "#;
        assert_eq!(converted.settings, expected.parse::<Table>().unwrap());
        let [unknown] = converted.unsupported.as_slice() else {
            panic!("{:?}", converted.unsupported);
        };
        assert!(unknown.starts_with("INFLUXDB_HTTP_NO_SUCH_KEY"));
    }
}
