//! The life of summaries on disk: when they are written, rebuilt and removed, and what they save.
//!
//! `tests/compat/fuzz_summaries.py` checks the answers to random statements.

mod means;
mod model;
mod operation;

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use process_tests::cluster::wipe;
use process_tests::disk::disk_usage;
use process_tests::node::find_files;
use process_tests::random::{SeededRng, seed};
use process_tests::{Node, S3Service, Sandbox, tools, wait};

use model::{ALL_DAYS, DAY, DAYS, HOUR, Model, SECOND, day_start, panel};

/// A node that never merges files on its own, and summarises each file as soon as it is flushed.
fn eager_sandbox() -> Sandbox {
    Sandbox::new()
        .with("compaction", "enabled", "false")
        .with("compaction", "rest_secs", "0")
        .with("compaction", "interval_secs", "1")
}

/// Starts a node whose points are in one file for each day, and waits for their summaries.
fn start_summarized(sandbox: &Sandbox, rng: &mut SeededRng) -> (Node, Model) {
    let node = sandbox.start();
    let model = Model::load(&node, rng);
    let node = flush_by_restart(sandbox, node);
    wait_for_summaries(sandbox, &node);
    assert_eq!(summary_files(sandbox).len(), DAYS);
    (node, model)
}

fn flush_by_restart(sandbox: &Sandbox, node: Node) -> Node {
    node.stop();
    sandbox.start()
}

fn compact(node: &Node) {
    let body = r#"{"wait_secs": 50}"#;
    let reply = node.client().send("POST", "/api/v1/compact", &[], body);
    let reply = reply.unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());
}

fn metric(node: &Node, name: &str) -> u64 {
    let metrics = node.client().get("/metrics").text();
    let prefix = format!("hyperbytedb_{name} ");
    let value = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
    let value = value.unwrap_or_else(|| panic!("no metric {prefix}"));
    value.parse::<f64>().unwrap() as u64
}

/// The number of rows that a statement takes from summaries.
fn summarized_rows(node: &Node, statement: &str) -> u64 {
    let explain = format!("EXPLAIN ANALYZE {statement}");
    let lines = node.client().rows("d", &explain);
    let counts = lines.iter().filter_map(|line| {
        let count = line[0].as_str()?.trim().strip_prefix("summarized_rows: ")?;
        count.parse::<u64>().ok()
    });
    counts.sum()
}

fn summary_dir(sandbox: &Sandbox) -> PathBuf {
    sandbox.data_dir().join(".summaries")
}

/// All files in the directory of the summaries, including unfinished ones.
fn summary_files(sandbox: &Sandbox) -> BTreeSet<PathBuf> {
    find_files(&summary_dir(sandbox), "").into_iter().collect()
}

/// The paths that the summaries of all local and evicted data files would have.
fn expected_summary_files(sandbox: &Sandbox) -> BTreeSet<PathBuf> {
    let files = [".parquet", ".parquet.away"].map(|suffix| sandbox.data_files(suffix));
    let summary_path = |file: &PathBuf| {
        let name = file.file_name().unwrap().to_str().unwrap();
        let (stem, _) = name.split_once('.').unwrap();
        let id: u64 = stem.rsplit('-').next().unwrap().parse().unwrap();
        summary_dir(sandbox).join(format!("{id}.summary"))
    };
    files.iter().flatten().map(summary_path).collect()
}

fn total_bytes<'a>(files: impl IntoIterator<Item = &'a PathBuf>) -> u64 {
    let sizes = files.into_iter().filter_map(|file| file.metadata().ok());
    sizes.map(|metadata| metadata.len()).sum()
}

/// Waits until each data file has a summary, there are no other summaries, and the metrics say so.
#[track_caller]
fn wait_for_summaries(sandbox: &Sandbox, node: &Node) {
    let state = || {
        let files = summary_files(sandbox);
        let gauges = ["summaries_pending_files", "summaries_bytes"].map(|name| metric(node, name));
        let expected = (expected_summary_files(sandbox), [0, total_bytes(&files)]);
        ((files, gauges), expected)
    };
    let settled = wait::within(wait::DEADLINE, || {
        let (actual, expected) = state();
        (actual == expected).then_some(())
    });
    assert!(settled.is_some(), "actual and expected: {:#?}", state());
}

/// Checks the panel over all days, and that it reads no raw row.
#[track_caller]
fn check_summarized(node: &Node, model: &Model) {
    model.check(node, ALL_DAYS);
    assert_eq!(summarized_rows(node, &panel(&ALL_DAYS)), model.rows());
}

