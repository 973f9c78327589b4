//! Results are well formed if they are complete, and do not look complete otherwise.

use std::io::ErrorKind;

use process_tests::client::url_encode;
use process_tests::raw::RawConnection;
use serde_json::{Value, json};

use super::{ClickHouseNode, sandbox};
use crate::request::SqlClient;

/// The total has a line feed, and texts that the formats use themselves.
const GROUPS: &str =
    r#"SELECT number AS n, max('"\n{\n\t"meta": <?xml') AS s FROM numbers(2) GROUP BY n"#;

#[test]
fn totals_without_rows_follow_the_header_in_every_format_that_has_one() {
    let node = ClickHouseNode::start(sandbox());
    let fetch = |clauses: &str, format: &str| {
        let reply = node.post("/", &[], &format!("{GROUPS} {clauses} FORMAT {format}"));
        assert_eq!(reply.status, 200, "{}", reply.text());
        reply.text()
    };
    let parse = |text: String| -> Value {
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
    };

    for format in [
        "JSON",
        "JSONCompact",
        "JSONStrings",
        "JSONCompactStrings",
        "JSONColumnsWithMetadata",
        "JSONObjectEachRow",
    ] {
        let with_rows = parse(fetch("WITH TOTALS", format));
        let without_rows = parse(fetch("WITH TOTALS LIMIT 0 SETTINGS extremes = 1", format));
        for member in ["meta", "totals"] {
            assert_eq!(without_rows[member], with_rows[member], "{format}");
        }
    }

    for format in [
        "CSVWithNames",
        "CSVWithNamesAndTypes",
        "TSVWithNames",
        "TabSeparatedWithNamesAndTypes",
    ] {
        let without_rows = fetch("WITH TOTALS LIMIT 0", format);
        let (header, totals) = without_rows.split_once("\n\n").expect(format);
        let with_rows = fetch("WITH TOTALS", format);
        assert!(
            with_rows.starts_with(header) && with_rows.ends_with(totals),
            "{without_rows}"
        );
        assert!(totals.contains("meta"), "{without_rows}");
    }

    let xml = fetch("WITH TOTALS LIMIT 0", "XML");
    assert!(
        xml.starts_with("<?xml") && xml.contains("<data>\n\t</data>\n\t<totals>"),
        "{xml}"
    );

    let reply = SqlClient::new(&node.node, "").send(&format!("{GROUPS} WITH TOTALS LIMIT 0"));
    assert_eq!(reply.json()["data"], json!([]));
}

#[test]
fn statement_that_fails_after_its_first_rows_resets_a_connection_in_http_1_0() {
    let node = ClickHouseNode::start(sandbox());
    let statement = url_encode("SELECT number, throwIf(number = 1000000) FROM numbers(2000000)");

    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection
        .send(format!("GET /?query={statement} HTTP/1.0\r\n\r\n").as_bytes())
        .unwrap();
    let ending = connection.read_to_end().map(|text| text.len());
    assert_eq!(
        ending.map_err(|error| error.kind()),
        Err(ErrorKind::ConnectionReset)
    );
}
