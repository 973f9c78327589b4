//! Converts the configuration to the settings of the server's components, so that the crate `config` need not depend
//! on them.

use std::time::Duration;
use streams::StreamSettings;

use auth::{AuthSettings, LocalLogin, PublicRoutes};
use config::{AuthBasis, Config, Server};
use http_common::origins::AllowedOrigins;
use http_server::layers::{OriginPolicy, ReceiveLimits, ShedLimits};
use http_server::server::{ConnectionTimeouts, ServerSettings};
use proto::peer_auth::{NodeAddresses, PeerAuth};
use services::statement_summary::StatementRecorder;
use sql::{EngineLimits, PoolSettings};

use crate::http::request_class;

/// The lower bound of the default concurrency limit. It is this high because hundreds of clients that each send a
/// single line are common, and a request costs a third more if it waits in the request queue than if it waits in the
/// WAL's group commit (`docs/reference/benchmarks.md`, small writes).
const MIN_CONCURRENT_REQUESTS: usize = 256;
/// The number of requests that may be queued for each running one.
const QUEUED_PER_RUNNING: usize = 8;
/// A quarter of the open-file limit is reserved for the storage engine.
const RESERVED_FILES_DIVISOR: usize = 4;

/// Whether authentication is on for as long as the node runs; `None` if it turns on once the node is secured.
#[must_use]
pub fn fixed_auth(config: &Config) -> Option<bool> {
    let enabled = config.auth.enabled;
    (enabled || config.auth_basis == AuthBasis::Setting).then_some(enabled)
}

/// The authentication settings.
#[must_use]
pub fn auth(config: &Config, local_login: Option<LocalLogin>) -> AuthSettings {
    AuthSettings {
        enabled: fixed_auth(config),
        jwt_secret: config.auth.jwt_secret.clone(),
        password_checks_max: config.memory().password_checks_max(),
        local_login,
    }
}

/// The routes that need no credentials even if authentication is on.
#[must_use]
pub fn public_routes(config: &Config) -> PublicRoutes {
    PublicRoutes {
        metrics: !config.metrics.require_auth,
        statements: !config.statement_summary.require_auth,
    }
}

/// The criteria by which peers are authenticated.
#[must_use]
pub fn peer_auth(config: &Config) -> PeerAuth {
    PeerAuth {
        secret: config.cluster.secret.clone(),
        security: config.security_settings(),
        is_open: is_open(config),
        addresses: NodeAddresses::default(),
    }
}

/// Returns true if the node serves other machines without credentials.
#[must_use]
pub fn is_open(config: &Config) -> bool {
    config.serves_other_machines() && !config.auth.enabled
}

/// The settings for delivery to subscribers, if subscriptions are enabled.
#[must_use]
pub fn subscriptions(config: &Config) -> Option<subscriber::DeliverySettings> {
    let section = &config.subscriptions;
    let StreamSettings {
        timeout, ca_file, ..
    } = streams(config);
    section.enabled.then(|| subscriber::DeliverySettings {
        max_buffer_bytes: section.buffer_max_mb << 20,
        max_buffer_age: section.buffer_max_age.get(),
        timeout,
        ca_file,
    })
}

/// Streams reach their destinations as subscriptions do.
pub fn streams(config: &Config) -> StreamSettings {
    let section = &config.subscriptions;
    StreamSettings {
        timeout: section.timeout.get(),
        ca_file: (!section.ca_path.is_empty()).then(|| section.ca_path.clone().into()),
        memory_bytes_max: config.memory().stream_bytes_max(),
    }
}

/// The settings of continuous queries and tasks, if they are enabled.
#[must_use]
pub fn scheduler(config: &Config) -> Option<scheduler::SchedulerSettings> {
    let section = &config.continuous_queries;
    section.enabled.then(|| scheduler::SchedulerSettings {
        run_interval: section.run_interval.get(),
        max_concurrent: section.max_concurrent,
        timeout: section.timeout.positive(),
        catch_up_max: section.catch_up_max.get(),
    })
}

