//! The client of a node's `/api/v1/migration/`.

use std::time::Duration;

use bytes::Bytes;
use client::connection::{Connection, HttpSession};
use client::output::{CommandError, warn};
use hyper::Method;
use migration_protocol::{MigrationStatus, StatusRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The request timeout. It is long because the node may read a whole shard before it responds.
const TIMEOUT: Duration = Duration::from_secs(3600);
/// The maximum number of attempts per request. Retries cover the few seconds in which a cluster is unavailable after
/// its leader fails. All operations are safe to retry.
const MAX_ATTEMPTS: u32 = 30;
/// The timeout of a request that a command can do without.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Like [`NodeApi::status`], but asks only once and does not wait long.
pub fn try_status(connection: &Connection) -> Result<MigrationStatus, CommandError> {
    let request = serde_json::to_value(StatusRequest::default())?;
    let status = connection.request_json(
        Method::POST,
        "/api/v1/migration/status",
        Some(&request),
        OPTIONAL_TIMEOUT,
    )?;
    Ok(serde_json::from_value(status)?)
}

pub struct NodeApi {
    pub session: HttpSession,
    url: String,
}

impl NodeApi {
    pub fn new(connection: &Connection) -> Result<Self, CommandError> {
        Ok(Self {
            session: connection.session()?,
            url: connection.redacted_url(),
        })
    }

    pub fn status(&mut self, as_of_ns: Option<i64>) -> Result<MigrationStatus, CommandError> {
        let request = StatusRequest {
            as_of_ns,
            ..StatusRequest::default()
        };
        self.call("status", &request)
    }

    /// Waits until the node has the points that other nodes of its cluster have accepted so far. Warns if it may not.
    pub fn wait_for_points(&mut self) -> Result<(), CommandError> {
        let request = StatusRequest {
            waits_for_points: true,
            ..StatusRequest::default()
        };
        let status: MigrationStatus = self.call("status", &request)?;

        if let Some(warning) = status.delivery_warning {
            warn(&warning);
        }
        Ok(())
    }

    /// Returns true if the node says that authentication is off.
    pub fn is_open_to_anybody(&mut self) -> bool {
        let mut describe = || -> Result<serde_json::Value, CommandError> {
            let response =
                self.session
                    .send(Method::GET, "/api/v1/session", "", Bytes::new(), TIMEOUT)?;
            let body = self.session.check_status(response)?;
            Ok(serde_json::from_slice(&self.session.read_to_end(body)?)?)
        };
        describe().is_ok_and(|session| session["authentication"] == false)
    }

    pub fn call<T: DeserializeOwned>(
        &mut self,
        operation: &str,
        request: &impl Serialize,
    ) -> Result<T, CommandError> {
        self.post(operation, &serde_json::to_vec(request)?.into())
    }

    pub fn post<T: DeserializeOwned>(
        &mut self,
        operation: &str,
        body: &Bytes,
    ) -> Result<T, CommandError> {
        let path = format!("/api/v1/migration/{operation}");
        let mut attempt = 1;
        loop {
            let response = self.session.send(
                Method::POST,
                &path,
                "application/json",
                body.clone(),
                TIMEOUT,
            )?;
            if response.status == 404 && operation == "status" {
                let url = &self.url;
                return Err(format!(
                    "{url} is not a HyperbyteDB node, or is too old for this command: check --to, or upgrade the node"
                )
                .into());
            }
            let is_temporary = response.status == 503 && attempt < MAX_ATTEMPTS;
            match self.session.check_status(response) {
                Ok(body) => return Ok(serde_json::from_slice(&self.session.read_to_end(body)?)?),
                Err(error) if is_temporary => {
                    warn(&format!("the node is unavailable, retrying: {error}"));
                }
                Err(error) => return Err(error.into()),
            }
            attempt += 1;
            std::thread::sleep(Duration::from_secs(1));
        }
    }
}
