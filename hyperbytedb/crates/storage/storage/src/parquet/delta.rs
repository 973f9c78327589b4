//! Bit-packed differences of integers (Parquet's `DELTA_BINARY_PACKED`).
//!
//! The format lets the writer choose the bit widths of the packed differences. The narrowest widths give the smallest
//! pages before compression. Byte-aligned widths, combined with one offset for the whole page, give equal differences
//! the same bit pattern at the same position in a byte. Compression can then exploit frequent differences.

use points::varint::{push_varint, take_varint, unzigzag, zigzag};

/// The choice of widths for packed differences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BitWidths {
    /// The narrowest possible width.
    Exact,
    /// 0, 4, 8, 16, 24, 32, 48 or 64 bits, with the same offset wherever it fits.
    Aligned,
}

/// The number of differences in a block, which share one offset.
const BLOCK_LEN: usize = 256;
/// The number of differences in a miniblock, which share one width. Parquet allows more, but Rust's library before
/// 59.3.2, and so DataFusion, can skip rows only in miniblocks of 32 or 64.
const MINIBLOCK_LEN: usize = 64;
const MINIBLOCK_COUNT: usize = BLOCK_LEN / MINIBLOCK_LEN;
/// The smallest block that Parquet allows. Used for pages of few values, which would be mostly padding otherwise, and
/// for pages of several series, since a jump between series widens a whole block.
const SMALL_BLOCK_LEN: usize = 128;

/// Large blocks are worthwhile only if jumps (unusually large differences) are on average at least this far apart.
const MIN_JUMP_DISTANCE: usize = 4_096;

/// An offset and a bit width that can represent most differences of a page.
#[derive(Clone, Copy)]
struct DeltaFrame {
    base: i64,
    width: u32,
}

impl DeltaFrame {
    fn contains(self, low: i64, high: i64) -> bool {
        low >= self.base && bit_width(high.wrapping_sub(self.base)) <= self.width
    }
}

/// The number of bits of an unsigned difference.
fn bit_width(value: i64) -> u32 {
    64 - value.leading_zeros()
}

fn aligned_width(width: u32) -> u32 {
    match width {
        0 => 0,
        1..=4 => 4,
        5..=8 => 8,
        9..=16 => 16,
        17..=24 => 24,
        25..=32 => 32,
        33..=48 => 48,
        _ => 64,
    }
}

/// Appends the numbers of a page.
pub fn encode(values: &[i64], widths: BitWidths, out: &mut Vec<u8>) {
    let deltas: Vec<i64> = values
        .windows(2)
        .map(|pair| pair[1].wrapping_sub(pair[0]))
        .collect();
    let frame = match widths {
        BitWidths::Exact => None,
        BitWidths::Aligned => fit_frame(&deltas),
    };
    let jumps = frame.map_or(0, |frame| {
        deltas
            .iter()
            .filter(|delta| !frame.contains(**delta, **delta))
            .count()
    });
    let use_small_blocks = values.len() <= BLOCK_LEN || jumps * MIN_JUMP_DISTANCE > values.len();
    let (block_len, miniblock_len) = if use_small_blocks {
        (SMALL_BLOCK_LEN, SMALL_BLOCK_LEN / MINIBLOCK_COUNT)
    } else {
        (BLOCK_LEN, MINIBLOCK_LEN)
    };
    push_varint(out, block_len as u64);
    push_varint(out, MINIBLOCK_COUNT as u64);
    push_varint(out, values.len() as u64);
    push_varint(out, zigzag(values.first().copied().unwrap_or(0)));
    for block in deltas.chunks(block_len) {
        encode_block(block, miniblock_len, frame, widths, out);
    }
}

/// Chooses a frame that covers all differences except outliers. Its width is rounded up to an aligned one.
fn fit_frame(deltas: &[i64]) -> Option<DeltaFrame> {
    let mut sorted = deltas.to_vec();
    let outlier_count = deltas.len() / 64;
    let last = deltas.len().checked_sub(1)?;
    let low = *sorted.select_nth_unstable(outlier_count).1;
    let high = *sorted.select_nth_unstable(last - outlier_count).1;
    let span = high.wrapping_sub(low);
    let width = aligned_width(bit_width(span));
    if width > 32 {
        return None;
    }
    let slack = (1_i64 << width) - 1 - span;
    Some(DeltaFrame {
        base: low.saturating_sub(slack / 2),
        width,
    })
}

fn bounds(deltas: &[i64]) -> (i64, i64) {
    deltas
        .iter()
        .fold((i64::MAX, i64::MIN), |(low, high), delta| {
            (low.min(*delta), high.max(*delta))
        })
}

