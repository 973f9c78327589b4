//! `hyperbytedb repair` on a single node without S3.

mod accept_loss;
mod corrections;
mod model;
mod older_backups;
mod refusals;

use std::fs;
use std::path::{Path, PathBuf};

use process_tests::node::find_files;
use process_tests::{Node, Sandbox, advice};
use test_support::random::SeededRng;

/// A running node with the database `d`, which compacts only on request.
struct Home {
    node: Node,
    sandbox: Sandbox,
}

impl Home {
    fn new(lines: &str) -> Self {
        Self::in_sandbox(Sandbox::new(), lines)
    }

    /// The node has these points in data files, and no longer in its WAL.
    fn in_sandbox(sandbox: Sandbox, lines: &str) -> Self {
        let sandbox = sandbox.with("compaction", "enabled", "false");
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        node.client().write("d", lines);
        Self { node, sandbox }.restart()
    }

    fn restart(self) -> Self {
        self.node.stop();
        Self {
            node: self.sandbox.start(),
            sandbox: self.sandbox,
        }
    }

    /// Runs a command against the node, and returns its exit status and all its output.
    fn run(&self, arguments: &[&str]) -> (i32, String) {
        let output = self
            .sandbox
            .command(arguments)
            .args(["--url", self.node.url()])
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap(), text)
    }

    #[track_caller]
    fn expect(&self, arguments: &[&str], status: i32, texts: &[&str]) -> String {
        let (found_status, output) = self.run(arguments);
        assert_eq!(found_status, status, "{output}");
        for text in texts {
            assert!(output.contains(text), "{text}: {output}");
        }
        output
    }

    /// A shell would split this name, and expand a part of it.
    fn place(&self) -> String {
        format!("{}/it's $my backups", self.sandbox.path().display())
    }

    fn back_up(&self) {
        self.expect(&["backup", "--to", &self.place()], 0, &[]);
    }

    fn correct(&self, statement: &str, file: &str) {
        self.expect(
            &["correct", "--db", "d", statement, "--apply", file],
            0,
            &[],
        );
    }

    /// Rebuilds the catalog, as the output of a repair advises.
    fn rebuild(self, output: &str) -> Self {
        self.node.stop();
        advice::follow(output, "hyperbytedb recover --from files");
        Self {
            node: self.sandbox.start(),
            sandbox: self.sandbox,
        }
    }

    fn change(&self, statement: &str) {
        let _checked_by_its_effect = self.node.client().query("d", statement);
    }

    fn file(&self, measurement: &str) -> PathBuf {
        files_of(&self.sandbox.data_dir(), measurement)
            .pop()
            .unwrap()
    }

    /// Leaves one file of a measurement, and returns it.
    fn compact(&self, measurement: &str) -> PathBuf {
        self.expect(&["compact", "--wait"], 0, &[]);
        assert_eq!(files_of(&self.sandbox.data_dir(), measurement).len(), 1);
        self.file(measurement)
    }

    #[track_caller]
    fn assert_is_healthy_with(&self, lines: &[&str]) {
        let health = self.node.client().get("/health");
        assert_eq!(health.status, 200, "{}", health.text());

        let export = self.expect(&["export", "--db", "d", "--lponly"], 0, &[]);
        assert_eq!(export.lines().collect::<Vec<_>>(), lines);
    }
}

/// The data files below a directory whose stored name is `measurement`, the oldest of each day first.
fn files_of(directory: &Path, measurement: &str) -> Vec<PathBuf> {
    let mut files = find_files(directory, ".parquet");
    files.retain(|path| path.iter().any(|part| part == measurement));
    files.sort();
    files
}

fn corrupt(path: &Path) {
    let mut content = fs::read(path).unwrap();
    content[20] ^= 1;
    fs::write(path, content).unwrap();
}

#[test]
fn errors_name_the_command_that_puts_a_corrupt_and_a_missing_file_back() {
    let home = Home::new("a v=1 1\nb v=2 1\nc v=3 1");
    home.back_up();
    corrupt(&home.file("a"));
    fs::remove_file(home.file("b")).unwrap();
    let home = home.restart();
    let client = home.node.client();
    client.write("d", "a v=4 2");

    for message in [
        client.query_error("d", "SELECT v FROM a"),
        client.query_error("d", "SELECT v FROM b"),
        client.get("/health").text(),
        home.sandbox.run_with_config(&["inspect", "verify"]).1,
    ] {
        let command = advice::find(&message, "hyperbytedb repair");
        assert!(command.ends_with("node.toml"), "{command}");
    }
    home.expect(
        &["repair", "--from", &home.place()],
        0,
        &[
            "verified 3 files",
            "2 corrupt or missing",
            "put back: d/autogen/a/",
            "put back: d/autogen/b/",
        ],
    );

    home.assert_is_healthy_with(&["a v=1 1", "a v=4 2", "b v=2 1", "c v=3 1"]);
    home.expect(&["repair"], 0, &["0 corrupt or missing"]);
}

