//! Compaction must terminate for any writes in any order. Afterwards no files overlap, and readers see exactly the
//! last write of each point.

mod quiet_days;

use std::collections::BTreeMap;

use proptest::prelude::*;

use test_support::random::{SeededRng, seeds};
use test_support::setting;

use super::widening::WIDEN_AFTER_MS;
use super::*;
use crate::clock::Version;

/// The partition length in nanoseconds. It is short to keep the tests small.
const PARTITION: i64 = 100;
const MINUTE_MS: u64 = 60_000;

fn limits(is_forced: bool, target_bytes: u64) -> CompactionLimits {
    CompactionLimits {
        min_files: 4,
        lets_tiny_files_wait: false,
        target_bytes,
        idle_ms: 60 * MINUTE_MS,
        max_series: 100,
        partition_ns: PARTITION,
        max_span_ns: i64::MAX,
        is_forced,
    }
}

/// A version issued at a given time.
fn version(now_ms: u64, counter: u64) -> Version {
    Version(now_ms << 22 | counter << 10)
}

type ModelRows = BTreeMap<i64, (Version, Version)>;

/// Keeps the row with the highest version at each time.
fn merge_rows<'a>(files: impl Iterator<Item = &'a (FileInfo, ModelRows)>) -> ModelRows {
    let mut merged = ModelRows::new();
    for (time, row) in files.flat_map(|(_, rows)| rows) {
        let winner = merged.entry(*time).or_insert(*row);
        if row.0 > winner.0 {
            *winner = *row;
        }
    }
    merged
}

/// A model of a table. Each file maps the times of its rows to the versions that count in a merge, and to those of their
/// writes.
#[derive(Default)]
struct TableModel {
    files: Vec<(FileInfo, ModelRows)>,
    next_id: u64,
    rows_written: u64,
    rows_rewritten: u64,
    /// The version of the last write at each time.
    expected: BTreeMap<i64, Version>,
}

impl TableModel {
    fn add(&mut self, mut rows: ModelRows, has_versions: bool) {
        let (Some(&min), Some(&max)) = (rows.keys().min(), rows.keys().max()) else {
            return;
        };
        let max_version = rows.values().map(|row| row.0).max().unwrap_or_default();
        if !has_versions {
            // Every row counts as having its file's highest version.
            rows.values_mut().for_each(|row| row.0 = max_version);
        }

        self.next_id += 1;
        let info = FileInfo {
            id: self.next_id,
            rows: rows.len() as u64,
            bytes: rows.len() as u64 * 10,
            series: 1 + self.next_id % 30,
            min_time: min,
            max_time: max,
            min_version: rows.values().map(|row| row.0).min().unwrap_or_default(),
            max_version,
            has_versions,
            arrived_ms: max_version.millis(),
            is_corrupt: false,
        };
        self.files.push((info, rows));
    }

    /// Writes points with their versions into files, one for each span of time.
    fn flush(&mut self, points: &[(i64, Version)], span: i64) {
        let mut partitions: BTreeMap<i64, ModelRows> = BTreeMap::new();
        for (time, version) in points {
            let partition = partitions.entry(time.div_euclid(span)).or_default();
            partition.insert(*time, (*version, *version));
            self.expected.insert(*time, *version);
            self.rows_written += 1;
        }
        for rows in partitions.into_values() {
            self.add(rows, false);
        }
    }

    fn file_infos(&self) -> Vec<FileInfo> {
        self.files.iter().map(|(info, _)| *info).collect()
    }

    fn compact_once(&mut self, now_ms: u64, limits: &CompactionLimits) -> bool {
        let Some(job) = plan(&self.file_infos(), now_ms, false, limits) else {
            return false;
        };
        let (inputs, others): (Vec<_>, Vec<_>) = std::mem::take(&mut self.files)
            .into_iter()
            .partition(|(info, _)| job.inputs.contains(&info.id));
        self.files = others;
        assert_eq!(inputs.len(), job.inputs.len());
        let merged = merge_rows(inputs.iter());
        self.rows_rewritten += merged.len() as u64;
        let layout = job.layout;
        let mut outputs: BTreeMap<u64, BTreeMap<i64, (Version, Version)>> = BTreeMap::new();
        for (time, row) in merged {
            outputs
                .entry(layout.file_index(time))
                .or_default()
                .insert(time, row);
        }
        for rows in outputs.into_values() {
            self.add(rows, job.keeps_versions);
        }
        true
    }

