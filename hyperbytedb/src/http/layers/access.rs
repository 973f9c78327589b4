//! Controls access to routes.

use std::net::IpAddr;
use std::sync::Arc;

use api_v2::{ApiError, ErrorCode};
use auth::{
    AuthError, AuthenticatedUser, Authenticator, Credentials, Forbidden, Identity, PublicRoutes,
    header_token,
};
use http_server::layers::{
    AuthGate, ClientAddress, HeadError, REPLICATED, check_replication_header, peer_credentials,
    query_string,
};
use hyper::header::{AUTHORIZATION, ORIGIN};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use migration_protocol::COPY_USER;
use proto::peer_auth::{PeerAuth, PeerTrust};
use replication::{Cluster, Duty};
use services::clients::Receipt;
use services::monitor::Statistics;
use storage::{Engine, Schema};

use super::first_admin::check_first_admin;
use super::flight;
use crate::http::client_writes::Refused;
use crate::http::common::client::ClientKind;
use crate::http::common::cors;
use crate::http::common::error::{HttpError, INACTIVE_TOKEN};
use crate::http::common::format::ResponseFormat;
use crate::http::common::request::{Admission, RequestParameters, client_actor};
use crate::http::common::response::ResponseBody;
use crate::http::dispatch::{check_head, count_request, count_response};
use crate::http::proxied::ProxyGuard;
use crate::http::refused_changes::FailedRequest;
use crate::http::route_table::{self, RouteAccess, RouteAction};
use crate::http::v1::write::{IMPORT_HEADER, WRITE_REFUSAL};

/// Requires credentials where a route needs them. Also rejects every request that can be rejected by its head alone,
/// before its body is read.
///
/// Waits for the cluster are boxed, so that they do not enlarge the future that every request allocates.
#[derive(Clone)]
pub struct HttpGate {
    pub authenticator: Arc<Authenticator>,
    pub proxy_guard: Arc<ProxyGuard>,
    pub engine: Arc<Engine>,
    /// `None` for a standalone node.
    pub cluster: Option<Arc<Cluster>>,
    /// The criteria by which peers are authenticated.
    pub peer_auth: PeerAuth,
    pub public_routes: PublicRoutes,
    /// Whether another member can turn this node's authentication on.
    pub may_be_secured_by_peers: bool,
    /// The address of the main port.
    pub own_address: Option<IpAddr>,
    pub statistics: Arc<Statistics>,
}

/// The access level that a path requires. Unknown paths require a user, too, so that anonymous clients cannot probe
/// for routes.
fn required_access(path: &str, method: &Method, public_routes: PublicRoutes) -> RouteAccess {
    if method == Method::OPTIONS {
        return RouteAccess::Public;
    }
    let route = route_table::find(path);
    route.map_or(RouteAccess::Users, |route| {
        route.access.effective(method, public_routes)
    })
}

/// Returns true if a request stores points. Its sender may drop them when it gets a 4xx.
fn is_write(request: &Parts) -> bool {
    let route = route_table::find(request.uri.path());
    request.method == Method::POST && route.is_some_and(|route| route.action.is_write())
}

/// Returns true if a request is about to be refused for lack of something that another node may have created or granted.
fn may_need_newer_schema(
    request: &Parts,
    identity: &Identity,
    head_check: &Result<(), HttpError>,
) -> bool {
    match head_check {
        Err(error) if error.status() == StatusCode::FORBIDDEN => is_write(request),
        Err(error) => error.is_database_not_found(),
        // The route checks this right only after it has read the body.
        Ok(()) => {
            !identity.is_admin() && request.headers.contains_key(IMPORT_HEADER) && is_write(request)
        }
    }
}

impl HttpGate {
    /// Identifies the client of a request, or returns the response that rejects it.
    async fn identify_client(&self, request: &Parts) -> Result<Admission, Response<ResponseBody>> {
        let refuse = |error: HttpError| {
            self.statistics.requests.add(1);
            self.statistics.authentication_failures.add(1);
            reject(request, &error, false)
        };

        // This comes first, because authentication may turn on while an open node's request is being identified.
        let is_proxied =
            self.proxy_guard.applies_to(&request.headers) && !self.is_proven_peer(request);
        if is_proxied {
            let access = required_access(request.uri.path(), &request.method, self.public_routes);
            self.proxy_guard.check(request, access).map_err(refuse)?;
        }

        let identity = self.identify(request).await.map_err(refuse)?;
        Ok(Admission {
            client: ClientKind::identified(request, &identity, &self.authenticator, &self.engine),
            identity,
            parameters: RequestParameters::from_request(request),
            is_proxied,
        })
    }

    /// Returns true if the sender has the cluster's secret or a certificate, and not merely the address of a node.
    fn is_proven_peer(&self, request: &Parts) -> bool {
        let credentials = peer_credentials(&request.headers, &request.extensions);
        self.cluster.is_some() && self.peer_auth.admit(credentials) == Ok(PeerTrust::Authenticated)
    }

