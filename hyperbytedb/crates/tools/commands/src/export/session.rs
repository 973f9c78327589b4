//! The requests of one incremental export, which must all reach the same node.
//!
//! Only the node that lists the days flushes them, and its fingerprints mean nothing on another one. So another node may
//! answer "no points" for a day that it has.

use client::connection::{Connection, ConnectionError, HttpResponse, HttpSession};
use client::output::CommandError;
use client::retry::{RepeatableRequest, is_outage};
use hyper::Method;
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use proto::frame::header;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::EXPORT_TIMEOUT;

const WAIT_PATH: &str = "/api/v1/export?format=wait";

#[derive(Debug, thiserror::Error)]
#[error(
    "the export has stopped, because its requests have reached different nodes. If the URL leads to a load balancer, \
     use the address of one node instead. Otherwise the node was replaced: run the export again"
)]
pub struct NodeChanged;

/// A request has spent all its attempts. Each further day or table would wait as long, so this ends the run.
#[derive(Debug, thiserror::Error)]
#[error(
    "the export has stopped, because the node stays unavailable ({0}); run it again when the node answers"
)]
pub struct LastingOutage(ConnectionError);

#[derive(Debug, thiserror::Error)]
#[error(
    "the export is unchanged: another member may have written it last, and points that were written to {nodes} may \
     not have reached all members. Repeat the command when `hyperbytedb cluster status --wait-equal 60` succeeds, use \
     the address of the node that exported last, or export to a new location, which may lack these points. Only if a \
     member is lost for good, pass `--take-over`, which removes the points that this node lacks"
)]
struct WritesUndelivered {
    nodes: String,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the export has stopped, because it cannot read a response ({0}): check --url, or upgrade the node if it is older \
     than this command"
)]
pub struct UnreadableResponse(serde_json::Error);

/// Reads a JSON response of `/api/v1/export`. A node that is too old leaves out required members, and is refused here.
pub fn parse_response<T: DeserializeOwned>(json: &[u8]) -> Result<T, UnreadableResponse> {
    serde_json::from_slice(json).map_err(UnreadableResponse)
}

/// The response to `format=wait`.
#[derive(Deserialize)]
struct WaitOutcome {
    undelivered_from: Option<String>,
}

/// Waits for the earlier writes to other members. Returns the nodes whose writes may not have arrived.
pub fn undelivered_from(session: &mut HttpSession) -> Result<Option<String>, CommandError> {
    let request = RepeatableRequest::safe(Method::GET, WAIT_PATH, EXPORT_TIMEOUT);
    let response = session.fetch(&request)?;
    let outcome: WaitOutcome = serde_json::from_slice(&session.check_whole(response)?)?;
    Ok(outcome.undelivered_from)
}

/// How a response names its node. A proxy may strip both headers.
#[derive(Clone, PartialEq, Eq)]
struct NodeHeaders {
    catalog_id: Option<HeaderValue>,
    /// `None` outside a cluster.
    node_id: Option<HeaderValue>,
}

pub struct ExportSession {
    pub http: HttpSession,
    /// From the first successful response.
    node: Option<NodeHeaders>,
}

impl ExportSession {
    pub fn open(connection: &Connection) -> Result<Self, CommandError> {
        Ok(Self {
            http: connection.session()?,
            node: None,
        })
    }

    /// Returns the response, even if it reports an error. Fails with [`LastingOutage`], or with [`NodeChanged`] if a
    /// successful response is from another node.
    pub fn send(&mut self, path: &str) -> Result<HttpResponse, CommandError> {
        let request = RepeatableRequest::safe(Method::GET, path, EXPORT_TIMEOUT);
        let response = self.http.start(&request)?;
        if is_outage(response.status) {
            return Err(LastingOutage(self.http.read_rejection(response)).into());
        }
        // An error may come from the proxy itself.
        if !(200..300).contains(&response.status) {
            return Ok(response);
        }

        let node = NodeHeaders {
            catalog_id: response.headers.get(header::DB_ID).cloned(),
            node_id: response.headers.get(header::NODE_ID).cloned(),
        };
        if *self.node.get_or_insert_with(|| node.clone()) != node {
            return Err(NodeChanged.into());
        }
        Ok(response)
    }

    pub fn get(&mut self, path: &str) -> Result<Incoming, CommandError> {
        let response = self.send(path)?;
        Ok(self.http.check_status(response)?)
    }

    pub fn get_json<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, CommandError> {
        let body = self.get(path)?;
        Ok(parse_response(&self.http.read_to_end(body)?)?)
    }

    /// Returns true if the node that has answered is in a cluster.
    pub fn can_wait_for_peers(&self) -> bool {
        self.node
            .as_ref()
            .is_some_and(|node| node.node_id.is_some())
    }

    /// Waits until the node has every point that another member may have exported. Earlier listings are then outdated.
    pub fn wait_for_peers(&mut self) -> Result<(), CommandError> {
        let outcome: WaitOutcome = self.get_json(WAIT_PATH)?;
        match outcome.undelivered_from {
            Some(nodes) => Err(WritesUndelivered { nodes }.into()),
            None => Ok(()),
        }
    }
}
