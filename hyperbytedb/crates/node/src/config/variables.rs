//! InfluxDB's own variables, `INFLUXDB_HTTP_AUTH_ENABLED=true` for instance, as configuration: a
//! container that is started as theirs was behaves as theirs did.

use toml::Table;

use super::convert::{Converted, convert_table, key_of_variable, put};
use crate::first_start::is_for_start;

const PREFIX: &str = "INFLUXDB_";
/// A volume that is mounted there must keep our data as well.
const DIRECTORIES: [(&str, &str); 3] = [
    ("DATA_DIR", "storage.data_dir"),
    ("DATA_WAL_DIR", "storage.wal_dir"),
    ("META_DIR", "storage.meta_dir"),
];

/// Converts InfluxDB's variables in the environment of this process.
pub fn of_environment() -> Converted {
    // Only Unicode is usable as a value.
    let variables = std::env::vars_os();
    let variables = variables.filter_map(|(name, value)| {
        let name = name.into_string().ok()?;
        Some((name, value.into_string().ok()?))
    });
    of(variables)
}

fn of(variables: impl Iterator<Item = (String, String)>) -> Converted {
    let (mut given, mut unknown) = (Table::new(), Vec::new());
    let mut directories = Vec::new();
    for (variable, value) in variables {
        let Some(name) = variable.strip_prefix(PREFIX) else {
            continue;
        };
        // Kubernetes makes these for a service of that name.
        let is_of_service = name.starts_with("SERVICE_") || name.starts_with("PORT");
        if is_for_start(name) || is_of_service || value.is_empty() {
            continue;
        }
        if let Some((_, ours)) = DIRECTORIES.iter().find(|(theirs, _)| *theirs == name) {
            directories.push((ours, value));
            continue;
        }
        let Some((section, key)) = key_of_variable(name) else {
            unknown.push(format!("{variable}: InfluxDB has no such variable"));
            continue;
        };
        let section = match section {
            "" => &mut given,
            section => {
                let held = given.entry(section).or_insert_with(|| Table::new().into());
                let Some(held) = held.as_table_mut() else {
                    continue;
                };
                held
            }
        };
        section.insert(key.to_string(), value.into());
    }
    let mut converted = convert_table(&given);
    for (ours, directory) in directories {
        put(&mut converted.ours, ours, directory);
    }
    converted.unmatched.extend(unknown);
    converted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_keys_of_the_file() {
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
        let converted = of(variables.into_iter());
        let wanted = r#"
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
        assert_eq!(converted.ours, wanted.parse::<Table>().unwrap());
        let [unknown] = converted.unmatched.as_slice() else {
            panic!("{:?}", converted.unmatched);
        };
        assert!(unknown.starts_with("INFLUXDB_HTTP_NO_SUCH_KEY"));
    }
}
