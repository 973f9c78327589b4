//! The management routes of InfluxDB 2.x, below `/api/v2/`, and its logins for 1.x clients, below `/private/`.
//!
//! The HTTP layers authenticate a request before it gets here. `routes` then checks the right that its route needs, and
//! calls a handler in the module of the resource. `request`, `page`, `json` and `error` are what the handlers share.
//! The bodies are the types of the crate `api-types`.
//!
//! Apart from dashboards, the crate stores nothing. It presents the schema in InfluxDB's terms: a bucket is a retention policy, a user
//! is a user of InfluxQL, and there is exactly one organization. A handler reads the schema of this node, and makes its
//! changes as schema changes, which a cluster orders through Raft. The schema is not locked between a handler's checks
//! and its change.

mod authorizations;
mod buckets;
mod dashboards;
mod error;
pub mod json;
mod logins;
mod mappings;
mod organization;
mod page;
mod passwords;
mod permissions;
mod remotes;
mod replications;
mod request;
mod routes;
mod secrets;
mod tasks;
mod users;

use std::sync::Arc;

use auth::Identity;
use change_log::Actor;
use hyper::Method;
use replication::SchemaChanger;
use scheduler::TaskService;
use services::securing::Securing;
use storage::{Engine, OrganizationChange, Schema, SchemaChange, StreamChange};
use streams::StreamService;

pub use self::dashboards::{DashboardStore, may_use as may_use_dashboard};
pub use api_types::{RetentionRule, V2_BUCKETS_HEADER};
pub use buckets::rule_options;
pub use error::{ApiError, ErrorCode};
pub use organization::check_organization;
pub use page::Page;
pub use request::{ApiRequest, ApiResponse, format_body, format_time, max_body_bytes, parse_id};

/// Serves the management routes.
#[derive(Clone)]
pub struct Management {
    pub engine: Arc<Engine>,
    pub changes: SchemaChanger,
    pub securing: Securing,
    pub tasks: TaskService,
    pub streams: StreamService,
    pub dashboards: DashboardStore,
}

impl Management {
    /// Serves a request on the calling thread, which must be allowed to block.
    ///
    /// # Errors
    /// When the request is invalid, a right is missing, or the cluster cannot agree on a change now.
    pub fn handle(&self, mut request: ApiRequest) -> Result<ApiResponse, ApiError> {
        if request.method != Method::GET && request.path != "setup" {
            // A lagging node must not let a revoked token or a replaced password make a change for all nodes.
            self.changes.catch_up_for_change()?;
            request
                .identity
                .check_password(&self.engine)
                .map_err(|error| ApiError::new(ErrorCode::Unauthorized, error.to_string()))?;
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

    /// Changes a remote or a replication stream on all nodes, in the same way as [`Management::apply`].
    fn change_streams(&self, change: StreamChange, actor: &Actor) -> Result<(), ApiError> {
        self.engine.check_stream_change(&change)?;
        Ok(self.changes.apply(&SchemaChange::Stream(change), actor)?)
    }

    /// Applies a change on all nodes. A dry run on this node gives a typed error, whereas a cluster reports only its
    /// text.
    fn apply(&self, change: OrganizationChange, actor: &Actor) -> Result<(), ApiError> {
        self.engine.check_change(&change)?;
        Ok(self
            .changes
            .apply(&SchemaChange::Organization(change), actor)?)
    }
}
