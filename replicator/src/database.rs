//! gRPC client of this node's database.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper_util::rt::TokioIo;
use proto::config::{Cluster, DATABASE_SOCKET};
use proto::frame::header;
use proto::limits::{CheckLimits, MAX_CHUNK_BYTES, MAX_MESSAGE_BYTES};
use proto::protocol::PROTOCOL_VERSIONS;
use proto::v1::database_client::DatabaseClient;
use proto::v1::{
    AcceptedLosses, ApplyRequest, ApplyResult, ClearLossesRequest, CloseGapsRequest,
    DigestsRequest, DigestsResponse, Fence, FollowItem, FollowRequest, OpenGapsRequest,
    ProgressUpdate, RenewRequest, RowsChunk, RowsRequest, SeriesDigestsRequest,
    SeriesDigestsResponse, SetFenceRequest, SetSyncingRequest, SettleLossesRequest, SnapshotChunk,
    SnapshotHeader, SnapshotRequest, StateRequest, StateResponse, TablesRequest, TablesResponse,
    Watermark,
};
use proto::{ClusterError, ErrorCode};
use tokio::net::UnixStream;
use tokio_stream::Stream;
use tokio_util::either::Either;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Streaming};

use crate::sockets::Sockets;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const STATE_TIMEOUT: Duration = Duration::from_secs(5);
/// This timeout is long because a schema change may have to wait for a flush or a slow disk.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// This timeout is long because the database may have to read all its files to respond.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(600);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// Largest accepted schema snapshot, in bytes.
const MAX_SNAPSHOT_BYTES: usize = 1 << 30;

/// The listening address of the database.
#[derive(Debug, Clone)]
enum DatabaseAddress {
    Unix(PathBuf),
    Tcp(String),
}

/// The gRPC calls to the database. The client connects on demand, and reconnects after a failure.
#[derive(Clone)]
pub struct LocalDatabase {
    address: DatabaseAddress,
    client: DatabaseClient<Channel>,
    /// Streaming calls use a separate connection, because an unread stream would stall other calls.
    stream_client: DatabaseClient<Channel>,
    /// Rows have a third, because the streams of a slow peer would stall the WAL's, which feeds all peers.
    rows_client: DatabaseClient<Channel>,
    secret: Option<MetadataValue<tonic::metadata::Ascii>>,
}

fn check_protocol(state: &StateResponse) -> Result<(), ClusterError> {
    if state.protocols().shared_with(PROTOCOL_VERSIONS).is_some() {
        return Ok(());
    }

    let message = format!(
        "the database of this node has protocol {}, but its replicator has protocol {}, and they share none: install \
         the same release of both programs, and restart them",
        state.protocol, PROTOCOL_VERSIONS.max
    );
    Err(ClusterError::new(ErrorCode::Protocol, message))
}

impl LocalDatabase {
    /// Creates a client for the database that the configuration names.
    #[must_use]
    pub fn new(cluster: &Cluster, sockets: &Arc<dyn Sockets>) -> Self {
        let address = match cluster.database_grpc_addr.as_str() {
            "" => DatabaseAddress::Unix(cluster.socket_path(DATABASE_SOCKET).into()),
            address => DatabaseAddress::Tcp(address.to_string()),
        };
        let client = |channel| {
            DatabaseClient::new(channel)
                .max_decoding_message_size(MAX_MESSAGE_BYTES)
                .max_encoding_message_size(MAX_MESSAGE_BYTES)
        };
        Self {
            client: client(address.clone().channel(sockets.clone())),
            stream_client: client(address.clone().channel(sockets.clone())),
            rows_client: client(address.clone().channel(sockets.clone())),
            // A Unix socket needs no secret, because its file permissions decide who may connect.
            secret: match &address {
                DatabaseAddress::Unix(_) => None,
                DatabaseAddress::Tcp(_) => cluster.secret.parse().ok(),
            },
            address,
        }
    }