fn encode_block(
    block: &[i64],
    miniblock_len: usize,
    frame: Option<DeltaFrame>,
    widths: BitWidths,
    out: &mut Vec<u8>,
) {
    let (low, high) = bounds(block);
    let covering_frame = frame.filter(|frame| frame.contains(low, high));
    let base = match frame {
        Some(frame) if frame.base <= low => frame.base,
        _ => low,
    };
    // Uses the same bit pattern for a difference as elsewhere in the page, if possible.
    let frame_width = frame.map_or(0, |frame| if frame.base == base { frame.width } else { 0 });
    push_varint(out, zigzag(base));
    let widths_offset = out.len();
    out.resize(widths_offset + MINIBLOCK_COUNT, 0);
    for (index, miniblock) in block.chunks(miniblock_len).enumerate() {
        let exact_width = bit_width(bounds(miniblock).1.wrapping_sub(base));
        let width = match (covering_frame, widths) {
            (Some(frame), _) => frame.width,
            (None, BitWidths::Exact) => exact_width,
            (None, BitWidths::Aligned) => aligned_width(exact_width.max(frame_width)),
        };
        out[widths_offset + index] = width as u8;
        pack(miniblock, base, width, miniblock_len, out);
    }
}

/// Appends `miniblock_len` numbers of a given width, padded with zeros.
fn pack(deltas: &[i64], base: i64, width: u32, miniblock_len: usize, out: &mut Vec<u8>) {
    let end = out.len() + miniblock_len * width as usize / 8;
    let mut word = 0_u128;
    let mut bit_count = 0_u32;
    for delta in deltas {
        word |= u128::from(delta.wrapping_sub(base) as u64) << bit_count;
        bit_count += width;
        while bit_count >= 64 {
            out.extend_from_slice(&(word as u64).to_le_bytes());
            word >>= 64;
            bit_count -= 64;
        }
    }
    let rest = (word as u64).to_le_bytes();
    out.extend_from_slice(&rest[..bit_count.div_ceil(8) as usize]);
    out.resize(end, 0);
}

/// Appends the first `limit` numbers of a page. If those are all, it returns the bytes that follow them. Returns `None`
/// if the page is invalid or has fewer.
#[must_use]
pub fn decode<'a>(mut bytes: &'a [u8], limit: usize, out: &mut Vec<i64>) -> Option<&'a [u8]> {
    let block_len = usize::try_from(take_varint(&mut bytes)?).ok()?;
    let miniblock_count = usize::try_from(take_varint(&mut bytes)?).ok()?;
    let count = usize::try_from(take_varint(&mut bytes)?).ok()?;
    let mut value = unzigzag(take_varint(&mut bytes)?);
    let miniblock_len = block_len.checked_div(miniblock_count)?;
    if limit > count || miniblock_len == 0 || miniblock_len % 8 != 0 || miniblock_len > 1 << 16 {
        return None;
    }
    if limit == 0 {
        return Some(bytes);
    }
    out.reserve(limit);
    out.push(value);
    let mut remaining = limit - 1;
    while remaining > 0 {
        let base = unzigzag(take_varint(&mut bytes)?);
        let (widths, rest) = bytes.split_at_checked(miniblock_count)?;
        bytes = rest;
        for width in widths {
            if remaining == 0 {
                break;
            }
            let width = usize::from(*width);
            // The last block may be truncated.
            let (packed, rest) = bytes.split_at((miniblock_len * width / 8).min(bytes.len()));
            bytes = rest;
            let batch_len = remaining.min(miniblock_len);
            if width > 64 || packed.len() * 8 < batch_len * width {
                return None;
            }
            value = unpack(packed, width, base, value, batch_len, out);
            remaining -= batch_len;
        }
    }
    Some(bytes)
}

/// Computes the running sums of `W`-bit differences. They are processed in groups of eight, because a group fills whole
/// bytes and its bit positions are known at compile time.
fn prefix_sums<const W: usize>(packed: &[u8], base: i64, mut value: i64, sums: &mut [i64]) -> i64 {
    let mut add = |delta: u64| {
        value = value.wrapping_add(base.wrapping_add(delta as i64));
        value
    };
    let (groups, rest) = sums.as_chunks_mut::<8>();
    let first = groups.len() * 8;
    for (group, bytes) in groups.iter_mut().zip(packed.as_chunks::<W>().0) {
        let mut word = [0; 8];
        word[..W].copy_from_slice(bytes);
        let word = u64::from_le_bytes(word);
        for (index, sum) in group.iter_mut().enumerate() {
            *sum = add(word >> (index * W) & ((1 << W) - 1));
        }
    }
    for (index, sum) in rest.iter_mut().enumerate() {
        *sum = add(bits_at(packed, (first + index) * W, W));
    }
    value
}

