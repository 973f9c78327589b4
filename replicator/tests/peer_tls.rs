//! Tests TLS between nodes, with certificates as operators create them.

#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use proto::config::Scheme;
use replicator::config::Config;
use replicator::peer::connect::connect;
use replicator::peer::tls::load;
use replicator::sockets::Tcp;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// Creates a self-signed certificate. `openssl req -x509` also makes it a CA certificate.
fn certificate(directory: &Path, name: &str, subject: &str) -> (String, String) {
    let path = |end: &str| {
        directory
            .join(format!("{name}.{end}"))
            .display()
            .to_string()
    };
    let (certificate, key) = (path("crt"), path("key"));
    let made = Command::new("openssl")
        .args([
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
        ])
        .args(["-nodes", "-days", "2", "-subj", "/CN=node", "-addext"])
        .arg(format!("subjectAltName={subject}"))
        .args(["-keyout", &key, "-out", &certificate])
        .output()
        .unwrap();
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    (certificate, key)
}

fn config((certificate, key): &(String, String), ca: &str) -> Config {
    let mut config = Config::default();
    config.server.tls_enabled = true;
    config.server.tls_cert_path.clone_from(certificate);
    config.server.tls_key_path.clone_from(key);
    config.cluster.tls_ca_path = ca.to_string();
    config
}

/// Fails if `client_config` does not trust the certificate of `server_config`.
async fn believes(node: &Config, serving: &Config) -> Result<(), String> {
    let server = load(serving).unwrap().get().server.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let accepting = tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        TlsAcceptor::from(Arc::clone(&server))
            .accept(stream)
            .await
            .is_ok()
    });
    let connected = connect(
        &Tcp,
        &address,
        Scheme::Https,
        &load(node).unwrap().get().http2,
    )
    .await;
    connected.map_err(|error| error.to_string())?;
    assert!(accepting.await.unwrap());
    Ok(())
}

#[tokio::test]
async fn nodes_that_share_a_certificate_that_signs_itself_believe_each_other() {
    let directory = tempfile::tempdir().unwrap();
    // The certificate names another host. It is trusted because both nodes have the same one.
    let shared = certificate(directory.path(), "shared", "DNS:elsewhere");
    let own = config(&shared, "");
    believes(&own, &own).await.unwrap();
    let other = certificate(directory.path(), "other", "IP:127.0.0.1");
    let refused = believes(&own, &config(&other, "")).await.unwrap_err();
    assert!(refused.contains("certificate"), "{refused}");
}

#[tokio::test]
async fn a_file_may_hold_the_certificates_of_all_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let a = certificate(directory.path(), "a", "IP:127.0.0.1");
    let b = certificate(directory.path(), "b", "IP:127.0.0.1");
    let all = directory.path().join("all.crt");
    let texts = [&a, &b].map(|(certificate, _)| std::fs::read_to_string(certificate).unwrap());
    std::fs::write(&all, texts.concat()).unwrap();
    let all = all.display().to_string();
    believes(&config(&a, &all), &config(&b, &all))
        .await
        .unwrap();
    believes(&config(&b, &all), &config(&a, &all))
        .await
        .unwrap();
    assert!(believes(&config(&a, ""), &config(&b, "")).await.is_err());
}

#[tokio::test]
async fn files_that_cannot_be_used_are_named() {
    let directory = tempfile::tempdir().unwrap();
    let own = certificate(directory.path(), "own", "IP:127.0.0.1");
    let told = load(&config(&own, "/nowhere/ca.crt"))
        .err()
        .unwrap()
        .to_string();
    assert!(told.contains("/nowhere/ca.crt"), "{told}");
}
