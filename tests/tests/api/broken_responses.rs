//! In HTTP/1.0, only a reset tells a response that has broken off from a complete one.

use std::fs;
use std::io::{self, ErrorKind};

use process_tests::Sandbox;
use process_tests::client::url_encode;
use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND, HttpsClient};
use process_tests::node::quote_path;
use process_tests::raw::RawConnection;

/// More than the node answers in one piece.
const ROWS: usize = 1_000;
const TEXT_BYTES: usize = 10_000;

/// Stores a large measurement `a`, and a measurement `z` whose file is corrupt.
fn store_corrupt_file(sandbox: &Sandbox) {
    let node = sandbox.start();
    let text = "x".repeat(TEXT_BYTES);
    let lines: String = (0..ROWS)
        .map(|time| format!("a v=\"{text}\" {time}\n"))
        .collect();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", &format!("{lines}z v=\"lost\" 1"));
    node.client().flush();
    node.stop();

    let files = sandbox.data_files(".parquet");
    let path = files
        .iter()
        .find(|path| path.iter().any(|part| part == "z"))
        .unwrap();
    fs::write(path, vec![0; fs::read(path).unwrap().len()]).unwrap();
}

/// `fetch` sends a request, and reads to the end of the connection.
fn assert_only_failures_are_reset(fetch: impl Fn(&[u8]) -> io::Result<String>) {
    let get = |target: &str| {
        fetch(format!("GET {target} HTTP/1.0\r\nAccept: application/csv\r\n\r\n").as_bytes())
    };
    let select = |sources: &str| {
        format!(
            "/query?db=db&q={}",
            url_encode(&format!("SELECT v FROM {sources}"))
        )
    };

    for (complete, broken) in [
        (select("a"), select("a, z")),
        (
            "/api/v1/export?db=db&measurement=a".into(),
            "/api/v1/export?db=db".into(),
        ),
    ] {
        assert_eq!(
            get(&complete)
                .unwrap()
                .matches(&"x".repeat(TEXT_BYTES))
                .count(),
            ROWS,
            "{complete}"
        );
        let ending = get(&broken)
            .map(|text| text.len())
            .map_err(|error| error.kind());
        assert_eq!(ending, Err(ErrorKind::ConnectionReset), "{broken}");
    }
}

#[test]
fn response_that_breaks_off_in_http_1_0_ends_with_a_reset_with_and_without_tls() {
    let mut sandbox = Sandbox::new();
    store_corrupt_file(&sandbox);

    let node = sandbox.start();
    assert_only_failures_are_reset(|request| {
        let mut connection = RawConnection::connect(node.address())?;
        connection.send(request)?;
        connection.read_to_end()
    });
    node.stop();

    let authority = CertificateAuthority::new(sandbox.path(), "authority");
    let pair = authority.issue(sandbox.path(), "server", FASTEST_KEY_KIND);
    sandbox.set("server", "tls_enabled", "true");
    sandbox.set("server", "tls_cert_path", &quote_path(&pair.certificate));
    sandbox.set("server", "tls_key_path", &quote_path(&pair.key));

    let node = sandbox.start();
    let client = HttpsClient::new(node.address(), &authority, None);
    assert_only_failures_are_reset(|request| {
        let (mut connection, _) = client.connect()?;
        connection.send(request)?;
        connection.read_to_end()
    });
}
