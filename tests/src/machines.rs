//! Machines booted by systemd on a network of their own, created by `scripts/machines`.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use crate::manual::{Block, assert_told};
use crate::node::kill_and_reap;
use crate::{tools, wait};

const LIMIT: Duration = Duration::from_secs(60);

/// Several machines, named db1, db2 and so on, as in the manual. They are stopped on drop.
#[derive(Debug)]
pub struct Machines {
    directory: TempDir,
    count: usize,
    running: Child,
}

fn script(what: &str, place: &Path) -> Command {
    let mut command = Command::new(crate::beside("../scripts/machines"));
    command.arg(what).arg(place);
    command
}

impl Machines {
    /// Boots machines from the Debian installation in `root`, which is not modified.
    ///
    /// # Panics
    /// When they do not start.
    #[must_use]
    pub fn boot(root: &Path, count: usize) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let place = directory.path();
        let mut running = script("boot", place)
            .arg(root)
            .arg(count.to_string())
            .stdin(Stdio::null())
            .spawn()
            .expect("scripts/machines");
        let booted = wait::within(LIMIT, || {
            let ended = running.try_wait().expect("its state").is_some();
            (ended || place.join("booted").exists()).then_some(!ended)
        });
        if booted != Some(true) {
            kill_and_reap(&mut running);
            panic!("the machines did not boot");
        }
        Self {
            directory,
            count,
            running,
        }
    }

    /// Runs shell commands on a machine, counted from 1, and returns their output.
    #[must_use]
    pub fn run(&self, at: usize, commands: &str) -> String {
        let commands = format!("exec 2>&1; cd; {commands}");
        let mut on = script("on", self.directory.path());
        tools::run(on.arg(at.to_string()).arg(commands))
    }

    /// Runs shell commands next to the machines, with the programs of this machine.
    #[must_use]
    pub fn run_beside(&self, commands: &str) -> String {
        let mut beside = script("beside", self.directory.path());
        tools::run(beside.arg(format!("exec 2>&1; {commands}")))
    }

    /// Merges settings from the manual into a file. Settings that identify a node are written for the first machine and
    /// are adapted.
    fn configure(&self, at: usize, path: &str, settings: &str) {
        let own = settings
            .replace("node_id = 1\n", &format!("node_id = {at}\n"))
            .replace(
                "cluster_addr = \"10.0.0.1:",
                &format!("cluster_addr = \"10.0.0.{at}:"),
            );
        let file = self.run(at, &format!("cat {path}"));
        let text = with_settings(&file, &own);
        let command = format!("cat >{path} <<'END OF THE FILE'\n{text}END OF THE FILE");
        let _nothing = self.run(at, &command);
    }

    /// Executes the blocks marked `on` on the machines that they name, and compares each `text output` with the output
    /// of the preceding commands. Returns the last output.
    pub fn follow<'a>(&self, blocks: impl IntoIterator<Item = &'a Block>) -> String {
        let mut told = String::new();
        for block in blocks {
            if block.is("text output") {
                assert_told(&told, &block.text);
            }
            if block.words.get(1).is_none_or(|word| word != "on") {
                continue;
            }
            let named = |at: &usize| block.words.contains(&format!("db{at}"));
            let path = block.words.last().filter(|word| word.starts_with('/'));
            for at in (1..=self.count).filter(named) {
                match path {
                    Some(path) => self.configure(at, path, &block.text),
                    None => told = self.run(at, &block.text),
                }
            }
        }
        told
    }
}

/// Merges settings into a TOML file: each replaces the old value and follows the header of its section.
fn with_settings(file: &str, settings: &str) -> String {
    let mut lines: Vec<String> = file.lines().map(str::to_string).collect();
    let mut section = String::new();
    for line in settings.lines().filter(|line| !line.is_empty()) {
        if line.starts_with('[') {
            section = line.to_string();
            if !lines.contains(&section) {
                lines.push(section.clone());
            }
            continue;
        }
        let begins = lines.iter().position(|own| *own == section);
        let begins = begins.expect("a section before its keys") + 1;
        let within = lines[begins..].iter().position(|own| own.starts_with('['));
        let ends = within.map_or(lines.len(), |length| begins + length);
        let key = |line: &str| line.split('=').next().map(|key| key.trim().to_string());
        match (begins..ends).find(|at| key(&lines[*at]) == key(line)) {
            Some(at) => lines[at] = line.to_string(),
            None => lines.insert(begins, line.to_string()),
        }
    }
    lines.iter().flat_map(|line| [line, "\n"]).collect()
}

impl Drop for Machines {
    fn drop(&mut self) {
        kill_and_reap(&mut self.running);
        let cleaned = script("clean", self.directory.path()).status();
        if !cleaned.is_ok_and(|status| status.success()) {
            eprintln!("could not clean up {}", self.directory.path().display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_take_the_place_of_others() {
        let file = "[a]\nx = 1\n\n[b]\nx = 1\n";
        let settings = "[b]\nx = 2\ny = 3\n\n[c]\nz = 4\n";
        let wanted = "[a]\nx = 1\n\n[b]\ny = 3\nx = 2\n[c]\nz = 4\n";
        assert_eq!(with_settings(file, settings), wanted);
    }
}
