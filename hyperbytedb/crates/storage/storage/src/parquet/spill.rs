//! Moves columns of a row group to a scratch file until the group is full. In a very wide table, a few thousand rows
//! take as much memory as a million rows of an ordinary table. Writing a row group every few thousand rows instead
//! would make the footer larger than the data.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType, BooleanArray, PrimitiveArray, StringArray};
use arrow_buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow_schema::DataType;

use crate::rows::values::ColumnValues;

/// An anonymous scratch file that holds spilled arrays.
pub struct SpillFile {
    file: File,
    end: u64,
}

/// The position of a column in the file.
#[derive(Debug, Clone)]
pub struct SpilledValues {
    entries: SpillLocation,
    /// The bytes of the file that hold the rows of a sparse column.
    sparse_rows: Option<Range<u64>>,
    row_count: usize,
}

/// The position of an array in the file.
#[derive(Debug, Clone)]
struct SpillLocation {
    start: u64,
    data_type: DataType,
    rows: usize,
    /// The sizes in bytes of its null bitmap, its values and, for strings, its offsets.
    lengths: [usize; 3],
}

impl SpillFile {
    /// Wraps a private temporary file that disappears when it is closed.
    #[must_use]
    pub fn new(file: File) -> Self {
        Self { file, end: 0 }
    }

    /// Writes a column.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn push_values(&mut self, values: &ColumnValues) -> io::Result<SpilledValues> {
        let mut spilled = SpilledValues {
            entries: self.push(values.entries())?,
            sparse_rows: None,
            row_count: values.len(),
        };

        if let Some(rows) = values.sparse_rows() {
            let bytes: Vec<u8> = rows.iter().flat_map(|row| row.to_le_bytes()).collect();
            let start = self.end;
            self.file.write_all_at(&bytes, start)?;
            self.end += bytes.len() as u64;
            spilled.sparse_rows = Some(start..self.end);
        }
        Ok(spilled)
    }

    /// Reads a column back.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read_values(&self, spilled: &SpilledValues) -> io::Result<ColumnValues> {
        let entries = self.read(&spilled.entries)?;
        let Some(location) = &spilled.sparse_rows else {
            return Ok(entries.into());
        };

        let mut bytes = vec![0; (location.end - location.start) as usize];
        self.file.read_exact_at(&mut bytes, location.start)?;
        let rows = words(&bytes).map(u32::from_le_bytes).collect();
        Ok(ColumnValues::sparse(entries, rows, spilled.row_count))
    }

    fn push(&mut self, array: &ArrayRef) -> io::Result<SpillLocation> {
        let nulls = array.nulls().map(|nulls| nulls.inner().sliced());
        let (values, offsets) = match array.data_type() {
            DataType::Float64 => (primitive_buffer::<Float64Type>(array), None),
            DataType::Int64 => (primitive_buffer::<Int64Type>(array), None),
            DataType::UInt64 => (primitive_buffer::<UInt64Type>(array), None),
            DataType::Boolean => (array.as_boolean().values().sliced(), None),
            DataType::Utf8 => {
                let strings = array.as_string::<i32>();
                let offsets = strings.offsets();
                let from = offsets.first().copied().unwrap_or(0);
                let to = offsets.last().copied().unwrap_or(0);
                let length = (to - from) as usize;
                let values = strings.values().slice_with_length(from as usize, length);
                let offsets: Vec<i32> = offsets.iter().map(|offset| offset - from).collect();
                (values, Some(Buffer::from_vec(offsets)))
            }
            other => {
                let message = format!("unsupported field type {other}");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
            }
        };
        let start = self.end;
        let mut lengths = [0; 3];
        for (length, part) in lengths.iter_mut().zip([nulls, Some(values), offsets]) {
            if let Some(part) = part {
                self.file.write_all_at(&part, self.end)?;
                *length = part.len();
                self.end += part.len() as u64;
            }
        }
        Ok(SpillLocation {
            start,
            data_type: array.data_type().clone(),
            rows: array.len(),
            lengths,
        })
    }

    fn read(&self, location: &SpillLocation) -> io::Result<ArrayRef> {
        let mut offset = location.start;
        let mut read_next = |length: usize| {
            let mut bytes = vec![0; length];
            self.file.read_exact_at(&mut bytes, offset)?;
            offset += length as u64;
            io::Result::Ok(Buffer::from_vec(bytes))
        };
        let nulls = read_next(location.lengths[0])?;
        let values = read_next(location.lengths[1])?;
        let offsets = read_next(location.lengths[2])?;
        let nulls = (location.lengths[0] > 0)
            .then(|| NullBuffer::new(BooleanBuffer::new(nulls, 0, location.rows)));
        Ok(match location.data_type {
            DataType::Float64 => primitive_array::<Float64Type>(&values, nulls),
            DataType::Int64 => primitive_array::<Int64Type>(&values, nulls),
            DataType::UInt64 => primitive_array::<UInt64Type>(&values, nulls),
            DataType::Boolean => {
                let values = BooleanBuffer::new(values, 0, location.rows);
                Arc::new(BooleanArray::new(values, nulls))
            }
            _ => {
                let offsets: Vec<i32> = words(&offsets).map(i32::from_le_bytes).collect();
                let offsets = OffsetBuffer::new(ScalarBuffer::from(offsets));
                let strings = StringArray::try_new(offsets, values, nulls);
                Arc::new(strings.map_err(io::Error::other)?)
            }
        })
    }
}

