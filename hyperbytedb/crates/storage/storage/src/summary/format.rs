//! The index and the trailer of a summary file, which follow its chunks.
//!
//! The trailer has 36 bytes, little-endian: a hash of the data file's catalog record (8), the offset of the index (8), its
//! CRC-32C (4), the block length in seconds (4), the percentage that limited the size (4), the CRC-32C of these (4), and
//! `HBS1`. If no block length fits, the length is 0 and the file has only the trailer.
//!
//! The index is JSON, compressed with zstd:
//!
//! | Member | Meaning |
//! |---|---|
//! | `series` | as `hyperbytedb.series` in a data file, with blocks instead of rows and block numbers instead of times |
//! | `segments` | the number of series in each segment |
//! | `fields` | a `FieldInfo` for each column of the catalog record |
//! | `chunks` | for each chunk, its length (0 if it is absent), its CRC-32C, and the number of decimals if it holds scaled floats |

use std::io;
use std::ops::Range;

use points::FieldType;
use points::calendar::SECOND_NS;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::chunk::Decimals;
use super::{BLOCK_LENGTHS, Statistic};
use crate::catalog::file::FileEntry;
use crate::parquet::compressors::{ZSTD_LEVEL, compress};
use crate::parquet::file_series::FileSeries;
use crate::parquet::series_list::SeriesList;

/// Ends every summary. A new format needs only another number here, since unreadable summaries are rebuilt.
const MAGIC: [u8; 4] = *b"HBS1";

/// A statistic that is stored for each field, in the order of the chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldStatistic {
    Count,
    Sum,
    Min,
    Max,
    First,
    Last,
    /// The offset from the start of the block.
    FirstTime,
    /// The offset from the first time, as are the following ones.
    MinTime,
    MaxTime,
    LastTime,
}

impl FieldStatistic {
    pub const ALL: [Self; 10] = [
        Self::Count,
        Self::Sum,
        Self::Min,
        Self::Max,
        Self::First,
        Self::Last,
        Self::FirstTime,
        Self::MinTime,
        Self::MaxTime,
        Self::LastTime,
    ];
}

impl From<Statistic> for FieldStatistic {
    fn from(statistic: Statistic) -> Self {
        match statistic {
            Statistic::Count => Self::Count,
            Statistic::Sum | Statistic::ExactSum => Self::Sum,
            Statistic::Min => Self::Min,
            Statistic::Max => Self::Max,
            Statistic::First => Self::First,
            Statistic::Last => Self::Last,
        }
    }
}

/// A column with one number for each block. A segment has one chunk for each, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlockColumn {
    /// The start of the block, divided by the block length.
    Number,
    Rows,
    /// A statistic of the field at this position in [`FileEntry::columns`].
    Field(usize, FieldStatistic),
}

impl BlockColumn {
    fn position(self) -> usize {
        match self {
            Self::Number => 0,
            Self::Rows => 1,
            Self::Field(field, statistic) => {
                2 + field * FieldStatistic::ALL.len() + statistic as usize
            }
        }
    }

    /// The number of columns of a file with `fields` fields.
    fn count(fields: usize) -> usize {
        Self::Field(fields, FieldStatistic::Count).position()
    }
}

/// What applies to a field in all blocks.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FieldInfo {
    pub value_count: u64,
    /// True if only counts are usable: the field has too many distinct strings, or a NaN.
    pub is_count_only: bool,
    /// 0 and -0 are equal but print differently, so their times decide which one `min` and `max` select.
    pub has_negative_zero: bool,
    /// For a field of integers, whether the sum of every block is known not to have wrapped. The summaries of earlier
    /// versions do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_exact_sums: Option<bool>,
    /// The strings to which the values of a string field refer.
    pub strings: Vec<String>,
}

impl FieldInfo {
    /// Returns true if a summary stores a statistic of this field, which has the given type.
    #[must_use]
    pub fn has_statistic(&self, statistic: FieldStatistic, field_type: FieldType) -> bool {
        use FieldStatistic::{Count, Max, MaxTime, Min, MinTime, Sum};
        match (statistic, field_type) {
            (Count, _) => true,
            (Sum, FieldType::Boolean)
            | (Sum | Min | Max | MinTime | MaxTime, FieldType::String) => false,
            _ => !self.is_count_only,
        }
    }
}

/// The index as it is stored.
#[derive(Default, Serialize, Deserialize)]
pub struct StoredIndex {
    /// The series list in the footer's encoding, with blocks in place of rows and block numbers in place of times.
    pub series: String,
    /// The number of series in each segment.
    pub segments: Vec<usize>,
    pub fields: Vec<FieldInfo>,
    /// The length, checksum and decimals of each chunk. The length of an absent chunk is 0.
    pub chunks: Vec<(u32, u32, Option<u8>)>,
}

impl StoredIndex {
    pub fn encode(&self) -> io::Result<Vec<u8>> {
        compress(&serde_json::to_vec(self)?, ZSTD_LEVEL)
    }
}

/// Where a chunk is stored.
#[derive(Debug, Clone, Copy)]
pub struct ChunkLocation {
    pub offset: u64,
    pub length: u32,
    pub checksum: u32,
    /// Set if the chunk holds scaled floats.
    pub decimals: Option<Decimals>,
}

/// Consecutive series whose blocks share chunks.
pub struct Segment {
    /// Positions in the series list.
    pub series: Range<usize>,
    /// Positions among the blocks of all series.
    pub blocks: Range<u64>,
}

/// The parsed index of a summary.
pub struct SummaryIndex {
    pub block_ns: i64,
    pub series: FileSeries,
    /// What `series` was decoded from.
    pub series_text: String,
    pub segments: Vec<Segment>,
    pub fields: Vec<FieldInfo>,
    chunks: Vec<ChunkLocation>,
    /// The id of the summary in the page cache.
    pub(super) cache_id: u64,
}

