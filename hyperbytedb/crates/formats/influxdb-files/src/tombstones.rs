//! Deleted values that a TSM file still contains. `NAME.tombstone` next to `NAME.tsm` lists them, in one of four
//! formats.

use std::io::{BufRead, ErrorKind, Read};

use flate2::bufread::MultiGzDecoder;

use crate::CorruptionKind;

const VERSION_2: [u8; 4] = 0x1502_u32.to_be_bytes();
const VERSION_3: [u8; 4] = 0x1503_u32.to_be_bytes();
const VERSION_4: [u8; 4] = 0x1504_u32.to_be_bytes();

/// The maximum total size of the keys in one file.
const MAX_KEY_BYTES: usize = 1 << 30;

/// Deleted time ranges by key. They are held in memory, and each takes 24 bytes plus the length of its key.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tombstones {
    keys: Vec<u8>,
    /// Sorted by key, then by start time.
    entries: Vec<Tombstone>,
}

#[derive(Debug, Clone)]
struct Tombstone {
    /// The offset of the key in `keys`.
    key_offset: u32,
    key_length: u16,
    min_time: i64,
    max_time: i64,
}

impl Tombstones {
    /// Reads a tombstone file. If it is corrupt, the tombstones before the corruption are still returned.
    pub fn read(mut file: impl BufRead) -> (Self, Option<CorruptionKind>) {
        let mut tombstones = Self::default();
        let result = tombstones.read_file(&mut file);
        let Self { keys, entries } = &mut tombstones;
        entries.sort_unstable_by(|a, b| (a.key(keys), a.min_time).cmp(&(b.key(keys), b.min_time)));
        (tombstones, result.err())
    }

    /// The deleted time ranges of a key, inclusive and sorted by start.
    pub fn ranges_for(&self, key: &[u8]) -> Vec<(i64, i64)> {
        let start = self
            .entries
            .partition_point(|tombstone| tombstone.key(&self.keys) < key);
        self.entries[start..]
            .iter()
            .take_while(|tombstone| tombstone.key(&self.keys) == key)
            .map(|tombstone| (tombstone.min_time, tombstone.max_time))
            .collect()
    }

    fn read_file(&mut self, file: &mut impl BufRead) -> Result<(), CorruptionKind> {
        let mut version = Vec::new();
        file.take(4).read_to_end(&mut version)?;
        match <[u8; 4]>::try_from(version.as_slice()) {
            Ok(VERSION_2) => self.read_records(file),
            Ok(VERSION_3 | VERSION_4) if file.fill_buf()?.is_empty() => Ok(()),
            // Version 4 is version 3 with several gzip members.
            Ok(VERSION_3 | VERSION_4) => self.read_records(MultiGzDecoder::new(file)),
            // Version 1 is text and has no zero bytes, so this must be a later version with a corrupt header.
            _ if version.contains(&0) => Err(CorruptionKind::InvalidEncoding),
            // Version 1. This also accepts an empty file, which a bug in old InfluxDB versions left behind.
            _ => self.read_lines(version.chain(file)),
        }
    }

    /// Reads version 1: one key per line, each deleted for all time.
    fn read_lines(&mut self, file: impl BufRead) -> Result<(), CorruptionKind> {
        for line in file.split(b'\n') {
            let line = line?;
            let key = line.strip_suffix(b"\r").unwrap_or(&line);
            if !key.is_empty() {
                self.add(key, i64::MIN, i64::MAX)?;
            }
        }
        Ok(())
    }

