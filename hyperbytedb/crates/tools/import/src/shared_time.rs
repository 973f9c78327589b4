//! Decides when the lines of a pipe that have no timestamp need a new time.
//!
//! Such lines share a time, so that the values of one reading form one point. But a value that arrives after a pause is
//! the next reading, and must not replace the previous one. It gets a new time without starting a new request: if the
//! reader had to wait for the node, it would miss the next pauses. Where it has to wait all the same, any value that
//! has piled up meanwhile may be the next reading.

use std::collections::HashMap;
use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use memchr::{memchr2, memchr3};

/// The values that have got the current time.
#[derive(Default)]
pub struct SharedTimeValues {
    hasher: RandomState,
    /// For the hash of each series and field, the number of pauses before its value arrived.
    arrivals: HashMap<u64, u64, RandomState>,
    pause_count: u64,
    /// The value of `pause_count` from which on the reader sees every pause again.
    backlog_end: u64,
}

impl SharedTimeValues {
    pub fn record_pause(&mut self) {
        self.pause_count += 1;
    }

    /// Notes that the reader has not watched the pipe for a while, and may have missed pauses.
    pub fn record_wait(&mut self) {
        // The next pause may be an old one, which was held back with the lines that showed the format.
        self.backlog_end = self.pause_count + 2;
    }

    /// Forgets the values, because the next lines get a new time.
    pub fn clear(&mut self) {
        self.arrivals.clear();
    }

    /// Adds a line, given as the hash of its series and its field set. Returns true if it needs a new time.
    pub fn add(&mut self, series: u64, fields: &[u8]) -> bool {
        let needs_new_time = self.insert(series, fields);
        if needs_new_time {
            self.clear();
            self.insert(series, fields);
        }
        needs_new_time
    }

    /// Returns true if one of the values replaces one from before a pause, which may have been missed.
    fn insert(&mut self, series: u64, mut fields: &[u8]) -> bool {
        let has_backlog = self.pause_count < self.backlog_end;
        while let Some((name, rest)) = split_first_field(fields) {
            let key = self.hasher.hash_one((series, name));
            let earlier = self.arrivals.insert(key, self.pause_count);
            if earlier.is_some_and(|earlier| has_backlog || earlier < self.pause_count) {
                return true;
            }
            fields = rest;
        }
        false
    }
}

/// The name of the first field of a field set, and the fields after it.
fn split_first_field(fields: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut name_end = 0;
    loop {
        name_end += memchr2(b'=', b'\\', fields.get(name_end..)?)?;
        if fields[name_end] == b'=' {
            break;
        }
        name_end += 2;
    }

    let name = &fields[..name_end];
    let mut rest = &fields[name_end + 1..];
    let mut is_in_string = false;
    while let Some(index) = memchr3(b',', b'"', b'\\', rest) {
        let byte = rest[index];
        rest = &rest[index + 1..];
        match byte {
            b',' if !is_in_string => return Some((name, rest)),
            b'"' => is_in_string = !is_in_string,
            b'\\' => rest = rest.get(1..).unwrap_or_default(),
            _ => {}
        }
    }
    Some((name, &[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The indexes of the steps that get a new time. An empty step is a pause.
    fn new_times(steps: &[(u64, &str)]) -> Vec<usize> {
        let mut values = SharedTimeValues::default();
        let mut indexes = Vec::new();
        for (index, (series, fields)) in steps.iter().enumerate() {
            if fields.is_empty() {
                values.record_pause();
            } else if values.add(*series, fields.as_bytes()) {
                indexes.push(index);
            }
        }
        indexes
    }

    const PAUSE: (u64, &str) = (0, "");

    #[test]
    fn value_gets_a_new_time_only_if_it_replaces_one_from_before_a_pause() {
        let (first, second) = ((1, "v=1"), (2, "v=1"));
        assert_eq!(new_times(&[first, first, second]), [0; 0]);
        assert_eq!(new_times(&[first, PAUSE, second, (1, "w=1")]), [0; 0]);
        assert_eq!(new_times(&[first, PAUSE, first, PAUSE, first]), [2, 4]);
        assert_eq!(new_times(&[first, PAUSE, second, first, first]), [3]);
        assert_eq!(new_times(&[first, second, PAUSE, first, second]), [3]);
    }

    #[test]
    fn repeated_value_after_a_wait_gets_a_new_time_until_the_second_pause() {
        let mut values = SharedTimeValues::default();
        values.record_wait();
        assert!(!values.add(1, b"v=1"));

        for has_backlog in [true, true, false] {
            assert!(values.add(1, b"v=2"));
            assert_eq!(values.add(1, b"v=3"), has_backlog);
            values.record_pause();
        }
    }

    #[test]
    fn field_names_are_found_between_strings_and_escapes() {
        let first = (1, r#"a\=b=1,s="x\",v=2\\",w=3i"#);
        for (fields, is_replaced) in [
            (r"a\=b=2", true),
            ("u=1,w=1i", true),
            ("s=\"\"", true),
            ("v=1", false),
            ("b=1,a=\"", false),
            ("a\\", false),
        ] {
            let indexes = new_times(&[first, PAUSE, (1, fields)]);
            assert_eq!(indexes == [2], is_replaced, "{fields}");
        }
    }
}
