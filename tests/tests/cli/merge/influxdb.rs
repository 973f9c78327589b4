//! A source that InfluxDB has written.

use process_tests::{InfluxDb, advice};

use super::Home;

#[test]
fn backup_of_influxdb_is_refused_with_a_migration_that_reads_it() {
    let home = Home::new();
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE old");
    influxdb.client().write("old", "m v=1 1");
    influxdb.back_up(&home.path("influx"), None);

    for arguments in ["restore --merge --apply", "restore --db old"] {
        let refusal = home.run(&format!("{arguments} --from influx"));
        refusal.assert(1, &["files of InfluxDB"]);
        advice::follow(&refusal.output, "hyperbytedb migrate");
    }
}
