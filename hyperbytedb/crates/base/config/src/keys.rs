//! Every key with its default and description. `docs/reference/configuration.md` is generated from this file.

use std::collections::BTreeMap;

use proto::section;
use serde::{Deserialize, Serialize};

use proto::config::{Cluster, HintedHandoff};

use super::access::AuthBasis;
use super::duration::DurationSetting;
use super::iceberg::Iceberg;
use super::influxdb2::V2Server;
use super::listeners::{Collectd, Graphite, Udp};
use super::monitoring::{Logging, Metrics, StatementSummary};
use super::repeated;
use super::sql::Sql;

/// The whole configuration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Config {
    pub server: Server,
    pub storage: Storage,
    pub wal: Wal,
    pub flush: Flush,
    pub write: Write,
    #[serde(serialize_with = "repeated::serialize")]
    pub udp: Vec<Udp>,
    #[serde(serialize_with = "repeated::serialize")]
    pub graphite: Vec<Graphite>,
    #[serde(serialize_with = "repeated::serialize")]
    pub collectd: Vec<Collectd>,
    pub subscriptions: Subscriptions,
    pub notifications: Notifications,
    pub query: Query,
    pub sql: Sql,
    pub chdb: Chdb,
    pub iceberg: Iceberg,
    pub cardinality: Cardinality,
    pub auth: Auth,
    pub console: Console,
    pub cluster: Cluster,
    pub compaction: Compaction,
    pub continuous_queries: ContinuousQueries,
    pub retention: Retention,
    pub statement_summary: StatementSummary,
    pub hinted_handoff: HintedHandoff,
    pub rate_limit: RateLimit,
    pub metrics: Metrics,
    pub logging: Logging,
    /// Follows from InfluxDB's settings, and has no keys.
    #[serde(skip)]
    pub influxdb2: V2Server,
    /// Whether the node also listens at `cluster.cluster_addr`, for its peers. Follows from the keys that are set.
    #[serde(skip)]
    pub has_peer_port: bool,
    /// Why `auth.enabled` has its value. Unless a source has set the key, it is left out when the configuration is written.
    #[serde(skip)]
    pub auth_basis: AuthBasis,
    /// Whether a source has set `cardinality.max_tag_values_per_measurement`, which then limits Prometheus' series too.
    #[serde(skip)]
    pub sets_tag_value_limit: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            server: Server::default(),
            storage: Storage::default(),
            wal: Wal::default(),
            flush: Flush::default(),
            write: Write::default(),
            udp: vec![Udp::default()],
            graphite: vec![Graphite::default()],
            collectd: vec![Collectd::default()],
            subscriptions: Subscriptions::default(),
            notifications: Notifications::default(),
            query: Query::default(),
            sql: Sql::default(),
            chdb: Chdb::default(),
            iceberg: Iceberg::default(),
            cardinality: Cardinality::default(),
            auth: Auth::default(),
            console: Console::default(),
            cluster: Cluster::default(),
            compaction: Compaction::default(),
            continuous_queries: ContinuousQueries::default(),
            retention: Retention::default(),
            statement_summary: StatementSummary::default(),
            hinted_handoff: HintedHandoff::default(),
            rate_limit: RateLimit::default(),
            metrics: Metrics::default(),
            logging: Logging::default(),
            influxdb2: V2Server::default(),
            has_peer_port: false,
            auth_basis: AuthBasis::default(),
            sets_tag_value_limit: false,
        }
    }
}