    fn visible_rows(&self) -> BTreeMap<i64, Version> {
        merge_rows(self.files.iter())
            .into_iter()
            .map(|(time, row)| (time, row.1))
            .collect()
    }

    fn has_disjoint_files(&self) -> bool {
        let mut times: Vec<TimeSpan> = self.file_infos().iter().map(FileInfo::time_span).collect();
        times.sort_unstable();
        times.windows(2).all(|pair| pair[0].last < pair[1].first)
    }

    fn is_correct(&self) -> bool {
        self.visible_rows() == self.expected
    }
}

/// Applies small writes in the given order, with compactions in between, then compacts until nothing is left to do.
/// Also returns whether the visible rows were correct after every compaction.
fn run_history(writes: &[(Vec<i64>, u8)], limits: &CompactionLimits) -> (TableModel, bool) {
    let mut model = TableModel::default();
    let mut now_ms = 30_000_000 * MINUTE_MS;
    let mut is_correct = true;
    let mut unflushed = Vec::new();
    for (counter, (times, action)) in (1..).zip(writes) {
        // Each write has one version, and a flush contains several writes.
        unflushed.extend(times.iter().map(|time| (*time, version(now_ms, counter))));
        // Some flushes put several partitions, or all of them, into one file.
        let span = match action {
            3 => 64 * PARTITION,
            4 => i64::MAX,
            _ => PARTITION,
        };
        if *action > 0 {
            model.flush(&std::mem::take(&mut unflushed), span);
        }
        for _ in 0..*action / 2 {
            let is_forced = *action > 6;
            model.compact_once(
                now_ms,
                &CompactionLimits {
                    is_forced,
                    ..*limits
                },
            );
            is_correct &= model.is_correct();
        }
        now_ms += match action {
            5 => 70 * MINUTE_MS,
            _ => MINUTE_MS,
        };
    }
    model.flush(&unflushed, PARTITION);
    // Longer than any wait of the picker.
    now_ms += 2 * MAX_LATE_ROW_DELAY_MS;
    for round in 0.. {
        assert!(round < 2_000, "planning does not end");
        if !model.compact_once(now_ms, limits) {
            break;
        }
        is_correct &= model.is_correct();
    }
    (model, is_correct)
}

fn writes() -> impl Strategy<Value = Vec<(Vec<i64>, u8)>> {
    let times = prop::collection::vec(
        prop_oneof![4 => 0..300_i64, 2 => 0..3_000_i64, 1 => -9_000..60_000_i64],
        1..12,
    );
    prop::collection::vec((times, 0..9_u8), 1..60)
}

/// The number of random histories; set by `PICKER_CASES`.
fn cases() -> u32 {
    let value = std::env::var("PICKER_CASES").ok();
    value
        .and_then(|text| text.parse().ok())
        .unwrap_or(setting::size(120, 300))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), ..ProptestConfig::default() })]
    #[test]
    fn any_history_converges_to_disjoint_correct_files(
        writes in writes(),
        // From files of a few rows to one file for everything.
        target_bytes in prop_oneof![Just(30_u64), Just(200), Just(4_000), Just(40_000)],
        lets_tiny_files_wait in any::<bool>(),
    ) {
        let limits = CompactionLimits { lets_tiny_files_wait, ..limits(false, target_bytes) };
        let (model, is_correct) = run_history(&writes, &limits);
        prop_assert!(is_correct && model.is_correct());
        prop_assert!(model.has_disjoint_files(), "{:?}", model.file_infos());
        let picker = CompactionPicker {
            files: &model.file_infos(), now_ms: u64::MAX, keep_versions: false, limits: &limits,
        };
        for group in picker.slots() {
            prop_assert!(picker.is_fully_compacted(&group), "{:?}", group.files);
        }
    }
}