fn primitive_buffer<T: ArrowPrimitiveType>(array: &ArrayRef) -> Buffer {
    array.as_primitive::<T>().values().inner().clone()
}

fn words<const N: usize>(bytes: &[u8]) -> impl Iterator<Item = [u8; N]> {
    bytes.as_chunks::<N>().0.iter().copied()
}

/// Builds an array from raw bytes, which are copied to align them.
fn primitive_array<T: ArrowPrimitiveType>(bytes: &[u8], nulls: Option<NullBuffer>) -> ArrayRef {
    let mut values = arrow_buffer::MutableBuffer::new(bytes.len());
    values.extend_from_slice(bytes);
    let values = ScalarBuffer::<T::Native>::from(Buffer::from(values));
    Arc::new(PrimitiveArray::<T>::new(values, nulls))
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::{Float64Array, Int64Array, UInt64Array};

    #[test]
    fn spilled_arrays_round_trip() {
        let arrays: [ArrayRef; 6] = [
            Arc::new(Float64Array::from(vec![
                Some(1.5),
                None,
                Some(-0.0),
                None,
                Some(3.0),
            ])),
            Arc::new(Int64Array::from(vec![1, 2, 3, i64::MIN, 5])),
            Arc::new(UInt64Array::from(vec![
                None,
                Some(u64::MAX),
                None,
                None,
                Some(1),
            ])),
            Arc::new(BooleanArray::from(vec![
                Some(true),
                None,
                Some(false),
                Some(true),
                None,
            ])),
            Arc::new(StringArray::from(vec![
                Some("a"),
                None,
                Some(""),
                Some("bcd"),
                Some("é"),
            ])),
            Arc::new(StringArray::from(vec!["", "", "", "", ""])),
        ];
        let mut spill = SpillFile::new(tempfile::tempfile().unwrap());
        let slices: Vec<ArrayRef> = arrays
            .iter()
            .flat_map(|array| {
                [(0, 5), (1, 3), (2, 0), (3, 2)].map(|(from, rows)| array.slice(from, rows))
            })
            .collect();
        let locations: Vec<SpillLocation> = slices
            .iter()
            .map(|array| spill.push(array).unwrap())
            .collect();
        for (array, location) in slices.iter().zip(&locations) {
            assert_eq!(&spill.read(location).unwrap(), array);
        }
    }
}
