//! Merges from a node's old directories.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use process_tests::node::find_files;
use process_tests::{Sandbox, environment, tools};

use super::{Home, corrupt, file_of, hourly, run};

/// The directories of a node whose power was cut.
struct Card(Sandbox);

impl Card {
    fn of(home: Home) -> Self {
        home.node.kill();
        Self(home.sandbox)
    }

    /// A node that has renamed `wether`, and dropped one of its series. Only its WAL has the measurement `latest`.
    fn with_history() -> Self {
        let home = Home::new();
        let series = ["other", "wether,room=hall", "wether,room=gone"];
        home.write(&series.map(|series| hourly(series, 0, 24)).concat());
        let Home { sandbox, node } = home;
        node.stop();

        let home = Home::start_in(sandbox);
        home.execute("DROP SERIES FROM wether WHERE room = 'gone'; ALTER MEASUREMENT wether RENAME TO weather");
        // The delete has asked for a flush, which must not take the next points along.
        home.node.client().flush();
        home.write(&hourly("latest", 0, 2));
        Self::of(home)
    }

    fn path(&self, relative: &str) -> PathBuf {
        self.0.path().join("node").join(relative)
    }

    fn file_of(&self, measurement: &str) -> PathBuf {
        file_of(&self.path("files"), measurement)
    }

    fn option(&self, flag: &str, relative: &str) -> String {
        format!("--{flag} {}", self.path(relative).display())
    }

    fn contents(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        find_files(&self.path(""), "")
            .into_iter()
            .map(|path| (path.clone(), fs::read(path).unwrap()))
            .collect()
    }

    fn change_mode(&self, mode: &str) {
        tools::run(
            environment::command("chmod")
                .args(["-R", mode])
                .arg(self.path("")),
        );
    }
}

fn add_suffix(path: &Path, suffix: &str) -> String {
    let renamed = format!("{}{suffix}", path.display());
    fs::rename(path, &renamed).unwrap();
    renamed
}

#[test]
fn merge_from_a_read_only_card_obeys_its_catalog_reads_its_wal_and_leaves_it_unchanged() {
    let card = Card::with_history();
    let rotten = card.file_of("other");
    corrupt(&rotten);
    let contents = card.contents();
    card.change_mode("a-w");
    let home = Home::new();

    let merge = home.merge(&format!("{} --apply", card.option("from", "")));

    card.change_mode("u+w");
    merge
        .assert(
            3,
            &[
                "found 2 data files",
                "a WAL in",
                "a catalog in",
                rotten.to_str().unwrap(),
            ],
        )
        .assert_lacks("no intact catalog");
    home.assert_has_exactly(&[&hourly("weather,room=hall", 0, 24), &hourly("latest", 0, 2)]);
    assert!(card.contents() == contents, "the source has changed");
}

#[test]
fn data_directory_and_wal_are_read_alone_or_together_and_only_the_catalog_knows_deletes_and_renames()
 {
    let card = Card::with_history();
    let home = Home::new();
    let [files, wal] = ["files", "wal"].map(|name| card.option("from", name));
    let wal_dir = card.option("wal-dir", "wal");
    let meta_dir = card.option("meta-dir", "meta");

    home.merge(&files).assert(
        3,
        &[
            "no WAL, no catalog",
            "deleted points may appear",
            "wether,room=gone",
            "72 values",
        ],
    );
    home.merge(&wal)
        .assert(3, &["found 0 data files", "latest", "2 values"]);
    home.merge(&format!("{files} {wal_dir}"))
        .assert(3, &["74 values"]);
    home.merge(&format!("{files} {wal_dir} {meta_dir}"))
        .assert(3, &["weather,room=hall", "50 values"]);
    home.merge(&format!("{files} --db e"))
        .assert(1, &["no database \"e\"", "\"d\""]);
    home.merge(&format!("{files} --measurement nope"))
        .assert(1, &["no measurement \"nope\""]);
    home.merge(&card.option("from", "meta")).assert(1, &[]);
}

