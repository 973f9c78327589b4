//! The limits of a run's requests, their credentials and their encryption.

use std::fs;
use std::path::Path;

use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND, HttpsClient};
use process_tests::node::quote_path;
use process_tests::tools::free_address;
use serde_json::json;

use super::{ADMIN, Api, Node, ROWS, Receiver, Sandbox, run_once, sandbox, start};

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
fn credentials_in_a_url_are_sent_decoded_unless_the_script_sets_its_own() {
    let receiver = Receiver::start();
    let (_sandbox, node, _) = start(&receiver);
    let address = receiver.url.trim_start_matches("http://");

    for (credentials, headers, expected) in [
        ("", "{}", None),
        ("pat:sesame@", "{}", Some("Basic cGF0OnNlc2FtZQ==")),
        // The bytes of `a@b:c/d` and 0xFF.
        ("a%40b:c%2Fd%FF@", "{}", Some("Basic YUBiOmMvZP8=")),
        ("pat@", "{}", Some("Basic cGF0Og==")),
        // This is how ntfy takes a token.
        (":tk@", "{}", Some("Basic OnRr")),
        ("pat:sesame@", r#"{AUTHORIZATION: "own"}"#, Some("own")),
    ] {
        let call =
            format!(r#"http.post(url: "http://{credentials}{address}", headers: {headers})"#);
        let run = run_once(
            Api(node.client(), ADMIN),
            &receiver,
            &format!("{call}\n{ROWS}"),
        );

        let requests = receiver.take();
        assert_eq!(requests.len(), 1, "{call}: {run}");
        let head = &requests[0].head;
        let sent: Vec<&str> = head
            .lines()
            .filter_map(|line| line.strip_prefix("authorization: "))
            .collect();
        assert_eq!(sent, expected.as_slice(), "{call}");
        assert!(head.contains(&format!("host: {address}\r\n")), "{head}");
    }
}

#[test]
fn error_of_an_unreachable_receiver_shows_its_cause_but_no_password() {
    let address = free_address();
    let origins = json!([format!("http://{address}")]).to_string();
    let sandbox = sandbox().with("notifications", "allowed_origins", &origins);
    let node = sandbox.start();

    let body = format!("http.post(url: \"http://pat:sesame@{address}\")\n{ROWS}");
    let run = run_once(Api(node.client(), ""), &Receiver::start(), &body);

    let expected = format!("cannot reach http://{address}: Connection refused");
    assert!(run.contains(&expected), "{run}");
    assert!(!run.contains("sesame"), "{run}");
    assert!(!sandbox.log().contains("sesame"));
}

/// A receiver with TLS. It is another node, and a request creates a database there.
struct HttpsReceiver {
    receiver: Receiver,
    client: HttpsClient,
    _node: Node,
    _sandbox: Sandbox,
}

impl HttpsReceiver {
    fn start(directory: &Path, authority: &CertificateAuthority) -> Self {
        let pair = authority.issue(directory, "server", FASTEST_KEY_KIND);
        let sandbox = Sandbox::new()
            .with("server", "tls_enabled", "true")
            .with("server", "tls_cert_path", &quote_path(&pair.certificate))
            .with("server", "tls_key_path", &quote_path(&pair.key));
        let node = sandbox.start();

        let address = format!("127.0.0.1:{}", node.port());
        Self {
            receiver: Receiver {
                url: format!("https://{address}"),
                requests: std::sync::Arc::default(),
            },
            client: HttpsClient::new(&address, authority, None),
            _node: node,
            _sandbox: sandbox,
        }
    }

    /// The sandbox of a node that may send to this receiver, with `trusted` as its `subscriptions.ca_path`.
    fn sender(&self, trusted: &CertificateAuthority) -> Sandbox {
        let ca_path = quote_path(&trusted.certificate);
        sandbox()
            .with("notifications", "allowed_origins", &self.receiver.origins())
            .with("subscriptions", "ca_path", &ca_path)
    }

    /// Lets a node send a request, and checks both its run and the receiver.
    fn check_request(&self, sender: &Sandbox, is_trusted: bool) {
        let node = sender.start();
        let body = format!("http.post(url: url + \"/query?q=CREATE+DATABASE+notified\")\n{ROWS}");
        let run = run_once(Api(node.client(), ""), &self.receiver, &body);
        let outcome = if is_trusted {
            "success"
        } else {
            "cannot reach"
        };
        assert!(run.contains(outcome), "{run}");

        let target = "/query?q=SHOW+DATABASES%3BDROP+DATABASE+notified";
        let databases = self.client.send("POST", target, &[], "").unwrap().body;
        assert_eq!(
            databases.contains("[\"notified\"]"),
            is_trusted,
            "{databases}"
        );
    }
}

#[test]
fn https_request_reaches_only_a_server_of_a_trusted_authority() {
    let directory = tempfile::tempdir().unwrap();
    let authority = CertificateAuthority::new(directory.path(), "trusted");
    let stranger = CertificateAuthority::new(directory.path(), "stranger");
    let server = HttpsReceiver::start(directory.path(), &authority);

    server.check_request(&server.sender(&stranger), false);
    server.check_request(&server.sender(&authority), true);
}

#[test]
fn private_authority_is_trusted_beside_those_of_the_system_if_there_are_any_in_namespace() {
    let directory = tempfile::tempdir().unwrap();
    let authority = CertificateAuthority::new(directory.path(), "trusted");
    let stranger = CertificateAuthority::new(directory.path(), "stranger");
    let server = HttpsReceiver::start(directory.path(), &authority);
    let pem = |authority: &CertificateAuthority| fs::read(&authority.certificate).unwrap();

    for (system_bundle, private) in [
        (Some(pem(&authority)), &stranger),
        (Some(pem(&stranger)), &authority),
        (Some(Vec::new()), &authority),
        (None, &authority),
    ] {
        let mut sender = server.sender(private);
        let system = sender.path().join("certs");
        fs::create_dir(&system).unwrap();
        if let Some(bundle) = system_bundle {
            fs::write(system.join("ca-certificates.crt"), bundle).unwrap();
        }
        let mount = format!("mount --bind '{}' /etc/ssl/certs", system.display());
        sender.unshare("--mount", &mount);

        server.check_request(&sender, true);
    }
}
