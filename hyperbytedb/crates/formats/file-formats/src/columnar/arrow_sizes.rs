//! Checks the sizes that an Arrow file or stream declares. Its reader allocates whatever they say, and a failed allocation
//! ends the process.

use std::fs::File;
use std::os::unix::fs::FileExt;

use arrow_ipc::{root_as_footer, root_as_message};

use super::ColumnarError;

/// What a compressed record batch may expand to. Writers make far smaller ones.
const MAX_BATCH_BYTES: u64 = 8 << 30;
/// A message begins with a marker and the length of its header.
const PREFIX_BYTES: u64 = 8;
/// A file ends with the length of its footer, and its magic.
const TRAILER_BYTES: u64 = 10;

pub(super) struct SizeCheck<'a> {
    file: &'a File,
    length: u64,
}

fn to_size(declared: impl TryInto<u64>) -> Result<u64, ColumnarError> {
    declared
        .try_into()
        .map_err(|_| ColumnarError::damaged("it declares a negative size"))
}

impl<'a> SizeCheck<'a> {
    pub(super) fn new(file: &'a File) -> Result<Self, ColumnarError> {
        let length = file.metadata()?.len();
        Ok(Self { file, length })
    }

    /// A stream must also have its end marker, since nothing else shows that it is whole.
    pub(super) fn check_stream(&self) -> Result<(), ColumnarError> {
        let mut offset = 0;
        while let Some(end) = self.check_message(offset)? {
            offset = end;
        }
        Ok(())
    }

    pub(super) fn check_file(&self) -> Result<(), ColumnarError> {
        let footer_end = self.length.saturating_sub(TRAILER_BYTES);
        let footer_bytes = to_size(i32::from_le_bytes(self.read_number(footer_end)?))?;
        let footer = self.read(footer_end.saturating_sub(footer_bytes), footer_bytes)?;
        let footer = root_as_footer(&footer).map_err(ColumnarError::damaged)?;

        for block in [footer.dictionaries(), footer.recordBatches()]
            .into_iter()
            .flatten()
            .flatten()
        {
            let offset = to_size(block.offset())?;
            self.checked_end(
                self.checked_end(offset, to_size(block.metaDataLength())?)?,
                to_size(block.bodyLength())?,
            )?;
            self.check_message(offset)?;
        }
        Ok(())
    }

    /// Returns the end of the message, or `None` for the end marker.
    fn check_message(&self, offset: u64) -> Result<Option<u64>, ColumnarError> {
        let header_bytes = to_size(i32::from_le_bytes(
            self.read_number(offset + PREFIX_BYTES / 2)?,
        ))?;
        if header_bytes == 0 {
            return Ok(None);
        }
        let header = self.read(offset + PREFIX_BYTES, header_bytes)?;
        let message = root_as_message(&header).map_err(ColumnarError::damaged)?;
        let body = offset + PREFIX_BYTES + header_bytes;

        let batch = message
            .header_as_record_batch()
            .or_else(|| message.header_as_dictionary_batch()?.data());
        let compressed = batch
            .filter(|batch| batch.compression().is_some())
            .and_then(|batch| batch.buffers());
        let mut expanded_bytes = 0_u64;
        for buffer in compressed
            .into_iter()
            .flatten()
            .filter(|buffer| buffer.length() != 0)
        {
            // A compressed buffer begins with its expanded size, which is -1 if it has none.
            let declared = i64::from_le_bytes(
                self.read_number(self.checked_end(body, to_size(buffer.offset())?)?)?,
            );
            expanded_bytes = expanded_bytes.saturating_add(declared.max(0).unsigned_abs());
        }
        if expanded_bytes > MAX_BATCH_BYTES {
            return Err(ColumnarError::damaged(
                "a record batch declares more than 8 GiB",
            ));
        }
        self.checked_end(body, to_size(message.bodyLength())?)
            .map(Some)
    }

    fn checked_end(&self, offset: u64, bytes: u64) -> Result<u64, ColumnarError> {
        let end = offset.checked_add(bytes).filter(|end| *end <= self.length);
        end.ok_or_else(|| ColumnarError::damaged("it is shorter than it declares"))
    }

    fn read(&self, offset: u64, bytes: u64) -> Result<Vec<u8>, ColumnarError> {
        self.checked_end(offset, bytes)?;
        let mut buffer = vec![0; bytes as usize];
        self.file.read_exact_at(&mut buffer, offset)?;
        Ok(buffer)
    }

    fn read_number<const BYTES: usize>(&self, offset: u64) -> Result<[u8; BYTES], ColumnarError> {
        self.checked_end(offset, BYTES as u64)?;
        let mut number = [0; BYTES];
        self.file.read_exact_at(&mut number, offset)?;
        Ok(number)
    }
}
