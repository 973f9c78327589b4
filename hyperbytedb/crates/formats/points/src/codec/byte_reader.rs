//! Reads the parts of an encoding, never past its end.

use super::CodecError;
use super::integers::read_integers;
use crate::varint::{MAX_VARINT_BYTES, take_varint};

pub(super) struct ByteReader<'a> {
    bytes: &'a [u8],
    offset: usize,
}

impl<'a> ByteReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> ByteReader<'a> {
        ByteReader { bytes, offset: 0 }
    }

    /// The number of bytes read so far.
    pub(super) fn position(&self) -> usize {
        self.offset
    }

    pub(super) fn remaining(&self) -> usize {
        self.bytes.len() - self.offset
    }

    /// Fails unless `count` bytes are left.
    pub(super) fn require(&self, count: usize) -> Result<(), CodecError> {
        if count > self.remaining() {
            return Err(CodecError::Truncated);
        }
        Ok(())
    }

    pub(super) fn take(&mut self, count: usize) -> Result<&'a [u8], CodecError> {
        self.require(count)?;
        let bytes = &self.bytes[self.offset..self.offset + count];
        self.offset += count;
        Ok(bytes)
    }

    pub(super) fn byte(&mut self) -> Result<u8, CodecError> {
        let byte = *self.bytes.get(self.offset).ok_or(CodecError::Truncated)?;
        self.offset += 1;
        Ok(byte)
    }

    pub(super) fn varint(&mut self) -> Result<u64, CodecError> {
        let mut rest = &self.bytes[self.offset..];
        match take_varint(&mut rest) {
            Some(value) => {
                self.offset = self.bytes.len() - rest.len();
                Ok(value)
            }
            None if self.remaining() < MAX_VARINT_BYTES => Err(CodecError::Truncated),
            None => Err(CodecError::NumberOutOfRange),
        }
    }

    /// Reads an item count, and checks that at least one byte per item remains.
    pub(super) fn length(&mut self) -> Result<usize, CodecError> {
        let length = usize::try_from(self.varint()?).map_err(|_| CodecError::NumberOutOfRange)?;
        self.require(length)?;
        Ok(length)
    }

    pub(super) fn text(&mut self) -> Result<&'a str, CodecError> {
        let length = self.length()?;
        str::from_utf8(self.take(length)?).map_err(|_| CodecError::InvalidUtf8)
    }

    /// Reads `count` groups of `N` bytes.
    pub(super) fn array<const N: usize>(
        &mut self,
        count: usize,
    ) -> Result<impl ExactSizeIterator<Item = [u8; N]> + use<'a, N>, CodecError> {
        let length = count.checked_mul(N).ok_or(CodecError::Truncated)?;
        let (groups, _) = self.take(length)?.as_chunks::<N>();
        Ok(groups.iter().copied())
    }

    pub(super) fn bits(&mut self, count: usize) -> Result<Vec<bool>, CodecError> {
        let bytes = self.take(count.div_ceil(8))?;
        let bit = |index: usize| bytes[index / 8] >> (index % 8) & 1 == 1;
        Ok((0..count).map(bit).collect())
    }

    pub(super) fn integers(&mut self, count: usize) -> Result<Vec<i64>, CodecError> {
        read_integers(self, count)
    }
}
