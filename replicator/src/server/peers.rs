//! Serves other replicators.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::Snapshot;
use proto::limits::CheckLimits;
use proto::peer_auth::PeerRefusal;
use proto::v1::peer_server::Peer;
use proto::v1::{
    CampaignRequest, CampaignResponse, DigestsResponse, FetchRequest, FetchResponse, HelloRequest,
    HelloResponse, LeaveRequest, LeaveResponse, PeerChangeMembersRequest,
    PeerChangeMembersResponse, PeerDigestsRequest, PeerProposeRequest, PeerProposeResponse,
    PeerReadIndexRequest, PeerReadIndexResponse, PeerRowsRequest, PeerSeriesDigestsRequest,
    PeerTablesRequest, RaftAnswer, RaftMessage, RaftSnapshotChunk, RowsChunk, Sender,
    SeriesDigestsResponse, TablesResponse, WaitAppliedRequest, WaitAppliedResponse,
};
use proto::{ClusterError, ErrorCode};
use tonic::{Request, Response, Status, Streaming};

use super::peer_gate::FormerMember;
use crate::heartbeat::address_change::{has_missed_move, may_have_moved};
use crate::heartbeat::admission::check_peer;
use crate::heartbeat::introduction::local_introduction;
use crate::lifecycle::fetch;
use crate::node::Node;
use crate::raft::append::check_consecutive;
use crate::raft::types::{Raft, decode, encode};
use crate::schema::{propose, read_index};

/// Largest accepted snapshot, in bytes.
const MAX_SNAPSHOT_BYTES: u64 = 1 << 30;
/// The longest time that a `WaitApplied` request may wait, in milliseconds.
const MAX_WAIT_MS: u64 = 10_000;

/// The gRPC service for other replicators.
pub struct PeerService {
    pub node: Arc<Node>,
}

#[tonic::async_trait]
impl Peer for PeerService {
    type RowsStream = Streaming<RowsChunk>;

    async fn tables(
        &self,
        request: Request<PeerTablesRequest>,
    ) -> Result<Response<TablesResponse>, Status> {
        let request =
            self.unwrap_data_request(request, |message| (message.sender, message.request))?;
        Ok(Response::new(self.node.database.tables(request).await?))
    }

    async fn digests(
        &self,
        request: Request<PeerDigestsRequest>,
    ) -> Result<Response<DigestsResponse>, Status> {
        let request =
            self.unwrap_data_request(request, |message| (message.sender, message.request))?;
        request.check()?;
        Ok(Response::new(self.node.database.digests(request).await?))
    }

    async fn series_digests(
        &self,
        request: Request<PeerSeriesDigestsRequest>,
    ) -> Result<Response<SeriesDigestsResponse>, Status> {
        let request =
            self.unwrap_data_request(request, |message| (message.sender, message.request))?;
        let response = self.node.database.series_digests(request).await?;
        Ok(Response::new(response))
    }

    async fn rows(
        &self,
        request: Request<PeerRowsRequest>,
    ) -> Result<Response<Self::RowsStream>, Status> {
        let request =
            self.unwrap_data_request(request, |message| (message.sender, message.request))?;
        request.check()?;
        Ok(Response::new(self.node.database.rows(request).await?))
    }

    async fn fetch(
        &self,
        request: Request<FetchRequest>,
    ) -> Result<Response<FetchResponse>, Status> {
        let accepted = request.get_ref().accepted.clone();
        let sender =
            self.unwrap_data_request(request, |message| (message.sender.clone(), message.sender))?;
        let response = fetch::serve(&self.node, &sender.cluster_addr, accepted).await?;
        Ok(Response::new(response))
    }

    async fn leave(
        &self,
        request: Request<LeaveRequest>,
    ) -> Result<Response<LeaveResponse>, Status> {
        self.unwrap_data_request(request, |message| (message.sender, Some(())))?;
        let progress = self.node.leave.poll()?.unwrap_or_default();
        Ok(Response::new(LeaveResponse { progress }))
    }

