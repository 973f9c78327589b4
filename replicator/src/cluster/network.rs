//! Sends Raft messages to other replicators, over connections that are reserved for Raft.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::error::{
    Fatal, InstallSnapshotError, NetworkError, PayloadTooLarge, RPCError, RaftError,
    ReplicationClosed, StreamingError, Unreachable,
};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::Snapshot;
use openraft::{EntryPayload, OptionalSend, Vote};
use proto::limits::{MAX_CHANGE_BYTES, MAX_CHUNK_BYTES};
use proto::v1::{RaftMessage, RaftSnapshotChunk, RaftSnapshotHeader};
use proto::{ClusterError, ErrorCode};

use crate::heartbeat::address_change;
use crate::node::Node;
use crate::peer::directory::PeerRpcClient;
use crate::raft::runtime::TIMEOUT_FACTOR;
use crate::raft::types::{RaftNode, TypeConfig, decode, encode};

const VOTE_TIMEOUT: Duration = Duration::from_secs(2);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);

/// Creates connections to members.
pub struct RaftConnector {
    pub node: Arc<Node>,
}

/// A connection to one member.
pub struct RaftConnection {
    node: Arc<Node>,
    target: u64,
    address: String,
}

impl RaftNetworkFactory<TypeConfig> for RaftConnector {
    type Network = RaftConnection;

    async fn new_client(&mut self, target: u64, node: &RaftNode) -> RaftConnection {
        self.node.directory.add(&node.addr);
        RaftConnection {
            node: self.node.clone(),
            target,
            address: node.addr.clone(),
        }
    }
}

type RpcFailure<E> = RPCError<u64, RaftNode, E>;

fn unreachable_error<E: std::error::Error>(error: &ClusterError) -> RpcFailure<E> {
    RPCError::Unreachable(Unreachable::new(error))
}

/// Whether a request with several entries is too large for one message. A single entry always fits.
fn is_too_large(request: &AppendEntriesRequest<TypeConfig>) -> bool {
    let bytes = request.entries.iter().map(|entry| match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.change.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    });
    request.entries.len() > 1 && bytes.sum::<usize>() > MAX_CHANGE_BYTES
}

impl RaftConnection {
    fn client(&self) -> Result<PeerRpcClient, ClusterError> {
        let address = address_change::current_address(&self.node, self.target, &self.address);
        if let Some(reason) = self.node.directory.block_reason(&address) {
            return Err(ClusterError::new(ErrorCode::NotReady, reason));
        }
        self.node.directory.raft_client(&address).ok_or_else(|| {
            ClusterError::new(ErrorCode::NotReady, format!("{address} is not a member"))
        })
    }

    fn message(&self, payload: Vec<u8>) -> RaftMessage {
        RaftMessage {
            sender: Some(self.node.sender()),
            to_raft_id: self.target,
            payload: payload.into(),
        }
    }

    async fn append(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> Result<AppendEntriesResponse<u64>, ClusterError> {
        let message = self.message(encode(request)?);
        let request = self.node.directory.request(message, timeout);
        let response = self.client()?.append(request).await?;
        decode(&response.into_inner().payload)
    }

    async fn request_vote(
        &self,
        request: &VoteRequest<u64>,
    ) -> Result<VoteResponse<u64>, ClusterError> {
        let message = self.message(encode(request)?);
        let request = self.node.directory.request(message, VOTE_TIMEOUT);
        let response = self.client()?.vote(request).await?;
        decode(&response.into_inner().payload)
    }

    async fn send_snapshot(
        &self,
        vote: &Vote<u64>,
        snapshot: Snapshot<TypeConfig>,
    ) -> Result<SnapshotResponse<u64>, ClusterError> {
        let data = snapshot.snapshot.into_inner();
        let header = RaftSnapshotHeader {
            sender: Some(self.node.sender()),
            to_raft_id: self.target,
            payload: encode(&(vote, &snapshot.meta))?.into(),
            bytes: data.len() as u64,
        };
        let mut chunks = vec![RaftSnapshotChunk {
            header: Some(header),
            data: Bytes::new(),
        }];
        chunks.extend(data.chunks(MAX_CHUNK_BYTES).map(|data| RaftSnapshotChunk {
            header: None,
            data: Bytes::copy_from_slice(data),
        }));
        let chunks = tokio_stream::iter(chunks);
        let request = self.node.directory.request(chunks, SNAPSHOT_TIMEOUT);
        let response = self.client()?.install_snapshot(request).await?;
        decode(&response.into_inner().payload)
    }
}

impl RaftNetwork<TypeConfig> for RaftConnection {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RpcFailure<RaftError<u64>>> {
        if is_too_large(&rpc) {
            // Each entry fits into a message by itself.
            return Err(RPCError::PayloadTooLarge(
                PayloadTooLarge::new_entries_hint(1),
            ));
        }
        let result = self.append(&rpc, option.hard_ttl() * TIMEOUT_FACTOR).await;
        result.map_err(|error| unreachable_error(&error))
    }

    async fn install_snapshot(
        &mut self,
        _rpc: InstallSnapshotRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, RpcFailure<RaftError<u64, InstallSnapshotError>>>
    {
        let error = ClusterError::new(ErrorCode::Internal, "chunked snapshots are not supported");
        Err(RPCError::Network(NetworkError::new(&error)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _option: RPCOption,
    ) -> Result<VoteResponse<u64>, RpcFailure<RaftError<u64>>> {
        let result = self.request_vote(&rpc).await;
        result.map_err(|error| unreachable_error(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<u64>,
        snapshot: Snapshot<TypeConfig>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<TypeConfig, Fatal<u64>>> {
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            result = self.send_snapshot(&vote, snapshot) => {
                result.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))
            }
        }
    }
}
