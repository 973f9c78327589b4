//! The client of a node's `/api/v1/migration/`, and of its route for migrated dashboards.

use std::time::Duration;

use bytes::Bytes;
use client::body_limit::{BodyLimit, TOO_LARGE};
use client::connection::{
    Connection, ConnectionError, HttpResponse, HttpSession, encode_parameter,
};
use client::output::CommandError;
use client::point_body::PointBody;
use client::retry::{RepeatableRequest, Repetition, WholeResponse};
use dashboards::{Dashboard, MigrationOutcome};
use hyper::Method;
use influxdb_files::v2::Id;
use migration_protocol::{CloseRequest, MigrationStatus, StatusRequest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use storage::migration::{BatchComparison, VerifyScope};

/// The request timeout. It is long because the node may read a whole shard before it responds.
pub const TIMEOUT: Duration = Duration::from_secs(3600);
/// The timeout of a request that a command can do without.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Like [`NodeApi::status`], but asks only once and does not wait long.
pub fn try_status(connection: &Connection) -> Result<MigrationStatus, CommandError> {
    let request = serde_json::to_value(StatusRequest::default())?;
    let status = connection.request_json_with(
        Repetition::Never,
        Method::POST,
        "/api/v1/migration/status",
        Some(&request),
        OPTIONAL_TIMEOUT,
    )?;
    Ok(MigrationStatus::from_json(status)?)
}

/// The node, or a proxy in front of it, has refused a request for its size.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct TooLarge(pub ConnectionError);

/// Sends one body of points.
type PostPoints<'a> = dyn FnMut(&mut NodeApi, &Bytes) -> Result<(), CommandError> + 'a;

/// All its operations are safe to repeat.
pub struct NodeApi {
    pub session: HttpSession,
    url: String,
    body_limit: BodyLimit,
}

impl NodeApi {
    pub fn new(connection: &Connection) -> Result<Self, CommandError> {
        Ok(Self {
            session: connection.session()?,
            url: connection.redacted_url(),
            body_limit: BodyLimit::default(),
        })
    }

    pub fn status(&mut self, as_of_ns: Option<i64>) -> Result<MigrationStatus, CommandError> {
        let request = StatusRequest {
            as_of_ns,
            ..StatusRequest::default()
        };
        self.fetch_status(&request)
    }

    /// Waits until the node has the points that other nodes of its cluster have accepted so far. Returns a warning if it
    /// may not.
    pub fn wait_for_points(&mut self) -> Result<Option<String>, CommandError> {
        let request = StatusRequest {
            waits_for_points: true,
            ..StatusRequest::default()
        };
        Ok(self.fetch_status(&request)?.delivery_warning)
    }

    fn fetch_status(&mut self, request: &StatusRequest) -> Result<MigrationStatus, CommandError> {
        Ok(MigrationStatus::from_json(self.call("status", request)?)?)
    }

    /// Returns true if the node says that authentication is off.
    pub fn is_open_to_anybody(&mut self) -> bool {
        let connection = self.session.connection();
        let session = connection.request_json(Method::GET, "/api/v1/session", None, TIMEOUT);
        session.is_ok_and(|session| session["authentication"] == false)
    }

    pub fn close(&mut self, request: &CloseRequest) -> Result<(), CommandError> {
        let body = serde_json::to_vec(request)?;
        let response = self.fetch("close", body.into())?;
        let may_be_duplicate = response.may_be_duplicate;

        match self.session.check_whole(response) {
            Ok(_) => Ok(()),
            Err(_) if may_be_duplicate && self.status(None)?.closed_ns.is_some() => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Has the node look up the points of a body. `on_result` is called for each part in which they are sent.
    pub fn compare(
        &mut self,
        scope: &VerifyScope,
        body: PointBody,
        on_result: &mut dyn FnMut(BatchComparison) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let scope = encode_parameter(&serde_json::to_string(scope)?);
        let operation = format!("compare?scope={scope}");
        self.send_points(body, &mut |api, bytes| {
            on_result(api.post(&operation, bytes.clone())?)
        })
    }

    /// Passes a body to `post`, and its halves if that fails with [`TooLarge`].
    pub fn send_points(
        &mut self,
        body: PointBody,
        post: &mut PostPoints<'_>,
    ) -> Result<(), CommandError> {
        let is_known_too_large = body.bytes.len() > self.body_limit.max_bytes();
        let [first, second] = match is_known_too_large.then(|| body.halves()).flatten() {
            Some(halves) => halves,
            None => match post(self, &body.bytes) {
                Err(error) if error.is::<TooLarge>() => {
                    let halves = body.halves().ok_or(error)?;
                    self.body_limit.record_refusal(body.bytes.len());
                    halves
                }
                outcome => return outcome,
            },
        };

        drop(body);
        self.send_points(first, post)?;
        self.send_points(second, post)
    }

    pub fn call<T: DeserializeOwned>(
        &mut self,
        operation: &str,
        request: &impl Serialize,
    ) -> Result<T, CommandError> {
        self.post(operation, serde_json::to_vec(request)?.into())
    }

    pub fn store_dashboard(
        &mut self,
        id: Id,
        dashboard: &Dashboard,
    ) -> Result<MigrationOutcome, CommandError> {
        #[derive(Deserialize)]
        struct Response {
            outcome: MigrationOutcome,
        }

        let path = format!("/api/v2/dashboards/{id}/migrated");
        let request = RepeatableRequest::safe(Method::PUT, &path, TIMEOUT)
            .with_body("application/json", serde_json::to_vec(dashboard)?.into());
        let response = self.session.fetch(&request)?;
        self.session
            .refuse_foreign_not_found(response.status, &response.headers)?;

        let response: Response = self.parse(response)?;
        Ok(response.outcome)
    }

    /// Passes the response of an operation to `read`, as [`HttpSession::exchange`] does.
    pub fn stream<T>(
        &mut self,
        operation: &str,
        scope: &VerifyScope,
        read: impl FnMut(&mut HttpSession, HttpResponse) -> Result<T, ConnectionError>,
    ) -> Result<T, ConnectionError> {
        let body = serde_json::to_vec(scope).expect("a scope has only strings and numbers");
        let path = operation_path(operation);
        self.session.exchange(&request(&path, body.into()), read)
    }

    fn post<T: DeserializeOwned>(
        &mut self,
        operation: &str,
        body: Bytes,
    ) -> Result<T, CommandError> {
        let response = self.fetch(operation, body)?;
        self.session
            .refuse_foreign_not_found(response.status, &response.headers)?;
        if response.status == 404 && operation == "status" {
            let url = &self.url;
            return Err(format!(
                "{url} is not a HyperbyteDB node, or is too old for this command: check --to, or upgrade the node"
            )
            .into());
        }

        self.parse(response)
    }

    fn parse<T: DeserializeOwned>(&mut self, response: WholeResponse) -> Result<T, CommandError> {
        let status = response.status;
        match self.session.check_whole(response) {
            Ok(body) => Ok(serde_json::from_slice(&body)?),
            Err(error) if status == TOO_LARGE => Err(TooLarge(error).into()),
            Err(error) => Err(error.into()),
        }
    }

    fn fetch(&mut self, operation: &str, body: Bytes) -> Result<WholeResponse, ConnectionError> {
        self.session
            .fetch(&request(&operation_path(operation), body))
    }
}

fn operation_path(operation: &str) -> String {
    format!("/api/v1/migration/{operation}")
}

fn request(path: &str, body: Bytes) -> RepeatableRequest<'_> {
    RepeatableRequest::safe(Method::POST, path, TIMEOUT).with_body("application/json", body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_that_would_remove_points_without_a_copy_is_refused() {
        let complete = serde_json::to_value(MigrationStatus::default()).unwrap();
        MigrationStatus::from_json(complete.clone()).unwrap();

        for member in ["holds_back_removals", "source_marks"] {
            let mut response = complete.clone();
            response.as_object_mut().unwrap().remove(member).unwrap();

            let message = MigrationStatus::from_json(response).unwrap_err();
            assert!(message.contains("upgrade the node"), "{message}");
        }
    }
}
