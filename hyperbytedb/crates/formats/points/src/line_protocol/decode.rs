//! Decodes the body of a write into a batch.

use std::borrow::Cow;
use std::hash::BuildHasher;

use foldhash::quality::RandomState;
use hashbrown::{HashMap, HashTable};

use super::builder::{TableBuilder, field_type};
use super::fields::{FieldKey, FieldScanner, ParsedField, ParsedValue};
use super::key::{KeyParts, key_end, split_key, unescape_name, unescape_tag};
use super::line::{line_end, skip_blanks};
use super::print::push_series;
use super::time::scan_time;
use super::{LineError, LineErrorKind, MAX_KEY_LENGTH, Precision};
use crate::batch::{Batch, Table, TagSet};
use crate::excerpt::excerpt;
use crate::utf8::lossy_utf8;

/// The maximum number of rejected lines that are reported individually; further ones are only counted.
pub const MAX_ERRORS: usize = 1000;
/// The longest line that an error quotes whole.
const MAX_QUOTED_LINE_BYTES: usize = 8 << 10;
/// A list of errors ends with the one that takes it beyond this length.
const MAX_ERROR_TEXT_BYTES: usize = 256 << 10;

/// The most measurements that a [`TimeFields`] names.
const MAX_TIME_FIELD_MEASUREMENTS: usize = 20;

/// The options for decoding a request body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecodeOptions {
    /// The unit of the timestamps.
    pub precision: Precision,
    /// The time of points without a timestamp, in nanoseconds since 1970. It is
    /// truncated to whole units of `precision`.
    pub default_time_ns: i64,
    /// Decoding stops at the first point beyond this number.
    pub max_points: usize,
    /// Whether `1u` is an unsigned integer. InfluxDB 1.x as distributed rejects
    /// it as `invalid number`.
    pub allow_unsigned: bool,
}

impl Default for DecodeOptions {
    fn default() -> DecodeOptions {
        DecodeOptions {
            precision: Precision::Nanosecond,
            default_time_ns: 0,
            max_points: usize::MAX,
            allow_unsigned: true,
        }
    }
}

/// The result of decoding a request body.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DecodeResult {
    /// One row for each accepted line, in their order. A measurement whose rows
    /// have few fields in common may have several tables.
    pub batch: Batch,
    /// The lines that do not parse, at most [`MAX_ERRORS`] of them.
    pub errors: Vec<LineError>,
    /// The number of all lines that do not parse.
    pub failed_lines: usize,
    /// True if InfluxDB cannot parse one of them either.
    pub fails_in_influxdb: bool,
    /// The lines with a string in which bytes that are not UTF-8 were replaced.
    pub repaired_lines: usize,
    pub time_fields: TimeFields,
    /// The points that parse but that InfluxDB would drop.
    pub dropped: DroppedPoints,
    /// Lines that are neither blank nor comments.
    pub lines: usize,
    /// Lines that parse, dropped ones included.
    pub points: usize,
    /// True if there are more than `max_points` points; the rest was not decoded.
    pub too_many_points: bool,
}

impl DecodeResult {
    /// The first error messages, one per line, as InfluxDB returns them. `None` if every line parses.
    pub fn error_text(&self) -> Option<String> {
        let (first, others) = self.errors.split_first()?;

        let mut text = first.to_string();
        for error in others {
            if text.len() > MAX_ERROR_TEXT_BYTES {
                text.push_str("\n…");
                break;
            }
            text.push('\n');
            text.push_str(&error.to_string());
        }
        Some(text)
    }
}

/// Points that are rejected for their contents.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DroppedPoints {
    pub points: usize,
    /// The single reason that InfluxDB reports for all dropped points. It refers to the first point with a tag named
    /// `time` or, if there is none, to the first point whose only field is `time`.
    pub reason: Option<String>,
}

/// Where points were accepted without their field `time`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TimeFields(Vec<String>);

impl TimeFields {
    /// Notes a point of this measurement.
    #[cold]
    pub fn add(&mut self, measurement: &str) {
        let has_room = self.0.len() < MAX_TIME_FIELD_MEASUREMENTS;
        if has_room && self.0.iter().all(|known| known != measurement) {
            self.0.push(measurement.to_string());
        }
    }

    /// The first few measurements, each once.
    #[must_use]
    pub fn measurements(&self) -> &[String] {
        &self.0
    }
}

/// Decodes a body of line protocol. A rejected line does not affect the others.
///
/// Memory is bounded by a small multiple of the body's length and about half a
/// kilobyte for each distinct measurement.
pub fn decode(body: &[u8], options: &DecodeOptions) -> DecodeResult {
    decode_with_aliases(body, options, &|_| None)
}

