//! ClickHouse's compressed frames, which are not the standard LZ4 frame format.
//!
//! | Bytes | Content (numbers are little-endian) |
//! |---|---|
//! | 16 | CityHash128, version 1.0.2, of the rest of the frame |
//! | 1 | The method |
//! | 4 | The length of the frame without its checksum |
//! | 4 | The length of the data |
//! | | The compressed data |

const CHECKSUM_BYTES: usize = 16;
const HEADER_BYTES: usize = 9;
/// The data in one frame that we write, as in ClickHouse.
const FRAME_DATA_BYTES: usize = 1 << 20;

const METHOD_NONE: u8 = 0x02;
const METHOD_LZ4: u8 = 0x82;
const METHOD_ZSTD: u8 = 0x90;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("it does not consist of whole frames in ClickHouse's compressed format")]
    Truncated,
    #[error("the checksum of a frame is wrong")]
    Checksum,
    #[error("ZSTD frames are not supported; use LZ4")]
    Zstd,
    #[error("a frame has the unknown method {0:#04x}; use LZ4")]
    UnknownMethod(u8),
    #[error("the data in a frame is corrupt")]
    Corrupt,
    #[error("it is longer than {0} bytes")]
    TooLarge(usize),
}

/// Compresses data to LZ4 frames. Empty data gives no frame.
#[must_use]
pub fn compress(data: &[u8]) -> Vec<u8> {
    let mut frames = Vec::new();
    for part in data.chunks(FRAME_DATA_BYTES) {
        let block = lz4_flex::block::compress(part);
        append_frame(&mut frames, METHOD_LZ4, part.len() as u32, &block);
    }
    frames
}

fn append_frame(frames: &mut Vec<u8>, method: u8, data_bytes: u32, block: &[u8]) {
    let start = frames.len();
    frames.extend_from_slice(&[0; CHECKSUM_BYTES]);
    frames.push(method);
    frames.extend_from_slice(&((HEADER_BYTES + block.len()) as u32).to_le_bytes());
    frames.extend_from_slice(&data_bytes.to_le_bytes());
    frames.extend_from_slice(block);
    let (sum, frame) = frames[start..].split_at_mut(CHECKSUM_BYTES);
    sum.copy_from_slice(&checksum(frame));
}

/// Decompresses a sequence of frames to at most `bytes_max` bytes, and allocates no more than that.
///
/// # Errors
/// When a frame is invalid, or the frames or their data are too long.
pub fn decompress(mut frames: &[u8], bytes_max: usize) -> Result<Vec<u8>, FrameError> {
    // This bounds the work for a flood of empty frames.
    if frames.len() / 2 > bytes_max + CHECKSUM_BYTES + HEADER_BYTES {
        return Err(FrameError::TooLarge(bytes_max));
    }
    let mut data = Vec::new();
    while !frames.is_empty() {
        let (frame, rest) = Frame::split_first(frames)?;
        let start = data.len();
        if frame.data_bytes > bytes_max - start {
            return Err(FrameError::TooLarge(bytes_max));
        }
        data.resize(start + frame.data_bytes, 0);
        frame.decompress_into(&mut data[start..])?;
        frames = rest;
    }
    Ok(data)
}

struct Frame<'a> {
    method: u8,
    data_bytes: usize,
    block: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Returns the first frame, if its checksum is right, and the bytes after it.
    fn split_first(frames: &'a [u8]) -> Result<(Self, &'a [u8]), FrameError> {
        let (sum, rest) = frames
            .split_first_chunk::<CHECKSUM_BYTES>()
            .ok_or(FrameError::Truncated)?;
        let &[method, f0, f1, f2, f3, d0, d1, d2, d3] = rest
            .first_chunk::<HEADER_BYTES>()
            .ok_or(FrameError::Truncated)?;
        let frame_bytes = u32::from_le_bytes([f0, f1, f2, f3]) as usize;
        let (frame, rest) = rest
            .split_at_checked(frame_bytes)
            .ok_or(FrameError::Truncated)?;
        let block = frame.get(HEADER_BYTES..).ok_or(FrameError::Truncated)?;
        if checksum(frame) != *sum {
            return Err(FrameError::Checksum);
        }
        let frame = Self {
            method,
            data_bytes: u32::from_le_bytes([d0, d1, d2, d3]) as usize,
            block,
        };
        Ok((frame, rest))
    }

    fn decompress_into(&self, data: &mut [u8]) -> Result<(), FrameError> {
        match self.method {
            METHOD_LZ4 => match lz4_flex::block::decompress_into(self.block, data) {
                Ok(length) if length == data.len() => Ok(()),
                _ => Err(FrameError::Corrupt),
            },
            METHOD_NONE if self.block.len() == data.len() => {
                data.copy_from_slice(self.block);
                Ok(())
            }
            METHOD_NONE => Err(FrameError::Corrupt),
            METHOD_ZSTD => Err(FrameError::Zstd),
            method => Err(FrameError::UnknownMethod(method)),
        }
    }
}

