//! Checksums of data files: one CRC-32C for every MiB, computed while the file is written.

use std::io::{self, Write};

use super::ReadAt;

/// The bytes that a checksum covers; the last one may cover fewer.
pub const BLOCK_BYTES: usize = 1 << 20;

/// A writer that passes everything on and computes its checksums.
pub struct Summed<W> {
    inner: W,
    sums: Vec<u32>,
    /// The checksum of the last, incomplete block.
    last: u32,
    filled: usize,
}

impl<W> Summed<W> {
    #[must_use]
    pub fn new(inner: W) -> Self {
        Self {
            inner,
            sums: Vec::new(),
            last: 0,
            filled: 0,
        }
    }

    /// Returns the inner writer, and the checksums of everything written.
    #[must_use]
    pub fn finish(mut self) -> (W, Vec<u32>) {
        if self.filled > 0 {
            self.sums.push(self.last);
        }
        (self.inner, self.sums)
    }

    fn take(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (own, rest) = bytes.split_at(bytes.len().min(BLOCK_BYTES - self.filled));
            self.last = crc32c::crc32c_append(self.last, own);
            self.filled += own.len();
            if self.filled == BLOCK_BYTES {
                self.sums.push(std::mem::take(&mut self.last));
                self.filled = 0;
            }
            bytes = rest;
        }
    }
}

impl<W: Write> Write for Summed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.take(&bytes[..written]);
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
pub fn first_damaged(file: &dyn ReadAt, sums: &[u32]) -> io::Result<Option<u64>> {
    let length = file.length()?;
    let mut block = vec![0; BLOCK_BYTES];
    let (mut at, mut sums) = (0, sums.iter());
    while at < length {
        let bytes = (length - at).min(BLOCK_BYTES as u64) as usize;
        file.read_exact_at(&mut block[..bytes], at)?;
        if sums.next() != Some(&crc32c::crc32c(&block[..bytes])) {
            return Ok(Some(at));
        }
        at += bytes as u64;
    }
    // The file ends too early.
    Ok(sums.next().map(|_| length))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Bytes(Vec<u8>);

    impl ReadAt for Bytes {
        fn read_exact_at(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
            out.copy_from_slice(&self.0[offset as usize..][..out.len()]);
            Ok(())
        }

        fn length(&self) -> io::Result<u64> {
            Ok(self.0.len() as u64)
        }
    }

    fn written(length: usize, piece: usize) -> (Vec<u8>, Vec<u32>) {
        let bytes: Vec<u8> = (0..length).map(|at| (at * 7 % 251) as u8).collect();
        let mut out = Summed::new(Vec::new());
        for piece in bytes.chunks(piece) {
            out.write_all(piece).unwrap();
        }
        out.finish()
    }

    #[test]
    fn checksums_are_those_of_blocks_however_they_are_written() {
        for length in [0, 1, BLOCK_BYTES, 2 * BLOCK_BYTES + 5] {
            let (bytes, sums) = written(length, 300_007);
            assert_eq!(sums.len(), length.div_ceil(BLOCK_BYTES));
            assert_eq!(written(length, usize::MAX), (bytes.clone(), sums.clone()));
            assert_eq!(first_damaged(&Bytes(bytes), &sums).unwrap(), None);
        }
    }

    #[test]
    fn a_changed_byte_and_another_length_are_found() {
        let (bytes, sums) = written(2 * BLOCK_BYTES + 5, usize::MAX);
        let damaged = |bytes| first_damaged(&Bytes(bytes), &sums).unwrap();
        for at in [0, BLOCK_BYTES - 1, BLOCK_BYTES, bytes.len() - 1] {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            let block = at / BLOCK_BYTES * BLOCK_BYTES;
            assert_eq!(damaged(changed), Some(block as u64));
        }
        let mut short = bytes.clone();
        short.truncate(BLOCK_BYTES);
        assert_eq!(damaged(short), Some(BLOCK_BYTES as u64));
        let mut long = bytes;
        long.push(0);
        assert_eq!(damaged(long), Some(2 * BLOCK_BYTES as u64));
    }
}