    async fn identify(&self, request: &Parts) -> Result<Identity, HttpError> {
        if let Some(cluster) = &self.cluster
            && request.headers.contains_key(REPLICATED)
        {
            let caller = peer_credentials(&request.headers, &request.extensions).address;
            Box::pin(self.peer_auth.look_up(caller, || cluster.node_addresses())).await;
        }

        let path = request.uri.path();
        let peer =
            check_replication_header(&self.peer_auth, &request.headers, &request.extensions)?;
        let is_peer_request = match path {
            "/write" => peer.is_some(),
            "/cluster/nodes" => self.is_proven_peer(request),
            _ => false,
        };
        if is_peer_request && self.cluster.is_some() {
            // Authenticated nodes need no user.
            return Ok(Identity::Server);
        }

        let access = required_access(path, &request.method, self.public_routes);
        let action = || route_table::find(path).map(|route| route.action);
        if access == RouteAccess::Public {
            if action() == Some(RouteAction::Setup) && !self.engine.with_schema(Schema::has_admin) {
                // The set-up creates the first admin, so it is held to the same rules as `CREATE USER`.
                let identity = self.identify_user(request).await;
                if let Err(
                    error @ HttpError::Auth(
                        AuthError::NoAdminYet(_) | AuthError::FirstAdminMustBeLocal,
                    ),
                ) = identity
                {
                    return Err(error);
                }
            }
            return Ok(Identity::Anonymous);
        }

        let identity = self
            .identify_user(request)
            .await
            .map_err(|error| match error {
                HttpError::Auth(AuthError::InactiveToken)
                    if matches!(action(), Some(RouteAction::WriteV2 | RouteAction::DeleteV2)) =>
                {
                    let message = format!("{WRITE_REFUSAL}: {INACTIVE_TOKEN}");
                    ApiError::new(ErrorCode::Forbidden, message).into()
                }
                other => other,
            })?;

        if access == RouteAccess::Users || identity.is_admin() {
            return Ok(identity);
        }
        let error = match identity.name() {
            None => Forbidden::NoAdmin.into(),
            Some(_) => AuthError::AdminRequired {
                name: identity.display_name(),
                path: path.to_string(),
            }
            .into(),
        };
        self.log_if_refused(request, &identity, &error);
        Err(error)
    }

    fn log_if_refused(&self, request: &Parts, identity: &Identity, error: &HttpError) {
        let address = request.extensions.get::<ClientAddress>();
        let failed = FailedRequest {
            method: &request.method,
            path: request.uri.path(),
            parameters: &RequestParameters::from_request(request),
            actor: client_actor(identity, address.map(|address| address.0), &request.headers),
        };
        failed.log_if_refused(error, &self.engine);
    }

    /// Checks the credentials of a request. If they are refused, they may have just been created through another node.
    async fn authenticate(&self, request: &Parts, query: &str) -> Result<Identity, AuthError> {
        let cluster = match self.cluster.as_deref() {
            Some(cluster) if self.authenticator.is_enabled() => cluster,
            _ => return self.authenticator.identify(request, query).await,
        };
        let seen_index = cluster.applied_index();
        let refusal = match self.authenticator.identify(request, query).await {
            Err(error) if error.depends_on_schema() => error,
            outcome => return outcome,
        };

        let mut has_changed = cluster.catch_up_after_miss(seen_index).await;
        if is_write(request) {
            // An excluded node may have caught up with another cluster than the one that has the user.
            has_changed = cluster.check_duty(Duty::WritePoints).and(has_changed);
        }

        match has_changed {
            Ok(true) => self.authenticator.identify(request, query).await,
            Err(_) if header_token(&request.headers).is_some() => Err(AuthError::UnconfirmedToken),
            Err(_) if is_write(request) => Err(AuthError::UnconfirmedLogin),
            _ => Err(refusal),
        }
    }

    /// Identifies the user of a request. An anonymous one passes only if it may become the first admin.
    async fn identify_user(&self, request: &Parts) -> Result<Identity, HttpError> {
        let identity = self.identify_with_cluster(request).await?;

        // The console asks for the session before it offers to create the first admin, and then shows the refusal.
        let is_session = || {
            route_table::find(request.uri.path())
                .is_some_and(|route| route.action == RouteAction::Session)
        };
        if identity == Identity::Anonymous && !is_session() {
            check_first_admin(request, self.own_address, &self.engine)?;
        }
        Ok(identity)
    }

