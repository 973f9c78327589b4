//! Checksums of data files: one CRC-32C for every MiB, computed while the file is written.

use std::io::{self, Write};

use super::ReadAt;

/// The number of bytes that each checksum covers; the last block may be shorter.
pub const BLOCK_BYTES: usize = 1 << 20;

/// Begins the description of a block that fails its checksum.
pub const MISMATCH: &str = "checksum mismatch";

/// Describes the corrupt block at an offset.
#[must_use]
pub fn mismatch_message(offset: u64) -> String {
    format!("{MISMATCH} at byte {offset}")
}

/// A writer that computes checksums of the data that it forwards.
pub struct ChecksumWriter<W> {
    inner: W,
    checksums: Vec<u32>,
    /// The checksum of the last, incomplete block.
    current_checksum: u32,
    block_len: usize,
}

impl<W> ChecksumWriter<W> {
    #[must_use]
    pub fn new(inner: W) -> Self {
        Self {
            inner,
            checksums: Vec::new(),
            current_checksum: 0,
            block_len: 0,
        }
    }

    /// Returns the inner writer, and the checksums of everything written.
    #[must_use]
    pub fn finish(mut self) -> (W, Vec<u32>) {
        if self.block_len > 0 {
            self.checksums.push(self.current_checksum);
        }
        (self.inner, self.checksums)
    }

    fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (head, rest) = bytes.split_at(bytes.len().min(BLOCK_BYTES - self.block_len));
            self.current_checksum = crc32c::crc32c_append(self.current_checksum, head);
            self.block_len += head.len();
            if self.block_len == BLOCK_BYTES {
                self.checksums
                    .push(std::mem::take(&mut self.current_checksum));
                self.block_len = 0;
            }
            bytes = rest;
        }
    }
}

impl<W: Write> Write for ChecksumWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// The offset of the first corrupt block; `None` if all blocks are intact.
///
/// # Errors
/// When the file cannot be read.
pub fn first_corrupt_offset(file: &dyn ReadAt, checksums: &[u32]) -> io::Result<Option<u64>> {
    let length = file.length()?;
    let mut block = vec![0; length.min(BLOCK_BYTES as u64) as usize];
    let mut offset = 0;
    let mut checksums = checksums.iter();
    while offset < length {
        let bytes = (length - offset).min(BLOCK_BYTES as u64) as usize;
        file.read_exact_at(&mut block[..bytes], offset)?;
        if checksums.next() != Some(&crc32c::crc32c(&block[..bytes])) {
            return Ok(Some(offset));
        }
        offset += bytes as u64;
    }
    // The file ends too early.
    Ok(checksums.next().map(|_| length))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct MemoryFile(Vec<u8>);

    impl ReadAt for MemoryFile {
        fn read_exact_at(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
            out.copy_from_slice(&self.0[offset as usize..][..out.len()]);
            Ok(())
        }

        fn length(&self) -> io::Result<u64> {
            Ok(self.0.len() as u64)
        }
    }

    fn write_in_chunks(length: usize, chunk_size: usize) -> (Vec<u8>, Vec<u32>) {
        let bytes: Vec<u8> = (0..length).map(|index| (index * 7 % 251) as u8).collect();
        let mut out = ChecksumWriter::new(Vec::new());
        for chunk in bytes.chunks(chunk_size) {
            out.write_all(chunk).unwrap();
        }
        out.finish()
    }

    #[test]
    fn checksums_do_not_depend_on_write_sizes() {
        for length in [0, 1, BLOCK_BYTES, 2 * BLOCK_BYTES + 5] {
            let (bytes, checksums) = write_in_chunks(length, 300_007);
            assert_eq!(checksums.len(), length.div_ceil(BLOCK_BYTES));
            assert_eq!(
                write_in_chunks(length, usize::MAX),
                (bytes.clone(), checksums.clone())
            );
            assert_eq!(
                first_corrupt_offset(&MemoryFile(bytes), &checksums).unwrap(),
                None
            );
        }
    }

    #[test]
    fn flipped_byte_and_wrong_length_are_detected() {
        let (bytes, checksums) = write_in_chunks(2 * BLOCK_BYTES + 5, usize::MAX);
        let first_corrupt = |bytes| first_corrupt_offset(&MemoryFile(bytes), &checksums).unwrap();
        for offset in [0, BLOCK_BYTES - 1, BLOCK_BYTES, bytes.len() - 1] {
            let mut changed = bytes.clone();
            changed[offset] ^= 1;
            let block = offset / BLOCK_BYTES * BLOCK_BYTES;
            assert_eq!(first_corrupt(changed), Some(block as u64));
        }
        let mut short = bytes.clone();
        short.truncate(BLOCK_BYTES);
        assert_eq!(first_corrupt(short), Some(BLOCK_BYTES as u64));
        let mut long = bytes;
        long.push(0);
        assert_eq!(first_corrupt(long), Some(2 * BLOCK_BYTES as u64));
    }
}
