//! Tells operators how much memory the series take, and which measurements take the most.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::catalog::record::TableName;
use crate::engine::Engine;

/// The longest wait for the locks of all tables together, since `/health` must answer soon.
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);

/// The memory of the series of all databases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SeriesMemory {
    /// An estimate.
    pub bytes: usize,
    /// See [`EngineConfig::series_bytes_max`](crate::EngineConfig::series_bytes_max).
    pub bytes_max: usize,
}

impl Engine {
    /// Takes no lock.
    #[must_use]
    pub fn series_memory(&self) -> SeriesMemory {
        SeriesMemory {
            bytes: self.state.series_bytes.get(),
            bytes_max: self.state.config.series_bytes_max,
        }
    }

    /// The tables whose series take the most memory, largest first, with those bytes. A table that stays locked is left out.
    #[must_use]
    pub fn largest_series_indexes(&self, count: usize) -> Vec<(Arc<TableName>, usize)> {
        let deadline = Instant::now() + LOCK_TIMEOUT;
        let mut sizes: Vec<_> = self
            .state
            .tables()
            .iter()
            .filter_map(|table| {
                let bytes = table.try_read_until(deadline)?.series.bytes();
                (bytes > 0).then(|| (table.name(), bytes))
            })
            .collect();

        sizes.sort_by_key(|(_, bytes)| Reverse(*bytes));
        sizes.truncate(count);
        sizes
    }
}
