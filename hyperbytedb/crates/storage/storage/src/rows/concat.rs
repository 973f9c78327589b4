//! Copies long ranges of rows in one piece each, which is much faster than picking their rows one by one.

use std::ops::Range;

use arrow_array::{Array, ArrayRef, new_null_array};
use arrow_select::concat::concat;

use crate::clock::Version;
use crate::rows::{Column, ColumnId, Rows, Versions};

/// Each piece costs an allocation in every column, which pays off from this average length on.
pub(super) const MIN_AVERAGE_PIECE_ROWS: usize = 64;

/// Consecutive rows of a source.
pub(super) struct Piece<'a> {
    pub source: &'a Rows,
    pub rows: Range<usize>,
}

/// The rows of all pieces, in their order. `columns` must be sorted; those without a value are left out.
pub(super) fn concat_pieces(pieces: &[Piece<'_>], columns: &[ColumnId]) -> Rows {
    debug_assert!(columns.is_sorted());
    let row_count = pieces.iter().map(|piece| piece.rows.len()).sum();
    let mut series = Vec::with_capacity(row_count);
    let mut times = Vec::with_capacity(row_count);
    for Piece { source, rows } in pieces {
        series.extend_from_slice(&source.series[rows.clone()]);
        times.extend_from_slice(&source.times[rows.clone()]);
    }

    let columns = columns.iter().filter_map(|id| concat_column(pieces, *id));
    Rows {
        series,
        times,
        versions: concat_versions(pieces, row_count),
        columns: columns.collect(),
    }
}

fn concat_versions(pieces: &[Piece<'_>], row_count: usize) -> Versions {
    let Some(first) = pieces.first() else {
        return Versions::Uniform(Version::ZERO);
    };
    if let Versions::Uniform(version) = first.source.versions
        && pieces
            .iter()
            .all(|piece| piece.source.versions == Versions::Uniform(version))
    {
        return Versions::Uniform(version);
    }

    let mut all = Vec::with_capacity(row_count);
    for Piece { source, rows } in pieces {
        match &source.versions {
            Versions::Uniform(version) => all.resize(all.len() + rows.len(), *version),
            Versions::PerRow(versions) => all.extend_from_slice(&versions[rows.clone()]),
        }
    }
    Versions::PerRow(all)
}

fn concat_column(pieces: &[Piece<'_>], id: ColumnId) -> Option<Column> {
    let columns: Vec<Option<&Column>> =
        pieces.iter().map(|piece| piece.source.column(id)).collect();
    let data_type = columns.iter().flatten().next()?.values.data_type();

    let slice = |(piece, column): (&Piece<'_>, &Option<&Column>)| match column {
        Some(column) => column.values.slice(piece.rows.start, piece.rows.len()),
        None => new_null_array(data_type, piece.rows.len()),
    };
    let slices: Vec<ArrayRef> = pieces.iter().zip(&columns).map(slice).collect();
    let slices: Vec<&dyn Array> = slices.iter().map(AsRef::as_ref).collect();
    // `concat` fails only for arrays of different types, and all arrays of a column have the same type.
    let values = concat(&slices).ok()?;
    if values.null_count() == values.len() {
        return None;
    }

    let has_versions = columns
        .iter()
        .flatten()
        .any(|it| it.value_versions.is_some());
    let value_versions = has_versions.then(|| {
        let mut all = Vec::with_capacity(values.len());
        for (piece, column) in pieces.iter().zip(&columns) {
            match column.and_then(|column| column.value_versions.as_ref()) {
                Some(versions) => all.extend_from_slice(&versions[piece.rows.clone()]),
                None => all.resize(all.len() + piece.rows.len(), Version::ZERO),
            }
        }
        all
    });
    Some(Column {
        id,
        values,
        value_versions,
    })
}