/// As [`prefix_sums`], for differences of `B` whole bytes.
fn byte_prefix_sums<const B: usize>(
    packed: &[u8],
    base: i64,
    mut value: i64,
    sums: &mut [i64],
) -> i64 {
    for (sum, bytes) in sums.iter_mut().zip(packed.as_chunks::<B>().0) {
        let mut word = [0; 8];
        word[..B].copy_from_slice(bytes);
        value = value.wrapping_add(base.wrapping_add(i64::from_le_bytes(word)));
        *sum = value;
    }
    value
}

/// Appends `count` sums and returns the last. `packed` must contain enough bits.
fn unpack(
    packed: &[u8],
    width: usize,
    base: i64,
    mut value: i64,
    count: usize,
    out: &mut Vec<i64>,
) -> i64 {
    let from = out.len();
    out.resize(from + count, 0);
    let sums = &mut out[from..];
    match width {
        1 => return prefix_sums::<1>(packed, base, value, sums),
        2 => return prefix_sums::<2>(packed, base, value, sums),
        3 => return prefix_sums::<3>(packed, base, value, sums),
        4 => return prefix_sums::<4>(packed, base, value, sums),
        5 => return prefix_sums::<5>(packed, base, value, sums),
        6 => return prefix_sums::<6>(packed, base, value, sums),
        7 => return prefix_sums::<7>(packed, base, value, sums),
        8 => return prefix_sums::<8>(packed, base, value, sums),
        16 => return byte_prefix_sums::<2>(packed, base, value, sums),
        24 => return byte_prefix_sums::<3>(packed, base, value, sums),
        32 => return byte_prefix_sums::<4>(packed, base, value, sums),
        48 => return byte_prefix_sums::<6>(packed, base, value, sums),
        _ => {}
    }
    for (index, sum) in sums.iter_mut().enumerate() {
        let delta = match width {
            0 => 0,
            _ => bits_at(packed, index * width, width),
        };
        value = value.wrapping_add(base).wrapping_add(delta as i64);
        *sum = value;
    }
    value
}

/// Reads `width` bits (64 at most) from a bit offset on; bits beyond the end are zero.
pub(super) fn bits_at(bytes: &[u8], bit: usize, width: usize) -> u64 {
    let byte = bit / 8;
    let shift = bit % 8;
    if width + shift <= 64
        && let Some(word) = bytes.get(byte..byte + 8)
    {
        let mut buffer = [0; 8];
        buffer.copy_from_slice(word);
        let mask = u64::MAX >> (64 - width);
        return (u64::from_le_bytes(buffer) >> shift) & mask;
    }
    let mut buffer = [0; 16];
    let tail = bytes.get(byte..).unwrap_or_default();
    let length = tail.len().min(16);
    buffer[..length].copy_from_slice(&tail[..length]);
    let mask = u128::MAX >> (128 - width);
    ((u128::from_le_bytes(buffer) >> shift) & mask) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Random walks with steps of very different sizes.
    fn numbers() -> impl Strategy<Value = Vec<i64>> {
        let step = prop_oneof![
            8 => -3..4_i64,
            1 => -1000..1000_i64,
            1 => any::<i64>(),
        ];
        prop_oneof![
            prop::collection::vec(any::<i64>(), 0..300),
            (1..62_u32).prop_flat_map(|bits| prop::collection::vec(0..1_i64 << bits, 0..300)),
            prop::collection::vec(step, 0..2_000).prop_map(|steps| {
                let mut value = 50_i64;
                steps
                    .into_iter()
                    .map(|step| {
                        value = value.wrapping_add(step);
                        value
                    })
                    .collect()
            }),
        ]
    }

    proptest! {
        #[test]
        fn numbers_round_trip(values in numbers(), limit in 0..2_000_usize) {
            for widths in [BitWidths::Exact, BitWidths::Aligned] {
                let mut bytes = Vec::new();
                encode(&values, widths, &mut bytes);
                let limit = limit.min(values.len());
                let mut out = Vec::new();
                decode(&bytes, limit, &mut out).unwrap();
                prop_assert_eq!(&out, &values[..limit]);
                prop_assert_eq!(decode(&bytes, values.len() + 1, &mut Vec::new()), None);
            }
        }

        #[test]
        fn every_page_has_valid_blocks_with_miniblocks_of_32_or_64(values in numbers()) {
            for widths in [BitWidths::Exact, BitWidths::Aligned] {
                let mut bytes = Vec::new();
                encode(&values, widths, &mut bytes);
                let mut header = bytes.as_slice();
                let block_len = take_varint(&mut header).unwrap();
                let miniblock_count = take_varint(&mut header).unwrap();
                prop_assert_eq!(block_len % 128, 0);
                prop_assert!([32 * miniblock_count, 64 * miniblock_count].contains(&block_len));
            }
        }

        #[test]
        fn decode_never_panics_on_arbitrary_bytes(
            bytes in prop::collection::vec(any::<u8>(), 0..100), limit in 0..500_usize,
        ) {
            let _ = decode(&bytes, limit, &mut Vec::new());
        }
    }
}