/// Creates files with the given version ranges and time ranges. Ids start at 1.
fn files_with_versions(versions: &[(u64, u64)], times: &[(i64, i64)]) -> Vec<FileInfo> {
    let pairs = versions.iter().zip(times);
    let files = (1..).zip(pairs).map(|(id, (versions, time))| FileInfo {
        id,
        rows: 10,
        bytes: 100,
        series: 1,
        min_time: time.0,
        max_time: time.1,
        min_version: Version(versions.0),
        max_version: Version(versions.1),
        has_versions: false,
        arrived_ms: 0,
        is_corrupt: false,
    });
    files.collect()
}

/// Returns true if files 1 and 2 may be compacted without the others.
fn can_compact(versions: &[(u64, u64)], times: &[(i64, i64)], keep_versions: bool) -> bool {
    let files = files_with_versions(versions, times);
    let limits = limits(false, 4_000);
    let picker = CompactionPicker {
        files: &files,
        now_ms: 0,
        keep_versions,
        limits: &limits,
    };
    let slot = TimeSlot { level: 0, index: 0 };
    picker
        .build_job(CompactionKind::Final, slot, &files[..2])
        .is_some()
}

/// Two files of a wide slot do not overlap each other, but a file of a narrow slot is between them in time and in
/// version. None of the three can be compacted without the others.
#[test]
fn wide_slot_compaction_includes_interleaved_files() {
    let files = files_with_versions(
        &[(10, 10), (20, 20), (30, 30)],
        &[(0, 150), (300, 310), (500, 790)],
    );
    let job = plan(&files, u64::MAX, false, &limits(false, 4_000)).unwrap();
    assert_eq!(
        (job.kind, job.inputs),
        (CompactionKind::LateRows, vec![1, 2, 3])
    );
}

#[test]
fn interleaved_file_prevents_compaction() {
    let same_times = [(0, 9); 3];
    assert!(!can_compact(
        &[(10, 10), (30, 30), (20, 20)],
        &same_times,
        false
    ));
    // Rows that keep their versions can be compacted with any others.
    assert!(can_compact(
        &[(10, 10), (30, 30), (20, 20)],
        &same_times,
        true
    ));
    assert!(can_compact(
        &[(10, 10), (20, 20), (30, 30)],
        &same_times,
        false
    ));
    assert!(can_compact(
        &[(20, 20), (30, 30), (10, 10)],
        &same_times,
        false
    ));
    // The third file's version range overlaps that of the inputs from below.
    assert!(!can_compact(
        &[(10, 10), (30, 30), (5, 20)],
        &same_times,
        false
    ));
    // The third file is in the time gap between the inputs, or outside their time range.
    let (gap, outside) = ([(0, 3), (6, 9), (4, 5)], [(0, 3), (6, 9), (10, 12)]);
    assert!(!can_compact(&[(10, 10), (30, 30), (20, 20)], &gap, false));
    assert!(can_compact(
        &[(10, 10), (30, 30), (20, 20)],
        &outside,
        false
    ));
    // The third file was written together with one of the inputs, so it must not be left out.
    assert!(!can_compact(&[(10, 10), (30, 30), (30, 30)], &gap, false));
    assert!(!can_compact(&[(10, 10), (30, 30), (10, 10)], &gap, false));
}

#[test]
fn steady_writes_have_low_write_amplification() {
    let mut model = TableModel::default();
    let mut now_ms = 30_000_000 * MINUTE_MS;
    // Ten rows per flush and ten flushes per partition, for forty partitions.
    for flush in 0..400_i64 {
        let points: Vec<(i64, Version)> = (0..10)
            .map(|row| (flush * 10 + row, version(now_ms, 1)))
            .collect();
        model.flush(&points, PARTITION);
        while model.compact_once(now_ms, &limits(false, 4_000)) {}
        now_ms += 10 * MINUTE_MS;
    }
    now_ms += 3 * WIDEN_AFTER_MS;
    while model.compact_once(now_ms, &limits(false, 4_000)) {}
    assert!(model.is_correct());
    let amplification = model.rows_rewritten as f64 / model.rows_written as f64;
    assert!(
        amplification <= 4.0,
        "each row is rewritten {amplification} times"
    );
    assert_eq!(model.files.len(), 40);
    let larger = CompactionLimits {
        target_bytes: 40_000,
        ..limits(false, 4_000)
    };
    while model.compact_once(now_ms, &larger) {}
    assert_eq!(model.files.len(), 5, "eight partitions each");
    assert!(model.is_correct());
}

