//! The counters of one peer's pipeline, for status pages and metrics.

use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::Mutex;

/// The identity that a peer reports in its responses, and counters of the data sent to it.
#[derive(Debug, Default)]
pub struct PipelineState {
    pub node_id: AtomicU64,
    pub db_id: AtomicU64,
    pub requests: AtomicU64,
    pub entries: AtomicU64,
    pub bytes: AtomicU64,
    pub failures: AtomicU64,
    pub rejections: AtomicU64,
    /// The error of the last request; `None` after a success.
    pub error: Mutex<Option<String>>,
    /// Whether that error is the peer's answer that it cannot store writes now, so that the link is not at fault.
    pub is_refused: AtomicBool,
}
