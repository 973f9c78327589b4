//! The limits of a run's requests, and their encryption.

use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND, HttpsClient};
use process_tests::node::quote_path;

use super::{ADMIN, Api, ROWS, Receiver, Sandbox, run_once, sandbox, start};

#[test]
fn run_sends_up_to_its_limits_and_fails_beyond_them() {
    let receiver = Receiver::start();
    let (_sandbox, node, _) = start(&receiver);
    let api = Api(node.client(), ADMIN);

    let rows = |count| {
        let rows = vec!["{n: 1}"; count].join(", ");
        format!("array.from(rows: [{rows}]) |> map(fn: (r) => ({{status: http.post(url: url)}}))")
    };
    let bytes = |count| {
        let data = format!(r#"bytes(v: strings.repeat(v: "x", i: {count}))"#);
        format!("http.post(url: url, data: {data})\n{ROWS}")
    };
    let largest = (1 << 20) - receiver.url.len();

    for (body, outcome, sent) in [
        (rows(1000), "success", 1000),
        (rows(1001), "at most 1000 requests", 1000),
        (bytes(largest), "success", 1),
        (bytes(largest + 1), "more than 1048576 bytes", 0),
    ] {
        let run = run_once(api, &receiver, &body);
        assert!(run.contains(outcome), "{run}");
        assert_eq!(receiver.take().len(), sent, "{run}");
    }
}

#[test]
fn https_request_reaches_only_a_server_of_a_trusted_authority() {
    let directory = tempfile::tempdir().unwrap();
    let authority = CertificateAuthority::new(directory.path(), "trusted");
    let stranger = CertificateAuthority::new(directory.path(), "stranger");
    let pair = authority.issue(directory.path(), "server", FASTEST_KEY_KIND);

    // The receiver is another node, and a request creates a database there.
    let server_sandbox = Sandbox::new()
        .with("server", "tls_enabled", "true")
        .with("server", "tls_cert_path", &quote_path(&pair.certificate))
        .with("server", "tls_key_path", &quote_path(&pair.key));
    let server = server_sandbox.start();
    let address = format!("127.0.0.1:{}", server.port());
    let client = HttpsClient::new(&address, &authority, None);
    let receiver = Receiver {
        url: format!("https://{address}"),
        requests: std::sync::Arc::default(),
    };
    let body = format!("http.post(url: url + \"/query?q=CREATE+DATABASE+notified\")\n{ROWS}");

    for (trusted, outcome, has_arrived) in [
        (&stranger, "cannot reach", false),
        (&authority, "success", true),
    ] {
        let sandbox = sandbox()
            .with("notifications", "allowed_origins", &receiver.origins())
            .with(
                "subscriptions",
                "ca_path",
                &quote_path(&trusted.certificate),
            );
        let node = sandbox.start();
        let run = run_once(Api(node.client(), ""), &receiver, &body);
        assert!(run.contains(outcome), "{run}");

        let reply = client.send("GET", "/query?q=SHOW+DATABASES", &[], "");
        let databases = reply.unwrap().body;
        assert_eq!(databases.contains("notified"), has_arrived, "{databases}");
    }
}
