//! Finds out how much memory this process may use.

use std::fmt;
use std::path::{Component, Path, PathBuf};
use std::sync::OnceLock;

use procfs::process::MountInfo;
use procfs::{FromBufRead, ProcessCGroup, ProcessCGroups};

use crate::mounts::Mount;

/// The memory that a node plans with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineMemory {
    pub bytes: u64,
    pub source: MemorySource,
}

/// Where the size of the memory comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemorySource {
    Cgroup,
    Physical,
    /// The key `server.memory_mb`.
    Configured,
    /// The system reports no size, so the memory counts as unlimited.
    Unknown,
}

impl MachineMemory {
    /// A machine that is large enough for all built-in defaults.
    pub const UNKNOWN: Self = Self {
        bytes: u64::MAX,
        source: MemorySource::Unknown,
    };

    /// Returns the physical memory, or the limit of this process's cgroup or one of its ancestors if that is lower.
    /// Swap does not count. The files are read once, so that all limits of a process derive from the same size.
    #[must_use]
    pub fn detect() -> Self {
        static DETECTED: OnceLock<MachineMemory> = OnceLock::new();
        *DETECTED.get_or_init(|| Self::from_files(&read_lossily))
    }

    /// `read` returns the text of a file, which is empty if the file cannot be read.
    fn from_files(read: &dyn Fn(&Path) -> String) -> Self {
        // `procfs::Meminfo` fails if one of many other lines is missing, as in a sandbox that emulates the file.
        let physical = find_number(&read(Path::new("/proc/meminfo")), "MemTotal:")
            .map(|kibibytes| (kibibytes.saturating_mul(1024), MemorySource::Physical));
        // Both files are parsed line by line, so that an odd line cannot hide the limit.
        let cgroups: Vec<ProcessCGroup> = read(Path::new("/proc/self/cgroup"))
            .lines()
            .flat_map(|line| ProcessCGroups::from_buf_read(line.as_bytes()))
            .flat_map(|cgroups| cgroups.0)
            .collect();
        let mounts = read(Path::new("/proc/self/mountinfo"));

        let limits = mounts
            .lines()
            .filter_map(CgroupMount::parse)
            .flat_map(|mount| mount.limits(&cgroups, read))
            .map(|bytes| (bytes, MemorySource::Cgroup));
        let lowest = physical.into_iter().chain(limits).min_by_key(|size| size.0);
        lowest.map_or(Self::UNKNOWN, |(bytes, source)| Self { bytes, source })
    }
}

impl fmt::Display for MachineMemory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = match self.source {
            MemorySource::Cgroup => "cgroup limit",
            MemorySource::Physical => "physical memory",
            MemorySource::Configured => "server.memory_mb",
            MemorySource::Unknown => return formatter.write_str("an unknown amount of memory"),
        };
        write!(formatter, "{} MiB ({source})", self.bytes >> 20)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CgroupVersion {
    V1,
    V2,
}

/// A mounted cgroup hierarchy that may have the memory controller.
struct CgroupMount {
    version: CgroupVersion,
    /// The cgroup that appears at the mount point. In a container, this is usually the container's own.
    root: PathBuf,
    mount_point: PathBuf,
}

impl CgroupMount {
    /// Parses a line of `/proc/self/mountinfo`; see `proc_pid_mountinfo(5)`.
    fn parse(line: &str) -> Option<Self> {
        let mount = MountInfo::from_line(line).ok()?;
        let version = match mount.fs_type.as_str() {
            "cgroup2" => CgroupVersion::V2,
            "cgroup" if mount.super_options.contains_key("memory") => CgroupVersion::V1,
            _ => return None,
        };
        let Mount { root, point } = Mount::new(&mount);
        Some(Self {
            version,
            root,
            mount_point: point,
        })
    }

    /// The path of the process's cgroup below the mount point, if it is visible there.
    fn relative_path<'a>(&self, cgroups: &'a [ProcessCGroup]) -> Option<&'a Path> {
        let cgroup = cgroups.iter().find(|cgroup| match self.version {
            CgroupVersion::V1 => cgroup.controllers.iter().any(|name| name == "memory"),
            CgroupVersion::V2 => cgroup.controllers.is_empty(),
        })?;
        let path = Path::new(&cgroup.pathname).strip_prefix(&self.root).ok()?;
        let is_outside = path.components().any(|part| part == Component::ParentDir);
        (!is_outside).then_some(path)
    }

    /// The limits of the process's cgroup and of its ancestors, in bytes.
    fn limits(&self, cgroups: &[ProcessCGroup], read: &dyn Fn(&Path) -> String) -> Vec<u64> {
        let ancestors = self.relative_path(cgroups).into_iter();
        let limits = ancestors.flat_map(Path::ancestors).flat_map(|cgroup| {
            let read = |name| read(&self.mount_point.join(cgroup).join(name));
            let read_number = |name| read(name).trim().parse().ok();
            match self.version {
                CgroupVersion::V1 => [
                    read_number("memory.limit_in_bytes"),
                    // This one covers the ancestors that a container cannot see.
                    find_number(&read("memory.stat"), "hierarchical_memory_limit"),
                ],
                // Above `memory.high`, the kernel throttles a process until it is nearly stopped.
                CgroupVersion::V2 => ["memory.max", "memory.high"].map(read_number),
            }
        });
        limits.flatten().collect()
    }
}

