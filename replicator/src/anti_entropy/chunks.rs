//! Joins the small chunks of one stream of rows, because storing a chunk takes a synced commit.

use bytes::Bytes;
use proto::v1::RowsChunk;

/// Chunks are stored once they have this size together.
const MIN_COMMIT_BYTES: usize = 512 << 10;

/// The size of a chunk's rows.
#[must_use]
pub fn chunk_bytes(chunk: &RowsChunk) -> usize {
    chunk.entries.iter().map(Bytes::len).sum()
}

/// The chunks that have arrived but are not stored yet.
#[derive(Default)]
pub struct PendingChunks {
    joined: Option<RowsChunk>,
    bytes: usize,
}

impl PendingChunks {
    /// Adds a chunk. The database stores the joined one only where it would store each part.
    pub fn push(&mut self, chunk: RowsChunk) {
        self.bytes += chunk_bytes(&chunk);
        match &mut self.joined {
            None => self.joined = Some(chunk),
            Some(joined) => {
                joined.entries.extend(chunk.entries);
                joined.schema_index = joined.schema_index.max(chunk.schema_index);
                joined.purged_below = joined.purged_below.min(chunk.purged_below);
            }
        }
    }

    /// Returns true if the chunks are worth a commit.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.bytes >= MIN_COMMIT_BYTES
    }

    /// Removes all chunks and returns them as one.
    pub fn take(&mut self) -> Option<RowsChunk> {
        std::mem::take(self).joined
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_chunk_has_all_entries_and_the_strictest_conditions() {
        let entries = [1, 2].map(|byte| Bytes::from(vec![byte; MIN_COMMIT_BYTES / 2]));
        let chunk = |entries: &[Bytes], schema_index, purged_below| RowsChunk {
            entries: entries.to_vec(),
            schema_index,
            purged_below,
        };

        let mut pending = PendingChunks::default();
        pending.push(chunk(&entries[..1], 3, 70));
        assert!(!pending.is_full());
        pending.push(chunk(&entries[1..], 4, 80));
        assert!(pending.is_full());

        assert_eq!(pending.take(), Some(chunk(&entries, 4, 70)));
        assert!(!pending.is_full());
        assert_eq!(pending.take(), None);
    }
}
