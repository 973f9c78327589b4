//! Counts and logs the input of TCP connections that never reaches the parser.

use std::net::IpAddr;
use std::sync::Arc;

use daemon::throttle::CauseThrottle;
use parking_lot::Mutex;
use services::clients::{LineFault, Problem};
use services::monitor::ListenerStatistics;

use crate::senders::Senders;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StreamLoss {
    LineTooLong,
    LineCutOff,
    HttpRequest,
}

/// Shared by all connections of a listener, so that a sender that reconnects cannot fill the log.
pub struct LossLog {
    listener: Arc<ListenerStatistics>,
    senders: Arc<Senders>,
    max_line_bytes: usize,
    throttle: Mutex<CauseThrottle<StreamLoss>>,
}

impl LossLog {
    pub fn new(
        listener: Arc<ListenerStatistics>,
        senders: Arc<Senders>,
        max_line_bytes: usize,
    ) -> Self {
        Self {
            listener,
            senders,
            max_line_bytes,
            throttle: Mutex::default(),
        }
    }

    pub fn record(&self, sender: IpAddr, loss: StreamLoss, count: usize) {
        if count == 0 {
            return;
        }

        self.listener.losses.add(count as u64);
        let problem = match loss {
            StreamLoss::LineTooLong => Problem::Malformed(LineFault::TooLong),
            StreamLoss::LineCutOff => Problem::Malformed(LineFault::Form),
            StreamLoss::HttpRequest => Problem::WrongPort,
        };
        self.senders.record_refusal(sender, problem, count);

        if !self.throttle.lock().is_due(loss) {
            return;
        }

        let reason: &str = match loss {
            StreamLoss::LineTooLong => &format!(
                "a line is too long: the limit is {} bytes (graphite.max_line_bytes)",
                self.max_line_bytes
            ),
            StreamLoss::LineCutOff => "a connection was closed in the middle of a line",
            StreamLoss::HttpRequest => "the sender speaks HTTP; point it to the node's HTTP port",
        };
        tracing::warn!(listener = %self.listener, reason, "input skipped; SHOW STATS counts it");
    }
}
