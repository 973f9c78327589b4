//! A common interface to the data of this node and of its peers.

use std::time::Duration;

use proto::limits::MAX_SCOPES;
use proto::v1::{
    Cells, DigestScope, DigestsRequest, PeerDigestsRequest, PeerRowsRequest,
    PeerSeriesDigestsRequest, PeerTablesRequest, RowsChunk, RowsRequest, SeriesDigestsRequest,
    SeriesDigestsResponse, TablesRequest, TablesResponse,
};
use proto::{ClusterError, ErrorCode};
use tonic::{Status, Streaming};

use crate::node::Node;

/// This timeout is long because a node may have to read all its files to respond.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);

/// The node whose data is read: this one, or the peer at the given address.
#[derive(Clone, Copy)]
pub enum Replica<'a> {
    Local(&'a Node),
    Remote(&'a Node, &'a str),
}

impl Replica<'_> {
    fn peer(&self) -> Option<(&Node, &str)> {
        match self {
            Replica::Local(_) => None,
            Replica::Remote(node, address) => Some((node, address)),
        }
    }

    fn node(&self) -> &Node {
        match self {
            Replica::Local(node) | Replica::Remote(node, _) => node,
        }
    }

    /// Notes whether a peer has failed to read its own data.
    pub fn check<T>(&self, response: Result<T, Status>) -> Result<T, ClusterError> {
        response.map_err(|status| match self.peer() {
            Some((node, address)) => node.sessions.peer_error(address, status),
            None => status.into(),
        })
    }

    /// Lists the node's measurements. With `flush`, the node flushes first, so that all earlier writes are included.
    ///
    /// # Errors
    /// When the node does not respond.
    pub async fn tables(&self, flush: bool) -> Result<TablesResponse, ClusterError> {
        let request = TablesRequest {
            flush,
            flush_below: 0,
        };
        self.request_tables(request).await
    }

    /// Like [`Replica::tables`], with all options.
    ///
    /// # Errors
    /// When the node does not respond.
    pub async fn request_tables(
        &self,
        request: TablesRequest,
    ) -> Result<TablesResponse, ClusterError> {
        let Some((node, address)) = self.peer() else {
            return self.node().database.tables(request).await;
        };
        let request = PeerTablesRequest {
            sender: Some(node.sender()),
            request: Some(request),
        };
        let request = node.directory.request(request, REQUEST_TIMEOUT);
        let mut client = peer_client(node, address)?;
        Ok(self.check(client.tables(request).await)?.into_inner())
    }

    /// The digest of each scope, and the index of the node's last schema change.
    ///
    /// # Errors
    /// When the node does not respond.
    pub async fn digests(&self, scopes: &[DigestScope]) -> Result<(Vec<Cells>, u64), ClusterError> {
        let mut cells = Vec::with_capacity(scopes.len());
        let mut schema_index = 0;
        for scopes in scopes.chunks(MAX_SCOPES) {
            let request = DigestsRequest {
                scopes: scopes.to_vec(),
            };
            let response = match self.peer() {
                None => self.node().database.digests(request).await?,
                Some((node, address)) => {
                    let request = PeerDigestsRequest {
                        sender: Some(node.sender()),
                        request: Some(request),
                    };
                    let request = node.directory.request(request, REQUEST_TIMEOUT);
                    let mut client = peer_client(node, address)?;
                    self.check(client.digests(request).await)?.into_inner()
                }
            };
            schema_index = response.schema_index;
            if response.cells.len() != scopes.len() {
                let message = "the number of digests in the response does not match the request";
                return Err(ClusterError::new(ErrorCode::Malformed, message));
            }
            cells.extend(response.cells);
        }
        Ok((cells, schema_index))
    }

    /// The digest of each series.
    ///
    /// # Errors
    /// When the node does not respond.
    pub async fn series_digests(
        &self,
        request: SeriesDigestsRequest,
    ) -> Result<SeriesDigestsResponse, ClusterError> {
        let Some((node, address)) = self.peer() else {
            return self.node().database.series_digests(request).await;
        };
        let request = PeerSeriesDigestsRequest {
            sender: Some(node.sender()),
            request: Some(request),
        };
        let request = node.directory.request(request, REQUEST_TIMEOUT);
        let mut client = peer_client(node, address)?;
        Ok(self
            .check(client.series_digests(request).await)?
            .into_inner())
    }

    /// Streams rows.
    ///
    /// # Errors
    /// When the node does not respond.
    pub async fn rows(&self, request: RowsRequest) -> Result<Streaming<RowsChunk>, ClusterError> {
        let Some((node, address)) = self.peer() else {
            return self.node().database.rows(request).await;
        };
        let request = PeerRowsRequest {
            sender: Some(node.sender()),
            request: Some(request),
        };
        let request = node.directory.request(request, REQUEST_TIMEOUT);
        let mut client = peer_client(node, address)?;
        Ok(self.check(client.rows(request).await)?.into_inner())
    }
}

/// The client of a peer's replicator.
///
/// # Errors
/// When the node is no longer a peer.
pub fn peer_client(
    node: &Node,
    address: &str,
) -> Result<crate::peer::directory::PeerRpcClient, ClusterError> {
    let client = node.directory.client(address);
    client.ok_or_else(|| {
        let message = format!("{address} is no longer a peer");
        ClusterError::new(ErrorCode::NotReady, message)
    })
}
