//! Converts the keys of `[server]` and `[rate_limit]` to the settings of the HTTP server and its layers.

use std::time::Duration;

use certificates::ServerFiles;

use super::keys::Server;
use super::{Config, RateLimit};
use crate::layers::{AllowedOrigins, OriginPolicy, ReceiveLimits, ShedLimits};
use crate::server::{Limits, Settings};

/// The default limit of concurrent requests is at least this on any machine. A queued request costs a third more than
/// one that waits in a group commit, and hundreds of clients that send one line each are common (see small writes in
/// `docs/benchmarks.md`).
const RUNNING_MIN: usize = 256;
/// The length of the request queue as a multiple of the concurrency limit.
const WAITING_FACTOR: usize = 8;
/// The default limit of a decompressed body as a multiple of the body size limit. Line protocol from agents compresses
/// about tenfold.
const PLAIN_FACTOR: usize = 10;
/// The open file limit divided by this is reserved for the storage engine.
const FILES_SHARE: usize = 4;

impl Server {
    /// The settings for accepting connections. `open_files` is the process's open file limit.
    #[must_use]
    pub fn settings(&self, open_files: usize) -> Settings {
        let path = |text: &str| (!text.is_empty()).then(|| text.into());
        Settings {
            connections_max: self
                .max_connections
                .min(open_files - open_files / FILES_SHARE)
                .max(1),
            head_bytes_max: self.max_header_bytes,
            limits: Limits {
                head: Duration::from_secs(self.header_timeout_secs),
                idle: Duration::from_secs(self.idle_timeout_secs),
                reader: Duration::from_secs(self.body_timeout_secs),
            },
            tls: self.tls_enabled.then(|| ServerFiles {
                certificates: self.tls_cert_path.clone().into(),
                key: self.tls_key_path.clone().into(),
                client_authorities: path(&self.tls_client_ca_path),
            }),
        }
    }

    /// The web pages that may use the node.
    #[must_use]
    pub fn origin_policy(&self) -> OriginPolicy {
        OriginPolicy {
            // Loading has checked the entries. Without them, fewer pages are allowed, never more.
            allowed: AllowedOrigins::parse(&self.allowed_origins).unwrap_or_default(),
            uses_tls: self.tls_enabled,
            port: self.port,
        }
    }

    /// The maximum size of a body after decompression.
    #[must_use]
    pub fn plain_body_bytes_max(&self) -> usize {
        match self.max_decompressed_body_size_bytes {
            0 => self.max_body_size_bytes.saturating_mul(PLAIN_FACTOR),
            limit => limit,
        }
    }

    /// The limits of request bodies. Those of other nodes may have `peer_body_bytes_max` bytes.
    #[must_use]
    pub fn bodies(&self, peer_body_bytes_max: usize) -> ReceiveLimits {
        ReceiveLimits {
            body_bytes_max: self.max_body_size_bytes,
            peer_body_bytes_max,
            memory_bytes_max: self.body_memory_max_mb << 20,
            stall: Duration::from_secs(self.body_timeout_secs),
        }
    }

    /// The limits on running and queued requests.
    #[must_use]
    pub fn concurrency(&self) -> ShedLimits {
        let running_max = match self.max_concurrent_requests {
            0 => {
                let cores = std::thread::available_parallelism().map_or(1, usize::from);
                (16 * cores).max(RUNNING_MIN)
            }
            limit => limit,
        };
        ShedLimits {
            running_max,
            waiting_max: running_max * WAITING_FACTOR,
            wait: Duration::from_millis(self.request_queue_timeout_ms),
        }
    }

    /// How long a write may take; `None` for no limit.
    #[must_use]
    pub fn write_timeout(&self) -> Option<Duration> {
        let seconds = self.request_timeout_secs;
        (seconds > 0).then(|| Duration::from_secs(seconds))
    }
}

impl RateLimit {
    /// The maximum number of requests per second, if rate limiting is on.
    #[must_use]
    pub fn per_second(&self) -> Option<u64> {
        self.enabled.then_some(self.max_requests_per_second)
    }
}

/// Reports invalid values.
pub fn check(config: &Config, check: &mut impl FnMut(bool, String)) {
    let server = &config.server;
    if let Err(error) = AllowedOrigins::parse(&server.allowed_origins) {
        check(false, error.to_string());
    }
    for (key, value) in [
        ("max_connections", server.max_connections as u64),
        ("header_timeout_secs", server.header_timeout_secs),
        ("body_timeout_secs", server.body_timeout_secs),
        ("idle_timeout_secs", server.idle_timeout_secs),
    ] {
        check(value > 0, format!("server.{key}: must be above 0"));
    }
    check(
        (8192..=16 << 20).contains(&server.max_header_bytes),
        "server.max_header_bytes: must be 8192 to 16777216".into(),
    );
    check(
        server.body_memory_max_mb << 20
            >= server
                .max_body_size_bytes
                .saturating_add(server.plain_body_bytes_max()),
        "server.body_memory_max_mb: must hold at least one body both as sent (server.max_body_size_bytes) and decompressed (server.max_decompressed_body_size_bytes)"
            .into(),
    );
    check(
        server.max_concurrent_requests <= 1 << 20,
        "server.max_concurrent_requests: must be at most 1048576".into(),
    );
    for (key, path) in [
        ("tls_cert_path", &server.tls_cert_path),
        ("tls_key_path", &server.tls_key_path),
    ] {
        check(
            !server.tls_enabled || !path.is_empty(),
            format!("server.{key}: must name a file when server.tls_enabled is true"),
        );
    }
    check(
        server.tls_enabled || server.tls_client_ca_path.is_empty(),
        "server.tls_client_ca_path: needs server.tls_enabled = true".into(),
    );
    check(
        !config.rate_limit.enabled || config.rate_limit.max_requests_per_second > 0,
        "rate_limit.max_requests_per_second: must be above 0 when rate_limit.enabled is true"
            .into(),
    );
}
