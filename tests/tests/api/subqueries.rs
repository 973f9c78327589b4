//! Subqueries whose results differ from InfluxDB's, so that `tests/compat/cases` cannot hold them.

use process_tests::Sandbox;

#[test]
fn slimit_in_a_subquery_counts_its_series_if_the_outer_statement_merges_them() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write(
        "db",
        "m,host=a v=1 1\nm,host=b v=2 2\nm,host=c v=4 3\nm,host=d v=8 4",
    );
    for source in ["m", "(SELECT v FROM m GROUP BY host)"] {
        for (limits, sum) in [("SLIMIT 2", 3), ("SLIMIT 2 SOFFSET 1", 6)] {
            for order in ["ASC", "DESC"] {
                let inner = format!("SELECT last(v) FROM {source} GROUP BY host {limits}");
                let statement = format!("SELECT sum(last) FROM ({inner}) ORDER BY time {order}");
                assert_eq!(client.rows("db", &statement)[0][1], sum, "{statement}");
            }
        }
    }
}
