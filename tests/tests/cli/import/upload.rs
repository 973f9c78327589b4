//! What `/api/v1/import` reports about an uploaded file.

use serde_json::{Value, json};

use super::ImportFixture;

#[test]
fn dry_run_describes_the_table_even_if_the_file_is_rejected() {
    let fixture = ImportFixture::new();
    let send = |parameters: &str| {
        let url = format!("/api/v1/import?file_name=m.csv&{parameters}");
        let body = &b"when;city;v\n2026-01-31;Oslo;1,5\n"[..];
        let reply = fixture
            .client()
            .send("POST", &url, &[], body)
            .expect("a response");
        let response: Value = serde_json::from_str(&reply.text()).expect("JSON");
        (reply.status, response)
    };

    let (status, response) = send("dry_run=true");
    assert_eq!(status, 400, "{response}");
    assert!(response["error"].is_string(), "{response}");
    let table = &response["table"];
    assert_eq!(table["delimiter"], ";");
    assert_eq!(table["rows"], json!([["2026-01-31", "Oslo", "1,5"]]));
    assert_eq!(table["suggested"], json!({"time": ["when"], "tags": []}));
    assert_eq!(table["undecided"], json!(["city"]));

    let (status, response) = send("dry_run=true&time=when&ignore=city");
    assert_eq!(status, 200, "{response}");
    let columns = json!([
        {"name": "when", "role": "time", "type": null},
        {"name": "city", "role": "ignored", "type": null},
        {"name": "v", "role": "field", "type": "float"},
    ]);
    assert_eq!(response["table"]["columns"], columns);

    assert_eq!(response["table"]["lacks_zone"], true);

    fixture.client().write("d", "m,city=Bergen v=1");
    assert_eq!(
        send("dry_run=true&db=d").1["table"]["suggested"]["tags"],
        json!(["city"])
    );

    // Only a dry run may omit the database.
    assert_eq!(send("time=when&ignore=city").0, 400);
}

#[test]
fn upload_of_line_protocol_reports_overwrites_and_times() {
    let fixture = ImportFixture::new();
    let upload = |text: &str| -> Value {
        let url = "/api/v1/import?db=d&precision=ms";
        let reply = fixture.client().send("POST", url, &[], text.as_bytes());
        serde_json::from_str(&reply.expect("a response").text()).expect("JSON")
    };

    let report =
        upload("m,a=1,b=2 s=\"x\",v=1 7\nn w=1 1\nm,b=2,a=1 v=2 7\nm,a=1,b=2 u=1 7\nm v=1 5\n");
    assert_eq!(report["overlap"], json!({"merged": 2, "conflicts": 1}));
    assert_eq!(
        report["first_measurement"],
        json!({"name": "m", "numeric_field": "v", "start_ms": 5, "end_ms": 8})
    );

    // The invalid line makes the node send the other lines several times.
    let report = upload("now v=1\nnow v=2\r\ninvalid\nnow v=3,s=\"a 1\"");
    assert_eq!(report["overlap"], json!({"merged": 2, "conflicts": 2}));
    let rows = fixture.rows("SELECT v FROM now");
    assert_eq!((rows.len(), &rows[0][1]), (1, &json!(3)));
}

#[test]
fn string_in_another_encoding_is_rejected_by_the_command_and_the_route() {
    let fixture = ImportFixture::new();
    let content = &b"m s=\"hall\" 1\nm s=\"first line\nK\xfcche\" 2\nm s=\"attic\" 3\n"[..];

    let output = fixture.import(&fixture.write_file("rooms", content), &[]);
    assert_eq!(output.status, Some(3), "{output:?}");
    assert!(
        output.stderr.contains("line 2: invalid UTF-8"),
        "{output:?}"
    );
    assert!(output.stderr.contains("--encoding"), "{output:?}");

    for target in ["/api/v1/import?db=d&dry_run=true", "/api/v1/import?db=d"] {
        let response = fixture
            .client()
            .send("POST", target, &[], content)
            .unwrap()
            .json();
        assert_eq!(
            response["reasons"],
            json!([{"line": 2, "lines": 1, "reason": "invalid UTF-8"}])
        );
    }
    assert_eq!(
        json!(fixture.rows("SELECT s FROM m")),
        json!([[1, "hall"], [3, "attic"]])
    );
}