/// The hash is a pair of 64-bit numbers. The library returns the first of them in the high half.
fn checksum(frame: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let hash = cityhash_rs::cityhash_102_128(frame);
    hash.rotate_right(64).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    use super::*;

    fn frame(method: u8, data_bytes: u32, block: &[u8]) -> Vec<u8> {
        let mut frames = Vec::new();
        append_frame(&mut frames, method, data_bytes, block);
        frames
    }

    /// The Python packages `clickhouse-cityhash` and `lz4` made this frame.
    #[test]
    fn frame_of_another_implementation_is_decompressed() {
        let frame =
            b"B\xee\x00bJ\xda\xaa\x94\x1e_\xc4\xb02\xb8\xf1\x98\x82\x1c\x00\x00\x00 \x00\x00\x00\
            \xadSELECT 1 +\x04\x00P1 + 1";
        let data = decompress(frame, 100).unwrap();
        assert_eq!(data, b"SELECT 1 + 1 + 1 + 1 + 1 + 1 + 1");
    }

    #[test]
    fn long_data_spans_frames_and_the_limit_applies_to_their_sum() {
        let data = vec![b'x'; 2 * FRAME_DATA_BYTES + 1];
        let frames = compress(&data);
        assert_eq!(
            Frame::split_first(&frames).unwrap().0.data_bytes,
            FRAME_DATA_BYTES
        );
        assert_eq!(decompress(&frames, data.len()).unwrap(), data);
        let limit = data.len() - 1;
        assert_eq!(decompress(&frames, limit), Err(FrameError::TooLarge(limit)));
    }

    #[test]
    fn frames_with_valid_checksums_are_still_checked() {
        let check = |frames: Vec<u8>| decompress(&frames, 100);
        assert_eq!(check(frame(METHOD_NONE, 2, b"ab")).unwrap(), b"ab");
        assert_eq!(
            check(frame(METHOD_NONE, 3, b"ab")),
            Err(FrameError::Corrupt)
        );
        assert_eq!(
            check(frame(METHOD_LZ4, 3, b"\x20ab")),
            Err(FrameError::Corrupt)
        );
        assert_eq!(check(frame(METHOD_ZSTD, 2, b"ab")), Err(FrameError::Zstd));
        let too_large = Err(FrameError::TooLarge(100));
        assert_eq!(check(frame(METHOD_LZ4, u32::MAX, b"ab")), too_large);
        assert_eq!(check(frame(METHOD_NONE, 0, b"").repeat(100)), too_large);
    }

    proptest! {
        #[test]
        fn concatenated_frames_round_trip(first in vec(any::<u8>(), 0..600), second in vec(0..3_u8, 0..600)) {
            let frames = [compress(&first), compress(&second)].concat();
            let data = [first, second].concat();
            prop_assert_eq!(decompress(&frames, data.len()), Ok(data));
        }

        #[test]
        fn damaged_or_truncated_frame_is_rejected(data in vec(0..3_u8, 1..300), at: Index, flip in 1..=u8::MAX) {
            let mut frames = compress(&data);
            let at = at.index(frames.len());
            prop_assert!(decompress(&frames[..at.max(1)], 1000).is_err());
            frames[at] ^= flip;
            prop_assert!(decompress(&frames, 1000).is_err());
        }

        #[test]
        fn arbitrary_block_gives_its_declared_length_or_an_error(
            method in select(vec![METHOD_LZ4, METHOD_LZ4, METHOD_NONE, 0]),
            data_bytes in prop_oneof![0..80_u32, any::<u32>()],
            block in vec(any::<u8>(), 0..60),
        ) {
            if let Ok(data) = decompress(&frame(method, data_bytes, &block), 64) {
                prop_assert!(data.len() <= 64 && data.len() == data_bytes as usize);
            }
            prop_assert_eq!(decompress(&block, 64).is_ok(), block.is_empty());
        }
    }
}
