//! Serves other replicators.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::Snapshot;
use proto::limits::Check;
use proto::v1::peer_server::Peer;
use proto::v1::{
    CampaignRequest, CampaignResponse, DigestsResponse, HelloRequest, HelloResponse,
    PeerChangeMembersRequest, PeerChangeMembersResponse, PeerDigestsRequest, PeerProposeRequest,
    PeerProposeResponse, PeerReadIndexRequest, PeerReadIndexResponse, PeerRowsRequest,
    PeerSeriesDigestsRequest, PeerTablesRequest, RaftAnswer, RaftMessage, RaftSnapshotChunk,
    RowsChunk, Sender, SeriesDigestsResponse, TablesResponse, WaitAppliedRequest,
    WaitAppliedResponse,
};
use proto::{ClusterError, ErrorCode};
use tonic::{Request, Response, Status, Streaming};

use crate::hello::introduction::introduction;
use crate::hello::judge::judge;
use crate::hello::moved::may_have_moved;
use crate::node::Node;
use crate::raft::types::{Raft, decode, encode};
use crate::schema::{propose, read_index};

/// Largest accepted snapshot, in bytes.
const SNAPSHOT_BYTES_MAX: u64 = 1 << 30;
/// Longest wait for an index, in milliseconds.
const WAIT_MS_MAX: u64 = 10_000;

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
        let request = self.asked(request, |asked| (asked.sender, asked.request))?;
        Ok(Response::new(self.node.database.tables(request).await?))
    }

    async fn digests(
        &self,
        request: Request<PeerDigestsRequest>,
    ) -> Result<Response<DigestsResponse>, Status> {
        let request = self.asked(request, |asked| (asked.sender, asked.request))?;
        request.check()?;
        Ok(Response::new(self.node.database.digests(request).await?))
    }

    async fn series_digests(
        &self,
        request: Request<PeerSeriesDigestsRequest>,
    ) -> Result<Response<SeriesDigestsResponse>, Status> {
        let request = self.asked(request, |asked| (asked.sender, asked.request))?;
        let answer = self.node.database.series_digests(request).await?;
        Ok(Response::new(answer))
    }

    async fn rows(
        &self,
        request: Request<PeerRowsRequest>,
    ) -> Result<Response<Self::RowsStream>, Status> {
        let request = self.asked(request, |asked| (asked.sender, asked.request))?;
        request.check()?;
        Ok(Response::new(self.node.database.rows(request).await?))
    }

    async fn hello(
        &self,
        request: Request<HelloRequest>,
    ) -> Result<Response<HelloResponse>, Status> {
        let received_at_ns = self.node.wall.ns();
        let malformed = || ClusterError::new(ErrorCode::Malformed, "the heartbeat has no sender");
        let other = request.into_inner().me.ok_or_else(malformed)?;
        other.check()?;
        let verdict = judge(&self.node, &other);
        let address = other
            .sender
            .as_ref()
            .map(|sender| sender.cluster_addr.clone());
        let address = address.unwrap_or_default();
        let (refused_code, refused) = match verdict {
            Ok(()) => {
                if self.node.is_of_cluster(other.sender.as_ref()) {
                    self.node.learn_last_runs(&other.last_runs);
                    if self.has_moved(other.sender.as_ref()) {
                        // In a cluster of two, the other node can do nothing until this one knows its address.
                        self.node.directory.add(&address);
                    }
                }
                self.node.directory.heard(other, None, self.node.wall.ms());
                (String::new(), String::new())
            }
            Err(error) => {
                self.node
                    .directory
                    .block(&address, Some(error.message.clone()));
                (error.code.text().to_string(), error.message)
            }
        };
        Ok(Response::new(HelloResponse {
            me: Some(introduction(&self.node)),
            received_at_ns,
            sent_at_ns: self.node.wall.ns(),
            refused_code,
            refused,
        }))
    }

    async fn append(&self, request: Request<RaftMessage>) -> Result<Response<RaftAnswer>, Status> {
        let message = request.into_inner();
        let raft = self.raft_for(message.sender.as_ref(), message.to_raft_id)?;
        let answer = raft.append_entries(decode(&message.payload)?).await;
        respond(&answer.map_err(|error| not_ready(&error))?)
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftAnswer>, Status> {
        let message = request.into_inner();
        let raft = self.raft_for(message.sender.as_ref(), message.to_raft_id)?;
        let answer = raft.vote(decode(&message.payload)?).await;
        respond(&answer.map_err(|error| not_ready(&error))?)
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
        if header.bytes > SNAPSHOT_BYTES_MAX {
            return Err(malformed("the snapshot exceeds 1 GiB").into());
        }
        let raft = self.raft_for(header.sender.as_ref(), header.to_raft_id)?;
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
        let answer = raft.install_full_snapshot(vote, snapshot).await;
        respond(&answer.map_err(|error| not_ready(&error))?)
    }

    async fn propose(
        &self,
        request: Request<PeerProposeRequest>,
    ) -> Result<Response<PeerProposeResponse>, Status> {
        let message = request.into_inner();
        let raft = self.leading(message.sender.as_ref())?;
        let malformed = || ClusterError::new(ErrorCode::Malformed, "the request has no proposal");
        let request = message.request.ok_or_else(malformed)?;
        request.check()?;
        let of = message.sender.map(|sender| sender.cluster_addr);
        let of = of.unwrap_or_default();
        let result = propose::write(&self.node, &raft, (&of, &request)).await?;
        Ok(Response::new(PeerProposeResponse {
            result: Some(result),
        }))
    }

    async fn read_index(
        &self,
        request: Request<PeerReadIndexRequest>,
    ) -> Result<Response<PeerReadIndexResponse>, Status> {
        let raft = self.leading(request.into_inner().sender.as_ref())?;
        let index = read_index::here(&raft).await?;
        Ok(Response::new(PeerReadIndexResponse { index }))
    }

    async fn change_members(
        &self,
        _request: Request<PeerChangeMembersRequest>,
    ) -> Result<Response<PeerChangeMembersResponse>, Status> {
        // Any node can propose the change, because the list of members is part of the schema.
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
        self.known(message.sender.as_ref())?;
        let raft = self.raft()?;
        let elected = raft.trigger().elect().await;
        elected.map_err(|error| not_ready(&error))?;
        Ok(Response::new(CampaignResponse {}))
    }

    async fn wait_applied(
        &self,
        request: Request<WaitAppliedRequest>,
    ) -> Result<Response<WaitAppliedResponse>, Status> {
        let message = request.into_inner();
        self.known(message.sender.as_ref())?;
        let limit = Duration::from_millis(message.timeout_ms.min(WAIT_MS_MAX));
        let deadline = tokio::time::Instant::now() + limit;
        // The response has the index that was reached by then.
        let _over = propose::wait_here(&self.node, message.index, deadline).await;
        let applied = *self.node.raft.applied.borrow();
        Ok(Response::new(WaitAppliedResponse { applied }))
    }
}

