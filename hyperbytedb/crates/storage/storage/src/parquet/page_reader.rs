//! Reads the header, the compression and the levels of a page, and values that are 64-bit numbers.
//!
//! The Parquet library's own reader creates a compressor and a decompressor for every column of every read, which costs
//! more than a small read itself. This module reuses them.

use parking_lot::Mutex;
use points::varint::{take_varint, unzigzag};
use zstd::bulk::Decompressor;

use super::delta;
use super::levels::PresentRows;
use super::rle;
use crate::simd::vectorized;

/// The reason why a page cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum PageError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("{0}")]
    Corrupt(&'static str),
}

/// Pages that are larger than this after decompression count as corrupt.
const MAX_PAGE_BYTES: usize = 1 << 28;
/// Larger buffers are not kept for reuse.
const MAX_POOLED_BYTES: usize = 1 << 20;
/// The maximum size of the buffer pool. Additional concurrent readers create their own.
const MAX_POOL_SIZE: usize = 16;
/// The maximum depth of nested structures in a header.
const MAX_DEPTH: usize = 8;

/// The encoding of a page's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueEncoding {
    Plain,
    Delta,
    Dictionary,
    ByteStreamSplit,
}

/// The header of a page.
#[derive(Debug, Default, Clone, Copy)]
pub struct PageHeader {
    /// 2 for a dictionary, 3 for a data page of version 2.
    kind: i64,
    pub uncompressed_size: usize,
    /// The number of bytes after the header.
    pub compressed_size: usize,
    pub value_count: usize,
    pub null_count: usize,
    encoding: i64,
    level_bytes: usize,
    is_uncompressed: bool,
    /// The size of the header itself.
    pub length: usize,
}

impl PageHeader {
    /// Reads the header at the beginning of the bytes; `None` if it is invalid.
    #[must_use]
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let mut thrift = ThriftReader { bytes };
        let mut header = Self::default();
        let mut last_id = 0;
        while let Some((id, kind)) = thrift.field(&mut last_id)? {
            match (id, kind) {
                (1, INT) => header.kind = thrift.int()?,
                (2, INT) => header.uncompressed_size = thrift.size()?,
                (3, INT) => header.compressed_size = thrift.size()?,
                (7 | 8, STRUCT) => header.read_subheader(&mut thrift, id)?,
                (_, kind) => thrift.skip(kind, 0)?,
            }
        }
        header.length = bytes.len() - thrift.bytes.len();
        Some(header)
    }

    /// Reads the nested header of a dictionary page (Thrift field 7) or of a version 2 data page (field 8).
    fn read_subheader(&mut self, thrift: &mut ThriftReader<'_>, subheader_id: i64) -> Option<()> {
        let mut last_id = 0;
        while let Some((id, kind)) = thrift.field(&mut last_id)? {
            match (subheader_id, id, kind) {
                (_, 1, INT) => self.value_count = thrift.size()?,
                (7, 2, INT) | (8, 4, INT) => self.encoding = thrift.int()?,
                (8, 2, INT) => self.null_count = thrift.size()?,
                (8, 5 | 6, INT) => self.level_bytes += thrift.size()?,
                (8, 7, FALSE) => self.is_uncompressed = true,
                (8, 7, TRUE) => self.is_uncompressed = false,
                (_, _, kind) => thrift.skip(kind, 0)?,
            }
        }
        Some(())
    }

    #[must_use]
    pub fn is_dictionary(&self) -> bool {
        self.kind == 2
    }

    /// Parquet's number for the encoding; `None` if this is not a version 2 data page.
    #[must_use]
    pub fn data_encoding(&self) -> Option<i64> {
        (self.kind == 3).then_some(self.encoding)
    }

    /// Decodes which of the first `count` rows of the page have values.
    ///
    /// # Errors
    /// When the page is corrupt.
    pub fn decode_levels(&self, body: &[u8], count: usize) -> Result<PresentRows, PageError> {
        if self.null_count == 0 {
            return Ok(PresentRows::All);
        }

        let present_count = self.value_count.saturating_sub(self.null_count);
        body.get(..self.level_bytes)
            .and_then(|levels| PresentRows::decode(levels, count, present_count))
            .ok_or(PageError::Corrupt(
                "definition levels of a page are corrupt",
            ))
    }

    /// The encoding of a page of numbers; `None` if this is not a version 2 data page, or uses another encoding.
    #[must_use]
    pub fn value_encoding(&self) -> Option<ValueEncoding> {
        match (self.kind, self.encoding) {
            (3, 0) => Some(ValueEncoding::Plain),
            (3, 5) => Some(ValueEncoding::Delta),
            (3, 2 | 8) => Some(ValueEncoding::Dictionary),
            (3, 9) => Some(ValueEncoding::ByteStreamSplit),
            _ => None,
        }
    }
}

