//! Converts text from any encoding to UTF-8.

use std::io::{self, Read};

use encoding_rs::{CoderResult, Decoder, Encoding, UTF_8};

use crate::pause::WithoutPauses;

const READ_BUFFER_BYTES: usize = 64 << 10;

/// Finds an encoding by a common name: `cp1252`, `latin1`, `utf-16le`, `shift_jis`.
#[must_use]
pub fn find_encoding(name: &str) -> Option<&'static Encoding> {
    Encoding::for_label(name.trim().as_bytes())
}

/// Reads text as UTF-8 and removes its byte order mark.
///
/// A byte order mark determines the encoding, even if the caller specifies another. Without a mark, the text is
/// decoded with the specified encoding, or passed through unchanged if none was specified.
pub struct Utf8Reader<R> {
    source: R,
    /// `None` passes the bytes through.
    decoder: Option<Decoder>,
    raw: Vec<u8>,
    text: Vec<u8>,
    /// The number of bytes of `text` that have been returned.
    position: usize,
    is_eof: bool,
}

impl<R: Read> Utf8Reader<R> {
    /// Reads the first bytes to determine the encoding.
    ///
    /// # Errors
    /// When the first bytes cannot be read.
    pub fn new(mut source: R, explicit_encoding: Option<&'static Encoding>) -> io::Result<Self> {
        let mut head = Vec::new();
        WithoutPauses(&mut source).take(4).read_to_end(&mut head)?;
        let (encoding, bom_length) =
            Encoding::for_bom(&head).unwrap_or((explicit_encoding.unwrap_or(UTF_8), 0));
        head.drain(..bom_length);
        let mut reader = Self {
            source,
            decoder: (encoding != UTF_8).then(|| encoding.new_decoder_without_bom_handling()),
            raw: vec![0; READ_BUFFER_BYTES],
            text: Vec::new(),
            position: 0,
            is_eof: false,
        };
        match reader.decoder {
            Some(_) => reader.decode(&head)?,
            None => reader.text = head,
        }
        Ok(reader)
    }

    fn decode(&mut self, raw: &[u8]) -> io::Result<()> {
        let Some(decoder) = &mut self.decoder else {
            return Ok(());
        };
        let capacity = decoder.max_utf8_buffer_length(raw.len());
        self.text
            .resize(capacity.ok_or_else(|| io::Error::other("too long"))?, 0);
        let name = decoder.encoding().name();
        let (result, _, written, had_errors) =
            decoder.decode_to_utf8(raw, &mut self.text, self.is_eof);
        debug_assert_eq!(
            result,
            CoderResult::InputEmpty,
            "the buffer fits all output"
        );
        self.text.truncate(written);
        self.position = 0;
        if had_errors {
            Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("the file is not valid {name}; specify its encoding with --encoding"),
            ))
        } else {
            Ok(())
        }
    }
}

impl<R: Read> Read for Utf8Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.text.len() {
            if self.decoder.is_none() {
                return self.source.read(buffer);
            }
            if self.is_eof {
                return Ok(0);
            }
            let mut raw = std::mem::take(&mut self.raw);
            let read_result = self.source.read(&mut raw);
            self.is_eof = matches!(read_result, Ok(0));
            let decoded = read_result.and_then(|byte_count| self.decode(&raw[..byte_count]));
            self.raw = raw;
            decoded?;
        }
        let length = buffer.len().min(self.text.len() - self.position);
        buffer[..length].copy_from_slice(&self.text[self.position..self.position + length]);
        self.position += length;
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn read(bytes: &[u8], encoding: Option<&str>) -> io::Result<String> {
        let encoding = encoding.map(|name| find_encoding(name).unwrap());
        let mut text = String::new();
        Utf8Reader::new(bytes, encoding)?.read_to_string(&mut text)?;
        Ok(text)
    }

    fn utf_16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn bom_determines_encoding() {
        let text = "wärme,ort=Köln v=1 1\r\n";
        let with_bom = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            with_bom.clone().into_bytes(),
            utf_16(&with_bom, u16::to_le_bytes),
            utf_16(&with_bom, u16::to_be_bytes),
        ] {
            assert_eq!(read(&bytes, None).unwrap(), text);
            assert_eq!(read(&bytes[..0], None).unwrap(), "");
        }
        assert_eq!(read(with_bom.as_bytes(), Some("cp1252")).unwrap(), text);
        assert_eq!(read(b"K\xf6ln", Some("cp1252")).unwrap(), "Köln");
        assert_eq!(
            read(&utf_16("m v=1", u16::to_le_bytes), Some("utf-16le")).unwrap(),
            "m v=1"
        );
        assert!(find_encoding("no such code").is_none());
        let utf16_bytes = utf_16(&with_bom, u16::to_le_bytes);
        assert!(read(&utf16_bytes[..utf16_bytes.len() - 1], None).is_err());
    }

    proptest! {
        #[test]
        fn utf16_text_round_trips(text in "\\PC{0,200}") {
            let with_bom = format!("\u{feff}{text}");
            prop_assert_eq!(read(&utf_16(&with_bom, u16::to_be_bytes), None).unwrap(), text);
        }
    }
}
