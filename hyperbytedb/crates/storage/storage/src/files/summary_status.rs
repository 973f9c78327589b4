//! What is known about the summary of a data file.

use std::time::Instant;

/// The state of a data file's summary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SummaryStatus {
    /// Not checked yet.
    Unknown,
    Missing,
    /// It is missing or unreadable, and is written without the usual delay.
    Wanted,
    /// The last attempt to write it failed.
    Failed {
        at: Instant,
    },
    /// The file is too small or too sparse, or summaries are turned off.
    NotWorthwhile,
    Ready {
        block_ns: i64,
        bytes: u64,
    },
}

impl SummaryStatus {
    /// Returns true if a summary may still have to be written.
    #[must_use]
    pub fn is_pending(self) -> bool {
        !matches!(self, Self::NotWorthwhile | Self::Ready { .. })
    }
}