section! {
    /// The HTTP server.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Server {
        /// IP address to listen on. `0.0.0.0` means all IPv4 addresses, and `::` adds those of IPv6 if the kernel has it.
        /// If this key is not set, a cluster node also listens at `cluster.cluster_addr`,
        /// [for its peers only](../cluster/clustering.md#the-smallest-configuration).
        pub bind_address: String = "127.0.0.1".into(),
        /// Port to listen on. 0 picks a free port and logs it.
        pub port: u16 = 8086,
        /// Additional web origins that may access the node from a browser, such as `https://grafana.example.com`. The
        /// console and pages on loopback need no entry, nor do pages on the local network if the node serves other
        /// machines. `*` allows all origins. If the node requires credentials and the list is empty, any page may use a
        /// token, and may read with a password. In the environment variable, separate entries with commas. See
        /// [Web pages](http-server.md#web-pages).
        pub allowed_origins: Vec<String> = Vec::new(),
        /// Maximum size of a request body in bytes, before decompression. Larger requests get 413.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub max_body_size_bytes: usize = 25_000_000,
        /// Maximum size of a request body in bytes after decompression. Larger requests get 413. 0 = ten times
        /// `server.max_body_size_bytes`.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub max_decompressed_body_size_bytes: usize = 0,
        /// Maximum number of points in a write. Larger writes get 413. 0 = limited only by the size of the body.
        pub max_points_per_request: usize = 0,
        /// Write timeout in seconds. A write that times out gets 503, but continues in the background and may still be
        /// stored. 0 = no limit.
        pub request_timeout_secs: u64 = 30,
        /// Maximum run time of a statement in seconds. Statements that take longer are cancelled. Time spent waiting
        /// for the client to read the result does not count. 0 = no limit.
        pub query_timeout_secs: u64 = 0,
        /// Maximum number of query requests that execute concurrently. Further requests wait. A request does not count
        /// toward the limit while it waits for its client to read the result. 0 = twice `chdb.pool_size`.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub max_concurrent_queries: usize = 0,
        /// Maximum number of concurrent requests. The limit applies separately to writes and to all other requests.
        /// Excess requests wait in a queue with room for eight times this number, and get 503 if the queue is full. 0 = 16
        /// per core, with a minimum of 256.
        pub max_concurrent_requests: usize = 0,
        /// Milliseconds that a request may wait in the queue before it gets 503.
        pub request_queue_timeout_ms: u64 = 1000,
        /// Maximum number of open connections. The value is capped at three quarters of the process's open file limit.
        /// At the maximum, new connections wait while the server closes the connections that have been idle the
        /// longest.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub max_connections: usize = 10_000,
        /// Maximum size of the request line and headers in bytes. Larger requests get 431, as do requests with more
        /// than 100 headers. Paths longer than 65534 bytes get 414.
        pub max_header_bytes: usize = 128 << 10,
        /// Seconds that a client may take to send the request headers, counted from their first byte. A slower client
        /// gets 408, and its connection is closed. The same time limit applies to the TLS handshake.
        pub header_timeout_secs: u64 = 10,
        /// Seconds that a client may pause while it sends a request body or reads a response. The whole request body
        /// must also arrive within this time plus one second per KiB. A request whose body is too slow gets 503.
        pub body_timeout_secs: u64 = 20,
        /// Seconds after which an idle connection is closed.
        pub idle_timeout_secs: u64 = 180,
        /// Maximum total memory in MiB for the bodies of all requests in progress. Both the compressed and the
        /// decompressed form of a body count, and the decoded points of a remote write or of MessagePack columns.
        /// A request that would exceed the limit gets 503.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub body_memory_max_mb: usize = 512,
        /// Memory in MiB that the node may use, from which the [default limits](sizing.md#memory-limits) are derived.
        /// Set it if the node shares its machine. 0 = the cgroup's limit or the physical memory, whichever is lower.
        pub memory_mb: u64 = 0,
        /// Seconds that requests may take to finish after SIGTERM. Requests that take longer are logged and abandoned.
        pub shutdown_grace_secs: u64 = 10,
        /// Flush the memtables to data files before the process exits. If this is off, the node replays the WAL at its
        /// next start.
        pub flush_on_shutdown: bool = true,
        /// Serve HTTPS instead of HTTP on `server.port`.
        pub tls_enabled: bool = false,
        /// PEM file with the server certificate, followed by the intermediate certificates.
        pub tls_cert_path: String = String::new(),
        /// PEM file with the private key of the certificate (PKCS#8, PKCS#1 or SEC1, without a passphrase).
        pub tls_key_path: String = String::new(),
        /// PEM file with the CA certificates used to verify clients and other nodes. Empty = the server does not
        /// request client certificates.
        pub tls_client_ca_path: String = String::new(),
        /// Also listen on a Unix socket.
        pub unix_socket_enabled: bool = false,
        /// Path of the Unix socket. A socket left behind by a killed node is replaced.
        pub unix_socket_path: String = "/var/run/hyperbytedb.sock".into(),
        /// Mode of the Unix socket, as octal text. A client needs write permission to connect. If InfluxDB's settings
        /// turn the socket on, the default is InfluxDB's `0777`.
        pub unix_socket_permissions: String = "0700".into(),
        /// Name or number of the group that owns the Unix socket. Empty = the group of the process.
        pub unix_socket_group: String = String::new(),
        /// Report a version of InfluxDB 2.x, in the header `X-Influxdb-Version` and in `/health`, to every request that has no
        /// password. Turn it on if the node replaces 2.x, because some programs
        /// [choose their protocol by the version](tokens.md#what-a-token-changes).
        pub report_v2_version: bool = false,
        /// Headers to add to every response, as a section of names and values. In the environment, append `__` and the
        /// name of a header to the variable.
        pub response_headers: BTreeMap<String, String> = BTreeMap::new(),
    }
}

