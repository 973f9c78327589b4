//! Compresses and decompresses with zstd contexts that each thread keeps. Creating a context costs more than
//! compressing a small page, above all in a virtual machine, where zstd's query of the processor's features is slow.

use std::cell::RefCell;
use std::io;

use parquet::basic::{Compression, ZstdLevel};
use zstd::bulk::{Compressor, Decompressor};

/// The level of zstd for all files.
pub const ZSTD_LEVEL: i32 = 3;

/// The fastest level that is used. If packed numbers are noise, a higher one finds no repetitions and produces larger
/// output.
pub const FAST_ZSTD_LEVEL: i32 = 1;

thread_local! {
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::default();
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// The compression of all files: zstd at [`ZSTD_LEVEL`].
#[must_use]
pub fn compression() -> Compression {
    Compression::ZSTD(ZstdLevel::try_new(ZSTD_LEVEL).unwrap_or_default())
}

/// Compresses the bytes into one frame.
///
/// # Errors
/// When zstd fails.
pub fn compress(plain: &[u8], level: i32) -> io::Result<Vec<u8>> {
    COMPRESSOR.with_borrow_mut(|compressor| {
        compressor.set_compression_level(level)?;
        compressor.compress(plain)
    })
}

/// Decompresses a frame that states a size of at most `max_bytes`. Returns `None` for any other, also a corrupt one.
#[must_use]
pub fn decompress_small(frame: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    let size = zstd::zstd_safe::get_frame_content_size(frame).ok()??;
    let size = usize::try_from(size)
        .ok()
        .filter(|size| *size <= max_bytes)?;

    DECOMPRESSOR.with_borrow_mut(|decompressor| decompressor.decompress(frame, size).ok())
}
