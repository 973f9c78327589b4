//! Three nodes under all faults at once: killed or paused processes, cut, slow or reset connections, clock jumps,
//! replaced certificates and a lost disk, while all nodes receive writes and schema changes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use process_tests::clock::Clock;
use process_tests::cluster::{DISK, wipe};
use process_tests::fault_proxy::{FaultProxy, Way};
use process_tests::https::SelfSigned;
use process_tests::network::Network;
use process_tests::random::{Random, seed};
use process_tests::{Client, Cluster, Writers, setting};

const NODES: usize = 3;
/// Series that exist from the start, some of which are deleted.
const OLD: usize = 200;
/// The longest time between two renewals of the nodes' shared certificate.
const RENEWAL: Duration = Duration::from_secs(20);

/// The duration of the faults: `FAULTS_SECONDS`, or a short default.
fn lasting() -> Duration {
    Duration::from_secs(setting::number("FAULTS_SECONDS", 15))
}

/// All connections between nodes, with a proxy for each direction.
struct Links(Vec<(usize, usize, FaultProxy)>);

impl Links {
    fn new(network: &Network, cluster: &Cluster) -> Self {
        let mut links = Vec::new();
        for (to, node) in cluster.nodes.iter().enumerate() {
            for target in [&node.address, &node.replicator_address] {
                for from in (0..NODES).filter(|from| *from != to) {
                    let proxy = FaultProxy::start(&network.own_address(), target);
                    network.redirect(from, target, proxy.address());
                    links.push((from, to, proxy));
                }
            }
        }
        Self(links)
    }

    fn between(&self, from: usize, to: usize) -> impl Iterator<Item = &FaultProxy> {
        let wanted = move |link: &&(usize, usize, FaultProxy)| (link.0, link.1) == (from, to);
        self.0.iter().filter(wanted).map(|(.., proxy)| proxy)
    }

    /// Drops the data from one node to another, regardless of the node that opened the connection.
    fn cut(&self, from: usize, to: usize) {
        for proxy in self.between(from, to) {
            proxy.set(Way::CUT, Way::default());
        }
        for proxy in self.between(to, from) {
            proxy.set(Way::default(), Way::CUT);
        }
    }

    fn heal(&self) {
        for (.., proxy) in &self.0 {
            proxy.heal();
        }
    }
}

