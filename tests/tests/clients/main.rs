//! Tests the programs and libraries that people use with InfluxDB 1.x. If a client is available from a package
//! registry, the tests run the published version. Otherwise they replay the requests found in the client's source code,
//! and check the responses the way that code does.

mod chronograf;
mod collectd;
mod curl;
mod grafana;
mod heapster;
mod home_assistant;
mod influx_cli;
mod influxdb1_client_go;
mod influxdb_client_js;
mod influxdb_client_python;
mod influxdb_java;
mod influxdb_python;
mod iobroker;
mod k6;
mod kapacitor;
mod node_influx;
mod node_red;
mod prometheus;
mod proxmox;
mod replay;
mod telegraf;
mod vmctl;

/// The path of a script next to these tests.
fn script_path(name: &str) -> String {
    process_tests::tests_path(&format!("tests/clients/programs/{name}"))
        .to_string_lossy()
        .into_owned()
}
