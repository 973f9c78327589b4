//! A Trino cluster reads the tables from MinIO through the node's catalog. The node's InfluxQL results are the oracle.

use std::collections::BTreeSet;

use process_tests::{S3Service, compose};
use serde_json::{Value, json};

use super::trino_cluster::{TrinoCluster, WORKERS};
use super::{DocumentedNode, blocks, expected_maxima};

const CATALOG_FILE: &str = include_str!("../../../../deploy/trino/hyperbytedb.properties");
/// 2024-01-01T00:00:00Z, in seconds.
const START_SECS: u64 = 1_704_067_200;
const DAYS: u64 = 12;
const POINTS_PER_DAY: u64 = 240;

/// The lines of one day. `line` gets a number that is unique to the point, and returns all but the time.
fn day_lines(day: u64, line: impl Fn(u64) -> String) -> String {
    let numbers = day * POINTS_PER_DAY..(day + 1) * POINTS_PER_DAY;
    let secs = |number| START_SECS + number * (86_400 / POINTS_PER_DAY);
    let lines = numbers.map(|number| format!("{} {}000000000\n", line(number), secs(number)));
    lines.collect()
}

/// Trino returns decimals as strings, and the node may print a whole float without a fraction.
fn cell_text(cell: &Value) -> String {
    match cell {
        Value::String(text) => text.clone(),
        Value::Number(number) if number.is_f64() => number.as_f64().expect("a float").to_string(),
        other => other.to_string(),
    }
}

fn quote(name: &str) -> String {
    format!("\"{name}\"")
}

struct Fixture {
    trino: TrinoCluster,
    node: DocumentedNode,
}

impl Fixture {
    /// The catalog `hyperbytedb` is the manual's. `outsider` is the same for a user without privileges.
    fn start() -> Self {
        let node = DocumentedNode::start(S3Service::minio());
        node.query(
            "",
            "CREATE USER outsider WITH PASSWORD 'outside'; CREATE DATABASE plant; GRANT READ ON plant TO analyst",
        );
        let variables = node.examples("sh trino").concat();
        let variables = variables.lines().filter_map(|line| line.split_once('='));
        let outsider = CATALOG_FILE.replace("${ENV:CATALOG_TOKEN}", "outsider:outside");
        let catalogs = [("hyperbytedb", CATALOG_FILE), ("outsider", &outsider)];
        let trino = TrinoCluster::start(&catalogs, &variables.collect::<Vec<_>>());
        Self { trino, node }
    }

    fn export(&self) {
        self.node.post("/api/v1/iceberg", "");
    }

    /// The first column of a result.
    fn names(&self, statement: &str) -> Vec<String> {
        let rows = self.trino.query(statement).rows;
        rows.iter().map(|row| cell_text(&row[0])).collect()
    }

    /// Asserts that Trino and the node agree on the count and the sum of a field for each value of a tag.
    fn assert_totals(&self, namespace: &str, measurement: &str, tag: &str, field: &str) {
        let (database, policy) = namespace.split_once('/').unwrap_or((namespace, "autogen"));
        let [schema, policy, table, key, field] =
            [namespace, policy, measurement, tag, field].map(quote);
        let totals = format!("count({field}), sum({field})");
        let statement = format!("SELECT {totals} FROM {policy}.{table} GROUP BY {key}");
        let series = self.node.query(database, &statement);
        let expected = series.iter().map(|series| {
            let row = &series["values"][0];
            Vec::from([&series["tags"][tag], &row[1], &row[2]].map(cell_text))
        });
        let expected: BTreeSet<Vec<String>> = expected.collect();
        assert!(!expected.is_empty(), "{statement}");
        let statement = format!(
            "SELECT {key}, {totals} FROM hyperbytedb.{schema}.{table} GROUP BY 1 HAVING count({field}) > 0"
        );
        let rows = self.trino.query(&statement).rows;
        let actual = rows.iter().map(|row| row.iter().map(cell_text).collect());
        assert_eq!(actual.collect::<BTreeSet<_>>(), expected, "{statement}");
    }

    fn check_manual_example(&self) {
        let example = self.node.examples("sql trino").concat();
        let mut rows = self.trino.query(example.trim().trim_end_matches(';')).rows;
        rows.sort_by_key(|row| cell_text(&row[0]));
        assert_eq!(json!(rows), expected_maxima());
    }

    fn check_distributed_scan_and_pruning(&self) {
        let line = |n| format!("power,host=h{} watts={n}i,load={}", n % 5, n as f64 / 4.0);
        let lines: String = (0..DAYS).map(|day| day_lines(day, line)).collect();
        self.node.write("plant", "", &lines);
        self.export();
        self.assert_totals("plant", "power", "host", "watts");

        let scan = "SELECT count(watts) FROM hyperbytedb.plant.power";
        let splits = self.trino.splits_by_server(&self.trino.query(scan).id);
        eprintln!("splits without a filter: {splits:?}");
        assert!(splits.iter().map(|(name, _)| name).eq(WORKERS));
        assert_eq!(splits.iter().map(|(_, count)| count).sum::<u64>(), DAYS);

        let filtered = self.trino.query(&format!(
            "{scan} WHERE time >= TIMESTAMP '2024-01-03 12:00:00 UTC' AND time < TIMESTAMP '2024-01-05 00:00:00 UTC'"
        ));
        assert_eq!(json!(filtered.rows), json!([[POINTS_PER_DAY * 3 / 2]]));
        let splits = self.trino.splits_by_server(&filtered.id);
        eprintln!("splits of a day and a half: {splits:?}");
        assert_eq!(splits.iter().map(|(_, count)| count).sum::<u64>(), 2);
    }

