//! Metrics for Prometheus. Each name is defined next to the code that updates it. [`table`] lists all of them and is
//! also the source of `docs/metrics.md`.
//!
//! Labels have few values, and none that a client chooses. A scrape must work on an overloaded node, so it takes no
//! query permit and no thread, and waits only milliseconds for the locks that writes and queries hold.

mod scrape;
pub mod table;

use std::time::Duration;

use daemon::worker::Worker;
use metrics::{Histogram, Unit, counter, gauge, histogram};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

use self::table::{Kind, Metric, TABLE};

pub use scrape::{QueryLoad, Scrape, Sources};

/// The duration of a write in seconds, from its complete body to its response.
const WRITE_SECONDS: &str = "hyperbytedb_write_duration_seconds";
/// The size of a write's body in bytes, after decompression.
const WRITE_BYTES: &str = "hyperbytedb_write_payload_bytes";

/// Installs the recorder of the process and describes every metric. Metrics without labels start at zero.
///
/// # Errors
/// When the process already has a recorder.
pub fn install() -> Result<PrometheusHandle, String> {
    let mut builder = PrometheusBuilder::new();
    for metric in TABLE {
        if let Kind::Histogram(buckets) = metric.kind {
            let name = Matcher::Full(metric.name.to_string());
            builder = builder
                .set_buckets_for_metric(name, buckets)
                .map_err(|error| format!("{}: {error}", metric.name))?;
        }
    }
    let recorder = builder.build_recorder();
    let handle = recorder.handle();
    metrics::set_global_recorder(recorder).map_err(|error| error.to_string())?;
    TABLE.iter().for_each(register);
    for kind in storage::metrics::COMPACTION_KINDS {
        counter!(storage::metrics::COMPACTION_RUNS, "kind" => kind).increment(0);
    }
    Ok(handle)
}

fn register(metric: &Metric) {
    match metric.kind {
        Kind::Counter => {
            metrics::describe_counter!(metric.name, Unit::Count, metric.help);
            if metric.labels.is_empty() {
                counter!(metric.name).increment(0);
            }
        }
        Kind::Gauge => {
            metrics::describe_gauge!(metric.name, Unit::Count, metric.help);
            if metric.labels.is_empty() {
                gauge!(metric.name).set(0.0);
            }
        }
        Kind::Histogram(_) => {
            metrics::describe_histogram!(metric.name, Unit::Count, metric.help);
            if metric.labels.is_empty() {
                // Registering a histogram is enough for it to appear.
                let _known = histogram!(metric.name);
            }
        }
    }
}

/// Regularly moves observations into their buckets, which bounds the memory of histograms that nobody scrapes.
pub struct Upkeep(pub PrometheusHandle);

impl Worker for Upkeep {
    const NAME: &'static str = "metrics";

    async fn work(&mut self) {
        self.0.run_upkeep();
    }

    async fn rest(&mut self) {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// The metrics of writes, cached because a lookup by name costs more than the increment.
pub struct Writes {
    bytes: Histogram,
    seconds: Histogram,
}

impl Writes {
    /// Looks up the metrics. If no recorder is installed yet, they count nothing.
    #[must_use]
    pub fn find() -> Self {
        Self {
            bytes: histogram!(WRITE_BYTES),
            seconds: histogram!(WRITE_SECONDS),
        }
    }

    /// Records the end of a write, successful or not.
    pub fn ended(&self, body_bytes: usize, took: Duration) {
        self.bytes.record(body_bytes as f64);
        self.seconds.record(took);
    }
}
