//! Copies long ranges of rows in one piece each, which is much faster than picking their rows one by one.

use std::cell::LazyCell;

use arrow_array::{Array, ArrayRef, new_null_array};
use arrow_select::concat::concat;

use crate::clock::Version;
use crate::error::Result;
use crate::rows::picks::{Placement, SourceColumn, SourceColumns, SourceRows};
use crate::rows::values::are_sparse;
use crate::rows::{Column, ColumnId, Rows, Versions};

/// Each piece costs an allocation in every column, which pays off from this average length on.
pub(super) const MIN_AVERAGE_PIECE_ROWS: usize = 64;

/// The rows of all pieces, in their order. Columns without a value are left out.
pub(super) fn concat_pieces(
    sources: &[&Rows],
    pieces: &[SourceRows],
    projection: Option<&[ColumnId]>,
) -> Result<Rows> {
    let row_count = pieces.iter().map(|piece| piece.rows.len()).sum();
    let mut result = Rows {
        series: Vec::with_capacity(row_count),
        times: Vec::with_capacity(row_count),
        versions: concat_versions(sources, pieces, row_count),
        columns: Vec::new(),
    };
    for SourceRows { source, rows } in pieces {
        let source = sources[*source];
        result
            .series
            .extend_from_slice(&source.series[rows.clone()]);
        result.times.extend_from_slice(&source.times[rows.clone()]);
    }

    if pieces.is_empty() {
        return Ok(result);
    }

    let placement = LazyCell::new(|| Placement::in_order(sources.len(), pieces));
    for columns in SourceColumns::new(sources, projection).by_id() {
        let column = if is_worth_picking(columns, row_count) {
            placement.copy_column(columns, &result)
        } else {
            concat_column(pieces, columns)
        };
        result.columns.extend(column?);
    }
    Ok(result)
}

/// Returns true if the columns have so few values that picking them costs less than copying `row_count` rows.
pub(super) fn is_worth_picking(columns: &[SourceColumn<'_>], row_count: usize) -> bool {
    let values = columns.iter().map(|found| &found.column.values);

    values.clone().all(|values| values.is_sparse())
        || are_sparse(values.map(|values| values.value_count()).sum(), row_count)
}

fn concat_versions(sources: &[&Rows], pieces: &[SourceRows], row_count: usize) -> Versions {
    let Some(first) = pieces.first() else {
        return Versions::Uniform(Version::ZERO);
    };
    if let Versions::Uniform(version) = sources[first.source].versions
        && pieces
            .iter()
            .all(|piece| sources[piece.source].versions == Versions::Uniform(version))
    {
        return Versions::Uniform(version);
    }

    let mut all = Vec::with_capacity(row_count);
    for SourceRows { source, rows } in pieces {
        match &sources[*source].versions {
            Versions::Uniform(version) => all.resize(all.len() + rows.len(), *version),
            Versions::PerRow(versions) => all.extend_from_slice(&versions[rows.clone()]),
        }
    }
    Versions::PerRow(all)
}

fn concat_column(pieces: &[SourceRows], columns: &[SourceColumn<'_>]) -> Result<Option<Column>> {
    let first = columns[0].column;
    let slice = |piece: &SourceRows| {
        let position = columns.binary_search_by_key(&piece.source, |found| found.source);
        match position {
            Ok(position) => columns[position]
                .column
                .slice(piece.rows.clone())
                .into_dense(),
            Err(_) => Column {
                id: first.id,
                values: new_null_array(first.values.data_type(), piece.rows.len()).into(),
                value_versions: None,
            },
        }
    };
    let slices: Vec<Column> = pieces.iter().map(slice).collect();

    let arrays: Vec<&dyn Array> = slices
        .iter()
        .map(|slice| slice.values.entries().as_ref())
        .collect();
    let values: ArrayRef = concat(&arrays)?;
    if values.null_count() == values.len() {
        return Ok(None);
    }

    let has_versions = slices.iter().any(|slice| slice.value_versions.is_some());
    let value_versions = has_versions.then(|| {
        let mut all = Vec::with_capacity(values.len());
        for slice in &slices {
            match &slice.value_versions {
                Some(versions) => all.extend_from_slice(versions),
                None => all.resize(all.len() + slice.values.len(), Version::ZERO),
            }
        }
        all
    });
    Ok(Some(Column {
        id: first.id,
        values: values.into(),
        value_versions,
    }))
}
