//! Writes the response to a remote read series by series, and keeps only its compressed form.
//!
//! The response is one raw Snappy block: its length, and then elements that each add bytes or repeat earlier ones. The
//! elements of separately compressed fragments can therefore follow each other. In protocol buffers, each message
//! follows its length, which is known only at its end and is then inserted as a fragment of its own.

use points::varint::{push_varint, take_varint};
use prost::Message;

use super::PrometheusError;
use super::messages::{Label, Sample, TimeSeries};

/// Snappy never refers back further than this, so larger fragments would not be smaller.
const FRAGMENT_BYTES: usize = 64 << 10;
/// The key of field 1 with a message, which is a result in a response and a series in a result.
const FIRST_FIELD_KEY: u8 = 1 << 3 | 2;
/// The number of open messages while a series is written: its result, and the series itself.
const SERIES_DEPTH: usize = 2;

/// A response that is being written.
#[derive(Default)]
pub struct ResponseWriter {
    /// Snappy elements.
    compressed: Vec<u8>,
    /// The bytes after them.
    pending: Vec<u8>,
    /// The length of both without compression.
    length: usize,
    /// The messages that have not ended, outermost first.
    open: Vec<OpenMessage>,
}

struct OpenMessage {
    /// The length of the response when the message began.
    length_before: usize,
    start: Position,
}

/// An index into one of the buffers.
#[derive(Clone, Copy)]
enum Position {
    Compressed(usize),
    Pending(usize),
}

impl ResponseWriter {
    /// The memory that is in use.
    pub fn bytes(&self) -> usize {
        self.compressed.len() + self.pending.capacity()
    }

    /// Begins the result of the next query.
    pub fn begin_result(&mut self) {
        self.end_messages(0);
        self.begin_message();
    }

    /// Begins the next series of the current result.
    pub fn begin_series(&mut self, labels: Vec<Label>) {
        self.end_messages(SERIES_DEPTH - 1);
        self.begin_message();
        self.append(&TimeSeries {
            labels,
            samples: Vec::new(),
        });
    }

    /// Adds samples to the current series.
    pub fn add_samples(&mut self, samples: Vec<Sample>) {
        self.append(&TimeSeries {
            labels: Vec::new(),
            samples,
        });
    }

    /// # Errors
    /// When the response is larger than Snappy supports.
    pub fn finish(mut self) -> Result<Vec<u8>, PrometheusError> {
        self.end_messages(0);
        self.compress_pending();
        let length = u32::try_from(self.length).map_err(|_| PrometheusError::ResponseTooLarge)?;

        let mut header = Vec::new();
        push_varint(&mut header, length.into());
        self.compressed.splice(0..0, header);
        Ok(self.compressed)
    }

    /// Messages that follow each other are read as one, with the repeated fields of all.
    fn append(&mut self, fields: &TimeSeries) {
        let encoded = fields.encode_to_vec();
        self.pending.extend_from_slice(&encoded);
        self.length += encoded.len();

        if self.pending.len() >= FRAGMENT_BYTES {
            self.compress_pending();
        }
    }

    fn begin_message(&mut self) {
        self.open.push(OpenMessage {
            length_before: self.length,
            start: Position::Pending(self.pending.len()),
        });
    }

    /// Ends the innermost messages until `depth` are open. The outer ones begin earlier, so their positions stay valid.
    fn end_messages(&mut self, depth: usize) {
        while self.open.len() > depth
            && let Some(message) = self.open.pop()
        {
            let mut prefix = vec![FIRST_FIELD_KEY];
            push_varint(&mut prefix, (self.length - message.length_before) as u64);
            self.length += prefix.len();

            match message.start {
                Position::Pending(start) => drop(self.pending.splice(start..start, prefix)),
                Position::Compressed(start) => {
                    let mut elements = Vec::new();
                    compress(&prefix, &mut elements);
                    self.compressed.splice(start..start, elements);
                }
            }
        }
    }

    /// A fragment ends where an open message begins, so that nothing refers back across the place of its length.
    fn compress_pending(&mut self) {
        let mut from = 0;
        for message in &mut self.open {
            if let Position::Pending(start) = message.start {
                compress(&self.pending[from..start], &mut self.compressed);
                message.start = Position::Compressed(self.compressed.len());
                from = start;
            }
        }

        compress(&self.pending[from..], &mut self.compressed);
        self.pending.clear();
    }
}

/// Appends the Snappy elements for some bytes.
fn compress(bytes: &[u8], out: &mut Vec<u8>) {
    let mut encoder = snap::raw::Encoder::new();
    for fragment in bytes.chunks(FRAGMENT_BYTES) {
        // Compressing fails only for gigabytes.
        let block = encoder.compress_vec(fragment).unwrap_or_default();
        let mut elements = block.as_slice();
        let _length = take_varint(&mut elements);
        out.extend_from_slice(elements);
    }
}

#[cfg(test)]
mod tests {
    use test_support::random::{SeededRng, seed};

    use super::*;

    #[derive(Message)]
    struct ReadResponse {
        #[prost(message, repeated, tag = "1")]
        results: Vec<QueryResult>,
    }

    #[derive(Message)]
    struct QueryResult {
        #[prost(message, repeated, tag = "1")]
        timeseries: Vec<TimeSeries>,
    }

    fn write_random_series(writer: &mut ResponseWriter, rng: &mut SeededRng) -> TimeSeries {
        let labels = vec![Label {
            name: "job".to_string(),
            value: rng.text(8),
        }];
        writer.begin_series(labels.clone());

        let mut samples = Vec::new();
        for _ in 0..rng.below(4) {
            let count = [1, 50, 5_000][rng.below(3)];
            let sample = |timestamp| Sample {
                value: rng.below(20) as f64,
                timestamp,
            };
            let chunk: Vec<Sample> = (0..count).map(sample).collect();
            samples.extend(&chunk);
            writer.add_samples(chunk);
        }
        TimeSeries { labels, samples }
    }

    #[test]
    fn random_response_is_one_block_with_the_bytes_of_the_whole_message() {
        let mut rng = SeededRng::new(seed());
        for _ in 0..50 {
            let mut writer = ResponseWriter::default();
            let mut expected = ReadResponse::default();
            for _ in 0..rng.below(4) {
                writer.begin_result();
                let series = (0..rng.below(5)).map(|_| write_random_series(&mut writer, &mut rng));
                expected.results.push(QueryResult {
                    timeseries: series.collect(),
                });
            }

            let block = writer.finish().unwrap();

            let message = snap::raw::Decoder::new().decompress_vec(&block).unwrap();
            assert!(message == expected.encode_to_vec());
        }
    }
}