/// Returns the measurement that a name stands for, if it is an alias.
pub type Aliases<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Like [`decode`], but for a body that may use several names for one measurement. Aliases must be resolved while
/// decoding, because a batch keeps the order of lines only within a measurement.
pub fn decode_with_aliases(
    body: &[u8],
    options: &DecodeOptions,
    aliases: Aliases<'_>,
) -> DecodeResult {
    let mut decoder = LineDecoder::new(body, options, aliases);
    let mut fields = Vec::new();
    let mut position = 0;
    while position < body.len() {
        let end = line_end(body, position);
        let start = skip_blanks(&body[..end], position);
        position = end + 1;
        if matches!(body[..end].get(start), None | Some(b'#')) {
            continue;
        }
        // Unbalanced quotes let a line run on to the end of the body.
        let line = &body[start..end];
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        // Accept Windows line endings.
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        if line.is_empty() {
            continue;
        }
        if !decoder.decode_line(line, start, &mut fields) {
            decoder.decoded.too_many_points = true;
            break;
        }
    }
    decoder.finish()
}

/// The table and series that a series key maps to. Valid only while the table is at the same generation.
#[derive(Clone, Copy)]
struct SeriesLocation {
    table: u32,
    generation: u32,
    series: u32,
}

struct LineDecoder<'a> {
    options: DecodeOptions,
    aliases: Aliases<'a>,
    default_time: i64,
    /// Whether the whole body is valid UTF-8.
    is_utf8: bool,
    /// Maps each series key to its location, both as written and in canonical form if that differs.
    locations: HashMap<Cow<'a, [u8]>, SeriesLocation, RandomState>,
    hasher: RandomState,
    tables: Vec<TableBuilder>,
    /// The tables by measurement.
    table_index: HashTable<u32>,
    finished: Vec<Table>,
    /// The parsed series key of the current line. Only set if the key was not found in `locations`.
    key: KeyParts<'a>,
    time_tag_measurement: Option<String>,
    time_field_measurement: Option<String>,
    decoded: DecodeResult,
}

/// A valid line, apart from its fields.
struct Row<'a> {
    key: &'a [u8],
    time: i64,
    /// The length of the line, once it is repaired.
    bytes: usize,
    /// Whether a string has bytes that are not UTF-8.
    needs_repair: bool,
}

