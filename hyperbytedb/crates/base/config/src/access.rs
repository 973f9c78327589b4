//! Decides whether a node that starts requires credentials, and whether it may start without them.
//!
//! If nobody has set `auth.enabled`, a node that has once required credentials still does. Any other node stays open,
//! but must not serve other machines. It refuses to start instead of turning authentication on, because its clients
//! would then get 401 from a node that looks healthy.

use std::net::IpAddr;
use std::path::Path;

use super::Config;
use super::volume::{self, StartPlan, is_on};

/// The variable that the image `drop-in` and `influxd` set. InfluxDB 1.x serves everybody by default, and so does a node in
/// its place.
pub const REPLACES_VARIABLE: &str = "HYPERBYTEDB_REPLACES_INFLUXDB";
/// The variable with the address at which the ports of the node's container are published.
const PUBLISHED_ADDRESS_VARIABLE: &str = "HYPERBYTEDB_PUBLISHED_ADDRESS";

/// Why `auth.enabled` has its value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AuthBasis {
    /// Nothing asks for credentials, and nobody has allowed the node to serve other machines without them.
    #[default]
    Unset,
    /// A source of the configuration sets the key.
    Setting,
    /// The node has required credentials before.
    Memory,
    /// The node is new, would serve other machines, and has the variables for its administrator.
    AdminVariables,
    /// The node is open because it stands in the place of InfluxDB 1.x.
    InfluxDbDefault,
}

/// What decides about a node whose `auth.enabled` is not set.
#[derive(Debug, Clone, Copy)]
struct AccessFacts {
    is_secured: bool,
    serves_other_machines: bool,
    replaces_influxdb: bool,
    /// A member of a cluster is never new, because it may join members that serve clients without credentials.
    is_new: bool,
    has_admin_variables: bool,
}

impl AccessFacts {
    fn read(config: &Config, has_taken_over: bool) -> Self {
        let storage = &config.storage;
        // A process that may not look for the marker cannot open the catalog either. The storage engine looks again.
        let is_secured = [&storage.meta_dir, &storage.data_dir]
            .into_iter()
            .any(|directory| matches!(secured_marker::exists(Path::new(directory)), Ok(true)));

        let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let has_admin_variables = is_set("INFLUXDB_ADMIN_USER")
            && (is_set("INFLUXDB_ADMIN_PASSWORD") || is_set("INFLUXDB_ADMIN_PASSWORD_FILE"));

        let will_take_over = || {
            volume::is_in_image()
                && matches!(volume::plan_start(config), StartPlan::TakeOver { .. })
        };
        Self {
            is_secured,
            serves_other_machines: config.serves_other_machines(),
            replaces_influxdb: is_on(REPLACES_VARIABLE) || has_taken_over || will_take_over(),
            is_new: !storage.has_catalog() && !config.cluster.enabled,
            has_admin_variables,
        }
    }

    fn basis(self) -> AuthBasis {
        if self.is_secured {
            AuthBasis::Memory
        } else if self.replaces_influxdb {
            AuthBasis::InfluxDbDefault
        } else if self.serves_other_machines && self.is_new && self.has_admin_variables {
            AuthBasis::AdminVariables
        } else {
            AuthBasis::Unset
        }
    }
}

/// Gives `auth.enabled` the value with which the node starts, unless a source has set it.
pub(crate) fn decide(config: &mut Config, has_taken_over: bool) {
    if config.auth_basis == AuthBasis::Setting {
        return;
    }

    config.auth_basis = AccessFacts::read(config, has_taken_over).basis();
    config.auth.enabled = matches!(
        config.auth_basis,
        AuthBasis::Memory | AuthBasis::AdminVariables
    );
}

fn is_loopback(address: &str) -> bool {
    let address = address.trim_matches(['[', ']']).parse::<IpAddr>();
    address.is_ok_and(|address| address.to_canonical().is_loopback())
}

impl Config {
    /// Returns true if other machines can reach the node's routes. Its peer port and its listeners do not count.
    #[must_use]
    pub fn serves_other_machines(&self) -> bool {
        self.exposing_setting().is_some()
    }

    /// Returns true if the members of a cluster have a way to prove to each other who they are.
    #[must_use]
    pub fn has_peer_proof(&self) -> bool {
        !self.cluster.secret.is_empty() || self.security_settings().has_client_ca
    }

    /// The key that lets other machines reach the node, with its value.
    fn exposing_setting(&self) -> Option<String> {
        if std::env::var(PUBLISHED_ADDRESS_VARIABLE).is_ok_and(|address| is_loopback(&address)) {
            return None;
        }

        let address = &self.server.bind_address;
        if !is_loopback(address) {
            return Some(format!("server.bind_address = {address:?}"));
        }

        let address = self.sql.clickhouse_address()?;
        (!address.ip().to_canonical().is_loopback())
            .then(|| format!("sql.clickhouse_bind_address = \"{address}\""))
    }

    /// Why the node must not start, if it would serve other machines without credentials and nobody has said so.
    #[must_use]
    pub fn open_node_refusal(&self) -> Option<String> {
        if self.auth_basis != AuthBasis::Unset {
            return None;
        }

        let setting = self.exposing_setting()?;
        Some(format!(
            "auth.enabled: is not set, and with {setting} any machine could read, change and drop all data, so the node \
             does not start. To require credentials of all clients, set `enabled = true` in the section [auth], or \
             HYPERBYTEDB__AUTH__ENABLED=true; INFLUXDB_ADMIN_USER and INFLUXDB_ADMIN_PASSWORD then create a missing \
             administrator. To serve everybody without credentials, set `enabled = false` there, or \
             HYPERBYTEDB__AUTH__ENABLED=false"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_wins_and_the_admin_variables_count_only_on_a_new_exposed_node_that_replaces_nothing()
    {
        for bits in 0..32 {
            let bit = |index: u32| bits & (1 << index) != 0;
            let facts = AccessFacts {
                is_secured: bit(0),
                replaces_influxdb: bit(1),
                serves_other_machines: bit(2),
                is_new: bit(3),
                has_admin_variables: bit(4),
            };

            let expected = match bits {
                0b11100 => AuthBasis::AdminVariables,
                _ if bits & 0b11 == 0b10 => AuthBasis::InfluxDbDefault,
                _ if bit(0) => AuthBasis::Memory,
                _ => AuthBasis::Unset,
            };
            assert_eq!(facts.basis(), expected, "{facts:?}");
        }
    }

    #[test]
    fn node_is_refused_if_either_port_for_clients_is_beyond_loopback() {
        for (main, clickhouse, key) in [
            ("127.0.0.1", "", None),
            ("127.0.0.2", "[::1]:8123", None),
            ("::ffff:127.0.0.1", "", None),
            ("0.0.0.0", "", Some("server.bind_address")),
            ("::", "", Some("server.bind_address")),
            ("10.0.0.1", "", Some("server.bind_address")),
            ("::1", "0.0.0.0:8123", Some("sql.clickhouse_bind_address")),
        ] {
            let mut config = Config::default();
            config.server.bind_address = main.into();
            config.sql.clickhouse_bind_address = clickhouse.into();

            let refusal = config.open_node_refusal();
            assert_eq!(refusal.is_some(), key.is_some(), "{main} {clickhouse}");
            if let Some((refusal, key)) = refusal.zip(key) {
                assert!(refusal.contains(key), "{refusal}");
            }
        }
    }
}
