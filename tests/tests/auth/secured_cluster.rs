//! A cluster with authentication and TLS.

use std::fs;
use std::path::{Path, PathBuf};

use process_tests::node::quote_path;
use process_tests::{Cluster, environment, tools, wait};

/// Sends a request with curl and accepts any certificate.
fn curl(arguments: &[&str]) -> String {
    let mut command = environment::command("curl");
    command
        .args(["--silent", "--insecure"])
        .args(["--max-time", "20", "--write-out", " %{http_code}"])
        .args(arguments);
    let output = command.output().expect("curl");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn cluster_works_with_auth_tls_and_shared_secret() {
    let directory = tempfile::tempdir().unwrap();
    let (certificate, key) = (
        directory.path().join("cert.pem"),
        directory.path().join("key.pem"),
    );
    // As the manual describes, all nodes share one certificate, which does not list their addresses.
    tools::run(
        environment::command("openssl")
            .args(["req", "-x509", "-newkey", "rsa:4096", "-nodes"])
            .args(["-days", "365", "-subj", "/CN=hyperbytedb"])
            .arg("-keyout")
            .arg(&key)
            .arg("-out")
            .arg(&certificate),
    );
    let mut cluster = Cluster::new(3).with_elections();
    for (section, name, value) in [
        ("server", "tls_enabled", "true".to_string()),
        ("server", "tls_cert_path", quote_path(&certificate)),
        ("server", "tls_key_path", quote_path(&key)),
        ("auth", "enabled", "true".to_string()),
        ("metrics", "require_auth", "true".to_string()),
        ("cluster", "tls_ca_path", quote_path(&certificate)),
        ("cluster", "secret", "\"what-all-three-share\"".to_string()),
    ] {
        cluster.set(section, name, &value);
    }
    for node in &mut cluster.nodes {
        node.start();
    }
    let request = |index: usize, user: &str, path: &str, body: &str| {
        let url = format!("https://{}{path}", cluster.nodes[index].address);
        let form = format!("q={body}");
        if path.starts_with("/write") {
            curl(&["-u", user, "--data-binary", body, &url])
        } else {
            curl(&["-u", user, "--data-urlencode", &form, &url])
        }
    };
    // The first admin can be created through any node.
    wait::until("the first user is created", || {
        let create = "CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES";
        request(2, "", "/query", create)
            .ends_with(" 200")
            .then_some(())
    });
    assert!(request(2, "root:pw", "/query", "CREATE DATABASE d").ends_with(" 200"));
    assert!(request(1, "root:pw", "/query", "CREATE USER u WITH PASSWORD 'u'").ends_with(" 200"));
    assert!(request(0, "root:pw", "/query", "GRANT WRITE ON d TO u").ends_with(" 200"));
    for index in 0..3 {
        wait::until("the grant reaches every node", || {
            let response = request(
                index,
                "u:u",
                "/write?db=d",
                &format!("m v={index} {}", index + 1),
            );
            response.ends_with(" 204").then_some(())
        });
        let refusal = wait::until("the node has caught up", || {
            Some(request(index, "u:no", "/write?db=d", "m v=1 1"))
                .filter(|response| !response.ends_with(" 503"))
        });
        assert!(refusal.ends_with(" 401"), "{refusal}");
    }
    for index in 0..3 {
        wait::until("all points are everywhere", || {
            let response = request(index, "root:pw", "/query?db=d", "SELECT count(v) FROM m");
            response.contains(",3]").then_some(())
        });
    }
    let metrics = format!("https://{}/metrics", cluster.nodes[0].replicator_address);
    assert!(curl(&[&metrics]).ends_with(" 401"));
    assert!(curl(&["-u", "u:wrong", &metrics]).ends_with(" 401"));
    assert!(curl(&["-u", "u:u", &metrics]).contains("hyperbytedb_replicator_up 1"));
    // A client that pretends to be a node.
    let url = format!("https://{}/write?db=d", cluster.nodes[0].address);
    let forged = ["-u", "u:u", "-H", "X-Hyperbytedb-Replicated: true"];
    let forged = [&forged[..], &["--data-binary", "m v=9 9", &url]].concat();
    assert!(curl(&forged).ends_with(" 403"));

    // A node with another secret is refused, and both sides log the reason.
    cluster.nodes[2].kill();
    cluster.nodes[2]
        .sandbox
        .set("cluster", "secret", "\"something-else\"");
    cluster.nodes[2].start();
    for index in [0, 2] {
        wait::until("the log names the secret", || {
            let log = cluster.nodes[index].replicator_log();
            log.contains("cluster.secret").then_some(())
        });
    }
}

fn openssl(arguments: &[&str], directory: &Path) {
    tools::run(
        environment::command("openssl")
            .args(arguments)
            .current_dir(directory),
    );
}

/// Returns the paths of a CA certificate, a certificate for 127.0.0.1 signed by it, and that certificate's key.
fn generate_certificates(directory: &Path) -> [PathBuf; 3] {
    let new_key = ["-newkey", "rsa:2048", "-nodes"];
    let ca_args = [
        "-subj",
        "/CN=authority",
        "-keyout",
        "ca.key",
        "-out",
        "ca.pem",
    ];
    openssl(
        &[&["req", "-x509"], &new_key[..], &ca_args].concat(),
        directory,
    );
    let node_args = [
        "-subj", "/CN=node", "-keyout", "key.pem", "-out", "node.csr",
    ];
    openssl(&[&["req"], &new_key[..], &node_args].concat(), directory);
    fs::write(directory.join("names"), "subjectAltName=IP:127.0.0.1").unwrap();
    let sign_args = [
        "x509", "-req", "-in", "node.csr", "-CA", "ca.pem", "-CAkey", "ca.key",
    ];
    let output_args = ["-CAcreateserial", "-extfile", "names", "-out", "cert.pem"];
    openssl(&[&sign_args[..], &output_args].concat(), directory);
    ["ca.pem", "cert.pem", "key.pem"].map(|name| directory.join(name))
}

/// Without a secret, a certificate signed by the CA identifies a node.
#[test]
fn nodes_authenticate_each_other_by_certificate() {
    let directory = tempfile::tempdir().unwrap();
    let [authority, certificate, key] = generate_certificates(directory.path());
    let mut cluster = Cluster::new(3).with_elections();
    for (section, name, value) in [
        ("server", "tls_enabled", "true".to_string()),
        ("server", "tls_cert_path", quote_path(&certificate)),
        ("server", "tls_key_path", quote_path(&key)),
        ("server", "tls_client_ca_path", quote_path(&authority)),
        ("cluster", "tls_ca_path", quote_path(&authority)),
    ] {
        cluster.set(section, name, &value);
    }
    for node in &mut cluster.nodes {
        node.start();
    }
    let (cert_path, key_path) = (certificate.display().to_string(), key.display().to_string());
    let addresses: Vec<String> = cluster
        .nodes
        .iter()
        .map(|node| node.address.clone())
        .collect();
    let request = |index: usize, path: &str, arguments: &[&str]| {
        let url = format!("https://{}{path}", addresses[index]);
        let tls_flags = ["--cert", &cert_path, "--key", &key_path];
        curl(&[&tls_flags[..], arguments, &[&url]].concat())
    };
    let wait_for_points = |expected: &str| {
        for index in 0..3 {
            wait::until("the points are everywhere", || {
                let count = ["--data-urlencode", "q=SELECT count(v) FROM m"];
                let response = request(index, "/query?db=d", &count);
                response.contains(expected).then_some(())
            });
        }
    };
    wait::until("the database is created", || {
        let response = request(2, "/query", &["--data-urlencode", "q=CREATE DATABASE d"]);
        response.ends_with(" 200").then_some(())
    });
    assert!(request(1, "/write?db=d", &["--data-binary", "m v=1 1"]).ends_with(" 204"));
    wait_for_points(",1]");
    // A client that pretends to be a node, but has no certificate.
    let url = format!("https://{}/write?db=d", addresses[0]);
    let forged = ["-H", "X-Hyperbytedb-Replicated: true"];
    let forged = [&forged[..], &["--data-binary", "m v=9 9", &url]].concat();
    assert!(curl(&forged).ends_with(" 403"));

    // Replace the CA while all nodes are running. A node that starts afterwards knows only the new CA.
    let expiry = |address: &String| {
        const NAME: &str = "hyperbytedb_replicator_tls_certificate_expires_timestamp_seconds ";
        let metrics = curl(&[&format!("https://{address}/metrics")]);
        let value = metrics.lines().find_map(|line| line.strip_prefix(NAME));
        value.map(str::to_string)
    };
    let nodes = cluster.nodes.iter();
    let replicators: Vec<String> = nodes.map(|node| node.replicator_address.clone()).collect();
    let before: Vec<_> = replicators.iter().map(expiry).collect();
    let new_ca_dir = tempfile::tempdir().unwrap();
    for (new, old) in
        generate_certificates(new_ca_dir.path())
            .iter()
            .zip([&authority, &certificate, &key])
    {
        fs::copy(new, old).unwrap();
    }
    for (replicator, before) in replicators.iter().zip(before) {
        assert!(before.as_ref().is_some_and(|timestamp| timestamp != "0"));
        wait::until("a replicator has the new certificate", || {
            (expiry(replicator) != before).then_some(())
        });
    }
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    wait::until("a node writes again", || {
        let response = request(0, "/write?db=d", &["--data-binary", "m v=2 2"]);
        response.ends_with(" 204").then_some(())
    });
    assert!(request(1, "/write?db=d", &["--data-binary", "m v=3 3"]).ends_with(" 204"));
    wait_for_points(",3]");
}