impl<'a> LineDecoder<'a> {
    fn new(body: &'a [u8], options: &DecodeOptions, aliases: Aliases<'a>) -> LineDecoder<'a> {
        let hasher = RandomState::default();
        LineDecoder {
            options: *options,
            aliases,
            default_time: options.precision.truncate(options.default_time_ns),
            is_utf8: str::from_utf8(body).is_ok(),
            locations: HashMap::with_hasher(hasher.clone()),
            hasher,
            tables: Vec::new(),
            table_index: HashTable::new(),
            finished: Vec::new(),
            key: KeyParts::default(),
            time_tag_measurement: None,
            time_field_measurement: None,
            decoded: DecodeResult::default(),
        }
    }

    /// Decodes one line; `fields` is a reusable buffer. Returns `false` if there are too many points.
    fn decode_line(
        &mut self,
        line: &'a [u8],
        offset: usize,
        fields: &mut Vec<ParsedField<'a>>,
    ) -> bool {
        self.decoded.lines += 1;
        match self.decode_point(line, fields) {
            Ok(accepted) => accepted,
            Err(reason) => {
                self.decoded.failed_lines += 1;
                self.decoded.fails_in_influxdb |= !reason.is_stored_by_influxdb();
                if self.decoded.errors.len() < MAX_ERRORS {
                    let line = excerpt(line, MAX_QUOTED_LINE_BYTES);
                    self.decoded.errors.push(LineError {
                        line,
                        offset,
                        reason,
                    });
                }
                true
            }
        }
    }

    fn decode_point(
        &mut self,
        line: &'a [u8],
        fields: &mut Vec<ParsedField<'a>>,
    ) -> Result<bool, LineErrorKind> {
        let end = key_end(line);
        let key = &line[..end.unwrap_or(line.len())];
        let mut location = end.and_then(|_| self.find_location(key));
        if location.is_none() {
            split_key(key, end.is_some(), &mut self.key)?;
            if key.len() > MAX_KEY_LENGTH {
                return Err(LineErrorKind::KeyTooLong(key.len()));
            }
        }

        let scanner = FieldScanner {
            line,
            key_end: key.len(),
            allow_unsigned: self.options.allow_unsigned,
        };
        let (fields_end, value_error) = match location {
            Some(location) => {
                scanner.scan(self.tables[location.table as usize].key_prefixes(), fields)?
            }
            None => scanner.scan(std::iter::empty(), fields)?,
        };

        let time = scan_time(line, fields_end, self.options.precision)?;
        if let Some(value_error) = value_error {
            return Err(value_error);
        }
        let repair_bytes = if self.is_utf8 {
            0
        } else {
            bytes_added_by_repair(key, fields)?
        };

        if self.decoded.points == self.options.max_points {
            return Ok(false);
        }

        let row = Row {
            key,
            time: time.unwrap_or(self.default_time),
            bytes: line.len() + 1 + repair_bytes,
            needs_repair: repair_bytes > 0,
        };
        if let Some(cached) = location
            && self.rotate_if_full(cached.table, fields.len(), row.bytes)
        {
            // The fields refer to columns of the table that was just finished, so scan them again.
            scanner.scan(std::iter::empty(), fields)?;
            split_key(key, true, &mut self.key)?;
            location = None;
        }

        self.store(&row, location, fields)?;
        self.decoded.points += 1;
        Ok(true)
    }

    /// The table and series of a key that was seen before.
    fn find_location(&self, key: &[u8]) -> Option<SeriesLocation> {
        let location = *self.locations.get(key)?;
        let is_current = self.tables[location.table as usize].generation == location.generation;
        is_current.then_some(location)
    }

    /// Starts another table if the next row does not fit. Returns true in that case.
    fn rotate_if_full(&mut self, table: u32, field_count: usize, bytes: usize) -> bool {
        let builder = &mut self.tables[table as usize];
        let is_full = !builder.is_empty() && !builder.has_capacity(field_count, bytes);
        if is_full {
            self.finished.push(builder.finish());
        }
        is_full
    }

    fn store(
        &mut self,
        row: &Row<'a>,
        location: Option<SeriesLocation>,
        fields: &mut Vec<ParsedField<'a>>,
    ) -> Result<(), LineErrorKind> {
        let table = match location {
            Some(location) => location.table,
            None => self.get_or_create_table()?,
        };

        if location.is_none() && self.key.tags.iter().any(|(key, _)| *key == b"time") {
            let measurement = &self.tables[table as usize].measurement;
            self.decoded.dropped.points += 1;
            self.time_tag_measurement
                .get_or_insert_with(|| measurement.clone());
            return Ok(());
        }

        let field_count = fields.len();
        fields.retain(|field| !is_time(field));
        if fields.is_empty() {
            if field_count > 0 {
                let measurement = &self.tables[table as usize].measurement;
                self.decoded.dropped.points += 1;
                self.time_field_measurement
                    .get_or_insert_with(|| measurement.clone());
                // At this point InfluxDB has already added the series to its index.
                if location.is_none() {
                    self.get_or_create_series(table, row.key)?;
                }
            }
            return Ok(());
        }

        let series = match location {
            Some(location) => location.series,
            None => {
                self.rotate_if_full(table, fields.len(), row.bytes);
                self.get_or_create_series(table, row.key)?
            }
        };

        let builder = &mut self.tables[table as usize];
        for (position, field) in fields.iter().enumerate() {
            let column = resolve_column(builder, field, &self.hasher)?;
            if row.needs_repair {
                set_repaired(builder, position, column, &field.value);
            } else {
                builder.set(position, column, &field.value);
            }
        }
        if row.needs_repair {
            self.decoded.repaired_lines += 1;
        }
        if fields.len() < field_count {
            self.decoded.time_fields.add(&builder.measurement);
        }
        builder.end_row(series, row.time, row.bytes);
        Ok(())
    }

    /// The table of the current measurement, created if necessary.
    fn get_or_create_table(&mut self) -> Result<u32, LineErrorKind> {
        let name = unescape_name(self.key.measurement);
        let name = as_utf8(&name)?;
        let aliased = (self.aliases)(name);
        let name = aliased.as_deref().unwrap_or(name);
        let tables = &self.tables;
        let hasher = &self.hasher;
        let hash = |index: &u32| hasher.hash_one(tables[*index as usize].measurement.as_str());
        let existing = self.table_index.find(hasher.hash_one(name), |&index| {
            tables[index as usize].measurement == name
        });
        if let Some(existing) = existing {
            return Ok(*existing);
        }
        let table = tables.len() as u32;
        self.table_index
            .insert_unique(hasher.hash_one(name), table, hash);
        self.tables.push(TableBuilder::new(name.to_owned()));
        Ok(table)
    }

    /// The index of the current series in `table`, added if necessary.
    fn get_or_create_series(&mut self, table: u32, key: &'a [u8]) -> Result<u32, LineErrorKind> {
        let mut tags = Vec::with_capacity(self.key.tags.len());
        for (key, value) in &self.key.tags {
            let key = unescape_tag(key);
            let value = unescape_tag(value);
            tags.push((as_utf8(&key)?.to_owned(), as_utf8(&value)?.to_owned()));
        }
        let is_sorted = tags.is_sorted();
        if !is_sorted {
            tags.sort_unstable();
        }
        let builder = &mut self.tables[table as usize];
        let mut canonical = None;
        if !is_sorted
            || key.contains(&b'\\')
            || self.key.measurement != builder.measurement.as_bytes()
        {
            let mut canonical_key = Vec::with_capacity(key.len());
            push_series(&mut canonical_key, &builder.measurement, &tags);
            canonical = Some(canonical_key).filter(|canonical_key| canonical_key != key);
        }
        if let Some(canonical_key) = &canonical
            && let Some(location) = self.locations.get(canonical_key.as_slice()).copied()
            && location.generation == builder.generation
        {
            self.locations.insert(Cow::Borrowed(key), location);
            return Ok(location.series);
        }
        let location = SeriesLocation {
            table,
            generation: builder.generation,
            series: builder.add_series(TagSet(tags)),
        };
        if let Some(canonical_key) = canonical {
            self.locations.insert(Cow::Owned(canonical_key), location);
        }
        self.locations.insert(Cow::Borrowed(key), location);
        Ok(location.series)
    }

    fn finish(mut self) -> DecodeResult {
        let unfinished = self.tables.iter_mut().filter(|table| table.has_series());
        self.finished.extend(unfinished.map(TableBuilder::finish));
        self.decoded.batch = Batch {
            tables: self.finished,
        };
        let tag_error = self.time_tag_measurement.map(|measurement| {
            format!(
                "invalid tag key: input tag \"time\" on measurement \"{measurement}\" is invalid"
            )
        });
        let field_error = self.time_field_measurement.map(|measurement| {
            format!("invalid field name: input field \"time\" on measurement \"{measurement}\" is invalid")
        });
        self.decoded.dropped.reason = tag_error.or(field_error);
        self.decoded
    }
}