section! {
    /// Directories and limits of the storage engine.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Storage {
        /// Where to store files: `local` keeps them on the local disk, and `s3` also uploads them to an S3 bucket.
        pub backend: String = "local".into(),
        /// Directory of the Parquet files.
        pub data_dir: String = "./data/files".into(),
        /// Directory of the write-ahead log (RocksDB). Must differ from `storage.meta_dir`.
        pub wal_dir: String = "./data/wal".into(),
        /// Directory of the schema and the file catalog (RocksDB).
        pub meta_dir: String = "./data/meta".into(),
        /// Maximum MiB of points in memory. When the limit is reached, writes wait for a flush to free memory, and get
        /// 503 if the wait times out.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub cache_max_memory_mb: usize = 512,
        /// Minimum free space in MiB on the disks that contain the WAL and the data files. If less space is free, writes
        /// get 503 and `/health` reports the problem, but queries of local files still work. 0 = no limit.
        pub disk_min_free_mb: u64 = 256,
        /// Maximum size of a data file's [summary](long-ranges.md), in percent of the file's size. More space
        /// allows shorter blocks, which serve more queries. 0 = no summaries.
        pub summary_max_percent: u32 = 15,
        /// The S3 bucket.
        pub s3: S3 = S3::default(),
    }
}

section! {
    /// The S3 bucket that receives the data files when `storage.backend` is `s3`.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct S3 {
        /// Name of the S3 bucket.
        pub bucket: String = String::new(),
        /// Prefix of object names. Each node stores its objects in `node-{cluster.node_id}/` under this prefix.
        pub prefix: String = String::new(),
        /// Region of the S3 bucket. Empty = the region from `AWS_REGION` or the AWS profile, or `us-east-1` if neither
        /// sets one.
        pub region: String = String::new(),
        /// URL of an S3-compatible service. Empty = AWS.
        pub endpoint: String = String::new(),
        /// How URLs name the S3 bucket: `host` (BUCKET.example.com), `path` or `auto`. `auto` uses `host` for AWS and
        /// `path` for other services.
        pub addressing: String = "auto".into(),
        /// Whether to send S3's optional checksums: `on`, `off` or `auto`. S3 buckets with Object Lock require them.
        /// `auto` sends them only to AWS, since many other services reject them.
        pub checksums: String = "auto".into(),
        /// Server-side encryption: `AES256` or `aws:kms`. Empty = the S3 bucket's default encryption.
        pub sse: String = String::new(),
        /// KMS key to use when `storage.s3.sse` is `aws:kms`. Empty = the account's default key.
        pub kms_key_id: String = String::new(),
        /// Access key ID. Empty = credentials from the environment, an AWS profile (including `credential_process`) or
        /// the machine's role.
        pub access_key_id: String = String::new(),
        /// Secret access key. Must be set together with `storage.s3.access_key_id`.
        pub secret_access_key: String = String::new(),
        /// PEM file with the CA certificates for `storage.s3.endpoint`. They are trusted in addition to the system's CA
        /// certificates.
        pub ca_path: String = String::new(),
        /// How long a file stays in the S3 bucket after it has been replaced, for example by a compaction.
        pub delete_after: DurationSetting = "1h".into(),
        /// Upload a file once its newest point is this old. For example, `7d` keeps the last week of data only on the
        /// local disk.
        pub upload_after: DurationSetting = "0s".into(),
        /// Size in MiB of the cache of uploaded data files on the local disk. When it is full, the node evicts the
        /// files with the oldest points: it removes them from the disk, and queries read them from the S3 bucket. The
        /// pieces that queries download go to a second cache of the same size, so leave room for twice this value.
        pub cache_max_mb: u64 = 10_240,
    }
}

section! {
    /// The write-ahead log (WAL).
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Wal {
        /// When to sync writes to disk: `always` (before each write is acknowledged), `interval` (periodically) or
        /// `off`.
        pub sync: String = "always".into(),
        /// Milliseconds between fsyncs when `wal.sync` is `interval`.
        pub sync_interval_ms: u64 = 200,
    }
}

