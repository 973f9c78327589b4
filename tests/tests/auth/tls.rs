//! HTTPS from the client's view: all key types, certificate chains, renewed certificates and invalid files.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use process_tests::https::{
    CertificateAuthority, CertifiedKey, FASTEST_KEY_KIND, HttpsClient, KEY_KINDS, generate_key,
};
use process_tests::node::quote_path;
use process_tests::raw::RawConnection;
use process_tests::{Node, Sandbox, environment, tools, wait};

fn enable_tls(sandbox: &mut Sandbox, certificate: &Path, key: &Path) {
    sandbox.set("server", "tls_enabled", "true");
    sandbox.set("server", "tls_cert_path", &quote_path(certificate));
    sandbox.set("server", "tls_key_path", &quote_path(key));
}

fn start_with_certificate(pair: &CertifiedKey) -> (Sandbox, Node) {
    let mut sandbox = Sandbox::new();
    enable_tls(&mut sandbox, &pair.certificate, &pair.key);
    let node = sandbox.start();
    (sandbox, node)
}

/// Runs curl and returns its output: the body, followed by the HTTP version and the status.
fn curl(authority: &CertificateAuthority, arguments: &[&str]) -> String {
    let mut command = environment::command("curl");
    command
        .args(["--silent", "--show-error", "--max-time", "20"])
        .args(["--write-out", " HTTP/%{http_version} %{http_code}"])
        .arg("--cacert")
        .arg(&authority.certificate)
        .args(arguments);
    tools::run(&mut command)
}

#[test]
fn all_key_types_and_chains_are_served() {
    let directory = tempfile::tempdir().unwrap();
    let root = CertificateAuthority::new(directory.path(), "root");
    let intermediate = root.intermediate(directory.path(), "between");
    for (name, kind) in KEY_KINDS {
        let pair = intermediate.issue(directory.path(), name, kind);
        let mut chain = fs::read(&pair.certificate).unwrap();
        chain.extend(fs::read(&intermediate.certificate).unwrap());
        fs::write(&pair.certificate, chain).unwrap();
        let (_sandbox, node) = start_with_certificate(&pair);
        let create = format!("{}/query?q=CREATE+DATABASE+db", node.url());
        assert!(
            curl(&root, &["-XPOST", &create]).ends_with("HTTP/2 200"),
            "{name}"
        );
        let write = format!("{}/write?db=db", node.url());
        let response = curl(&root, &["--http1.1", "--data-binary", "m v=1 1", &write]);
        assert_eq!(response, " HTTP/1.1 204", "{name}");
        let query = format!("{}/query?db=db&q=SELECT+v+FROM+m", node.url());
        assert!(curl(&root, &[&query]).contains("[\"1970-01-01T00:00:00.000000001Z\",1]"));
        let output = environment::command("openssl")
            .args([
                "s_client",
                "-connect",
                node.address(),
                "-alpn",
                "h2,http/1.1",
            ])
            .args(["-verify_return_error", "-CAfile"])
            .arg(&root.certificate)
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let output = String::from_utf8_lossy(&output.stdout).into_owned();
        for part in [
            "Verify return code: 0 (ok)",
            "ALPN protocol: h2",
            "CN = between",
        ] {
            let spaceless = part.replace(" = ", "=");
            assert!(
                output.contains(part) || output.contains(&spaceless),
                "{name}: {part}: {output}"
            );
        }
        node.stop();
    }
}