    async fn hello(
        &self,
        request: Request<HelloRequest>,
    ) -> Result<Response<HelloResponse>, Status> {
        let received_at_ns = self.node.clock.now_ns();
        let malformed = || ClusterError::new(ErrorCode::Malformed, "the heartbeat has no sender");
        let is_former_member = request.extensions().get::<FormerMember>().is_some();
        let peer_introduction = request.into_inner().me.ok_or_else(malformed)?;
        peer_introduction.check()?;

        let admission = check_peer(&self.node, &peer_introduction);
        let address = peer_introduction
            .sender
            .as_ref()
            .map(|sender| sender.cluster_addr.clone());
        let address = address.unwrap_or_default();

        let (rejection_code, rejection) = match admission {
            Ok(()) if is_former_member => {
                let message = format!("{address} {}", PeerRefusal::UnknownAddress);
                return Err(ClusterError::new(ErrorCode::WrongSecret, message).into());
            }
            Ok(()) => {
                if self.node.is_same_cluster(peer_introduction.sender.as_ref()) {
                    self.node.merge_last_runs(&peer_introduction.last_runs);
                    if self.has_moved(peer_introduction.sender.as_ref()) {
                        // In a two-node cluster, the moved node can do nothing until this node knows its new address.
                        self.node.directory.add(&address);
                    }
                }
                self.node.directory.record_heartbeat(
                    peer_introduction,
                    None,
                    self.node.clock.now_ms(),
                );
                (String::new(), String::new())
            }
            Err(error) => {
                self.node
                    .directory
                    .set_block_reason(&address, Some(error.message.clone()));
                (error.code.text().to_string(), error.message)
            }
        };

        Ok(Response::new(HelloResponse {
            me: Some(local_introduction(&self.node)),
            received_at_ns,
            sent_at_ns: self.node.clock.now_ns(),
            refused_code: rejection_code,
            refused: rejection,
        }))
    }

