//! Executes the instructions in the manual exactly as written.
//!
//! The first word after an opening code fence is the block's language, and only that word affects rendering. The
//! remaining words tell the tests how to use the block:
//!
//! | block | use |
//! |---|---|
//! | `sh run` | commands to run in order in an empty directory, while a new node runs on 127.0.0.1:8086 |
//! | `sh on db1 db2` | commands to run on these machines ([`crate::MachineGroup`]) |
//! | `toml on db1 /a/file` | settings for this file on these machines |
//! | `sh on clone db1`, `toml on clone db1` | steps of the guide's first pages, after `make run` and with the packages ([`crate::first_pages`]) |
//! | `sh run terminal` | the last word runs the commands on a terminal, where they print tables |
//! | `sh step verify`, `toml step new-prefix` | a step of a repair, which a script in `tests/manual/repairs/` takes by this name |
//! | `text example` | lines that such a script must print, whatever their numbers |
//! | `sh merge`, or any other word | a block that the test of its page selects by this word |
//! | `text output` | lines that the preceding commands must print, in this order; `…` matches anything |

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::{binary, environment, logs, privileges, tools};

/// The timeout for a page's commands, in seconds.
const TIMEOUT_SECS: &str = "300";
/// Waits until a node with the default configuration responds.
pub const WAIT_UNTIL_READY: &str =
    "until hyperbytedb health --ready >/dev/null 2>&1; do sleep 0.05; done";

/// A fenced code block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CodeBlock {
    /// The words after the opening fence.
    pub tags: Vec<String>,
    pub text: String,
}

impl CodeBlock {
    /// Returns true if the block's tags start with the given space-separated words.
    #[must_use]
    pub fn is_tagged(&self, words: &str) -> bool {
        let words: Vec<&str> = words.split(' ').collect();
        self.tags.len() >= words.len() && words.iter().zip(&self.tags).all(|(a, b)| a == b)
    }

    /// Returns true if this word is among the block's tags.
    #[must_use]
    pub fn has_tag(&self, word: &str) -> bool {
        self.tags.iter().any(|tag| tag == word)
    }

    /// The shell commands that run the block, on a terminal without colours if it is tagged so.
    #[must_use]
    pub fn commands(&self) -> String {
        if !self.has_tag("terminal") {
            return self.text.clone();
        }

        let quoted = self.text.replace('\'', r"'\''");
        format!(
            "SHELL=/bin/bash TERM=dumb script --quiet --return --command 'set -eu; {quoted}' /dev/null </dev/null\n"
        )
    }
}

/// The code blocks of a text, in order.
#[must_use]
pub fn parse_blocks(text: &str) -> Vec<CodeBlock> {
    let mut blocks = Vec::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let Some(words) = line.strip_prefix("```") else {
            continue;
        };
        let body = lines.by_ref().take_while(|line| !line.starts_with("```"));
        blocks.push(CodeBlock {
            tags: words.split_whitespace().map(str::to_string).collect(),
            text: body.flat_map(|line| [line, "\n"]).collect(),
        });
    }
    blocks
}

/// The code blocks of a page. `name` is the page's path relative to the repository root.
///
/// # Panics
/// When the page does not exist.
#[must_use]
pub fn page_blocks(name: &str) -> Vec<CodeBlock> {
    let path = crate::tests_path(&format!("../{name}"));
    let text = fs::read_to_string(&path);
    parse_blocks(&text.unwrap_or_else(|error| panic!("{}: {error}", path.display())))
}

/// Returns true if a line matches a pattern in which `…` stands for anything.
fn line_matches(line: &str, pattern: &str) -> bool {
    let mut parts = pattern.split('…').peekable();
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = line.trim_end().strip_prefix(first) else {
        return false;
    };
    while let Some(part) = parts.next() {
        if parts.peek().is_none() {
            return rest.ends_with(part);
        }
        let Some(offset) = rest.find(part) else {
            return false;
        };
        rest = &rest[offset + part.len()..];
    }
    rest.is_empty()
}

/// Checks that `output` contains the lines of `expected` in order. Other lines may come between them.
///
/// # Panics
/// When a line is missing.
pub fn assert_output_matches(output: &str, expected: &str) {
    let mut lines = output.lines();
    for line in expected.lines() {
        assert!(
            lines.any(|actual| line_matches(actual, line)),
            "the manual promises {line:?}, but the output was:\n{output}"
        );
    }
}

