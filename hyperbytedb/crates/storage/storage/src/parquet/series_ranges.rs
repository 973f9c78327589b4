//! The positions of each series' rows in a file.
//!
//! The footer stores a list of the series in row order, compressed with zstd and encoded in base64. Each entry holds:
//! - the length of the prefix that its key shares with the previous key (varint);
//! - the length of the rest of the key (varint), followed by those bytes;
//! - the number of rows (varint);
//! - its first time minus the first time of the previous series (zigzag varint);
//! - its last time minus its first time (varint).

use std::cmp::Ordering;
use std::io::{BufRead, BufReader, Cursor, Read};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use points::TimeSpan;
use points::varint::{push_varint, take_varint, unzigzag, zigzag};

use super::compressors::{ZSTD_LEVEL, compress, decompress_small};

/// The size of the buffer through which a list is read. A smaller list is decompressed at once.
const BUFFER_BYTES: usize = 1 << 16;

/// The rows of one series in a file that is being written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeriesRange {
    pub key: Vec<u8>,
    pub first_row: u64,
    pub rows: u64,
    pub min_time: i64,
    pub max_time: i64,
}

/// The positions of one series' rows in a file, and their times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeriesSpan {
    pub first_row: u64,
    pub rows: u64,
    /// Nanoseconds, both ends included.
    pub min_time: i64,
    pub max_time: i64,
}

impl SeriesSpan {
    #[must_use]
    pub fn time(&self) -> TimeSpan {
        TimeSpan::new(self.min_time, self.max_time)
    }
}

/// The series of one file in row order, as listed in its footer. All keys share one buffer, so a series takes the
/// length of its key plus 32 bytes of memory.
#[derive(Debug, Default)]
pub struct SeriesList {
    keys: Vec<u8>,
    entries: Vec<SeriesListEntry>,
    /// The number of rows of all series.
    rows: u64,
}

#[derive(Debug)]
struct SeriesListEntry {
    key_end: usize,
    first_row: u64,
    min_time: i64,
    max_time: i64,
}

impl SeriesList {
    #[must_use]
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    /// The key of the series at an index.
    #[must_use]
    pub fn key(&self, index: usize) -> &[u8] {
        let start = index
            .checked_sub(1)
            .map_or(0, |index| self.entries[index].key_end);
        &self.keys[start..self.entries[index].key_end]
    }

    /// The rows of the series at an index.
    #[must_use]
    pub fn span(&self, index: usize) -> SeriesSpan {
        let entry = &self.entries[index];
        let end = self
            .entries
            .get(index + 1)
            .map_or(self.rows, |next| next.first_row);
        SeriesSpan {
            first_row: entry.first_row,
            rows: end - entry.first_row,
            min_time: entry.min_time,
            max_time: entry.max_time,
        }
    }

    /// The rows of all series.
    pub fn spans(&self) -> impl Iterator<Item = SeriesSpan> {
        (0..self.count()).map(|index| self.span(index))
    }

    /// The index of a key in a list with sorted keys.
    #[must_use]
    pub fn find(&self, key: &[u8]) -> Option<usize> {
        let mut from = 0;
        let mut to = self.count();
        while from < to {
            let middle = from.midpoint(to);
            match self.key(middle).cmp(key) {
                Ordering::Equal => return Some(middle),
                Ordering::Less => from = middle + 1,
                Ordering::Greater => to = middle,
            }
        }
        None
    }

    /// Returns true if the keys are in ascending order.
    #[must_use]
    pub fn is_sorted(&self) -> bool {
        (1..self.count()).all(|index| self.key(index - 1) < self.key(index))
    }

    /// Bytes in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.keys.len() + self.entries.len() * size_of::<SeriesListEntry>()
    }
}

/// The maximum decoded size, as a guard against corrupt footers.
const MAX_DECODED_BYTES: usize = 1 << 30;
/// The maximum total size of the decoded keys, also a guard against corrupt footers. Because of prefix compression, an
/// entry of a few bytes can expand to the whole previous key.
const MAX_KEY_BYTES: usize = 1 << 34;

