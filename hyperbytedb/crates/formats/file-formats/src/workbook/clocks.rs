//! Reads the cells that show only a time of day, although their number is a day or more.
//!
//! A column that is filled with `=B2+1/24` runs past midnight again and again, and means what its cells show. Some
//! libraries put a time of day on 1970-01-01. [A whole day](super::midnights) may also mean 24:00.

use std::collections::{BTreeSet, HashMap};

use calamine::{DataRef, Style};

use super::cell::{CellCount, DAY_MS, format_duration, quote, serial_ms};
use super::doubts::{Cause, CellsByColumn, SheetDoubt};
use super::limits::MAX_COLUMNS;
use super::midnights::Midnights;
use super::{Workbook, WorkbookError};

/// The built-in formats of East Asia for a time of day, whose codes a workbook does not state.
const EAST_ASIAN_CLOCK_FORMATS: [u32; 2] = [32, 33];

pub(super) struct Clocks {
    /// For each style, whether it shows only a time of day.
    styles: Vec<bool>,
    /// The serial number of 1970-01-01, after which a number is a whole date.
    epoch: i64,
    /// The columns that have more than a whole day in such a style.
    running_columns: BTreeSet<u32>,
    settled_midnights: HashMap<(u32, u32), i64>,
    unsettled_midnights: CellsByColumn,
    overruns: CellCount,
}

impl Clocks {
    /// Reads through the sheet, unless the workbook has no such style.
    pub(super) fn find(
        workbook: &mut Workbook,
        sheet: &str,
        epoch: i64,
    ) -> Result<Self, WorkbookError> {
        let mut cells = workbook.worksheet_cells_reader(sheet)?;
        let mut clocks = Self {
            styles: cells.styles().iter().map(shows_only_clock).collect(),
            epoch,
            running_columns: BTreeSet::new(),
            settled_midnights: HashMap::new(),
            unsettled_midnights: CellsByColumn::default(),
            overruns: CellCount::default(),
        };
        if !clocks.styles.contains(&true) {
            return Ok(clocks);
        }

        let mut midnights = Midnights::default();
        let mut current_row = None;
        let mut date_ms = None;
        // The times of day in the current row that wait for its date.
        let mut pending = Vec::new();
        while let Some((cell, style)) = cells.next_cell_with_style_id()? {
            let (row, column) = cell.get_position();
            if current_row.replace(row) != Some(row) {
                date_ms = None;
                pending.clear();
            }

            match (clocks.clock_ms(cell.get_value(), style), cell.get_value()) {
                (Some(clock_ms), _)
                    if column < MAX_COLUMNS && pending.len() < MAX_COLUMNS as usize =>
                {
                    clocks
                        .running_columns
                        .extend((clock_ms > DAY_MS).then_some(column));
                    pending.push((column, clock_ms));
                }
                (None, DataRef::DateTime(time)) if date_ms.is_none() && !time.is_duration() => {
                    date_ms = serial_ms(time).filter(|serial_ms| serial_ms % DAY_MS == 0);
                }
                _ => {}
            }
            if let Some(date_ms) = date_ms {
                for (column, clock_ms) in pending.drain(..) {
                    midnights.observe((row, column), date_ms, clock_ms);
                }
            }
        }

        clocks.settled_midnights = midnights.settle();
        Ok(clocks)
    }

    /// Returns `None` for any other cell.
    pub(super) fn format(
        &mut self,
        position: (u32, u32),
        value: &DataRef<'_>,
        style: usize,
    ) -> Option<String> {
        let mut clock_ms = self.clock_ms(value, style)?;
        if let Some(settled_ms) = self.settled_midnights.get(&position) {
            clock_ms = *settled_ms;
        } else if clock_ms >= DAY_MS {
            if clock_ms % DAY_MS == 0 {
                self.unsettled_midnights.add(position);
            }
            if self.running_columns.contains(&position.1) {
                self.overruns.add(position);
                clock_ms %= DAY_MS;
            }
        }
        Some(quote(&format_duration(clock_ms)))
    }

    pub(super) fn note(&self) -> Option<String> {
        self.overruns.describe().map(|cells| {
            format!(
                "a time of day of 24 hours or more counts as the time that its cell shows ({cells}); if a duration is \
                 meant, give the cells the format [h]:mm"
            )
        })
    }

    pub(super) fn doubts(&self) -> impl Iterator<Item = SheetDoubt> {
        self.unsettled_midnights.doubts(Cause::Midnight)
    }

    /// A duration is no such cell, because it shows all its hours.
    fn clock_ms(&self, value: &DataRef<'_>, style: usize) -> Option<i64> {
        let DataRef::DateTime(time) = value else {
            return None;
        };
        if self.styles.get(style) != Some(&true) || time.is_duration() {
            return None;
        }

        let serial_ms = serial_ms(time)?;
        let since_1970_ms = serial_ms - self.epoch * DAY_MS;
        match since_1970_ms {
            0..DAY_MS => Some(since_1970_ms),
            _ => (serial_ms >= 0 && since_1970_ms < 0).then_some(serial_ms),
        }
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
