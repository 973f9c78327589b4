//! Watches InfluxDB's configuration file after the takeover, because owners and their tools go on editing it.
//!
//! The node does not read that file. But an owner who turns authentication on there, and restarts either service, believes
//! the data to be protected. So a unit of its own looks at the file whenever one of the two services starts.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use client::output::{print, warn};
use config::ConfigError;
use toml_edit::DocumentMut;

use super::error::{MachineError, io_error};
use super::files::{self, Readers};
use super::journal::Journal;
use super::systemd::{self, Service};
use super::{MARKER, NODE_FILE};

/// The file of InfluxDB's packages, for a journal that names none.
const USUAL_FILE: &str = "/etc/influxdb/influxdb.conf";
/// The service of those packages takes its variables from here.
const VARIABLES_FILE: &str = "/etc/default/influxdb";

/// The text of the unit that runs [`check`].
pub(super) fn unit_text() -> Result<String, MachineError> {
    let program = std::env::current_exe().map_err(io_error("/proc/self/exe"))?;
    Ok(format!(
        "[Unit]\nDescription=Notices changes to the settings of the InfluxDB that HyperbyteDB has replaced\n\
         ConditionPathExists={MARKER}\nBefore={node}\nStartLimitIntervalSec=0\n\n\
         [Service]\nType=oneshot\nExecStart={program} take-over --check-settings\n",
        node = Service::node().0,
        program = systemd::quote(&program)
    ))
}

/// Returns true if InfluxDB's configuration file or its variables turn authentication on.
pub(super) fn any_requires_credentials(settings_file: Option<&Path>) -> bool {
    settings_file
        .into_iter()
        .chain([Path::new(VARIABLES_FILE)])
        .any(requires_credentials)
}

/// Returns false for a file that InfluxDB could not have read either.
fn requires_credentials(file: &Path) -> bool {
    let Ok(text) = influxdb_conf::read_text(file) else {
        return false;
    };
    if file != Path::new(VARIABLES_FILE) {
        return text
            .parse()
            .is_ok_and(|conf| influxdb_conf::requires_credentials(&conf));
    }

    let mut values = text
        .lines()
        .filter_map(|line| line.trim().strip_prefix("INFLUXDB_HTTP_AUTH_ENABLED="));
    values.next_back().is_some_and(|value| {
        matches!(
            value.trim_matches(['"', '\'']).to_lowercase().as_str(),
            "true" | "t" | "1"
        )
    })
}

/// Says where the settings are now if InfluxDB's have changed, and follows them if they newly require credentials.
pub(super) fn check(mut journal: Journal) -> Result<(), MachineError> {
    let settings_file = journal
        .settings_file
        .clone()
        .unwrap_or_else(|| USUAL_FILE.into());
    [&settings_file, Path::new(VARIABLES_FILE)]
        .into_iter()
        .try_for_each(|file| check_file(file, &mut journal))
}

fn check_file(file: &Path, journal: &mut Journal) -> Result<(), MachineError> {
    if !fs::metadata(file).is_ok_and(|file| file.ctime() >= journal.start_time().timestamp()) {
        return Ok(());
    }

    warn(&format!(
        "{} has changed since the takeover, but the node does not read it. Its settings are in {NODE_FILE}, and \
             `sudo systemctl restart hyperbytedb` applies them",
        file.display()
    ));
    if journal.is_v2 || journal.file_requires_credentials || !requires_credentials(file) {
        return Ok(());
    }

    require_credentials()?;
    Service::node().restart_if_running()?;
    print(&format!(
        "{} now turns authentication on, so the node requires credentials too, through auth.enabled in {NODE_FILE}.\n",
        file.display()
    ));

    // From now on, the owner may open the node again in its own file.
    journal.file_requires_credentials = true;
    journal.write()
}

fn require_credentials() -> Result<(), MachineError> {
    let text = fs::read_to_string(NODE_FILE).map_err(io_error(NODE_FILE))?;
    let group = fs::metadata(NODE_FILE).map_err(io_error(NODE_FILE))?.gid();

    let text = with_authentication(&text).ok_or_else(|| {
        MachineError::NodeFile(ConfigError(vec![format!(
            "{NODE_FILE}: cannot set auth.enabled in it"
        )]))
    })?;
    files::write(NODE_FILE, text.as_bytes(), Readers::Group(group))
}

/// Returns `None` if the text is no valid file of a node.
fn with_authentication(text: &str) -> Option<String> {
    let mut file: DocumentMut = text.parse().ok()?;
    file.entry("auth")
        .or_insert(toml_edit::table())
        .as_table_like_mut()?
        .insert("enabled", toml_edit::value(true));
    Some(file.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authentication_is_turned_on_in_any_file_and_the_owners_text_stays() {
        for section in [
            "",
            "[auth]\n",
            "[auth]\nenabled = false\njwt_secret = 's'\n",
        ] {
            let start = "# Mine.\n[server]\nport = 9 # Also mine.\n";

            let text = with_authentication(&format!("{start}{section}")).unwrap();

            let settings: toml::Table = text.parse().unwrap();
            assert_eq!(settings["auth"]["enabled"], true.into(), "{text}");
            assert!(text.starts_with(start), "{text}");
            assert_eq!(text.contains("jwt_secret"), section.contains("jwt_secret"));
        }
    }
}
