//! Who may act as a peer, for each combination of settings, port and credentials.

use std::path::Path;

use process_tests::cluster::ClusterNode;
use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND, HttpsClient};
use process_tests::node::quote_path;
use process_tests::{Cluster, wait};
use proto::ErrorCode;
use proto::error::CODE_HEADER;
use proto::frame::{self, header};

const SECRET: &str = "what-the-nodes-share";
/// A gRPC message without fields, which changes nothing.
const EMPTY_MESSAGE: &str = "\0\0\0\0\0";

/// What a node requires of its peers.
#[derive(Debug, Clone, Copy)]
struct Settings {
    has_secret: bool,
    has_client_ca: bool,
}

#[derive(Debug, Clone, Copy)]
struct Caller {
    secret: Option<&'static str>,
    has_certificate: bool,
}

/// Gives all nodes a certificate of a new authority, which they trust as servers.
pub fn enable_tls_with_authority(cluster: &mut Cluster, directory: &Path) -> CertificateAuthority {
    let authority = CertificateAuthority::new(directory, "authority");
    let node = authority.issue(directory, "node", FASTEST_KEY_KIND);

    cluster.set("server", "tls_enabled", "true");
    cluster.set("server", "tls_cert_path", &quote_path(&node.certificate));
    cluster.set("server", "tls_key_path", &quote_path(&node.key));
    cluster.set(
        "cluster",
        "tls_ca_path",
        &quote_path(&authority.certificate),
    );
    authority
}

fn may_replicate(client: &HttpsClient, credentials: &[(&str, &str)]) -> bool {
    let as_peer = [
        (header::REPLICATED, "true"),
        ("content-type", frame::CONTENT_TYPE),
    ];
    let headers = [&as_peer, credentials].concat();
    let reply = client.send("POST", "/write", &headers, "").unwrap();

    // The request of an admitted peer is found to be incomplete.
    assert!([400, 403].contains(&reply.status), "{reply:?}");
    reply.status == 400
}

fn may_list_nodes(client: &HttpsClient, credentials: &[(&str, &str)]) -> bool {
    let reply = client.send("GET", "/cluster/nodes", credentials, "");
    reply.unwrap().status == 200
}

fn may_call(client: &HttpsClient, call: &str, credentials: &[(&str, &str)]) -> bool {
    let target = format!("/hyperbytedb.v1.Peer/{call}");
    let headers = [&[("content-type", "application/grpc")], credentials].concat();
    let reply = client
        .send("POST", &target, &headers, EMPTY_MESSAGE)
        .unwrap();

    match ErrorCode::parse(reply.header(CODE_HEADER)) {
        Some(ErrorCode::Malformed) => true,
        Some(ErrorCode::WrongSecret) => false,
        _ => panic!("{reply:?}"),
    }
}

/// Checks that all three ports of a node admit exactly the callers that `is_peer` accepts.
fn check_ports(settings: Settings, is_peer: fn(Caller) -> bool) {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::new(1);
    let authority = enable_tls_with_authority(&mut cluster, directory.path());
    if settings.has_secret {
        cluster.set("cluster", "secret", &format!("\"{SECRET}\""));
    }
    if settings.has_client_ca {
        let path = quote_path(&authority.certificate);
        cluster.set("server", "tls_client_ca_path", &path);
    }
    let is_secured = settings.has_secret || settings.has_client_ca;
    cluster.set("auth", "enabled", &is_secured.to_string());

    let node = &mut cluster.nodes[0];
    let main_address = node.address.clone();
    let _held_port = crate::move_off_main_address(node);
    node.sandbox.unset("server", "bind_address");
    node.start();
    wait_until_listening(node);

    let sensor = authority.issue(directory.path(), "sensor", FASTEST_KEY_KIND);
    for has_certificate in [false, true] {
        let certificate = has_certificate.then_some(&sensor);
        let replicator = HttpsClient::new(&node.replicator_address, &authority, certificate);
        for path in ["/health", "/metrics"] {
            assert_eq!(replicator.send("GET", path, &[], "").unwrap().status, 200);
        }

        for secret in [None, Some("another-secret"), Some(SECRET)] {
            let caller = Caller {
                secret,
                has_certificate,
            };
            let credentials = Vec::from_iter(secret.map(|text| (header::CLUSTER_SECRET, text)));

            for call in ["Rows", "Hello", "Append", "Propose"] {
                let is_admitted = may_call(&replicator, call, &credentials);
                assert_eq!(is_admitted, is_peer(caller), "{call}: {caller:?}");
            }
            for address in [&main_address, &node.address] {
                let database = HttpsClient::new(address, &authority, certificate);
                let admitted = [
                    may_replicate(&database, &credentials),
                    may_list_nodes(&database, &credentials),
                ];
                assert_eq!(admitted, [is_peer(caller); 2], "{address}: {caller:?}");
            }
        }
    }
}

fn wait_until_listening(node: &ClusterNode) {
    node.wait_for_state("member");
    wait::until("the peer port is open", || {
        let log = node.sandbox.log();
        log.contains("listening for peers").then_some(())
    });
}

#[test]
fn with_a_client_ca_and_no_secret_only_a_certificate_makes_a_peer() {
    let settings = Settings {
        has_secret: false,
        has_client_ca: true,
    };
    check_ports(settings, |caller| caller.has_certificate);
}

#[test]
fn with_a_secret_and_a_client_ca_only_the_secret_makes_a_peer() {
    let settings = Settings {
        has_secret: true,
        has_client_ca: true,
    };
    check_ports(settings, |caller| caller.secret == Some(SECRET));
}

#[test]
fn with_a_secret_and_no_client_ca_only_the_secret_makes_a_peer() {
    let settings = Settings {
        has_secret: true,
        has_client_ca: false,
    };
    check_ports(settings, |caller| caller.secret == Some(SECRET));
}

#[test]
fn with_neither_any_caller_on_the_nodes_own_machine_is_a_peer() {
    let settings = Settings {
        has_secret: false,
        has_client_ca: false,
    };
    check_ports(settings, |_| true);
}
