//! Encodes points as columnar MessagePack, using the variant that decodes fastest.

use crate::batch::{FieldColumn, TagSet, Values};

/// Builds a request body from the rows of many series.
#[derive(Debug)]
pub struct ColumnarEncoder {
    body: Vec<u8>,
    table_count: u32,
}

/// The size of the body's header: an array marker and a 32-bit length.
const HEADER_BYTES: usize = 5;

impl Default for ColumnarEncoder {
    fn default() -> Self {
        Self {
            body: vec![0; HEADER_BYTES],
            table_count: 0,
        }
    }
}

impl ColumnarEncoder {
    /// Adds rows of one series. Each field must have a unique name and one value per timestamp.
    pub fn push(
        &mut self,
        measurement: &str,
        tags: &TagSet,
        times: &[i64],
        fields: &[FieldColumn],
    ) {
        let out = &mut self.body;
        write_map_header(out, 4);
        write_string(out, "measurement");
        write_string(out, measurement);
        write_string(out, "tags");
        write_map_header(out, tags.0.len());
        for (key, value) in &tags.0 {
            write_string(out, key);
            write_string(out, value);
        }
        write_string(out, "timestamps");
        write_packed(out, times.iter().map(|time| time.to_le_bytes()));
        write_string(out, "fields");
        write_map_header(out, fields.len());
        for field in fields {
            write_string(out, &field.name);
            write_column(out, field);
        }
        self.table_count += 1;
    }

    /// Adds the bytes that one call of [`ColumnarEncoder::push`] has added to another body.
    pub fn push_encoded(&mut self, table: &[u8]) {
        self.body.extend_from_slice(table);
        self.table_count += 1;
    }

    /// The length of the body so far, in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.body.len()
    }

    /// Returns true if there are no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.table_count == 0
    }

    /// The finished body.
    #[must_use]
    pub fn finish(mut self) -> Vec<u8> {
        self.body[0] = 0xdd;
        self.body[1..HEADER_BYTES].copy_from_slice(&self.table_count.to_be_bytes());
        self.body
    }
}

fn write_column(out: &mut Vec<u8>, field: &FieldColumn) {
    write_map_header(out, 2 + usize::from(field.present.is_some()));
    write_string(out, "type");
    write_string(
        out,
        match &field.values {
            Values::Float(_) => "f64",
            Values::Integer(_) => "i64",
            Values::Unsigned(_) => "u64",
            Values::Boolean(_) => "bool",
            Values::String(_) => "str",
        },
    );

    write_string(out, "data");
    match &field.values {
        Values::Float(values) => write_packed(out, values.iter().map(|value| value.to_le_bytes())),
        Values::Integer(values) => {
            write_packed(out, values.iter().map(|value| value.to_le_bytes()));
        }
        Values::Unsigned(values) => {
            write_packed(out, values.iter().map(|value| value.to_le_bytes()));
        }
        Values::Boolean(values) => write_packed(out, values.iter().map(|value| [u8::from(*value)])),
        Values::String(strings) => {
            write_length(out, 0xdd, field.values.len());
            for row in 0..field.values.len() {
                write_bytes(out, 0xdb, strings.get(row));
            }
        }
    }

    if let Some(present) = &field.present {
        write_string(out, "valid");
        let bitmap = present.chunks(8).map(|chunk| {
            let bits = chunk.iter().enumerate();
            [bits.fold(0, |byte, (index, is_present)| {
                byte | u8::from(*is_present) << index
            })]
        });
        write_packed(out, bitmap);
    }
}

fn write_length(out: &mut Vec<u8>, marker: u8, length: usize) {
    out.push(marker);
    out.extend_from_slice(&(length as u32).to_be_bytes());
}

fn write_map_header(out: &mut Vec<u8>, key_count: usize) {
    write_length(out, 0xdf, key_count);
}

fn write_bytes(out: &mut Vec<u8>, marker: u8, bytes: &[u8]) {
    write_length(out, marker, bytes.len());
    out.extend_from_slice(bytes);
}

fn write_string(out: &mut Vec<u8>, text: &str) {
    write_bytes(out, 0xdb, text.as_bytes());
}

fn write_packed<const N: usize>(out: &mut Vec<u8>, values: impl ExactSizeIterator<Item = [u8; N]>) {
    write_length(out, 0xc6, N * values.len());
    for number in values {
        out.extend_from_slice(&number);
    }
}
