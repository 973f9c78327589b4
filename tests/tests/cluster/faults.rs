//! Runs three nodes under all kinds of faults at once, while they receive writes and schema changes. Processes are
//! killed or paused, connections are cut, slowed or reset, clocks jump, certificates are replaced, and a disk is lost.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use process_tests::clock::FakeClock;
use process_tests::cluster::{STATE_DIRS, wipe};
use process_tests::fault_proxy::{FaultProxy, LinkFaults};
use process_tests::https::SelfSignedCert;
use process_tests::network::Network;
use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Cluster, WriterPool, setting};

const NODES: usize = 3;
/// The number of series that exist from the start. The test deletes some of them.
const INITIAL_SERIES: usize = 200;
/// The longest time between two renewals of the nodes' shared certificate.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(20);

/// The duration of the faults: `FAULTS_SECONDS`, or a short default.
fn fault_duration() -> Duration {
    Duration::from_secs(setting::env_number("FAULTS_SECONDS", 15))
}

/// All connections between nodes, with a proxy for each direction.
struct ProxyLinks(Vec<(usize, usize, FaultProxy)>);

impl ProxyLinks {
    fn new(network: &Network, cluster: &Cluster) -> Self {
        let mut links = Vec::new();
        for (to, node) in cluster.nodes.iter().enumerate() {
            for target in [&node.address, &node.replicator_address] {
                for from in (0..NODES).filter(|from| *from != to) {
                    let proxy = FaultProxy::start(&network.gateway_address(), target);
                    network.redirect(from, target, proxy.address());
                    links.push((from, to, proxy));
                }
            }
        }
        Self(links)
    }

    fn between(&self, from: usize, to: usize) -> impl Iterator<Item = &FaultProxy> {
        let is_match = move |link: &&(usize, usize, FaultProxy)| (link.0, link.1) == (from, to);
        self.0.iter().filter(is_match).map(|(.., proxy)| proxy)
    }

    /// Drops the data from one node to another, no matter which of them opened the connection.
    fn block(&self, from: usize, to: usize) {
        for proxy in self.between(from, to) {
            proxy.set(LinkFaults::BLOCKED, LinkFaults::default());
        }
        for proxy in self.between(to, from) {
            proxy.set(LinkFaults::default(), LinkFaults::BLOCKED);
        }
    }

    fn heal(&self) {
        for (.., proxy) in &self.0 {
            proxy.heal();
        }
    }
}

/// Injects a random fault and returns its description. A killed or paused process is running again by the time this
/// function returns. Other faults stay in effect.
fn inject_fault(
    rng: &mut SeededRng,
    cluster: &mut Cluster,
    links: &ProxyLinks,
    clocks: &[FakeClock],
) -> String {
    let (index, other) = (rng.below(NODES), rng.below(NODES - 1));
    let other = (index + 1 + other) % NODES;
    let node = &mut cluster.nodes[index];
    match rng.below(11) {
        0 => {
            node.kill_database();
            node.start_database();
            format!("the database of {index} is killed")
        }
        1 => {
            node.kill_replicator();
            node.start_replicator();
            format!("the replicator of {index} is killed")
        }
        2 => {
            node.kill();
            node.start();
            format!("both processes of {index} are killed")
        }
        3 => {
            // The pause can exceed the other nodes' election timeout.
            let is_database = rng.below(2) == 0;
            for signal in ["STOP", "CONT"] {
                match &node.database {
                    Some(database) if is_database => database.signal(signal),
                    _ => node.signal_replicator(signal),
                }
                if signal == "STOP" {
                    std::thread::sleep(Duration::from_millis(rng.between(1_000, 4_000)));
                }
            }
            format!("a process of {index} was paused")
        }
        4 => {
            links.block(index, other);
            format!("{other} receives nothing from {index}")
        }
        5 => {
            for other in (0..NODES).filter(|other| *other != index) {
                links.block(index, other);
                links.block(other, index);
            }
            format!("{index} is isolated")
        }
        6 => {
            for proxy in links.between(index, other) {
                proxy.set(LinkFaults::throttled(20_000), LinkFaults::throttled(20_000));
            }
            format!("{index} reaches {other} slowly")
        }
        7 => {
            let latency = LinkFaults {
                delay: Duration::from_millis(150),
                ..LinkFaults::default()
            };
            for (.., proxy) in &links.0 {
                proxy.set(latency, latency);
            }
            "all links have intercontinental latency".to_string()
        }
        8 => {
            let seconds = [-3_600, -5, 0, 5, 3_600][rng.below(5)];
            clocks[index].set(seconds);
            format!("the clock of {index} is {seconds} s ahead")
        }
        9 => {
            for (.., proxy) in &links.0 {
                proxy.reset();
            }
            "all connections are reset".to_string()
        }
        _ => {
            links.heal();
            "the network is healed".to_string()
        }
    }
}

