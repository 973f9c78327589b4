//! `/api/v1/precautions`: what protects the node's data, as far as the node knows.

use std::net::IpAddr;

use config::Config;
use hyper::StatusCode;
use serde_json::json;

use super::backup::ActiveBackups;
use crate::http::common::response::{HttpResponse, json};

/// The precautions that the configuration takes.
#[derive(Debug, Clone, Copy)]
pub struct Precautions {
    listens_locally: bool,
    has_s3_mirror: bool,
}

impl Precautions {
    #[must_use]
    pub fn new(config: &Config) -> Self {
        let host = config.server.bind_address.trim_matches(['[', ']']);
        let is_loopback = host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());

        Self {
            listens_locally: is_loopback || host == "localhost",
            has_s3_mirror: config.storage.backend == "s3",
        }
    }

    /// `GET /api/v1/precautions`.
    pub fn describe(self, backups: &ActiveBackups) -> HttpResponse {
        let body = json!({
            "listens_locally": self.listens_locally,
            "has_s3_mirror": self.has_s3_mirror,
            "has_made_backup": backups.has_completed_one(),
        });
        json(StatusCode::OK, &body)
    }
}
