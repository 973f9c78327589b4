//! The rule for each key of InfluxDB's configuration.

use self::Form::{
    Address, Limit, LogFormat, Mebibytes, Milliseconds, Same, Seconds, Size, Socket, Span, Sync,
    Wait,
};
use self::Rule::{Idle, Is, Unless};

/// How a key is converted.
pub enum Rule {
    /// The key maps to this HyperbyteDB key.
    Is(&'static str, Form),
    /// The key has no effect, whatever its value, for this reason.
    Idle(&'static str),
    /// The key has no equivalent, which is reported unless it has this value.
    Unless(&'static str),
}

/// How a value is converted.
#[derive(Clone, Copy)]
pub enum Form {
    Same,
    /// `host:port`, split into two keys.
    Address,
    /// `host:port`, in one key.
    Socket,
    /// A number. InfluxDB's 0 (no limit) keeps our default.
    Limit,
    /// Bytes, or text such as `1g`; InfluxDB's 0 (no limit) becomes a very large limit.
    Size,
    /// A size, converted to MiB. InfluxDB's 0 (no limit) keeps our default.
    Mebibytes,
    /// A duration, as text.
    Span,
    Seconds,
    Milliseconds,
    /// Milliseconds. InfluxDB's 0 (no limit) keeps our default.
    Wait,
    /// An interval between fsyncs; 0: each write is synced.
    Sync,
    /// `json` or something else.
    LogFormat,
}

const FILES: &str = "HyperbyteDB has directories of its own; `hyperbytedb migrate` copies InfluxDB's data into them";
const BY_ITSELF: &str = "this is automatic";
const LOG: &str = "logging.level = \"debug\" logs each request";
const SHOWN: &str = "use GET /metrics or SHOW STATS";

/// All keys of the default files of 1.0 to 1.13; `*` stands for those of a section that are not named.
pub const RULES: &[(&str, &str, Rule)] = &[
    (
        "",
        "reporting-enabled",
        Idle("HyperbyteDB reports no usage data"),
    ),
    (
        "",
        "reporting-disabled",
        Idle("HyperbyteDB reports no usage data"),
    ),
    ("", "bind-address", Idle("backups use the HTTP port")),
    ("", "hostname", Idle("not needed")),
    ("meta", "dir", Idle(FILES)),
    ("meta", "pprof-enabled", Idle("pprof is not available")),
    ("meta", "lease-duration", Idle("not needed")),
    ("meta", "retention-autocreate", Unless("true")),
    ("meta", "logging-enabled", Idle(LOG)),
    ("data", "dir", Idle(FILES)),
    ("data", "wal-dir", Idle(FILES)),
    ("data", "wal-fsync-delay", Is("wal.sync", Sync)),
    (
        "data",
        "cache-max-memory-size",
        Is("storage.cache_max_memory_mb", Mebibytes),
    ),
    (
        "data",
        "cache-snapshot-write-cold-duration",
        Is("flush.interval_secs", Seconds),
    ),
    (
        "data",
        "max-series-per-database",
        Is("cardinality.max_series_per_database", Same),
    ),
    (
        "data",
        "max-values-per-tag",
        Is("cardinality.max_tag_values_per_measurement", Same),
    ),
    ("data", "enabled", Unless("true")),
    ("data", "engine", Unless("tsm1")),
    ("data", "wal-logging-enabled", Idle(LOG)),
    ("data", "data-logging-enabled", Idle(LOG)),
    ("data", "compact-min-file-count", Idle(BY_ITSELF)),
    ("data", "max-points-per-block", Idle(BY_ITSELF)),
    (
        "data",
        "max-concurrent-optimized-compactions",
        Idle("use compaction.max_threads"),
    ),
    ("data", "series-id-set-cache-max-size", Idle(BY_ITSELF)),
    (
        "data",
        "series-id-set-cache-target-hit-rate",
        Idle(BY_ITSELF),
    ),
    (
        "data",
        "series-id-set-cache-shrink-conservatism",
        Idle(BY_ITSELF),
    ),
    ("data", "tar-stream-buffer-size", Idle(BY_ITSELF)),
    (
        "data",
        "index-version",
        Idle("there is only one index type"),
    ),
    ("data", "query-log-enabled", Idle(LOG)),
    ("data", "trace-logging-enabled", Idle(LOG)),
    ("data", "cache-snapshot-memory-size", Idle(BY_ITSELF)),
    ("data", "compact-full-write-cold-duration", Idle(BY_ITSELF)),
    (
        "data",
        "compact-throughput",
        Idle("use compaction.max_mb_per_sec"),
    ),
    (
        "data",
        "compact-throughput-burst",
        Idle("use compaction.max_mb_per_sec"),
    ),
    (
        "data",
        "max-concurrent-compactions",
        Idle("use compaction.max_threads"),
    ),
    ("data", "max-index-log-file-size", Idle(BY_ITSELF)),
    ("data", "series-id-set-cache-size", Idle(BY_ITSELF)),
    (
        "data",
        "series-file-max-concurrent-snapshot-compactions",
        Idle(BY_ITSELF),
    ),
    ("data", "strict-error-handling", Idle(BY_ITSELF)),
    ("data", "aggressive-points-per-block", Idle(BY_ITSELF)),
    ("data", "max-concurrent-deletes", Idle(BY_ITSELF)),
    (
        "data",
        "ingress-metric-by-measurement-enabled",
        Unless("false"),
    ),
    (
        "data",
        "skip-field-size-validation",
        Idle("use write.max_string_bytes"),
    ),
    ("data", "ingress-metric-by-login-enabled", Unless("false")),
    ("data", "tsm-use-madv-willneed", Idle(BY_ITSELF)),
    ("data", "validate-keys", Idle("names are always UTF-8")),
    (
        "coordinator",
        "write-timeout",
        Is("server.request_timeout_secs", Seconds),
    ),
    (
        "coordinator",
        "max-concurrent-queries",
        Is("server.max_concurrent_queries", Limit),
    ),
    (
        "coordinator",
        "query-timeout",
        Is("server.query_timeout_secs", Seconds),
    ),
    (
        "coordinator",
        "log-queries-after",
        Is("logging.slow_query_ms", Milliseconds),
    ),
    (
        "coordinator",
        "max-select-buckets",
        Is("query.max_select_buckets", Same),
    ),
    ("coordinator", "max-select-point", Unless("0")),
    ("coordinator", "max-select-series", Unless("0")),
    (
        "coordinator",
        "log-timedout-queries",
        Idle("these queries are in the log"),
    ),
    (
        "coordinator",
        "termination-query-log",
        Idle("these queries are in the log"),
    ),
    ("retention", "enabled", Is("retention.enabled", Same)),
    (
        "retention",
        "check-interval",
        Is("retention.interval", Span),
    ),
    (
        "shard-precreation",
        "*",
        Idle("shards are not created in advance"),
    ),
    ("monitor", "*", Idle(SHOWN)),
    ("subscriber", "enabled", Is("subscriptions.enabled", Same)),
    (
        "subscriber",
        "http-timeout",
        Is("subscriptions.timeout", Span),
    ),
    ("subscriber", "ca-certs", Is("subscriptions.ca_path", Same)),
    ("subscriber", "insecure-skip-verify", Unless("false")),
    ("subscriber", "*", Idle("use the section [subscriptions]")),
    ("http", "enabled", Unless("true")),
    ("http", "bind-address", Is("server.bind_address", Address)),
    ("http", "auth-enabled", Is("auth.enabled", Same)),
    ("http", "shared-secret", Is("auth.jwt_secret", Same)),
    ("http", "https-enabled", Is("server.tls_enabled", Same)),
    (
        "http",
        "https-certificate",
        Is("server.tls_cert_path", Same),
    ),
    ("http", "https-private-key", Is("server.tls_key_path", Same)),
    (
        "http",
        "unix-socket-enabled",
        Is("server.unix_socket_enabled", Same),
    ),
    ("http", "bind-socket", Is("server.unix_socket_path", Same)),
    (
        "http",
        "max-body-size",
        Is("server.max_body_size_bytes", Size),
    ),
    (
        "http",
        "max-connection-limit",
        Is("server.max_connections", Limit),
    ),
    (
        "http",
        "max-concurrent-write-limit",
        Is("server.max_concurrent_requests", Limit),
    ),
    ("http", "max-enqueued-write-limit", Unless("0")),
    (
        "http",
        "enqueued-write-timeout",
        Is("server.request_queue_timeout_ms", Wait),
    ),
    ("http", "max-row-limit", Unless("0")),
    ("http", "flux-enabled", Unless("false")),
    ("http", "pprof-auth-enabled", Idle("pprof is not available")),
    ("http", "ping-auth-enabled", Unless("false")),
    (
        "http",
        "prom-read-auth-enabled",
        Idle("requires credentials when other requests do"),
    ),
    ("http", "realm", Idle("the realm is always InfluxDB")),
    (
        "http",
        "https-insecure-certificate",
        Idle("permissions of certificate files are not checked"),
    ),
    ("http", "user-query-bytes-enabled", Unless("false")),
    ("http", "flux-testing", Unless("false")),
    ("http.headers", "*", Unless("")),
    ("http", "log-enabled", Idle(LOG)),
    ("http", "suppress-write-log", Idle(LOG)),
    ("http", "write-tracing", Idle(LOG)),
    ("http", "flux-log-enabled", Idle(LOG)),
    ("http", "access-log-path", Idle(LOG)),
    ("http", "access-log-status-filters", Idle(LOG)),
    ("http", "pprof-enabled", Idle("pprof is not available")),
    (
        "http",
        "debug-pprof-enabled",
        Idle("pprof is not available"),
    ),
    (
        "http",
        "unix-socket-group",
        Idle("the socket belongs to the user that runs the process"),
    ),
    (
        "http",
        "unix-socket-permissions",
        Idle("the socket belongs to the user that runs the process"),
    ),
    ("logging", "level", Is("logging.level", Same)),
    ("logging", "format", Is("logging.format", LogFormat)),
    ("logging", "suppress-logo", Idle("there is no logo")),
    ("udp", "enabled", Is("udp.enabled", Same)),
    ("udp", "bind-address", Is("udp.bind_address", Socket)),
    ("udp", "database", Is("udp.database", Same)),
    ("udp", "retention-policy", Is("udp.retention_policy", Same)),
    ("udp", "batch-size", Is("udp.batch_size", Same)),
    ("udp", "batch-pending", Is("udp.batch_pending", Same)),
    ("udp", "batch-timeout", Is("udp.batch_timeout", Span)),
    ("udp", "read-buffer", Is("udp.read_buffer", Same)),
    ("udp", "precision", Is("udp.precision", Same)),
    ("udp", "writers", Idle(BY_ITSELF)),
    (
        "udp",
        "udp-payload-size",
        Idle("datagrams of any size are accepted"),
    ),
    (
        "continuous_queries",
        "enabled",
        Is("continuous_queries.enabled", Same),
    ),
    (
        "continuous_queries",
        "run-interval",
        Is("continuous_queries.run_interval", Span),
    ),
    (
        "continuous_queries",
        "*",
        Idle("see GET /api/v1/continuous_queries"),
    ),
    ("tls", "min-version", Idle("TLS 1.2 and 1.3 are supported")),
    ("tls", "max-version", Idle("TLS 1.2 and 1.3 are supported")),
    (
        "tls",
        "ciphers",
        Idle("only secure cipher suites are supported"),
    ),
    (
        "tls",
        "advanced-expiration",
        Idle("GET /metrics shows when the certificate expires"),
    ),
    (
        "admin",
        "*",
        Idle("InfluxDB has removed the admin interface"),
    ),
    ("ifql", "*", Idle("Flux is not supported")),
    ("flux-controller", "*", Idle("Flux is not supported")),
];
