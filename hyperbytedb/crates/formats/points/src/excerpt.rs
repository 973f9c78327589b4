//! Keeps errors small whatever input they quote. In JSON, a control character takes six bytes.

/// The longest error message that is sent whole, unless it lists the lines of a write.
pub const MAX_MESSAGE_BYTES: usize = 16 << 10;
/// The longest name or number that an error quotes whole.
const MAX_WORD_BYTES: usize = 256;

/// Replaces the middle of a text by `…` if it has more than `max_bytes`, and invalid UTF-8 by U+FFFD. The end stays,
/// because that is where a message has its reason, its position or `dropped=N`.
pub fn excerpt(text: impl AsRef<[u8]>, max_bytes: usize) -> String {
    let text = text.as_ref();
    if text.len() <= max_bytes {
        return String::from_utf8_lossy(text).into_owned();
    }

    let start = String::from_utf8_lossy(&text[..max_bytes / 2]);
    let end = String::from_utf8_lossy(&text[text.len() - max_bytes / 2..]);
    // A cut may have split a character.
    format!(
        "{}…{}",
        start.trim_end_matches(char::REPLACEMENT_CHARACTER),
        end.trim_start_matches(char::REPLACEMENT_CHARACTER)
    )
}

/// The [`excerpt`] of a name or a number.
pub(crate) fn word_excerpt(word: impl AsRef<[u8]>) -> String {
    excerpt(word, MAX_WORD_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_over_the_limit_keeps_whole_characters_of_both_ends() {
        assert_eq!(excerpt("abcdef", 6), "abcdef");
        assert_eq!(excerpt("abcdefg", 6), "abc…efg");
        assert_eq!(excerpt("äöüé", 6), "ä…é");
    }
}
