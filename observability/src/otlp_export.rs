//! Sends spans to an OpenTelemetry collector as OTLP/HTTP with JSON. It has its own thread and runtime, so that a slow
//! collector never delays a request.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use opentelemetry_http::hyper::HyperClient;
use opentelemetry_otlp::{Protocol, RetryPolicy, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{BatchConfigBuilder, BatchSpanProcessor, SpanData, SpanExporter};
use tokio::runtime::Runtime;

/// The maximum number of spans that wait to be sent. Further spans are dropped.
const QUEUE_CAPACITY: usize = 8192;
/// The maximum number of spans in one request.
const MAX_BATCH_SPANS: usize = 512;
/// The maximum time that a span waits for a batch to fill.
const BATCH_DELAY: Duration = Duration::from_secs(1);
/// The timeout for a collector's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of attempts to send spans.
const MAX_ATTEMPTS: usize = 5;
/// The backoff after the first failed attempt. It doubles with each further one.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// The total time allowed for all attempts, including backoffs.
const EXPORT_DEADLINE: Duration = Duration::from_secs(40);

/// A collector's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CollectorEndpoint {
    /// The host and port.
    authority: String,
    path: String,
}

impl CollectorEndpoint {
    /// Parses `http://host[:port][/path]`. Traces are sent to `/v1/traces` below the path.
    pub(crate) fn parse(endpoint: &str) -> Result<Self, String> {
        let invalid = |reason: &str| {
            Err(format!(
                "{:?} {reason}",
                crate::secrets::redact_url(endpoint)
            ))
        };
        let uri: hyper::Uri = match endpoint.parse() {
            Ok(uri) => uri,
            Err(_) => return invalid("is not a URL such as http://127.0.0.1:4318"),
        };
        if uri.scheme_str() != Some("http") {
            return invalid("must begin with http:// (TLS to collectors is not supported)");
        }
        let Some(host) = uri.host().filter(|host| !host.is_empty()) else {
            return invalid("has no host");
        };
        Ok(Self {
            authority: format!("{host}:{}", uri.port_u16().unwrap_or(4318)),
            path: format!("{}/v1/traces", uri.path().trim_end_matches('/')),
        })
    }
}

/// The library's exporter with the runtime that its HTTP client needs.
#[derive(Debug)]
pub(crate) struct OtlpExporter {
    otlp: opentelemetry_otlp::SpanExporter,
    runtime: Runtime,
    /// The number of spans that the collector has not accepted.
    dropped: AtomicU64,
    /// Whether the last attempt failed, so that the failure is logged once and not every second.
    failing: AtomicBool,
}

impl OtlpExporter {
    /// Starts the thread and returns the queue for spans.
    pub(crate) fn start(endpoint: &CollectorEndpoint) -> std::io::Result<BatchSpanProcessor> {
        let retries = RetryPolicy::recommended()
            .with_max_retries(MAX_ATTEMPTS - 1)
            .with_initial_delay(INITIAL_BACKOFF)
            .with_max_delay(EXPORT_DEADLINE);
        let otlp = opentelemetry_otlp::SpanExporter::builder()
            .with_http()
            .with_protocol(Protocol::HttpJson)
            .with_endpoint(format!("http://{}{}", endpoint.authority, endpoint.path))
            .with_http_client(HyperClient::with_default_connector(RESPONSE_TIMEOUT, None))
            .with_retry_policy(retries)
            .with_timeout(EXPORT_DEADLINE)
            .build()
            .map_err(std::io::Error::other)?;
        // A worker thread keeps the HTTP client running between batches, so that it notices when the collector closes
        // an idle connection.
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("otlp")
            .enable_all()
            .build()?;
        let exporter = OtlpExporter {
            otlp,
            runtime,
            dropped: AtomicU64::new(0),
            failing: AtomicBool::new(false),
        };
        let batch_config = BatchConfigBuilder::default()
            .with_max_queue_size(QUEUE_CAPACITY)
            .with_max_export_batch_size(MAX_BATCH_SPANS)
            .with_scheduled_delay(BATCH_DELAY)
            .build();
        Ok(BatchSpanProcessor::builder(exporter)
            .with_batch_config(batch_config)
            .build())
    }
}

impl SpanExporter for OtlpExporter {
    /// Blocks, which is harmless: the batch processor calls it on a thread that does nothing else.
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let count = batch.len() as u64;
        let result = self.runtime.block_on(self.otlp.export(batch));
        let was_failing = self.failing.swap(result.is_err(), Ordering::Relaxed);
        if let Err(error) = &result {
            let dropped = self.dropped.fetch_add(count, Ordering::Relaxed) + count;
            if !was_failing {
                ::tracing::warn!(
                    error = error.to_string(),
                    dropped,
                    "spans not sent to the collector"
                );
            }
        }
        result
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.otlp.set_resource(resource);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_must_be_http_url() {
        let target = |authority: &str, path: &str| CollectorEndpoint {
            authority: authority.to_string(),
            path: path.to_string(),
        };
        for (endpoint, expected) in [
            (
                "http://127.0.0.1:4318",
                target("127.0.0.1:4318", "/v1/traces"),
            ),
            ("http://otel/", target("otel:4318", "/v1/traces")),
            ("http://[::1]:9/a/", target("[::1]:9", "/a/v1/traces")),
        ] {
            assert_eq!(CollectorEndpoint::parse(endpoint), Ok(expected));
        }
        for invalid in ["", "otel:4318", "https://otel:4318", "http://", "/v1"] {
            assert!(CollectorEndpoint::parse(invalid).is_err(), "{invalid}");
        }
    }
}
