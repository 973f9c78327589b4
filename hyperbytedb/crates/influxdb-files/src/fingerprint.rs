//! A hash that identifies the contents of a shard without decoding it.
//!
//! It covers nothing that differs between a data directory and a backup of it, such as paths or empty WAL segments.

use twox_hash::XxHash3_128;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint(u128);

impl Fingerprint {
    /// Adds a chunk. The order of chunks and their boundaries affect the hash.
    pub fn add(&mut self, bytes: &[u8]) {
        let pair = [self.0, XxHash3_128::oneshot(bytes)].map(u128::to_le_bytes);
        self.0 = XxHash3_128::oneshot(pair.as_flattened());
    }

    pub fn to_hex(self) -> String {
        format!("{:032x}", self.0)
    }
}
