//! Protocol buffers and Snappy blocks for Prometheus's protocols. They follow the specifications, and share no code
//! with the server.

#[must_use]
pub fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

#[must_use]
pub fn bytes_field(number: u8, bytes: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2], &*varint(bytes.len() as u64), bytes].concat()
}

/// A Snappy block that consists of literals.
#[must_use]
pub fn snappy(message: &[u8]) -> Vec<u8> {
    let mut block = varint(message.len() as u64);
    for literal in message.chunks(60) {
        block.push((literal.len() as u8 - 1) << 2);
        block.extend(literal);
    }
    block
}

pub fn take_varint(bytes: &mut &[u8]) -> usize {
    let length = bytes
        .iter()
        .position(|byte| *byte < 0x80)
        .expect("a last digit")
        + 1;
    let digits = take(bytes, length).iter().rev();
    digits.fold(0, |number, byte| number << 7 | usize::from(byte & 0x7f))
}

fn take<'a>(bytes: &mut &'a [u8], count: usize) -> &'a [u8] {
    bytes.split_off(..count).expect("enough bytes")
}

/// The contents of one Snappy block.
#[must_use]
pub fn decompress(mut block: &[u8]) -> Vec<u8> {
    let declared_length = take_varint(&mut block);
    let mut out = Vec::with_capacity(declared_length);
    while let Some(tag) = block.split_off_first() {
        let (kind, size) = (tag & 3, usize::from(tag >> 2));
        let width = [size.saturating_sub(59), 1, 2, 4][usize::from(kind)];
        let digits = take(&mut block, width).iter().rev();
        let number = digits.fold(0, |number, byte| number << 8 | usize::from(*byte));
        let (length, distance) = match kind {
            0 => {
                let last = if width == 0 { size } else { number };
                out.extend(take(&mut block, last + 1));
                continue;
            }
            1 => ((size & 7) + 4, (size >> 3) << 8 | number),
            _ => (size + 1, number),
        };
        (0..length).for_each(|_| out.push(out[out.len() - distance]));
    }

    assert_eq!(out.len(), declared_length);
    out
}

/// The fields with this number of a message that has only strings and messages.
#[must_use]
pub fn fields(mut message: &[u8], number: usize) -> Vec<&[u8]> {
    let mut found = Vec::new();
    while !message.is_empty() {
        let key = take_varint(&mut message);
        let length = take_varint(&mut message);
        let field = take(&mut message, length);
        if key >> 3 == number {
            found.push(field);
        }
    }
    found
}