/// Encodes the series of a file one by one, in the footer's format.
#[derive(Debug, Default)]
pub struct SeriesEncoder {
    out: Vec<u8>,
    last_key: Vec<u8>,
    last_time: i64,
}

impl SeriesEncoder {
    /// Adds the next series, after all its rows are known.
    pub fn push(&mut self, range: &SeriesRange) {
        let prefix_len = self
            .last_key
            .iter()
            .zip(&range.key)
            .take_while(|(a, b)| a == b)
            .count();
        push_varint(&mut self.out, prefix_len as u64);
        push_varint(&mut self.out, (range.key.len() - prefix_len) as u64);
        self.out.extend_from_slice(&range.key[prefix_len..]);
        push_varint(&mut self.out, range.rows);
        let time_delta = range.min_time.wrapping_sub(self.last_time);
        push_varint(&mut self.out, zigzag(time_delta));
        let duration = range.max_time.wrapping_sub(range.min_time);
        push_varint(&mut self.out, duration as u64);
        self.last_key.clone_from(&range.key);
        self.last_time = range.min_time;
    }

    /// The text for the footer.
    ///
    /// # Errors
    /// When zstd fails.
    pub fn finish(self) -> std::io::Result<String> {
        Ok(STANDARD.encode(compress(&self.out, ZSTD_LEVEL)?))
    }
}

/// The text for the footer, for all series at once.
#[cfg(test)]
pub fn encode(ranges: &[SeriesRange]) -> std::io::Result<String> {
    let mut encoder = SeriesEncoder::default();
    for range in ranges {
        encoder.push(range);
    }
    encoder.finish()
}

/// Decodes the text of a footer; `None` if it is corrupt.
#[must_use]
pub fn decode(text: &str) -> Option<SeriesList> {
    let bytes = decompress_text(text)?;
    let (series_count, key_bytes) = measure_list(&bytes)?;
    let mut rest = bytes.as_slice();
    let mut list = SeriesList::default();
    list.keys.try_reserve_exact(key_bytes).ok()?;
    list.entries.try_reserve_exact(series_count).ok()?;
    let mut key_start = 0;
    let mut last_time = 0_i64;
    while !rest.is_empty() {
        let prefix_len = usize::try_from(take_varint(&mut rest)?).ok()?;
        let suffix_len = usize::try_from(take_varint(&mut rest)?).ok()?;
        let (suffix, tail) = rest.split_at_checked(suffix_len)?;
        rest = tail;
        // The previous key is at least this long, as `measure_list` has checked.
        let previous_start = key_start;
        key_start = list.keys.len();
        list.keys
            .extend_from_within(previous_start..previous_start + prefix_len);
        list.keys.extend_from_slice(suffix);
        let rows = take_varint(&mut rest)?;
        let min_time = last_time.wrapping_add(unzigzag(take_varint(&mut rest)?));
        let max_time = min_time.wrapping_add(take_varint(&mut rest)? as i64);
        list.entries.push(SeriesListEntry {
            key_end: list.keys.len(),
            first_row: list.rows,
            min_time,
            max_time,
        });
        list.rows = list.rows.checked_add(rows)?;
        last_time = min_time;
    }
    Some(list)
}

/// Reads the series of a footer one by one, in row order. Compaction needs this because the series lists of all its
/// input files may not fit in memory together.
pub struct SeriesReader {
    /// The remaining list, decompressed as it is read.
    input: BufReader<Box<dyn Read + Send>>,
    key: Vec<u8>,
    /// The rows of the current series.
    span: Option<SeriesSpan>,
    last_time: i64,
}

impl SeriesReader {
    /// Creates a reader positioned at the first series; `None` if the text is corrupt.
    #[must_use]
    pub fn new(text: &str) -> Option<Self> {
        let compressed = STANDARD.decode(text).ok()?;
        let (capacity, source): (usize, Box<dyn Read + Send>) =
            match decompress_small(&compressed, BUFFER_BYTES) {
                Some(list) => (list.len().max(1), Box::new(Cursor::new(list))),
                None => {
                    let decoder = zstd::stream::Decoder::new(Cursor::new(compressed)).ok()?;
                    (BUFFER_BYTES, Box::new(decoder))
                }
            };

        let mut reader = Self {
            input: BufReader::with_capacity(capacity, source),
            key: Vec::new(),
            span: None,
            last_time: 0,
        };
        reader.advance()?;
        Some(reader)
    }

