//! What a script may ask for. The limits of its size and nesting are those of `flux_syntax`.

/// The limits of a script.
///
/// Steps and bytes are counted for each evaluation: once for the script itself, and anew for each row for which a table
/// function calls a function of the script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// A step is roughly one expression. Compiling a regular expression takes hundreds.
    pub max_steps: usize,
    /// The sum of all strings, arrays and records that an evaluation builds.
    pub max_value_bytes: usize,
    pub max_string_bytes: usize,
    /// Calls within calls.
    pub max_call_depth: usize,
    /// Table functions behind each other, or arrays, records and functions inside each other.
    pub max_value_depth: usize,
    /// The windows or interpolated rows that one call creates, over all its tables. 0 means no limit.
    pub max_windows: usize,
    /// Otherwise, windows that have points and do not overlap are free, since they cannot outnumber the points.
    pub counts_all_windows: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_steps: 2_000_000,
            max_value_bytes: 64 << 20,
            max_string_bytes: 8 << 20,
            max_call_depth: 100,
            max_value_depth: 500,
            max_windows: 10_000_000,
            counts_all_windows: false,
        }
    }
}