section! {
    /// Compaction of small data files into larger ones.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Compaction {
        /// Compact the data files of each day into fewer files. Days that contain little data are combined into a shared
        /// file.
        pub enabled: bool = true,
        /// Seconds between checks for files to compact. Each flush also triggers a check.
        pub interval_secs: u64 = 300,
        /// While a day is still receiving writes, its files are compacted once this many of them have a similar size.
        /// 0 = automatic: 4 files, or 12 if they are smaller than 64 KiB.
        pub min_files_to_compact: usize = 0,
        /// Approximate maximum size of a compacted file in MiB.
        pub target_file_size_mb: u64 = 256,
        /// Seconds that a day must go without writes before its final compaction. That compaction merges all the day's
        /// files into one, or into several if the result exceeds `compaction.target_file_size_mb`. If all files of a
        /// day are smaller than 64 KiB, the compaction also waits until that day has ended, unless you lower this key
        /// or set `compaction.min_files_to_compact`.
        pub rest_secs: u64 = 3600,
        /// Approximate maximum memory for compactions in MiB.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub memory_max_mb: usize = 128,
        /// Maximum number of concurrent compactions. Each one works on a different measurement. 0 = automatic: 2 on
        /// machines with 8 or more cores, otherwise 1.
        pub max_threads: usize = 0,
        /// Maximum MiB that compactions read and write per second. 0 = no limit.
        pub max_mb_per_sec: u64 = 0,
    }
}

section! {
    /// Continuous queries and Flux tasks.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct ContinuousQueries {
        /// Run continuous queries and Flux tasks.
        pub enabled: bool = true,
        /// Interval between checks for queries that are due. InfluxDB checks every second.
        pub run_interval: DurationSetting = "10s".into(),
        /// Maximum number of continuous queries that run concurrently (1 to 64). As many tasks may run beside them.
        pub max_concurrent: usize = 2,
        /// Maximum run time of a continuous query or a task. `0s` = no limit.
        pub timeout: DurationSetting = "0s".into(),
        /// How far back missed runs are made up before the next regular run. Roll-ups make older ones afterwards, and are
        /// repeated for older late points about once an hour.
        pub catch_up_max: DurationSetting = "1d".into(),
    }
}

section! {
    /// Enforcement of retention policies.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Retention {
        /// Remove expired points from the disk. Queries never return expired points, even if this is off.
        pub enabled: bool = true,
        /// Maximum interval between checks for expired data. This is also the grace period, up to 30 minutes: after the
        /// node starts or you shorten a policy, expired points stay on disk for this long.
        pub interval: DurationSetting = "30m".into(),
    }
}

section! {
    /// Flushing points from memory to data files.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Flush {
        /// Seconds after which a point in memory is written to a file. Setting it, even to its default, turns off the
        /// postponement of flushes, unless you also set `flush.max_interval_secs`.
        pub interval_secs: u64 = 600,
        /// Maximum seconds that points stay in memory when the node postpones the flush of
        /// [many small measurements](storage.md#many-small-measurements). If you set `flush.interval_secs` or use S3,
        /// this key defaults to `flush.interval_secs`, so no flush is postponed.
        pub max_interval_secs: u64 = 14_400,
        /// Flush early when the points in memory reach this size in MiB. Must not exceed `storage.cache_max_memory_mb`.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub wal_size_threshold_mb: usize = 64,
        /// Maximum time range that a flushed file covers: `1d` or `1h`. The ranges are aligned to UTC.
        pub time_bucket_duration: String = "1d".into(),
        /// Milliseconds that a write waits for free memory before it gets 503.
        pub wal_enqueue_timeout_ms: u64 = 5000,
    }
}

section! {
    /// Format and limits of points.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Write {
        /// Accept unsigned integers such as `42u`. InfluxDB 1.x rejects them with `invalid number`.
        pub unsigned_integers: bool = false,
        /// Maximum length of a string field in bytes. Points with a longer string are rejected. 0 = no limit.
        pub max_string_bytes: usize = 1_048_576,
        /// Convert integers such as `42i` to floats when they are written to a float field. Otherwise such points are
        /// rejected, as in InfluxDB.
        pub widen_integers: bool = false,
        /// Seconds to keep forwarding writes from the old name to the new name after a database or measurement is
        /// renamed. Changing this key does not affect earlier renames. The default is 30 days.
        pub rename_forwarding_secs: u64 = 2_592_000,
    }
}

section! {
    /// Delivery of accepted points to the destinations of `CREATE SUBSCRIPTION`.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Subscriptions {
        /// Deliver points to subscriptions.
        pub enabled: bool = true,
        /// Maximum MiB of undelivered points per retention policy. All destinations of a policy share one buffer. When
        /// it is full, the oldest points are dropped. One large write may come on top.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub buffer_max_mb: usize = 64,
        /// How long to buffer points for an unreachable destination.
        pub buffer_max_age: DurationSetting = "10m".into(),
        /// How long a subscription or a [replication stream](streams.md) waits for its destination's response.
        pub timeout: DurationSetting = "30s".into(),
        /// PEM file with the CA certificates for the `https` destinations of subscriptions, replication streams and
        /// notifications. Empty = the system's CA certificates. Notifications always trust those of the system too.
        pub ca_path: String = String::new(),
    }
}

