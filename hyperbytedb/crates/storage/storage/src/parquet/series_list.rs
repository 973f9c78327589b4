//! The decoded list of a file's series, in a size that does not depend on their keys.
//!
//! Keys often take hundreds of bytes and recur in every file, so only their hashes are kept. Unlike series ids, these
//! stay valid when a series is dropped and written again.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use twox_hash::XxHash3_128;
use twox_hash::xxhash3_128::DEFAULT_SECRET_LENGTH;

use super::series_ranges::{SeriesReader, SeriesSpan};

/// A guard against corrupt footers.
const MAX_SERIES: usize = 1 << 28;
/// The maximum total size of the keys, also a guard against corrupt footers. Because of prefix compression, an entry of
/// a few bytes can expand to the whole previous key.
const MAX_KEY_BYTES: usize = 1 << 34;

/// Random for each process, so that no client can prepare keys with equal hashes.
static HASH_SECRET: LazyLock<[u8; DEFAULT_SECRET_LENGTH]> = LazyLock::new(|| {
    let random = RandomState::new();
    std::array::from_fn(|index| random.hash_one(index) as u8)
});

/// The series of one file.
#[derive(Debug, Default)]
pub struct SeriesList {
    /// In row order.
    entries: Vec<SeriesListEntry>,
    /// Sorted by hash.
    hashed_keys: Vec<HashedKey>,
    /// The number of rows of all series.
    rows: u64,
    has_unsorted_keys: bool,
}

#[derive(Debug)]
struct SeriesListEntry {
    first_row: u64,
    min_time: i64,
    max_time: i64,
}

#[derive(Debug)]
struct HashedKey {
    /// The alignment of a `u128` would pad the 20 bytes of this type to 32.
    hash: [u8; 16],
    position: u32,
}

impl HashedKey {
    fn hash(&self) -> u128 {
        u128::from_ne_bytes(self.hash)
    }
}

fn hash_key(key: &[u8]) -> u128 {
    XxHash3_128::oneshot_with_secret(&*HASH_SECRET, key).expect("the secret has the default length")
}

impl SeriesList {
    /// Decodes the text of a footer; `None` if it is corrupt.
    #[must_use]
    pub fn decode(text: &str) -> Option<Self> {
        let mut reader = SeriesReader::new(text)?;
        let mut list = Self::default();
        let mut last_key = Vec::new();
        let mut key_bytes = 0;
        while let Some((key, span)) = reader.current() {
            key_bytes += key.len();
            if list.count() == MAX_SERIES || key_bytes > MAX_KEY_BYTES {
                return None;
            }

            list.has_unsorted_keys |= list.count() > 0 && last_key.as_slice() >= key;
            key.clone_into(&mut last_key);
            list.push(key, span);
            reader.advance()?;
        }

        list.entries.shrink_to_fit();
        list.hashed_keys.shrink_to_fit();
        list.hashed_keys.sort_unstable_by_key(HashedKey::hash);
        Some(list)
    }

    fn push(&mut self, key: &[u8], span: SeriesSpan) {
        self.hashed_keys.push(HashedKey {
            hash: hash_key(key).to_ne_bytes(),
            position: self.entries.len() as u32,
        });
        self.entries.push(SeriesListEntry {
            first_row: span.first_row,
            min_time: span.min_time,
            max_time: span.max_time,
        });
        self.rows = span.first_row + span.rows;
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    /// The rows of the series at a position.
    #[must_use]
    pub fn span(&self, position: usize) -> SeriesSpan {
        let entry = &self.entries[position];
        let end = self
            .entries
            .get(position + 1)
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
        (0..self.count()).map(|position| self.span(position))
    }

    /// The position of a key.
    #[must_use]
    pub fn find(&self, key: &[u8]) -> Option<usize> {
        let index = self
            .hashed_keys
            .binary_search_by_key(&hash_key(key), HashedKey::hash)
            .ok()?;
        Some(self.hashed_keys[index].position as usize)
    }

    /// Returns true if the keys are in ascending order.
    #[must_use]
    pub fn is_sorted(&self) -> bool {
        !self.has_unsorted_keys
    }

    /// Bytes in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of_val(self.entries.as_slice()) + size_of_val(self.hashed_keys.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use proptest::prelude::*;

    use super::*;
    use crate::parquet::series_ranges::{SeriesRange, encode};

    proptest! {
        #[test]
        fn list_finds_the_rows_of_exactly_its_keys(
            prefix in "x{0,600}",
            suffixes in prop::collection::hash_set("[ab]{0,3}", 0..12),
        ) {
            let full_key = |suffix: &str| format!("{prefix}{suffix}").into_bytes();
            let ranges: Vec<SeriesRange> = (0..).zip(&suffixes).map(|(index, suffix)| SeriesRange {
                key: full_key(suffix), first_row: 3 * index, rows: 3, min_time: -7, max_time: index as i64,
            }).collect();

            let list = SeriesList::decode(&encode(&ranges).unwrap()).unwrap();

            prop_assert_eq!(list.is_sorted(), ranges.is_sorted_by(|a, b| a.key < b.key));
            for key in ["", "a", "b", "aa", "ab", "ba", "bb", "aba", "bab", "c"].map(full_key) {
                let expected = ranges.iter().find(|range| range.key == key).map(|range| SeriesSpan {
                    first_row: range.first_row, rows: 3, min_time: -7, max_time: range.max_time,
                });
                prop_assert_eq!(list.find(&key).map(|position| list.span(position)), expected);
            }
        }

        #[test]
        fn corrupt_text_causes_no_panic(bytes in prop::collection::vec(prop_oneof![0..3_u8, any::<u8>()], 0..200)) {
            let text = STANDARD.encode(zstd::encode_all(bytes.as_slice(), 1).unwrap());
            if let Some(list) = SeriesList::decode(&text) {
                prop_assert!(list.spans().is_sorted_by_key(|span| span.first_row));
            }
        }
    }
}