/// Causes a random fault and returns its description. A killed or paused process continues right away; other faults
/// last.
fn fault(random: &mut Random, cluster: &mut Cluster, links: &Links, clocks: &[Clock]) -> String {
    let (at, other) = (random.below(NODES), random.below(NODES - 1));
    let other = (at + 1 + other) % NODES;
    let node = &mut cluster.nodes[at];
    match random.below(11) {
        0 => {
            node.kill_database();
            node.start_database();
            format!("the database of {at} is killed")
        }
        1 => {
            node.kill_replicator();
            node.start_replicator();
            format!("the replicator of {at} is killed")
        }
        2 => {
            node.kill();
            node.start();
            format!("both of {at} are killed")
        }
        3 => {
            // This can exceed the election timeout of the others.
            let is_database = random.below(2) == 0;
            for signal in ["STOP", "CONT"] {
                match &node.database {
                    Some(database) if is_database => database.signal(signal),
                    _ => node.signal_replicator(signal),
                }
                if signal == "STOP" {
                    std::thread::sleep(Duration::from_millis(random.between(1_000, 4_000)));
                }
            }
            format!("a process of {at} was paused")
        }
        4 => {
            links.cut(at, other);
            format!("{other} receives nothing from {at}")
        }
        5 => {
            for other in (0..NODES).filter(|other| *other != at) {
                links.cut(at, other);
                links.cut(other, at);
            }
            format!("{at} is isolated")
        }
        6 => {
            for proxy in links.between(at, other) {
                proxy.set(Way::throttled(20_000), Way::throttled(20_000));
            }
            format!("{at} reaches {other} slowly")
        }
        7 => {
            let way = Way {
                delay: Duration::from_millis(150),
                ..Way::default()
            };
            for (.., proxy) in &links.0 {
                proxy.set(way, way);
            }
            "all links have intercontinental latency".to_string()
        }
        8 => {
            let seconds = [-3_600, -5, 0, 5, 3_600][random.below(5)];
            clocks[at].set(seconds);
            format!("the clock of {at} is {seconds} s ahead")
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

/// Changes the schema and deletes series through random nodes until it is told to stop. Returns the series whose
/// deletion was acknowledged, and those that may be deleted.
fn change_schema(urls: &[String], seed: u64, stops: &AtomicBool) -> [BTreeSet<usize>; 2] {
    let mut random = Random::new(seed);
    let clients: Vec<Client> = urls.iter().map(|url| Client::new(url)).collect();
    let (mut deleted, mut asked) = (BTreeSet::new(), BTreeSet::new());
    while !stops.load(Ordering::SeqCst) {
        let (series, name) = (random.below(OLD), random.below(4));
        let statement = match random.below(5) {
            0 => format!("CREATE DATABASE x{name}"),
            1 => format!("DROP DATABASE x{name}"),
            2 => format!("CREATE RETENTION POLICY p ON x{name} DURATION 7d REPLICATION 1"),
            _ => {
                asked.insert(series);
                format!("DELETE FROM old WHERE s = '{series}'")
            }
        };
        let reply = clients[random.below(clients.len())].try_query("d", &statement);
        let is_done =
            reply.is_ok_and(|reply| reply.status == 200 && !reply.text().contains("error"));
        if is_done && statement.starts_with("DELETE") {
            deleted.insert(series);
        }
    }
    [deleted, asked]
}

#[test]
fn nothing_acknowledged_is_lost_and_nothing_deleted_returns() {
    let Some(network) = Network::new("faults", NODES) else {
        return;
    };
    let seed = seed();
    let mut random = Random::new(seed);
    let mut cluster = Cluster::on_hosts(&network);
    cluster.set("flush", "interval_secs", "1");
    cluster.set("cluster", "anti_entropy_interval_secs", "2");
    let place = tempfile::tempdir().unwrap();
    let certificate = SelfSigned::new(place.path());
    cluster.secure(&certificate);
    let nodes = cluster.nodes.iter_mut();
    let clocks: Vec<Clock> = nodes.map(|node| Clock::of(&mut node.sandbox)).collect();
    let links = Links::new(&network, &cluster);
    let mut cluster = cluster.started();
    cluster.create_database("d");
    let old: Vec<String> = (0..OLD)
        .map(|series| format!("old,s={series} v={series} 1"))
        .collect();
    cluster.client(0).write("d", &old.join("\n"));
    let has_all = |answer: &serde_json::Value| answer.to_string().contains(&format!("[0,{OLD}]"));
    cluster.wait_alike("d", "SELECT count(v) FROM old", has_all);

    // Data that exists only on a lost disk is lost. Therefore, the node that loses its disk receives no writes.
    let lost = random.below(NODES);
    let mut urls = cluster.urls();
    let all = urls.clone();
    urls.remove(lost);
    let writers = Writers::start(4, &urls, "d", |writer, number| {
        format!("m,w={writer} v={number} {number}\nsame f{writer}={number} 1")
    });
    let stops = AtomicBool::new(false);
    let until = Instant::now() + lasting();
    let [deleted, asked] = std::thread::scope(|scope| {
        let changing = scope.spawn(|| change_schema(&all, seed, &stops));
        let lost_at = Instant::now() + lasting() / 2;
        let mut has_lost = false;
        let renewal = RENEWAL.min(lasting() / 3);
        let mut renewed = Instant::now();
        while Instant::now() < until {
            if !has_lost && Instant::now() > lost_at {
                eprintln!("{lost} loses its disks");
                let node = &mut cluster.nodes[lost];
                node.kill();
                wipe(node.sandbox.path(), &DISK);
                node.start();
                has_lost = true;
            }
            if renewed.elapsed() > renewal {
                certificate.renew();
                renewed = Instant::now();
                eprintln!("all have a new certificate");
            }
            let what = fault(&mut random, &mut cluster, &links, &clocks);
            eprintln!("{what}");
            std::thread::sleep(Duration::from_millis(random.between(0, 1_500)));
        }
        links.heal();
        stops.store(true, Ordering::SeqCst);
        changing.join().unwrap()
    });
    let written = writers.stop();
    eprintln!(
        "{} writes, {} deletes",
        written.acknowledged.len(),
        deleted.len()
    );
    assert!(written.acknowledged.len() > 20, "{written:?}");

    cluster.wait_for_leader();
    cluster.wait_equal(lost);
    for query in [
        "SELECT * FROM m",
        "SELECT * FROM same",
        "SELECT * FROM old",
        "SHOW SERIES",
        "SHOW DATABASES",
    ] {
        cluster.wait_alike("d", query, |_| true);
    }
    cluster.assert_holds("d", "SELECT v FROM m", &written.acknowledged);
    let rows = cluster.client(lost).rows("d", "SELECT v FROM old");
    let left: BTreeSet<usize> = rows
        .iter()
        .filter_map(|row| Some(row[1].as_u64()? as usize))
        .collect();
    assert!(
        left.is_disjoint(&deleted),
        "deleted and back: {:?}",
        left.intersection(&deleted)
    );
    let kept: BTreeSet<usize> = (0..OLD).filter(|series| !asked.contains(series)).collect();
    assert!(kept.is_subset(&left), "lost: {:?}", kept.difference(&left));
}
