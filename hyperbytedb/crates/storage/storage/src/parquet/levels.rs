//! Definition levels, which say with one bit for each row of a page whether it has a value.
//!
//! They are stored in the encoding of [`super::rle`]. For a page with few values, the work here grows with the values
//! and not with the rows.

use std::ops::Range;

use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder};
use points::varint::{push_varint, take_varint};

use super::rle::MIN_RUN_LENGTH;

/// The rows of a page that have a value.
#[derive(Debug, PartialEq)]
pub enum PresentRows {
    All,
    /// A bit for each row.
    Marked(BooleanBuffer),
    /// Ascending. For pages with so few values that this takes less memory than the bits.
    Listed(Box<[u32]>),
}

impl PresentRows {
    /// Decodes the levels of the first `rows` rows of a page that has about `value_count` values. Returns `None` if the
    /// bytes are invalid or contain fewer levels.
    #[must_use]
    pub fn decode(bytes: &[u8], rows: usize, value_count: usize) -> Option<Self> {
        if value_count < rows / u32::BITS as usize {
            decode_list(bytes, rows, value_count).map(Self::Listed)
        } else {
            decode_bits(bytes, rows).map(Self::Marked)
        }
    }

    /// The number of values in `rows`. `earlier_values` is the number of those before them.
    #[must_use]
    pub fn count(&self, rows: Range<usize>, earlier_values: usize) -> usize {
        match self {
            Self::All => rows.len(),
            Self::Marked(bits) => {
                let first_bit = bits.offset() + rows.start;
                bits.inner().count_set_bits_offset(first_bit, rows.len())
            }
            Self::Listed(list) => list[earlier_values..]
                .iter()
                .take_while(|row| (**row as usize) < rows.end)
                .count(),
        }
    }

    /// The size of its buffer in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::All => 0,
            Self::Marked(bits) => bits.inner().capacity(),
            Self::Listed(list) => size_of_val(&**list),
        }
    }
}

/// The stored levels of consecutive rows.
enum Run<'a> {
    Repeated(bool),
    Packed(&'a [u8]),
}

