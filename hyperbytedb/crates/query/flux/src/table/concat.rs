//! Concatenates columns and tables.
//!
//! The tables need not have the same columns, but columns of the same name must have the same type. A column that is
//! the same constant in all tables stays a constant.

use foldhash::{HashMap, HashMapExt};

use super::{Column, Table};
use crate::error::{Error, Result};
use crate::stream::RunContext;
use crate::value::{Name, Value};
use crate::vector::{Cell, Row, Type, Vector, VectorBuilder};

/// Fails if a table cannot have this many rows. Row numbers have 32 bits.
pub(crate) fn check_rows(rows: usize) -> Result<()> {
    if i32::try_from(rows).is_err() {
        return Err(Error::limit(format!(
            "a table would have more than {} rows",
            i32::MAX
        )));
    }
    Ok(())
}

/// Consecutive rows of a column that is being assembled.
#[derive(Clone, Copy)]
pub(crate) struct Segment<'a> {
    /// The first row in the assembled column.
    pub start: usize,
    pub rows: usize,
    pub values: &'a Vector,
}

/// The type that all parts of the column `name` have; `None` if there are no parts. Fails if they differ.
pub(crate) fn common_type<'a>(
    name: &str,
    vectors: impl IntoIterator<Item = &'a Vector>,
) -> Result<Option<Type>> {
    let mut kinds = vectors.into_iter().map(Vector::kind);
    let first = kinds.next();
    match first.zip(kinds.find(|&kind| Some(kind) != first)) {
        Some((one, other)) => Err(Error::script(format!(
            "the column {name:?} would be both of type {} and {}; convert it first, such as with toFloat()",
            one.name(),
            other.name()
        ))),
        None => Ok(first),
    }
}

/// Unlike `==`, this tells zero from minus zero.
fn is_identical(left: Cell<'_>, right: Cell<'_>) -> bool {
    match (left, right) {
        (Cell::Float(left), Cell::Float(right)) => left.to_bits() == right.to_bits(),
        _ => left == right,
    }
}

/// Builds a column of `rows` rows from segments in ascending order. The rows outside them get `gap` if it has the
/// column's type, and otherwise null.
pub(crate) fn concat_vectors(
    name: &str,
    segments: &[Segment<'_>],
    rows: usize,
    gap: Cell<'_>,
) -> Result<Vector> {
    let vectors = || segments.iter().map(|segment| segment.values);
    let no_values = || Vector::Constant(Value::TypedNull(Type::String));
    let Some(first) = vectors().next() else {
        return Ok(no_values());
    };
    let Some(kind) = common_type(name, vectors())? else {
        return Ok(no_values());
    };
    let is_like_first = |values: &Vector| {
        values.constant().is_some() && is_identical(values.cell(0), first.cell(0))
    };
    let covered: usize = segments.iter().map(|segment| segment.rows).sum();
    if covered == rows && (segments.len() == 1 || vectors().all(is_like_first)) {
        return Ok(first.clone());
    }
    let gap = if gap.kind() == Some(kind) {
        gap
    } else {
        Cell::Null
    };
    let mut builder = VectorBuilder::new(kind, rows)?;
    for segment in segments {
        builder.repeat(gap, segment.start - builder.rows())?;
        builder.extend(segment.values, segment.rows)?;
    }
    builder.repeat(gap, rows - builder.rows())?;
    Ok(builder.finish())
}

/// Appends tables with the same key. The result has the columns of all; for `gap` see [`concat_vectors`].
pub(crate) fn concat(mut tables: Vec<Table>, gap: Cell<'_>, run: RunContext<'_>) -> Result<Table> {
    if tables.len() <= 1 {
        return Ok(tables.pop().unwrap_or_default());
    }
    let mut indexes: HashMap<&Name, usize> = HashMap::new();
    let mut sources: Vec<(&Column, Vec<Segment<'_>>)> = Vec::new();
    let mut rows = 0;
    let mut buffer_starts = Vec::new();
    for table in &tables {
        for (index, column) in table.columns.iter().enumerate() {
            let column_index = match sources.get(index) {
                Some((expected, _)) if expected.name == column.name => index,
                _ => *indexes.entry(&column.name).or_insert(sources.len()),
            };
            if column_index == sources.len() {
                sources.push((column, Vec::new()));
            }
            sources[column_index].1.push(Segment {
                start: rows,
                rows: table.rows,
                values: &column.values,
            });
        }
        buffer_starts.extend((rows > 0 && table.rows > 0).then_some(rows as Row));
        buffer_starts.extend(
            table
                .buffer_starts
                .iter()
                .map(|buffer_start| buffer_start.wrapping_add(rows as Row)),
        );
        rows += table.rows;
    }
    check_rows(rows)?;

    let mut columns = Vec::with_capacity(sources.len());
    for (first, segments) in sources {
        run.check()?;

        let values = concat_vectors(&first.name, &segments, rows, gap)?;

        columns.push(Column {
            name: first.name.clone(),
            in_key: first.in_key,
            values,
        });
    }
    Ok(Table {
        columns,
        rows,
        absent_key: tables[0].absent_key.clone(),
        key_order: tables[0].key_order.clone(),
        buffer_starts,
    })
}
