//! Notices that the real names of the columns may be in a row that is skipped.
//!
//! The header is the row that names the time column. Some programs put the other names into another row: pandas writes
//! `Price,Close,Volume` above `Date,,`, and a logger may write its channels above `Time,°C,°C`. The stored names stay as
//! they are, since recurring imports rely on them, so the user only gets the options that take the other row.

use std::collections::HashMap;

use super::error::{excerpt, shell_quote_list};
use super::header::{CsvLayout, MAX_UNIT_ROWS, resembles_time, time_column};
use super::record::Record;
use super::table::{find_column, unique_names};
use super::{CsvDialect, CsvOptions};

/// Quotes the first skipped row that names the columns whose names are empty or repeated, with the options that use it.
pub(super) fn note(head: &[u8], layout: CsvLayout, options: &CsvOptions) -> Option<String> {
    if layout.dialect != CsvDialect::Plain || !options.columns.is_empty() {
        return None;
    }

    let (rows, header_index) = layout.rows_around_header(head, options)?;
    let header = &rows[header_index];
    let time_index = time_column(header, options)?;
    let unit_rows = rows[header_index + 1..]
        .iter()
        .take(MAX_UNIT_ROWS + 1)
        .position(|row| resembles_time(row.cell(time_index)))?;
    let (above_data, data) = rows.split_at(header_index + 1 + unit_rows);

    let unnamed = poorly_named_columns(header, time_index, data);
    if unnamed.is_empty() {
        return None;
    }

    // A spreadsheet pads a title with empty cells, so the number of cells alone says little.
    let names_row = above_data.iter().find(|row| {
        row.line != header.line
            && row.len() == header.len()
            && row.width() > 1
            && unnamed.iter().all(|index| has_text(row, *index))
    })?;

    let names = advised_names(header, names_row, time_index, options);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let cells: Vec<&str> = names_row.cells().collect();
    Some(format!(
        "line {} is skipped, but may have the names of the columns: {:?}; to take them, use --columns {} --skip-rows {}",
        names_row.line,
        excerpt(&cells.join(",")),
        shell_quote_list(&names),
        data[0].line - 1
    ))
}

/// The columns that have values, but an empty or a repeated name.
fn poorly_named_columns(header: &Record, time_index: usize, data: &[Record]) -> Vec<usize> {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for name in header.cells() {
        *counts.entry(name.trim()).or_default() += 1;
    }

    (0..header.len())
        .filter(|index| *index != time_index)
        .filter(|index| !has_text(header, *index) || counts[header.cell(*index).trim()] > 1)
        .filter(|index| data.iter().any(|row| has_text(row, *index)))
        .collect()
}

/// The names in `names_row`. The time, and any other column that an option names, keeps its present name, so that the
/// other options go on working.
fn advised_names(
    header: &Record,
    names_row: &Record,
    time_index: usize,
    options: &CsvOptions,
) -> Vec<String> {
    let present_names = unique_names(header.cells());
    let named_in_options = options
        .assigned_roles()
        .map(|(_, name, _)| name)
        .chain(options.time.iter().map(String::as_str))
        .chain(options.types.iter().map(|(name, _)| name.as_str()));
    let kept: Vec<usize> = named_in_options
        .filter_map(|name| find_column(&present_names, name))
        .chain([time_index])
        .collect();

    let names = present_names.iter().enumerate().map(|(index, present)| {
        // The command line would take a list that begins with a dash for an option.
        let is_option = index == 0 && names_row.cell(0).trim().starts_with('-');
        if is_option || kept.contains(&index) || !has_text(names_row, index) {
            present.as_str()
        } else {
            names_row.cell(index)
        }
    });
    unique_names(names)
}

fn has_text(row: &Record, index: usize) -> bool {
    !row.cell(index).trim().is_empty()
}