    /// Reads binary records: key length, key, first timestamp and last timestamp.
    fn read_records(&mut self, mut file: impl Read) -> Result<(), CorruptionKind> {
        let mut key = Vec::new();
        loop {
            let mut length = [0; 4];
            // End of file is valid only between records.
            if file.read(&mut length[..1]).map_err(classify_gzip_error)? == 0 {
                return Ok(());
            }
            file.read_exact(&mut length[1..])
                .map_err(classify_gzip_error)?;
            // The length of a key in a TSM file fits into 16 bits.
            let length =
                u16::try_from(u32::from_be_bytes(length)).map_err(|_| CorruptionKind::TooLarge)?;
            key.resize(usize::from(length), 0);
            file.read_exact(&mut key).map_err(classify_gzip_error)?;
            let mut range = [[0; 8]; 2];
            file.read_exact(range.as_flattened_mut())
                .map_err(classify_gzip_error)?;
            let [min, max] = range.map(i64::from_be_bytes);
            self.add(&key, min, max)?;
        }
    }

    fn add(&mut self, key: &[u8], min_time: i64, max_time: i64) -> Result<(), CorruptionKind> {
        if self.keys.len() + key.len() > MAX_KEY_BYTES {
            return Err(CorruptionKind::TooLarge);
        }
        let key_length = u16::try_from(key.len()).map_err(|_| CorruptionKind::TooLarge)?;
        self.entries.push(Tombstone {
            key_offset: self.keys.len() as u32,
            key_length,
            min_time,
            max_time,
        });
        self.keys.extend_from_slice(key);
        Ok(())
    }
}

impl Tombstone {
    fn key<'a>(&self, keys: &'a [u8]) -> &'a [u8] {
        &keys[self.key_offset as usize..][..usize::from(self.key_length)]
    }
}

fn classify_gzip_error(error: std::io::Error) -> CorruptionKind {
    match error.kind() {
        ErrorKind::InvalidInput | ErrorKind::InvalidData => CorruptionKind::DecompressionFailed,
        _ => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::encode;

    const ALL_TIME: (i64, i64) = (i64::MIN, i64::MAX);

    fn record(key: &str, min: i64, max: i64) -> Vec<u8> {
        let length = (key.len() as u32).to_be_bytes();
        let range = [min.to_be_bytes(), max.to_be_bytes()].concat();
        [&length, key.as_bytes(), &range].concat()
    }

    #[test]
    fn all_format_versions_are_read() {
        let records = [record("b#!~#v", -5, 9), record("a#!~#v", 1, 2)].concat();
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&records).expect("records");
        let compressed = encoder.finish().expect("compressed records");
        let files = [
            [&VERSION_2[..], &records].concat(),
            [&VERSION_3[..], &compressed].concat(),
            encode::tombstones(&[("b#!~#v", -5, 9), ("a#!~#v", 1, 2)]),
        ];
        for file in files {
            let (tombstones, corruption) = Tombstones::read(&file[..]);
            assert_eq!(corruption, None);
            assert_eq!(tombstones.ranges_for(b"b#!~#v"), [(-5, 9)]);
            assert_eq!(tombstones.ranges_for(b"a#!~#v"), [(1, 2)]);
            assert_eq!(tombstones.ranges_for(b"a#!~#"), []);
        }
        let (tombstones, corruption) = Tombstones::read(&b"b#!~#v\n\na\n"[..]);
        assert_eq!(corruption, None);
        assert_eq!(tombstones.ranges_for(b"b#!~#v"), [ALL_TIME]);
        assert_eq!(tombstones.ranges_for(b"a"), [ALL_TIME]);
    }

    #[test]
    fn empty_file_deletes_nothing() {
        for file in [&b""[..], &VERSION_2, &VERSION_3, &VERSION_4] {
            let (tombstones, corruption) = Tombstones::read(file);
            assert_eq!((tombstones.entries.len(), corruption), (0, None));
        }
    }

    #[test]
    fn tombstones_before_corruption_are_retained() {
        let mut file = encode::tombstones(&[("a#!~#v", 1, 2), ("b#!~#v", 3, 4)]);
        let offset = file.len() - 20;
        file[offset] ^= 0x55;
        let (tombstones, corruption) = Tombstones::read(&file[..]);
        assert!(corruption.is_some());
        assert_eq!(tombstones.ranges_for(b"a#!~#v"), [(1, 2)]);
    }
}