impl SummaryIndex {
    /// Parses the index of a summary of `field_count` fields; `None` if it is corrupt.
    pub(super) fn decode(
        bytes: &[u8],
        trailer: &Trailer,
        field_count: usize,
        cache_id: u64,
    ) -> Option<Self> {
        if crc32c::crc32c(bytes) != trailer.index_checksum {
            return None;
        }
        let stored: StoredIndex = serde_json::from_slice(&zstd::decode_all(bytes).ok()?).ok()?;
        let list = SeriesList::decode(&stored.series)?;

        let mut segments = Vec::with_capacity(stored.segments.len());
        let mut first_series = 0_usize;
        let mut first_block = 0;
        for count in stored.segments {
            let end = first_series
                .checked_add(count)
                .filter(|end| count > 0 && *end <= list.count())?;
            let last = list.span(end - 1);
            segments.push(Segment {
                series: first_series..end,
                blocks: first_block..last.first_row + last.rows,
            });
            first_series = end;
            first_block = last.first_row + last.rows;
        }

        let mut offset = 0;
        let locate = |(length, checksum, decimals): (u32, u32, Option<u8>)| {
            offset += u64::from(length);
            ChunkLocation {
                offset: offset - u64::from(length),
                length,
                checksum,
                decimals: decimals.and_then(Decimals::new),
            }
        };
        let chunks: Vec<ChunkLocation> = stored.chunks.into_iter().map(locate).collect();

        let is_consistent = first_series == list.count()
            && stored.fields.len() == field_count
            && chunks.len() == segments.len() * BlockColumn::count(field_count)
            && offset == trailer.index_offset;
        let is_sorted = list.is_sorted();
        is_consistent.then_some(Self {
            block_ns: trailer.block_ns?,
            series: FileSeries::new(list, is_sorted),
            series_text: stored.series,
            segments,
            fields: stored.fields,
            chunks,
            cache_id,
        })
    }

    /// The chunk of a column; `None` if the segment has no values for it.
    #[must_use]
    pub fn chunk(&self, segment: usize, column: BlockColumn) -> Option<ChunkLocation> {
        let chunk =
            self.chunks[segment * BlockColumn::count(self.fields.len()) + column.position()];
        (chunk.length > 0).then_some(chunk)
    }

    /// The approximate size in memory, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let strings = self.fields.iter().flat_map(|field| &field.strings);
        size_of::<Self>()
            + self.series.bytes()
            + self.series_text.len()
            + size_of_val(self.segments.as_slice())
            + size_of_val(self.fields.as_slice())
            + size_of_val(self.chunks.as_slice())
            + strings
                .map(|text| size_of::<String>() + text.len())
                .sum::<usize>()
    }
}

/// The last bytes of a summary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trailer {
    /// Identifies the data file. Ids alone would not, because a restore reuses them.
    pub fingerprint: u64,
    pub index_offset: u64,
    pub index_checksum: u32,
    /// `None` if no block length fits within `max_percent`. The summary then consists of its trailer, which keeps
    /// every start from trying again.
    pub block_ns: Option<i64>,
    pub max_percent: u32,
}

impl Trailer {
    pub const BYTES: usize = 36;

    pub fn encode(&self) -> Vec<u8> {
        let block_secs = (self.block_ns.unwrap_or(0) / SECOND_NS) as u32;
        let mut bytes = [self.fingerprint, self.index_offset]
            .map(u64::to_le_bytes)
            .concat();
        bytes.extend(
            [self.index_checksum, block_secs, self.max_percent]
                .map(u32::to_le_bytes)
                .concat(),
        );
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes.extend(MAGIC);
        bytes
    }

    /// Returns `None` if the bytes are corrupt or have another format.
    pub fn decode(bytes: &[u8; Self::BYTES]) -> Option<Self> {
        let long = |offset: usize| {
            bytes[offset..]
                .first_chunk()
                .copied()
                .map(u64::from_le_bytes)
        };
        let short = |offset: usize| {
            bytes[offset..]
                .first_chunk()
                .copied()
                .map(u32::from_le_bytes)
        };
        let block_ns = i64::from(short(20)?) * SECOND_NS;
        let trailer = Self {
            fingerprint: long(0)?,
            index_offset: long(8)?,
            index_checksum: short(16)?,
            block_ns: BLOCK_LENGTHS.contains(&block_ns).then_some(block_ns),
            max_percent: short(24)?,
        };
        (trailer.encode() == bytes).then_some(trailer)
    }
}

/// A hash of the parts of a file's description that never change.
pub fn fingerprint(file: &FileEntry) -> io::Result<u64> {
    let sizes = (
        file.id,
        file.rows,
        file.bytes,
        file.time_span(),
        file.versions(),
    );
    let description = serde_json::to_vec(&(sizes, &file.crc32c, &file.columns))?;
    Ok(XxHash3_64::oneshot(&description))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trailer_with_any_flipped_bit_is_rejected() {
        let trailer = Trailer {
            fingerprint: 7,
            index_offset: 1 << 40,
            index_checksum: 9,
            block_ns: Some(BLOCK_LENGTHS[6]),
            max_percent: 15,
        };
        let bytes: [u8; Trailer::BYTES] = trailer.encode().try_into().unwrap();
        assert_eq!(Trailer::decode(&bytes), Some(trailer));
        for bit in 0..8 * Trailer::BYTES {
            let mut corrupt = bytes;
            corrupt[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Trailer::decode(&corrupt), None, "bit {bit}");
        }
    }
}
