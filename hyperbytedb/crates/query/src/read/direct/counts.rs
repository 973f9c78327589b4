//! Computes `count` without reading rows: the footer of a file stores the number of rows of each series, and whether
//! all of them have a value.

use storage::{FilePart, Presence, SeriesId};

use super::units::ScanUnits;
use crate::error::QueryError;
use crate::read::layout::FieldColumn;
use crate::scan::{Aggregate, AggregateFunction, Output};

/// The known counts of a unit.
pub struct Counted {
    /// The number of rows of each series.
    pub series: Vec<(SeriesId, u64)>,
    /// For each call, true if all of these rows have a value, false if none has.
    pub holds: Vec<bool>,
    /// The part that must be read.
    pub rest: Option<FilePart>,
}

/// Returns true if a scan asks only for the number of values.
#[must_use]
pub fn are_all(output: &Output) -> bool {
    let is_count = |call: &Aggregate| call.function == AggregateFunction::Count;
    match output {
        Output::Aggregates { window, calls } => window.is_none() && calls.iter().all(is_count),
        Output::Rows { .. } => false,
    }
}

/// Counts the values in each series of a unit as far as that is known; `None` if only some rows have a value of a
/// field. `fields` are the indices of the calls' fields in the layout.
///
/// # Errors
/// When the file is missing or corrupt.
pub fn of_file(
    units: &ScanUnits,
    unit: &FilePart,
    fields: &[Option<usize>],
) -> Result<Option<Counted>, QueryError> {
    let mut holds = Vec::with_capacity(fields.len());
    for field in fields {
        let presence = match field {
            Some(at) => presence(units, unit, &units.layout.fields[*at])?,
            None => Presence::None,
        };
        if presence == Presence::Some {
            return Ok(None);
        }
        holds.push(presence == Presence::All);
    }
    let (series, rest) = unit.counted(&units.view.windows);
    Ok(Some(Counted {
        series,
        holds,
        rest,
    }))
}

/// Determines whether all, some or none of the rows have a value of a field in any of its columns.
fn presence(
    units: &ScanUnits,
    unit: &FilePart,
    field: &FieldColumn,
) -> Result<Presence, QueryError> {
    let mut any = Presence::None;
    for (column, _, _) in &field.columns {
        match units.view.presence(unit, *column)? {
            Presence::All => return Ok(Presence::All),
            Presence::Some => any = Presence::Some,
            Presence::None => {}
        }
    }
    Ok(any)
}
