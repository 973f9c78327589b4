//! A resource fails for a moment, and the node recovers without an operator or a service manager.
//!
//! `FAULTS_SEEDS=30` sets the number of random runs, `TEST_SEED=7` repeats a single one.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use process_tests::disk::SmallDisk;
use process_tests::node::{find_files, quote_path};
use process_tests::random::{SeededRng, seeds_from_env};
use process_tests::{Client, Node, Sandbox, wait};

const RESTART_MESSAGE: &str = "restarting to recover";

#[derive(Debug, Clone, Copy)]
enum Fault {
    Space,
    Inodes,
    Descriptors,
    Io,
}

impl Fault {
    fn begin(self, node: &Node, disk: &SmallDisk) {
        match self {
            Fault::Space => disk.fill(),
            Fault::Inodes => disk.fill_inodes(),
            Fault::Descriptors => node.set_limit("nofile", "3"),
            Fault::Io => node.set_limit("fsize", "0"),
        }
    }

    fn end(self, node: &Node, disk: &SmallDisk) {
        match self {
            Fault::Space => disk.free_space(),
            Fault::Inodes => disk.free_inodes(),
            Fault::Descriptors => node.set_limit("nofile", "1024"),
            Fault::Io => node.set_limit("fsize", "unlimited"),
        }
    }
}

/// Sends random requests, and remembers which points must and must not exist. A point's time identifies it.
struct Workload {
    rng: SeededRng,
    next_time: u64,
    present: BTreeSet<u64>,
    deleted: BTreeSet<u64>,
    policies: u64,
}

impl Workload {
    fn step(&mut self, client: &Client) {
        match self.rng.below(10) {
            0 | 1 => drop(compact(client, "no such measurement")),
            2 => drop(compact(client, "m")),
            3 => self.delete(client),
            4 => self.expire(client),
            _ => self.write(client),
        }
    }

    /// The batches are large, so that the WAL often needs a new file.
    fn write(&mut self, client: &Client) {
        let times = self.next_time..self.next_time + 20;
        self.next_time = times.end;
        let padding = "x".repeat(self.rng.below(60_000));
        let line = |time| format!("m,host=h{} v=1,s=\"{padding}\" {time}\n", time % 50);
        let lines: String = times.clone().map(line).collect();

        if let Ok(reply) = client.try_write("d", &lines) {
            assert!(matches!(reply.status, 204 | 503), "{}", reply.text());
            if reply.status == 204 {
                self.present.extend(times);
            }
        }
    }

    fn delete(&mut self, client: &Client) {
        let time = self.rng.below_u64(self.next_time);
        self.present.remove(&time);
        if succeeds(client, &format!("DELETE FROM m WHERE time = {time}")) {
            self.deleted.insert(time);
        }
    }

    /// Gives a new policy a file, and then lets the file expire.
    fn expire(&mut self, client: &Client) {
        self.policies += 1;
        let name = format!("p{}", self.policies);
        succeeds(
            client,
            &format!("CREATE RETENTION POLICY {name} ON d DURATION 30d REPLICATION 1"),
        );

        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
        let line = format!("expiring v=1 {}", now - 10 * 86_400);
        let target = format!("/write?db=d&rp={name}&precision=s");
        drop(client.send("POST", &target, &[], line));
        compact(client, "no such measurement");
        shorten_policy(client, &name);
    }
}

fn succeeds(client: &Client, statement: &str) -> bool {
    let reply = client.try_query("d", statement);
    reply.is_ok_and(|reply| reply.status == 200 && !reply.text().contains("error"))
}

fn shorten_policy(client: &Client, name: &str) {
    let statement = format!("ALTER RETENTION POLICY {name} ON d DURATION 1h SHARD DURATION 1h");
    succeeds(client, &statement);
}