#[test]
fn unusable_tls_files_are_named_at_startup() {
    let directory = tempfile::tempdir().unwrap();
    let root = CertificateAuthority::new(directory.path(), "root");
    let good = root.issue(directory.path(), "good", FASTEST_KEY_KIND);
    let other_key = directory.path().join("other.key");
    generate_key(&other_key, FASTEST_KEY_KIND);
    let missing = directory.path().join("missing.pem");
    let empty = directory.path().join("empty.pem");
    fs::write(&empty, "").unwrap();
    let garbage = directory.path().join("garbage.pem");
    let text = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    fs::write(&garbage, text).unwrap();
    let cases = [
        (&missing, &good.key, "missing.pem: No such file"),
        (&good.certificate, &missing, "missing.pem: No such file"),
        (&empty, &good.key, "empty.pem: no certificate found"),
        (&good.certificate, &empty, "empty.pem: no private key found"),
        (&garbage, &good.key, "garbage.pem: "),
        (
            &good.certificate,
            &other_key,
            "other.key does not match the certificate",
        ),
        (
            &good.certificate,
            &good.certificate,
            "good.pem: no private key found",
        ),
    ];
    for (certificate, key, expected) in cases {
        let mut sandbox = Sandbox::new();
        enable_tls(&mut sandbox, certificate, key);
        let exit = sandbox.run_until_exit();
        assert!(!exit.status.success(), "{expected}");
        assert!(
            exit.output.contains(expected),
            "{expected}: {}",
            exit.output
        );
    }
    let mut sandbox = Sandbox::new();
    enable_tls(&mut sandbox, &good.certificate, &good.key);
    sandbox.set("server", "tls_client_ca_path", &quote_path(&empty));
    let exit = sandbox.run_until_exit();
    assert!(
        exit.output.contains("empty.pem: no certificate found"),
        "{}",
        exit.output
    );
}

#[test]
fn plain_http_is_rejected_immediately() {
    let directory = tempfile::tempdir().unwrap();
    let root = CertificateAuthority::new(directory.path(), "root");
    let pair = root.issue(directory.path(), "server", FASTEST_KEY_KIND);
    // The client gives up long before the handshake would time out.
    let mut sandbox = Sandbox::new().with("server", "header_timeout_secs", "3600");
    enable_tls(&mut sandbox, &pair.certificate, &pair.key);
    let node = sandbox.start();

    let mut plain = RawConnection::connect(node.address()).unwrap();
    let reply = plain.request("GET", "/ping", "").unwrap();
    assert_eq!(reply.status, 400);
    assert!(reply.body.contains("use https"), "{}", reply.body);
    assert_eq!(plain.read_to_end().unwrap(), "");
    node.stop();
}

/// Sends up to 200 requests per second until told to stop, and more than 100 in all, half over new connections and half
/// over a persistent one. Returns the number of requests; panics on the first failure.
fn send_steady_load(client: &HttpsClient, stop: &AtomicBool) -> u64 {
    let (mut persistent, _) = client.connect().expect("a connection");
    let start = Instant::now();
    let mut request_count = 0;
    while !stop.load(Ordering::Relaxed) || request_count <= 100 {
        let (mut fresh, _) = client.connect().expect("a connection");
        for connection in [&mut persistent, &mut fresh] {
            let reply = connection.request("GET", "/ping", "").expect("an answer");
            assert_eq!(reply.status, 204);
            request_count += 1;
        }
        let next_send = start + Duration::from_millis(request_count * 5);
        std::thread::park_timeout(next_send.saturating_duration_since(Instant::now()));
    }
    request_count
}

fn server_certificate(client: &HttpsClient) -> Vec<u8> {
    client.connect().expect("a connection").1
}