/// A day with a flush of `rows` every ten minutes. Returns the compactions, the most files and the most excess files.
fn compact_during_a_day(mut rows: impl FnMut(i64) -> i64) -> (usize, usize, u64) {
    let limits = CompactionLimits {
        lets_tiny_files_wait: true,
        partition_ns: 10_000_000,
        max_series: u64::MAX,
        ..limits(false, 256 << 20)
    };
    let mut model = TableModel::default();
    let mut compactions = 0;
    let mut most_files = 0;
    let mut most_excess = 0;

    for flush in 0..144 {
        let now_ms = (30_000_000 + 10 * flush as u64) * MINUTE_MS;
        let point = |row| (flush * 10_000 + row, version(now_ms, 1));
        let points: Vec<_> = (0..rows(flush)).map(point).collect();
        model.flush(&points, limits.partition_ns);

        while model.compact_once(now_ms, &limits) {
            compactions += 1;
        }
        most_files = most_files.max(model.files.len());
        most_excess = most_excess.max(excess_files(&model.file_infos(), now_ms, &limits));
    }

    assert!(model.is_correct());
    assert!(model.files.iter().all(|(file, _)| !file.has_versions));
    (compactions, most_files, most_excess)
}

#[test]
fn tiny_files_of_any_sizes_are_compacted_twelve_at_a_time_and_are_no_excess() {
    for seed in seeds(3) {
        let mut rng = SeededRng::new(seed);
        let outcome = compact_during_a_day(|_| rng.between(1, 40) as i64);
        assert_eq!(outcome, (13, 11, 0), "seed {seed}");
    }
}

#[test]
fn tiny_files_between_larger_ones_do_not_pile_up() {
    let (_, most_files, _) = compact_during_a_day(|flush| if flush % 11 == 0 { 7_000 } else { 5 });
    assert!(most_files <= 24, "{most_files}");
}

#[test]
fn each_compaction_kind_has_a_name_for_metrics() {
    let names = [
        CompactionKind::Tier,
        CompactionKind::Final,
        CompactionKind::LateRows,
        CompactionKind::Widen,
        CompactionKind::Split,
        CompactionKind::Purge,
    ]
    .map(CompactionKind::name);
    assert_eq!(
        names,
        ["tier", "settle", "absorb", "widen", "split", "clean"]
    );
}

/// Many points are written in time order, and each flush overlaps the previous one a little.
#[test]
fn many_large_files_have_low_write_amplification() {
    let mut model = TableModel::default();
    let mut now_ms = 30_000_000 * MINUTE_MS;
    let limits = CompactionLimits {
        partition_ns: 100_000,
        ..limits(false, 1_000)
    };
    for flush in 0..200_i64 {
        let points: Vec<(i64, Version)> = (0..50)
            .map(|row| (flush * 480 + row * 10, version(now_ms, 1)))
            .collect();
        model.flush(&points, limits.partition_ns);
        while model.compact_once(now_ms, &limits) {}
        now_ms += MINUTE_MS;
    }
    now_ms += 3 * WIDEN_AFTER_MS;
    while model.compact_once(now_ms, &limits) {}
    assert!(model.is_correct());
    let amplification = model.rows_rewritten as f64 / model.rows_written as f64;
    assert!(
        amplification <= 4.0,
        "each row is rewritten {amplification} times"
    );
    let files = model.files.len();
    assert!((50..=200).contains(&files), "{files} files");
}

/// A few late rows in every partition do not cause everything to be rewritten.
#[test]
fn late_rows_in_all_partitions_are_compacted_cheaply() {
    let mut model = TableModel::default();
    let mut now_ms = 30_000_000 * MINUTE_MS;
    for partition in 0..64_i64 {
        let points: Vec<(i64, Version)> = (0..100)
            .map(|time| (partition * PARTITION + time, version(now_ms, 1)))
            .collect();
        model.flush(&points, PARTITION);
        now_ms += MINUTE_MS;
    }
    let late: Vec<(i64, Version)> = (0..64)
        .map(|partition| (partition * PARTITION + 50, version(now_ms, 1)))
        .collect();
    model.flush(&late, 64 * PARTITION);
    now_ms += 3 * WIDEN_AFTER_MS;
    while model.compact_once(now_ms, &limits(false, 1_000)) {}
    assert!(model.is_correct());
    assert_eq!(model.files.len(), 64);
    let amplification = model.rows_rewritten as f64 / model.rows_written as f64;
    assert!(
        amplification <= 1.1,
        "each row is rewritten {amplification} times"
    );
}

