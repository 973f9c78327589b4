//! What a node says about a certificate that expires, or whose renewal has gone wrong.

use std::fs;
use std::os::unix::fs::symlink;

use process_tests::clock::FakeClock;
use process_tests::https::{CertificateAuthority, CertifiedKey, FASTEST_KEY_KIND, HttpsClient};
use process_tests::node::quote_path;
use process_tests::{Sandbox, wait};

const HOUR_SECONDS: i64 = 3600;

/// Gives the node a certificate that is valid for the next 48 hours.
fn enable_tls(sandbox: &mut Sandbox) -> (CertificateAuthority, CertifiedKey) {
    let authority = CertificateAuthority::new(sandbox.path(), "root");
    let pair = authority.issue(sandbox.path(), "server", FASTEST_KEY_KIND);
    sandbox.set("server", "tls_enabled", "true");
    sandbox.set("server", "tls_cert_path", &quote_path(&pair.certificate));
    sandbox.set("server", "tls_key_path", &quote_path(&pair.key));
    (authority, pair)
}

#[test]
fn expiry_is_logged_at_the_start_and_daily_and_shown_by_a_health_check_that_passes() {
    let mut sandbox = Sandbox::new();
    let (authority, _) = enable_tls(&mut sandbox);
    let clock = FakeClock::install(&mut sandbox);
    clock.set(45 * HOUR_SECONDS);
    let node = sandbox.start();
    let client = HttpsClient::new(node.address(), &authority, None);

    for (hours, warning, logged_count) in [
        (45, "server.pem expires on", 1),
        (49, "server.pem expired on", 1),
        (74, "server.pem expired on", 2),
    ] {
        clock.set(hours * HOUR_SECONDS);
        wait::eventually(|| {
            assert_eq!(sandbox.log().matches(warning).count(), logged_count);
            let health = client.send("GET", "/health", &[], "").unwrap();
            assert_eq!(health.status, 200);
            assert!(health.body.contains(warning), "{}", health.body);
        });
    }

    clock.set(0);
    wait::eventually(|| {
        let health = client.send("GET", "/health", &[], "").unwrap();
        assert!(!health.body.contains("server.pem"), "{}", health.body);
    });
}

#[test]
fn renewal_that_leaves_a_dangling_link_is_logged_and_the_old_certificate_stays() {
    let mut sandbox = Sandbox::new();
    let (authority, pair) = enable_tls(&mut sandbox);
    let node = sandbox.start();

    let link = sandbox.path().join("link");
    symlink("mistyped.pem", &link).unwrap();
    fs::rename(link, &pair.certificate).unwrap();
    wait::eventually(|| {
        let log = sandbox.log();
        let error = log
            .lines()
            .find(|line| line.contains("cannot reload certificates"));
        assert!(error.unwrap().contains("server.pem"), "{log}");
    });

    let client = HttpsClient::new(node.address(), &authority, None);
    assert_eq!(client.send("GET", "/health", &[], "").unwrap().status, 200);
}
