//! Reads InfluxDB's environment variables, such as `INFLUXDB_HTTP_AUTH_ENABLED=true`, so that a container started with
//! the same variables behaves as InfluxDB's did.

use std::collections::{BTreeMap, BTreeSet};

use toml::Value;

use super::bootstrap::is_first_start_variable;
use super::convert::{InfluxDbKeys, is_listener, key_for_variable, split_key};
use super::influxdb::CONFIG_PATH_VARIABLE;
use super::repeated::{instance_path, parse_index};

pub const PREFIX: &str = "INFLUXDB_";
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
    overrides: Vec<KeyOverride>,
    /// The HyperbyteDB key and the path of each configured directory.
    pub directories: Vec<(&'static str, String)>,
    /// The variables that match no key.
    pub unknown: Vec<String>,
}

/// The keys that hold lists, whose entries can be set one by one.
const LIST_KEYS: [&str; 3] = ["access-log-status-filters", "tags", "templates"];

/// A variable that sets a key, such as `INFLUXDB_GRAPHITE_1_TEMPLATES_0`. The order applies the more specific
/// variables later, so that they win.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct KeyOverride {
    /// The number of the listener. Without one, the variable applies to all listeners of its kind, as in InfluxDB.
    instance: Option<usize>,
    /// The position in a list.
    entry: Option<usize>,
    section: &'static str,
    name: String,
    value: String,
}

impl KeyOverride {
    /// `variable` excludes the prefix. Returns `None` if InfluxDB has no such key.
    fn parse(variable: &str, value: &str) -> Option<Self> {
        let mut words: Vec<&str> = variable.split('_').collect();
        let instance = match words.get(1) {
            Some(word) if is_listener(&words[0].to_lowercase()) => parse_index(word),
            _ => None,
        };
        if instance.is_some() {
            words.remove(1);
        }
        let entry = words.last().and_then(|word| parse_index(word));
        if entry.is_some() {
            words.pop();
        }
        let variable = words.join("_");
        let (section, name) = key_for_variable(&variable)?;
        (entry.is_none() || LIST_KEYS.contains(&name)).then(|| Self {
            instance,
            entry,
            section,
            name: name.to_lowercase(),
            value: value.to_string(),
        })
    }

    fn apply(&self, keys: &mut InfluxDbKeys, instance: usize) {
        let key = match self.section {
            "" => self.name.clone(),
            section => format!("{}.{}", instance_path(section, instance), self.name),
        };
        let mut value = Value::from(self.value.as_str());
        if let Some(entry) = self.entry {
            let mut list = match keys.remove(&key) {
                Some(Value::Array(list)) => list,
                Some(Value::String(text)) => text.split(',').map(Value::from).collect(),
                _ => Vec::new(),
            };
            match list.get_mut(entry) {
                Some(old) => *old = value,
                None => list.push(value),
            }
            value = list.into();
        }
        keys.insert(key, value);
    }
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
            match KeyOverride::parse(name, value) {
                Some(key_override) => parsed.overrides.push(key_override),
                None => parsed.unknown.push(variable.clone()),
            }
        }
        parsed.overrides.sort();
        parsed
    }

    /// Overrides the settings of the file.
    pub fn apply(&self, keys: &mut InfluxDbKeys) {
        for key_override in &self.overrides {
            let instances = match key_override.instance {
                Some(instance) => BTreeSet::from([instance]),
                None => self.instances(keys, key_override.section),
            };
            for instance in instances {
                key_override.apply(keys, instance);
            }
        }
    }

    /// The numbers of the instances of a section that the file or a variable mentions; at least the first.
    fn instances(&self, keys: &InfluxDbKeys, section: &str) -> BTreeSet<usize> {
        let in_file = keys.keys().map(|key| split_key(key));
        let in_file = in_file.map(|(section, instance, _)| (section, instance));
        let in_variables = self.overrides.iter();
        let in_variables = in_variables.filter_map(|key| Some((key.section, key.instance?)));
        let mentioned = in_file
            .chain(in_variables)
            .filter(|(name, _)| *name == section);
        let mut instances: BTreeSet<usize> = mentioned.map(|(_, instance)| instance).collect();
        if instances.is_empty() {
            instances.insert(0);
        }
        instances
    }
}

#[cfg(test)]
mod tests {
    use toml::Table;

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
    fn numbered_variables_override_and_add_listeners() {
        let file = r#"
            [[graphite]]
            templates = ["a.* measurement*", "b.* measurement*"]
            [[graphite]]
            database = "second"
        "#;
        let variables = [
            ("INFLUXDB_GRAPHITE_ENABLED", "true"),
            (
                "INFLUXDB_GRAPHITE_0_TEMPLATES_1",
                "c.* .measurement x=1,y=2",
            ),
            ("INFLUXDB_GRAPHITE_1_ENABLED", "false"),
            ("INFLUXDB_GRAPHITE_2_TAGS", "x=1,y=2"),
            ("INFLUXDB_GRAPHITE_2_BATCH_SIZE", "7"),
            ("INFLUXDB_OPENTSDB_0_ENABLED", "true"),
            ("INFLUXDB_UDP_0_DATABASE_0", "x"),
        ];
        let variables = variables.map(|(name, value)| (name.to_string(), value.to_string()));
        let converted = InfluxDbSettings::new(&file.parse().unwrap(), variables.into()).converted;
        let expected = r#"
            [[graphite]]
            enabled = true
            templates = ["a.* measurement*", "c.* .measurement x=1,y=2"]
            [[graphite]]
            enabled = false
            database = "second"
            [[graphite]]
            enabled = true
            tags = ["x=1", "y=2"]
            batch_size = 7
        "#;
        assert_eq!(
            converted.to_toml().unwrap().parse::<Table>(),
            expected.parse()
        );
        let [opentsdb, unknown] = converted.unsupported.as_slice() else {
            panic!("{:?}", converted.unsupported);
        };
        assert!(opentsdb.contains("this protocol is not supported"));
        assert!(unknown.starts_with("INFLUXDB_UDP_0_DATABASE_0"));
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
