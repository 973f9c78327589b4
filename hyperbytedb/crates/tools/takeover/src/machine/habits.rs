//! Finds what the owner has built around InfluxDB's service, and what does not move to the node.
//!
//! The notes name files and keys but quote no command, since a command may have a password.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use config::volume::InfluxDbFiles;

use super::systemd::Properties;

/// The files of cron and systemd, and the directories with such files.
const JOB_PLACES: [&str; 9] = [
    "/etc/crontab",
    "/etc/cron.d",
    "/etc/cron.hourly",
    "/etc/cron.daily",
    "/etc/cron.weekly",
    "/etc/cron.monthly",
    "/var/spool/cron",
    "/var/spool/cron/crontabs",
    "/etc/systemd/system",
];
const BACKUP_COMMANDS: [&str; 2] = ["influxd backup", "influx backup"];
/// How the keys of hooks and limits begin.
const KEY_STARTS: [&str; 11] = [
    "ExecStartP",
    "ExecStop",
    "OnFailure",
    "OnSuccess",
    "Memory",
    "CPU",
    "IO",
    "Limit",
    "Nice",
    "OOM",
    "TasksMax",
];
/// InfluxDB's packages set this limit, and so does the node's unit.
const OPEN_FILES_KEY: &str = "LimitNOFILE";
/// A larger file is a program, and no script.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// A sentence for each file with hooks or limits of InfluxDB's unit, and for each job that uses its backups or its `paths`.
pub(super) fn describe(unit: &Properties, paths: &[PathBuf]) -> Vec<String> {
    let unit_files: Vec<&Path> = [unit.get("FragmentPath"), unit.get("DropInPaths")]
        .into_iter()
        .flat_map(str::split_whitespace)
        .map(Path::new)
        .collect();
    let hooks = unit_files.iter().filter_map(|file| {
        let keys = Vec::from_iter(find_hooks_and_limits(&read_script(file)?)).join(", ");
        (!keys.is_empty()).then(|| {
            format!(
                "These keys of {} do not apply to the node; add those that you need with `systemctl edit hyperbytedb`: {keys}",
                file.display()
            )
        })
    });

    let paths: Vec<String> = paths
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    let marks: Vec<&str> = BACKUP_COMMANDS
        .into_iter()
        .chain(paths.iter().map(String::as_str))
        .collect();
    let jobs = list_job_files()
        .filter(|file| !is_one_of(file, &unit_files))
        .filter_map(|file| describe_job(&file, &marks));
    hooks.chain(jobs).collect()
}

/// The paths that only a job for InfluxDB would name.
pub(super) fn find_own_paths(files: &InfluxDbFiles) -> Vec<PathBuf> {
    let parts = match files {
        InfluxDbFiles::V1(directories) => {
            vec![&directories.meta, &directories.data, &directories.wal]
        }
        InfluxDbFiles::V2 { bolt, engine } => [bolt].into_iter().chain(engine).collect(),
    };
    let parent = Some(files.volume()).filter(|parent| {
        parent
            .file_name()
            .is_some_and(|name| name.to_string_lossy().contains("influx"))
    });

    parent
        .map(PathBuf::from)
        .into_iter()
        .chain(parts.into_iter().cloned())
        .collect()
}

fn list_job_files() -> impl Iterator<Item = PathBuf> {
    let entries = |place: &str| fs::read_dir(place).into_iter().flatten().flatten();
    let files: BTreeSet<PathBuf> = JOB_PLACES
        .into_iter()
        .flat_map(|place| {
            entries(place)
                .map(|entry| entry.path())
                .chain([place.into()])
        })
        .collect();
    files.into_iter()
}

/// An alias of a unit is a link to its file.
fn is_one_of(file: &Path, others: &[&Path]) -> bool {
    let target = file.canonicalize().ok();
    others
        .iter()
        .any(|other| other.canonicalize().ok() == target)
}

/// Looks at the file of a job, and at the scripts that it calls.
fn describe_job(file: &Path, marks: &[&str]) -> Option<String> {
    let text = read_script(file)?;
    let mark = find_mark(&text, marks).or_else(|| {
        named_paths(&text).find_map(|script| find_mark(&read_script(script)?, marks))
    })?;

    Some(format!(
        "A job in {} uses `{mark}`, and will not reach the node's data. Let it run `hyperbytedb backup` instead.",
        file.display()
    ))
}

fn read_script(path: &Path) -> Option<String> {
    let metadata = fs::metadata(path).ok()?;
    // The files of /proc claim to be empty, and reading some of them blocks.
    let is_script = metadata.is_file() && (1..=MAX_SCRIPT_BYTES).contains(&metadata.len());
    is_script.then(|| fs::read_to_string(path).ok())?
}

fn active_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .map(str::trim)
        .filter(|line| !line.starts_with(['#', ';']))
}

fn find_hooks_and_limits(unit: &str) -> BTreeSet<String> {
    active_lines(unit)
        .filter_map(|line| Some(line.split_once('=')?.0.trim()))
        .filter(|key| {
            *key != OPEN_FILES_KEY && KEY_STARTS.iter().any(|start| key.starts_with(start))
        })
        .map(str::to_string)
        .collect()
}

fn find_mark<'a>(text: &str, marks: &[&'a str]) -> Option<&'a str> {
    marks
        .iter()
        .copied()
        .find(|mark| active_lines(text).any(|line| line.contains(mark)))
}

fn named_paths(text: &str) -> impl Iterator<Item = &Path> {
    active_lines(text)
        .flat_map(|line| line.split([' ', '\t', '=', ';', '"', '\'']))
        .map(Path::new)
        .filter(|path| path.is_absolute())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hooks_and_limits_of_a_unit_are_found_but_not_its_usual_keys() {
        let unit = "[Service]\nExecStart=/usr/bin/influxd\nLimitNOFILE=65536\n#CPUQuota=50%\n\
                    MemoryMax = 1G\nExecStartPost=/a\nExecStartPost=/b";

        assert_eq!(
            Vec::from_iter(find_hooks_and_limits(unit)),
            ["ExecStartPost", "MemoryMax"]
        );
    }

    #[test]
    fn job_is_named_if_it_or_its_script_uses_influxdb_and_no_command_is_quoted() {
        let directory = tempfile::tempdir().unwrap();
        let [job, script] = ["job", "script"].map(|name| directory.path().join(name));
        fs::write(&script, "#!/bin/sh\ninflux backup --token secret /b\n").unwrap();

        for (line, expected) in [
            (
                "0 3 * * * root tar cf /b.tar /var/lib/influxdb".to_string(),
                Some("/var/lib/influxdb"),
            ),
            (
                format!("ExecStart={} nightly", script.display()),
                Some("influx backup"),
            ),
            ("# 0 3 * * * root influx backup /b".to_string(), None),
            ("0 3 * * * root /bin/true >/dev/null".to_string(), None),
        ] {
            fs::write(&job, &line).unwrap();

            let note = describe_job(&job, &["influx backup", "/var/lib/influxdb"]);

            assert_eq!(
                note.as_deref().and_then(|note| note.split('`').nth(1)),
                expected,
                "{line}"
            );
            assert!(!note.unwrap_or_default().contains("secret"));
        }
    }
}