/// Flushes, and compacts a measurement. Returns true if both have finished.
fn compact(client: &Client, measurement: &str) -> bool {
    let body = format!(r#"{{"measurement": "{measurement}", "wait_secs": 50}}"#);
    let reply = client.send("POST", "/api/v1/compact", &[], body);
    reply.is_ok_and(|reply| reply.status == 200)
}

fn wait_until_recovered(client: &Client) {
    let status = |path| client.send("GET", path, &[], ()).map(|it| it.status).ok();
    wait::until("the node has recovered", || {
        let takes_writes = client.try_write("d", "probe v=1 1").ok()?.status == 204;
        let passes = status("/health") == Some(200) && status("/ready") == Some(200);
        (takes_writes && passes && compact(client, "m")).then_some(())
    });
}

/// A node with all its directories on one small disk.
struct NodeOnSmallDisk {
    disk: SmallDisk,
    sandbox: Sandbox,
}

impl NodeOnSmallDisk {
    fn new(min_free_mb: u64) -> Self {
        let mut sandbox = Sandbox::new()
            .with("storage", "disk_min_free_mb", &min_free_mb.to_string())
            .with("retention", "interval", "\"500ms\"");
        sandbox.ignore_file_size_signal();
        let mount_point = sandbox.path().join("small");
        for name in ["data", "wal", "meta"] {
            sandbox.set(
                "storage",
                &format!("{name}_dir"),
                &quote_path(&mount_point.join(name)),
            );
        }

        let disk = SmallDisk::mount(&mount_point, 256);
        Self { disk, sandbox }
    }

    fn files(&self, measurement: &str) -> Vec<PathBuf> {
        let mut files = find_files(&self.sandbox.path().join("small/data"), ".parquet");
        files.retain(|path| path.ancestors().nth(2).unwrap().ends_with(measurement));
        files
    }

    /// Uses up all but some inodes. The node does not see the moment at which none is left.
    fn leave_inodes(&self, node: &Node, count: u32) {
        node.frozen(|| self.disk.fill_inodes_except(count));
    }

    fn wait_for_ballast(&self) {
        let ballast = self.sandbox.path().join("small/meta/BALLAST");
        wait::until("the ballast exists", || {
            fs::metadata(&ballast).ok().filter(|file| file.len() > 0)
        });
    }
}

/// Lets a fault last for some requests of a running workload.
fn run_under_fault(node: &Node, disk: &SmallDisk, workload: &mut Workload, fault: Fault) {
    let steps = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    let steps_before = workload.rng.between(1, 8);
    let steps_under_fault = workload.rng.between(3, 20);
    // Without descriptors, a request may hang until the fault ends.
    let wait_for_steps = |count| {
        let goal = steps.load(Ordering::SeqCst) + count;
        let is_reached = || (steps.load(Ordering::SeqCst) >= goal).then_some(());
        wait::within(Duration::from_secs(2), is_reached);
    };

    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.load(Ordering::SeqCst) {
                workload.step(node.client());
                steps.fetch_add(1, Ordering::SeqCst);
            }
        });
        wait_for_steps(steps_before);
        fault.begin(node, disk);
        wait_for_steps(steps_under_fault);
        fault.end(node, disk);
        stop.store(true, Ordering::SeqCst);
    });
}

fn run_seed(seed: u64) {
    let machine = NodeOnSmallDisk::new(seed % 2 * 8);
    let node = machine.sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let mut workload = Workload {
        rng: SeededRng::new(seed),
        next_time: 0,
        present: BTreeSet::new(),
        deleted: BTreeSet::new(),
        policies: 0,
    };
    workload.write(client);

    let mut faults = vec![Fault::Space, Fault::Inodes, Fault::Descriptors, Fault::Io];
    while !faults.is_empty() {
        let fault = faults.swap_remove(workload.rng.below(faults.len()));
        eprintln!("TEST_SEED={seed}: {fault:?}");
        run_under_fault(&node, &machine.disk, &mut workload, fault);
        wait_until_recovered(client);

        let rows = client.rows("d", "SELECT v FROM m");
        let stored: BTreeSet<u64> = rows.iter().map(|row| row[0].as_u64().unwrap()).collect();
        assert_eq!(workload.present.difference(&stored).next(), None, "lost");
        assert_eq!(workload.deleted.intersection(&stored).next(), None, "back");
    }

    for policy in 1..=workload.policies {
        shorten_policy(client, &format!("p{policy}"));
    }
    wait::until("expired and compacted files are gone", || {
        (machine.files("expiring").is_empty() && machine.files("m").len() == 1).then_some(())
    });
    node.stop();
}

#[test]
fn node_under_load_recovers_from_random_faults_as_root() {
    seeds_from_env("FAULTS_SEEDS", 2).for_each(run_seed);
}

#[test]
fn node_on_a_full_disk_starts_and_drops_data_as_root() {
    let machine = NodeOnSmallDisk::new(64);
    // A second time shows that the ballast comes back.
    for _ in 0..2 {
        let node = machine.sandbox.start();
        node.client().run("CREATE DATABASE d; CREATE DATABASE kept");
        node.client().write("d", "m v=1 1");
        node.client().flush();
        machine.wait_for_ballast();

        // More than the ballast, so that the start cannot rewrite the WAL.
        let text = SeededRng::new(1).text(60_000);
        let line = |time| format!("large s=\"{text}\" {time}\n");
        let lines: String = (0..200).map(line).collect();
        for _ in 0..2 {
            node.client().write("kept", &lines);
        }
        node.kill();
        machine.disk.fill();

        let node = machine.sandbox.start_unready();
        assert_eq!(
            node.client().rows("kept", "SELECT count(s) FROM large")[0][1],
            200
        );
        assert_eq!(node.client().try_write("d", "m v=2 2").unwrap().status, 503);
        node.client().run("DROP DATABASE d");
        wait::until("the files are gone", || {
            machine.files("m").is_empty().then_some(())
        });

        machine.disk.free_space();
        machine.wait_for_ballast();
        node.stop();
    }
}

/// A node that has one point, and whose WAL has just failed.
fn start_with_failed_wal(sandbox: &mut Sandbox) -> Node {
    sandbox.ignore_file_size_signal();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");

    node.set_limit("fsize", "0");
    let refusal = node.client().try_write("d", "m v=2 2").unwrap();
    assert_eq!(refusal.status, 503, "{}", refusal.text());
    assert_eq!(refusal.header("retry-after"), "1");
    node
}