/// Waits until the panel over all days reads no raw row. It must be right in the meantime too.
fn wait_until_summarized(node: &Node, model: &Model) {
    wait::until("the panel uses only summaries", || {
        model.check(node, ALL_DAYS);
        (summarized_rows(node, &panel(&ALL_DAYS)) == model.rows()).then_some(())
    });
    model.check(node, ALL_DAYS);
}

fn run_offline(sandbox: &Sandbox, arguments: &[&str]) {
    let mut command = sandbox.command(arguments);
    tools::run(command.arg("--config").arg(sandbox.write_config()));
}

#[test]
fn existing_files_get_summaries_once_the_key_is_turned_on() {
    let mut sandbox = eager_sandbox().with("storage", "summary_max_percent", "0");
    let node = sandbox.start();
    let model = Model::load(&node, &mut SeededRng::new(seed()));
    compact(&node);
    model.check(&node, ALL_DAYS);
    assert_eq!(metric(&node, "summaries_pending_files"), 0);
    node.stop();
    assert_eq!(summary_files(&sandbox), BTreeSet::new());

    sandbox.set("storage", "summary_max_percent", "15");
    let node = sandbox.start();
    wait_for_summaries(&sandbox, &node);
    check_summarized(&node, &model);
    node.stop();

    sandbox.set("storage", "summary_max_percent", "0");
    let node = sandbox.start();
    model.check(&node, ALL_DAYS);
    assert_eq!(summarized_rows(&node, &panel(&ALL_DAYS)), 0);
}

#[test]
fn recent_files_wait_for_summaries_until_a_compaction_is_forced() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let model = Model::load(&node, &mut SeededRng::new(seed()));
    let node = flush_by_restart(&sandbox, node);
    model.check(&node, ALL_DAYS);
    assert_eq!(metric(&node, "summaries_pending_files"), DAYS as u64);
    assert_eq!(summary_files(&sandbox), BTreeSet::new());
    compact(&node);
    check_summarized(&node, &model);
    for path in summary_files(&sandbox)
        .iter()
        .chain([&summary_dir(&sandbox)])
    {
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "others can read {path:?}");
    }
    // A restart finds the summaries again.
    node.kill();
    check_summarized(&sandbox.start(), &model);
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

/// Damages all summaries, each in another way.
fn damage_summaries(files: &[PathBuf], rng: &mut SeededRng) {
    fs::remove_file(&files[0]).unwrap();
    edit(&files[1], Vec::clear);
    edit(&files[2], |bytes| bytes.truncate(rng.below(bytes.len())));
    edit(&files[3], |bytes| bytes.fill(0));
    let swapped = fs::read(&files[4]).unwrap();
    fs::copy(&files[5], &files[4]).unwrap();
    fs::write(&files[5], swapped).unwrap();
}

#[test]
fn missing_truncated_and_swapped_summaries_are_rebuilt() {
    let mut rng = SeededRng::new(seed());
    let sandbox = eager_sandbox();
    let (node, model) = start_summarized(&sandbox, &mut rng);
    let files = Vec::from_iter(summary_files(&sandbox));
    node.stop();
    damage_summaries(&files, &mut rng);
    let node = sandbox.start();
    wait_until_summarized(&node, &model);
    wait_for_summaries(&sandbox, &node);

    // The same while the node runs and has not read the summaries yet.
    let node = flush_by_restart(&sandbox, node);
    damage_summaries(&files, &mut rng);
    wait_until_summarized(&node, &model);
    wait_for_summaries(&sandbox, &node);

    let node = flush_by_restart(&sandbox, node);
    // Otherwise the node may write a summary into the directory just before that is removed.
    node.frozen(|| fs::remove_dir_all(summary_dir(&sandbox)).unwrap());
    wait_until_summarized(&node, &model);
    assert_eq!(node.client().get("/health").status, 200);
}

/// A flip in a part that no statement reads goes unnoticed, so not every summary is rebuilt.
#[test]
fn flipped_bits_in_summaries_change_no_answer() {
    let mut rng = SeededRng::new(seed());
    let sandbox = eager_sandbox();
    let (mut node, model) = start_summarized(&sandbox, &mut rng);
    for _round in 0..4 {
        node.stop();
        for file in summary_files(&sandbox) {
            edit(&file, |bytes| {
                // Lengths and checksums are at the end of a file, which uniform positions would seldom hit.
                let tail_bytes = [bytes.len(), bytes.len(), 64][rng.below(3)];
                let position = bytes.len() - 1 - rng.below(tail_bytes);
                bytes[position] ^= 1 << rng.below(8);
            });
        }
        node = sandbox.start();
        model.check_selected_points(&node);
        wait_until_summarized(&node, &model);
        model.check_selected_points(&node);
    }
    let log = sandbox.log();
    assert!(log.contains("cannot read summary"), "{log}");
}