const TRUE: u8 = 1;
const FALSE: u8 = 2;
const INT: u8 = 5;
const STRUCT: u8 = 12;

/// A reader for the subset of Thrift's compact protocol that page headers use.
struct ThriftReader<'a> {
    bytes: &'a [u8],
}

impl ThriftReader<'_> {
    fn byte(&mut self) -> Option<u8> {
        let (byte, rest) = self.bytes.split_first()?;
        self.bytes = rest;
        Some(*byte)
    }

    fn int(&mut self) -> Option<i64> {
        take_varint(&mut self.bytes).map(unzigzag)
    }

    fn size(&mut self) -> Option<usize> {
        let size = usize::try_from(self.int()?).ok()?;
        (size <= MAX_PAGE_BYTES).then_some(size)
    }

    /// The number and type of the next field; `Some(None)` at the end of the structure.
    fn field(&mut self, last_id: &mut i64) -> Option<Option<(i64, u8)>> {
        let byte = self.byte()?;
        if byte == 0 {
            return Some(None);
        }
        *last_id = match byte >> 4 {
            0 => self.int()?,
            step => last_id.checked_add(i64::from(step))?,
        };
        Some(Some((*last_id, byte & 15)))
    }

    fn skip(&mut self, kind: u8, depth: usize) -> Option<()> {
        match kind {
            TRUE | FALSE => {}
            3 => {
                self.byte()?;
            }
            4..=6 => {
                self.int()?;
            }
            7 => self.bytes = self.bytes.get(8..)?,
            8 => {
                let length = usize::try_from(take_varint(&mut self.bytes)?).ok()?;
                self.bytes = self.bytes.get(length..)?;
            }
            STRUCT if depth < MAX_DEPTH => {
                let mut last_id = 0;
                while let Some((_, kind)) = self.field(&mut last_id)? {
                    self.skip(kind, depth + 1)?;
                }
            }
            // No current header contains lists or maps.
            _ => return None,
        }
        Some(())
    }
}

/// Reusable buffers for reading pages.
#[derive(Default)]
pub struct PageBuffers {
    decompressor: Option<Decompressor<'static>>,
    decompressed: Vec<u8>,
    codes: Vec<u32>,
    /// Bytes of a file.
    pub file_bytes: Vec<u8>,
    /// Values of a page.
    pub values: Vec<i64>,
}

static BUFFER_POOL: Mutex<Vec<PageBuffers>> = Mutex::new(Vec::new());

impl PageBuffers {
    /// Takes buffers from the pool, or creates new ones.
    #[must_use]
    pub fn acquire() -> Self {
        BUFFER_POOL.lock().pop().unwrap_or_default()
    }

    /// Returns the buffers to the pool.
    pub fn release(mut self) {
        if self.decompressed.capacity() > MAX_POOLED_BYTES {
            self.decompressed = Vec::new();
        }
        if self.file_bytes.capacity() > MAX_POOLED_BYTES {
            self.file_bytes = Vec::new();
        }
        if self.values.capacity() * 8 > MAX_POOLED_BYTES {
            self.values = Vec::new();
        }
        if self.codes.capacity() * 4 > MAX_POOLED_BYTES {
            self.codes = Vec::new();
        }
        let mut pool = BUFFER_POOL.lock();
        if pool.len() < MAX_POOL_SIZE {
            pool.push(self);
        }
    }

