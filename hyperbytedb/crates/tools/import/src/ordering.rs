//! Determines which batches must wait for others.
//!
//! Batches are written concurrently. If two of them contain a value of the same point, the later one in the file must
//! win, so it has to wait for the earlier one. To detect this, the time ranges of each series are compared between
//! batches. Files are usually sorted by time, either as a whole or within each series, so batches rarely overlap. A
//! file without any order is written one batch at a time.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;
use std::io;

use foldhash::fast::RandomState;
use memchr::{memchr_iter, memchr2, memrchr};
use parking_lot::{Condvar, Mutex};
use points::TimeSpan;

use super::progress::{Checkpoint, ProgressFile};

/// The hash of a series, and the hash of one of its fields.
type SeriesField = (u64, u64);
/// The field hash for a line with several fields.
const MULTIPLE_FIELDS: u64 = 0;
/// A wildcard field hash that matches every line with a single field.
const ANY_SINGLE_FIELD: u64 = 1;

/// For each series and field, the number of the latest pending batch that writes it, and the time range that the
/// pending batches cover.
type PendingRanges = HashMap<SeriesField, (u64, TimeSpan), RandomState>;

/// Remembers the time ranges of the latest batches.
pub struct BatchDependencies {
    hasher: RandomState,
    /// The maximum number of pending batches.
    window: u64,
    /// The batch number at which `current` becomes `previous` and the older ranges are discarded.
    rotate_at: u64,
    current: PendingRanges,
    previous: PendingRanges,
    /// The time ranges of the current batch.
    batch_ranges: HashMap<SeriesField, TimeSpan, RandomState>,
    /// The time range of the latest run of lines with the same series and field. It is not in `batch_ranges` yet.
    latest: Option<(SeriesField, TimeSpan)>,
    /// The last line's series key and its hash, cached because the next line often repeats it. `last_field` does the
    /// same for the field name.
    last_series: (Vec<u8>, u64),
    last_field: (Vec<u8>, u64),
}

impl BatchDependencies {
    pub fn new(window: u64) -> Self {
        Self {
            hasher: RandomState::default(),
            window,
            rotate_at: window,
            current: HashMap::default(),
            previous: HashMap::default(),
            batch_ranges: HashMap::default(),
            latest: None,
            last_series: (Vec::new(), 0),
            last_field: (Vec::new(), 0),
        }
    }