#[test]
fn corrupt_catalog_is_rebuilt_in_the_copy_with_a_warning() {
    let card = Card::with_history();
    fs::write(card.path("meta/CURRENT"), "garbage").unwrap();
    let contents = card.contents();
    let home = Home::new();

    home.merge(&format!(
        "{} --measurement other --apply",
        card.option("from", "")
    ))
    .assert(
        0,
        &["no intact catalog", "damage to a file may go undetected"],
    );

    home.assert_has_exactly(&[&hourly("other", 0, 24)]);
    assert!(card.contents() == contents, "the source has changed");
}

#[test]
fn corrupt_wal_is_named_and_the_rest_is_merged() {
    let card = Card::with_history();
    let log = find_files(&card.path("wal"), ".log")
        .into_iter()
        .max()
        .unwrap();
    let mut bytes = fs::read(&log).unwrap();
    bytes[12] ^= 0xff;
    fs::write(log, bytes).unwrap();
    let home = Home::new();

    home.merge(&format!(
        "{} --measurement other --apply",
        card.option("from", "")
    ))
    .assert(3, &["the WAL is corrupt"]);

    home.assert_has_exactly(&[&hourly("other", 0, 24)]);
}

#[test]
fn missing_evicted_and_undecodable_files_are_named_with_or_without_a_catalog() {
    let old = Home::new();
    let names = ["kept", "gone", "evicted", "rotten", "cut", "given_up"];
    old.write(&names.map(|name| hourly(name, 0, 24)).concat());
    let Home { sandbox, node } = old;
    node.stop();
    let card = Card(sandbox);
    fs::remove_file(card.file_of("gone")).unwrap();
    fs::write(add_suffix(&card.file_of("evicted"), ".away"), "").unwrap();
    corrupt(&card.file_of("rotten"));
    fs::write(card.file_of("cut"), "PAR1").unwrap();
    add_suffix(&card.file_of("given_up"), ".damaged");
    let home = Home::new();

    let named = ["/evicted/", "only in S3", "/rotten/", "/cut/", "/given_up/"];
    home.merge(&card.option("from", ""))
        .assert(3, &named)
        .assert(3, &["/gone/", "it is missing", "24 values would return"]);
    home.merge(&format!("{} --apply", card.option("from", "files")))
        .assert(3, &named)
        .assert(3, &["it cannot be decoded"]);

    home.assert_has_exactly(&[&hourly("kept", 0, 24)]);
}

/// Moves the file of a new measurement of another node into a data directory, and returns its path there.
fn plant_file(data_dir: &Path, lines: &[String], suffix: &str) -> String {
    let other = Home::new();
    other.write(lines);
    other.node.client().flush();

    let measurement = lines[0].split_once(' ').unwrap().0;
    let file = file_of(&other.path("node/files"), measurement);
    let target = data_dir.join(file.strip_prefix(other.path("node/files")).unwrap());
    fs::create_dir_all(target.parent().unwrap()).unwrap();
    fs::copy(file, &target).unwrap();
    add_suffix(&target, suffix)
}

#[test]
fn files_that_the_old_catalog_hides_are_named_with_the_commands_that_read_them() {
    let old = Home::new();
    let listed = hourly("listed", 0, 1);
    old.write(&listed);
    let card = Card::of(old);
    let [unlisted, kept, untrusted] =
        ["unlisted", "kept", "untrusted"].map(|name| hourly(name, 0, 1));
    let paths = [
        (&unlisted, ""),
        (&kept, ".kept"),
        (&untrusted, ".untrusted"),
    ]
    .map(|(lines, suffix)| plant_file(&card.path("files"), lines, suffix));
    let duplicate = format!("{}.copy.orphan", paths[0]);
    fs::copy(&paths[0], &duplicate).unwrap();
    let home = Home::new();

    let merge = home.merge(&format!("{} --db d --apply", card.option("from", "")));

    merge
        .assert(3, &paths.each_ref().map(String::as_str))
        .assert(3, &["could not read 3 files"])
        .assert_lacks(&duplicate);
    home.assert_has_exactly(&[&listed]);

    let (for_unlisted, for_set_aside) = merge.output.split_once("that were set aside").unwrap();
    home.follow(for_set_aside);
    home.assert_has_exactly(&[&listed, &kept, &untrusted]);
    for path in &paths[1..] {
        fs::remove_file(path).unwrap();
    }
    home.follow(for_unlisted);
    home.assert_has_exactly(&[&listed, &kept, &untrusted, &unlisted]);
}