/// A shell that runs in an empty directory and its own network namespace, with selected programs added to the `PATH`.
#[derive(Debug)]
pub struct IsolatedShell {
    directory: TempDir,
    programs: TempDir,
}

impl IsolatedShell {
    /// Creates the shell, with the programs under test on its `PATH`.
    #[must_use]
    pub fn create() -> Self {
        privileges::require_namespaces();
        let shell = Self {
            directory: tempfile::tempdir().expect("a directory"),
            programs: tempfile::tempdir().expect("a directory"),
        };
        shell.add_program("hyperbytedb", &binary::hyperbytedb());
        shell.add_program("hyperbytedb-replicator", &binary::replicator());
        shell
    }

    /// Adds a program to the `PATH`.
    ///
    /// # Panics
    /// When a program of that name was already added.
    pub fn add_program(&self, name: &str, program: &Path) {
        let link = self.programs.path().join(name);
        std::os::unix::fs::symlink(program, link).expect("a link");
    }

    /// The working directory of commands.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    fn command(&self, script: &str) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let programs = self.programs.path().display();
        let mut command = environment::command("timeout");
        command.args(["--signal=KILL", TIMEOUT_SECS, "unshare"]);
        if !privileges::is_root() {
            command.args(["--user", "--map-root-user"]);
        }
        // Background processes are killed when the script ends.
        command
            .args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"])
            .args(["bash", "-euc"])
            .arg(format!("exec 2>&1; ip link set lo up; {script}"))
            .current_dir(self.path())
            .env("PATH", format!("{programs}:{path}:/usr/sbin:/sbin"))
            .env("HOME", self.programs.path())
            .env("XDG_CONFIG_HOME", self.programs.path().join("config"));
        // A reader of the manual may have set this variable.
        command.env("HYPERBYTEDB_URL", "http://127.0.0.1:8086");
        command
    }

    /// Runs shell commands and returns their output.
    #[must_use]
    pub fn run(&self, script: &str) -> String {
        tools::run(&mut self.command(script))
    }

    /// Like [`IsolatedShell::run`], but first starts a new node on 127.0.0.1:8086 that stores its data in the working
    /// directory.
    #[must_use]
    pub fn run_with_node(&self, script: &str) -> String {
        self.run(&format!(
            "hyperbytedb serve >node.log 2>&1 &\n{WAIT_UNTIL_READY}\n{script}"
        ))
    }

    /// Executes the blocks marked `sh run` and checks the output that the page promises.
    pub fn run_blocks(&self, blocks: &[CodeBlock], run: impl Fn(&Self, &str) -> String) {
        let tagged_text = |words| {
            let blocks = blocks.iter().filter(move |block| block.is_tagged(words));
            blocks.map(CodeBlock::commands).collect::<String>()
        };
        assert_output_matches(
            &run(self, &tagged_text("sh run")),
            &tagged_text("text output"),
        );
    }
}

impl Drop for IsolatedShell {
    fn drop(&mut self) {
        logs::print_all_on_failure(self.path());
    }
}

/// Creates a stand-in for the DuckDB CLI that supports `-c STATEMENT`. It is a script that uses the Python library.
#[must_use]
pub fn duckdb(directory: &Path) -> PathBuf {
    let python = tools::python("duckdb");
    let program = format!(
        "#!{}\nimport duckdb, sys\nprint(duckdb.sql(sys.argv[2]))\n",
        python.display()
    );
    let path = directory.join("duckdb");
    fs::write(&path, program).expect("the script");
    tools::run(environment::command("chmod").arg("+x").arg(&path));
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_blocks_extracts_tags_and_text() {
        let blocks = parse_blocks("a\n```sh run\nls\n\nps\n```\n```\nx\n```\n");
        assert_eq!(blocks[0].text, "ls\n\nps\n");
        assert!(
            blocks[0].is_tagged("sh")
                && blocks[0].is_tagged("sh run")
                && !blocks[0].is_tagged("sh on")
        );
        assert_eq!((blocks.len(), blocks[1].tags.len()), (2, 0));
    }

    #[test]
    fn expected_lines_must_match_in_order() {
        assert_output_matches("a\nb 1 c 2 d  \ne", "a\nb …c… d\n…");
        for (output, expected) in [("a\nb", "b\na"), ("a b", "a"), ("a b", "…a"), ("b", "a…")] {
            let result = std::panic::catch_unwind(|| assert_output_matches(output, expected));
            assert!(result.is_err(), "{output:?} {expected:?}");
        }
    }
}
