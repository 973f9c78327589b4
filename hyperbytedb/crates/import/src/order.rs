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

use super::progress::{Mark, Progress};

/// A series and one of its fields.
type Values = (u64, u64);
/// Represents the fields of a line that has several.
const SEVERAL: u64 = 0;
/// Represents any field of lines that have only one.
const ONE: u64 = 1;

/// The time range of some points.
#[derive(Clone, Copy)]
struct Times {
    first: i64,
    last: i64,
}

impl Times {
    fn add(&mut self, other: Times) {
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
    }

    fn overlap(self, other: Times) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

/// The time ranges written by pending batches, each with its latest batch.
type Written = HashMap<Values, (u64, Times), RandomState>;

/// Remembers the time ranges of the latest batches.
pub struct Order {
    hasher: RandomState,
    /// The maximum number of pending batches.
    window: u64,
    /// The batch at which `old` is discarded.
    turn: u64,
    new: Written,
    old: Written,
    /// The time ranges of the current batch.
    batch: HashMap<Values, Times, RandomState>,
    /// The time range of the last lines, which is not yet in `batch`.
    latest: Option<(Values, Times)>,
    /// The key and hash of the last line's measurement and tags, which the next line often repeats. The same for its
    /// field.
    series: (Vec<u8>, u64),
    field: (Vec<u8>, u64),
}

impl Order {
    pub fn new(window: u64) -> Self {
        Self {
            hasher: RandomState::default(),
            window,
            turn: window,
            new: HashMap::default(),
            old: HashMap::default(),
            batch: HashMap::default(),
            latest: None,
            series: (Vec::new(), 0),
            field: (Vec::new(), 0),
        }
    }

    /// Adds a line to the current batch.
    pub fn take(&mut self, line: &[u8]) {
        let line = line.trim_ascii();
        let key_end = memchr_iter(b' ', line).find(|&at| at == 0 || line[at - 1] != b'\\');
        let (key, rest) = line.split_at(key_end.unwrap_or(line.len()));
        let values = (self.series(key), self.field(rest.trim_ascii_start()));
        let time = time(rest);
        let times = Times {
            first: time,
            last: time,
        };
        match &mut self.latest {
            Some((latest, known)) if *latest == values => known.add(times),
            _ => {
                self.settle();
                self.latest = Some((values, times));
            }
        }
    }

    fn settle(&mut self) {
        if let Some((values, times)) = self.latest.take() {
            let known = self.batch.entry(values).or_insert(times);
            known.add(times);
        }
    }

    /// Ends a batch. Returns the latest earlier batch that it must wait for, if there is one.
    pub fn end(&mut self, batch: u64) -> Option<u64> {
        self.settle();
        if batch >= self.turn {
            self.turn = batch + self.window;
            std::mem::swap(&mut self.old, &mut self.new);
            self.new.clear();
        }
        let mut before = None;
        for ((series, field), times) in &self.batch {
            let fields = match *field {
                SEVERAL => [SEVERAL, ONE],
                field => [field, SEVERAL],
            };
            let others = fields.map(|field| (*series, field));
            let others = others
                .iter()
                .flat_map(|other| [self.new.get(other), self.old.get(other)]);
            for (batch, written) in others.flatten() {
                if written.overlap(*times) {
                    before = before.max(Some(*batch));
                }
            }
        }
        for ((series, field), times) in self.batch.drain() {
            let also = (field != SEVERAL).then_some(ONE);
            for field in also.into_iter().chain([field]) {
                let known = self.new.entry((series, field)).or_insert((batch, times));
                known.0 = batch;
                known.1.add(times);
            }
        }
        before
    }

    /// Hashes measurement and tags, independent of the order of tags and of escapes.
    fn series(&mut self, key: &[u8]) -> u64 {
        if self.series.0 == key {
            return self.series.1;
        }
        let (mut sum, mut start) = (0_u64, 0);
        let ends = memchr_iter(b',', key).filter(|&at| at > 0 && key[at - 1] != b'\\');
        for end in ends.chain([key.len()]) {
            sum = sum.wrapping_add(self.name(&key[start..end]));
            start = end + 1;
        }
        self.series.0.clear();
        self.series.0.extend_from_slice(key);
        self.series.1 = sum;
        sum
    }

    /// Hashes a text, independent of escapes.
    fn name(&self, text: &[u8]) -> u64 {
        if memchr::memchr(b'\\', text).is_none() {
            return self.hasher.hash_one(text);
        }
        let plain = text.iter().copied().filter(|byte| *byte != b'\\');
        self.hasher.hash_one(plain.collect::<Vec<u8>>().as_slice())
    }