    /// The hash of a line's series, and the rest of the line from the space before its fields.
    pub fn split_series<'a>(&mut self, line: &'a [u8]) -> (u64, &'a [u8]) {
        let line = line.trim_ascii();
        let key_end = memchr_iter(b' ', line).find(|&index| index == 0 || line[index - 1] != b'\\');
        let (key, rest) = line.split_at(key_end.unwrap_or(line.len()));
        (self.hash_series(key), rest)
    }

    /// Adds a line to the current batch.
    pub fn add_line(&mut self, line: &[u8]) {
        let (series, rest) = self.split_series(line);
        let series_field = (series, self.hash_field(rest.trim_ascii_start()));
        let time = line_timestamp(rest);
        let span = TimeSpan::new(time, time);
        match &mut self.latest {
            Some((latest, existing)) if *latest == series_field => *existing = existing.hull(span),
            _ => {
                self.commit_latest();
                self.latest = Some((series_field, span));
            }
        }
    }

    fn commit_latest(&mut self) {
        if let Some((series_field, span)) = self.latest.take() {
            let existing = self.batch_ranges.entry(series_field).or_insert(span);
            *existing = existing.hull(span);
        }
    }

    /// Ends a batch. Returns the latest earlier batch that it must wait for, if there is one.
    pub fn finish_batch(&mut self, batch: u64) -> Option<u64> {
        self.commit_latest();
        if batch >= self.rotate_at {
            self.rotate_at = batch + self.window;
            std::mem::swap(&mut self.previous, &mut self.current);
            self.current.clear();
        }
        let mut dependency = None;
        for ((series, field), span) in &self.batch_ranges {
            let fields = match *field {
                MULTIPLE_FIELDS => [MULTIPLE_FIELDS, ANY_SINGLE_FIELD],
                field => [field, MULTIPLE_FIELDS],
            };
            let others = fields.map(|field| (*series, field));
            let others = others
                .iter()
                .flat_map(|other| [self.current.get(other), self.previous.get(other)]);
            for (batch, pending) in others.flatten() {
                if pending.overlaps(*span) {
                    dependency = dependency.max(Some(*batch));
                }
            }
        }
        for ((series, field), span) in self.batch_ranges.drain() {
            let wildcard = (field != MULTIPLE_FIELDS).then_some(ANY_SINGLE_FIELD);
            for field in wildcard.into_iter().chain([field]) {
                let existing = self.current.entry((series, field)).or_insert((batch, span));
                *existing = (batch, existing.1.hull(span));
            }
        }
        dependency
    }

    /// Hashes measurement and tags, independent of the order of tags and of escapes.
    fn hash_series(&mut self, key: &[u8]) -> u64 {
        if self.last_series.0 == key {
            return self.last_series.1;
        }
        let mut sum = 0_u64;
        let mut start = 0;
        let ends = memchr_iter(b',', key).filter(|&index| index > 0 && key[index - 1] != b'\\');
        for end in ends.chain([key.len()]) {
            sum = sum.wrapping_add(self.hash_name(&key[start..end]));
            start = end + 1;
        }
        self.last_series.0.clear();
        self.last_series.0.extend_from_slice(key);
        self.last_series.1 = sum;
        sum
    }

    /// Hashes a name, ignoring escapes.
    fn hash_name(&self, text: &[u8]) -> u64 {
        if memchr::memchr(b'\\', text).is_none() {
            return self.hasher.hash_one(text);
        }
        let unescaped = text.iter().copied().filter(|byte| *byte != b'\\');
        self.hasher
            .hash_one(unescaped.collect::<Vec<u8>>().as_slice())
    }

    /// Hashes the field name of a line, or returns `MULTIPLE_FIELDS` if the line may have several fields. `fields` is
    /// the text from the start of the field set.
    fn hash_field(&mut self, fields: &[u8]) -> u64 {
        let equals =
            memchr_iter(b'=', fields).find(|&index| index == 0 || fields[index - 1] != b'\\');
        // A line without a field is invalid and will be rejected.
        let (name, value) = fields.split_at(equals.unwrap_or(0));
        let is_only_field = memchr2(b',', b' ', value).is_none_or(|end| value[end] == b' ');
        // A string value may contain commas and spaces. Rather than parse it, assume several fields, which is safe.
        if !is_only_field || value.starts_with(b"=\"") {
            return MULTIPLE_FIELDS;
        }
        if self.last_field.0 != name {
            self.last_field = (
                name.to_vec(),
                self.hash_name(name).max(ANY_SINGLE_FIELD + 1),
            );
        }
        self.last_field.1
    }
}

/// Returns the timestamp at the end of a line, or `i64::MAX` if it has none.
pub fn line_timestamp(line: &[u8]) -> i64 {
    let last_token = memrchr(b' ', line).map_or(&b""[..], |index| &line[index + 1..]);
    let digits = last_token.strip_prefix(b"-").unwrap_or(last_token);
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return i64::MAX;
    }
    let number = digits.iter().fold(0_i64, |sum, digit| {
        sum.wrapping_mul(10).wrapping_add(i64::from(digit - b'0'))
    });
    if digits.len() < last_token.len() {
        number.wrapping_neg()
    } else {
        number
    }
}

/// Tracks finished batches, which may finish in any order.
pub struct CompletionTracker {
    state: Mutex<CompletionState>,
    changed: Condvar,
}

struct CompletionState {
    /// The first batch that has not finished.
    next_batch: u64,
    finished_early: BTreeMap<u64, Checkpoint>,
    progress: Option<ProgressFile>,
    is_aborted: bool,
}

