//! Metrics for Prometheus. Each name is defined next to the code that updates it. [`table`] lists all of them and is
//! also the source of `docs/reference/metrics.md`.
//!
//! Labels have low cardinality, and their values never come from clients. A scrape must work on an overloaded node, so
//! it needs neither a query permit nor an extra thread. It waits at most a few milliseconds for locks held by writes
//! and queries.

mod iceberg;
mod scrape;
pub mod table;

use std::sync::OnceLock;
use std::time::Duration;

use daemon::worker::Worker;
use metrics::{Counter, Histogram, Unit, counter, gauge, histogram};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

use self::table::{Metric, MetricKind, all_metrics};

pub use iceberg::IcebergMetrics;
pub use scrape::{MetricSources, QueryLoad, ScrapeHandler};

/// The duration of a write in seconds, from receiving its complete body to sending its response.
const WRITE_SECONDS: &str = "hyperbytedb_write_duration_seconds";
/// The size of a write's body in bytes, after decompression.
const WRITE_BYTES: &str = "hyperbytedb_write_payload_bytes";
/// The writes of clients that got a response. Unlike the counters of requests, it leaves out those of peers.
pub const CLIENT_WRITES: &str = "hyperbytedb_http_writes_total";
/// The writes of clients that got an error status.
const WRITE_REFUSALS: &str = "hyperbytedb_http_writes_failed_total";

/// Installs the recorder of the process and describes every metric. Metrics without labels start at zero. Later calls
/// return the same recorder.
///
/// # Errors
/// When the process already has another recorder.
pub fn install() -> Result<PrometheusHandle, String> {
    static INSTALLED: OnceLock<Result<PrometheusHandle, String>> = OnceLock::new();
    INSTALLED.get_or_init(install_recorder).clone()
}

fn install_recorder() -> Result<PrometheusHandle, String> {
    let mut builder = PrometheusBuilder::new();
    for metric in all_metrics() {
        if let MetricKind::Histogram(buckets) = metric.kind {
            let name = Matcher::Full(metric.name.to_string());
            builder = builder
                .set_buckets_for_metric(name, buckets)
                .map_err(|error| format!("{}: {error}", metric.name))?;
        }
    }
    let recorder = builder.build_recorder();
    let handle = recorder.handle();
    metrics::set_global_recorder(recorder).map_err(|error| error.to_string())?;
    all_metrics().for_each(register);
    for kind in storage::metrics::COMPACTION_KINDS {
        counter!(storage::metrics::COMPACTION_RUNS, "kind" => kind).increment(0);
    }
    // Prometheus does not see the step with which a series appears.
    for refusal in WriteRefusal::ALL {
        refusal.counter().increment(0);
    }
    Ok(handle)
}

fn register(metric: &Metric) {
    match metric.kind {
        MetricKind::Counter => {
            metrics::describe_counter!(metric.name, Unit::Count, metric.help);
            if metric.labels.is_empty() {
                counter!(metric.name).increment(0);
            }
        }
        MetricKind::Gauge => {
            metrics::describe_gauge!(metric.name, Unit::Count, metric.help);
            if metric.labels.is_empty() {
                gauge!(metric.name).set(0.0);
            }
        }
        MetricKind::Histogram(_) => {
            metrics::describe_histogram!(metric.name, Unit::Count, metric.help);
            if metric.labels.is_empty() {
                // Registering a histogram is enough for it to appear.
                let _registered = histogram!(metric.name);
            }
        }
    }
}

/// Regularly moves observations into their buckets, which bounds the memory of histograms that nobody scrapes.
pub struct MetricsUpkeep(pub PrometheusHandle);

impl Worker for MetricsUpkeep {
    const NAME: &'static str = "metrics";

    async fn run_once(&mut self) {
        self.0.run_upkeep();
    }

    async fn wait_until_due(&mut self) {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// The metrics of writes, cached because a lookup by name costs more than the increment.
pub struct WriteMetrics {
    bytes: Histogram,
    seconds: Histogram,
}

impl WriteMetrics {
    /// Looks up the metrics. If no recorder is installed yet, they count nothing.
    #[must_use]
    pub fn register() -> Self {
        Self {
            bytes: histogram!(WRITE_BYTES),
            seconds: histogram!(WRITE_SECONDS),
        }
    }

    /// Records the end of a write, successful or not.
    pub fn record(&self, body_bytes: usize, duration: Duration) {
        self.bytes.record(body_bytes as f64);
        self.seconds.record(duration);
    }
}

/// Why a client's write got an error status.
#[derive(Debug, Clone, Copy)]
pub enum WriteRefusal {
    /// A 4xx, after which an agent drops its batch.
    ClientError,
    /// A 5xx, after which an agent tries again.
    ServerError,
    /// The 400 that remote write 2.0 requires for values that are never stored.
    UnsupportedValues,
}

impl WriteRefusal {
    const ALL: [Self; 3] = [
        Self::ClientError,
        Self::ServerError,
        Self::UnsupportedValues,
    ];

    /// Counts one write.
    pub fn count(self) {
        self.counter().increment(1);
    }

    fn counter(self) -> Counter {
        let cause = match self {
            Self::ClientError => "client",
            Self::ServerError => "server",
            Self::UnsupportedValues => "unsupported_values",
        };
        counter!(WRITE_REFUSALS, "cause" => cause)
    }
}
