//! `restore --merge`, and what its tests share.

mod backups;
mod directories;
mod influxdb;
mod model;
mod refusals;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use process_tests::node::find_files;
use process_tests::{Node, Sandbox, advice, tools};

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;
/// 2025-01-01T00:00:00Z.
const NEW_YEAR: i64 = 1_735_689_600_000_000_000;

/// A running node with the database `d`.
struct Home {
    sandbox: Sandbox,
    node: Node,
}

/// The exit status of a command, and all its output.
#[derive(Debug)]
struct Outcome {
    status: i32,
    output: String,
}

impl Outcome {
    #[track_caller]
    fn assert(&self, status: i32, texts: &[&str]) -> &Self {
        assert_eq!(self.status, status, "{}", self.output);
        for text in texts {
            assert!(self.output.contains(text), "no {text:?} in {}", self.output);
        }
        self
    }

    #[track_caller]
    fn assert_lacks(&self, text: &str) -> &Self {
        assert!(!self.output.contains(text), "{text:?} in {}", self.output);
        self
    }

    /// Returns true if a line consists of these words.
    fn has_line(&self, words: &str) -> bool {
        self.output
            .lines()
            .any(|line| line.split_whitespace().eq(words.split(' ')))
    }
}

impl Home {
    fn new() -> Self {
        Self::start_in(Sandbox::new())
    }

    /// The node gets the directories of the packages, in `node/`.
    fn start_in(mut sandbox: Sandbox) -> Self {
        for (key, name) in [
            ("data_dir", "files"),
            ("wal_dir", "wal"),
            ("meta_dir", "meta"),
        ] {
            let path = sandbox.path().join("node").join(name);
            sandbox.set("storage", key, &process_tests::node::quote_path(&path));
        }

        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        Self { sandbox, node }
    }

    fn write(&self, lines: &[String]) {
        self.node.client().write("d", &lines.join("\n"));
    }

    fn execute(&self, statements: &str) {
        let _results = self.node.client().query("d", statements);
    }

    /// Backs up to `backups`, and returns the backup's name.
    fn back_up(&self) -> String {
        let arguments = ["backup", "--to", "backups", "--url", self.node.url()];
        let output = tools::run(&mut self.sandbox.command(&arguments));
        output.split_once(':').unwrap().0.to_string()
    }

    /// Runs a command against the node. The arguments are separated by spaces.
    fn run(&self, arguments: &str) -> Outcome {
        run(
            &self.sandbox,
            &format!("{arguments} --url {}", self.node.url()),
        )
    }

    fn merge(&self, options: &str) -> Outcome {
        self.run(&format!("restore --merge {options}"))
    }

    /// Runs the merge that a message advises, with `--apply`.
    #[track_caller]
    fn follow(&self, message: &str) {
        let merge = advice::find(message, "hyperbytedb restore --merge");
        let url = if merge.contains("--url") {
            String::new()
        } else {
            format!(" --url {}", self.node.url())
        };
        advice::follow(&format!("`{merge}{url} --apply`"), merge);
    }

    /// The lines of an export.
    fn export(&self, options: &str) -> BTreeSet<String> {
        let export = self.run(&format!("export --lponly {options}"));
        export
            .assert(0, &[])
            .output
            .lines()
            .map(str::to_string)
            .collect()
    }

    #[track_caller]
    fn assert_has_exactly(&self, lines: &[&[String]]) {
        assert_eq!(self.export("--db d"), BTreeSet::from_iter(lines.concat()));
    }

    fn path(&self, relative: &str) -> PathBuf {
        self.sandbox.path().join(relative)
    }
}

fn run(sandbox: &Sandbox, arguments: &str) -> Outcome {
    let arguments: Vec<&str> = arguments.split(' ').collect();
    let output = sandbox.command(&arguments).output().unwrap();
    Outcome {
        status: output.status.code().unwrap(),
        output: String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    }
}

/// A point for each of the first hours of a day of 2025.
fn hourly(series: &str, day: i64, hours: i64) -> Vec<String> {
    (0..hours)
        .map(|hour| format!("{series} v={hour}.5 {}", NEW_YEAR + day * DAY + hour * HOUR))
        .collect()
}

/// The first data file of a measurement below a directory.
fn file_of(directory: &Path, measurement: &str) -> PathBuf {
    find_files(directory, ".parquet")
        .into_iter()
        .filter(|path| {
            path.to_str()
                .unwrap()
                .contains(&format!("/autogen/{measurement}/"))
        })
        .min()
        .unwrap()
}

fn corrupt(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    // The footer stays intact, and ends with its length and a magic number.
    let footer_bytes = u32::from_le_bytes(bytes[bytes.len() - 8..][..4].try_into().unwrap());
    let data_bytes = bytes.len() - 8 - footer_bytes as usize;
    bytes[4..data_bytes / 2].fill(0xff);
    fs::write(path, bytes).unwrap();
}