/// The files of the two nodes have the same ids, series and times. Only their values differ.
#[test]
fn summaries_from_another_node_are_rebuilt() {
    let mut rng = SeededRng::new(seed());
    let (sandbox, other) = (eager_sandbox(), eager_sandbox());
    let (node, model) = start_summarized(&sandbox, &mut rng);
    node.stop();
    start_summarized(&other, &mut rng).0.stop();
    assert_eq!(summary_files(&other).len(), summary_files(&sandbox).len());
    for (from, to) in summary_files(&other).iter().zip(summary_files(&sandbox)) {
        fs::copy(from, to).unwrap();
    }
    wait_until_summarized(&sandbox.start(), &model);
}

#[test]
fn kill_while_summaries_are_written_leaves_right_answers_and_no_strays() {
    let mut rng = SeededRng::new(seed());
    let sandbox = eager_sandbox().with("compaction", "enabled", "true");
    let mut node = sandbox.start();
    let mut model = Model::load(&node, &mut rng);
    for _round in 0..4 {
        let known_files = summary_files(&sandbox);
        node = flush_by_restart(&sandbox, node);
        wait::until("a new summary", || {
            (!summary_files(&sandbox).is_subset(&known_files)).then_some(())
        });
        node.kill();
        node = sandbox.start();
        model.check(&node, ALL_DAYS);
        let day = rng.below(DAYS - 2);
        model.write(&node, &mut rng, day_start(day)..day_start(day + 3));
    }
    compact(&node);
    node.kill();
    // What a kill leaves behind between the removal of a data file and that of its summary.
    let summary = summary_files(&sandbox).pop_first().unwrap();
    fs::copy(summary, summary_dir(&sandbox).join("99999.summary")).unwrap();
    let node = sandbox.start();
    wait_for_summaries(&sandbox, &node);
    check_summarized(&node, &model);
}

#[test]
fn summaries_follow_deletes_and_compactions() {
    let mut rng = SeededRng::new(seed());
    let sandbox = eager_sandbox();
    let (node, mut model) = start_summarized(&sandbox, &mut rng);
    model.delete(&node, day_start(0)..day_start(2));
    wait::until("two summaries are gone", || {
        (summary_files(&sandbox).len() == DAYS - 2).then_some(())
    });
    check_summarized(&node, &model);

    model.delete(&node, day_start(3) + HOUR..day_start(3) + 2 * HOUR);
    model.write(&node, &mut rng, day_start(4)..day_start(4) + HOUR);
    model.check(&node, ALL_DAYS);
    compact(&node);
    check_summarized(&node, &model);
    wait_for_summaries(&sandbox, &node);
}

#[test]
fn summaries_are_removed_with_dropped_and_expired_data() {
    let mut rng = SeededRng::new(seed());
    let sandbox = Sandbox::new().with("retention", "interval", "\"500ms\"");
    let node = sandbox.start();
    for statement in [
        "DROP MEASUREMENT m",
        "DROP DATABASE d",
        "ALTER RETENTION POLICY autogen ON d DURATION 30d",
    ] {
        let model = Model::load(&node, &mut rng);
        compact(&node);
        check_summarized(&node, &model);
        let _removed = node.client().query("d", statement);
        wait::until(statement, || {
            (sandbox.data_files("").is_empty() && metric(&node, "summaries_bytes") == 0)
                .then_some(())
        });
    }
}

