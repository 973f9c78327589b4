//! Controls access to routes.

use std::sync::Arc;

use auth::{AuthError, Credentials, Exposed, Forbidden, Identity, Person, Users};
use http_server::layers::{Gate, HeadError, PeerCertificate, Peers};
use hyper::header::{AUTHORIZATION, ORIGIN};
use hyper::http::request::Parts;
use hyper::{Method, Response};
use migration_protocol::COPY_USER;
use replication::Cluster;
use services::monitor::Statistics;
use storage::Engine;

use crate::http::common::cors;
use crate::http::common::error::HttpError;
use crate::http::common::format::Format;
use crate::http::common::request::{Admitted, Parameters};
use crate::http::common::response::AnswerBody;
use crate::http::dispatch::{check_head, count_answer, count_request};
use crate::http::route_table::{self, Access};

/// Requires credentials where a route needs them. Also rejects every request that can be rejected by its head alone,
/// before its body is read.
#[derive(Clone)]
pub struct HttpGate {
    pub users: Arc<Users>,
    pub engine: Arc<Engine>,
    /// `None` for a standalone node.
    pub cluster: Option<Arc<Cluster>>,
    /// The criteria for trusted nodes.
    pub peers: Peers,
    pub exposed: Exposed,
    pub statistics: Arc<Statistics>,
}

/// The users that may access a path. Unknown paths require a user, too, so that anonymous clients cannot probe for
/// routes.
fn access_of(path: &str, method: &Method, exposed: Exposed) -> Access {
    if method == Method::OPTIONS {
        return Access::Anybody;
    }
    let route = route_table::find(path);
    route.map_or(Access::Users, |route| {
        route.access.in_force(method, exposed)
    })
}

impl HttpGate {
    async fn identify(&self, request: &Parts) -> Result<Identity, HttpError> {
        let path = request.uri.path();
        let peer = self
            .peers
            .check::<PeerCertificate>(&request.headers, &request.extensions)?;
        let is_node = self
            .peers
            .knows::<PeerCertificate>(&request.headers, &request.extensions);
        let of_nodes = match path {
            "/write" => peer.is_some(),
            "/cluster/nodes" => is_node,
            _ => false,
        };
        if of_nodes && self.cluster.is_some() {
            // Authenticated nodes need no user.
            return Ok(Identity::Server);
        }
        let access = access_of(path, &request.method, self.exposed);
        if access == Access::Anybody {
            return Ok(Identity::Nobody);
        }
        let identity = self.identify_user(request).await?;
        if access == Access::Users || identity.is_admin() {
            return Ok(identity);
        }
        Err(match identity.name() {
            None => Forbidden::NoAdmin.into(),
            Some(name) => AuthError::AdminRequired {
                name: name.to_string(),
                path: path.to_string(),
            }
            .into(),
        })
    }
}

impl HttpGate {
    /// Identifies the user of a request. A node without an admin may have been wiped, restored or just started. It
    /// therefore asks the cluster whether there is one, because otherwise a stranger could create an admin for all
    /// nodes.
    async fn identify_user(&self, request: &Parts) -> Result<Identity, HttpError> {
        if let Some(cluster) = self.cluster.as_ref().filter(|_| self.users.are_required()) {
            // The user may have been dropped while this node was down.
            cluster.wait_for_first_catch_up().await;
        }
        let identity = self.users.identify(request).await?;
        if identity == Identity::Server && is_copy_user(request) {
            return Ok(Identity::Person(Arc::new(Person::unprivileged(COPY_USER))));
        }
        let Some(cluster) = self
            .cluster
            .as_ref()
            .filter(|_| identity == Identity::Nobody)
        else {
            return Ok(identity);
        };
        let known = cluster.catch_up().await;
        known.map_err(|error| AuthError::NoAdminYet(error.to_string()))?;
        Ok(self.users.identify(request).await?)
    }
}

/// Even without authentication, the name of this user marks the copies of a migration.
fn is_copy_user(request: &Parts) -> bool {
    request.headers.contains_key(AUTHORIZATION)
        && matches!(Credentials::of(request), Ok(Credentials::Password { user, .. }) if user == COPY_USER)
}

fn refuse(request: &Parts, error: &HttpError, pretty: bool) -> Response<AnswerBody> {
    let mut answer = error.answer(Format::of(&request.headers, pretty));
    if let Some(origin) = request.headers.get(ORIGIN) {
        cors::allow(origin.clone(), answer.headers_mut());
    }
    answer
}

impl Gate<AnswerBody> for HttpGate {
    type Pass = Admitted;

    async fn admit(&self, request: &Parts) -> Result<Admitted, Response<AnswerBody>> {
        if let Some(error) = request.extensions.get::<HeadError>() {
            self.statistics.requests.add(1);
            self.statistics.client_errors.add(1);
            return Err(refuse(request, &HttpError::Head(*error), false));
        }
        let identity = self.identify(request).await.map_err(|error| {
            self.statistics.requests.add(1);
            self.statistics.authentication_failures.add(1);
            refuse(request, &error, false)
        })?;
        let admitted = Admitted {
            identity,
            parameters: Parameters::of(request),
        };
        let mut checked = check_head(request, &admitted, &self.engine);
        if let (Some(cluster), Err(error)) = (&self.cluster, &checked)
            && error.is_of_missing_database()
        {
            // The database may have been created through another node.
            checked = match cluster.catch_up().await {
                Ok(()) => check_head(request, &admitted, &self.engine),
                Err(error) => Err(error.into()),
            };
        }
        checked.map_err(|error| {
            count_request(request.uri.path(), &request.method, &self.statistics);
            let pretty = admitted.parameters.get("pretty") == Some("true");
            let answer = refuse(request, &error, pretty);
            count_answer(answer.status(), &self.statistics);
            answer
        })?;
        Ok(admitted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_opens_routes_and_unknown_ones_are_for_users() {
        let closed = Exposed::default();
        let open = Exposed {
            metrics: true,
            statements: true,
        };
        let of = |path, exposed| access_of(path, &Method::GET, exposed);
        assert_eq!(of("/ping", closed), Access::Anybody);
        assert_eq!(of("/query", open), Access::Users);
        assert_eq!(of("/surprise", open), Access::Users);
        assert_eq!(of("/metrics", open), Access::Anybody);
        assert_eq!(of("/metrics", closed), Access::Users);
        assert_eq!(of("/api/v1/statements", closed), Access::Admins);
        assert_eq!(of("/api/v1/statements", open), Access::Anybody);
        let reset = access_of("/api/v1/statements", &Method::DELETE, open);
        assert_eq!(reset, Access::Admins);
        for path in [
            "/api/v1/continuous_queries",
            "/api/v1/storage",
            "/api/v1/compact",
            "/api/v1/files",
            "/api/v1/backup",
            "/api/v1/export",
        ] {
            assert_eq!(of(path, open), Access::Admins, "{path}");
        }
        assert_eq!(of("/debug/vars", open), Access::Admins);
        assert_eq!(of("/internal/drain", open), Access::Admins);
        let preflight = access_of("/query", &Method::OPTIONS, closed);
        assert_eq!(preflight, Access::Anybody);
    }
}
