//! Packs flags into bits.

/// Moves the lowest bit of each of eight bytes into the highest byte, in their order.
const GATHER_BITS: u64 = 0x0102_0408_1020_4080;

/// Appends a bit for each flag, the first one as the lowest bit of a byte. The last byte is filled with zeros.
pub fn push_bits(out: &mut Vec<u8>, flags: &[bool]) {
    let (groups, rest) = flags.as_chunks::<8>();
    out.extend(groups.iter().map(pack));

    if !rest.is_empty() {
        let mut last = [false; 8];
        last[..rest.len()].copy_from_slice(rest);
        out.push(pack(&last));
    }
}

fn pack(flags: &[bool; 8]) -> u8 {
    let bytes = u64::from_le_bytes(flags.map(u8::from));
    (bytes.wrapping_mul(GATHER_BITS) >> 56) as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_pattern_of_eleven_flags_becomes_its_own_number() {
        for number in 0..1_u16 << 11 {
            let flags: Vec<bool> = (0..11).map(|bit| number >> bit & 1 == 1).collect();
            let mut bytes = Vec::new();
            push_bits(&mut bytes, &flags);

            assert_eq!(bytes, number.to_le_bytes());
        }
    }
}