/// Lines with four gauges that walk at random. Each value takes little more than a byte in a data file.
fn gauge_lines(rng: &mut SeededRng, host: usize, range: Range<i64>, step: i64) -> String {
    let mut gauges = [50_000_u64; 4];
    let lines = range.step_by(step as usize).map(|time| {
        gauges = gauges.map(|gauge| (gauge + rng.between(0, 400)).saturating_sub(200));
        let [a, b, c, d] = gauges;
        format!("m,host=h{host} a={a}i,b={b}i,c={c}e-1,d={d}e-2 {time}")
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn summaries_of_dense_and_sparse_series_add_at_most_15_percent() {
    let mut rng = SeededRng::new(seed());
    for (hosts, step, days) in [(5, 10 * SECOND, 1), (100, 600 * SECOND, 2)] {
        let sandbox = Sandbox::new();
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        for host in 0..hosts {
            let lines = gauge_lines(&mut rng, host, day_start(8)..day_start(8 + days), step);
            node.client().write("d", &lines);
        }
        compact(&node);
        let rows = hosts as i64 * days as i64 * DAY / step;
        assert_eq!(summarized_rows(&node, "SELECT max(c) FROM m"), rows as u64);
        wait_for_summaries(&sandbox, &node);
        let summary_bytes = disk_usage(&summary_dir(&sandbox));
        let data_bytes = total_bytes(&sandbox.data_files(".parquet"));
        assert!(
            100 * summary_bytes <= 15 * data_bytes,
            "{summary_bytes} bytes of summaries for {data_bytes} bytes of data"
        );
    }
}

fn wait_for_eviction(sandbox: &Sandbox) {
    wait::until("all files are evicted", || {
        let is_evicted = sandbox.data_files(".parquet.away").len() == DAYS;
        (is_evicted && sandbox.data_files(".parquet").is_empty()).then_some(())
    });
}

/// Checks that a panel fetches only the files of its incomplete days. The node must have nothing cached.
fn check_bucket_reads(node: &Node, model: &Model, file_bytes: &[u64]) {
    check_summarized(node, model);
    assert_eq!(metric(node, "bucket_read_bytes_total"), 0);
    model.check(
        node,
        ALL_DAYS.start + 100 * SECOND..ALL_DAYS.end - 100 * SECOND,
    );
    let edge_bytes = file_bytes[0] + file_bytes[DAYS - 1];
    let read_bytes = metric(node, "bucket_read_bytes_total");
    assert!(
        (1..=edge_bytes).contains(&read_bytes),
        "read {read_bytes} bytes of {file_bytes:?}"
    );
}

#[test]
fn panel_over_evicted_files_fetches_only_its_unaligned_ends() {
    let service = S3Service::s3s();
    let mut sandbox = service
        .configure(Sandbox::new())
        .with("storage", "backend", "\"s3\"")
        .with("storage.s3", "bucket", "\"files\"");
    let node = sandbox.start();
    let model = Model::load(&node, &mut SeededRng::new(seed()));
    node.stop();
    let files = sandbox.data_files(".parquet");
    let file_bytes: Vec<u64> = files.iter().map(|file| total_bytes([file])).collect();

    // The files are too recent for summaries, so only their eviction can cause them.
    sandbox.set("storage.s3", "cache_max_mb", "0");
    let node = sandbox.start();
    wait_for_eviction(&sandbox);
    // Without a cache, the mirror may remove a download between two reads of one query.
    sandbox.set("storage.s3", "cache_max_mb", "1024");
    let node = flush_by_restart(&sandbox, node);
    check_bucket_reads(&node, &model, &file_bytes);

    node.stop();
    wipe(sandbox.path(), &["data", "wal", "meta"]);
    sandbox.set("storage.s3", "cache_max_mb", "0");
    run_offline(&sandbox, &["recover", "--from", "s3"]);
    let node = sandbox.start();
    assert_eq!(metric(&node, "bucket_read_bytes_total"), 0);
    model.check(&node, ALL_DAYS);
    wait_for_summaries(&sandbox, &node);
    wait_for_eviction(&sandbox);
    sandbox.set("storage.s3", "cache_max_mb", "1024");
    check_bucket_reads(&flush_by_restart(&sandbox, node), &model, &file_bytes);
}

#[test]
fn restored_node_gets_summaries_of_the_restored_points() {
    let mut rng = SeededRng::new(seed());
    let sandbox = eager_sandbox();
    let (node, backed_up) = start_summarized(&sandbox, &mut rng);
    let backups = sandbox.path().join("backups").display().to_string();
    tools::run(&mut sandbox.command(&["backup", "--to", &backups, "--url", node.url()]));
    tools::run(&mut sandbox.command(&["backup", "verify", &backups]));
    backed_up.clone().write(&node, &mut rng, ALL_DAYS);
    compact(&node);
    node.stop();

    // The first restore replaces newer files and their summaries, and the second fills an empty node.
    for target in [&sandbox, &eager_sandbox()] {
        run_offline(target, &["restore", "--from", &backups, "--force"]);
        let node = target.start();
        wait_until_summarized(&node, &backed_up);
        // New files may get the ids of those that the restore has discarded.
        let mut model = backed_up.clone();
        model.write(&node, &mut rng, ALL_DAYS);
        compact(&node);
        check_summarized(&node, &model);
        wait_for_summaries(target, &node);
    }
}