#[test]
fn set_aside_reads_only_those_files_of_a_running_node_even_if_their_columns_conflict() {
    let home = Home::new();
    home.write(&hourly("deleted", 0, 1));
    home.node.client().flush();
    let number = ["m v=1.5 1".to_string()];
    let text = ["m v=\"fog\" 2".to_string()];
    plant_file(&home.path("node/files"), &number, ".kept");
    plant_file(&home.path("node/files"), &text, ".untrusted");

    home.merge("--from node/files --set-aside --db d --as found --apply")
        .assert(0, &["found 2 data files", "no WAL, no catalog"]);

    assert_eq!(
        home.export("--db found"),
        [number, text].concat().into_iter().collect()
    );
}

#[test]
fn commands_that_a_forced_restore_prints_bring_back_the_kept_files_and_the_wal() {
    let home = Home::new();
    let [saved, flushed, logged, orphaned] =
        ["saved", "flushed", "logged", "orphaned"].map(|name| hourly(name, 0, 2));
    home.write(&saved);
    home.back_up();
    home.write(&flushed);
    home.node.client().flush();
    home.write(&logged);
    let card = Card::of(home);
    plant_file(&card.path("files"), &orphaned, ".kept");

    let config = card.0.write_config();
    let restore = run(
        &card.0,
        &format!(
            "restore --from backups --force --config {}",
            config.display()
        ),
    );
    restore
        .assert(0, &["--wal-dir", "--set-aside", "Values that differ"])
        .assert_lacks("--meta-dir");

    let home = Home::start_in(card.0);
    let commands = &restore.output;
    let (_, second_command) = commands.split_once("` and ").unwrap();
    home.follow(second_command);
    home.assert_has_exactly(&[&saved, &orphaned]);
    for path in find_files(&home.path("node/files/.replaced-1"), ".kept") {
        fs::remove_file(path).unwrap();
    }
    home.follow(commands);
    home.assert_has_exactly(&[&saved, &orphaned, &flushed, &logged]);
}

#[test]
fn forbidden_file_or_directory_of_the_source_is_an_error_and_no_damage() {
    let card = Card::with_history();
    let home = Home::new();

    for path in [
        card.file_of("other"),
        card.path("files/d/autogen"),
        card.path("wal/CURRENT"),
        card.path("meta"),
    ] {
        let before = fs::metadata(&path).unwrap().permissions();
        fs::set_permissions(&path, Permissions::from_mode(0o000)).unwrap();
        let merge = home.merge(&format!("{} --apply", card.option("from", "")));
        fs::set_permissions(&path, before).unwrap();

        merge
            .assert(1, &["Permission denied"])
            .assert_lacks("skipped");
    }
    home.assert_has_exactly(&[]);
}

#[test]
fn swapped_stores_are_refused_and_a_wal_without_its_log_counts_as_corrupt() {
    let card = Card::with_history();
    let home = Home::new();
    let swapped = [("from", "files"), ("wal-dir", "meta"), ("meta-dir", "wal")]
        .map(|(flag, name)| card.option(flag, name));

    home.merge(&swapped.join(" "))
        .assert(1, &["has a WAL and not a catalog"]);

    for log in find_files(&card.path("wal"), ".log") {
        fs::remove_file(log).unwrap();
    }
    home.merge(&format!("{} --apply", card.option("from", "")))
        .assert(3, &["the WAL is corrupt"]);
}

#[test]
fn folder_that_an_earlier_repair_has_kept_is_named_with_the_merge_that_reads_it() {
    let card = Card::with_history();
    let file = card.file_of("other");
    let kept = card
        .path("files/.replaced-1/files")
        .join(file.strip_prefix(card.path("files")).unwrap());
    fs::create_dir_all(kept.parent().unwrap()).unwrap();
    fs::copy(&file, &kept).unwrap();
    let home = Home::new();

    let merge = home.merge(&format!("{} --apply", card.option("from", "")));
    merge.assert(3, &[".replaced-1, which an earlier repair has moved aside"]);

    let points = home.export("--db d --measurement other");
    home.execute("DROP MEASUREMENT other");
    home.follow(&merge.output);
    assert!(!points.is_empty());
    assert_eq!(home.export("--db d --measurement other"), points);
}
