//! A read-ahead buffer for mostly sequential reads of a file.

use std::fs::File;
use std::os::unix::fs::FileExt;

use crate::CorruptionKind;

/// How many bytes are read at once during sequential access.
const READ_AHEAD_BYTES: u64 = 64 << 10;

/// The part of a file that was read last.
#[derive(Debug, Default)]
pub(crate) struct ReadAhead {
    bytes: Vec<u8>,
    start: u64,
    /// The end of the last requested range.
    last_end: u64,
}

impl ReadAhead {
    /// Reads `length` bytes at `start`. The range must not extend past `end`.
    pub fn get(
        &mut self,
        file: &File,
        start: u64,
        length: u64,
        end: u64,
    ) -> Result<&[u8], CorruptionKind> {
        let range_end = start
            .checked_add(length)
            .filter(|range_end| *range_end <= end);
        let range_end = range_end.ok_or(CorruptionKind::Truncated)?;
        if start < self.start || range_end > self.start + self.bytes.len() as u64 {
            let read_ahead = if start == self.last_end {
                READ_AHEAD_BYTES
            } else {
                0
            };
            let size = length.max(read_ahead).min(end - start);
            // Leave the buffer empty after an error, so that it is not mistaken for valid data.
            self.bytes.clear();
            let mut bytes = std::mem::take(&mut self.bytes);
            bytes.resize(
                usize::try_from(size).map_err(|_| CorruptionKind::TooLarge)?,
                0,
            );
            file.read_exact_at(&mut bytes, start)?;
            self.bytes = bytes;
            self.start = start;
        }
        self.last_end = range_end;
        let offset = (start - self.start) as usize;
        Ok(&self.bytes[offset..offset + length as usize])
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn reads_ranges_in_any_order() {
        let mut file = tempfile::tempfile().expect("a file");
        let content: Vec<u8> = (0..200_000_u32).map(|index| (index / 7) as u8).collect();
        file.write_all(&content).expect("its content");
        let mut buffer = ReadAhead::default();
        let end = content.len() as u64;
        for (start, length) in [(0, 10), (10, 70_000), (70_010, 5), (9, 3), (199_990, 10)] {
            let expected = &content[start..start + length];
            let actual = buffer.get(&file, start as u64, length as u64, end);
            assert_eq!(actual, Ok(expected));
        }
        assert_eq!(
            buffer.get(&file, end - 1, 2, end),
            Err(CorruptionKind::Truncated)
        );
        assert_eq!(
            buffer.get(&file, u64::MAX, 2, end),
            Err(CorruptionKind::Truncated)
        );
        // The file has been truncated.
        assert_eq!(
            buffer.get(&file, end, 2, end + 2),
            Err(CorruptionKind::Truncated)
        );
        assert_eq!(buffer.get(&file, 0, 2, end), Ok(&content[..2]));
    }
}
