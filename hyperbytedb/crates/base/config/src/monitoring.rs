//! The keys for statement statistics, metrics, logging and tracing.

use proto::section;
use serde::{Deserialize, Serialize};

section! {
    /// The statement statistics that `GET /api/v1/statements` returns.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct StatementSummary {
        /// Collect statement statistics.
        pub enabled: bool = true,
        /// Maximum number of distinct normalized statements to keep statistics for (1 to 100000). The least recently
        /// used entry is evicted first.
        pub max_entries: usize = 1000,
        /// Allow only admins to read the statistics when `auth.enabled` is on. `false` = anyone may read them.
        pub require_auth: bool = true,
    }
}

section! {
    /// Prometheus metrics at `GET /metrics`.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Metrics {
        /// Serve `/metrics`.
        pub enabled: bool = true,
        /// Require credentials for `/metrics` when `auth.enabled` is on.
        pub require_auth: bool = false,
    }
}

section! {
    /// Logs on standard error, and traces sent to an OpenTelemetry collector.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Logging {
        /// Log level: `error`, `warn`, `info`, `debug`, `trace`, or a filter such as `info,storage=debug`. `RUST_LOG`
        /// takes precedence.
        pub level: String = "info".into(),
        /// Log format: `text` or `json`.
        pub format: String = "text".into(),
        /// Log statements that take at least this many milliseconds. Literal values are omitted from the log.
        /// 0 = disabled.
        pub slow_query_ms: u64 = 0,
        /// Log each HTTP request in the format of InfluxDB's access log.
        pub access_log: bool = false,
        /// File to which the access log is appended. Empty = standard error.
        pub access_log_path: String = String::new(),
        /// Log only requests with these statuses, such as `4xx` or `503`. Empty = all requests.
        pub access_log_status_filters: Vec<String> = Vec::new(),
        /// Include writes in the access log.
        pub access_log_writes: bool = true,
        /// Base URL (`http://…`) of an OpenTelemetry collector that receives the spans. They are sent over OTLP/HTTP,
        /// encoded as JSON. Empty = no spans are sent.
        pub otlp_endpoint: String = String::new(),
        /// Fraction of requests whose spans are sent, from 0 to 1.
        pub otlp_sample_ratio: f64 = 1.0,
    }
}
