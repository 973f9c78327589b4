//! The stored form of a manifest: JSON whose last member, `checksum`, is the CRC-32C of all bytes before that member.
//! Older manifests have no such member.

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Manifest;
use crate::catalog::stored_json::parse_stored_json;
use crate::error::{Result, StorageError};

/// The length of the checksum in hexadecimal digits.
const DIGITS: usize = 8;
const BEFORE_DIGITS: &str = r#","checksum":""#;
const AFTER_DIGITS: &str = r#""}"#;

#[derive(Deserialize)]
struct ChecksumMember {
    checksum: Option<IgnoredAny>,
}

fn corrupt(message: impl ToString) -> StorageError {
    StorageError::CorruptRecord {
        description: "a manifest".into(),
        message: message.to_string(),
    }
}

fn trailer(content: &[u8]) -> String {
    let checksum = crc32c::crc32c(content);
    format!("{BEFORE_DIGITS}{checksum:0DIGITS$x}{AFTER_DIGITS}")
}

impl Manifest {
    /// The bytes to store.
    ///
    /// # Errors
    /// When it cannot be serialized.
    pub fn encode(&self) -> Result<Vec<u8>> {
        let mut bytes = serde_json::to_vec(self).map_err(corrupt)?;
        // The trailer closes the object again.
        bytes.pop();
        let trailer = trailer(&bytes);
        bytes.extend_from_slice(trailer.as_bytes());
        Ok(bytes)
    }

    /// Reads and validates a stored manifest.
    ///
    /// # Errors
    /// When it is corrupt, or a newer release has written it.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let manifest: Self = parse_stored_json(bytes).map_err(corrupt)?;
        manifest.validate()?;
        let bytes = bytes.trim_ascii_end();
        let trailer_length = BEFORE_DIGITS.len() + DIGITS + AFTER_DIGITS.len();
        let (content, stored) = bytes.split_at(bytes.len().saturating_sub(trailer_length));
        let expected = trailer(content);
        if stored == expected.as_bytes() {
            return Ok(manifest);
        }
        // If the member's name is damaged, its value still shows that this is no older manifest.
        let has_value = stored.ends_with(&expected.as_bytes()[BEFORE_DIGITS.len()..]);
        let member: ChecksumMember = parse_stored_json(bytes).map_err(corrupt)?;
        if has_value || member.checksum.is_some() {
            return Err(corrupt(
                "it does not match its checksum; use another backup",
            ));
        }
        Ok(manifest)
    }
}
