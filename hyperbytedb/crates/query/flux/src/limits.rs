//! The limits on evaluating a script. Its size and nesting are limited by `flux_syntax`, and the time and memory of its
//! tables by the node's [`Budget`](crate::Budget).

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
    /// The length of one string, or of one value of type bytes.
    pub max_string_bytes: usize,
    /// The depth of calls within calls.
    pub max_call_depth: usize,
    /// The length of a chain of table functions, or the depth of nested arrays, records and functions.
    pub max_value_depth: usize,
    /// The windows or interpolated rows that one call creates, over all its tables. 0 means no limit.
    pub max_windows: usize,
    /// Whether every window counts against `max_windows`. If not, windows that have points and do not overlap are
    /// exempt, since they cannot outnumber the points.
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