    /// The part of a page after its levels, decompressed.
    ///
    /// # Errors
    /// When the page is corrupt.
    pub fn decompress<'a>(
        &'a mut self,
        header: &PageHeader,
        body: &'a [u8],
    ) -> Result<&'a [u8], PageError> {
        let length_error = PageError::Corrupt("page length does not match the page header");
        let Some(compressed) = body.get(header.level_bytes..) else {
            return Err(length_error);
        };
        let Some(length) = header.uncompressed_size.checked_sub(header.level_bytes) else {
            return Err(length_error);
        };
        if header.is_uncompressed {
            return Ok(compressed);
        }
        self.decompressed.clear();
        if length > 0 {
            let decompressor = match &mut self.decompressor {
                Some(decompressor) => decompressor,
                slot => slot.insert(Decompressor::new()?),
            };
            self.decompressed.reserve(length);
            let result = decompressor.decompress_to_buffer(compressed, &mut self.decompressed);
            result.map_err(|_| PageError::Corrupt("cannot decompress page"))?;
        }
        if self.decompressed.len() == length {
            Ok(&self.decompressed)
        } else {
            Err(length_error)
        }
    }

    /// The values of a dictionary.
    ///
    /// # Errors
    /// When the page is corrupt.
    pub fn decode_dictionary(
        &mut self,
        header: &PageHeader,
        body: &[u8],
    ) -> Result<Vec<i64>, PageError> {
        let plain = self.decompress(header, body)?;
        let mut values = Vec::new();
        plain_values(plain, header.value_count, &mut values)
            .ok_or(PageError::Corrupt("dictionary page is truncated"))?;
        Ok(values)
    }

    /// Appends the first `count` non-null values of a page.
    ///
    /// # Errors
    /// When the page is corrupt or has an unsupported layout.
    pub fn decode_values(
        &mut self,
        header: &PageHeader,
        body: &[u8],
        dictionary: &[i64],
        count: usize,
        out: &mut Vec<i64>,
    ) -> Result<(), PageError> {
        let corrupt = || PageError::Corrupt("page values are corrupt");
        let encoding = header.value_encoding().ok_or_else(corrupt)?;
        let non_null_count = header
            .value_count
            .checked_sub(header.null_count)
            .ok_or_else(corrupt)?;
        if count == 0 {
            return Ok(());
        }
        let mut codes = std::mem::take(&mut self.codes);
        codes.clear();
        let plain = self.decompress(header, body)?;
        let result = match encoding {
            ValueEncoding::Plain => plain_values(plain, count, out),
            ValueEncoding::Delta => delta::decode(plain, count, out).map(drop),
            ValueEncoding::ByteStreamSplit => {
                byte_stream_split_values(plain, non_null_count, count, out)
            }
            ValueEncoding::Dictionary => {
                dictionary_values(plain, count, dictionary, &mut codes, out)
            }
        };
        self.codes = codes;
        result.ok_or_else(corrupt)
    }
}

fn plain_values(plain: &[u8], count: usize, out: &mut Vec<i64>) -> Option<()> {
    let bytes = plain.get(..count.checked_mul(8)?)?;
    let (values, _) = bytes.as_chunks::<8>();
    out.extend(values.iter().map(|value| i64::from_le_bytes(*value)));
    Some(())
}

/// Decodes a page that contains the first bytes of all values, then their second bytes, and so on.
fn byte_stream_split_values(
    plain: &[u8],
    non_null_count: usize,
    count: usize,
    out: &mut Vec<i64>,
) -> Option<()> {
    if count > non_null_count || plain.len() < non_null_count.checked_mul(8)? {
        return None;
    }
    let from = out.len();
    out.resize(from + count, 0);
    let values = &mut out[from..];
    vectorized(
        #[inline(always)]
        move || {
            // The compiler drops the checks of the indices only if it sees here that all lengths are equal.
            let mut streams = [plain; 8];
            for (byte, stream) in streams.iter_mut().enumerate() {
                *stream = &plain[byte * non_null_count..][..values.len()];
            }
            for (index, value) in values.iter_mut().enumerate() {
                let mut bits = 0;
                for (byte, stream) in streams.iter().enumerate() {
                    bits |= i64::from(stream[index]) << (8 * byte);
                }
                *value = bits;
            }
        },
    );
    Some(())
}

fn dictionary_values(
    plain: &[u8],
    count: usize,
    dictionary: &[i64],
    codes: &mut Vec<u32>,
    out: &mut Vec<i64>,
) -> Option<()> {
    let (width, packed) = plain.split_first()?;
    rle::decode(packed, usize::from(*width), count, codes)?;
    out.reserve(count);
    for code in codes.iter() {
        out.push(*dictionary.get(*code as usize)?);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn page_reader_never_panics_on_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
            if let Some(header) = PageHeader::read(&bytes) {
                let mut buffers = PageBuffers::default();
                let body = &bytes[header.length..];
                let _ = header.decode_levels(body, 100);
                let _ = buffers.decode_values(&header, body, &[1, 2], 100, &mut Vec::new());
                if header.is_dictionary() {
                    let _ = buffers.decode_dictionary(&header, body);
                }
            }
        }
    }
}