    /// Hashes the field of a line, given the text from its fields on.
    fn field(&mut self, fields: &[u8]) -> u64 {
        let equals = memchr_iter(b'=', fields).find(|&at| at == 0 || fields[at - 1] != b'\\');
        // A line without a field is invalid and will be rejected.
        let (name, value) = fields.split_at(equals.unwrap_or(0));
        let is_alone = memchr2(b',', b' ', value).is_none_or(|end| value[end] == b' ');
        // A comma may belong to a string instead of separating fields, but treating it as a separator is harmless.
        if !is_alone || value.starts_with(b"=\"") {
            return SEVERAL;
        }
        if self.field.0 != name {
            self.field = (name.to_vec(), self.name(name).max(ONE + 1));
        }
        self.field.1
    }
}

/// The time at the end of a line. Lines without a time get the time of their arrival. They share a single value here,
/// so that their batches are written in order.
fn time(line: &[u8]) -> i64 {
    let last = memrchr(b' ', line).map_or(&b""[..], |at| &line[at + 1..]);
    let digits = last.strip_prefix(b"-").unwrap_or(last);
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return i64::MAX;
    }
    let number = digits.iter().fold(0_i64, |sum, digit| {
        sum.wrapping_mul(10).wrapping_add(i64::from(digit - b'0'))
    });
    if digits.len() < last.len() {
        -number
    } else {
        number
    }
}

/// Tracks finished batches, which may finish in any order.
pub struct Ended {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    /// The first batch that has not finished.
    next: u64,
    later: BTreeMap<u64, Mark>,
    progress: Option<Progress>,
    is_over: bool,
}

impl Ended {
    pub fn new(progress: Option<Progress>) -> Self {
        Self {
            state: Mutex::new(State {
                next: 0,
                later: BTreeMap::new(),
                progress,
                is_over: false,
            }),
            changed: Condvar::new(),
        }
    }

    /// Waits until a batch and all before it have finished. Returns false if the import was aborted.
    pub fn wait_for(&self, batch: u64) -> bool {
        let mut state = self.state.lock();
        self.changed
            .wait_while(&mut state, |state| state.next <= batch && !state.is_over);
        !state.is_over
    }

    /// Records that a batch has finished. `mark` is the position after it.
    ///
    /// # Errors
    /// When the progress cannot be saved.
    pub fn end(&self, batch: u64, mark: Mark) -> io::Result<()> {
        let mut state = self.state.lock();
        if let Some(progress) = &mut state.progress {
            progress.is_incomplete |= mark.is_incomplete;
        }
        state.later.insert(batch, mark);
        let mut reached = None;
        loop {
            let next = state.next;
            let Some(mark) = state.later.remove(&next) else {
                break;
            };
            reached = Some(mark);
            state.next += 1;
        }
        self.changed.notify_all();
        match (reached, &mut state.progress) {
            (Some(mark), Some(progress)) => progress.note(mark),
            _ => Ok(()),
        }
    }

    /// Releases all waiting threads, because the import was aborted.
    pub fn give_up(&self) {
        self.state.lock().is_over = true;
        self.changed.notify_all();
    }

    /// Returns the progress file.
    pub fn into_progress(self) -> Option<Progress> {
        self.state.into_inner().progress
    }
}

#[cfg(test)]
mod tests {
    use points::{DecodeOptions, decode};

    use super::*;

    /// The batch that each of the given batches must wait for.
    fn waits(batches: &[&[&str]]) -> Vec<Option<u64>> {
        let mut order = Order::new(10);
        let ended = (0..).zip(batches).map(|(number, lines)| {
            lines.iter().for_each(|line| order.take(line.as_bytes()));
            order.end(number)
        });
        ended.collect()
    }

