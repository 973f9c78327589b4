//! The rows of a day on their way over HTTP: an Arrow IPC stream with the header in the metadata of its schema.
//!
//! The status of a response is sent before the rows. So a node that fails appends [`INCOMPLETE_MARKER`] and the reason,
//! and only a stream that ends with Arrow's end marker is complete.

use std::collections::HashMap;
use std::io::Write;

use arrow_array::RecordBatch;
use arrow_buffer::Buffer;
use arrow_ipc::reader::StreamDecoder;
use arrow_ipc::writer::StreamWriter;
use arrow_schema::{ArrowError, Schema};
use export_protocol::INCOMPLETE_MARKER;

use crate::source::{DayHeader, DaySink};
use crate::{IcebergError, Result};

const HEADER_KEY: &str = "hyperbytedb.day";
const END_OF_STREAM: [u8; 8] = [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];
/// The number of final bytes that are searched for the node's error.
const TAIL_BYTES: usize = 4096;

/// Encodes a day. The schema is taken from the first batch.
pub struct DayStreamEncoder<W: Write> {
    output: Option<W>,
    metadata: HashMap<String, String>,
    writer: Option<StreamWriter<W>>,
}

impl<W: Write> DayStreamEncoder<W> {
    pub fn new(output: W) -> Self {
        Self {
            output: Some(output),
            metadata: HashMap::new(),
            writer: None,
        }
    }

    /// Marks the stream as complete.
    ///
    /// # Errors
    /// When the output fails.
    pub fn finish(mut self) -> Result<()> {
        let writer = self.writer(&Schema::empty())?;
        writer.finish()?;
        Ok(writer.flush()?)
    }

    fn writer(&mut self, schema: &Schema) -> Result<&mut StreamWriter<W>> {
        if let Some(output) = self.output.take() {
            let schema = schema.clone().with_metadata(self.metadata.clone());
            self.writer = Some(StreamWriter::try_new(output, &schema)?);
        }
        let writer = self.writer.as_mut();
        Ok(writer.ok_or_else(|| ArrowError::IpcError("the stream has failed".into()))?)
    }
}

impl<W: Write> DaySink for DayStreamEncoder<W> {
    fn begin(&mut self, header: DayHeader) -> Result<()> {
        let header = serde_json::to_string(&header)?;
        self.metadata.insert(HEADER_KEY.to_string(), header);
        Ok(())
    }

    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        Ok(self.writer(batch.schema_ref())?.write(batch)?)
    }
}

/// Decodes a day as its bytes arrive.
pub struct DayStreamDecoder<'a> {
    sink: &'a mut dyn DaySink,
    decoder: StreamDecoder,
    has_header: bool,
    tail: Vec<u8>,
}

impl<'a> DayStreamDecoder<'a> {
    pub fn new(sink: &'a mut dyn DaySink) -> Self {
        Self {
            sink,
            decoder: StreamDecoder::new(),
            has_header: false,
            tail: Vec::new(),
        }
    }

    /// # Errors
    /// When the bytes are invalid, or the sink fails.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.tail
            .extend(&bytes[bytes.len().saturating_sub(TAIL_BYTES)..]);
        self.tail
            .drain(..self.tail.len().saturating_sub(TAIL_BYTES));
        let mut buffer = Buffer::from(bytes);
        while !buffer.is_empty() {
            let batch = self.decoder.decode(&mut buffer)?;
            if !self.has_header
                && let Some(schema) = self.decoder.schema()
            {
                let header = schema.metadata().get(HEADER_KEY);
                let header = serde_json::from_str(header.map_or("", String::as_str))?;
                self.sink.begin(header)?;
                self.has_header = true;
            }
            if let Some(batch) = batch {
                self.sink.write(&batch)?;
            }
        }
        Ok(())
    }

    /// # Errors
    /// When the stream is incomplete, with the node's reason if it gave one.
    pub fn finish(mut self) -> Result<()> {
        if self.has_header && self.tail.ends_with(&END_OF_STREAM) && self.decoder.finish().is_ok() {
            return Ok(());
        }
        let tail = String::from_utf8_lossy(&self.tail);
        let reason = match tail.rsplit_once(&format!("{INCOMPLETE_MARKER}: ")) {
            Some((_, reason)) => reason.trim(),
            None => "the node aborted the export; see its log for the reason",
        };
        Err(IcebergError::Node(reason.into()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::{ArrayRef, Int64Array};

    use super::*;

    impl DaySink for Vec<RecordBatch> {
        fn begin(&mut self, header: DayHeader) -> Result<()> {
            assert_eq!(header.identity, 7);
            Ok(())
        }

        fn write(&mut self, batch: &RecordBatch) -> Result<()> {
            self.push(batch.clone());
            Ok(())
        }
    }

    fn encode(batches: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut encoder = DayStreamEncoder::new(&mut bytes);
        let header = DayHeader {
            identity: 7,
            columns: Vec::new(),
            fingerprint: None,
            expired_before_ns: 0,
        };
        encoder.begin(header).unwrap();
        // These values look like the end marker.
        let values: ArrayRef = Arc::new(Int64Array::from(vec![0xffff_ffff; 8]));
        let batch = RecordBatch::try_from_iter([("v", values)]).unwrap();
        (0..batches).for_each(|_| encoder.write(&batch).unwrap());
        encoder.finish().unwrap();
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<usize> {
        let mut batches = Vec::new();
        let mut decoder = DayStreamDecoder::new(&mut batches);
        bytes.chunks(5).try_for_each(|chunk| decoder.push(chunk))?;
        decoder.finish().map(|()| batches.len())
    }

    #[test]
    fn complete_stream_is_decoded_with_or_without_rows() {
        assert_eq!(decode(&encode(0)).unwrap(), 0);
        assert_eq!(decode(&encode(2)).unwrap(), 2);
    }

    #[test]
    fn failure_after_some_rows_is_reported_with_its_reason() {
        let mut bytes = encode(2);
        bytes.truncate(bytes.len() - END_OF_STREAM.len());
        bytes.extend(format!("\n{INCOMPLETE_MARKER}: bad file\n").bytes());
        assert_eq!(decode(&bytes).unwrap_err().to_string(), "bad file");
    }
}