#[test]
fn no_request_fails_while_the_certificate_is_reloaded() {
    let directory = tempfile::tempdir().unwrap();
    let root = CertificateAuthority::new(directory.path(), "root");
    let [first, second, third] = ["first", "second", "third"]
        .map(|name| root.issue(directory.path(), name, FASTEST_KEY_KIND));
    let live = CertifiedKey {
        certificate: directory.path().join("live.pem"),
        key: directory.path().join("live.key"),
    };
    let install = |pair: &CertifiedKey| {
        for (from, to) in [
            (&pair.key, &live.key),
            (&pair.certificate, &live.certificate),
        ] {
            let temp_path = to.with_extension("new");
            fs::copy(from, &temp_path).unwrap();
            fs::rename(&temp_path, to).unwrap();
        }
    };
    install(&first);
    let (sandbox, node) = start_with_certificate(&live);
    let client = HttpsClient::new(node.address(), &root, None);
    let is_served = |pair: &CertifiedKey| (server_certificate(&client) == pair.der()).then_some(());
    let stop = AtomicBool::new(false);
    let (request_count, seconds) = std::thread::scope(|scope| {
        let start = Instant::now();
        let load = scope.spawn(|| send_steady_load(&client, &stop));
        is_served(&first).expect("the first certificate");
        install(&second);
        node.signal("HUP");
        wait::until("reloaded by SIGHUP", || is_served(&second));
        install(&third);
        wait::until("reloaded by change", || is_served(&third));
        // A key that does not match the certificate changes nothing.
        let offset = sandbox.log().len();
        fs::copy(&first.key, &live.key).unwrap();
        wait::until("the mismatch is logged", || {
            let log = sandbox.log();
            log[offset..]
                .contains("does not match the certificate")
                .then_some(())
        });
        is_served(&third).expect("the third certificate still");
        install(&first);
        wait::until("good again", || is_served(&first));
        stop.store(true, Ordering::Relaxed);
        (load.join().unwrap(), start.elapsed().as_secs_f64())
    });
    eprintln!(
        "{request_count} requests over four reloads in {seconds:.1} s ({:.0}/s), none failed",
        request_count as f64 / seconds
    );
    node.stop();
}

#[test]
fn client_certificate_is_optional() {
    let directory = tempfile::tempdir().unwrap();
    let root = CertificateAuthority::new(directory.path(), "root");
    let peers = CertificateAuthority::new(directory.path(), "peers");
    let strangers = CertificateAuthority::new(directory.path(), "strangers");
    let mut sandbox = Sandbox::new().with("logging", "level", "\"info,http_server=debug\"");
    let pair = root.issue(directory.path(), "server", FASTEST_KEY_KIND);
    enable_tls(&mut sandbox, &pair.certificate, &pair.key);
    sandbox.set(
        "server",
        "tls_client_ca_path",
        &quote_path(&peers.certificate),
    );
    let node = sandbox.start();
    let ping = |client_cert: Option<&CertifiedKey>| -> std::io::Result<u16> {
        let (mut connection, _) = HttpsClient::new(node.address(), &root, client_cert).connect()?;
        Ok(connection.request("GET", "/ping", "")?.status)
    };
    let trusted_count = || {
        sandbox
            .log()
            .matches("presented a trusted certificate")
            .count()
    };
    assert_eq!(ping(None).unwrap(), 204);
    assert_eq!(trusted_count(), 0);
    let peer = peers.issue(directory.path(), "peer", FASTEST_KEY_KIND);
    assert_eq!(ping(Some(&peer)).unwrap(), 204);
    assert_eq!(trusted_count(), 1);
    let stranger = strangers.issue(directory.path(), "stranger", FASTEST_KEY_KIND);
    assert!(ping(Some(&stranger)).is_err());
    assert_eq!(trusted_count(), 1);
    node.stop();
}

#[test]
fn metrics_report_certificate_expiry() {
    /// The validity period of the certificates, as passed to openssl.
    const VALID_SECONDS: f64 = 2.0 * 86_400.0;
    let directory = tempfile::tempdir().unwrap();
    let root = CertificateAuthority::new(directory.path(), "root");
    let (_sandbox, node) =
        start_with_certificate(&root.issue(directory.path(), "server", FASTEST_KEY_KIND));
    let url = format!("{}/metrics", node.url());
    let name = "\nhyperbytedb_tls_certificate_expires_timestamp_seconds ";
    let expiry = wait::until("the certificate expiry is reported", || {
        let text = curl(&root, &[&url]);
        let (_, value) = text.split_once(name)?;
        let expiry: f64 = value.lines().next()?.parse().ok()?;
        (expiry > 0.0).then_some(expiry)
    });
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let remaining = expiry - now.unwrap().as_secs_f64();
    assert!(
        (remaining - VALID_SECONDS).abs() < 600.0,
        "{remaining} s are left"
    );
}
