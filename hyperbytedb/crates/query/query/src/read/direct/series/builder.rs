//! Collects the rows of a scan into a [`Part`], within a memory limit.
//!
//! Fields that most rows have share the times of these rows. The values of a sparse field are kept with times of their
//! own, so that they take no memory for the rows of other fields.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef, UInt32Array};
use arrow_select::take::take;
use storage::{ReadView, Rows, SeriesId, are_sparse};

use super::ROW_BYTES;
use super::part::{Part, Piece, Source, concat_arrays};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::arrow_error;
use crate::memory_budget::Reservation;
use crate::read::field::present_field_values;
use crate::read::layout::{ColumnLayout, FieldColumn};
use crate::scan::FieldRef;

/// The bytes of a sparse value apart from itself: its series and its time, and room to sort them.
const SPARSE_KEY_BYTES: usize = 32;

/// The columns of each field.
///
/// # Errors
/// When the layout is not that of a scan of these fields.
pub fn field_columns<'a>(
    fields: &[FieldRef],
    layout: &'a ColumnLayout,
) -> Result<Vec<&'a FieldColumn>, QueryError> {
    let find = |FieldRef { name, field_type }: &FieldRef| {
        let index = layout.field_index(name, *field_type).ok_or_else(|| {
            QueryError::Internal(format!("field {name} is missing from the scan layout"))
        })?;
        Ok(&layout.fields[index])
    };
    fields.iter().map(find).collect()
}

/// Rows with the values of the scan's fields, which are given by their indexes.
pub struct FieldRows {
    /// Without columns.
    rows: Rows,
    dense: Vec<(usize, ArrayRef)>,
    /// Each with the rows that have its values.
    sparse: Vec<(usize, Vec<u32>, ArrayRef)>,
    dense_bytes: usize,
    sparse_bytes: usize,
}

impl FieldRows {
    /// # Errors
    /// When values cannot be converted to the type of their field.
    pub fn new(rows: Arc<Rows>, fields: &[&FieldColumn]) -> Result<Self, QueryError> {
        let mut dense = Vec::new();
        let mut sparse = Vec::new();
        let mut dense_bytes = rows.len() * ROW_BYTES;
        let mut sparse_bytes = 0;
        for (field, columns) in fields.iter().enumerate() {
            let Some(values) = present_field_values(columns, &rows)? else {
                continue;
            };
            if are_sparse(values.value_count(), rows.len()) {
                let present = values.present_values();
                sparse_bytes += array_bytes(&present) + present.len() * SPARSE_KEY_BYTES;
                sparse.push((field, values.present_rows().into_owned(), present));
            } else {
                let array = values.to_array();
                dense_bytes += array_bytes(&array);
                dense.push((field, array));
            }
        }

        // A filtered column still holds the texts of the rows that did not match, and those are not counted.
        let mut rows = Arc::unwrap_or_clone(rows);
        rows.columns.clear();
        Ok(Self {
            rows,
            dense_bytes: if dense.is_empty() { 0 } else { dense_bytes },
            dense,
            sparse,
            sparse_bytes,
        })
    }
}

fn array_bytes(array: &ArrayRef) -> usize {
    array.to_data().get_slice_memory_size().unwrap_or(0)
}

/// A part that is being read.
pub struct PartBuilder {
    sources: Vec<Source>,
    pieces: Vec<Piece>,
    sparse_fields: BTreeMap<usize, SparseField>,
    memory: Reservation,
    max_bytes: usize,
    limit_bytes: usize,
}

/// The values of a field from all rows in which it is sparse, in no order.
#[derive(Default)]
struct SparseField {
    keys: Vec<(SeriesId, i64)>,
    /// Each is more than twice as long as the next, so that they are few.
    arrays: Vec<ArrayRef>,
}

impl PartBuilder {
    pub fn new(max_bytes: usize, context: &QueryContext) -> Self {
        Self {
            sources: Vec::new(),
            pieces: Vec::new(),
            sparse_fields: BTreeMap::new(),
            memory: Reservation::new(context),
            max_bytes,
            limit_bytes: context.max_memory_bytes,
        }
    }

    /// # Errors
    /// [`QueryError::MemoryLimit`] if the part would exceed its size, or the statement its limit.
    pub fn add(&mut self, values: FieldRows) -> Result<(), QueryError> {
        let bytes = values.dense_bytes + values.sparse_bytes;
        if self.memory.bytes() + bytes > self.max_bytes {
            let limit_bytes = self.limit_bytes;
            return Err(QueryError::MemoryLimit { limit_bytes });
        }
        self.memory.grow(bytes)?;

        let rows = values.rows;
        for (field, positions, array) in values.sparse {
            let key = |row: &u32| (rows.series[*row as usize], rows.times[*row as usize]);
            let sparse = self.sparse_fields.entry(field).or_default();
            sparse.keys.extend(positions.iter().map(key));
            sparse.push_values(array)?;
        }

        if !values.dense.is_empty() {
            self.add_pieces(rows.by_series());
            self.sources.push(Source {
                row_bytes: values.dense_bytes / rows.len(),
                times: rows.times.into(),
                fields: values.dense,
            });
        }
        Ok(())
    }

    /// Adds the pieces of the next source.
    fn add_pieces(&mut self, by_series: impl Iterator<Item = (SeriesId, Range<usize>)>) {
        let source = self.sources.len();
        let pieces = by_series.map(|(series, rows)| Piece {
            series,
            source,
            rows,
        });
        self.pieces.extend(pieces);
    }

    /// # Errors
    /// When the texts of a field are too long for one array.
    pub fn finish(mut self, view: &ReadView) -> Result<Part, QueryError> {
        for (field, sparse) in std::mem::take(&mut self.sparse_fields) {
            let (keys, values) = sparse.into_sorted()?;
            let mut end = 0;
            self.add_pieces(keys.chunk_by(|a, b| a.0 == b.0).map(|keys| {
                end += keys.len();
                (keys[0].0, end - keys.len()..end)
            }));
            self.sources.push(Source {
                row_bytes: ROW_BYTES + array_bytes(&values) / keys.len().max(1),
                times: keys.iter().map(|(_, time)| *time).collect(),
                fields: vec![(field, values)],
            });
        }

        Ok(Part::new(self.sources, self.pieces, view, self.memory))
    }
}

impl SparseField {
    fn push_values(&mut self, mut values: ArrayRef) -> Result<(), QueryError> {
        while let Some(previous) = self
            .arrays
            .pop_if(|previous| previous.len() <= 2 * values.len())
        {
            values = concat_arrays(vec![previous, values])?;
        }
        self.arrays.push(values);
        Ok(())
    }

    /// The keys and values in the order of series and time.
    fn into_sorted(self) -> Result<(Vec<(SeriesId, i64)>, ArrayRef), QueryError> {
        let Self { mut keys, arrays } = self;
        let values = concat_arrays(arrays)?;

        let mut order: Vec<u32> = (0..keys.len() as u32).collect();
        order.sort_by_key(|index| keys[*index as usize]);
        keys.sort_unstable();
        let values = take(&values, &UInt32Array::from(order), None);
        Ok((keys, values.map_err(|error| arrow_error(&error))?))
    }
}
