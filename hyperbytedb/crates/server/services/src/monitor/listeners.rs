//! The counters of the UDP, Graphite and collectd listeners.

use std::fmt;
use std::net::SocketAddr;

use super::Counter;
use super::statistics::StatisticsGroup;

/// What a listener receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ListenerProtocol {
    #[default]
    LineProtocol,
    Graphite,
    Collectd,
}

impl ListenerProtocol {
    /// The name of the listener's configuration section and of its statistics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::LineProtocol => "udp",
            Self::Graphite => "graphite",
            Self::Collectd => "collectd",
        }
    }
}

/// The counters of one listener. Each received point is eventually counted as written or as dropped.
#[derive(Debug, Default)]
pub struct ListenerStatistics {
    pub(super) protocol: ListenerProtocol,
    /// `tcp` or `udp`.
    transport: &'static str,
    address: String,
    pub bytes_received: Counter,
    /// Lines, value lists or datagrams that were rejected before they became points.
    pub parse_failed: Counter,
    pub read_failed: Counter,
    pub points_received: Counter,
    pub points_written: Counter,
    pub points_dropped: Counter,
    /// Lines with a string in which bytes that are not UTF-8 were replaced.
    pub lines_repaired: Counter,
    /// The dropped points that could never be stored, such as those whose value is NaN.
    pub points_invalid: Counter,
    /// All that was rejected or dropped, except for values that are never stored, which healthy senders produce too.
    pub losses: Counter,
    pub batches_written: Counter,
    pub batches_failed: Counter,
    pub batches_waiting: Counter,
    pub connections_open: Counter,
    pub connections_accepted: Counter,
    /// Connections that were closed to make room for new ones.
    pub connections_evicted: Counter,
}

impl ListenerStatistics {
    pub(super) fn new(
        protocol: ListenerProtocol,
        transport: &'static str,
        address: SocketAddr,
    ) -> Self {
        Self {
            protocol,
            transport,
            address: address.to_string(),
            ..Self::default()
        }
    }

    /// Counts points that could have been stored, but were not.
    pub fn lose_points(&self, points: u64) {
        self.points_dropped.add(points);
        self.losses.add(points);
    }

    /// The number of points that were received, and are neither written nor dropped yet.
    #[must_use]
    pub fn pending_points(&self) -> u64 {
        let finished = self.points_written.get() + self.points_dropped.get();
        self.points_received.get().saturating_sub(finished)
    }

    pub(super) fn url(&self) -> String {
        format!("{}://{}", self.transport, self.address)
    }

    /// The counters under InfluxDB's names.
    pub(super) fn group(&self) -> StatisticsGroup {
        let mut values = vec![
            ("batchesTx", self.batches_written.get()),
            ("batchesTxFail", self.batches_failed.get()),
            ("bytesRx", self.bytes_received.get()),
            ("pointsDropped", self.points_dropped.get()),
            ("pointsParseFail", self.parse_failed.get()),
            ("pointsRx", self.points_received.get()),
            ("pointsTx", self.points_written.get()),
            ("readFail", self.read_failed.get()),
        ];
        let mut tags = vec![("bind", self.address.clone())];
        match self.protocol {
            ListenerProtocol::LineProtocol => {}
            ListenerProtocol::Graphite => {
                tags.insert(0, ("proto", self.transport.to_string()));
                values.extend([
                    ("connsActive", self.connections_open.get()),
                    ("connsEvicted", self.connections_evicted.get()),
                    ("connsHandled", self.connections_accepted.get()),
                    ("pointsNaNFail", self.points_invalid.get()),
                ]);
            }
            ListenerProtocol::Collectd => {
                values.push(("droppedPointsInvalid", self.points_invalid.get()));
            }
        }
        values.sort_unstable();
        StatisticsGroup {
            name: self.protocol.name(),
            tags,
            values,
        }
    }
}

/// Names the listener in the log.
impl fmt::Display for ListenerStatistics {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}({})", self.protocol.name(), self.url())
    }
}