    /// Identifies the user of a request. If this node has no admin, it first catches up with the cluster: the node may
    /// merely have been wiped, restored or just started, and a stranger could otherwise create an admin for all nodes.
    async fn identify_with_cluster(&self, request: &Parts) -> Result<Identity, HttpError> {
        if let Some(cluster) = &self.cluster
            && (self.authenticator.is_enabled() || self.may_be_secured_by_peers)
        {
            // The user may have been dropped, or the cluster secured, while this node was down.
            Box::pin(cluster.wait_for_first_catch_up()).await;
        }
        let query = query_string(&request.uri, &request.extensions);
        let identity = self.authenticate(request, query).await?;
        if identity == Identity::Server && is_copy_user(request) {
            return Ok(Identity::User(Arc::new(AuthenticatedUser::unprivileged(
                COPY_USER,
            ))));
        }
        if identity != Identity::Anonymous {
            return Ok(identity);
        }
        let Some(cluster) = &self.cluster else {
            return Ok(identity);
        };
        let result = Box::pin(cluster.catch_up()).await;
        result.map_err(|error| AuthError::NoAdminYet(error.to_string()))?;
        let identity = self.authenticator.identify(request, query).await?;
        if identity == Identity::Anonymous {
            // The cluster that has the users may be another one.
            let refusal = cluster.check_duty(Duty::ReadSchema).err();
            let refusal = refusal.map(|error| error.to_string());
            if let Some(reason) = refusal.or_else(|| cluster.unconfirmed_warning()) {
                return Err(AuthError::NoAdminYet(reason).into());
            }
        }
        Ok(identity)
    }
}

/// Returns true if the request is sent as `COPY_USER`, the user that marks writes forwarded during a migration. This
/// works even if authentication is off.
fn is_copy_user(request: &Parts) -> bool {
    let query = || query_string(&request.uri, &request.extensions);
    request.headers.contains_key(AUTHORIZATION)
        && matches!(
            Credentials::from_request(request, query()),
            Ok(Credentials::Password { user, .. }) if user == COPY_USER
        )
}

fn reject(request: &Parts, error: &HttpError, pretty: bool) -> Response<ResponseBody> {
    let mut response = error.to_response(ResponseFormat::from_headers(&request.headers, pretty));
    if let Some(origin) = request.headers.get(ORIGIN) {
        cors::allow_origin(origin.clone(), response.headers_mut());
    }
    response
}

impl AuthGate<ResponseBody> for HttpGate {
    type Extension = Admission;

    async fn admit(&self, request: &Parts) -> Result<Admission, Response<ResponseBody>> {
        if let Some(error) = request.extensions.get::<HeadError>() {
            self.statistics.requests.add(1);
            self.statistics.client_errors.add(1);
            return Err(reject(request, &HttpError::Head(*error), false));
        }
        // No credentials would help, so none are asked for.
        if let Some(response) = flight::refusal(request.uri.path()) {
            self.statistics.requests.add(1);
            self.statistics.client_errors.add(1);
            return Err(response);
        }

        let mut admission = self.identify_client(request).await?;
        let mut result = check_head(request, &admission, &self.engine);
        if let Some(cluster) = &self.cluster
            && may_need_newer_schema(request, &admission.identity, &result)
        {
            let caught_up = Box::pin(cluster.catch_up()).await;
            result = match cluster.check_duty(Duty::WritePoints).and(caught_up) {
                Ok(()) => {
                    // The user may have gained rights, or lost the password.
                    admission = Box::pin(self.identify_client(request)).await?;
                    check_head(request, &admission, &self.engine)
                }
                Err(error) => Err(error.into()),
            };
        }

        result.map_err(|error| {
            self.log_if_refused(request, &admission.identity, &error);
            count_request(request.uri.path(), &request.method, &self.statistics);
            let pretty = admission.parameters.get("pretty") == Some("true");
            let mut response = reject(request, &error, pretty);
            admission.client.mark(&mut response);
            response.extensions_mut().insert(Refused {
                identity: admission.identity.clone(),
                receipt: Receipt::default(),
                is_from_peer: false,
            });
            count_response(response.status(), &self.statistics);
            response
        })?;
        Ok(admission)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_depends_on_the_config_and_unknown_paths_require_a_user() {
        let closed = PublicRoutes::default();
        let open = PublicRoutes {
            metrics: true,
            statements: true,
        };
        let access = |path, public_routes| required_access(path, &Method::GET, public_routes);
        assert_eq!(access("/ping", closed), RouteAccess::Public);
        assert_eq!(access("/query", open), RouteAccess::Users);
        assert_eq!(access("/surprise", open), RouteAccess::Users);
        assert_eq!(access("/metrics", open), RouteAccess::Public);
        assert_eq!(access("/metrics", closed), RouteAccess::Users);
        assert_eq!(access("/api/v1/statements", closed), RouteAccess::Admins);
        assert_eq!(access("/api/v1/statements", open), RouteAccess::Public);
        let reset = required_access("/api/v1/statements", &Method::DELETE, open);
        assert_eq!(reset, RouteAccess::Admins);
        for path in [
            "/api/v1/continuous_queries",
            "/api/v1/storage",
            "/api/v1/compact",
            "/api/v1/files",
            "/api/v1/backup",
            "/api/v1/repair",
            "/api/v1/export",
        ] {
            assert_eq!(access(path, open), RouteAccess::Admins, "{path}");
        }
        assert_eq!(access("/debug/vars", open), RouteAccess::Admins);
        assert_eq!(access("/internal/drain", open), RouteAccess::Admins);
        let preflight = required_access("/query", &Method::OPTIONS, closed);
        assert_eq!(preflight, RouteAccess::Public);
    }
}
