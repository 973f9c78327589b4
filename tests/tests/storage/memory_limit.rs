//! A node with little memory and no configured limits. `MEMORY_SECONDS` sets the duration of the load.

mod cgroup;
mod load;
mod peaks;
mod queries;
mod readers;
mod reads;
mod shapes;
mod writes;

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use process_tests::random::{self, SeededRng};
use process_tests::{Sandbox, setting};

use self::cgroup::MemoryCgroup;
use self::load::{DATABASE, FIELDS, HISTORY_ROUNDS, HOSTS, Load, gzip, repeat};

const LIMIT_MIB: u64 = 256;

/// Runs all clients at once for `duration`. Returns the peak of the cgroup's anonymous memory in bytes.
fn run_clients(load: &Load, cgroup: &MemoryCgroup, seed: u64, duration: Duration) -> u64 {
    let end = Instant::now() + duration;
    let every = Duration::from_secs;
    let (mut rng, mut peak_bytes) = (SeededRng::new(seed), 0);
    thread::scope(|scope| {
        // The intervals have no common divisor, so that a long run has every overlap of the disturbances.
        let clients = [
            scope.spawn(|| repeat(every(1), end, || load.write_round())),
            scope.spawn(|| repeat(every(1), end, || load.refresh_dashboard(&mut rng))),
            scope.spawn(|| repeat(every(11), end, || load.write_burst())),
            scope.spawn(|| repeat(every(13), end, || load.send_oversized_queries())),
            scope.spawn(|| repeat(every(17), end, || load.read_shapes())),
            scope.spawn(|| repeat(every(5), end, || load.write_samples())),
            scope.spawn(|| repeat(every(47), end, || load.stall_readers())),
        ];
        while !clients.iter().all(thread::ScopedJoinHandle::is_finished) {
            peak_bytes = cgroup.anonymous_bytes().max(peak_bytes);
            assert_eq!(cgroup.oom_kills(), 0, "the kernel killed the node");
            thread::sleep(Duration::from_millis(10));
        }
    });
    peak_bytes
}

#[test]
fn node_survives_writes_and_dashboards_in_256_mib_measured_as_root() {
    let cgroup = MemoryCgroup::create("load", LIMIT_MIB << 20);
    let seconds = setting::env_number("MEMORY_SECONDS", 12);
    let seed = random::seed();
    let mut sandbox = Sandbox::new();
    sandbox.launcher = cgroup.launcher();
    let node = sandbox.start();
    assert!(cgroup.contains(node.pid()));
    node.client().run(&format!("CREATE DATABASE {DATABASE}"));

    let load = Load::new(&node, seed);
    for _ in 0..HISTORY_ROUNDS {
        load.write_round();
    }
    load.write_shapes();
    let peak_bytes = run_clients(&load, &cgroup, seed, Duration::from_secs(seconds));
    load.assert_stored(node.client());

    let count = |counter: &AtomicU64| counter.load(Ordering::SeqCst);
    let rate = (count(&load.rounds) - HISTORY_ROUNDS) * HOSTS * FIELDS / seconds.max(1);
    eprintln!(
        "{seconds} s in {LIMIT_MIB} MiB: at most {} MiB of anonymous memory; {rate} values/s into {HOSTS} series and {} \
         large bodies ({} retries after 503); {} dashboard queries ({} retries); {} oversized queries refused; {} \
         queries stopped for lack of memory",
        peak_bytes >> 20,
        count(&load.bulk_writes),
        count(&load.retried_writes),
        count(&load.dashboard_queries),
        count(&load.retried_queries),
        count(&load.refused_queries),
        sandbox.log().matches("stopped a query").count(),
    );

    // The replay of the WAL must fit as well, or one crash would be followed by others.
    node.kill();
    let restarted = sandbox.start();
    load.assert_stored(restarted.client());
    assert_eq!(cgroup.oom_kills(), 0);
    let detected = format!("memory limits for {LIMIT_MIB} MiB (cgroup limit)");
    assert!(sandbox.log().contains(&detected), "{}", sandbox.log());
}

#[test]
fn small_node_refuses_what_can_never_fit_and_keeps_configured_limits() {
    let sandbox =
        Sandbox::new()
            .with("server", "memory_mb", "256")
            .with("query", "page_cache_mb", "40");
    let node = sandbox.start();
    let client = node.client();
    client.run(&format!("CREATE DATABASE {DATABASE}"));
    let log = sandbox.log();
    assert!(log.contains("for 256 MiB (server.memory_mb)"), "{log}");
    assert!(log.contains("page_cache_mb = 40 (configured)"), "{log}");
    let metrics = client.get("/metrics").text();
    let configured = format!("hyperbytedb_page_cache_limit_bytes {}\n", 40 << 20);
    assert!(metrics.contains(&configured), "{metrics}");

    // A lone body of any size is stored or gets 413. With 503, its client would retry for ever.
    let line = format!("m v=\"{}\" 1\n", "x".repeat(1000));
    let target = format!("/write?db={DATABASE}");
    let status = |encoding, body: &[u8]| {
        let headers = [("Content-Encoding", encoding)];
        client.send("POST", &target, &headers, body).unwrap().status
    };
    for (kilobytes, expected) in [
        (5_000, (204, 204)),
        (8_000, (413, 204)),
        (15_000, (413, 413)),
    ] {
        let body = line.repeat(kilobytes).into_bytes();
        let statuses = (status("identity", &body), status("gzip", &gzip(&body)));
        assert_eq!(statuses, expected, "{kilobytes} kB");
    }

    let reply = client.send("POST", "/api/v1/sql", &[], "SELECT 1").unwrap();
    assert_ne!(reply.status, 503);
    assert!(reply.text().contains("MiB of memory"), "{}", reply.text());
}