/// Calls `visit` with the rows of each run, up to `count` rows.
fn visit_runs(
    mut bytes: &[u8],
    count: usize,
    mut visit: impl FnMut(Range<usize>, Run<'_>),
) -> Option<()> {
    let mut end = 0;
    while end < count {
        let start = end;
        let header = usize::try_from(take_varint(&mut bytes)?).ok()?;
        let length = header >> 1;
        if length == 0 {
            return None;
        }

        if header & 1 == 1 {
            end += length.saturating_mul(8).min(count - start);
            let (packed, rest) = bytes.split_at_checked((end - start).div_ceil(8))?;
            visit(start..end, Run::Packed(packed));
            bytes = rest;
        } else {
            end += length.min(count - start);
            let (value, rest) = bytes.split_first()?;
            visit(start..end, Run::Repeated(*value == 1));
            bytes = rest;
        }
    }
    Some(())
}

fn decode_bits(bytes: &[u8], count: usize) -> Option<BooleanBuffer> {
    let mut bits = BooleanBufferBuilder::new(count);
    visit_runs(bytes, count, |rows, run| match run {
        Run::Repeated(value) => bits.append_n(rows.len(), value),
        Run::Packed(packed) => bits.append_packed_range(0..rows.len(), packed),
    })?;
    Some(bits.finish())
}

fn decode_list(bytes: &[u8], count: usize, capacity: usize) -> Option<Box<[u32]>> {
    let mut list = Vec::with_capacity(capacity);
    visit_runs(bytes, count, |rows, run| match run {
        Run::Repeated(false) => {}
        Run::Repeated(true) => list.extend(rows.start as u32..rows.end as u32),
        Run::Packed(packed) => {
            for (first_row, mut byte) in rows.step_by(8).zip(packed.iter().copied()) {
                while byte != 0 {
                    list.push(first_row as u32 + byte.trailing_zeros());
                    byte &= byte - 1;
                }
            }
        }
    })?;

    // The last byte may have bits of further rows.
    list.truncate(list.partition_point(|row| (*row as usize) < count));
    Some(list.into())
}

/// Appends bits as [`super::rle::encode`] does numbers of one bit.
pub fn encode_bits(bits: &BooleanBuffer, out: &mut Vec<u8>) {
    let set_ranges = bits.set_slices().map(|(start, end)| start..end);
    encode_runs(bits.len(), set_ranges, out, |rows, packed| {
        let bits = bits.slice(rows.start, rows.len());
        for (bytes, word) in packed.chunks_mut(8).zip(bits.bit_chunks().iter_padded()) {
            bytes.copy_from_slice(&word.to_le_bytes()[..bytes.len()]);
        }
    });
}

/// As [`encode_bits`], for the bits of the rows of `page`. Those of the ascending rows in `list` are set.
pub fn encode_list(list: &[u32], page: Range<usize>, out: &mut Vec<u8>) {
    let position = |row: &u32| *row as usize - page.start;
    let set_ranges = list
        .chunk_by(|a, b| a + 1 == *b)
        .map(|rows| position(&rows[0])..position(&rows[0]) + rows.len());

    let mut unwritten = list.iter().map(position).peekable();
    encode_runs(page.len(), set_ranges, out, |rows, packed| {
        while let Some(row) = unwritten.next_if(|row| *row < rows.end) {
            // Earlier rows were in a repeated run.
            if let Some(bit) = row.checked_sub(rows.start) {
                packed[bit / 8] |= 1 << (bit % 8);
            }
        }
    });
}

/// Appends `count` bits, of which those in `set_ranges` are set. `pack` writes some of them into zeroed bytes.
fn encode_runs(
    count: usize,
    set_ranges: impl Iterator<Item = Range<usize>>,
    out: &mut Vec<u8>,
    mut pack: impl FnMut(Range<usize>, &mut [u8]),
) {
    let mut add_packed = |rows: Range<usize>, out: &mut Vec<u8>| {
        if !rows.is_empty() {
            let groups = rows.len().div_ceil(8);
            push_varint(out, (groups as u64) << 1 | 1);
            let start = out.len();
            out.resize(start + groups, 0);
            pack(rows, &mut out[start..]);
        }
    };

    // The index of the first bit that has not been written yet.
    let mut packed_from = 0;
    let mut add_run = |value: bool, rows: Range<usize>| {
        // A run can only begin at a group boundary.
        let run_start = packed_from + (rows.start - packed_from).next_multiple_of(8);
        if rows.end >= run_start + MIN_RUN_LENGTH {
            add_packed(packed_from..run_start, out);
            push_varint(out, ((rows.end - run_start) as u64) << 1);
            out.push(u8::from(value));
            packed_from = rows.end;
        }
    };

    let mut position = 0;
    for rows in set_ranges {
        add_run(false, position..rows.start);
        position = rows.end;
        add_run(true, rows);
    }
    add_run(false, position..count);

    add_packed(packed_from..count, out);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::parquet::rle;

    proptest! {
        #[test]
        fn bits_and_lists_are_encoded_and_decoded_like_numbers_of_one_bit(
            runs in prop::collection::vec((any::<bool>(), prop_oneof![Just(1), 1..200_usize]), 0..60),
            skipped in 0..70_usize,
            omitted in 0..100_usize,
        ) {
            let all: BooleanBuffer = runs
                .iter()
                .flat_map(|(value, repeats)| std::iter::repeat_n(*value, *repeats))
                .collect();
            let skipped = skipped.min(all.len());
            let bits = all.slice(skipped, all.len() - skipped);
            let numbers: Vec<u32> = bits.iter().map(u32::from).collect();
            let mut expected = Vec::new();
            rle::encode(&numbers, 1, &mut expected);

            let mut bytes = Vec::new();
            encode_bits(&bits, &mut bytes);
            prop_assert_eq!(&bytes, &expected);

            let list: Vec<u32> = bits.set_indices().map(|row| (skipped + row) as u32).collect();
            bytes.clear();
            encode_list(&list, skipped..all.len(), &mut bytes);
            prop_assert_eq!(&bytes, &expected);

            let first_bits = bits.slice(0, bits.len().saturating_sub(omitted));
            let first_rows = first_bits.set_indices_u32().collect();
            prop_assert_eq!(decode_list(&bytes, first_bits.len(), 0), Some(first_rows));
            prop_assert_eq!(decode_bits(&bytes, first_bits.len()), Some(first_bits));
        }

        #[test]
        fn arbitrary_bytes_give_the_same_rows_as_bits_and_as_a_list(
            bytes in prop::collection::vec(any::<u8>(), 0..60), count in 0..500_usize,
        ) {
            let rows = decode_bits(&bytes, count).map(|bits| bits.set_indices_u32().collect());
            prop_assert_eq!(decode_list(&bytes, count, 0), rows);
        }
    }
}
