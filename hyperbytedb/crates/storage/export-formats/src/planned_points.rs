//! Exports the points of one table for the planning of a correction. It does not flush, and keeps the type of each value.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use correction_protocol::{Content, PointsLine, SeriesPoints, Time};
use points::Table;
use storage::{Engine, PointOrder, SeriesFilter, StorageError};

use super::{CHUNK_BYTES, ExportRequest, list_tables};

/// About the most values in one line. Its reader must hold a whole line in memory.
const VALUES_PER_LINE: usize = 8192;

/// Writes a [`PointsLine`] on each line until `send` returns false. The request must name a policy and a measurement.
///
/// # Errors
/// When a file is corrupt.
pub fn write_points(
    engine: &Engine,
    request: &ExportRequest,
    series: Option<&SeriesFilter>,
    memory_bytes_max: usize,
    send: &mut dyn FnMut(Bytes) -> bool,
) -> Result<(), StorageError> {
    let mut text = Vec::new();
    let mut is_connected = true;
    for (_, table) in list_tables(engine, request)?.tables {
        engine.snapshot_of(&table, request.time)?.visit_points(
            series,
            PointOrder::FewestDownloads,
            memory_bytes_max,
            &mut |points| {
                is_connected = line_ranges(&points).all(|rows| {
                    text.extend(
                        PointsLine::Points(series_points(&points, rows))
                            .to_text()
                            .bytes(),
                    );
                    text.len() < CHUNK_BYTES || send(std::mem::take(&mut text).into())
                });
                is_connected
            },
        )?;
    }

    if is_connected {
        text.extend(PointsLine::End {}.to_text().bytes());
        send(text.into());
    }
    Ok(())
}

/// Divides the rows into ranges of one series each.
fn line_ranges(points: &Table) -> impl Iterator<Item = Range<usize>> {
    let rows_per_line = (VALUES_PER_LINE / points.fields.len().max(1)).max(1);
    let mut end = 0;
    points
        .series_indexes
        .chunk_by(|one, other| one == other)
        .flat_map(move |series_rows| series_rows.chunks(rows_per_line))
        .map(move |rows| {
            end += rows.len();
            end - rows.len()..end
        })
}

fn series_points(points: &Table, rows: Range<usize>) -> SeriesPoints {
    // An old file may have a value in two types, of which the first wins.
    let mut columns: Vec<_> = points
        .fields
        .iter()
        .filter(|column| rows.clone().any(|row| column.is_present(row)))
        .collect();
    columns.sort_by_key(|column| column.field_type());

    let mut fields: BTreeMap<String, Vec<Option<Content>>> = BTreeMap::new();
    for column in columns {
        let contents = fields
            .entry(column.name.clone())
            .or_insert_with(|| vec![None; rows.len()]);
        for (content, row) in contents.iter_mut().zip(rows.clone()) {
            if content.is_none() {
                *content = Content::from_row(column, row);
            }
        }
    }

    let tags = &points.series[points.series_indexes[rows.start] as usize];
    SeriesPoints {
        tags: tags.0.iter().cloned().collect(),
        times: points.times[rows].iter().copied().map(Time).collect(),
        fields,
    }
}
