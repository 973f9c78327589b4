use super::*;

fn cluster(text: &str) -> Cluster {
    let mut cluster: Cluster = toml::from_str(text).unwrap();
    cluster.enabled = true;
    cluster
}

fn error_keys(errors: &[String]) -> Vec<&str> {
    let key_length = |message: &String| message.find(": ").unwrap_or(0);
    errors
        .iter()
        .map(|message| &message[..key_length(message)])
        .collect()
}

#[test]
fn default_config_is_valid() {
    assert_eq!(cluster("").validate(SecuritySettings::default()), [""; 0]);
    assert_eq!(HintedHandoff::default().validate(), [""; 0]);
    let disabled: Cluster = toml::from_str("node_id = 0").unwrap();
    assert_eq!(disabled.validate(SecuritySettings::default()), [""; 0]);
    assert_eq!(cluster("").replicator_address(), "127.0.0.1:8087");
    assert_eq!(
        cluster("cluster_addr = '[::1]:1'").replicator_address(),
        "[::1]:8087"
    );
    assert_eq!(cluster("").raft_dir(), "./replicator/raft");
    assert_eq!(cluster("raft_dir = 'r'").raft_dir(), "r");
    assert_eq!(cluster("").body_limit_bytes(), 64 << 20);
}

#[test]
fn validation_reports_all_errors() {
    let invalid = cluster(
        "node_id = 1024\ncluster_addr = 'node1'\npeers = 'a:1, b, http://c:x, d d:1'\n\
         socket_dir = '/a/very/long/directory/in/which/somebody/keeps/what/he/needs/for/all/of/his/\
         many/databases'\nraft_election_timeout_ms = 100\nheartbeat_interval_secs = 0\n\
         replicator_addr = ''\n[replication.sync_quorum]\nmin_acks = 0\n",
    );
    let security = SecuritySettings {
        auth_enabled: true,
        ..SecuritySettings::default()
    };
    let errors = invalid.validate(security);
    assert_eq!(
        error_keys(&errors),
        [
            "cluster.node_id",
            "cluster.cluster_addr",
            "cluster.socket_dir",
            "cluster.secret",
            "cluster.heartbeat_interval_secs",
            "cluster.raft_election_timeout_ms",
            "cluster.replication.sync_quorum.min_acks",
            "cluster.peers",
            "cluster.peers",
            "cluster.peers",
        ],
        "{errors:#?}"
    );
}

#[test]
fn grpc_over_tcp_requires_secret() {
    let mut tcp = cluster("database_grpc_addr = 'db:1'\nreplicator_grpc_addr = 'r:1'");
    assert_eq!(
        error_keys(&tcp.validate(SecuritySettings::default())),
        ["cluster.secret"]
    );
    tcp.secret = "s3cret".into();
    assert_eq!(tcp.validate(SecuritySettings::default()), [""; 0]);
    tcp.secret = "two words".into();
    assert_eq!(
        error_keys(&tcp.validate(SecuritySettings::default())),
        ["cluster.secret"]
    );
    let with_client_ca = SecuritySettings {
        auth_enabled: true,
        has_client_ca: true,
        tls_enabled: true,
    };
    assert_eq!(cluster("").validate(with_client_ca), [""; 0]);
}

#[test]
fn peers_accept_optional_scheme() {
    let peers = parse_peers(" a:1,https://b.example:2/ ,,[::1]:3", false).unwrap();
    let urls: Vec<_> = peers.iter().map(ToString::to_string).collect();
    assert_eq!(
        urls,
        ["http://a:1", "https://b.example:2", "http://[::1]:3"]
    );
    assert_eq!(
        parse_peers("a:1", true).unwrap()[0].scheme,
        UrlScheme::Https
    );
    let errors = parse_peers("a, b:0, ::1:3, [x]:1, :1", false).unwrap_err();
    assert_eq!(errors.len(), 5);
    let duplicated = cluster("peers = 'a:1, a:1'");
    assert_eq!(
        error_keys(&duplicated.validate(SecuritySettings::default())),
        ["cluster.peers"]
    );
    let with_self = cluster("peers = 'a:1, 127.0.0.1:8086'");
    assert_eq!(with_self.validate(SecuritySettings::default()), [""; 0]);
}

#[test]
fn equivalent_configs_have_same_seed_set() {
    let first = seed_set("a:1", ["c:1", "b:1"].into_iter());
    let second = seed_set("b:1", ["a:1", "c:1", "b:1"].into_iter());
    assert_eq!(first, second);
    assert_eq!(first.text(), "a:1,b:1,c:1");
    // The hash is stored on disk and compared between versions, so it must never change.
    assert_eq!(first.hash(), 4_492_110_119_615_158_665);
    assert_eq!(first.majority(), 2);
    assert_ne!(first.hash(), seed_set("a:1", ["c:1"].into_iter()).hash());
}

#[test]
fn min_acks_accepts_number_or_majority() {
    let number =
        cluster("[replication]\nmode = 'sync_quorum'\n[replication.sync_quorum]\nmin_acks = 3");
    assert_eq!(number.replication.mode, ReplicationMode::SyncQuorum);
    assert_eq!(number.replication.sync_quorum.min_acks, MinAcks::Number(3));
    let text = cluster("[replication.sync_quorum]\nmin_acks = '2'");
    assert_eq!(text.replication.sync_quorum.min_acks, MinAcks::Number(2));
    let invalid = "[replication.sync_quorum]\nmin_acks = 'most'";
    assert!(toml::from_str::<Cluster>(invalid).is_err());
    let json = serde_json::to_string(&Cluster::default()).unwrap();
    assert_eq!(
        serde_json::from_str::<Cluster>(&json).unwrap(),
        Cluster::default()
    );
}
