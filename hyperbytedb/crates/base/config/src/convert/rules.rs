//! The rule for each key of InfluxDB's configuration.

use self::ConversionRule::{Ignored, MapsTo, UnsupportedUnless};
use self::ValueConversion::{
    ByteSize, DurationText, HostAndPort, Limit, List, LogFormat, Mebibytes, Milliseconds, Negated,
    NonEmpty, Seconds, SocketAddress, TimeoutMs, Unchanged,
};

/// How a key is converted.
pub enum ConversionRule {
    /// The key maps to this HyperbyteDB key.
    MapsTo(&'static str, ValueConversion),
    /// The key has no effect, whatever its value, for this reason.
    Ignored(&'static str),
    /// The key has no equivalent. It is reported unless it has this value.
    UnsupportedUnless(&'static str),
}

/// How a value is converted.
#[derive(Clone, Copy)]
pub enum ValueConversion {
    Unchanged,
    /// Text. Empty text keeps our default.
    NonEmpty,
    /// A flag with the opposite meaning.
    Negated,
    /// A list of strings.
    List,
    /// `host:port`, split into two keys.
    HostAndPort,
    /// `host:port`, in one key.
    SocketAddress,
    /// A number. InfluxDB's 0 (no limit) keeps our default.
    Limit,
    /// Bytes, or text such as `1g`; InfluxDB's 0 (no limit) becomes a very large limit.
    ByteSize,
    /// A size, converted to MiB. InfluxDB's 0 (no limit) keeps our default.
    Mebibytes,
    /// A duration, as text.
    DurationText,
    Seconds,
    Milliseconds,
    /// Milliseconds. InfluxDB's 0 (no limit) keeps our default.
    TimeoutMs,
    /// `json` is kept; any other format becomes `text`.
    LogFormat,
}

const SEPARATE_DIRECTORIES: &str =
    "HyperbyteDB uses its own directories; `hyperbytedb migrate` copies InfluxDB's data into them";
const AUTOMATIC: &str = "this is automatic";
const SEE_DEBUG_LOG: &str = "logging.level = \"debug\" logs each request";
const SEE_STATEMENTS: &str = "the log has each change and each slow statement, and GET /api/v1/statements sums up the others";
const SEE_METRICS: &str = "use GET /metrics or SHOW STATS";

/// A section, a key and its rule. The key `*` matches any other key of its section.
type Rule = (&'static str, &'static str, ConversionRule);

/// The rules for all keys in the default files of InfluxDB 1.0 to 1.13.
pub fn rules() -> impl Iterator<Item = &'static Rule> {
    GENERAL_RULES.iter().chain(LISTENER_RULES)
}

const GENERAL_RULES: &[Rule] = &[
    (
        "",
        "reporting-enabled",
        Ignored("HyperbyteDB reports no usage data"),
    ),
    (
        "",
        "reporting-disabled",
        Ignored("HyperbyteDB reports no usage data"),
    ),
    ("", "bind-address", Ignored("backups use the HTTP port")),
    ("", "hostname", Ignored("not needed")),
    ("meta", "dir", Ignored(SEPARATE_DIRECTORIES)),
    ("meta", "pprof-enabled", Ignored("pprof is not available")),
    ("meta", "lease-duration", Ignored("not needed")),
    ("meta", "retention-autocreate", UnsupportedUnless("true")),
    ("meta", "logging-enabled", Ignored(SEE_STATEMENTS)),
    ("data", "dir", Ignored(SEPARATE_DIRECTORIES)),
    ("data", "wal-dir", Ignored(SEPARATE_DIRECTORIES)),
    (
        "data",
        "wal-fsync-delay",
        Ignored("concurrent writes share one fsync, and are acknowledged after it"),
    ),
    (
        "data",
        "cache-max-memory-size",
        MapsTo("storage.cache_max_memory_mb", Mebibytes),
    ),
    (
        "data",
        "cache-snapshot-write-cold-duration",
        MapsTo("flush.interval_secs", Seconds),
    ),
    (
        "data",
        "max-series-per-database",
        MapsTo("cardinality.max_series_per_database", Unchanged),
    ),
    (
        "data",
        "max-values-per-tag",
        MapsTo("cardinality.max_tag_values_per_measurement", Unchanged),
    ),
    ("data", "enabled", UnsupportedUnless("true")),
    ("data", "engine", UnsupportedUnless("tsm1")),
    ("data", "wal-logging-enabled", Ignored(SEE_DEBUG_LOG)),
    ("data", "data-logging-enabled", Ignored(SEE_DEBUG_LOG)),
    ("data", "compact-min-file-count", Ignored(AUTOMATIC)),
    ("data", "max-points-per-block", Ignored(AUTOMATIC)),
    (
        "data",
        "max-concurrent-optimized-compactions",
        Ignored("use compaction.max_threads"),
    ),
    ("data", "series-id-set-cache-max-size", Ignored(AUTOMATIC)),
    (
        "data",
        "series-id-set-cache-target-hit-rate",
        Ignored(AUTOMATIC),
    ),
    (
        "data",
        "series-id-set-cache-shrink-conservatism",
        Ignored(AUTOMATIC),
    ),
    ("data", "tar-stream-buffer-size", Ignored(AUTOMATIC)),
    (
        "data",
        "index-version",
        Ignored("there is only one index type"),
    ),
    ("data", "query-log-enabled", Ignored(SEE_STATEMENTS)),
    ("data", "trace-logging-enabled", Ignored(SEE_DEBUG_LOG)),
    ("data", "cache-snapshot-memory-size", Ignored(AUTOMATIC)),
    (
        "data",
        "compact-full-write-cold-duration",
        Ignored(AUTOMATIC),
    ),
    (
        "data",
        "compact-throughput",
        Ignored("use compaction.max_mb_per_sec"),
    ),
    (
        "data",
        "compact-throughput-burst",
        Ignored("use compaction.max_mb_per_sec"),
    ),
    (
        "data",
        "max-concurrent-compactions",
        Ignored("use compaction.max_threads"),
    ),
    ("data", "max-index-log-file-size", Ignored(AUTOMATIC)),
    ("data", "series-id-set-cache-size", Ignored(AUTOMATIC)),
    (
        "data",
        "series-file-max-concurrent-snapshot-compactions",
        Ignored(AUTOMATIC),
    ),
    ("data", "strict-error-handling", Ignored(AUTOMATIC)),
    ("data", "aggressive-points-per-block", Ignored(AUTOMATIC)),
    ("data", "max-concurrent-deletes", Ignored(AUTOMATIC)),
    (
        "data",
        "ingress-metric-by-measurement-enabled",
        UnsupportedUnless("false"),
    ),
    (
        "data",
        "skip-field-size-validation",
        Ignored("use write.max_string_bytes"),
    ),
    (
        "data",
        "ingress-metric-by-login-enabled",
        UnsupportedUnless("false"),
    ),
    ("data", "tsm-use-madv-willneed", Ignored(AUTOMATIC)),
    ("data", "validate-keys", Ignored("names are always UTF-8")),
    (
        "coordinator",
        "write-timeout",
        MapsTo("server.request_timeout_secs", Seconds),
    ),
    (
        "coordinator",
        "max-concurrent-queries",
        MapsTo("server.max_concurrent_queries", Limit),
    ),
    (
        "coordinator",
        "query-timeout",
        MapsTo("server.query_timeout_secs", Seconds),
    ),
    (
        "coordinator",
        "log-queries-after",
        MapsTo("logging.slow_query_ms", Milliseconds),
    ),
    (
        "coordinator",
        "max-select-buckets",
        MapsTo("query.max_select_buckets", Unchanged),
    ),
    ("coordinator", "max-select-point", UnsupportedUnless("0")),
    ("coordinator", "max-select-series", UnsupportedUnless("0")),
    (
        "coordinator",
        "log-timedout-queries",
        Ignored("these queries are in the log"),
    ),
    (
        "coordinator",
        "termination-query-log",
        Ignored("these queries are in the log"),
    ),
    (
        "retention",
        "enabled",
        MapsTo("retention.enabled", Unchanged),
    ),
    (
        "retention",
        "check-interval",
        MapsTo("retention.interval", DurationText),
    ),
    (
        "shard-precreation",
        "*",
        Ignored("shards are not created in advance"),
    ),
    ("monitor", "*", Ignored(SEE_METRICS)),
    (
        "subscriber",
        "enabled",
        MapsTo("subscriptions.enabled", Unchanged),
    ),
    (
        "subscriber",
        "http-timeout",
        MapsTo("subscriptions.timeout", DurationText),
    ),
    (
        "subscriber",
        "ca-certs",
        MapsTo("subscriptions.ca_path", Unchanged),
    ),
    (
        "subscriber",
        "insecure-skip-verify",
        UnsupportedUnless("false"),
    ),
    (
        "subscriber",
        "*",
        Ignored("use the section [subscriptions]"),
    ),
    ("http", "enabled", UnsupportedUnless("true")),
    (
        "http",
        "bind-address",
        MapsTo("server.bind_address", HostAndPort),
    ),
    ("http", "auth-enabled", MapsTo("auth.enabled", Unchanged)),
    (
        "http",
        "shared-secret",
        MapsTo("auth.jwt_secret", Unchanged),
    ),
    (
        "http",
        "https-enabled",
        MapsTo("server.tls_enabled", Unchanged),
    ),
    (
        "http",
        "https-certificate",
        MapsTo("server.tls_cert_path", Unchanged),
    ),
    (
        "http",
        "https-private-key",
        MapsTo("server.tls_key_path", Unchanged),
    ),
    (
        "http",
        "unix-socket-enabled",
        MapsTo("server.unix_socket_enabled", Unchanged),
    ),
    (
        "http",
        "bind-socket",
        MapsTo("server.unix_socket_path", Unchanged),
    ),
    (
        "http",
        "max-body-size",
        MapsTo("server.max_body_size_bytes", ByteSize),
    ),
    (
        "http",
        "max-connection-limit",
        MapsTo("server.max_connections", Limit),
    ),
    (
        "http",
        "max-concurrent-write-limit",
        Ignored("writes wait for their turn within server.max_concurrent_requests"),
    ),
    ("http", "max-enqueued-write-limit", UnsupportedUnless("0")),
    (
        "http",
        "enqueued-write-timeout",
        MapsTo("server.request_queue_timeout_ms", TimeoutMs),
    ),
    (
        "http",
        "max-row-limit",
        MapsTo("query.max_row_limit", Unchanged),
    ),
    ("http", "flux-enabled", Ignored("Flux is always on")),
    (
        "http",
        "pprof-auth-enabled",
        Ignored("pprof is not available"),
    ),
    ("http", "ping-auth-enabled", UnsupportedUnless("false")),
    (
        "http",
        "prom-read-auth-enabled",
        Ignored("requires credentials when other requests do"),
    ),
    ("http", "realm", Ignored("the realm is always InfluxDB")),
    (
        "http",
        "https-insecure-certificate",
        Ignored("permissions of certificate files are not checked"),
    ),
    (
        "http",
        "user-query-bytes-enabled",
        UnsupportedUnless("false"),
    ),
    ("http", "flux-testing", UnsupportedUnless("false")),
    (
        "http",
        "log-enabled",
        MapsTo("logging.access_log", Unchanged),
    ),
    (
        "http",
        "suppress-write-log",
        MapsTo("logging.access_log_writes", Negated),
    ),
    ("http", "write-tracing", Ignored(SEE_DEBUG_LOG)),
    ("http", "flux-log-enabled", Ignored(SEE_STATEMENTS)),
    (
        "http",
        "access-log-path",
        MapsTo("logging.access_log_path", Unchanged),
    ),
    (
        "http",
        "access-log-status-filters",
        MapsTo("logging.access_log_status_filters", List),
    ),
    ("http", "pprof-enabled", Ignored("pprof is not available")),
    (
        "http",
        "debug-pprof-enabled",
        Ignored("pprof is not available"),
    ),
    (
        "http",
        "unix-socket-group",
        MapsTo("server.unix_socket_group", NonEmpty),
    ),
    (
        "http",
        "unix-socket-permissions",
        MapsTo("server.unix_socket_permissions", NonEmpty),
    ),
    ("logging", "level", MapsTo("logging.level", Unchanged)),
    ("logging", "format", MapsTo("logging.format", LogFormat)),
    ("logging", "suppress-logo", Ignored("there is no logo")),
    (
        "continuous_queries",
        "enabled",
        MapsTo("continuous_queries.enabled", Unchanged),
    ),
    (
        "continuous_queries",
        "run-interval",
        MapsTo("continuous_queries.run_interval", DurationText),
    ),
    (
        "continuous_queries",
        "*",
        Ignored("see GET /api/v1/continuous_queries"),
    ),
    (
        "tls",
        "min-version",
        Ignored("TLS 1.2 and 1.3 are supported"),
    ),
    (
        "tls",
        "max-version",
        Ignored("TLS 1.2 and 1.3 are supported"),
    ),
    (
        "tls",
        "ciphers",
        Ignored("only secure cipher suites are supported"),
    ),
    (
        "tls",
        "advanced-expiration",
        Ignored("GET /metrics shows when the certificate expires"),
    ),
    (
        "admin",
        "*",
        Ignored("InfluxDB has removed the admin interface"),
    ),
    ("ifql", "*", Ignored("Flux is always on")),
    (
        "flux-controller",
        "*",
        Ignored("Flux has the limits of other queries"),
    ),
];

#[rustfmt::skip]
const LISTENER_RULES: &[Rule] = &[
    ("udp", "enabled", MapsTo("udp.enabled", Unchanged)),
    ("udp", "bind-address", MapsTo("udp.bind_address", SocketAddress)),
    ("udp", "database", MapsTo("udp.database", NonEmpty)),
    ("udp", "retention-policy", MapsTo("udp.retention_policy", Unchanged)),
    ("udp", "batch-size", MapsTo("udp.batch_size", Limit)),
    ("udp", "batch-pending", MapsTo("udp.batch_pending", Limit)),
    ("udp", "batch-timeout", MapsTo("udp.batch_timeout", DurationText)),
    ("udp", "precision", MapsTo("udp.precision", Unchanged)),
    ("udp", "read-buffer", MapsTo("udp.read_buffer", Unchanged)),
    ("udp", "writers", Ignored(AUTOMATIC)),
    ("udp", "udp-payload-size", Ignored("datagrams of any size are accepted")),
    ("graphite", "enabled", MapsTo("graphite.enabled", Unchanged)),
    ("graphite", "bind-address", MapsTo("graphite.bind_address", SocketAddress)),
    ("graphite", "database", MapsTo("graphite.database", NonEmpty)),
    ("graphite", "retention-policy", MapsTo("graphite.retention_policy", Unchanged)),
    ("graphite", "batch-size", MapsTo("graphite.batch_size", Limit)),
    ("graphite", "batch-pending", MapsTo("graphite.batch_pending", Limit)),
    ("graphite", "batch-timeout", MapsTo("graphite.batch_timeout", DurationText)),
    ("graphite", "protocol", MapsTo("graphite.protocol", NonEmpty)),
    ("graphite", "separator", MapsTo("graphite.separator", NonEmpty)),
    ("graphite", "tags", MapsTo("graphite.tags", List)),
    ("graphite", "templates", MapsTo("graphite.templates", List)),
    ("graphite", "udp-read-buffer", MapsTo("graphite.read_buffer", Unchanged)),
    ("graphite", "consistency-level", Ignored("InfluxDB ignores it too")),
    ("collectd", "enabled", MapsTo("collectd.enabled", Unchanged)),
    ("collectd", "bind-address", MapsTo("collectd.bind_address", SocketAddress)),
    ("collectd", "database", MapsTo("collectd.database", NonEmpty)),
    ("collectd", "retention-policy", MapsTo("collectd.retention_policy", Unchanged)),
    ("collectd", "batch-size", MapsTo("collectd.batch_size", Limit)),
    ("collectd", "batch-pending", MapsTo("collectd.batch_pending", Limit)),
    ("collectd", "batch-timeout", MapsTo("collectd.batch_timeout", DurationText)),
    ("collectd", "read-buffer", MapsTo("collectd.read_buffer", Unchanged)),
    ("collectd", "typesdb", MapsTo("collectd.typesdb", NonEmpty)),
    ("collectd", "security-level", MapsTo("collectd.security_level", NonEmpty)),
    ("collectd", "auth-file", MapsTo("collectd.auth_file", NonEmpty)),
    ("collectd", "parse-multivalue-plugin", MapsTo("collectd.parse_multivalue_plugin", NonEmpty)),
];
