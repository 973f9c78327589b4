//! Finds the settings of a running InfluxDB 1.x, in the order in which it looks for them.

use std::path::{Path, PathBuf};

use influxdb_conf::{InfluxDbDirectories, NamedDirectories};
use toml::Table;

use super::{InfluxdProcess, ServiceSettings};
use crate::convert::set_key;
use crate::influxdb::{
    CONFIG_PATH_VARIABLE, DEFAULT_CERTIFICATE, InfluxDbSettings, find_usual_influxdb_file,
    read_file,
};
use crate::variables::PREFIX;
use crate::volume::InfluxDbFiles;

pub(super) fn read(process: &InfluxdProcess) -> Result<ServiceSettings, String> {
    let variables = process.variables(PREFIX);
    let named = process
        .flag("config")
        .or(variables.get(CONFIG_PATH_VARIABLE).map(String::as_str));
    let path = match named {
        Some(path) => Some(process.resolve(path)),
        None => find_usual_influxdb_file(process.environment.get("HOME").map(Path::new)),
    };
    let file = match &path {
        Some(path) => read_file(&path.to_string_lossy())
            .map_err(|error| format!("{}: {error}", path.display()))?,
        None => Table::new(),
    };

    let in_file = NamedDirectories::find(&file);
    let directory = |variable: &str, in_file: Option<&str>, default_name: &str| -> PathBuf {
        match variables.get(variable).map(String::as_str).or(in_file) {
            Some(path) => process.resolve(path),
            None => process.home.join(".influxdb").join(default_name),
        }
    };
    let files = InfluxDbFiles::V1(InfluxDbDirectories {
        meta: directory("INFLUXDB_META_DIR", in_file.meta, "meta"),
        data: directory("INFLUXDB_DATA_DIR", in_file.data, "data"),
        wal: directory("INFLUXDB_DATA_WAL_DIR", in_file.wal, "wal"),
    });

    let mut influxdb = InfluxDbSettings::new(&file, variables);
    add_default_certificate(&mut influxdb.converted.settings);
    influxdb.lift_unenforced_limits();
    ServiceSettings::new(influxdb, files, path)
}

/// InfluxDB has a default for the certificate, whose file then also has the key unless another one is named.
fn add_default_certificate(settings: &mut Table) {
    let Some(server) = settings.get("server").cloned() else {
        return;
    };
    if server.get("tls_enabled") != Some(&true.into()) {
        return;
    }

    for key in ["tls_cert_path", "tls_key_path"] {
        if server.get(key).is_none_or(|path| path.as_str() == Some("")) {
            set_key(settings, &format!("server.{key}"), DEFAULT_CERTIFICATE);
        }
    }
}
