//! Measurements whose reads are hard to keep within a memory limit, and a model of their values.
//!
//! Each has one series on the first day of 1970. Every value is a function of its line's number.

use std::collections::HashMap;
use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};

use process_tests::random::SeededRng;

/// About the largest body that the tests send.
const BODY_BYTES: usize = 1 << 20;
const SPARSE_FIELDS: u64 = 300;
/// The field that remote read returns.
pub const VALUE_FIELD: &str = "value";
pub const TEXT_FIELD: &str = "message";
/// A search looks for texts with this word, or for values below [`SOUGHT_BELOW`].
pub const SOUGHT_WORD: &str = "timeout";
pub const SOUGHT_BELOW: f64 = 2.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// 64 MB of log lines at full size, most of which come in one burst.
    LongTexts,
    /// Each line has one of many fields.
    SparseFields,
    LongSeries,
}

pub const SHAPES: [Shape; 3] = [Shape::LongTexts, Shape::SparseFields, Shape::LongSeries];

/// The values that a read asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    All,
    /// The few values of [`Shape::sought_field`] that a condition accepts.
    Search,
    /// The last value of each field, with the time 0.
    Last,
    /// All values of [`VALUE_FIELD`].
    Samples,
}

/// The number of some values, and a hash that does not depend on their order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Digest {
    pub count: u64,
    hash: u64,
}

impl Digest {
    pub fn add(&mut self, time_ms: u64, field: &str, value: &str) {
        let mut hasher = DefaultHasher::new();
        (time_ms, field).hash(&mut hasher);
        match value.parse::<f64>() {
            Ok(number) => number.to_bits().hash(&mut hasher),
            Err(_) => value.trim_matches('"').hash(&mut hasher),
        }

        self.count += 1;
        self.hash = self.hash.wrapping_add(hasher.finish());
    }
}

/// The points of a shape.
#[derive(Debug, Clone, Copy)]
pub struct Points {
    pub shape: Shape,
    pub seed: u64,
    /// The share of the shape's full size.
    pub size_percent: u64,
    /// Whether [`Points::repeated_body`] was written.
    pub has_repeats: bool,
}

impl Shape {
    pub fn measurement(self) -> &'static str {
        match self {
            Shape::LongTexts => "logs",
            Shape::SparseFields => "signals",
            Shape::LongSeries => "meter",
        }
    }

    pub fn sought_field(self) -> &'static str {
        match self {
            Shape::LongTexts => TEXT_FIELD,
            Shape::SparseFields | Shape::LongSeries => VALUE_FIELD,
        }
    }
}

impl Points {
    fn lines(self) -> u64 {
        let full_size = match self.shape {
            Shape::LongTexts => 16_000,
            Shape::SparseFields => 30_000,
            Shape::LongSeries => 1_000_000,
        };
        full_size * self.size_percent / 100
    }

    /// They are far apart, so that most rows lie between them and must be merged.
    fn repeated_lines(self) -> [u64; 2] {
        [self.lines() / 10, self.lines() - 1]
    }

    fn time_ms(self, line: u64) -> u64 {
        match self.shape {
            Shape::LongTexts => line + line.saturating_sub(self.lines() - 1_000) * 60_000,
            Shape::SparseFields | Shape::LongSeries => line * 50,
        }
    }

    /// The field of a line, and its value in line protocol.
    fn field(self, line: u64) -> (String, String) {
        let rng = &mut SeededRng::new(self.seed.wrapping_add(line));
        let change = u64::from(self.has_repeats && self.repeated_lines().contains(&line));
        let number = rng.below_u64(100) + change;

        let field = match self.shape {
            Shape::LongTexts => {
                let word = if number < 2 { SOUGHT_WORD } else { "done" };
                let trace = rng.text(800).repeat(5);
                return (TEXT_FIELD.into(), format!("\"{number}-{word}-{trace}\""));
            }
            Shape::SparseFields => rng.below_u64(SPARSE_FIELDS),
            Shape::LongSeries => 0,
        };
        match field {
            0 => (VALUE_FIELD.into(), (number % 50).to_string()),
            _ => (format!("signal{field}"), number.to_string()),
        }
    }

    fn write_line(self, line: u64, body: &mut String) {
        let (field, value) = self.field(line);
        let measurement = self.shape.measurement();
        let time_ms = self.time_ms(line);
        writeln!(body, "{measurement},host=a {field}={value} {time_ms}000000").unwrap();
    }

    /// Passes all lines to `write`, in several bodies.
    pub fn write_bodies(self, mut write: impl FnMut(&str)) {
        let mut body = String::new();
        for line in 0..self.lines() {
            self.write_line(line, &mut body);
            if body.len() > BODY_BYTES || line + 1 == self.lines() || line.is_multiple_of(5_000) {
                write(&std::mem::take(&mut body));
            }
        }
    }

    /// Two points again, with other values.
    pub fn repeated_body(&mut self) -> String {
        self.has_repeats = true;

        let mut body = String::new();
        for line in self.repeated_lines() {
            self.write_line(line, &mut body);
        }
        body
    }

    pub fn expected(self) -> Expected {
        let mut expected = Expected::default();
        let mut last_values = HashMap::new();
        for line in 0..self.lines() {
            let (field, value) = self.field(line);
            let time_ms = self.time_ms(line);
            let is_small = value.parse().is_ok_and(|number: f64| number < SOUGHT_BELOW);

            expected.all.add(time_ms, &field, &value);
            if field == VALUE_FIELD {
                expected.samples.add(time_ms, &field, &value);
            }
            if field == self.shape.sought_field() && (is_small || value.contains(SOUGHT_WORD)) {
                expected.search.add(time_ms, &field, &value);
            }
            last_values.insert(field, value);
        }

        for (field, value) in last_values {
            expected.last.add(0, &field, &value);
        }
        expected
    }
}

/// The right answer for each selection.
#[derive(Default)]
pub struct Expected {
    all: Digest,
    search: Digest,
    last: Digest,
    samples: Digest,
}

impl Expected {
    pub fn of(&self, selection: Selection) -> Digest {
        match selection {
            Selection::All => self.all,
            Selection::Search => self.search,
            Selection::Last => self.last,
            Selection::Samples => self.samples,
        }
    }
}
