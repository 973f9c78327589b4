//! Parquet's `RLE` hybrid encoding, which stores small numbers as runs and as bit-packed groups of eight. It is used
//! for dictionary codes and [definition levels](super::levels).

use points::varint::{push_varint, take_varint};

use super::delta::bits_at;

/// A shorter run takes less space as packed groups.
pub const MIN_RUN_LENGTH: usize = 16;

/// The bits that the codes of a dictionary with so many entries need.
#[must_use]
pub fn code_width(entries: usize) -> usize {
    (usize::BITS - entries.saturating_sub(1).leading_zeros()).max(1) as usize
}

/// Appends numbers that all fit into `width` bits (32 at most).
pub fn encode(values: &[u32], width: usize, out: &mut Vec<u8>) {
    let mut position = 0;
    // The index of the first value that has not been written yet.
    let mut packed_from = 0;
    while position < values.len() {
        let value = values[position];
        let run_length = values[position..]
            .iter()
            .take_while(|next| **next == value)
            .count();
        let group_offset = (position - packed_from) % 8;
        // A run can only begin at a group boundary, so its first values are used to fill up the current group.
        let padding = (8 - group_offset) % 8;
        if run_length >= padding + MIN_RUN_LENGTH {
            pack(&values[packed_from..position + padding], width, out);
            push_varint(out, ((run_length - padding) as u64) << 1);
            out.extend_from_slice(&value.to_le_bytes()[..width.div_ceil(8)]);
            position += run_length;
            packed_from = position;
        } else {
            position += run_length;
        }
    }
    pack(&values[packed_from..], width, out);
}

fn pack(values: &[u32], width: usize, out: &mut Vec<u8>) {
    if values.is_empty() {
        return;
    }
    let groups = values.len().div_ceil(8);
    push_varint(out, (groups as u64) << 1 | 1);
    let end = out.len() + groups * width;
    let mut word = 0_u64;
    let mut bit_count = 0;
    for value in values {
        word |= u64::from(*value) << bit_count;
        bit_count += width;
        while bit_count >= 8 {
            out.push(word as u8);
            word >>= 8;
            bit_count -= 8;
        }
    }
    if bit_count > 0 {
        out.push(word as u8);
    }
    out.resize(end, 0);
}

/// Appends the first `count` numbers. Returns `None` if the bytes are invalid or contain fewer.
#[must_use]
pub fn decode(mut bytes: &[u8], width: usize, count: usize, out: &mut Vec<u32>) -> Option<()> {
    if width > 32 {
        return None;
    }
    if width == 0 {
        out.resize(out.len() + count, 0);
        return Some(());
    }
    let mut remaining = count;
    out.reserve(count);
    while remaining > 0 {
        let header = usize::try_from(take_varint(&mut bytes)?).ok()?;
        let batch_len;
        if header & 1 == 1 {
            let length = (header >> 1).checked_mul(width)?;
            // The last group may be truncated.
            let (packed, rest) = bytes.split_at(length.min(bytes.len()));
            batch_len = remaining.min((header >> 1).saturating_mul(8));
            if packed.len() * 8 < batch_len * width {
                return None;
            }
            unpack(packed, width, batch_len, out);
            bytes = rest;
        } else {
            let (value, rest) = bytes.split_at_checked(width.div_ceil(8))?;
            let mut buffer = [0; 4];
            buffer[..value.len()].copy_from_slice(value);
            batch_len = remaining.min(header >> 1);
            out.resize(out.len() + batch_len, u32::from_le_bytes(buffer));
            bytes = rest;
        }
        if batch_len == 0 {
            return None;
        }
        remaining -= batch_len;
    }
    Some(())
}

/// Appends `count` numbers; `packed` must contain enough bits. Each group of eight numbers starts on a byte boundary.
/// For widths of up to 16 bits, a whole group can be loaded as one integer.
fn unpack(packed: &[u8], width: usize, count: usize, out: &mut Vec<u32>) {
    let mask = (1_u64 << width) - 1;
    let from = out.len();
    out.resize(from + count, 0);
    let (groups, _) = out[from..].as_chunks_mut::<8>();
    let mut unpacked_count = 0;
    for group in groups {
        let bytes = &packed[unpacked_count / 8 * width..];
        if let (1..=8, Some(word)) = (width, bytes.first_chunk()) {
            let word = u64::from_le_bytes(*word);
            for (index, number) in group.iter_mut().enumerate() {
                *number = ((word >> (index * width)) & mask) as u32;
            }
        } else if let (9..=16, Some(word)) = (width, bytes.first_chunk()) {
            let word = u128::from_le_bytes(*word);
            for (index, number) in group.iter_mut().enumerate() {
                *number = ((word >> (index * width)) as u64 & mask) as u32;
            }
        } else {
            break;
        }
        unpacked_count += 8;
    }
    for (index, number) in out[from..].iter_mut().enumerate().skip(unpacked_count) {
        *number = bits_at(packed, index * width, width) as u32;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn numbers_round_trip(
            width in 1..=32_usize,
            runs in prop::collection::vec((any::<u32>(), prop_oneof![Just(1), 1..80_usize]), 0..60),
            omitted in 0..100_usize,
        ) {
            let mask = u32::MAX >> (32 - width);
            let values: Vec<u32> = runs
                .iter()
                .flat_map(|(value, repeats)| std::iter::repeat_n(value & mask, *repeats))
                .collect();
            let mut bytes = Vec::new();
            encode(&values, width, &mut bytes);
            let count = values.len() - omitted.min(values.len());
            let mut out = Vec::new();
            decode(&bytes, width, count, &mut out).unwrap();
            prop_assert_eq!(&out, &values[..count]);
        }

        #[test]
        fn decode_never_panics_on_arbitrary_bytes(
            bytes in prop::collection::vec(any::<u8>(), 0..60), width in 0..40_usize, count in 0..500_usize,
        ) {
            let _ = decode(&bytes, width, count, &mut Vec::new());
        }
    }
}