#[test]
fn file_is_put_back_from_another_backup_if_the_newest_copy_is_corrupt() {
    let home = Home::new("m v=1 1");
    home.back_up();
    let place = home.place();
    home.node.stop();
    // The backups of a restored node have a folder of their own.
    let (is_restored, output) = home
        .sandbox
        .run_with_config(&["restore", "--from", &place, "--force"]);
    assert!(is_restored, "{output}");
    let home = Home {
        node: home.sandbox.start(),
        sandbox: home.sandbox,
    };
    let older_copies = files_of(place.as_ref(), "m");
    home.back_up();
    let mut copies = files_of(place.as_ref(), "m");
    copies.retain(|copy| !older_copies.contains(copy));
    corrupt(&copies[0]);
    corrupt(&home.file("m"));

    home.expect(&["repair", "--from", &place], 0, &["put back: "]);

    home.assert_is_healthy_with(&["m v=1 1"]);
}

#[test]
fn large_file_is_put_back_although_the_node_limits_bodies_and_requests() {
    let mut rng = SeededRng::new(1);
    let lines: String = (0..2_500)
        .map(|time| {
            let text: String = (0..64)
                .map(|_| format!("{:016x}", rng.next_u64()))
                .collect();
            format!("m v=\"{text}\" {time}\n")
        })
        .collect();
    let mut home = Home::new(&lines);
    home.back_up();
    home.sandbox.set("server", "max_body_size_bytes", "300000");
    home.sandbox.set("rate_limit", "enabled", "true");
    home.sandbox
        .set("rate_limit", "max_requests_per_second", "8");
    let home = home.restart();
    let intact = fs::read(home.file("m")).unwrap();
    corrupt(&home.file("m"));

    home.expect(
        &["repair"],
        3,
        &["`hyperbytedb export` may still save parts"],
    );
    home.expect(&["repair", "--from", &home.place()], 0, &["put back: "]);

    assert!(fs::read(home.file("m")).unwrap() == intact);
}

#[test]
fn file_without_a_copy_is_described_under_its_present_name_and_stays() {
    let home = Home::new("old v=1 1000000000\nold v=2 2000000000");
    home.change("ALTER MEASUREMENT old RENAME TO new");
    corrupt(&home.file("old"));

    let output = home.expect(
        &["repair"],
        3,
        &[
            "2 rows from 1970-01-01T00:00:01Z to 1970-01-01T00:00:02Z of d.autogen.new",
            "--from was not given",
            "`backup --keep`",
            "--accept-loss",
        ],
    );

    for note in ["older file", "1 MiB", "WAL", "Orphans"] {
        assert!(!output.contains(note), "{note}: {output}");
    }
    let error = home.node.client().query_error("d", "SELECT v FROM new");
    assert!(error.contains("is corrupt"), "{error}");
}

#[test]
fn description_of_a_compacted_file_names_the_backup_and_the_wal_that_have_some_points() {
    let home = Home::new("m v=1 1");
    home.back_up();
    home.node.client().write("d", "m v=2 2");
    corrupt(&home.compact("m"));

    let notes = [
        "The WAL may have some",
        "has older files of those times",
        "deleted or corrected since",
    ];
    let output = home.expect(&["repair", "--from", &home.place()], 3, &notes);

    assert!(!output.contains("--from was not given"), "{output}");
}

#[test]
fn description_of_a_correction_names_the_older_file_and_the_orphans_of_its_table() {
    let home = Home::new("m v=1 1\nm v=1 9");
    fs::copy(
        home.file("m"),
        home.file("m").with_file_name("000000000000.parquet"),
    )
    .unwrap();
    home.node.client().write("d", "m v=2 9");
    let home = home.restart();
    corrupt(&home.file("m"));

    home.expect(
        &["repair"],
        3,
        &["overwritten may reappear", "Orphans may have some"],
    );
}

#[test]
fn files_behind_a_link_to_an_absent_disk_are_not_given_up() {
    let home = Home::new("m v=1 1\nn v=2 1");
    let folder = home.sandbox.data_dir().join("d/autogen/m");
    let [disk, away] = ["disk", "away"].map(|name| home.sandbox.path().join(name));
    fs::rename(&folder, &away).unwrap();
    std::os::unix::fs::symlink(&disk, &folder).unwrap();

    home.expect(&["repair", "--accept-loss"], 1, &["Mount its disk"]);

    fs::rename(&away, &disk).unwrap();
    home.expect(&["repair"], 0, &["0 corrupt or missing"]);
    home.assert_is_healthy_with(&["m v=1 1", "n v=2 1"]);
}

#[test]
fn backup_that_has_only_files_of_the_node_revives_no_deleted_point() {
    let home = Home::new("m,h=secret v=1 1\nm,h=a v=2 3");
    home.back_up();
    home.node.client().write("d", "m,h=a v=3 0\nm,h=a v=4 2");
    let home = home.restart();
    home.change("DELETE FROM m WHERE h = 'secret'");
    corrupt(&home.file("m"));

    let output = home.expect(
        &["repair", "--from", &home.place(), "--accept-loss"],
        0,
        &["given up: "],
    );

    assert!(!output.contains("merge"), "{output}");
    home.assert_is_healthy_with(&["m,h=a v=2 3"]);
}

#[test]
fn copy_that_a_backup_lists_but_lacks_is_named() {
    let home = Home::new("m v=1 1");
    home.back_up();
    fs::remove_dir_all(Path::new(&home.place()).join("files")).unwrap();
    corrupt(&home.file("m"));

    home.expect(
        &["repair", "--from", &home.place()],
        3,
        &["lists d/autogen/m/", "mounted"],
    );
}