impl CompletionTracker {
    pub fn new(progress: Option<ProgressFile>) -> Self {
        Self {
            state: Mutex::new(CompletionState {
                next_batch: 0,
                finished_early: BTreeMap::new(),
                progress,
                is_aborted: false,
            }),
            changed: Condvar::new(),
        }
    }

    /// Waits until a batch and all before it have finished. Returns false if the import was aborted.
    pub fn wait_for(&self, batch: u64) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| {
            state.next_batch <= batch && !state.is_aborted
        });
        !state.is_aborted
    }

    /// Records that a batch has finished. `checkpoint` is the position after it.
    ///
    /// # Errors
    /// When the progress cannot be saved.
    pub fn mark_finished(&self, batch: u64, checkpoint: Checkpoint) -> io::Result<()> {
        let mut state = self.state.lock();
        if let Some(progress) = &mut state.progress {
            progress.is_incomplete |= checkpoint.is_incomplete;
        }
        state.finished_early.insert(batch, checkpoint);
        let mut latest_checkpoint = None;
        loop {
            let next = state.next_batch;
            let Some(checkpoint) = state.finished_early.remove(&next) else {
                break;
            };
            latest_checkpoint = Some(checkpoint);
            state.next_batch += 1;
        }
        self.changed.notify_all();
        match (latest_checkpoint, &mut state.progress) {
            (Some(checkpoint), Some(progress)) => progress.save(checkpoint),
            _ => Ok(()),
        }
    }

    /// Releases all waiting threads, because the import was aborted.
    pub fn abort(&self) {
        self.state.lock().is_aborted = true;
        self.changed.notify_all();
    }

    /// Returns the progress file.
    pub fn into_progress(self) -> Option<ProgressFile> {
        self.state.into_inner().progress
    }
}

#[cfg(test)]
mod tests {
    use points::{DecodeOptions, decode};

    use super::*;

    /// The batch that each of the given batches must wait for.
    fn dependencies(batches: &[&[&str]]) -> Vec<Option<u64>> {
        let mut tracker = BatchDependencies::new(10);
        let dependencies = (0..).zip(batches).map(|(number, lines)| {
            lines
                .iter()
                .for_each(|line| tracker.add_line(line.as_bytes()));
            tracker.finish_batch(number)
        });
        dependencies.collect()
    }

    #[test]
    fn batch_waits_for_an_earlier_batch_that_it_overwrites() {
        let first = "m,a=1,b=2 v=1 10\n";
        for (second, expected) in [
            ("m,a=1,b=2 v=2 10\n", Some(0)),
            (" m,b=2,a=1  v=2 10\r\n", Some(0)),
            ("m,a=\\1,b=2 x=\"a, w=1 \\\" b\",v=2 010\n", Some(0)),
            ("m,a=1,b=2 w=2 10\n", None),
            ("m,a=1,b=2 v=2 -10\n", None),
            ("m,a=1 v=2 10\n", None),
            ("m,a=1,b=2 v=2\n", None),
        ] {
            assert_eq!(
                dependencies(&[&[first], &[second]]),
                [None, expected],
                "{second}"
            );
            assert_eq!(dependencies(&[&[first, second]]), [None], "{second}");
        }
        assert_eq!(
            dependencies(&[&["m v=1\n"], &[], &["m v=2\n"]]),
            [None, None, Some(0)]
        );
        let (v, w) = ("m v=1 10\n", "m w=1 10\n");
        assert_eq!(dependencies(&[&[v], &[w], &[w, v]]), [None, None, Some(1)]);
        assert_eq!(
            dependencies(&[&[v], &["m x=1,y=2 11"], &[v]]),
            [None, None, Some(0)]
        );
    }