    /// The key and the rows of the current series; `None` after the last one.
    #[must_use]
    pub fn current(&self) -> Option<(&[u8], SeriesSpan)> {
        self.span.map(|span| (self.key.as_slice(), span))
    }

    /// Moves on to the next series; `None` if the list is corrupt.
    #[must_use]
    pub fn advance(&mut self) -> Option<()> {
        let first_row = self.span.map_or(0, |span| span.first_row + span.rows);
        if self.input.fill_buf().ok()?.is_empty() {
            self.span = None;
            return Some(());
        }
        let prefix_len = usize::try_from(self.read_varint()?).ok()?;
        let suffix_len = self.read_varint()?;
        if prefix_len > self.key.len() || suffix_len > MAX_DECODED_BYTES as u64 {
            return None;
        }
        self.key.truncate(prefix_len);
        self.read_suffix(suffix_len as usize)?;
        let rows = self.read_varint()?;
        let min_time = self.last_time.wrapping_add(unzigzag(self.read_varint()?));
        let max_time = min_time.wrapping_add(self.read_varint()? as i64);
        first_row.checked_add(rows)?;
        self.last_time = min_time;
        self.span = Some(SeriesSpan {
            first_row,
            rows,
            min_time,
            max_time,
        });
        Some(())
    }

    /// Appends the next `len` bytes to the key.
    fn read_suffix(&mut self, mut len: usize) -> Option<()> {
        while len > 0 {
            let buffer = self.input.fill_buf().ok().filter(|rest| !rest.is_empty())?;
            let count = len.min(buffer.len());
            self.key.extend_from_slice(&buffer[..count]);
            self.input.consume(count);
            len -= count;
        }
        Some(())
    }

    #[inline]
    fn read_varint(&mut self) -> Option<u64> {
        let mut rest = self.input.buffer();
        let Some(value) = take_varint(&mut rest) else {
            return self.read_varint_across_buffers();
        };
        self.input.consume(self.input.buffer().len() - rest.len());
        Some(value)
    }

    fn read_varint_across_buffers(&mut self) -> Option<u64> {
        let mut bytes = [0; 10];
        for index in 0..bytes.len() {
            self.input.read_exact(&mut bytes[index..=index]).ok()?;
            if bytes[index] < 0x80 {
                return take_varint(&mut &bytes[..=index]);
            }
        }
        None
    }
}

/// The decompressed bytes of a footer's text; `None` if it is corrupt.
pub(super) fn decompress_text(text: &str) -> Option<Vec<u8>> {
    let compressed = STANDARD.decode(text).ok()?;
    if let Some(bytes) = decompress_small(&compressed, BUFFER_BYTES) {
        return Some(bytes);
    }

    // Older files do not contain the decompressed size.
    let size = zstd::zstd_safe::get_frame_content_size(&compressed).ok()?;
    let size = size
        .and_then(|size| usize::try_from(size).ok())
        .unwrap_or(0);
    if size > MAX_DECODED_BYTES {
        return None;
    }
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(size).ok()?;
    let decoder = zstd::stream::Decoder::new(compressed.as_slice()).ok()?;
    let mut bounded = decoder.take(MAX_DECODED_BYTES as u64 + 1);
    bounded.read_to_end(&mut bytes).ok()?;
    (bytes.len() <= MAX_DECODED_BYTES).then_some(bytes)
}