    fn check_changes(&self) {
        let new_field = day_lines(DAYS, |n| format!("power,host=h0 watts={n}i,volts={n}.5"));
        self.node.write("plant", "", &new_field);
        self.export();
        self.assert_totals("plant", "power", "host", "volts");

        let new_tag = day_lines(DAYS + 1, |n| format!("power,host=h0,site=a watts={n}i"));
        self.node.write("plant", "", &new_tag);
        self.export();
        self.assert_totals("plant", "power", "site", "watts");

        let new_type = "ALTER MEASUREMENT power ALTER FIELD watts TYPE float";
        self.node.query("plant", new_type);
        let floats = day_lines(DAYS + 2, |n| format!("power,host=h1 watts={n}.25"));
        self.node.write("plant", "", &floats);
        self.export();
        self.assert_totals("plant", "power", "host", "watts");

        let delete = "DELETE FROM power WHERE time >= '2024-01-03' AND time < '2024-01-04'";
        self.node.query("plant", delete);
        self.export();
        self.assert_totals("plant", "power", "host", "load");

        let rename = "ALTER MEASUREMENT power RENAME TO energy";
        self.node.query("plant", rename);
        self.export();
        self.assert_totals("plant", "energy", "site", "watts");
        assert_eq!(self.names("SHOW TABLES FROM hyperbytedb.plant"), ["energy"]);
    }

    fn check_names_and_types(&self) {
        self.node.query(
            "",
            "CREATE RETENTION POLICY year ON plant DURATION INF REPLICATION 1; \
             CREATE DATABASE \"Lab\"; GRANT READ ON \"Lab\" TO analyst",
        );
        let unsigned = format!(
            "counter,host=a n={}u 1\ncounter,host=a n=5u 2",
            u64::MAX - 5
        );
        self.node.write("plant", "year", &unsigned);
        let odd = r"disk\ io/é.1%,mount\ point=/a\,b bytes.read-1=7i 1";
        self.node.write("plant", "", odd);
        self.node.write("plant", "", "cased,host=a v=1i 1");
        self.node.write("Lab", "", "Sensors,Room=A Temp=1.5 1");
        self.export();
        self.assert_totals("plant/year", "counter", "host", "n");
        self.assert_totals("plant", "disk io/é.1%", "mount point", "bytes.read-1");
        self.assert_totals("Lab", "Sensors", "Room", "Temp");

        self.node.write("plant", "", "cased,host=a V=2i 1");
        self.export();
        let cased = self
            .trino
            .query("SELECT v, v_ FROM hyperbytedb.plant.cased");
        assert_eq!(json!(cased.rows), json!([[1, 2]]));
    }

    fn check_privileges(&self) {
        let schemas = self.names("SHOW SCHEMAS FROM outsider");
        assert_eq!(schemas, ["information_schema"]);
        let count = "SELECT count(*) FROM outsider.demo.weather";
        let error = self.trino.try_query(count).err().expect("an error");
        assert!(error.contains("does not exist"), "{error}");

        self.node.query("", "GRANT READ ON demo TO outsider");
        assert_eq!(json!(self.trino.query(count).rows), json!([[4]]));
        let schemas = self.names("SHOW SCHEMAS FROM outsider");
        assert!(!schemas.iter().any(|name| name.starts_with("plant")));
    }
}

/// One test, because the cluster takes longer to start than all checks take to run.
#[test]
#[ignore = "needs Trino and MinIO: run `make trino`"]
fn trino_cluster_returns_the_results_of_the_node() {
    let fixture = Fixture::start();
    fixture.check_manual_example();
    fixture.check_distributed_scan_and_pruning();
    fixture.check_changes();
    fixture.check_privileges();
    fixture.check_names_and_types();
}

/// Trino does not start if its catalog file names a variable that is not set.
#[test]
fn manual_and_compose_profile_set_every_variable_of_the_catalog_file_as_root() {
    let service = &compose::resolve_services("trino")["trino"];
    let volume = service["volumes"][0].as_str().unwrap();
    assert!(volume.ends_with("/deploy/trino:/etc/trino/catalog:ro"));
    let manual = blocks("sh trino").concat();
    let references = CATALOG_FILE.split("${ENV:").skip(1);
    let names = references.filter_map(|rest| Some(rest.split_once('}')?.0));
    let names: BTreeSet<&str> = names.collect();
    let documented = manual.lines().filter_map(|line| line.split('=').next());
    assert_eq!(documented.collect::<BTreeSet<_>>(), names);
    for name in names {
        let value = service["environment"][name].as_str();
        assert!(value.is_some_and(|value| !value.is_empty()), "{name}");
    }
}
