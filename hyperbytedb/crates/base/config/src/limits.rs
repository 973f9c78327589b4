//! Converts the keys of `[server]` and `[rate_limit]` to the settings of the HTTP server and its layers.

use std::time::Duration;

use certificates::ServerTlsFiles;
use http_common::origins::AllowedOrigins;

use super::keys::Server;
use super::{Config, RateLimit};

/// The default limit on how much a body may grow when it is decompressed. Line protocol from agents compresses to
/// about a tenth of its size.
const DECOMPRESSION_FACTOR: usize = 10;

impl Server {
    /// The certificate files of the listener, if TLS is on.
    #[must_use]
    pub fn tls_files(&self) -> Option<ServerTlsFiles> {
        let optional_path = |text: &str| (!text.is_empty()).then(|| text.into());
        self.tls_enabled.then(|| ServerTlsFiles {
            certificates: self.tls_cert_path.clone().into(),
            key: self.tls_key_path.clone().into(),
            client_authorities: optional_path(&self.tls_client_ca_path),
        })
    }

    /// The maximum size of a body after decompression.
    #[must_use]
    pub fn decompressed_body_limit(&self) -> usize {
        match self.max_decompressed_body_size_bytes {
            0 => self
                .max_body_size_bytes
                .saturating_mul(DECOMPRESSION_FACTOR),
            limit => limit,
        }
    }

    /// The write timeout; `None` for no limit.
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
pub fn check_limits(config: &Config, check: &mut impl FnMut(bool, String)) {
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
        server.memory_mb == 0 || server.memory_mb >= 128,
        "server.memory_mb: must be 0 or at least 128".into(),
    );
    check(
        (8192..=16 << 20).contains(&server.max_header_bytes),
        "server.max_header_bytes: must be 8192 to 16777216".into(),
    );
    check(
        server.body_memory_max_mb << 20
            >= server
                .max_body_size_bytes
                .saturating_add(server.decompressed_body_limit()),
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