    /// Covers files sorted by time (as agents write them) and by series and field (as `influx_inspect` exports them).
    #[test]
    fn time_ordered_batches_do_not_wait() {
        let by_time = (0..5000).map(|n| format!("m,h={} v=1,w=2 {}\n", n % 7, n / 7));
        let by_series =
            (0..5000).map(|n| format!("m,h={} f{}=1 {}\n", n / 1000, n / 100 % 10, n % 100));
        for lines in [by_time.collect::<Vec<_>>(), by_series.collect()] {
            let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
            let batches: Vec<&[&str]> = lines.chunks(130).collect();
            assert!(dependencies(&batches).iter().all(Option::is_none));
        }
    }

    /// The values in a line according to the decoder.
    fn decoded_values(line: &str) -> Vec<String> {
        let decoded = decode(line.as_bytes(), &DecodeOptions::default());
        let tables = decoded.batch.tables.iter();
        let values = tables.flat_map(|table| {
            let point_key = format!("{} {:?} {:?}", table.measurement, table.series, table.times);
            let names = table.fields.iter().map(|field| &field.name);
            names.map(move |name| format!("{point_key} {name}"))
        });
        values.collect()
    }

    #[test]
    fn dependencies_cover_all_overwrites_seen_by_decoder() {
        let mut seed = 7_u64;
        let mut pick = |choices: &[&'static str]| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            choices[(seed >> 33) as usize % choices.len()]
        };
        let mut tracker = BatchDependencies::new(1000);
        let mut written: HashMap<String, u64> = HashMap::new();
        let (mut wait_count, mut expected) = (0, None);
        for number in 0..20_000 {
            let line = [
                pick(&["m", "m", " m", "m\\,n", "m\\ n", "n"]),
                pick(&["", ",a=1,b=2", ",b=2,a=1", ",a=x\\ y", ",a=x\\=y", ",a=\"x"]),
                pick(&[" ", "  "]),
                pick(&[
                    "v=1",
                    "w=t",
                    "v=\"a, w=1 \\\" b\"",
                    "v=2i,w=\"x y\"",
                    "f\\ k=1",
                    "f\\=k=1,v=1",
                ]),
                pick(&["", ",u=1", ",w=\"=\""]),
                pick(&[" 1", " 2", "  01", " -1", " 10"]),
                pick(&["\n", "\r\n", " \n"]),
            ]
            .concat();
            let batch = number / 3;
            let others = decoded_values(&line).into_iter().filter_map(|value| {
                let previous = written.insert(value, batch);
                previous.filter(|previous| *previous != batch)
            });
            expected = expected.max(others.max());
            tracker.add_line(line.as_bytes());
            if number % 3 == 2 {
                let actual = tracker.finish_batch(batch);
                assert!(
                    actual >= expected,
                    "{batch} {line:?}: {actual:?}, not {expected:?}"
                );
                wait_count += u32::from(expected.take().is_some());
            }
        }
        assert!(wait_count > 1000, "{wait_count}");
    }

    #[test]
    fn old_batch_ranges_are_discarded() {
        let mut tracker = BatchDependencies::new(4);
        for batch in 0..1000 {
            tracker.add_line(b"m v=1 10\n");
            for series in 0..100 {
                tracker.add_line(format!("m,s={batch}-{series} v=1 10\n").as_bytes());
            }
            assert_eq!(tracker.finish_batch(batch), batch.checked_sub(1));
            assert!(tracker.current.len() + tracker.previous.len() <= 2 * 2 * 4 * 101);
        }
    }

    #[test]
    fn batches_can_finish_out_of_order() {
        let tracker = CompletionTracker::new(None);
        tracker.mark_finished(1, Checkpoint::default()).unwrap();
        std::thread::scope(|scope| {
            let waiter = scope.spawn(|| tracker.wait_for(1));
            tracker.mark_finished(0, Checkpoint::default()).unwrap();
            assert!(waiter.join().unwrap());
            let waiter = scope.spawn(|| tracker.wait_for(2));
            tracker.abort();
            assert!(!waiter.join().unwrap());
        });
    }

    #[test]
    fn smallest_timestamp_does_not_overflow() {
        assert_eq!(line_timestamp(b" v=1 -9223372036854775808"), i64::MIN);
    }
}
