//! Tests TLS between nodes, with the kinds of certificates that operators create.

#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::sync::Arc;

use proto::config::UrlScheme;
use replicator::config::Config;
use replicator::peer::connect::connect;
use replicator::peer::tls::load;
use replicator::sockets::TcpSockets;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use test_support::environment;

/// Creates a self-signed certificate. `openssl req -x509` also makes it a CA certificate.
fn create_certificate(directory: &Path, name: &str, subject: &str) -> (String, String) {
    let path = |extension: &str| {
        directory
            .join(format!("{name}.{extension}"))
            .display()
            .to_string()
    };
    let (certificate, key) = (path("crt"), path("key"));
    let output = environment::command("openssl")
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
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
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
async fn handshake(client_config: &Config, server_config: &Config) -> Result<(), String> {
    let server = load(server_config).unwrap().get().server.unwrap();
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
        &TcpSockets,
        &address,
        UrlScheme::Https,
        &load(client_config).unwrap().get().http2,
    )
    .await;
    connected.map_err(|error| error.to_string())?;
    assert!(accepting.await.unwrap());
    Ok(())
}

#[tokio::test]
async fn nodes_sharing_self_signed_certificate_trust_each_other() {
    let directory = tempfile::tempdir().unwrap();
    // The certificate names another host. It is trusted because both nodes have the same one.
    let shared = create_certificate(directory.path(), "shared", "DNS:elsewhere");
    let shared_config = config(&shared, "");
    handshake(&shared_config, &shared_config).await.unwrap();
    let other = create_certificate(directory.path(), "other", "IP:127.0.0.1");
    let error = handshake(&shared_config, &config(&other, ""))
        .await
        .unwrap_err();
    assert!(error.contains("certificate"), "{error}");
}

#[tokio::test]
async fn ca_file_may_bundle_all_node_certificates() {
    let directory = tempfile::tempdir().unwrap();
    let a = create_certificate(directory.path(), "a", "IP:127.0.0.1");
    let b = create_certificate(directory.path(), "b", "IP:127.0.0.1");
    let bundle = directory.path().join("all.crt");
    let texts = [&a, &b].map(|(certificate, _)| std::fs::read_to_string(certificate).unwrap());
    std::fs::write(&bundle, texts.concat()).unwrap();
    let bundle = bundle.display().to_string();
    handshake(&config(&a, &bundle), &config(&b, &bundle))
        .await
        .unwrap();
    handshake(&config(&b, &bundle), &config(&a, &bundle))
        .await
        .unwrap();
    assert!(handshake(&config(&a, ""), &config(&b, "")).await.is_err());
}

#[tokio::test]
async fn unreadable_ca_file_is_reported_with_its_path() {
    let directory = tempfile::tempdir().unwrap();
    let key_pair = create_certificate(directory.path(), "own", "IP:127.0.0.1");
    let message = load(&config(&key_pair, "/nowhere/ca.crt"))
        .err()
        .unwrap()
        .to_string();
    assert!(message.contains("/nowhere/ca.crt"), "{message}");
}
