//! The windows of one table, handed out in batches, and the limit on their number.
//!
//! A few characters of a script, such as `every: 1ns`, can ask for more windows than fit into memory. [`WindowCounter`]
//! therefore checks their number before and while they are listed.

use super::Window;
use crate::error::{Error, Result};
use crate::memory::{Reservation, check_memory};
use crate::stream::RunContext;
use crate::table::check_rows;
use crate::vector::Row;

/// The most rows that a batch lists, unless one window alone has more.
const BATCH_ROWS: usize = 1 << 14;

/// How windows are made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WindowRules {
    /// Whether windows without rows are listed too.
    pub keeps_empty: bool,
    /// Whether the windows must match the tables of `window()`: sorted, merged if they are equal once cut to the range,
    /// and including rows outside the range.
    pub as_tables: bool,
}

/// The windows of a table.
pub(crate) struct WindowAssignment {
    /// The rows that [`Window::rows`] refers to, unless those are the table's own.
    by_time: Option<Vec<Row>>,
    windows: Vec<Window>,
    /// Whether some windows have the same bounds, and must be merged.
    merges_equal: bool,
    /// The number of windows that were returned.
    returned: usize,
    _memory: Reservation,
}

/// Some consecutive windows.
pub(crate) struct WindowBatch {
    /// The rows that [`Window::rows`] refers to, unless those are the table's own.
    pub order: Option<Vec<Row>>,
    pub windows: Vec<Window>,
}

impl WindowAssignment {
    pub(super) fn new(
        by_time: Option<Vec<Row>>,
        windows: Vec<Window>,
        as_tables: bool,
    ) -> Result<Self> {
        let bytes =
            size_of_val(&windows[..]) + by_time.as_ref().map_or(0, |rows| size_of_val(&rows[..]));
        let merges_equal = as_tables
            && windows
                .windows(2)
                .any(|pair| pair[0].has_same_bounds(&pair[1]));
        Ok(Self {
            by_time,
            windows,
            merges_equal,
            returned: 0,
            _memory: Reservation::with_bytes(bytes)?,
        })
    }

    /// The next windows; `None` after the last. Windows may overlap, so listing the rows of all at once could take many
    /// times the memory of the table.
    pub fn next_batch(&mut self) -> Result<Option<WindowBatch>> {
        let rest = &self.windows[self.returned..];
        if rest.is_empty() {
            return Ok(None);
        }
        if self.by_time.is_none() && !self.merges_equal {
            return Ok(Some(WindowBatch {
                order: None,
                windows: std::mem::take(&mut self.windows),
            }));
        }
        let mut order = Vec::new();
        let mut windows = Vec::new();
        for same in rest.chunk_by(|one, next| self.merges_equal && one.has_same_bounds(next)) {
            let first = order.len();
            let added = same.iter().map(|window| window.rows.len()).sum::<usize>();
            if first > 0 && first + added > BATCH_ROWS {
                break;
            }
            check_rows(added)?;
            check_memory(added * size_of::<Row>())?;
            let positions = same.iter().flat_map(|window| window.rows.clone());
            order.extend(positions.map(|position| {
                self.by_time
                    .as_ref()
                    .map_or(position as Row, |rows| rows[position])
            }));
            // Within a window, rows keep the order that they had.
            order[first..].sort_unstable();
            windows.push(Window {
                rows: first..order.len(),
                ..same[0]
            });
            self.returned += same.len();
        }
        Ok(Some(WindowBatch {
            order: Some(order),
            windows,
        }))
    }
}

impl Window {
    fn has_same_bounds(&self, other: &Self) -> bool {
        (self.start, self.stop) == (other.start, other.stop)
    }
}

/// Counts the windows of one call against the limit.
pub(crate) struct WindowCounter<'a> {
    pub(super) run: RunContext<'a>,
    count: usize,
}

impl<'a> WindowCounter<'a> {
    pub fn new(run: RunContext<'a>) -> Self {
        Self { run, count: 0 }
    }

    /// Fails unless `count` more windows are allowed, and there is memory for them. It does not count them.
    pub fn check_additional(&self, count: i128) -> Result<()> {
        self.check_additional_except(count, 0)
    }

    /// Like [`WindowCounter::check_additional`], but `exempt` of them do not count against the limit.
    pub(super) fn check_additional_except(&self, count: i128, exempt: usize) -> Result<()> {
        let count = usize::try_from(count.max(0)).unwrap_or(usize::MAX);
        let limit = self.run.settings.limits.max_windows;
        if limit > 0 && self.count.saturating_add(count.saturating_sub(exempt)) > limit {
            return Err(Error::limit(format!(
                "there would be more than {limit} windows; use a larger `every` or a shorter range"
            )));
        }
        check_rows(count)?;
        check_memory(count * size_of::<Window>())
    }

    pub fn add(&mut self, count: usize) {
        self.count += count;
    }
}
