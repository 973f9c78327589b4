//! Machines booted by systemd on a private network, created by `scripts/machines`.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::manual::{CodeBlock, assert_output_matches};
use crate::node::kill_and_reap;
use crate::{environment, privileges, tools, wait};

/// Several machines, named db1, db2 and so on, as in the manual. They are stopped on drop.
#[derive(Debug)]
pub struct MachineGroup {
    directory: TempDir,
    count: usize,
    process: Child,
}

fn machines_script(action: &str, directory: &Path) -> Command {
    let mut command = environment::command(crate::tests_path("../scripts/machines"));
    command.arg(action).arg(directory);
    command
}

/// Returns the process with which the machines end, once they are up.
fn boot_machines(directory: &Path, root: &Path, count: usize) -> Child {
    let mut process = machines_script("boot", directory)
        .arg(root)
        .arg(count.to_string())
        .stdin(Stdio::null())
        .spawn()
        .expect("scripts/machines");

    let booted = wait::within(wait::DEADLINE, || {
        let exited = process.try_wait().expect("its state").is_some();
        (exited || directory.join("booted").exists()).then_some(!exited)
    });
    if booted != Some(true) {
        kill_and_reap(&mut process);
        panic!("the machines did not boot");
    }
    process
}

/// A small Debian installation with systemd and a non-interactive apt, for [`MachineGroup::boot`].
#[must_use]
pub fn debian_root() -> TempDir {
    privileges::require_root();
    let root = tempfile::tempdir().expect("a directory");
    let mut script = environment::build_command(crate::tests_path("../scripts/docker"));
    tools::run(script.arg("root").arg(root.path()));
    let prepare = "rm etc/apt/sources.list
        echo 'APT::Get::Assume-Yes \"true\";' >etc/apt/apt.conf.d/test";
    let mut shell = environment::command("sh");
    tools::run(shell.args(["-ec", prepare]).current_dir(root.path()));
    root
}

impl MachineGroup {
    /// Boots machines from the Debian installation in `root`, which is not modified.
    ///
    /// # Panics
    /// When the machines do not start.
    #[must_use]
    pub fn boot(root: &Path, count: usize) -> Self {
        privileges::require_root();
        let directory = tempfile::tempdir().expect("a directory");
        let process = boot_machines(directory.path(), root, count);
        Self {
            directory,
            count,
            process,
        }
    }

    /// Kills all processes of the machines at once, and boots the machines again with their files. `root` is that of
    /// [`MachineGroup::boot`].
    ///
    /// # Panics
    /// When the machines do not start.
    pub fn kill_and_reboot(&mut self, root: &Path) {
        let directory = self.directory.path();
        kill_and_reap(&mut self.process);
        tools::run(&mut machines_script("clean", directory));

        std::fs::remove_file(directory.join("booted")).expect("the sign of the last boot");
        self.process = boot_machines(directory, root, self.count);
    }

    /// Runs shell commands on a machine (numbered from 1) and returns their output.
    #[must_use]
    pub fn run(&self, machine: usize, commands: &str) -> String {
        let commands = format!("exec 2>&1; cd; {commands}");
        let mut command = machines_script("on", self.directory.path());
        tools::run(command.arg(machine.to_string()).arg(commands))
    }

    /// Runs shell commands in the machines' network, using the host's programs.
    #[must_use]
    pub fn run_on_host(&self, commands: &str) -> String {
        let mut command = machines_script("beside", self.directory.path());
        tools::run(command.arg(format!("exec 2>&1; {commands}")))
    }

    /// Merges settings from the manual into a file on `machine`. The manual shows the first machine's node id and
    /// address, so these are replaced with the values for `machine`.
    fn configure(&self, machine: usize, path: &str, settings: &str) {
        let adapted = settings
            .replace("choose-a-long-random-text", "what-all-machines-share")
            .replace("node_id = 1\n", &format!("node_id = {machine}\n"))
            .replace(
                "cluster_addr = \"10.0.0.1:",
                &format!("cluster_addr = \"10.0.0.{machine}:"),
            );
        let file = self.run(machine, &format!("cat {path}"));
        let text = merge_settings(&file, &adapted);
        let command = format!("cat >{path} <<'END OF THE FILE'\n{text}END OF THE FILE");
        let _output = self.run(machine, &command);
    }

    /// Executes each block tagged `on` on the machines that its tags name. Checks each `text output` block against the
    /// output of the preceding commands. Returns the last output.
    pub fn run_blocks<'a>(&self, blocks: impl IntoIterator<Item = &'a CodeBlock>) -> String {
        let mut output = String::new();
        for block in blocks {
            if block.is_tagged("text output") {
                assert_output_matches(&output, &block.text);
            }
            if block.tags.get(1).is_none_or(|word| word != "on") {
                continue;
            }
            let is_named = |machine: &usize| block.tags.contains(&format!("db{machine}"));
            let path = block.tags.last().filter(|word| word.starts_with('/'));
            for machine in (1..=self.count).filter(is_named) {
                match path {
                    Some(path) => self.configure(machine, path, &block.text),
                    None => output = self.run(machine, &block.text),
                }
            }
        }
        output
    }
}

/// Merges settings into a TOML file. An existing key is replaced, and a new one is inserted after its section header.
pub(crate) fn merge_settings(file: &str, settings: &str) -> String {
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
        let section_start = lines.iter().position(|existing| *existing == section);
        let section_start = section_start.expect("a section before its keys") + 1;
        let section_length = lines[section_start..]
            .iter()
            .position(|existing| existing.starts_with('['));
        let section_end = section_length.map_or(lines.len(), |length| section_start + length);
        let key = |line: &str| line.split('=').next().map(|key| key.trim().to_string());
        match (section_start..section_end).find(|index| key(&lines[*index]) == key(line)) {
            Some(index) => lines[index] = line.to_string(),
            None => lines.insert(section_start, line.to_string()),
        }
    }
    lines.iter().flat_map(|line| [line, "\n"]).collect()
}

impl Drop for MachineGroup {
    fn drop(&mut self) {
        kill_and_reap(&mut self.process);
        let result = machines_script("clean", self.directory.path()).status();
        if !result.is_ok_and(|status| status.success()) {
            eprintln!("could not clean up {}", self.directory.path().display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_settings_replaces_and_adds_keys() {
        let file = "[a]\nx = 1\n\n[b]\nx = 1\n";
        let settings = "[b]\nx = 2\ny = 3\n\n[c]\nz = 4\n";
        let expected = "[a]\nx = 1\n\n[b]\ny = 3\nx = 2\n[c]\nz = 4\n";
        assert_eq!(merge_settings(file, settings), expected);
    }
}
