//! Deep statements and odd names are answered or refused, and leave the node running.

use process_tests::Sandbox;
use serde_json::json;

fn nest(open: &str, inner: &str, depth: usize) -> String {
    format!("{}{inner}{}", open.repeat(depth), ")".repeat(depth))
}

#[test]
fn transformations_nest_up_to_their_limit_even_in_the_deepest_subquery() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", "m v=7i 0");
    let statement = |depth: usize| {
        let call = nest("cumulative_sum(", "max(v)", depth);
        let inner = format!("SELECT {call} + {call} AS v FROM m WHERE time = 0 GROUP BY time(1s)");
        nest("SELECT v FROM (", &inner, 100)
    };

    assert_eq!(json!(client.rows("db", &statement(100))), json!([[0, 14]]));

    let error = client.query_error("db", &statement(101));
    assert!(
        error.contains("transformations are nested more than 100"),
        "{error}"
    );
}

#[test]
fn fields_named_like_internal_columns_keep_their_values_in_files() {
    const NAMES: [&str; 7] = [
        "v",
        "_version",
        "_version:v",
        "_versions",
        "__tag__v",
        "__tag___version",
        "__field___version::integer",
    ];
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    for (value, name) in NAMES.iter().enumerate() {
        node.client().write("db", &format!("m {name}={value}i 1"));
    }
    node.client().write("db", "m,v=a,_version=b other=1 1");
    node.client().flush();
    node.stop();

    let node = sandbox.start();

    let exported = node
        .client()
        .get("/api/v1/export?db=db&measurement=m")
        .text();
    for (value, name) in NAMES.iter().enumerate() {
        assert!(exported.contains(&format!("{name}={value}i")), "{exported}");
        let rows = node
            .client()
            .rows("db", &format!("SELECT \"{name}\"::field FROM m"));
        assert_eq!(json!(rows), json!([[1, value]]), "{name}");
    }
}