#[test]
fn node_with_a_failed_wal_answers_queries_fails_its_probes_and_restarts_once() {
    let mut sandbox = Sandbox::new();
    let node = start_with_failed_wal(&mut sandbox);
    let client = node.client();
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 1);
    for probe in ["/health", "/ready"] {
        let reply = client.get(probe);
        assert_eq!(reply.status, 503);
        assert!(reply.text().contains("read-only"), "{}", reply.text());
    }
    assert!(
        client
            .get("/metrics")
            .text()
            .contains("hyperbytedb_healthy 0")
    );

    // The port was picked at random, so the node must have kept it.
    node.set_limit("fsize", "unlimited");
    wait_until_recovered(client);
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 1);
    assert_eq!(sandbox.log().matches(RESTART_MESSAGE).count(), 1);
    node.stop();
}

#[test]
fn node_whose_configuration_has_become_invalid_restarts_only_once_it_is_mended() {
    let mut sandbox = Sandbox::new();
    let node = start_with_failed_wal(&mut sandbox);
    fs::write(sandbox.write_config(), "[server]\nport = \"half typed").unwrap();

    node.set_limit("fsize", "unlimited");
    wait::until("the node names the file", || {
        let log = sandbox.log();
        let mut obstacles = log
            .lines()
            .filter(|line| line.contains("cannot restart yet"));
        obstacles
            .any(|line| line.contains("node.toml"))
            .then_some(())
    });
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);

    // With another WAL, the node would come back without its point.
    let wal_dir = sandbox.wal_dir();
    sandbox.set(
        "storage",
        "wal_dir",
        &quote_path(&wal_dir.with_file_name("other")),
    );
    sandbox.write_config();
    wait::until("the node names the directories", || {
        sandbox.log().contains("other directories").then_some(())
    });

    sandbox.set("storage", "wal_dir", &quote_path(&wal_dir));
    sandbox.write_config();
    wait_until_recovered(node.client());
    node.stop();
}

/// A point of each of some measurements, on a day long ago.
fn old_day(measurements: u64, day: u64) -> String {
    let time = (19_456 + day) * 86_400_000_000_000;
    (0..measurements)
        .map(|number| format!("item{number} v=1 {time}\n"))
        .collect()
}

#[test]
fn node_that_runs_short_of_inodes_says_so_and_recovers_by_combining_files_as_root() {
    let machine = NodeOnSmallDisk::new(1);
    let node = machine.sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    for day in 0..24 {
        client.write("d", &old_day(20, day));
        client.flush();
    }
    client.write("d", &old_day(20, 24));
    assert_eq!(machine.files("item0").len(), 24);

    // These are too few for the flush, which fails until the earlier days are combined.
    machine.leave_inodes(&node, 140);
    wait::until("the node has lacked inodes", || {
        machine.sandbox.log().contains("free inodes").then_some(())
    });
    wait_until_recovered(client);

    assert_eq!(client.rows("d", "SELECT count(v) FROM item19")[0][1], 25);
}

#[test]
fn shortage_of_inodes_wakes_the_compactor_of_a_node_with_nothing_to_flush_as_root() {
    let mut machine = NodeOnSmallDisk::new(1);
    machine.sandbox.set("compaction", "interval_secs", "3600");
    let node = machine.sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    for day in 0..12 {
        client.write("d", &old_day(10, day));
        client.flush();
    }

    machine.leave_inodes(&node, 200);
    wait::until("the node has lacked inodes", || {
        let _measures_the_disks = client.get("/health");
        machine.sandbox.log().contains("free inodes").then_some(())
    });
    wait::until("the node takes writes", || {
        (client.try_write("d", "m v=1").ok()?.status == 204).then_some(())
    });
}

#[test]
fn flush_that_lacks_inodes_leaves_no_file_and_the_node_starts_again_as_root() {
    let machine = NodeOnSmallDisk::new(1);
    let node = machine.sandbox.start();
    node.client().run("CREATE DATABASE d");
    machine.leave_inodes(&node, 400);
    node.client()
        .write("d", &(old_day(100, 0) + &old_day(100, 1)));

    wait::until("writes are rejected", || {
        let reply = node.client().try_write("d", &old_day(1, 0)).ok()?;
        (reply.status == 503 && reply.text().contains("free inodes")).then_some(())
    });
    assert!(!compact(node.client(), "m"));
    wait::until("the files of the flush are removed", || {
        find_files(&machine.sandbox.path().join("small/data"), ".parquet")
            .is_empty()
            .then_some(())
    });
    node.kill();

    let node = machine.sandbox.start_unready();
    let count = || node.client().rows("d", "SELECT count(v) FROM item99")[0][1].clone();
    assert_eq!(count(), 2);
    machine.disk.free_inodes();
    wait_until_recovered(node.client());
    assert_eq!(count(), 2);
}