/// The path of some other mount need not be UTF-8.
fn read_lossily(path: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

/// The number that follows `label` at the start of a line.
fn find_number(text: &str, label: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(label))?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const V1_MOUNTS: &str = "30 25 0:26 /docker/a /cg/cpu rw - cgroup cgroup rw,cpu\n\
        31 25 0:27 /docker/a /cg/the\\040memory rw shared:9 - cgroup cgroup rw,memory\n";
    const V2_MOUNTS: &str = "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n\
        29 22 0:25 / /cg rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";

    /// Detects the memory of a machine with 4 GiB.
    fn detect(mounts: &str, cgroups: &str, files: &[(&str, &str)]) -> String {
        let system = [
            ("/proc/meminfo", "MemTotal:   4194304 kB\nMemFree: 1 kB\n"),
            ("/proc/self/mountinfo", mounts),
            ("/proc/self/cgroup", cgroups),
        ];
        let read = |path: &Path| {
            let mut files = system.iter().chain(files);
            let file = files.find(|(name, _)| Path::new(name) == path);
            file.map_or_else(String::new, |(_, text)| (*text).to_string())
        };
        MachineMemory::from_files(&read).to_string()
    }

    #[test]
    fn lowest_v2_limit_of_cgroup_and_ancestors_counts() {
        let mut files = vec![
            ("/cg/other/memory.max", "1048576\n"),
            ("/cg/a/b:c/memory.max", "max\n"),
            ("/cg/a/memory.max", "8589934592\n"),
        ];
        let cgroups = "0::/a/b:c\n";
        assert_eq!(
            detect(V2_MOUNTS, cgroups, &files),
            "4096 MiB (physical memory)"
        );
        files.push(("/cg/memory.max", "536870912\n"));
        assert_eq!(detect(V2_MOUNTS, cgroups, &files), "512 MiB (cgroup limit)");
        files.push(("/cg/a/b:c/memory.high", "268435456\n"));
        assert_eq!(detect(V2_MOUNTS, cgroups, &files), "256 MiB (cgroup limit)");
    }

    #[test]
    fn v1_limits_are_found_below_the_root_of_the_mount() {
        let cgroups = "5:cpu:/elsewhere\n4:memory:/docker/a\n0::/\n";
        let mut files = vec![("/cg/the memory/memory.limit_in_bytes", "536870912\n")];
        assert_eq!(detect(V1_MOUNTS, cgroups, &files), "512 MiB (cgroup limit)");
        let statistics = "rss 1\nhierarchical_memory_limit 268435456\n";
        files.push(("/cg/the memory/memory.stat", statistics));
        assert_eq!(detect(V1_MOUNTS, cgroups, &files), "256 MiB (cgroup limit)");
    }

    #[test]
    fn limit_of_an_unrelated_cgroup_is_ignored() {
        let files = [
            ("/cg/memory.max", "1048576\n"),
            ("/cg/the memory/memory.limit_in_bytes", "1048576\n"),
        ];
        for (mounts, cgroups) in [(V2_MOUNTS, "0::/../b\n"), (V1_MOUNTS, "4:memory:/b\n")] {
            assert_eq!(
                detect(mounts, cgroups, &files),
                "4096 MiB (physical memory)"
            );
        }
    }

    #[test]
    fn limit_is_found_beside_lines_that_are_malformed_or_not_utf_8() {
        let table = tempfile::NamedTempFile::new().unwrap();
        let odd_lines = b"7 1 8:2 / /m\xfcll rw - ext4 /dev/sda2 rw\nodd\n";
        std::fs::write(&table, [odd_lines, V2_MOUNTS.as_bytes()].concat()).unwrap();
        let files = [("/cg/memory.max", "536870912\n")];

        let memory = detect(&read_lossily(table.path()), "odd\n0::/\n", &files);

        assert_eq!(memory, "512 MiB (cgroup limit)");
    }

    #[test]
    fn memory_is_unknown_without_proc() {
        let memory = MachineMemory::from_files(&|_| String::new());
        assert_eq!(memory, MachineMemory::UNKNOWN);
    }
}
