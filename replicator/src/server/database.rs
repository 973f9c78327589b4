//! Serves the requests of this node's database.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use proto::v1::replicator_server::Replicator;
use proto::v1::{
    AcceptedLosses, ChangeMembersRequest, ChangeMembersResponse, CompareRequest, CompareResponse,
    DrainRequest, DrainResponse, MeasurementName, MembersRequest, MembersResponse, ProposeRequest,
    ProposeResponse, ReadIndexRequest, ReadIndexResponse, StatusRequest, StatusResponse,
};
use tonic::{Request, Response, Status};

use crate::anti_entropy::compare::compare;
use crate::cluster::members::handover::hand_over;
use crate::lifecycle::accept_loss::accept_loss;
use crate::lifecycle::change_members;
use crate::node::Node;
use crate::schema::{propose, read_index};
use crate::status;

/// The gRPC service for the database.
pub struct ReplicatorService {
    pub node: Arc<Node>,
}

#[tonic::async_trait]
impl Replicator for ReplicatorService {
    async fn propose(
        &self,
        request: Request<ProposeRequest>,
    ) -> Result<Response<ProposeResponse>, Status> {
        let response = propose::propose(&self.node, request.into_inner()).await?;
        Ok(Response::new(response))
    }

    async fn read_index(
        &self,
        _request: Request<ReadIndexRequest>,
    ) -> Result<Response<ReadIndexResponse>, Status> {
        let index = read_index::read_index(&self.node).await?;
        Ok(Response::new(ReadIndexResponse { index }))
    }

    async fn status(
        &self,
        _request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        Ok(Response::new(status::status(&self.node)))
    }

    async fn members(
        &self,
        _request: Request<MembersRequest>,
    ) -> Result<Response<MembersResponse>, Status> {
        let mut nodes = vec![status::local_status(&self.node)];
        nodes.extend(status::peer_statuses(&self.node));
        let state = self.node.database_status.state.borrow().clone();
        Ok(Response::new(MembersResponse {
            nodes,
            member_list: state.and_then(|state| state.member_list),
        }))
    }

    async fn change_members(
        &self,
        request: Request<ChangeMembersRequest>,
    ) -> Result<Response<ChangeMembersResponse>, Status> {
        let response = change_members(&self.node, request.into_inner()).await?;
        Ok(Response::new(response))
    }

    async fn drain(
        &self,
        _request: Request<DrainRequest>,
    ) -> Result<Response<DrainResponse>, Status> {
        self.node.is_draining.store(true, Ordering::Relaxed);
        if self.node.raft.view.borrow().is_leader {
            hand_over(&self.node).await;
        }
        let queue = self.node.replication.queue.read().clone();
        let remaining = queue.map_or(0, |queue| {
            let now = queue.now_ms();
            queue.read(|queue| {
                let peers = queue.peers().keys();
                peers.map(|peer| queue.lag(peer, now).0).max().unwrap_or(0)
            })
        });
        Ok(Response::new(DrainResponse { remaining }))
    }

    async fn accept_loss(
        &self,
        request: Request<MeasurementName>,
    ) -> Result<Response<AcceptedLosses>, Status> {
        let accepted = accept_loss(&self.node, request.into_inner()).await?;
        Ok(Response::new(accepted))
    }

    async fn compare(
        &self,
        request: Request<CompareRequest>,
    ) -> Result<Response<CompareResponse>, Status> {
        Ok(Response::new(
            compare(&self.node, &request.into_inner()).await,
        ))
    }
}
