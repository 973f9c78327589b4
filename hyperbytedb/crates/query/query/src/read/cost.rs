//! Relative costs that the reader uses to choose a strategy. One cost unit is the time to add one row to a result.

/// The number of values that can be aggregated per cost unit.
pub const VALUES_PER_COST_UNIT: u64 = 32;

/// The cost of a result's rows, each with a time and `values` further columns. It grows as the response does, so that an
/// inline attempt is refused before it computes a result that it has no room for.
#[must_use]
pub fn result_cost(rows: u64, values: usize) -> u64 {
    rows.saturating_mul(1 + values as u64) / 2
}

/// The cost of opening a file that was not opened recently.
pub const FILE_OPEN_COST: u64 = 100;

/// The cost of reading one isolated row, relative to a row in a bulk read. Its whole page must be decoded.
pub const SINGLE_ROW_COST: u64 = 256;

/// The approximate number of a file's rows in one scan unit.
pub const UNIT_ROWS: u64 = 65_536;

/// Rows per scan unit for a number of fields. Smaller units keep the values in the processor's cache until they are
/// aggregated. This saved 13 % of the time with five fields, and 20 % with ten.
#[must_use]
pub fn rows_per_unit(fields: usize) -> u64 {
    (2 * UNIT_ROWS / (fields as u64 + 1)).min(UNIT_ROWS)
}

/// Rows per scan unit for counts. Most counts need no reading, because the number of rows is known.
pub const COUNT_UNIT_ROWS: u64 = 1_048_576;

/// The number of values that justifies starting a second thread.
pub const MIN_PARALLEL_VALUES: u64 = 150_000;

/// The approximate number of rows that are sorted and returned at once. Larger scans are split into several ranges.
pub const RANGE_ROWS: u64 = 1_000_000;
