//! Finds the end of a chunked body (RFC 9112, section 7.1).

/// The maximum size of the trailer fields after the last chunk.
const MAX_TRAILER_BYTES: usize = 16 << 10;
/// The maximum number of hexadecimal digits in a chunk size, so that it fits into a `u64`.
const MAX_SIZE_DIGITS: u8 = 16;

/// The body is not a valid chunked body.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidChunk;

/// Follows a chunked body to its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChunkScanner {
    state: ChunkState,
    /// The remaining bytes of the current chunk.
    size: u64,
    digits: u8,
    trailer_bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ChunkState {
    Size,
    /// Whitespace after the size.
    Whitespace,
    Extension,
    SizeLf,
    Data,
    DataCr,
    DataLf,
    /// The start of a line after the last chunk.
    TrailerStart,
    Trailer,
    TrailerLf,
    FinalLf,
    End,
}

impl Default for ChunkScanner {
    fn default() -> Self {
        Self {
            state: ChunkState::Size,
            size: 0,
            digits: 0,
            trailer_bytes: 0,
        }
    }
}

impl ChunkScanner {
    /// Returns true if the body is complete.
    pub fn is_complete(&self) -> bool {
        self.state == ChunkState::End
    }

    /// Returns how many of `bytes` belong to the body: all of them, unless the body ends earlier.
    ///
    /// # Errors
    /// When the bytes are not valid chunks.
    pub fn scan(&mut self, bytes: &[u8]) -> Result<usize, InvalidChunk> {
        let mut offset = 0;
        while offset < bytes.len() && self.state != ChunkState::End {
            if self.state == ChunkState::Data {
                let remaining = usize::try_from(self.size).unwrap_or(usize::MAX);
                let count = remaining.min(bytes.len() - offset);
                self.size -= count as u64;
                offset += count;
                if self.size == 0 {
                    self.state = ChunkState::DataCr;
                }
                continue;
            }
            self.state = self.step(bytes[offset])?;
            offset += 1;
        }
        Ok(offset)
    }

    fn step(&mut self, byte: u8) -> Result<ChunkState, InvalidChunk> {
        Ok(match (self.state, byte) {
            (ChunkState::Size, b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F') => self.push_digit(byte)?,
            (ChunkState::Size | ChunkState::Whitespace | ChunkState::Extension, _)
                if self.digits == 0 =>
            {
                return Err(InvalidChunk);
            }
            (ChunkState::Size | ChunkState::Whitespace, b' ' | b'\t') => ChunkState::Whitespace,
            (ChunkState::Size | ChunkState::Whitespace, b';') => ChunkState::Extension,
            (ChunkState::Size | ChunkState::Whitespace | ChunkState::Extension, b'\r') => {
                ChunkState::SizeLf
            }
            (ChunkState::Extension, b'\t' | b' '..=b'~' | 0x80..) => ChunkState::Extension,
            (ChunkState::SizeLf, b'\n') => {
                self.digits = 0;
                match self.size {
                    0 => ChunkState::TrailerStart,
                    _ => ChunkState::Data,
                }
            }
            (ChunkState::DataCr, b'\r') => ChunkState::DataLf,
            (ChunkState::DataLf, b'\n') => ChunkState::Size,
            (ChunkState::TrailerStart, b'\r') => ChunkState::FinalLf,
            (ChunkState::Trailer, b'\r') => ChunkState::TrailerLf,
            (ChunkState::TrailerStart | ChunkState::Trailer, b'\t' | b' '..=b'~' | 0x80..) => {
                self.trailer_bytes += 1;
                if self.trailer_bytes > MAX_TRAILER_BYTES {
                    return Err(InvalidChunk);
                }
                ChunkState::Trailer
            }
            (ChunkState::TrailerLf, b'\n') => ChunkState::TrailerStart,
            (ChunkState::FinalLf, b'\n') => ChunkState::End,
            _ => return Err(InvalidChunk),
        })
    }

    fn push_digit(&mut self, byte: u8) -> Result<ChunkState, InvalidChunk> {
        self.digits += 1;
        if self.digits > MAX_SIZE_DIGITS {
            return Err(InvalidChunk);
        }
        let digit = char::from(byte).to_digit(16).ok_or(InvalidChunk)?;
        self.size = (self.size << 4) | u64::from(digit);
        Ok(ChunkState::Size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_ends_after_last_chunk() {
        for body in [
            "0\r\n\r\n",
            "3\r\nabc\r\n0\r\n\r\n",
            "a;name=\"v\"\r\n0123456789\r\nC \r\n0\r\n\r\n0\r\n\r\n12\r\n000;x\r\n\r\n",
            "1\r\n\r\r\n0\r\nTrailer: x\r\nOther: y\r\n\r\n",
        ] {
            let input = format!("{body}GET / HTTP/1.1\r\n");
            let mut scanner = ChunkScanner::default();
            assert_eq!(scanner.scan(input.as_bytes()), Ok(body.len()), "{body}");
            assert!(scanner.is_complete(), "{body}");
            let mut scanner = ChunkScanner::default();
            for byte in body.bytes() {
                assert!(!scanner.is_complete(), "{body}");
                assert_eq!(scanner.scan(&[byte]), Ok(1), "{body}");
            }
            assert!(scanner.is_complete(), "{body}");
        }
    }

    #[test]
    fn ambiguous_chunk_framing_is_rejected() {
        for body in [
            "\r\n",
            ";\r\n",
            "g\r\n",
            "0x3\r\nabc\r\n",
            "-1\r\n",
            "+1\r\n",
            " 1\r\n",
            "1 1\r\n",
            "1\nabc",
            "1\r\r\n",
            "1;a\nb\r\n",
            "1;a\rb\r\n",
            "1\r\nab",
            "1\r\na\n0\r\n\r\n",
            "00000000000000001\r\na\r\n",
            "0\r\nTrailer: x\n\r\n",
            "0\r\n\rx",
        ] {
            assert_eq!(
                ChunkScanner::default().scan(body.as_bytes()),
                Err(InvalidChunk),
                "{body}"
            );
        }
    }
}
