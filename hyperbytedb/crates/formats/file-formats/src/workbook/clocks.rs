//! Reads the cells that show only a time of day, although their number is a day or more.
//!
//! A column that is filled with `=B2+1/24` runs past midnight again and again, and means what its cells show. A column that
//! only reaches a whole day means 24:00, with which the last period of a date ends.

use std::collections::BTreeSet;

use calamine::{DataRef, Style};

use super::cell::{CellCount, DAY_MS, EPOCH_FROM_1900, EPOCH_FROM_1904, format_duration, quote};
use super::limits::MAX_COLUMNS;
use super::{Workbook, WorkbookError};

/// The built-in formats of East Asia for a time of day, whose codes a workbook does not state.
const EAST_ASIAN_CLOCK_FORMATS: [u32; 2] = [32, 33];

pub(super) struct Clocks {
    /// For each style, whether it shows only a time of day.
    styles: Vec<bool>,
    /// The serial number of 1970-01-01, from which on a number is a whole date.
    epoch: i64,
    /// The columns that have more than a whole day in such a style.
    running_columns: BTreeSet<u32>,
    overruns: CellCount,
    ends_of_days: CellCount,
}

impl Clocks {
    /// Reads through the sheet, unless the workbook has no such style.
    pub(super) fn find(workbook: &mut Workbook, sheet: &str) -> Result<Self, WorkbookError> {
        let epoch = if workbook.has_1904_epoch() {
            EPOCH_FROM_1904
        } else {
            EPOCH_FROM_1900
        };
        let mut cells = workbook.worksheet_cells_reader(sheet)?;
        let mut clocks = Self {
            styles: cells.styles().iter().map(shows_only_clock).collect(),
            epoch,
            running_columns: BTreeSet::new(),
            overruns: CellCount::default(),
            ends_of_days: CellCount::default(),
        };
        if !clocks.styles.contains(&true) {
            return Ok(clocks);
        }

        while let Some((cell, style)) = cells.next_cell_with_style_id()? {
            let (_, column) = cell.get_position();
            let length_ms = clocks.long_clock_ms(cell.get_value(), style);
            if column < MAX_COLUMNS && length_ms > Some(DAY_MS) {
                clocks.running_columns.insert(column);
            }
        }
        Ok(clocks)
    }

    /// Returns `None` for any other cell.
    pub(super) fn format(
        &mut self,
        (row, column): (u32, u32),
        value: &DataRef<'_>,
        style: usize,
    ) -> Option<String> {
        let mut length_ms = self.long_clock_ms(value, style)?;
        if self.running_columns.contains(&column) {
            self.overruns.add((row, column));
            length_ms %= DAY_MS;
        } else {
            self.ends_of_days.add((row, column));
        }
        Some(quote(&format_duration(length_ms)))
    }

    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let overruns = self.overruns.describe().map(|cells| {
            format!(
                "a time of day of 24 hours or more counts as the time that its cell shows ({cells}); if a duration is \
                 meant, give the cells the format [h]:mm, and if 00:00 means the end of its date, enter '24:00 there, with \
                 the apostrophe"
            )
        });
        let ends_of_days = self.ends_of_days.describe().map(|cells| {
            format!(
                "a time of day of exactly 24 hours counts as 24:00, although its cell shows 00:00 ({cells}); if the start \
                 of its date is meant, enter 0:00 there"
            )
        });
        overruns.into_iter().chain(ends_of_days)
    }

    /// A duration is no such cell, because it shows all its hours.
    fn long_clock_ms(&self, value: &DataRef<'_>, style: usize) -> Option<i64> {
        let DataRef::DateTime(time) = value else {
            return None;
        };

        let serial_ms = (time.as_f64() * DAY_MS as f64).round() as i64;
        let is_long_clock = self.styles.get(style) == Some(&true)
            && !time.is_duration()
            && (DAY_MS..self.epoch * DAY_MS).contains(&serial_ms);
        is_long_clock.then_some(serial_ms)
    }
}

/// Returns true if a style shows a time of day, but no date.
fn shows_only_clock(style: &Style) -> bool {
    let Some(format) = &style.number_format else {
        return false;
    };
    if format
        .format_id
        .is_some_and(|id| EAST_ASIAN_CLOCK_FORMATS.contains(&id))
    {
        return true;
    }

    let mut has_clock = false;
    let mut symbols = format.format_code.chars();
    while let Some(symbol) = symbols.next() {
        match symbol.to_ascii_lowercase() {
            '"' => _ = symbols.find(|symbol| *symbol == '"'),
            '[' => _ = symbols.find(|symbol| *symbol == ']'),
            '\\' | '_' | '*' => _ = symbols.next(),
            ';' => break,
            'h' | 's' => has_clock = true,
            'd' | 'y' | 'e' | 'g' | 'b' => return false,
            _ => {}
        }
    }
    has_clock
}
