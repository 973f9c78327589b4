//! A day of only tiny files gets no final compaction before it has ended.

use std::ops::Range;

use points::calendar::DAY_NS;

use super::{MINUTE_MS, TableModel, limits, version};
use crate::compaction::CompactionLimits;
use crate::compaction::picker::{FileInfo, excess_files, plan};
use crate::config::TINY_BYTES;

const HOUR_MS: u64 = 60 * MINUTE_MS;
/// The start of a slot of eight days.
const MIDNIGHT_MS: u64 = 19_672 * 24 * HOUR_MS;

fn default_limits() -> CompactionLimits {
    CompactionLimits {
        lets_tiny_files_wait: true,
        partition_ns: DAY_NS,
        max_series: u64::MAX,
        ..limits(false, 256 << 20)
    }
}

fn flush_point(model: &mut TableModel, now_ms: u64) {
    model.flush(&[(now_ms as i64 * 1_000_000, version(now_ms, 1))], DAY_NS);
}

/// A day with a flush of one point after each pause. Returns the minutes at which compactions ran, until the next noon.
fn compaction_minutes(pause_minutes: u64) -> Vec<u64> {
    let limits = default_limits();
    let mut model = TableModel::default();
    let mut minutes = Vec::new();

    for minute in (0..36 * 60).step_by(10) {
        let now_ms = MIDNIGHT_MS + minute * MINUTE_MS;
        if minute < 24 * 60 && minute.is_multiple_of(pause_minutes) {
            flush_point(&mut model, now_ms);
        }

        while model.compact_once(now_ms, &limits) {
            minutes.push(minute);
        }
        assert_eq!(excess_files(&model.file_infos(), now_ms, &limits), 0);
    }

    assert!(model.is_correct());
    assert_eq!(model.files.len(), 1);
    minutes
}

#[test]
fn day_of_a_quiet_sensor_is_compacted_once_at_its_end_and_is_no_excess_until_then() {
    assert_eq!(compaction_minutes(240), [24 * 60]);
}

#[test]
fn day_that_waits_for_its_end_still_combines_twelve_tiny_files_and_rests_after_its_last_write() {
    // The twelfth flush is at 12:50, and the last one at 23:20.
    assert_eq!(compaction_minutes(70), [12 * 60 + 50, 24 * 60 + 20]);
}

#[test]
fn last_few_rows_of_a_day_that_has_waited_are_not_late_but_those_of_the_next_morning_are() {
    let limits = default_limits();
    let time_ms = |hour| MIDNIGHT_MS + hour * HOUR_MS;
    let mut model = TableModel::default();
    let flush_rows = |model: &mut TableModel, offsets: Range<i64>, hour| {
        let start = MIDNIGHT_MS as i64 * 1_000_000;
        let points: Vec<_> = offsets
            .map(|offset| (start + offset, version(time_ms(hour), 1)))
            .collect();
        model.flush(&points, DAY_NS);
    };

    flush_rows(&mut model, 0..100, 20);
    flush_rows(&mut model, 100..101, 24);
    assert!(model.compact_once(time_ms(25), &limits));

    flush_rows(&mut model, 101..102, 30);
    assert!(!model.compact_once(time_ms(31), &limits));
    assert!(model.compact_once(time_ms(48), &limits));
}

/// Two tiny files from the first hours of the day.
fn morning_files() -> Vec<FileInfo> {
    let mut model = TableModel::default();
    flush_point(&mut model, MIDNIGHT_MS);
    flush_point(&mut model, MIDNIGHT_MS + HOUR_MS);
    model.file_infos()
}

fn is_compacted_at_noon(files: &[FileInfo], limits: &CompactionLimits) -> bool {
    plan(files, MIDNIGHT_MS + 12 * HOUR_MS, false, limits).is_some()
}

#[test]
fn day_does_not_wait_for_its_end_if_the_operator_asks_for_earlier_compactions() {
    let is_compacted_with = |change: fn(&mut CompactionLimits)| {
        let mut limits = default_limits();
        change(&mut limits);
        is_compacted_at_noon(&morning_files(), &limits)
    };

    assert!(!is_compacted_with(|_| ()));
    assert!(!is_compacted_with(|limits| limits.idle_ms = 2 * HOUR_MS));

    assert!(is_compacted_with(|limits| limits.idle_ms = HOUR_MS - 1_000));
    assert!(is_compacted_with(
        |limits| limits.lets_tiny_files_wait = false
    ));
    assert!(is_compacted_with(|limits| limits.is_forced = true));
}

#[test]
fn day_with_a_larger_file_does_not_wait_for_its_end() {
    let mut files = morning_files();
    files[0].bytes = TINY_BYTES as u64;

    assert!(is_compacted_at_noon(&files, &default_limits()));
}

#[test]
fn wide_slot_of_tiny_files_does_not_wait_for_its_end() {
    let mut files = morning_files();
    for file in &mut files {
        file.max_time += DAY_NS;
    }

    assert!(is_compacted_at_noon(&files, &default_limits()));
}