#[test]
fn corrupt_file_is_skipped_and_others_are_compacted() {
    let mut files = files_with_versions(
        &[(10, 10), (20, 20), (30, 30), (40, 40), (50, 50)],
        &[(0, 9); 5],
    );
    files[2].is_corrupt = true;
    let next = |files: &[FileInfo]| plan(files, u64::MAX, false, &limits(false, 4_000));
    assert_eq!(next(&files).unwrap().inputs, [1, 2]);
    assert_eq!(next(&files[1..]).unwrap().inputs, [4, 5]);
    assert_eq!(next(&files[1..4]), None);
}

/// Devices deliver backlogs of random lengths into three weeks of dense data. Some of their points overwrite others.
#[test]
fn random_backlogs_keep_few_files_and_rewrite_little() {
    const DAYS: i64 = 21;
    let limits = CompactionLimits {
        partition_ns: 10_000,
        max_series: 200,
        ..limits(false, 10_000_000)
    };
    let end = DAYS * limits.partition_ns;

    // With a backlog every minute, no slot is ever idle. With one every 70 minutes, all slots are in between.
    for (seed, pause_minutes) in seeds(1).flat_map(|seed| [(seed, 1), (seed, 70)]) {
        let mut rng = SeededRng::new(seed);
        let mut model = TableModel::default();
        let mut now_ms = 30_000_000 * MINUTE_MS;
        let old: Vec<(i64, Version)> = (0..end)
            .step_by(10)
            .map(|time| (time, version(now_ms, 1)))
            .collect();
        model.flush(&old, limits.partition_ns);

        let mut most_files = 0;
        for _ in 0..240 {
            now_ms += pause_minutes * MINUTE_MS;
            let days = rng.between(1, DAYS as u64) as i64;
            let start = end - days * limits.partition_ns + rng.between(0, 499) as i64 * 5;
            let times = (start..end).step_by(5_000);
            let backlog: Vec<(i64, Version)> =
                times.map(|time| (time, version(now_ms, 1))).collect();
            // As a flush does, which gives at most 16 sparse partitions a file each.
            let partitions_per_file = if days > 16 { 8 } else { 1 };
            model.flush(&backlog, partitions_per_file * limits.partition_ns);

            while model.compact_once(now_ms + (pause_minutes - 1) * MINUTE_MS, &limits) {}
            most_files = most_files.max(model.files.len());
        }
        assert!(model.is_correct());

        // There are 24 slots, and the backlogs have written about 2,000 files.
        assert!(most_files <= 24 * 12, "{most_files} files, seed {seed}");
        let days_passed = 240 * pause_minutes / (24 * 60);
        let late_rows = model.rows_written - old.len() as u64;
        let allowed = 8 * late_rows + (2 + 2 * days_passed) * old.len() as u64;
        assert!(
            model.rows_rewritten <= allowed,
            "{} rows rewritten, seed {seed}",
            model.rows_rewritten
        );

        // Once the backlogs end, no overlap stays.
        while model.compact_once(now_ms + 2 * MAX_LATE_ROW_DELAY_MS, &limits) {}
        assert!(
            model.is_correct() && model.has_disjoint_files(),
            "seed {seed}"
        );
    }
}

#[test]
fn forced_compaction_combines_ended_partitions_and_rewrites_their_rows_once() {
    let mut model = TableModel::default();
    for partition in 0..64 {
        model.flush(
            &[(partition * PARTITION, version(MINUTE_MS, partition as u64))],
            PARTITION,
        );
    }
    let limits = CompactionLimits {
        idle_ms: 0,
        max_series: u64::MAX,
        ..limits(true, 4_000)
    };
    assert!(!model.compact_once(23 * 60 * MINUTE_MS, &limits));

    while model.compact_once(25 * 60 * MINUTE_MS, &limits) {}
    assert_eq!((model.files.len(), model.rows_rewritten), (1, 64));
    assert!(model.is_correct());
}
