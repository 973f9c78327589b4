//! Observes the engine processes of a node through `/proc`.

use std::fs;

use process_tests::{Node, environment, tools, wait};

/// A statement that computes for days and returns nothing until then. It reads the measurement `m`.
pub const ENDLESS: &str = "SELECT sum(sipHash64(number, v)) FROM numbers(10000000000000) AS n, m";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Process(pub u32);

impl Process {
    /// The fields of `/proc/PID/stat` after the program's name, if the process exists.
    fn stat(self) -> Option<Vec<String>> {
        let text = fs::read_to_string(format!("/proc/{}/stat", self.0)).ok()?;
        let (_, fields) = text.rsplit_once(") ")?;
        Some(fields.split(' ').map(str::to_string).collect())
    }

    /// The main thread of a killed process is a zombie while its other threads are still exiting.
    pub fn is_running(self) -> bool {
        self.stat()
            .is_some_and(|stat| stat[0] != "Z" || stat[17] != "1")
    }

    /// Processor time in hundredths of a second.
    pub fn cpu_ticks(self) -> u64 {
        let stat = self.stat().expect("a running process");
        let ticks = stat[11..13].iter();
        ticks.map(|ticks| ticks.parse::<u64>().unwrap()).sum()
    }

    pub fn peak_memory_mb(self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.0)).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM:"));
        let kilobytes = line.unwrap().split_whitespace().nth(1).unwrap();
        kilobytes.parse::<u64>().unwrap() >> 10
    }

    pub fn has_mapped(self, library: &str) -> bool {
        let maps = fs::read_to_string(format!("/proc/{}/maps", self.0));
        maps.unwrap().contains(library)
    }

    pub fn signal(self, name: &str) {
        tools::run(environment::command("sh").args(["-c", &format!("kill -{name} {}", self.0)]));
    }

    /// Waits until an engine that was idle is computing.
    pub fn wait_until_busy(self) {
        let busy_ticks = self.cpu_ticks() + 5;
        wait::until("the engine computes", || {
            (self.cpu_ticks() >= busy_ticks).then_some(())
        });
    }

    /// Waits until the process has used no processor time for many polls in a row.
    pub fn wait_until_idle(self) {
        let mut samples = Vec::new();
        wait::until("the engine is idle", || {
            samples.push(self.cpu_ticks());
            (samples.iter().rev().nth(25) == samples.last()).then_some(())
        });
    }

    /// Kills the process if it does not end, so that a failing test leaves nothing behind.
    #[track_caller]
    pub fn assert_ends(self) {
        if wait::within(wait::DEADLINE, || (!self.is_running()).then_some(())).is_none() {
            self.signal("KILL");
            panic!("{self:?} did not end");
        }
    }
}

/// Children of the node that all existed at one moment, including those that it has not reaped.
pub fn engines(node: &Node) -> Vec<Process> {
    let parent = node.pid().to_string();
    let is_child = |process: &Process| process.stat().is_some_and(|stat| stat[1] == parent);
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let mut children: Vec<Process> = pids.map(Process).filter(is_child).collect();
    // The listing takes time, so it may contain both a process and its successor.
    children.retain(is_child);
    children
}

#[track_caller]
pub fn only_engine(node: &Node) -> Process {
    let engines = engines(node);
    assert_eq!(engines.len(), 1, "{engines:?}");
    engines[0]
}

/// The value of a metric, or 0 if it is not listed.
pub fn metric(node: &Node, name: &str) -> f64 {
    let text = node.client().get("/metrics").text();
    let mut values = text.lines();
    let value = values.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.map_or(0.0, |value| value.parse().unwrap())
}
