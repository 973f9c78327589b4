//! The positions of each series' rows in a file.
//!
//! The footer stores a list of the series in row order, compressed with zstd and encoded in base64. Each entry holds:
//! - the length of the prefix that its key shares with the previous key (varint);
//! - the length of the rest of the key (varint), followed by those bytes;
//! - the number of rows (varint);
//! - its first time minus the first time of the previous series (zigzag varint);
//! - its last time minus its first time (varint).

use std::io::{BufRead, BufReader, Cursor, Read, Write};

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

/// The maximum decoded size, as a guard against corrupt footers.
const MAX_DECODED_BYTES: usize = 1 << 30;

/// A list of up to 2 to this power bytes is compressed at once, which is quicker than starting a stream. A stream looks
/// back as far, so neither its writer nor its readers hold much more of a longer list.
const PLAIN_BYTES_LOG: u32 = 20;

/// Encodes the series of a file one by one, in the footer's format.
///
/// A long list is compressed as it grows. Keys that differ early share almost no prefix, so the plain list can be about
/// as large as all keys together.
#[derive(Default)]
pub struct SeriesEncoder {
    /// The entries that are not compressed yet. It stays empty once the stream has begun.
    out: Vec<u8>,
    /// The frame of a long list. Like the frames of older files, it does not state its size.
    stream: Option<zstd::stream::Encoder<'static, Vec<u8>>>,
    last_key: Vec<u8>,
    last_time: i64,
}

impl SeriesEncoder {
    /// Adds the next series, after all its rows are known.
    ///
    /// # Errors
    /// When zstd fails.
    pub fn push(&mut self, range: &SeriesRange) -> std::io::Result<()> {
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

        if self.stream.is_none() && self.out.len() > 1 << PLAIN_BYTES_LOG {
            self.start_stream()?;
        }
        if let Some(stream) = &mut self.stream {
            stream.write_all(&self.out)?;
            self.out.clear();
            self.out.shrink_to(BUFFER_BYTES);
        }
        Ok(())
    }

    fn start_stream(&mut self) -> std::io::Result<()> {
        let mut stream = zstd::stream::Encoder::new(Vec::new(), ZSTD_LEVEL)?;
        stream.window_log(PLAIN_BYTES_LOG)?;
        self.stream = Some(stream);
        Ok(())
    }

    /// The text for the footer.
    ///
    /// # Errors
    /// When zstd fails.
    pub fn finish(self) -> std::io::Result<String> {
        let frame = match self.stream {
            Some(stream) => stream.finish()?,
            None => compress(&self.out, ZSTD_LEVEL)?,
        };
        Ok(STANDARD.encode(frame))
    }
}

/// The text for the footer, for all series at once.
#[cfg(test)]
pub fn encode(ranges: &[SeriesRange]) -> std::io::Result<String> {
    let mut encoder = SeriesEncoder::default();
    for range in ranges {
        encoder.push(range)?;
    }
    encoder.finish()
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

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// A series with a key of 1.2 kB that differs from the previous one near its start, as those of cAdvisor do.
    fn long_series(number: u64) -> SeriesRange {
        let labels = "label=registry.example.org/team/service,".repeat(30);
        SeriesRange {
            key: format!("container=job-{number:06},{labels}").into_bytes(),
            first_row: 2 * number,
            rows: 2,
            min_time: -(number as i64),
            max_time: number as i64,
        }
    }

    #[test]
    fn encoder_of_12_mb_of_keys_holds_little_more_than_a_mebibyte_of_them() {
        let mut encoder = SeriesEncoder::default();
        let mut most_bytes = 0;
        for number in 0..10_000 {
            encoder.push(&long_series(number)).unwrap();
            let compressed = encoder.stream.as_ref().map(|stream| stream.get_ref().len());
            most_bytes = most_bytes.max(encoder.out.len() + compressed.unwrap_or(0));
        }

        assert!(most_bytes < 1_100_000, "{most_bytes}");
    }

    #[test]
    fn list_below_or_above_the_start_of_the_stream_is_one_frame_with_all_its_series() {
        let mut encoder = SeriesEncoder::default();
        let starts_stream = |count: &u64| {
            encoder.push(&long_series(count - 1)).unwrap();
            encoder.stream.is_some()
        };
        let first_streamed = (1..2_000).find(starts_stream).unwrap();

        for count in [
            first_streamed - 1,
            first_streamed,
            first_streamed + 1,
            5_000,
        ] {
            let ranges: Vec<SeriesRange> = (0..count).map(long_series).collect();
            let text = encode(&ranges).unwrap();

            let bytes = STANDARD.decode(&text).unwrap();
            let frame_bytes = zstd::zstd_safe::find_frame_compressed_size(&bytes).unwrap();
            assert_eq!(frame_bytes, bytes.len());

            let mut reader = SeriesReader::new(&text).unwrap();
            for range in ranges {
                let span = SeriesSpan {
                    first_row: range.first_row,
                    rows: range.rows,
                    min_time: range.min_time,
                    max_time: range.max_time,
                };
                assert_eq!(reader.current(), Some((range.key.as_slice(), span)));
                reader.advance().unwrap();
            }
            assert_eq!(reader.current(), None);
        }
    }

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
            let text = encode(&ranges).unwrap();
            // The format of older files: a frame without its size.
            let bytes = zstd::decode_all(STANDARD.decode(&text).unwrap().as_slice()).unwrap();
            let legacy_text = STANDARD.encode(zstd::encode_all(bytes.as_slice(), 3).unwrap());

            for text in [text, legacy_text] {
                let mut reader = SeriesReader::new(&text).unwrap();
                for range in &ranges {
                    let (key, span) = reader.current().unwrap();
                    prop_assert_eq!((key, span.first_row, span.rows), (range.key.as_slice(), range.first_row, range.rows));
                    prop_assert_eq!((span.min_time, span.max_time), (range.min_time, range.max_time));
                    reader.advance().unwrap();
                }
                prop_assert!(reader.current().is_none());
            }
        }
    }
}