    #[test]
    fn who_writes_a_value_again_waits_for_the_first() {
        let first = "m,a=1,b=2 v=1 10\n";
        for (again, wanted) in [
            ("m,a=1,b=2 v=2 10\n", Some(0)),
            (" m,b=2,a=1  v=2 10\r\n", Some(0)),
            ("m,a=\\1,b=2 x=\"a, w=1 \\\" b\",v=2 010\n", Some(0)),
            ("m,a=1,b=2 w=2 10\n", None),
            ("m,a=1,b=2 v=2 -10\n", None),
            ("m,a=1 v=2 10\n", None),
            ("m,a=1,b=2 v=2\n", None),
        ] {
            assert_eq!(waits(&[&[first], &[again]]), [None, wanted], "{again}");
            assert_eq!(waits(&[&[first, again]]), [None], "{again}");
        }
        assert_eq!(
            waits(&[&["m v=1\n"], &[], &["m v=2\n"]]),
            [None, None, Some(0)]
        );
        let (v, w) = ("m v=1 10\n", "m w=1 10\n");
        assert_eq!(waits(&[&[v], &[w], &[w, v]]), [None, None, Some(1)]);
        assert_eq!(
            waits(&[&[v], &["m x=1,y=2 11"], &[v]]),
            [None, None, Some(0)]
        );
    }

    /// Sorted by time, as agents write, and by series and field, as influx_inspect does.
    #[test]
    fn files_that_go_on_in_time_are_written_side_by_side() {
        let by_time = (0..5000).map(|n| format!("m,h={} v=1,w=2 {}\n", n % 7, n / 7));
        let by_series =
            (0..5000).map(|n| format!("m,h={} f{}=1 {}\n", n / 1000, n / 100 % 10, n % 100));
        for lines in [by_time.collect::<Vec<_>>(), by_series.collect()] {
            let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
            let batches: Vec<&[&str]> = lines.chunks(130).collect();
            assert!(waits(&batches).iter().all(Option::is_none));
        }
    }

    /// The values in a line according to the decoder.
    fn values_of(line: &str) -> Vec<String> {
        let decoded = decode(line.as_bytes(), &DecodeOptions::default());
        let tables = decoded.batch.tables.iter();
        let values = tables.flat_map(|table| {
            let of = format!("{} {:?} {:?}", table.measurement, table.series, table.times);
            let names = table.fields.iter().map(|field| &field.name);
            names.map(move |name| format!("{of} {name}"))
        });
        values.collect()
    }

    #[test]
    fn it_finds_the_values_that_the_decoder_finds() {
        let mut seed = 7_u64;
        let mut any = |of: &[&'static str]| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            of[(seed >> 33) as usize % of.len()]
        };
        let mut order = Order::new(1000);
        let mut written: HashMap<String, u64> = HashMap::new();
        let (mut waits, mut wanted) = (0, None);
        for number in 0..20_000 {
            let line = [
                any(&["m", "m", " m", "m\\,n", "m\\ n", "n"]),
                any(&["", ",a=1,b=2", ",b=2,a=1", ",a=x\\ y", ",a=x\\=y", ",a=\"x"]),
                any(&[" ", "  "]),
                any(&[
                    "v=1",
                    "w=t",
                    "v=\"a, w=1 \\\" b\"",
                    "v=2i,w=\"x y\"",
                    "f\\ k=1",
                    "f\\=k=1,v=1",
                ]),
                any(&["", ",u=1", ",w=\"=\""]),
                any(&[" 1", " 2", "  01", " -1", " 10"]),
                any(&["\n", "\r\n", " \n"]),
            ]
            .concat();
            let batch = number / 3;
            let others = values_of(&line).into_iter().filter_map(|value| {
                let before = written.insert(value, batch);
                before.filter(|before| *before != batch)
            });
            wanted = wanted.max(others.max());
            order.take(line.as_bytes());
            if number % 3 == 2 {
                let found = order.end(batch);
                assert!(
                    found >= wanted,
                    "{batch} {line:?}: {found:?}, not {wanted:?}"
                );
                waits += u32::from(wanted.take().is_some());
            }
        }
        assert!(waits > 1000, "{waits}");
    }

    #[test]
    fn what_is_long_written_is_forgotten() {
        let mut order = Order::new(4);
        for batch in 0..1000 {
            order.take(b"m v=1 10\n");
            for series in 0..100 {
                order.take(format!("m,s={batch}-{series} v=1 10\n").as_bytes());
            }
            assert_eq!(order.end(batch), batch.checked_sub(1));
            assert!(order.new.len() + order.old.len() <= 2 * 2 * 4 * 101);
        }
    }

    #[test]
    fn batches_may_end_in_any_order() {
        let ended = Ended::new(None);
        ended.end(1, Mark::default()).unwrap();
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| ended.wait_for(1));
            ended.end(0, Mark::default()).unwrap();
            assert!(waiting.join().unwrap());
            let waiting = scope.spawn(|| ended.wait_for(2));
            ended.give_up();
            assert!(!waiting.join().unwrap());
        });
    }
}
