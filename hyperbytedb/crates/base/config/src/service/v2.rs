//! Finds the settings of a running InfluxDB 2.x: its flags override its variables, and those its file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use toml::Table;

use super::{InfluxdProcess, ServiceSettings};
use crate::convert::{parse_bool, set_key};
use crate::influxdb::InfluxDbSettings;
use crate::influxdb2::settings::{
    BIND_ADDRESS, BOLT_PATH, CONFIG_VARIABLE, ENGINE_PATH, Setting, TLS_FILES, TLS_MIN_VERSION,
    V2Settings, VARIABLE_PREFIX, from_file, from_variables,
};
use crate::influxdb2::{BOLT_NAME, DEFAULT_DIRECTORY, SETTINGS, is_unmet};
use crate::volume::InfluxDbFiles;

/// The settings that close something, each with the key that opens it on a node.
const CLOSING_SETTINGS: [(&str, &str); 2] = [
    ("metrics-disabled", "metrics.enabled"),
    ("ui-disabled", "console.enabled"),
];

fn is_bolt_file(path: &Path) -> bool {
    path.extension()
        .is_some_and(|extension| extension == "bolt")
}

/// Both versions have one name, and an upgraded machine has the settings of both. Only 2.x keeps a Bolt file open.
pub(super) fn is_v2(process: &InfluxdProcess) -> bool {
    process.open_files.iter().any(|file| is_bolt_file(file))
        || find_settings(process).is_ok_and(|settings| has_bolt_open(process, &settings))
}

fn has_bolt_open(process: &InfluxdProcess, settings: &V2Settings) -> bool {
    find_path(process, settings, BOLT_PATH, BOLT_NAME)
        .canonicalize()
        .is_ok_and(|bolt| process.open_files.contains(&bolt))
}

pub(super) fn read(process: &InfluxdProcess) -> Result<ServiceSettings, String> {
    let settings = find_settings(process)?;
    let bolt = find_path(process, &settings, BOLT_PATH, BOLT_NAME);
    if !has_bolt_open(process, &settings) {
        return Err(format!(
            "InfluxDB's settings name {}, but it uses another Bolt file; correct them, and restart InfluxDB",
            bolt.display()
        ));
    }

    let files = InfluxDbFiles::V2 {
        bolt,
        engine: Some(find_path(process, &settings, ENGINE_PATH, "engine")),
    };
    let influxdb = InfluxDbSettings::new(&to_v1_file(&settings), BTreeMap::new());
    let file = Some(config_path(process)).filter(|path| path.is_file());
    let mut service = ServiceSettings::new(influxdb, files, file)?;

    set_key(&mut service.settings, "server.report_v2_version", true);
    for (name, setting) in &settings {
        match CLOSING_SETTINGS.iter().find(|(closing, _)| closing == name) {
            Some((_, key)) if parse_bool(&setting.value) == Some(true) => {
                set_key(&mut service.settings, key, false);
            }
            _ if is_unmet(name, &setting.value) => {
                service
                    .unsupported
                    .push(format!("{}: not supported", setting.origin));
            }
            _ => {}
        }
    }
    Ok(service)
}

/// The file, or the directory in which InfluxDB looks for one.
fn config_path(process: &InfluxdProcess) -> PathBuf {
    let named = process.environment.get(CONFIG_VARIABLE);
    process.resolve(named.map_or("", String::as_str))
}

fn find_settings(process: &InfluxdProcess) -> Result<V2Settings, String> {
    let mut variables = process.variables(VARIABLE_PREFIX);
    // Unit files pass flags in this variable, which InfluxDB itself does not read.
    variables.remove("INFLUXD_OPTS");

    let flags = SETTINGS.iter().filter_map(|(name, ..)| {
        let setting = Setting {
            value: process.flag(name)?.to_string(),
            origin: format!("--{name}"),
            is_from_file: false,
        };
        Some((name.to_string(), setting))
    });

    let mut settings = from_file(&config_path(process))?;
    settings.extend(from_variables(&variables));
    settings.extend(flags);
    Ok(settings)
}

fn find_path(
    process: &InfluxdProcess,
    settings: &V2Settings,
    name: &str,
    default: &str,
) -> PathBuf {
    match settings.get(name) {
        Some(setting) => process.resolve(&setting.value),
        None => process.home.join(DEFAULT_DIRECTORY).join(default),
    }
}

/// The `influxdb.conf` that protects a 1.x in the same way, so that both versions pass the same conversion and checks.
fn to_v1_file(settings: &V2Settings) -> Table {
    let value = |name: &str| settings.get(name).map(|setting| setting.value.as_str());
    let mut file = Table::new();
    set_key(&mut file, "http.auth-enabled", true);
    set_key(&mut file, "data.max-values-per-tag", 0);

    if let Some(address) = value(BIND_ADDRESS) {
        set_key(&mut file, "http.bind-address", address);
    }
    if let [Some(certificate), Some(key)] = TLS_FILES.map(value) {
        set_key(&mut file, "http.https-enabled", true);
        set_key(&mut file, "http.https-certificate", certificate);
        set_key(&mut file, "http.https-private-key", key);
    }
    if let Some(version) = value(TLS_MIN_VERSION) {
        set_key(&mut file, "tls.min-version", version);
    }
    file
}