/// Where and how late tasks may send.
#[must_use]
pub fn notifications(config: &Config) -> services::statements::NotificationSettings {
    let section = &config.notifications;
    let origins = section.allowed_origins.iter();
    services::statements::NotificationSettings {
        allowed_origins: origins
            .filter_map(|text| config::notifications::parse_origin(text))
            .collect(),
        max_delay: section.max_delay.get(),
        start_delay: section.start_delay.get(),
        ca_file: streams(config).ca_file,
    }
}

/// The recorder for the statement summary and the slow query log.
#[must_use]
pub fn statement_recorder(config: &Config) -> StatementRecorder {
    let summary = &config.statement_summary;
    let slow_query_ms = config.logging.slow_query_ms;
    StatementRecorder::new(
        summary.enabled.then_some(summary.max_entries),
        (slow_query_ms > 0).then(|| Duration::from_millis(slow_query_ms)),
    )
}

/// The connection settings for a process that may open at most `open_files` files.
#[must_use]
pub fn connections(server: &Server, open_files: usize) -> ServerSettings {
    ServerSettings {
        connections_max: server
            .max_connections
            .min(open_files - open_files / RESERVED_FILES_DIVISOR)
            .max(1),
        head_bytes_max: server.max_header_bytes,
        timeouts: ConnectionTimeouts {
            head: Duration::from_secs(server.header_timeout_secs),
            idle: Duration::from_secs(server.idle_timeout_secs),
            write_stall: Duration::from_secs(server.body_timeout_secs),
        },
        classify: request_class,
        tls: server.tls_files(),
    }
}

/// The web origins that may access the node.
#[must_use]
pub fn origin_policy(config: &Config) -> OriginPolicy {
    let server = &config.server;
    let clickhouse_port = config
        .sql
        .clickhouse_address()
        .map(|address| address.port());
    OriginPolicy {
        // The entries were validated on load. The fallback allows fewer origins, never more.
        allowed: AllowedOrigins::parse(&server.allowed_origins).unwrap_or_default(),
        uses_tls: server.tls_enabled,
        ports: std::iter::once(server.port)
            .chain(clickhouse_port)
            .collect(),
    }
}

/// The limits for request bodies. Bodies from peers may have up to `peer_body_bytes_max` bytes.
#[must_use]
pub fn body_limits(server: &Server, peer_body_bytes_max: usize) -> ReceiveLimits {
    ReceiveLimits {
        body_bytes_max: server.max_body_size_bytes,
        peer_body_bytes_max,
        memory_bytes_max: server.body_memory_max_mb << 20,
        read_timeout: Duration::from_secs(server.body_timeout_secs),
    }
}

/// The limits on running and queued requests.
#[must_use]
pub fn concurrency(server: &Server) -> ShedLimits {
    let running_max = match server.max_concurrent_requests {
        0 => {
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            (16 * cores).max(MIN_CONCURRENT_REQUESTS)
        }
        limit => limit,
    };
    ShedLimits {
        running_max,
        waiting_max: running_max * QUEUED_PER_RUNNING,
        wait_timeout: Duration::from_millis(server.request_queue_timeout_ms),
    }
}

/// The settings of the SQL engine processes, unless SQL is turned off.
#[must_use]
pub fn sql(config: &Config) -> Option<PoolSettings> {
    let keys = &config.sql;
    let threads = match config.chdb.max_threads {
        0 => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
        threads => threads,
    };
    keys.enabled.then(|| PoolSettings {
        directory: config.scratch_dir("sql"),
        processes_max: keys.processes_max,
        idle_timeout: Duration::from_secs(keys.idle_secs),
        limits: EngineLimits {
            sandbox: keys.sandbox,
            memory_bytes_max: keys.memory_max_mb << 20,
            spill_bytes_max: keys.spill_max_mb << 20,
            threads: u32::try_from(threads).unwrap_or(u32::MAX),
        },
    })
}