    async fn append(&self, request: Request<RaftMessage>) -> Result<Response<RaftAnswer>, Status> {
        let message = request.into_inner();
        let raft = self.raft_for_target(message.sender.as_ref(), message.to_raft_id)?;
        let append = decode(&message.payload)?;
        check_consecutive(&append)?;
        let response = raft.append_entries(append).await;
        respond(&response.map_err(|error| not_ready_error(&error))?)
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftAnswer>, Status> {
        let message = request.into_inner();
        let raft = self.raft_for_target(message.sender.as_ref(), message.to_raft_id)?;
        let response = raft.vote(decode(&message.payload)?).await;
        respond(&response.map_err(|error| not_ready_error(&error))?)
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<RaftSnapshotChunk>>,
    ) -> Result<Response<RaftAnswer>, Status> {
        let mut chunks = request.into_inner();
        let malformed = |message: &str| ClusterError::new(ErrorCode::Malformed, message);
        let first = chunks.message().await?;
        let header = first.and_then(|chunk| chunk.header);
        let header = header.ok_or_else(|| malformed("the snapshot has no header"))?;
        if header.bytes > MAX_SNAPSHOT_BYTES {
            return Err(malformed("the snapshot exceeds 1 GiB").into());
        }
        let raft = self.raft_for_target(header.sender.as_ref(), header.to_raft_id)?;
        let mut data = Vec::new();
        while let Some(chunk) = chunks.message().await? {
            chunk.check()?;
            data.extend_from_slice(&chunk.data);
            if data.len() as u64 > header.bytes {
                break;
            }
        }
        if data.len() as u64 != header.bytes {
            return Err(malformed("the snapshot size does not match its header").into());
        }
        let (vote, meta) = decode(&header.payload)?;
        let snapshot = Snapshot {
            meta,
            snapshot: Box::new(Cursor::new(data)),
        };
        let response = raft.install_full_snapshot(vote, snapshot).await;
        respond(&response.map_err(|error| not_ready_error(&error))?)
    }

    async fn propose(
        &self,
        request: Request<PeerProposeRequest>,
    ) -> Result<Response<PeerProposeResponse>, Status> {
        let message = request.into_inner();
        let raft = self.raft_if_leader(message.sender.as_ref())?;
        let malformed = || ClusterError::new(ErrorCode::Malformed, "the request has no proposal");
        let request = message.request.ok_or_else(malformed)?;
        request.check()?;
        let origin = message.sender.map(|sender| sender.cluster_addr);
        let origin = origin.unwrap_or_default();
        let result = propose::commit_forwarded(&self.node, &raft, &origin, &request).await?;
        Ok(Response::new(PeerProposeResponse {
            result: Some(result),
        }))
    }

    async fn read_index(
        &self,
        request: Request<PeerReadIndexRequest>,
    ) -> Result<Response<PeerReadIndexResponse>, Status> {
        let message = request.into_inner();
        let index = if message.may_forward {
            self.check_sender(message.sender.as_ref())?;
            read_index::read_index(&self.node).await?
        } else {
            let raft = self.raft_if_leader(message.sender.as_ref())?;
            read_index::local_read_index(&raft).await?
        };
        Ok(Response::new(PeerReadIndexResponse { index }))
    }

    async fn change_members(
        &self,
        _request: Request<PeerChangeMembersRequest>,
    ) -> Result<Response<PeerChangeMembersResponse>, Status> {
        // There is no need to forward this to the leader: the member list is part of the schema, so any node can
        // propose the change itself.
        Err(ClusterError::new(
            ErrorCode::Protocol,
            "send membership changes to a node's database",
        )
        .into())
    }

    async fn campaign(
        &self,
        request: Request<CampaignRequest>,
    ) -> Result<Response<CampaignResponse>, Status> {
        let message = request.into_inner();
        self.check_sender(message.sender.as_ref())?;
        let raft = self.raft()?;
        let result = raft.trigger().elect().await;
        result.map_err(|error| not_ready_error(&error))?;
        Ok(Response::new(CampaignResponse {}))
    }

    async fn wait_applied(
        &self,
        request: Request<WaitAppliedRequest>,
    ) -> Result<Response<WaitAppliedResponse>, Status> {
        let message = request.into_inner();
        self.check_sender(message.sender.as_ref())?;
        let timeout = Duration::from_millis(message.timeout_ms.min(MAX_WAIT_MS));
        let deadline = tokio::time::Instant::now() + timeout;
        // On timeout, the response carries the index reached so far.
        propose::wait_applied_locally(&self.node, message.index, deadline).await;
        let applied = *self.node.raft.applied.borrow();
        Ok(Response::new(WaitAppliedResponse { applied }))
    }
}

impl PeerService {
    /// Checks that a request for data comes from this cluster, and unwraps it.
    fn unwrap_data_request<T, R>(
        &self,
        request: Request<T>,
        into_parts: impl FnOnce(T) -> (Option<Sender>, Option<R>),
    ) -> Result<R, ClusterError> {
        let (sender, request) = into_parts(request.into_inner());
        self.check_sender(sender.as_ref())?;
        if !self.node.is_same_cluster(sender.as_ref()) {
            let message = "data is served only to nodes of the same cluster";
            return Err(ClusterError::new(ErrorCode::NotReady, message));
        }
        request.ok_or_else(|| ClusterError::new(ErrorCode::Malformed, "the request is empty"))
    }