section! {
    /// The requests that [tasks send](alerts.md).
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Notifications {
        /// The only servers that tasks may send to, each as scheme, host and optional port, such as
        /// `https://hooks.slack.com`. An entry opens all paths of its server to everybody who may create a task. In the
        /// environment variable, separate entries with commas.
        pub allowed_origins: Vec<String> = Vec::new(),
        /// If a run of a task is late by more than this and a newer run is due, the late run sends no requests. An
        /// alert skips such runs.
        pub max_delay: DurationSetting = "1h".into(),
        /// After the node starts, tasks that check data or send requests wait this long before they make their missed
        /// runs, so that agents can first deliver the points that they have buffered. If the clock is behind, alerts
        /// wait up to twelve times as long for it to be corrected. `0s` = no wait.
        pub start_delay: DurationSetting = "15s".into(),
    }
}

section! {
    /// Query limits and caches.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Query {
        /// Maximum memory of a query in MiB. Queries that exceed it fail.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub memory_max_mb: usize = 1024,
        /// Size in MiB of [the cache for the footers of data files](sizing.md#the-footer-cache). The least used entries are
        /// evicted first. The key also sizes three further caches, which together take up to half as much memory again: a quarter
        /// for the indexes of summaries, an eighth for checksums, and an eighth, but at most 32 MiB, for Parquet's dictionaries.
        /// Lower by default on [most machines](sizing.md#memory-limits).
        pub footer_cache_mb: usize = 2048,
        /// Size in MiB of the cache for the values that were read from data files. The cache stores them in a compact
        /// form.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub page_cache_mb: usize = 64,
        /// Maximum number of time buckets of `GROUP BY time` in a statement, and of windows in Flux. 0 = no limit,
        /// except for [that of Flux](flux.md#limits).
        pub max_select_buckets: usize = 0,
        /// Maximum number of rows in a response of `/query` that is not chunked. A response that is cut short says
        /// `"partial":true`. 0 = no limit.
        pub max_row_limit: usize = 0,
    }
}

section! {
    /// Concurrency of queries. The limits of SQL are in `[sql]`.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Chdb {
        /// If `server.max_concurrent_queries` is 0, twice this number of queries execute concurrently (1 to 128).
        pub pool_size: usize = 4,
        /// Maximum number of threads of one query, in any language. 0 = one per core.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub max_threads: usize = 0,
    }
}

section! {
    /// Limits on cardinality. Points that would exceed a limit are rejected, and the response reports a partial write.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Cardinality {
        /// Maximum number of measurements in a database. 0 = no limit.
        pub max_measurements_per_database: usize = 0,
        /// Maximum number of distinct values per tag key in a measurement. 0 = no limit. If the node
        /// [replaces InfluxDB 2.x in a container](drop-in.md#in-place-of-2x), the default is 0. Unless you set this key,
        /// [Prometheus's series may exceed it](clients.md#series-of-short-lived-pods).
        pub max_tag_values_per_measurement: usize = 100_000,
        /// Maximum number of series in a database. 0 = no limit.
        pub max_series_per_database: usize = 10_000_000,
        /// Memory in MiB for the series of all databases. Once they [fill it](sizing.md#memory-for-series), points of new series
        /// are rejected. 0 = no limit. By default, the node lowers this to [a little less than half of its memory](sizing.md#memory-limits).
        pub series_memory_max_mb: usize = 1_048_576,
    }
}

section! {
    /// Rate limiting. Requests that exceed the limit get 503.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct RateLimit {
        /// Limit the rate of requests.
        pub enabled: bool = false,
        /// Maximum requests per second, counted separately for writes and other requests. Must be above 0 if
        /// `rate_limit.enabled` is on.
        pub max_requests_per_second: u64 = 0,
    }
}

section! {
    /// The web console for browsing data.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Console {
        /// Serve the console at `/console/`. Users see only the data that their credentials allow them to query.
        pub enabled: bool = true,
    }
}

section! {
    /// Authentication and authorization.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Auth {
        /// `true` = require credentials; `false` = serve everybody without them. If it is
        /// [not set](security.md#if-authenabled-is-not-set), a node that has once required credentials still does, and any
        /// other node serves only its own machine.
        pub enabled: bool = false,
        /// Shared secret for JSON web tokens (HS256, HS384 or HS512). Empty = JSON web tokens are rejected.
        pub jwt_secret: String = String::new(),
    }
}
