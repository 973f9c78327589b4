//! Appends tables to each other.

use foldhash::{HashMap, HashMapExt};

use super::{Column, Table};
use crate::error::{Error, Result};
use crate::stream::Run;
use crate::value::{Name, Value};
use crate::vector::{Builder, Cell, Row, Type, Vector};

/// Fails if a table cannot have so many rows.
pub(crate) fn check_rows(rows: usize) -> Result<()> {
    if i32::try_from(rows).is_err() {
        return Err(Error::limit(format!(
            "a table would have more than {} rows",
            i32::MAX
        )));
    }
    Ok(())
}

/// Some rows of a column: the first row, the number of rows and the values.
pub(crate) type Piece<'a> = (usize, usize, &'a Vector);

/// The type of the pieces of a column, if there are any.
pub(crate) fn common_type(name: &str, pieces: &[Piece<'_>]) -> Result<Option<Type>> {
    let mut kinds = pieces.iter().map(|(_, _, values)| values.kind());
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

/// Builds a column from pieces in ascending order. The rows between them get `gap` if it has the column's type, and
/// otherwise null.
pub(crate) fn concat_vectors(
    name: &str,
    pieces: &[Piece<'_>],
    rows: usize,
    gap: Cell<'_>,
) -> Result<Vector> {
    let (Some(&(_, _, first)), Some(kind)) = (pieces.first(), common_type(name, pieces)?) else {
        return Ok(Vector::Constant(Value::TypedNull(Type::String)));
    };
    let is_like_first =
        |(_, _, values): &Piece<'_>| values.constant().is_some() && values.cell(0) == first.cell(0);
    let covered: usize = pieces.iter().map(|(_, rows, _)| rows).sum();
    if covered == rows && (pieces.len() == 1 || pieces.iter().all(is_like_first)) {
        return Ok(first.clone());
    }
    let gap = if gap.kind() == Some(kind) {
        gap
    } else {
        Cell::Null
    };
    let mut builder = Builder::new(kind, rows)?;
    for &(start, length, values) in pieces {
        builder.repeat(gap, start - builder.rows())?;
        builder.extend(values, length)?;
    }
    builder.repeat(gap, rows - builder.rows())?;
    Ok(builder.finish())
}

/// Appends tables with the same key. The result has the columns of all; for `gap` see [`concat_vectors`].
pub(crate) fn concat(mut tables: Vec<Table>, gap: Cell<'_>, run: Run<'_>) -> Result<Table> {
    if tables.len() <= 1 {
        return Ok(tables.pop().unwrap_or_default());
    }
    let mut places: HashMap<&Name, usize> = HashMap::new();
    let mut sources: Vec<(&Column, Vec<Piece<'_>>)> = Vec::new();
    let (mut rows, mut seams) = (0, Vec::new());
    for table in &tables {
        for (index, column) in table.columns.iter().enumerate() {
            let place = match sources.get(index) {
                Some((usual, _)) if usual.name == column.name => index,
                _ => *places.entry(&column.name).or_insert(sources.len()),
            };
            if place == sources.len() {
                sources.push((column, Vec::new()));
            }
            sources[place].1.push((rows, table.rows, &column.values));
        }
        seams.extend((rows > 0 && table.rows > 0).then_some(rows as Row));
        seams.extend(
            table
                .seams
                .iter()
                .map(|seam| seam.wrapping_add(rows as Row)),
        );
        rows += table.rows;
    }
    check_rows(rows)?;

    let mut columns = Vec::with_capacity(sources.len());
    for (first, pieces) in sources {
        run.check()?;

        let values = concat_vectors(&first.name, &pieces, rows, gap)?;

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
        seams,
    })
}
