//! k6: its output for InfluxDB 1.x.

use process_tests::Sandbox;
use serde_json::json;

use crate::replay::{FORM_CONTENT_TYPE, assert_empty_result, assert_written, send};

/// k6 chooses the API by the version in `/health`; the prefix `1.` selects the v1 API.
#[test]
fn k6_can_detect_v1_create_a_database_and_write_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let health = send(client, "GET", "/health", &[], ());
    assert_eq!(health.status, 200);
    let health = health.json();
    assert_eq!(
        (&health["name"], &health["status"]),
        (&json!("influxdb"), &json!("pass"))
    );
    assert!(
        health["version"]
            .as_str()
            .is_some_and(|version| version.starts_with("1."))
    );
    assert_empty_result(&send(
        client,
        "POST",
        "/query",
        &[FORM_CONTENT_TYPE],
        "q=CREATE+DATABASE+k6",
    ));
    let lines = "http_req_duration,expected_response=true,method=GET,status=200,url=http://test.k6.io value=104.6 1700000000000000000\n";
    for target in [
        "/write?consistency=&db=k6&precision=ns&rp=",
        "/api/v2/write?bucket=k6%2F&org=&precision=ns",
    ] {
        assert_written(&send(
            client,
            "POST",
            target,
            &[("Content-Type", "")],
            lines,
        ));
    }
    assert_eq!(
        client
            .rows("k6", "SELECT value FROM http_req_duration")
            .len(),
        1
    );
}
