//! Reads parts of a file that mostly lie one after another.

use std::fs::File;
use std::os::unix::fs::FileExt;

use crate::Reason;

/// How many bytes are read at once during sequential access.
const AHEAD: u64 = 64 << 10;

/// The part of a file that was read last.
#[derive(Debug, Default)]
pub(crate) struct ReadAhead {
    bytes: Vec<u8>,
    start: u64,
    /// The end of the last requested range.
    next: u64,
}

impl ReadAhead {
    /// The `length` bytes from `start` on, which must lie before `end`.
    pub fn get(&mut self, file: &File, start: u64, length: u64, end: u64) -> Result<&[u8], Reason> {
        let stop = start.checked_add(length).filter(|stop| *stop <= end);
        let stop = stop.ok_or(Reason::Short)?;
        if start < self.start || stop > self.start + self.bytes.len() as u64 {
            let ahead = if start == self.next { AHEAD } else { 0 };
            let size = length.max(ahead).min(end - start);
            // Leave the buffer empty after an error, so that it is not mistaken for valid data.
            self.bytes.clear();
            let mut bytes = std::mem::take(&mut self.bytes);
            bytes.resize(usize::try_from(size).map_err(|_| Reason::TooMuch)?, 0);
            file.read_exact_at(&mut bytes, start)?;
            (self.bytes, self.start) = (bytes, start);
        }
        self.next = stop;
        let offset = (start - self.start) as usize;
        Ok(&self.bytes[offset..offset + length as usize])
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn any_order_of_parts_is_read() {
        let mut file = tempfile::tempfile().expect("a file");
        let content: Vec<u8> = (0..200_000_u32).map(|index| (index / 7) as u8).collect();
        file.write_all(&content).expect("its content");
        let mut window = ReadAhead::default();
        let end = content.len() as u64;
        for (start, length) in [(0, 10), (10, 70_000), (70_010, 5), (9, 3), (199_990, 10)] {
            let expected = &content[start..start + length];
            let read = window.get(&file, start as u64, length as u64, end);
            assert_eq!(read, Ok(expected));
        }
        assert_eq!(window.get(&file, end - 1, 2, end), Err(Reason::Short));
        assert_eq!(window.get(&file, u64::MAX, 2, end), Err(Reason::Short));
        // The file is shorter than it was.
        assert_eq!(window.get(&file, end, 2, end + 2), Err(Reason::Short));
        assert_eq!(window.get(&file, 0, 2, end), Ok(&content[..2]));
    }
}