    /// Rejects a sender that belongs to another cluster or uses another node's id.
    fn check_sender(&self, sender: Option<&Sender>) -> Result<(), ClusterError> {
        let malformed = || ClusterError::new(ErrorCode::Malformed, "the message has no sender");
        let sender = sender.ok_or_else(malformed)?;
        sender.check()?;
        let cluster_id = self.node.cluster_id();
        if !cluster_id.is_empty()
            && !sender.cluster_id.is_empty()
            && cluster_id != sender.cluster_id
        {
            let message = format!("{} belongs to another cluster", sender.cluster_addr);
            return Err(ClusterError::new(ErrorCode::OtherCluster, message));
        }
        let heartbeat = self.node.directory.last_heartbeat(&sender.cluster_addr);
        let last_sender = heartbeat.and_then(|heartbeat| heartbeat.introduction.sender);
        let has_id_changed = last_sender.is_some_and(|last_sender| {
            last_sender.db_id != 0 && sender.db_id != 0 && last_sender.node_id != sender.node_id
        });
        if has_id_changed || sender.node_id == self.node.config.cluster.node_id {
            let message = format!(
                "{} claims node id {}, which belongs to another node",
                sender.cluster_addr, sender.node_id
            );
            return Err(ClusterError::new(ErrorCode::SameNodeId, message));
        }
        Ok(())
    }

    fn has_moved(&self, sender: Option<&Sender>) -> bool {
        sender.is_some_and(|sender| {
            let member_addr = self.registered_address(sender);
            member_addr.is_some_and(|member_addr| may_have_moved(&self.node, &member_addr))
        })
    }

    /// Returns the address under which the sender was added as a member, if that differs from its current address.
    fn registered_address(&self, sender: &Sender) -> Option<String> {
        let view = self.node.raft.view.borrow();
        let mut members = view.members.iter();
        let member = members.find(|member| member.raft_id == sender.raft_id)?;
        (member.cluster_addr != sender.cluster_addr).then(|| member.cluster_addr.clone())
    }

    fn raft(&self) -> Result<Raft, ClusterError> {
        let raft = self.node.raft.handle.borrow().clone();
        raft.ok_or_else(|| {
            let message = format!("{} is not ready to take part in Raft", self.node.address());
            ClusterError::new(ErrorCode::NotReady, message)
        })
    }

    fn raft_for_target(&self, sender: Option<&Sender>, target: u64) -> Result<Raft, ClusterError> {
        self.check_sender(sender)?;
        self.check_address(sender)?;
        let raft = self.raft()?;
        let local_id = self.node.raft.view.borrow().raft_id;
        if local_id == target {
            Ok(raft)
        } else {
            Err(ClusterError::new(
                ErrorCode::WrongTarget,
                format!(
                    "{} has Raft id {local_id:016x}, not {target:016x}",
                    self.node.address()
                ),
            ))
        }
    }

    /// Rejects a node that runs on a copy of a member's disk, because it could cast that member's vote a second time.
    fn check_address(&self, sender: Option<&Sender>) -> Result<(), ClusterError> {
        let Some(sender) = sender else {
            return Ok(());
        };
        let member_addr = self.registered_address(sender);
        let has_moved = |member_addr: &str| {
            may_have_moved(&self.node, member_addr)
                || has_missed_move(&self.node, member_addr, &sender.cluster_addr)
        };
        match member_addr.filter(|member_addr| !has_moved(member_addr)) {
            None => Ok(()),
            Some(member_addr) => Err(ClusterError::new(
                ErrorCode::SameNodeId,
                format!(
                    "{} uses the Raft id of {member_addr}: its directory is a copy, or its address has changed",
                    sender.cluster_addr
                ),
            )),
        }
    }

    fn raft_if_leader(&self, sender: Option<&Sender>) -> Result<Raft, ClusterError> {
        self.check_sender(sender)?;
        if self.node.raft.view.borrow().is_leader {
            self.raft()
        } else {
            Err(ClusterError::new(
                ErrorCode::NotLeader,
                format!("{} is not the leader", self.node.address()),
            ))
        }
    }
}

fn not_ready_error(error: &dyn std::fmt::Display) -> ClusterError {
    ClusterError::new(ErrorCode::NotReady, error.to_string())
}

fn respond(value: &impl serde::Serialize) -> Result<Response<RaftAnswer>, Status> {
    Ok(Response::new(RaftAnswer {
        payload: encode(value)?.into(),
    }))
}
