//! Decodes the texts of a decompressed page. Each function returns `None` if the bytes are invalid, or if the texts are
//! too long to be decoded at once.

use arrow_array::StringArray;
use arrow_buffer::OffsetBuffer;

use super::delta;

/// The most bytes that the texts of one page may take.
pub const MAX_TEXT_PAGE_BYTES: usize = 8 << 20;

/// Texts that each follow their length. Dictionaries have this layout.
#[must_use]
pub fn decode_plain(mut bytes: &[u8], count: usize) -> Option<StringArray> {
    let mut texts = TextBytes::default();
    for _ in 0..count {
        let (length, rest) = bytes.split_first_chunk()?;
        let (text, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        texts.push(0, text)?;
        bytes = rest;
    }
    texts.finish()
}

/// The lengths of all texts, and then their bytes.
#[must_use]
pub fn decode_delta_lengths(bytes: &[u8], count: usize) -> Option<StringArray> {
    decode_suffixes(bytes, count, std::iter::repeat(0))
}

/// How many bytes each text shares with the start of the previous one, and then the rest of the texts.
#[must_use]
pub fn decode_delta_prefixes(bytes: &[u8], count: usize) -> Option<StringArray> {
    let mut shared = Vec::new();
    let rest = delta::decode(bytes, count, &mut shared)?;
    decode_suffixes(rest, count, shared.into_iter())
}

fn decode_suffixes(
    bytes: &[u8],
    count: usize,
    shared_lengths: impl Iterator<Item = i64>,
) -> Option<StringArray> {
    let mut lengths = Vec::new();
    let mut bytes = delta::decode(bytes, count, &mut lengths)?;

    let mut texts = TextBytes::default();
    for (length, shared) in lengths.into_iter().zip(shared_lengths) {
        let (suffix, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
        texts.push(usize::try_from(shared).ok()?, suffix)?;
        bytes = rest;
    }

    if !bytes.is_empty() {
        return None;
    }
    texts.finish()
}

/// Texts that are not yet known to be UTF-8.
#[derive(Default)]
struct TextBytes {
    bytes: Vec<u8>,
    lengths: Vec<usize>,
}

impl TextBytes {
    /// Appends a text that begins with the first `shared` bytes of the previous one.
    fn push(&mut self, shared: usize, suffix: &[u8]) -> Option<()> {
        let previous = self.lengths.last().copied().unwrap_or(0);
        if shared > previous || self.bytes.len() + shared + suffix.len() > MAX_TEXT_PAGE_BYTES {
            return None;
        }

        let start = self.bytes.len() - previous;
        self.bytes.extend_from_within(start..start + shared);
        self.bytes.extend_from_slice(suffix);
        self.lengths.push(shared + suffix.len());
        Some(())
    }

    fn finish(mut self) -> Option<StringArray> {
        self.bytes.shrink_to_fit();
        let offsets = OffsetBuffer::from_lengths(self.lengths);
        StringArray::try_new(offsets, self.bytes.into(), None).ok()
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::Array;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn arbitrary_bytes_give_the_declared_number_of_texts_or_none(
            header in prop::sample::select(vec![&[][..], &[128, 1, 4, 3][..]]),
            bytes in vec(prop_oneof![0..4_u8, any::<u8>()], 0..60),
            count in 0..5_usize,
        ) {
            let bytes = [header, &bytes].concat();
            for decode in [decode_plain, decode_delta_lengths, decode_delta_prefixes] {
                prop_assert!(decode(&bytes, count).is_none_or(|texts| texts.len() == count));
            }
        }
    }
}
