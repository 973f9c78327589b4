//! Finds the size of request that a destination accepts.

/// A request above this size may not fit into the sockets' buffers. A destination that refuses it without reading it
/// then resets the connection, and its 413 can get lost.
const BUFFERED_BYTES: usize = 64 << 10;
/// After a request that the limit has cut short succeeds, the limit grows by this fraction of itself.
const GROWTH_DIVISOR: usize = 8;

/// The most bytes for the next request. At first, there is no limit.
#[derive(Debug, Clone, Copy)]
pub struct RequestSizeLimit(usize);

impl Default for RequestSizeLimit {
    fn default() -> Self {
        Self(usize::MAX)
    }
}

impl RequestSizeLimit {
    #[must_use]
    pub fn bytes(self) -> usize {
        self.0
    }

    /// Records a 413.
    pub fn record_too_large(&mut self, request_bytes: usize) {
        self.0 = self.0.min(request_bytes / 2);
    }

    /// Records a request that got no response.
    pub fn record_unanswered(&mut self, request_bytes: usize) {
        if request_bytes > BUFFERED_BYTES {
            self.record_too_large(request_bytes);
        }
    }

    /// Records the success of a request that the limit has cut short.
    pub fn grow(&mut self) {
        self.0 = self.0.saturating_add(self.0 / GROWTH_DIVISOR + 1);
    }
}
