//! Leaves out the points that cannot be among the first of their series in some order.

use arrow_array::{Array, ArrayRef};
use storage::{ReadView, Rows};

use super::ends::EndSearch;
use super::{PointReader, field_columns, field_values};
use crate::error::QueryError;
use crate::read::direct::top_n::candidate_rows;
use crate::read::direct::units::ScanUnits;
use crate::scan::{FieldRef, SeriesEnd, TopN};

/// The first `count` points of each series, and those that tie with the last of them. All fields must be among the
/// scan's columns.
#[derive(Debug, Clone)]
pub struct TopPoints {
    pub order: PointOrder,
    pub count: usize,
    pub is_ascending: bool,
    /// Only the points that have all these fields count.
    pub required_fields: Vec<FieldRef>,
    /// Whether only the first `count` points of all series together are needed, with their ties.
    pub is_across_series: bool,
}

/// What the points of a series are sorted by.
#[derive(Debug, Clone)]
pub enum PointOrder {
    /// For each of the sought fields, the first points that have it are needed too.
    Time { sought_fields: Vec<FieldRef> },
    /// Points without a value come last.
    Field(FieldRef),
}

impl TopPoints {
    /// As [`PointReader::read`], for these points and possibly more.
    pub(super) fn read(
        &self,
        reader: &PointReader<'_>,
        view: ReadView,
        mut visit: impl FnMut(&Rows, &ScanUnits) -> Result<bool, QueryError>,
    ) -> Result<bool, QueryError> {
        match &self.order {
            PointOrder::Time { sought_fields } => {
                let end = if self.is_ascending {
                    SeriesEnd::First
                } else {
                    SeriesEnd::Last
                };
                EndSearch::new(end, self.count, &self.required_fields, sought_fields)
                    .read(reader, view, visit)
            }
            PointOrder::Field(field) => reader.read(view, |rows, units| {
                let complete = with_fields(rows, &self.required_fields, units)?;
                let rows = complete.as_ref().unwrap_or(rows);
                if rows.is_empty() {
                    return Ok(true);
                }

                match self.candidates(rows, &field_values(rows, field, units)?) {
                    Some(positions) => visit(&rows.take(&positions, None)?, units),
                    None => visit(rows, units),
                }
            }),
        }
    }

    /// The rows of a batch that may be among the first in the order of `values`; `None` if all may.
    fn candidates(&self, rows: &Rows, values: &ArrayRef) -> Option<Vec<u32>> {
        let top_n = TopN {
            field: 0,
            count: self.count,
            bottom: self.is_ascending,
            window: None,
        };
        let best = candidate_rows(&rows.series, &rows.times, values, top_n)?;
        let mut positions = Vec::new();
        let mut rest = best.as_slice();
        for (_, series) in rows.by_series() {
            let (own, others) =
                rest.split_at(rest.partition_point(|row| (*row as usize) < series.end));
            rest = others;
            if own.len() < self.count {
                // There is room for the points without a value.
                positions.extend(series.map(|row| row as u32));
            } else {
                positions.extend(own);
            }
        }
        (positions.len() < rows.len()).then_some(positions)
    }
}

/// The rows that have all the fields; `None` if all do.
pub(super) fn with_fields(
    rows: &Rows,
    fields: &[FieldRef],
    units: &ScanUnits,
) -> Result<Option<Rows>, QueryError> {
    let columns = field_columns(rows, fields, units)?;
    if columns.iter().all(|column| column.null_count() == 0) {
        return Ok(None);
    }

    let positions =
        (0..rows.len()).filter(|row| columns.iter().all(|column| column.is_valid(*row)));
    let positions: Vec<u32> = positions.map(|row| row as u32).collect();
    Ok(Some(rows.take(&positions, None)?))
}
