//! The counters of deliveries.

use observability::Counter;

/// Deliveries to subscribers.
#[derive(Debug, Default)]
pub struct SubscriptionStatistics {
    pub points_written: Counter,
    pub points_lost: Counter,
    /// Failed requests.
    pub failures: Counter,
}

impl SubscriptionStatistics {
    /// Counts points that will not be delivered.
    pub fn record_lost(&self, points: u64) {
        self.points_lost.add(points);
    }
}
