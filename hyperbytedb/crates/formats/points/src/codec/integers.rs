//! Encodes columns of 64-bit integers in the most compact of several encodings.

use super::CodecError;
use super::byte_reader::ByteReader;
use crate::varint::{push_varint, unzigzag, zigzag};

const PLAIN: u8 = 8;
const DELTAS: u8 = 9;

/// The length of `value` as a varint.
fn varint_length(value: u64) -> usize {
    (70 - (value | 1).leading_zeros() as usize) / 7
}

/// Appends `values` in the smallest form.
pub(super) fn put_integers(out: &mut Vec<u8>, values: &[i64]) {
    let mut min = i64::MAX;
    let mut max = i64::MIN;
    let mut delta_bytes = 0usize;
    let mut previous = 0i64;
    for &value in values {
        min = min.min(value);
        max = max.max(value);
        delta_bytes += varint_length(zigzag(value.wrapping_sub(previous)));
        previous = value;
    }
    if values.is_empty() {
        min = 0;
        max = 0;
    }

    let width = match max.wrapping_sub(min).cast_unsigned() {
        0..=0xff => 1,
        0x100..=0xffff => 2,
        0x1_0000..=0xffff_ffff => 4,
        _ => PLAIN,
    };

    let base_bytes = varint_length(zigzag(min));
    if delta_bytes < usize::from(width) * values.len() + base_bytes {
        out.push(DELTAS);
        out.reserve(delta_bytes);
        let mut previous = 0i64;
        for &value in values {
            push_varint(out, zigzag(value.wrapping_sub(previous)));
            previous = value;
        }
        return;
    }

    out.push(width);
    let offset = |value: &i64| value.wrapping_sub(min);
    match width {
        1 => {
            push_varint(out, zigzag(min));
            out.extend(values.iter().map(|value| offset(value) as u8));
        }
        2 => {
            push_varint(out, zigzag(min));
            put_fixed(out, values, |value| (offset(value) as u16).to_le_bytes());
        }
        4 => {
            push_varint(out, zigzag(min));
            put_fixed(out, values, |value| (offset(value) as u32).to_le_bytes());
        }
        _ => put_fixed(out, values, |value| value.to_le_bytes()),
    }
}

fn put_fixed<const N: usize>(
    out: &mut Vec<u8>,
    values: &[i64],
    to_bytes: impl Fn(&i64) -> [u8; N],
) {
    let start = out.len();
    out.resize(start + N * values.len(), 0);
    for (slot, value) in out[start..].as_chunks_mut().0.iter_mut().zip(values) {
        *slot = to_bytes(value);
    }
}

/// Reads `count` integers.
pub(super) fn read_integers(
    reader: &mut ByteReader<'_>,
    count: usize,
) -> Result<Vec<i64>, CodecError> {
    match reader.byte()? {
        1 => {
            let min = unzigzag(reader.varint()?);
            let offsets = reader.take(count)?.iter();
            Ok(offsets
                .map(|&offset| min.wrapping_add(i64::from(offset)))
                .collect())
        }
        2 => {
            let min = unzigzag(reader.varint()?);
            let offsets = reader.array::<2>(count)?.map(u16::from_le_bytes);
            Ok(offsets
                .map(|offset| min.wrapping_add(i64::from(offset)))
                .collect())
        }
        4 => {
            let min = unzigzag(reader.varint()?);
            let offsets = reader.array::<4>(count)?.map(u32::from_le_bytes);
            Ok(offsets
                .map(|offset| min.wrapping_add(i64::from(offset)))
                .collect())
        }
        PLAIN => Ok(reader.array::<8>(count)?.map(i64::from_le_bytes).collect()),
        DELTAS => {
            reader.require(count)?;
            let mut values = Vec::with_capacity(count);
            let mut previous = 0i64;
            for _ in 0..count {
                previous = previous.wrapping_add(unzigzag(reader.varint()?));
                values.push(previous);
            }
            Ok(values)
        }
        code => Err(CodecError::UnknownCode {
            kind: "integer encoding",
            code,
        }),
    }
}