impl PeerService {
    /// Checks that a request for data comes from this cluster, and unwraps it.
    fn asked<T, R>(
        &self,
        request: Request<T>,
        parts: impl FnOnce(T) -> (Option<Sender>, Option<R>),
    ) -> Result<R, ClusterError> {
        let (sender, request) = parts(request.into_inner());
        self.known(sender.as_ref())?;
        if !self.node.is_of_cluster(sender.as_ref()) {
            let message = "data is served only to nodes of the same cluster";
            return Err(ClusterError::new(ErrorCode::NotReady, message));
        }
        request.ok_or_else(|| ClusterError::new(ErrorCode::Malformed, "the request is empty"))
    }

    /// Rejects nodes with which this node does not communicate.
    fn known(&self, sender: Option<&Sender>) -> Result<(), ClusterError> {
        let malformed = || ClusterError::new(ErrorCode::Malformed, "the message has no sender");
        let sender = sender.ok_or_else(malformed)?;
        sender.check()?;
        let own = self.node.cluster_id();
        if !own.is_empty() && !sender.cluster_id.is_empty() && own != sender.cluster_id {
            let message = format!("{} belongs to another cluster", sender.cluster_addr);
            return Err(ClusterError::new(ErrorCode::OtherCluster, message));
        }
        let heard = self.node.directory.last_heard(&sender.cluster_addr);
        let known = heard.and_then(|heard| heard.introduction.sender);
        let is_other = known.is_some_and(|known| {
            known.db_id != 0 && sender.db_id != 0 && known.node_id != sender.node_id
        });
        if is_other || sender.node_id == self.node.config.cluster.node_id {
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
            let place = self.place_of(sender);
            place.is_some_and(|place| may_have_moved(&self.node, &place))
        })
    }

    /// The address under which a member was added, if the sender has a different one.
    fn place_of(&self, sender: &Sender) -> Option<String> {
        let raft = self.node.raft.view.borrow();
        let mut members = raft.members.iter();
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

    fn raft_for(&self, sender: Option<&Sender>, target: u64) -> Result<Raft, ClusterError> {
        self.known(sender)?;
        self.check_place(sender)?;
        let raft = self.raft()?;
        let own = self.node.raft.view.borrow().raft_id;
        match own == target {
            true => Ok(raft),
            false => Err(ClusterError::new(
                ErrorCode::WrongTarget,
                format!(
                    "{} has Raft id {own:016x}, not {target:016x}",
                    self.node.address()
                ),
            )),
        }
    }

    /// Rejects a copy of a member's disk, because it could vote a second time.
    fn check_place(&self, sender: Option<&Sender>) -> Result<(), ClusterError> {
        let Some(sender) = sender else {
            return Ok(());
        };
        let place = self.place_of(sender);
        match place.filter(|place| !may_have_moved(&self.node, place)) {
            None => Ok(()),
            Some(place) => Err(ClusterError::new(
                ErrorCode::SameNodeId,
                format!(
                    "{} uses the Raft id of {place}: its directory is a copy, or its address has changed",
                    sender.cluster_addr
                ),
            )),
        }
    }

    fn leading(&self, sender: Option<&Sender>) -> Result<Raft, ClusterError> {
        self.known(sender)?;
        match self.node.raft.view.borrow().is_leader {
            true => self.raft(),
            false => Err(ClusterError::new(
                ErrorCode::NotLeader,
                format!("{} is not the leader", self.node.address()),
            )),
        }
    }
}

fn not_ready(error: &dyn std::fmt::Display) -> ClusterError {
    ClusterError::new(ErrorCode::NotReady, error.to_string())
}

fn respond(value: &impl serde::Serialize) -> Result<Response<RaftAnswer>, Status> {
    Ok(Response::new(RaftAnswer {
        payload: encode(value)?.into(),
    }))
}