/// By how much the strings of a line grow if they are made UTF-8. Fails if its series key or a field key is not UTF-8.
#[cold]
fn bytes_added_by_repair(
    series_key: &[u8],
    fields: &[ParsedField<'_>],
) -> Result<usize, LineErrorKind> {
    as_utf8(series_key)?;

    let mut added_bytes = 0;
    for field in fields {
        if let FieldKey::Plain(key) | FieldKey::Escaped(key) = field.key {
            as_utf8(key)?;
        }
        if let ParsedValue::String(text) = field.value {
            added_bytes += lossy_utf8(text).len() - text.len();
        }
    }
    Ok(added_bytes)
}

/// Like [`TableBuilder::set`], for a value that may be a string which is not UTF-8.
#[cold]
fn set_repaired(builder: &mut TableBuilder, position: usize, column: u32, value: &ParsedValue<'_>) {
    if let ParsedValue::String(text) = value {
        let repaired = lossy_utf8(text);
        builder.set(position, column, &ParsedValue::String(repaired.as_bytes()));
    } else {
        builder.set(position, column, value);
    }
}

/// The column of a field, created if necessary.
fn resolve_column(
    builder: &mut TableBuilder,
    field: &ParsedField<'_>,
    hasher: &RandomState,
) -> Result<u32, LineErrorKind> {
    let field_type = field_type(&field.value);
    match field.key {
        FieldKey::Column(column) if builder.has_type(column, field_type) => Ok(column),
        FieldKey::Column(column) => {
            let name = builder.name(column).to_owned();
            builder.get_or_create_column(name.as_bytes(), field_type, true, hasher)
        }
        FieldKey::Plain(key) => builder.get_or_create_column(key, field_type, true, hasher),
        FieldKey::Escaped(key) => {
            builder.get_or_create_column(&unescape_name(key), field_type, false, hasher)
        }
    }
}

/// InfluxDB drops fields called `time`, since that is the name of a point's time.
fn is_time(field: &ParsedField<'_>) -> bool {
    match field.key {
        FieldKey::Column(_) => false,
        FieldKey::Plain(key) | FieldKey::Escaped(key) => key == b"time",
    }
}

fn as_utf8(bytes: &[u8]) -> Result<&str, LineErrorKind> {
    str::from_utf8(bytes).map_err(|_| LineErrorKind::InvalidUtf8)
}
