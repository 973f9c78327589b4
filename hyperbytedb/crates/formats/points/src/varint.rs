//! Variable-length integers (LEB128), as used by the WAL and Parquet: seven bits per byte, least significant first.

/// The maximum encoded length. If the input is shorter than this, [`take_varint`] can fail only because of truncation.
pub const MAX_VARINT_BYTES: usize = 10;

/// Appends a number.
#[inline]
pub fn push_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Takes a number from the front; `None` if it is truncated or has more than 64 bits.
#[inline]
pub fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0_u64;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = bytes.split_first()?;
        *bytes = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return (shift < 63 || byte <= 1).then_some(value);
        }
    }
    None
}

/// Maps numbers near zero to small ones: 0, -1, 1, -2 become 0, 1, 2, 3.
#[inline]
#[must_use]
pub fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

/// The inverse of [`zigzag`].
#[inline]
#[must_use]
pub fn unzigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn take_varint_rejects_truncation_and_overflow() {
        let mut bytes = Vec::new();
        push_varint(&mut bytes, u64::MAX);
        assert_eq!(bytes.len(), MAX_VARINT_BYTES);
        assert_eq!(take_varint(&mut &bytes[..]), Some(u64::MAX));
        assert_eq!(take_varint(&mut &bytes[..9]), None);
        for last in [2, 0x81] {
            bytes[9] = last;
            assert_eq!(take_varint(&mut &bytes[..]), None);
        }
    }
}
