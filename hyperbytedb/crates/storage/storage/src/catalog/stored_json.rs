//! Reads JSON that may hold tombstones: the records of the catalog, schema snapshots and manifests.
//!
//! Older records may have conditions that are deeper than the 127 levels that `serde_json` reads by default. Raft entries
//! must keep that default, or a replayed log would apply a delete that its members once rejected.

use serde::de::DeserializeOwned;

/// Older conditions have up to 500 levels of `AND` and `OR`, each of which is an object with an array. The rest is for the
/// records around them.
const MAX_LEVELS: usize = 1024;
/// Enough for [`MAX_LEVELS`], also in an unoptimized build.
const STACK_BYTES: usize = 16 << 20;

/// Like [`serde_json::from_slice`], but reads as deep as any build has written.
///
/// # Errors
/// When the JSON is invalid, deeper than that, or no `T`.
pub fn parse_stored_json<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    // Validating the whole text is faster than letting the parser validate each of its strings.
    let text = std::str::from_utf8(json).map_err(serde::de::Error::custom)?;

    match serde_json::from_str(text) {
        Err(error) if error.is_syntax() && count_levels(json) <= MAX_LEVELS => {
            stacker::grow(STACK_BYTES, || parse_without_limit(text))
        }
        outcome => outcome,
    }
}

fn parse_without_limit<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    let mut deserializer = serde_json::Deserializer::from_str(text);
    deserializer.disable_recursion_limit();

    let value = T::deserialize(&mut deserializer)?;
    deserializer.end()?;
    Ok(value)
}

/// The deepest nesting of arrays and objects.
fn count_levels(json: &[u8]) -> usize {
    let mut deepest = 0;
    let mut level = 0_usize;
    let mut is_in_string = false;

    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => {
                bytes.next();
            }
            b'[' | b'{' if !is_in_string => level += 1,
            b']' | b'}' if !is_in_string => level = level.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(level);
    }
    deepest
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn is_read(json: &str) -> bool {
        parse_stored_json::<Value>(json.as_bytes()).is_ok()
    }

    /// Nested arrays that each begin with a string.
    fn nested(levels: usize, string: &str) -> String {
        format!("[{string:?},").repeat(levels) + "0" + &"]".repeat(levels)
    }

    #[test]
    fn nesting_is_read_up_to_the_limit_whatever_its_strings_hold() {
        for string in ["", "[{", "]}", "\"]", "\\"] {
            assert!(is_read(&nested(MAX_LEVELS, string)), "{string}");
            assert!(!is_read(&nested(MAX_LEVELS + 1, string)), "{string}");
        }
    }

    #[test]
    fn deep_json_that_is_corrupt_is_refused() {
        assert!(!is_read(&"[".repeat(1_000_000)));
        assert!(!is_read(&(nested(200, "") + "0")));
    }
}
