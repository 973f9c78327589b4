//! Floats: the bits in which each differs from the one before it, as in Facebook's Gorilla (Pelkonen et al., 2015).
//! A NaN marks the end, so NaN cannot be stored as a value.

use super::{only_encoding, take_word};
use crate::Reason;

/// The result of Go's `math.NaN()`.
const END: u64 = 0x7ff8_0000_0000_0001;

/// Decodes `count` floats.
pub(crate) fn decode(bytes: &[u8], count: usize, values: &mut Vec<f64>) -> Result<(), Reason> {
    values.clear();
    let mut rest = only_encoding(bytes)?;
    let first = take_word(&mut rest)?;
    // The end needs more bits than a value, which has one at least.
    if count > rest.len() * 8 {
        return Err(Reason::Count);
    }
    let mut stream = Stream {
        bytes: rest,
        position: 0,
        value: first,
        trailing: 0,
        size: 64,
    };
    values.resize(count, 0.0);
    for slot in values.iter_mut() {
        if stream.value == END {
            return Err(Reason::Count);
        }
        *slot = f64::from_bits(stream.value);
        stream.advance()?;
    }
    if stream.position > rest.len() * 8 {
        Err(Reason::Short)
    } else if stream.value != END {
        Err(Reason::Count)
    } else {
        Ok(())
    }
}

struct Stream<'a> {
    bytes: &'a [u8],
    /// The next bit.
    position: usize,
    value: u64,
    /// How many low bits did not change, and how many above them are stored.
    trailing: u32,
    size: u32,
}

impl Stream<'_> {
    /// Moves to the next value. After the end of the bytes come zeros, which repeat the value.
    #[inline(always)]
    fn advance(&mut self) -> Result<(), Reason> {
        let bits = self.peek();
        if bits >> 63 == 0 {
            self.position += 1;
            return Ok(());
        }
        let mut used = 2;
        if bits >> 62 == 0b11 {
            used = 13;
            let leading = (bits >> 57) as u32 & 31;
            self.size = match (bits >> 51) as u32 & 63 {
                0 => 64,
                size => size,
            };
            self.trailing = (64 - leading)
                .checked_sub(self.size)
                .ok_or(Reason::Encoding)?;
        }
        self.position += used as usize;
        let changed = if used + self.size <= 57 {
            (bits << used) >> (64 - self.size)
        } else {
            self.long()
        };
        self.position += self.size as usize;
        self.value ^= changed << self.trailing;
        Ok(())
    }

    /// The next bits from the high end, 57 at least.
    #[inline(always)]
    fn peek(&self) -> u64 {
        let start = self.position / 8;
        let word = match self.bytes.get(start..start + 8) {
            Some(word) => word.try_into().map_or(0, u64::from_be_bytes),
            None => self.last(start),
        };
        word << (self.position % 8)
    }

    /// The next `size` bits where they may be more than 57.
    fn long(&self) -> u64 {
        let start = self.position / 8;
        let next = self.bytes.get(start + 8).copied().unwrap_or(0);
        let shift = self.position % 8;
        (self.peek() | u64::from(next) << shift >> 8) >> (64 - self.size)
    }

    #[cold]
    fn last(&self, start: usize) -> u64 {
        let mut word = [0; 8];
        let rest = self.bytes.get(start..).unwrap_or_default();
        word[..rest.len()].copy_from_slice(rest);
        u64::from_be_bytes(word)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::encode;

    fn decoded(bytes: &[u8], count: usize) -> Result<Vec<u64>, Reason> {
        let mut values = vec![7.0];
        decode(bytes, count, &mut values)?;
        Ok(values.into_iter().map(f64::to_bits).collect())
    }

    #[test]
    fn a_stream_made_by_hand_is_read() {
        // 1.0; again; then 2.0, which changes bits 52 to 62; then the end, which changes bits 0 to 62.
        let first = 1.0_f64.to_bits();
        let next = 2.0_f64.to_bits() ^ first;
        let end = END ^ 2.0_f64.to_bits();
        let mut bits = format!("0{:02b}{:05b}{:06b}{:011b}", 3, 1, 11, next >> 52);
        bits += &format!("{:02b}{:05b}{:06b}{end:063b}", 3, 1, 63);
        let mut bytes = [&[0x10][..], &first.to_be_bytes()].concat();
        for byte in bits.as_bytes().chunks(8) {
            let bit = |(index, bit): (usize, &u8)| (bit - b'0') << (7 - index);
            bytes.push(byte.iter().enumerate().map(bit).sum());
        }
        let values = [1.0, 1.0, 2.0_f64].map(f64::to_bits).to_vec();
        assert_eq!(decoded(&bytes, 3), Ok(values));
        assert_eq!(decoded(&bytes, 2), Err(Reason::Count));
        assert_eq!(decoded(&bytes, 4), Err(Reason::Count));
        assert_eq!(decoded(&bytes[..bytes.len() - 1], 3), Err(Reason::Short));
    }

    proptest! {
        #[test]
        fn floats_come_back(
            values in prop_oneof![
                prop::collection::vec(any::<f64>(), 1..200),
                prop::collection::vec(prop::num::f64::ANY, 1..200),
                prop::collection::vec((0..1000).prop_map(|value| f64::from(value) / 10.0), 1..1000),
            ]
        ) {
            let bits: Vec<u64> = values.iter().map(|value| value.to_bits()).collect();
            prop_assume!(!bits.contains(&END));
            prop_assert_eq!(decoded(&encode::floats(&values), values.len()), Ok(bits));
        }
    }
}
