//! A certificate that cannot be used is refused with its remedy.

use std::fs;
use std::process::Command;

use process_tests::tools::ChildGuard;
use process_tests::{Sandbox, environment, tools, wait};

fn openssl(sandbox: &Sandbox, words: &str) -> Command {
    let mut command = environment::command("openssl");
    command
        .args(words.split_whitespace())
        .current_dir(sandbox.path());
    command
}

/// A sandbox with a self-signed `cert.pem` and its `key.pem`.
fn with_certificate(curve: &str, constraint: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    let words = format!(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:{curve} -nodes -subj /CN=test -keyout key.pem -out cert.pem \
         -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints={constraint}"
    );
    tools::run(&mut openssl(&sandbox, &words));
    sandbox
}

/// The versions of OpenSSL share no way to create such a certificate, so this changes the number in another.
fn with_version_1_certificate() -> Sandbox {
    const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];
    let sandbox = with_certificate("P-256", "CA:FALSE");
    tools::run(&mut openssl(
        &sandbox,
        "x509 -in cert.pem -outform DER -out der",
    ));

    let path = sandbox.path().join("der");
    let mut der = fs::read(&path).unwrap();
    let offset = der.windows(5).position(|bytes| bytes == VERSION_3).unwrap();
    der[offset + 4] = 0;
    fs::write(path, der).unwrap();

    tools::run(&mut openssl(
        &sandbox,
        "x509 -in der -inform DER -out cert.pem",
    ));
    sandbox
}

/// Each with a part of its remedy.
fn unsupported_certificates() -> [(Sandbox, &'static str); 2] {
    [
        (with_version_1_certificate(), "as version 3"),
        (with_certificate("P-521", "CA:FALSE"), "P-256, P-384"),
    ]
}

/// Lets OpenSSL serve the sandbox's certificate, and returns the URL.
fn serve(sandbox: &Sandbox) -> (ChildGuard, String) {
    let log = sandbox.path().join("openssl.log");
    let words = "s_server -www -accept 127.0.0.1:0 -cert cert.pem -key key.pem";
    let server = tools::start(&mut openssl(sandbox, words), &log);

    let url = wait::until("the port of OpenSSL", || {
        let text = fs::read_to_string(&log).ok()?;
        let (address, _) = text.split_once("ACCEPT ")?.1.split_once('\n')?;
        Some(format!("https://{address}"))
    });
    (server, url)
}

fn with_tls(sandbox: Sandbox) -> Sandbox {
    sandbox
        .with("server", "tls_enabled", "true")
        .with("server", "tls_cert_path", "'cert.pem'")
        .with("server", "tls_key_path", "'key.pem'")
}

fn with_bucket(sandbox: Sandbox, url: &str) -> Sandbox {
    sandbox
        .with("storage", "backend", "'s3'")
        .with("storage.s3", "bucket", "'metrics'")
        .with("storage.s3", "region", "'us-east-1'")
        .with("storage.s3", "endpoint", &format!("{url:?}"))
        .with("storage.s3", "access_key_id", "'made-up'")
        .with("storage.s3", "secret_access_key", "'made-up'")
}

#[track_caller]
fn assert_refused(sandbox: &Sandbox, arguments: &[&str], remedy: &str) {
    let (has_succeeded, output) = sandbox.run_with_config(arguments);
    assert!(
        !has_succeeded && output.contains(remedy),
        "{arguments:?}: {output}"
    );
}

#[test]
fn unsupported_certificate_of_the_node_is_explained_at_the_start_and_by_the_check() {
    for (sandbox, remedy) in unsupported_certificates() {
        let sandbox = with_tls(sandbox);
        assert_refused(&sandbox, &["config", "check"], remedy);

        let output = sandbox.run_until_exit().output;
        assert!(output.contains(remedy), "{output}");
    }
}

#[test]
fn unsupported_certificate_of_a_server_is_explained_by_commands_even_if_it_is_trusted() {
    for (sandbox, remedy) in unsupported_certificates() {
        let (_server, url) = serve(&sandbox);

        assert_refused(&sandbox, &["query", "--url", &url, "SHOW USERS"], remedy);
        assert_refused(
            &sandbox,
            &["health", "--url", &url, "--ca", "cert.pem"],
            remedy,
        );
        assert_refused(&with_bucket(sandbox, &url), &["config", "check"], remedy);
    }
}

#[test]
fn s3_endpoint_that_is_marked_as_a_ca_is_explained_at_the_start_and_by_the_check() {
    let sandbox = with_certificate("P-256", "CA:TRUE");
    let (_server, url) = serve(&sandbox);
    let sandbox = with_bucket(sandbox, &url).with("storage.s3", "ca_path", "'cert.pem'");
    assert_refused(&sandbox, &["config", "check"], "CA:FALSE");

    let _node = sandbox.start_unready();
    wait::until("the remedy in the log", || sandbox.log().find("CA:FALSE"));
}

#[test]
fn malformed_ca_of_an_s3_endpoint_is_refused_with_its_path() {
    let sandbox = with_certificate("P-256", "CA:FALSE");
    let (_server, url) = serve(&sandbox);
    let sandbox = with_bucket(sandbox, &url).with("storage.s3", "ca_path", "'ca.pem'");

    for ending in ["", "-----END CERTIFICATE-----\n"] {
        let text = format!("-----BEGIN CERTIFICATE-----\nAAAA\n{ending}");
        fs::write(sandbox.path().join("ca.pem"), text).unwrap();
        assert_refused(&sandbox, &["config", "check"], "ca.pem: certificate 1");
    }
}
