//! The dashboard of `hyperbytedb demo`.

use process_tests::{Client, Sandbox, tools};
use serde_json::{Value, json};

const DASHBOARDS: &str = "/api/v2/dashboards";

/// The one dashboard of a node.
fn only_dashboard(client: &Client) -> Value {
    let list = client.get(DASHBOARDS).json();
    assert_eq!(list["dashboards"].as_array().unwrap().len(), 1, "{list}");
    client
        .get(list["dashboards"][0]["links"]["self"].as_str().unwrap())
        .json()
}

#[test]
fn dashboard_fills_its_grid_with_queries_that_find_points_and_keeps_an_edit() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let demo = [
        "demo",
        "--db",
        "my data",
        "--hosts",
        "1",
        "--seconds",
        "0",
        "--url",
        node.url(),
    ];
    tools::run(&mut sandbox.command(&demo));
    let mut dashboard = only_dashboard(client);

    let mut squares = Vec::new();
    for cell in dashboard["cells"].as_array().unwrap() {
        let [x, y, width, height] =
            ["x", "y", "w", "h"].map(|member| cell[member].as_u64().unwrap());
        squares.extend(
            (y..y + height).flat_map(|row| (x..x + width).map(move |column| (row, column))),
        );
    }
    squares.sort_unstable();
    let grid: Vec<_> = (0..8)
        .flat_map(|row| (0..12).map(move |column| (row, column)))
        .collect();
    assert_eq!(squares, grid);

    let variable = &dashboard["variables"][0];
    let charts = dashboard["charts"].as_array().unwrap();
    let queries = charts.iter().filter_map(|chart| chart["queries"].get(0));
    for query in queries.chain([variable]) {
        let script = query["query"].as_str().unwrap();
        let script = script
            .replace("v.timeRangeStart", "-1h")
            .replace("v.timeRangeStop", "now()")
            .replace("v.windowPeriod", "10s")
            .replace("v.city", &variable["selected"][0].to_string());
        let reply = client.send(
            "POST",
            "/api/v2/query",
            &[],
            json!({"query": script}).to_string(),
        );
        let csv = reply.unwrap().text();
        assert!(csv.contains(",_result,0,"), "{script}\n{csv}");
    }

    dashboard["description"] = json!("edited");
    let path = dashboard["links"]["self"].as_str().unwrap();
    client
        .send("PUT", path, &[], dashboard.to_string())
        .unwrap();
    tools::run(&mut sandbox.command(&demo));
    assert_eq!(only_dashboard(client)["description"], "edited");
}

#[test]
fn node_that_cannot_store_the_dashboard_still_gets_the_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE _dashboards; ALTER DATABASE _dashboards RENAME TO elsewhere");

    let demo = [
        "demo",
        "--hosts",
        "0",
        "--seconds",
        "0",
        "--url",
        node.url(),
    ];
    let output = tools::run(&mut sandbox.command(&demo));

    assert!(
        output.contains("warning: cannot store the dashboard"),
        "{output}"
    );
    assert!(output.contains("was renamed to"), "{output}");
    assert_eq!(
        client.rows("demo", "SELECT count(wind) FROM weather")[0][1],
        14_404
    );
}
