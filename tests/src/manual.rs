//! Executes the instructions in the manual exactly as written.
//!
//! The first word after an opening fence is the language of the block, and the only word that is rendered. The others
//! tell the tests how to use the block:
//!
//! | block | use |
//! |---|---|
//! | `sh run` | commands to run in order in an empty directory, next to a new node on 127.0.0.1:8086 |
//! | `sh on db1 db2` | commands to run on these machines ([`crate::Machines`]) |
//! | `toml on db1 /a/file` | settings for this file on these machines |
//! | `text output` | lines that the preceding commands must print, in this order; `…` matches anything |

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::{binary, tools};

/// The time limit of a page's commands in seconds.
const LIMIT: &str = "300";
/// Waits until a node with the default configuration responds.
pub const READY: &str = "until hyperbytedb health --ready >/dev/null 2>&1; do sleep 0.05; done";

/// A fenced code block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// The words after the opening fence.
    pub words: Vec<String>,
    pub text: String,
}

impl Block {
    /// Returns true if the words start with the given ones.
    #[must_use]
    pub fn is(&self, words: &str) -> bool {
        let words: Vec<&str> = words.split(' ').collect();
        self.words.len() >= words.len() && words.iter().zip(&self.words).all(|(a, b)| a == b)
    }
}

/// The code blocks of a text, in order.
#[must_use]
pub fn blocks_of(text: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let Some(words) = line.strip_prefix("```") else {
            continue;
        };
        let inside = lines.by_ref().take_while(|line| !line.starts_with("```"));
        blocks.push(Block {
            words: words.split_whitespace().map(str::to_string).collect(),
            text: inside.flat_map(|line| [line, "\n"]).collect(),
        });
    }
    blocks
}

/// The code blocks of a page, by its path in the repository.
///
/// # Panics
/// When the page does not exist.
#[must_use]
pub fn page(name: &str) -> Vec<Block> {
    let place = crate::beside(&format!("../{name}"));
    let text = fs::read_to_string(&place);
    blocks_of(&text.unwrap_or_else(|error| panic!("{}: {error}", place.display())))
}

/// Returns true if a line matches a pattern in which `…` stands for anything.
fn is_line(told: &str, wanted: &str) -> bool {
    let mut parts = wanted.split('…').peekable();
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = told.trim_end().strip_prefix(first) else {
        return false;
    };
    while let Some(part) = parts.next() {
        if parts.peek().is_none() {
            return rest.ends_with(part);
        }
        let Some(at) = rest.find(part) else {
            return false;
        };
        rest = &rest[at + part.len()..];
    }
    rest.is_empty()
}

/// Checks that `told` contains these lines in this order, with any others in between.
///
/// # Panics
/// When a line is missing.
pub fn assert_told(told: &str, wanted: &str) {
    let mut lines = told.lines();
    for line in wanted.lines() {
        assert!(
            lines.any(|told| is_line(told, line)),
            "the manual promises {line:?}, but the output was:\n{told}"
        );
    }
}

/// An empty directory and network, with selected programs on the `PATH`.
#[derive(Debug)]
pub struct Bare {
    directory: TempDir,
    programs: TempDir,
}

impl Bare {
    /// Returns `None`, and reports that `test` is skipped, if this machine does not support it.
    ///
    /// # Panics
    /// When the directory cannot be created.
    #[must_use]
    pub fn new(test: &str) -> Option<Self> {
        let bare = Self {
            directory: tempfile::tempdir().expect("a directory"),
            programs: tempfile::tempdir().expect("a directory"),
        };
        if let Err(reason) = tools::program("ip", "iproute2") {
            tools::cannot_run(test, &reason);
            return None;
        }
        let alone = bare.command("true").output();
        if !alone.is_ok_and(|ended| ended.status.success()) {
            tools::skip(test, "namespaces cannot be created on this machine");
            return None;
        }
        bare.add("hyperbytedb", &binary::hyperbytedb());
        bare.add("hyperbytedb-replicator", &binary::replicator());
        Some(bare)
    }

    /// Adds a program to the `PATH`.
    ///
    /// # Panics
    /// When there already is one of that name.
    pub fn add(&self, name: &str, program: &Path) {
        let place = self.programs.path().join(name);
        std::os::unix::fs::symlink(program, place).expect("a link");
    }

    /// The working directory of commands.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    fn command(&self, script: &str) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let programs = self.programs.path().display();
        let mut command = Command::new("timeout");
        command.args(["--signal=KILL", LIMIT, "unshare"]);
        if !tools::is_root() {
            command.args(["--user", "--map-root-user"]);
        }
        // Processes that the commands leave running end with them.
        command
            .args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"])
            .args(["bash", "-euc"])
            .arg(format!("exec 2>&1; ip link set lo up; {script}"))
            .current_dir(self.path())
            .env("PATH", format!("{programs}:{path}:/usr/sbin:/sbin"))
            .env("no_proxy", "*");
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("HYPERBYTEDB_") || text.starts_with("INFLUXDB_") {
                command.env_remove(name);
            }
        }
        // As a reader may have set it.
        command.env("HYPERBYTEDB_URL", "http://127.0.0.1:8086");
        command
    }

    /// Runs shell commands and returns their output.
    #[must_use]
    pub fn run(&self, script: &str) -> String {
        tools::run(&mut self.command(script))
    }

    /// Like [`Bare::run`], next to a new node on 127.0.0.1:8086 with its data in this directory.
    #[must_use]
    pub fn run_beside_node(&self, script: &str) -> String {
        self.run(&format!(
            "hyperbytedb serve >node.log 2>&1 &\n{READY}\n{script}"
        ))
    }

    /// Executes the blocks marked `sh run` and checks the output that the page promises.
    pub fn follow(&self, blocks: &[Block], run: impl Fn(&Self, &str) -> String) {
        let texts = |words| {
            let blocks = blocks.iter().filter(move |block| block.is(words));
            blocks.map(|block| block.text.as_str()).collect::<String>()
        };
        assert_told(&run(self, &texts("sh run")), &texts("text output"));
    }
}

/// A DuckDB command line that supports `-c STATEMENT`, based on the Python library.
///
/// # Errors
/// When the library is not available.
pub fn duckdb(place: &Path) -> Result<PathBuf, String> {
    let python = tools::python(tools::DUCKDB_ENVIRONMENTS[1])?;
    let program = format!(
        "#!{}\nimport duckdb, sys\nprint(duckdb.sql(sys.argv[2]))\n",
        python.display()
    );
    let to = place.join("duckdb");
    fs::write(&to, program).map_err(|error| error.to_string())?;
    tools::run(Command::new("chmod").arg("+x").arg(&to));
    Ok(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_have_words_and_lines() {
        let blocks = blocks_of("a\n```sh run\nls\n\nps\n```\n```\nx\n```\n");
        assert_eq!(blocks[0].text, "ls\n\nps\n");
        assert!(blocks[0].is("sh") && blocks[0].is("sh run") && !blocks[0].is("sh on"));
        assert_eq!((blocks.len(), blocks[1].words.len()), (2, 0));
    }

    #[test]
    fn promised_lines_come_in_order() {
        assert_told("a\nb 1 c 2 d  \ne", "a\nb …c… d\n…");
        for (told, wanted) in [("a\nb", "b\na"), ("a b", "a"), ("a b", "…a"), ("b", "a…")] {
            let compared = std::panic::catch_unwind(|| assert_told(told, wanted));
            assert!(compared.is_err(), "{told:?} {wanted:?}");
        }
    }
}
