//! Sorts more entries than fit in memory: sorted runs go to a temporary file and are merged.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;

pub(super) type SortEntry = [u64; 5];

const ENTRY_BYTES: usize = size_of::<SortEntry>();
/// The minimum number of entries read from a run at a time. It keeps reads efficient when there are very many runs.
const MIN_READ_ENTRIES: usize = 64;

pub(super) struct ExternalSorter {
    /// The number of entries to hold in memory.
    capacity: usize,
    entries: Vec<SortEntry>,
    file: Option<File>,
    runs: Vec<SortedRun>,
}

/// The unread part of a sorted run.
struct SortedRun {
    /// The byte range of the temporary file that has not been read yet.
    bytes: Range<u64>,
    buffer: Vec<u8>,
    offset: usize,
}

impl ExternalSorter {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            entries: Vec::new(),
            file: None,
            runs: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, entry: SortEntry) -> io::Result<()> {
        if self.entries.len() >= self.capacity {
            self.spill()?;
        }
        self.entries.push(entry);
        Ok(())
    }

    fn spill(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            slot => slot.insert(tempfile::tempfile()?),
        };
        let start = self.runs.last().map_or(0, |run| run.bytes.end);
        self.runs.push(SortedRun {
            bytes: start..start + (self.entries.len() * ENTRY_BYTES) as u64,
            buffer: Vec::new(),
            offset: 0,
        });
        self.entries.sort_unstable();
        let mut writer = BufWriter::with_capacity(256 << 10, file);
        for entry in self.entries.drain(..) {
            writer.write_all(entry.map(u64::to_ne_bytes).as_flattened())?;
        }
        writer.flush()
    }

    /// Visits all entries in ascending order.
    pub(super) fn finish(mut self, mut visit: impl FnMut(SortEntry)) -> io::Result<()> {
        if self.file.is_some() {
            self.spill()?;
        }
        let Some(file) = self.file else {
            self.entries.sort_unstable();
            self.entries.into_iter().for_each(visit);
            return Ok(());
        };
        drop(self.entries);
        let read_bytes = (self.capacity / self.runs.len()).max(MIN_READ_ENTRIES) * ENTRY_BYTES;
        let mut heads = BinaryHeap::new();
        for (index, run) in self.runs.iter_mut().enumerate() {
            heads.extend(
                run.next(&file, read_bytes)?
                    .map(|entry| Reverse((entry, index))),
            );
        }
        while let Some(Reverse((entry, index))) = heads.pop() {
            visit(entry);
            heads.extend(
                self.runs[index]
                    .next(&file, read_bytes)?
                    .map(|entry| Reverse((entry, index))),
            );
        }
        Ok(())
    }
}

impl SortedRun {
    fn next(&mut self, file: &File, read_bytes: usize) -> io::Result<Option<SortEntry>> {
        if self.offset == self.buffer.len() {
            let length = (self.bytes.end - self.bytes.start).min(read_bytes as u64);
            if length == 0 {
                return Ok(None);
            }
            self.buffer.resize(length as usize, 0);
            file.read_exact_at(&mut self.buffer, self.bytes.start)?;
            self.bytes.start += length;
            self.offset = 0;
        }
        let (words, _) = self.buffer[self.offset..].as_chunks();
        self.offset += ENTRY_BYTES;
        Ok(Some(std::array::from_fn(|index| {
            u64::from_ne_bytes(words[index])
        })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn sorter_sorts_with_any_capacity(
            mut entries in prop::collection::vec(prop::array::uniform5(0..4_u64), 0..400),
            capacity in 1..300_usize,
        ) {
            let mut sorter = ExternalSorter::new(capacity);
            for entry in &entries {
                sorter.push(*entry).unwrap();
            }
            let mut sorted = Vec::new();
            sorter.finish(|entry| sorted.push(entry)).unwrap();
            entries.sort_unstable();
            prop_assert_eq!(sorted, entries);
        }
    }
}