/// Changes the schema and deletes series through random nodes until `stopping` is set. Returns the series whose
/// deletion was acknowledged, and those whose deletion was attempted.
fn change_schema(urls: &[String], seed: u64, stopping: &AtomicBool) -> [BTreeSet<usize>; 2] {
    let mut rng = SeededRng::new(seed);
    let clients: Vec<Client> = urls.iter().map(|url| Client::new(url)).collect();
    let (mut deleted, mut attempted) = (BTreeSet::new(), BTreeSet::new());
    while !stopping.load(Ordering::SeqCst) {
        let (series, name) = (rng.below(INITIAL_SERIES), rng.below(4));
        let statement = match rng.below(5) {
            0 => format!("CREATE DATABASE x{name}"),
            1 => format!("DROP DATABASE x{name}"),
            2 => format!("CREATE RETENTION POLICY p ON x{name} DURATION 7d REPLICATION 1"),
            _ => {
                attempted.insert(series);
                format!("DELETE FROM old WHERE s = '{series}'")
            }
        };
        let reply = clients[rng.below(clients.len())].try_query("d", &statement);
        let is_acknowledged =
            reply.is_ok_and(|reply| reply.status == 200 && !reply.text().contains("error"));
        if is_acknowledged && statement.starts_with("DELETE") {
            deleted.insert(series);
        }
    }
    [deleted, attempted]
}

#[test]
fn no_write_or_delete_is_lost_under_random_faults_as_root() {
    let network = Network::new(NODES);
    let seed = seed();
    let mut rng = SeededRng::new(seed);
    let mut cluster = Cluster::on_hosts(&network).with_elections();
    cluster.set("flush", "interval_secs", "1");
    cluster.set("cluster", "anti_entropy_interval_secs", "2");
    let directory = tempfile::tempdir().unwrap();
    let certificate = SelfSignedCert::new(directory.path());
    cluster.enable_tls(&certificate);
    let nodes = cluster.nodes.iter_mut();
    let clocks: Vec<FakeClock> = nodes
        .map(|node| FakeClock::install(&mut node.sandbox))
        .collect();
    let links = ProxyLinks::new(&network, &cluster);
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    let initial_lines: Vec<String> = (0..INITIAL_SERIES)
        .map(|series| format!("old,s={series} v={series} 1"))
        .collect();
    cluster.client(0).write("d", &initial_lines.join("\n"));
    let has_all = |response: &serde_json::Value| {
        response
            .to_string()
            .contains(&format!("[0,{INITIAL_SERIES}]"))
    };
    cluster.wait_converged("d", "SELECT count(v) FROM old", has_all);

    // Send no writes to the node that will lose its disk, because writes that it had not yet replicated would be lost.
    let wiped = rng.below(NODES);
    let mut urls = cluster.urls();
    let all_urls = urls.clone();
    urls.remove(wiped);
    let writers = WriterPool::start(4, &urls, "d", |writer, number| {
        format!("m,w={writer} v={number} {number}\nsame f{writer}={number} 1")
    });
    let stopping = AtomicBool::new(false);
    let deadline = Instant::now() + fault_duration();
    let [deleted, attempted] = std::thread::scope(|scope| {
        let schema_thread = scope.spawn(|| change_schema(&all_urls, seed, &stopping));
        let wipe_time = Instant::now() + fault_duration() / 2;
        let mut is_wiped = false;
        let renewal_interval = RENEWAL_INTERVAL.min(fault_duration() / 3);
        let mut last_renewal = Instant::now();
        while Instant::now() < deadline {
            if !is_wiped && Instant::now() > wipe_time {
                eprintln!("{wiped} loses its disks");
                let node = &mut cluster.nodes[wiped];
                node.kill();
                wipe(node.sandbox.path(), &STATE_DIRS);
                node.start();
                is_wiped = true;
            }
            if last_renewal.elapsed() > renewal_interval {
                certificate.renew();
                last_renewal = Instant::now();
                eprintln!("all have a new certificate");
            }
            let description = inject_fault(&mut rng, &mut cluster, &links, &clocks);
            eprintln!("{description}");
            std::thread::sleep(Duration::from_millis(rng.between(0, 1_500)));
        }
        links.heal();
        stopping.store(true, Ordering::SeqCst);
        schema_thread.join().unwrap()
    });
    let writes = writers.stop();
    eprintln!(
        "{} writes, {} deletes",
        writes.acknowledged.len(),
        deleted.len()
    );
    assert!(writes.acknowledged.len() > 20, "{writes:?}");

    cluster.wait_for_leader();
    cluster.wait_in_sync(wiped);
    for query in [
        "SELECT * FROM m",
        "SELECT * FROM same",
        "SELECT * FROM old",
        "SHOW SERIES",
        "SHOW DATABASES",
    ] {
        cluster.wait_converged("d", query, |_| true);
    }
    cluster.wait_for_points("d", "SELECT v FROM m", &writes.acknowledged);
    let rows = cluster.client(wiped).rows("d", "SELECT v FROM old");
    assert_only_deleted_series_are_gone(&rows, &deleted, &attempted);
}

/// A delete that was attempted but not acknowledged may or may not have taken effect.
fn assert_only_deleted_series_are_gone(
    rows: &[Vec<serde_json::Value>],
    deleted: &BTreeSet<usize>,
    attempted: &BTreeSet<usize>,
) {
    let remaining: BTreeSet<usize> = rows
        .iter()
        .filter_map(|row| Some(row[1].as_u64()? as usize))
        .collect();
    assert!(
        remaining.is_disjoint(deleted),
        "deleted series reappeared: {:?}",
        remaining.intersection(deleted)
    );
    let untouched: BTreeSet<usize> = (0..INITIAL_SERIES)
        .filter(|series| !attempted.contains(series))
        .collect();
    assert!(
        untouched.is_subset(&remaining),
        "lost: {:?}",
        untouched.difference(&remaining)
    );
}
