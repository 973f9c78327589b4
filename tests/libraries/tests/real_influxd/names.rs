//! Tests that names with random escapes are read as InfluxDB shows them.

use rand::RngExt;

use crate::server::InfluxServer;
use crate::{MONDAY, assert_same_points, query_all_points, read, seeded_rng};

#[test]
fn random_names_are_unescaped_as_in_influxdb() {
    let server = InfluxServer::start();
    server.query("CREATE DATABASE plant");
    let mut rng = seeded_rng();
    let mut name = |extra_parts: &[&str]| {
        let parts = [
            r"\,", r"\ ", r"\=", r"\x", r"\\x", "é", "#", "'", "\"", "\\\"",
        ];
        let parts = [&parts, extra_parts].concat();
        let count = rng.random_range(1..5);
        (0..count)
            .map(|_| parts[rng.random_range(..parts.len())])
            .collect::<String>()
    };
    // These double-backslash sequences are only used in tags. InfluxDB refuses most of them in field names, and cannot
    // query a measurement whose name contains one.
    let doubled = [r"\\,", r"\\ ", r"\\=", r#"\\""#];
    for index in 0..150 {
        let (measurement, field) = (name(&["="]), name(&[]));
        let (key, value) = (name(&doubled), name(&doubled));
        let line = format!("m{index}{measurement},k{key}=v{value} f{field}=1i {MONDAY}");
        server.write("plant", "autogen", line);
    }
    let expected = query_all_points(&server);
    assert_eq!(expected.len(), 150);
    assert_same_points(&read(server.directory()).0, &expected);
    assert_same_points(
        &read(&server.backup("portable", &["-portable"])).0,
        &expected,
    );
}