/// The number of series in a list, and the size of their keys. Reading the list twice is faster than growing a buffer
/// to many megabytes in steps.
fn measure_list(mut rest: &[u8]) -> Option<(usize, usize)> {
    let mut series_count = 0;
    let mut key_bytes = 0_usize;
    let mut last_key_len = 0;
    while !rest.is_empty() {
        let prefix_len = usize::try_from(take_varint(&mut rest)?).ok()?;
        let suffix_len = usize::try_from(take_varint(&mut rest)?).ok()?;
        rest = rest.get(suffix_len..)?;
        if prefix_len > last_key_len {
            return None;
        }
        for _number in 0..3 {
            take_varint(&mut rest)?;
        }
        last_key_len = prefix_len + suffix_len;
        key_bytes = key_bytes.checked_add(last_key_len)?;
        if key_bytes > MAX_KEY_BYTES {
            return None;
        }
        series_count += 1;
    }
    Some((series_count, key_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn ranges_round_trip(list in prop::collection::vec(
            (prop::collection::vec(any::<u8>(), 0..20), 1..1000_u64, any::<i64>(), any::<i64>()), 0..50,
        )) {
            let mut first_row = 0;
            let ranges: Vec<SeriesRange> = list.into_iter().map(|(key, rows, a, b)| {
                let range = SeriesRange { key, first_row, rows, min_time: a.min(b), max_time: a.max(b) };
                first_row += rows;
                range
            }).collect();
            let list = decode(&encode(&ranges).unwrap()).unwrap();
            prop_assert_eq!(list.count(), ranges.len());
            for (index, range) in ranges.iter().enumerate() {
                let span = list.span(index);
                prop_assert_eq!(list.key(index), range.key.as_slice());
                prop_assert_eq!((span.first_row, span.rows), (range.first_row, range.rows));
                prop_assert_eq!((span.min_time, span.max_time), (range.min_time, range.max_time));
            }
            let mut reader = SeriesReader::new(&encode(&ranges).unwrap()).unwrap();
            for range in &ranges {
                let (key, span) = reader.current().unwrap();
                prop_assert_eq!((key, span.first_row, span.rows), (range.key.as_slice(), range.first_row, range.rows));
                prop_assert_eq!((span.min_time, span.max_time), (range.min_time, range.max_time));
                reader.advance().unwrap();
            }
            prop_assert!(reader.current().is_none());
            prop_assert_eq!(list.is_sorted(), ranges.is_sorted_by(|a, b| a.key < b.key));
            // The format of older files: a frame without its size.
            let packed = STANDARD.decode(encode(&ranges).unwrap()).unwrap();
            let bytes = zstd::decode_all(packed.as_slice()).unwrap();
            let legacy = STANDARD.encode(zstd::encode_all(bytes.as_slice(), 3).unwrap());
            let legacy = decode(&legacy).unwrap();
            prop_assert!((0..legacy.count()).all(|index| legacy.key(index) == list.key(index)));
            prop_assert_eq!(legacy.count(), list.count());
        }

        #[test]
        fn find_returns_the_position_of_a_series_key(keys in prop::collection::btree_set("[ab]{0,3}", 0..12)) {
            let range = |(index, key): (usize, &String)| SeriesRange {
                key: key.clone().into_bytes(), first_row: index as u64, rows: 1, min_time: 0, max_time: 0,
            };
            let ranges: Vec<SeriesRange> = keys.iter().enumerate().map(range).collect();
            let list = decode(&encode(&ranges).unwrap()).unwrap();
            for key in ["", "a", "b", "aa", "ab", "ba", "bb", "aba", "bab", "c"] {
                let position = keys.iter().position(|candidate| candidate == key);
                prop_assert_eq!(list.find(key.as_bytes()), position);
            }
        }

        #[test]
        fn list_and_reader_agree_on_corrupt_text(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let packed = zstd::encode_all(bytes.as_slice(), 1).unwrap();
            let text = STANDARD.encode(packed);
            let list = decode(&text);
            let mut series_count = 0;
            let mut reader = SeriesReader::new(&text);
            while let Some(active_reader) = reader.as_mut() && active_reader.current().is_some() {
                series_count += 1;
                if active_reader.advance().is_none() {
                    reader = None;
                }
            }
            prop_assert_eq!(list.map(|list| list.count()), reader.map(|_| series_count));
        }
    }
}