    fn request<T>(&self, message: T, timeout: Option<Duration>) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(secret) = self.secret.clone() {
            request
                .metadata_mut()
                .insert(header::CLUSTER_SECRET, secret);
        }
        if let Some(timeout) = timeout {
            request.set_timeout(timeout);
        }
        request
    }

    fn convert_error(&self, status: tonic::Status) -> ClusterError {
        let error = ClusterError::from(status);
        match error.code {
            ErrorCode::NotReady | ErrorCode::OutcomeUnknown => {
                let address = match &self.address {
                    DatabaseAddress::Unix(path) => path.display().to_string(),
                    DatabaseAddress::Tcp(address) => address.clone(),
                };
                let message = format!("the database of this node does not respond ({address})");
                ClusterError::new(ErrorCode::DatabaseDown, message)
            }
            _ => error,
        }
    }

    /// The identity and positions of the database.
    ///
    /// # Errors
    /// When the database does not respond, or shares no protocol number with this replicator.
    pub async fn state(&self) -> Result<StateResponse, ClusterError> {
        let request = self.request(StateRequest {}, Some(STATE_TIMEOUT));
        let response = self.client.clone().state(request).await;
        let state = response
            .map_err(|status| self.convert_error(status))?
            .into_inner();
        check_protocol(&state)?;
        state.check()?;
        Ok(state)
    }

    /// Streams the entries of the database's own WAL starting at a position.
    ///
    /// # Errors
    /// When the database does not respond, or has a new WAL.
    pub async fn follow(
        &self,
        request: FollowRequest,
    ) -> Result<Streaming<FollowItem>, ClusterError> {
        let request = self.request(request, None);
        let response = self.stream_client.clone().follow(request).await;
        Ok(response
            .map_err(|status| self.convert_error(status))?
            .into_inner())
    }

    /// Reports replication progress to the database, until `updates` ends.
    ///
    /// # Errors
    /// When the database stops responding.
    pub async fn report_progress(
        &self,
        updates: impl Stream<Item = ProgressUpdate> + Send + 'static,
    ) -> Result<(), ClusterError> {
        let request = self.request(updates, None);
        let response = self.client.clone().progress(request).await;
        response
            .map(drop)
            .map_err(|status| self.convert_error(status))
    }

    /// Applies entries of the Raft log.
    ///
    /// # Errors
    /// When the database does not respond, or cannot apply them now.
    pub async fn apply(&self, request: ApplyRequest) -> Result<Vec<ApplyResult>, ClusterError> {
        let request = self.request(request, Some(APPLY_TIMEOUT));
        let response = self.client.clone().apply(request).await;
        Ok(response
            .map_err(|status| self.convert_error(status))?
            .into_inner()
            .results)
    }

    /// Reads a snapshot of the whole schema.
    ///
    /// # Errors
    /// When the database does not respond, or sends a malformed snapshot.
    pub async fn snapshot(&self) -> Result<(SnapshotHeader, Bytes), ClusterError> {
        let malformed = |message: &str| ClusterError::new(ErrorCode::Malformed, message);
        let request = self.request(SnapshotRequest {}, Some(SNAPSHOT_TIMEOUT));
        let response = self.client.clone().snapshot(request).await;
        let mut chunks = response
            .map_err(|status| self.convert_error(status))?
            .into_inner();
        let mut header = None;
        let mut data = Vec::new();
        while let Some(chunk) = chunks
            .message()
            .await
            .map_err(|status| self.convert_error(status))?
        {
            chunk.check()?;
            header = header.or(chunk.header);
            data.extend_from_slice(&chunk.data);
            if data.len() > MAX_SNAPSHOT_BYTES {
                return Err(malformed("the database's snapshot exceeds 1 GiB"));
            }
        }
        let header = header.ok_or_else(|| malformed("the database's snapshot has no header"))?;
        if header.bytes == data.len() as u64 {
            Ok((header, data.into()))
        } else {
            Err(malformed("the database's snapshot is incomplete"))
        }
    }

    /// The measurements to compare in anti-entropy.
    ///
    /// # Errors
    /// When the database does not respond.
    pub async fn tables(&self, request: TablesRequest) -> Result<TablesResponse, ClusterError> {
        let request = self.request(request, Some(COMPARE_TIMEOUT));
        let response = self.client.clone().tables(request).await;
        Ok(response
            .map_err(|status| self.convert_error(status))?
            .into_inner())
    }

    /// The digests of measurements.
    ///
    /// # Errors
    /// When the database does not respond, or a file is corrupt.
    pub async fn digests(&self, request: DigestsRequest) -> Result<DigestsResponse, ClusterError> {
        let request = self.request(request, Some(COMPARE_TIMEOUT));
        let response = self.client.clone().digests(request).await;
        Ok(response
            .map_err(|status| self.convert_error(status))?
            .into_inner())
    }

    /// The digests of each series in a measurement.
    ///
    /// # Errors
    /// When the database does not respond, or a file is corrupt.
    pub async fn series_digests(
        &self,
        request: SeriesDigestsRequest,
    ) -> Result<SeriesDigestsResponse, ClusterError> {
        let request = self.request(request, Some(COMPARE_TIMEOUT));
        let response = self.client.clone().series_digests(request).await;
        Ok(response
            .map_err(|status| self.convert_error(status))?
            .into_inner())
    }

    /// Streams rows with their versions.
    ///
    /// # Errors
    /// When the database does not respond, or has a different schema index.
    pub async fn rows(&self, request: RowsRequest) -> Result<Streaming<RowsChunk>, ClusterError> {
        let request = self.request(request, None);
        let response = self.rows_client.clone().rows(request).await;
        Ok(response
            .map_err(|status| self.convert_error(status))?
            .into_inner())
    }

    /// Stores rows of another node and returns their number.
    ///
    /// # Errors
    /// When the database does not respond, or cannot store them now.
    pub async fn merge_rows(&self, chunk: RowsChunk) -> Result<u64, ClusterError> {
        let request = self.request(chunk, Some(COMPARE_TIMEOUT));
        let response = self.client.clone().merge_rows(request).await;
        let response = response.map_err(|status| self.convert_error(status))?;
        Ok(response.into_inner().rows)
    }

    /// Marks gaps in the WALs of other nodes as closed, after anti-entropy has fetched the missing points.
    ///
    /// # Errors
    /// When the database does not respond.
    pub async fn close_gaps(&self, request: CloseGapsRequest) -> Result<(), ClusterError> {
        let request = self.request(request, Some(APPLY_TIMEOUT));
        let response = self.client.clone().close_gaps(request).await;
        response
            .map(drop)
            .map_err(|status| self.convert_error(status))
    }

    /// Records that peers have WAL entries which their origin may never deliver.
    ///
    /// # Errors
    /// When the database does not respond, or cannot store the record.
    pub async fn open_gaps(&self, through: Vec<Watermark>) -> Result<(), ClusterError> {
        let request = self.request(OpenGapsRequest { through }, Some(APPLY_TIMEOUT));
        let response = self.client.clone().open_gaps(request).await;
        response
            .map(drop)
            .map_err(|status| self.convert_error(status))
    }

    /// Updates the record of lost files after a session that has fetched everything.
    ///
    /// # Errors
    /// When the database does not respond, or cannot store the record.
    pub async fn settle_losses(&self, request: SettleLossesRequest) -> Result<bool, ClusterError> {
        let request = self.request(request, Some(APPLY_TIMEOUT));
        let response = self.client.clone().settle_losses(request).await;
        response
            .map(|response| response.into_inner().is_source_damaged)
            .map_err(|status| self.convert_error(status))
    }

    /// Ends the losses and warnings that an operator accepts.
    ///
    /// # Errors
    /// When the database does not respond, or is in its initial sync.
    pub async fn clear_losses(
        &self,
        request: ClearLossesRequest,
    ) -> Result<AcceptedLosses, ClusterError> {
        let request = self.request(request, Some(APPLY_TIMEOUT));
        let response = self.client.clone().clear_losses(request).await;
        response
            .map(tonic::Response::into_inner)
            .map_err(|status| self.convert_error(status))
    }

    /// Marks the database as incomplete during an initial sync, or as complete again after the sync of a `round`.
    ///
    /// # Errors
    /// When the database does not respond, or cannot store the mark.
    pub async fn set_syncing(&self, syncing: bool, round: u64) -> Result<(), ClusterError> {
        let request = self.request(SetSyncingRequest { syncing, round }, Some(STATE_TIMEOUT));
        let response = self.client.clone().set_syncing(request).await;
        response
            .map(drop)
            .map_err(|status| self.convert_error(status))
    }

    /// Gives the database and its WAL new identities after its disk was rolled back. The database then needs an initial
    /// sync.
    ///
    /// # Errors
    /// When the database does not respond, or cannot store the identities.
    pub async fn renew_identity(&self) -> Result<(), ClusterError> {
        let request = self.request(RenewRequest {}, Some(STATE_TIMEOUT));
        let response = self.client.clone().renew(request).await;
        response
            .map(drop)
            .map_err(|status| self.convert_error(status))
    }

    /// Stores or lifts the fence.
    ///
    /// # Errors
    /// When the database does not respond, or cannot store it.
    pub async fn set_fence(&self, fence: Option<Fence>) -> Result<(), ClusterError> {
        let request = self.request(SetFenceRequest { fence }, Some(APPLY_TIMEOUT));
        let response = self.client.clone().set_fence(request).await;
        response
            .map(drop)
            .map_err(|status| self.convert_error(status))
    }

    /// Replaces the whole schema.
    ///
    /// # Errors
    /// When the database does not respond, or rejects the snapshot.
    pub async fn install_snapshot(
        &self,
        header: SnapshotHeader,
        data: &[u8],
    ) -> Result<(), ClusterError> {
        let mut chunks = vec![SnapshotChunk {
            header: Some(header),
            data: Bytes::new(),
        }];
        chunks.extend(data.chunks(MAX_CHUNK_BYTES).map(|data| SnapshotChunk {
            header: None,
            data: Bytes::copy_from_slice(data),
        }));
        let request = self.request(tokio_stream::iter(chunks), Some(SNAPSHOT_TIMEOUT));
        let response = self.client.clone().install_snapshot(request).await;
        response
            .map(drop)
            .map_err(|status| self.convert_error(status))
    }
}

impl DatabaseAddress {
    fn channel(self, sockets: Arc<dyn Sockets>) -> Channel {
        let endpoint = Endpoint::from_static("http://database")
            .connect_timeout(CONNECT_TIMEOUT)
            .initial_stream_window_size(1 << 20)
            .initial_connection_window_size(2 << 20)
            .http2_keep_alive_interval(Duration::from_secs(5))
            .keep_alive_timeout(Duration::from_secs(5));
        endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
            let address = self.clone();
            let sockets = sockets.clone();
            async move {
                Ok::<_, std::io::Error>(TokioIo::new(match address {
                    DatabaseAddress::Unix(path) => Either::Left(UnixStream::connect(path).await?),
                    DatabaseAddress::Tcp(address) => {
                        Either::Right(sockets.connect(&address).await?)
                    }
                }))
            }
        }))
    }
}
