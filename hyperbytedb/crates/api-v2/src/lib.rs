//! The management routes of InfluxDB 2.x, below `/api/v2/`. The HTTP layers have authenticated a request before it gets
//! here, and `routes` checks the right that its route needs.

mod authorizations;
mod buckets;
mod error;
pub mod json;
mod logins;
mod mappings;
mod organization;
mod page;
mod permissions;
mod remotes;
mod replications;
mod request;
mod routes;
mod tasks;
mod users;

use std::sync::Arc;

use auth::Identity;
use hyper::Method;
use replication::SchemaChanger;
use scheduler::TaskService;
use storage::{Engine, OrganizationChange, Schema, SchemaChange, StreamChange};
use streams::StreamService;

pub use buckets::RetentionRule;
pub use error::{ApiError, ErrorCode};
pub use organization::check_organization;
pub use page::Page;
pub use request::{ApiRequest, ApiResponse, format_time, max_body_bytes, parse_id};

/// Serves the management routes.
#[derive(Clone)]
pub struct Management {
    pub engine: Arc<Engine>,
    pub changes: SchemaChanger,
    pub tasks: TaskService,
    pub streams: StreamService,
}

impl Management {
    /// Serves a request on the calling thread, which must be allowed to block.
    ///
    /// # Errors
    /// When the request is invalid, a right is missing, or the cluster cannot agree on a change now.
    pub fn handle(&self, mut request: ApiRequest) -> Result<ApiResponse, ApiError> {
        if request.method != Method::GET && request.path != "setup" {
            // A lagging node must not let a revoked token make a change for all nodes.
            self.changes.catch_up_for_change()?;
            request.identity = self
                .engine
                .with_schema(|schema| request.identity.refreshed(schema));
        }
        routes::serve(self, &request)
    }

    /// Runs `read` on the schema with the rights that the sender has in it.
    fn read<T>(&self, request: &ApiRequest, read: impl FnOnce(&Schema, &Identity) -> T) -> T {
        self.engine
            .with_schema(|schema| read(schema, &request.identity.refreshed(schema)))
    }

    fn change_streams(&self, change: StreamChange) -> Result<(), ApiError> {
        self.engine.check_stream_change(&change)?;
        Ok(self.changes.apply(&SchemaChange::Stream(change))?)
    }

    fn apply(&self, change: OrganizationChange) -> Result<(), ApiError> {
        self.engine.check_change(&change)?;
        Ok(self.changes.apply(&SchemaChange::Organization(change))?)
    }
}
