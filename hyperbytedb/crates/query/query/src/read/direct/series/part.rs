//! The rows of some series in memory, from which one series after the other is taken.

use std::collections::BTreeMap;
use std::ops::Range;

use arrow_array::{Array, ArrayRef, Int64Array, UInt64Array};
use arrow_buffer::ScalarBuffer;
use arrow_select::concat::concat;
use arrow_select::take::take;
use storage::{ReadView, SeriesId};

use super::FieldPoints;
use crate::error::QueryError;
use crate::expression::column::arrow_error;
use crate::memory_budget::Reservation;

/// Rows that are sorted by series and time.
pub struct Source {
    pub times: ScalarBuffer<i64>,
    /// Some of the scan's fields by their indexes, each with an entry for every row.
    pub fields: Vec<(usize, ArrayRef)>,
    /// The mean size of a row.
    pub row_bytes: usize,
}

/// Adjacent rows of one series.
#[derive(Clone)]
pub struct Piece {
    pub series: SeriesId,
    /// An index into the part's sources.
    pub source: usize,
    pub rows: Range<usize>,
}

/// The rows of some series.
pub struct Part {
    sources: Vec<Source>,
    /// The series that are not taken yet, last first, each with its pieces in the order of their first times.
    series: Vec<Vec<Piece>>,
    /// For the sources, and for the series that was taken last.
    memory: Reservation,
    source_bytes: usize,
}

/// What the pieces of a series have of one field.
#[derive(Default)]
struct FieldSlices {
    /// The indexes of the pieces that have it.
    pieces: Vec<usize>,
    values: Vec<ArrayRef>,
}

/// The times of some pieces of a series.
struct JoinedTimes {
    pieces: Vec<usize>,
    /// Ascending.
    times: Int64Array,
    /// The order of the pieces' rows by time; `None` if they are in that order.
    order: Option<UInt64Array>,
}

impl Part {
    /// `memory` is that of the sources. The pieces of series that `view` does not select are left out.
    pub fn new(
        sources: Vec<Source>,
        mut pieces: Vec<Piece>,
        view: &ReadView,
        memory: Reservation,
    ) -> Self {
        if let Some(selected) = view.selection() {
            pieces.retain(|piece| selected.contains(piece.series));
        }
        let first_time = |piece: &Piece| sources[piece.source].times[piece.rows.start];
        pieces.sort_unstable_by_key(|piece| (piece.series, first_time(piece)));

        let mut series: Vec<Vec<Piece>> = pieces
            .chunk_by(|a, b| a.series == b.series)
            .map(<[Piece]>::to_vec)
            .collect();
        view.table.with_series(|index| {
            series.sort_unstable_by(|a, b| index.key(b[0].series).cmp(index.key(a[0].series)));
        });

        Self {
            sources,
            series,
            source_bytes: memory.bytes(),
            memory,
        }
    }

    /// Copies the next series in the order of tags, so that a consumer that keeps it does not keep the whole part.
    ///
    /// # Errors
    /// When the copy exceeds the memory limit.
    pub fn take_series(&mut self) -> Result<Option<(SeriesId, Vec<FieldPoints>)>, QueryError> {
        let Some(pieces) = self.series.pop() else {
            return Ok(None);
        };

        let mut times = Vec::with_capacity(pieces.len());
        let mut fields: BTreeMap<usize, FieldSlices> = BTreeMap::new();
        let mut copy_bytes = 0;
        for (index, Piece { source, rows, .. }) in pieces.iter().enumerate() {
            let source = &self.sources[*source];
            copy_bytes += source.row_bytes * rows.len();
            times.push(source.times.slice(rows.start, rows.len()));
            for (field, values) in &source.fields {
                let slices = fields.entry(*field).or_default();
                slices.pieces.push(index);
                slices.values.push(values.slice(rows.start, rows.len()));
            }
        }

        if self.series.is_empty() {
            // Each field of the last series is freed once it is copied, so a lone series may take all the memory.
            self.sources.clear();
            self.memory.resize(copy_bytes)?;
        } else {
            self.memory.track(self.source_bytes + copy_bytes)?;
        }
        Ok(Some((pieces[0].series, join_fields(fields, &times)?)))
    }
}

/// `times` has the times of each piece. Consecutive fields that are in the same pieces share their copy.
fn join_fields(
    fields: BTreeMap<usize, FieldSlices>,
    times: &[ScalarBuffer<i64>],
) -> Result<Vec<FieldPoints>, QueryError> {
    let mut points = Vec::with_capacity(fields.len());
    let mut previous: Option<JoinedTimes> = None;
    for (field, FieldSlices { pieces, values }) in fields {
        let joined = match previous {
            Some(joined) if joined.pieces == pieces => joined,
            _ => JoinedTimes::new(pieces, times),
        };

        let mut values = concat_arrays(values)?;
        if let Some(order) = &joined.order {
            values = take(&values, order, None).map_err(|error| arrow_error(&error))?;
        }
        points.push(FieldPoints {
            field,
            times: joined.times.clone(),
            values,
        });
        previous = Some(joined);
    }
    Ok(points)
}

impl JoinedTimes {
    fn new(pieces: Vec<usize>, all_times: &[ScalarBuffer<i64>]) -> Self {
        let mut times =
            Vec::with_capacity(pieces.iter().map(|piece| all_times[*piece].len()).sum());
        for piece in &pieces {
            times.extend_from_slice(&all_times[*piece]);
        }

        // Sources without equal times are not merged, so their pieces may interleave.
        let order = (!times.is_sorted()).then(|| {
            let mut order: Vec<u64> = (0..times.len() as u64).collect();
            order.sort_by_key(|row| times[*row as usize]);
            times.sort_unstable();
            UInt64Array::from(order)
        });
        Self {
            pieces,
            times: times.into(),
            order,
        }
    }
}

/// Copies one or more arrays into one, and frees them.
///
/// # Errors
/// When their texts are too long for one array.
pub fn concat_arrays(mut arrays: Vec<ArrayRef>) -> Result<ArrayRef, QueryError> {
    // `concat` would not copy a single array.
    if let [only] = arrays.as_slice() {
        arrays.push(only.slice(0, 0));
    }

    let arrays: Vec<&dyn Array> = arrays.iter().map(AsRef::as_ref).collect();
    concat(&arrays).map_err(|error| arrow_error(&error))
}
