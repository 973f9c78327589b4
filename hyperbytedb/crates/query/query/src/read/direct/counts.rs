//! Computes `count` without reading rows: the footer of a file stores the number of rows of each series, and whether
//! all of them have a value.

use storage::{ColumnPresence, FilePart, ReadView, SeriesId};

use super::units::ScanUnits;
use crate::error::QueryError;
use crate::read::layout::FieldColumn;
use crate::scan::{AggregateCall, AggregateFunction, ScanOutput};

/// The row counts of a unit that are known from the file footer.
pub struct KnownCounts {
    /// The number of rows of each series.
    pub series: Vec<(SeriesId, u64)>,
    /// For each call, true if all of these rows have a value, false if none has.
    pub has_values: Vec<bool>,
    /// The part that must be read.
    pub uncounted: Option<FilePart>,
}

/// Returns true if a scan only counts values.
#[must_use]
pub fn is_count_only(output: &ScanOutput) -> bool {
    let is_count = |call: &AggregateCall| call.function == AggregateFunction::Count;
    match output {
        ScanOutput::Aggregates { window, calls } => window.is_none() && calls.iter().all(is_count),
        ScanOutput::Rows { .. } => false,
    }
}

/// Counts the values in each series of a unit from the file footer; `None` if a field is present in only some rows.
/// `fields` are the indices of the calls' fields in the layout.
///
/// # Errors
/// When the file is missing or corrupt.
pub fn count_file_part(
    units: &ScanUnits,
    view: &ReadView,
    unit: &FilePart,
    fields: &[Option<usize>],
) -> Result<Option<KnownCounts>, QueryError> {
    let mut has_values = Vec::with_capacity(fields.len());
    for field in fields {
        let presence = match field {
            Some(index) => field_presence(units, unit, &units.layout.fields[*index])?,
            None => ColumnPresence::None,
        };
        if presence == ColumnPresence::Some {
            return Ok(None);
        }
        has_values.push(presence == ColumnPresence::All);
    }
    let (series, uncounted) = unit.split_countable(&view.windows);
    Ok(Some(KnownCounts {
        series,
        has_values,
        uncounted,
    }))
}

/// Determines whether all, some or none of the rows have a value of a field in any of its columns.
fn field_presence(
    units: &ScanUnits,
    unit: &FilePart,
    field: &FieldColumn,
) -> Result<ColumnPresence, QueryError> {
    let mut combined = ColumnPresence::None;
    for column in &field.columns {
        match units.view.column_presence(unit.file(), *column)? {
            ColumnPresence::All => return Ok(ColumnPresence::All),
            ColumnPresence::Some => combined = ColumnPresence::Some,
            ColumnPresence::None => {}
        }
    }
    Ok(combined)
}
