//! A cgroup with a memory limit and no swap.

use std::fs;
use std::path::{Path, PathBuf};

const MOUNT_POINT: &str = "/sys/fs/cgroup";

/// The names that differ between the versions of cgroups.
struct ControlFiles {
    limit: &'static str,
    swap_limit: &'static str,
    events: &'static str,
    /// The line of `memory.stat` with the memory that no file backs.
    anonymous: &'static str,
}

const V1: ControlFiles = ControlFiles {
    limit: "memory.limit_in_bytes",
    swap_limit: "memory.swappiness",
    events: "memory.oom_control",
    anonymous: "total_rss",
};

const V2: ControlFiles = ControlFiles {
    limit: "memory.max",
    swap_limit: "memory.swap.max",
    events: "memory.events",
    anonymous: "anon",
};

/// Removed on drop, so its processes must end first.
pub struct MemoryCgroup {
    directory: PathBuf,
    files: &'static ControlFiles,
}

impl MemoryCgroup {
    /// Panics without root, and in containers whose cgroups are read-only.
    pub fn create(name: &str, limit_bytes: u64) -> Self {
        process_tests::privileges::require_root();
        let (parent, files) = find_parent().expect("a cgroup with the memory controller");
        let directory = parent.join(format!("hyperbytedb-test-{}-{name}", std::process::id()));
        fs::create_dir(&directory).unwrap_or_else(|error| panic!("{directory:?}: {error}"));
        let cgroup = Self { directory, files };
        fs::write(cgroup.directory.join(files.limit), limit_bytes.to_string()).unwrap();
        // The file is missing if the kernel does not support swap.
        let swap_limit = cgroup.directory.join(files.swap_limit);
        if swap_limit.exists() {
            fs::write(swap_limit, "0").unwrap();
        }
        cgroup
    }

    /// The command prefix that runs a program in this cgroup.
    pub fn launcher(&self) -> Vec<String> {
        let processes = self.directory.join("cgroup.procs");
        let script = r#"echo $$ > "$0" && exec "$@""#;
        let words = ["sh", "-c", script, processes.to_str().unwrap()];
        words.map(String::from).to_vec()
    }

    pub fn contains(&self, pid: u32) -> bool {
        let processes = self.read("cgroup.procs");
        processes.lines().any(|line| line == pid.to_string())
    }

    pub fn oom_kills(&self) -> u64 {
        self.counter(self.files.events, "oom_kill")
    }

    /// The memory that the kernel cannot reclaim. The total says little, since the page cache fills any limit.
    pub fn anonymous_bytes(&self) -> u64 {
        self.counter("memory.stat", self.files.anonymous)
    }

    fn counter(&self, file: &str, name: &str) -> u64 {
        let text = self.read(file);
        let mut counters = text.lines().filter_map(|line| line.split_once(' '));
        let (_, value) = counters.find(|(label, _)| *label == name).unwrap();
        value.parse().unwrap()
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory.join(file)).unwrap()
    }
}

impl Drop for MemoryCgroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.directory) {
            eprintln!("cannot remove {}: {error}", self.directory.display());
        }
    }
}

/// The cgroup nearest to that of this process whose children can have a memory limit. In version 2, only the root and
/// cgroups without processes qualify.
fn find_parent() -> Option<(PathBuf, &'static ControlFiles)> {
    let cgroups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let find_entry = |marker: &str| cgroups.lines().find_map(|line| line.split_once(marker));
    let root = Path::new(MOUNT_POINT);
    if let Some((_, path)) = find_entry(":memory:/") {
        // A container sees its own cgroup at the mount point.
        let current = root.join("memory").join(path);
        let parent = current
            .ancestors()
            .find(|path| path.join(V1.limit).exists())?;
        return Some((parent.to_path_buf(), &V1));
    }
    let current = root.join(find_entry("0::/")?.1);
    let parent = current.ancestors().find(|path| {
        let controllers = fs::read_to_string(path.join("cgroup.subtree_control"));
        controllers.is_ok_and(|names| names.split_whitespace().any(|name| name == "memory"))
    })?;
    Some((parent.to_path_buf(), &V2))
}
