//! The single table of routes. The middleware, access control, the metrics and the manual all use it.

mod entries;
mod manual;

use auth::PublicRoutes;
use http_server::layers::RequestClass;
use hyper::header::CONTENT_TYPE;
use hyper::{HeaderMap, Method};
use proto::frame;
use replication::Duty;
use services::monitor::{Counter, Statistics};

pub use self::entries::ROUTES;
pub use self::manual::render_docs;
use super::common::error::HttpError;
use super::common::prometheus_path::PrometheusPath;

/// A path and its properties.
pub struct Route {
    pub path: &'static str,
    /// The allowed methods, formatted as for the `Allow` header.
    pub methods: &'static str,
    pub action: RouteAction,
    /// The class that decides which limits apply.
    pub class: RequestClass,
    pub access: RouteAccess,
    /// What the node's member state must allow. Queries and writes are checked by their services instead.
    pub duty: Option<Duty>,
    /// InfluxDB's counter for requests to this route.
    pub counter: Option<fn(&Statistics) -> &Counter>,
    /// The route's description in docs/reference/http.md.
    pub description: &'static str,
    /// Shell commands that a test runs against a standalone node; empty if there is no example.
    pub example: &'static str,
}

/// The handler of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteAction {
    Query,
    Sql,
    Write,
    Ping,
    Status,
    Health,
    Ready,
    WriteV2,
    WriteV3,
    QueryV2,
    DeleteV2,
    BucketsV2,
    BucketV2,
    /// A route of the crate `api-v2` that InfluxDB 1.x does not have.
    Management,
    Setup,
    SignIn,
    SignOut,
    PrometheusWrite,
    PrometheusRead,
    Promql(PromqlRoute),
    Session,
    Precautions,
    Warnings,
    Takeover,
    Statements,
    Clients,
    ContinuousQueries,
    Storage,
    Compact,
    Backup,
    Repair,
    Export,
    Iceberg,
    IcebergCatalog,
    Import,
    Merge,
    Correct,
    Digest,
    Migration,
    Cardinality,
    Console,
    DashboardBookmark,
    Root,
    Files,
    Metrics,
    DebugVars,
    LogLevel,
    Cluster(ClusterOperation),
}

impl RouteAction {
    /// Returns true if the route stores the points in a request's body.
    #[must_use]
    pub fn is_write(self) -> bool {
        matches!(
            self,
            Self::Write | Self::WriteV2 | Self::WriteV3 | Self::PrometheusWrite | Self::Import
        )
    }

    /// Returns true if the route runs queries. It changes nothing without asking `HttpRequest::check_may_change`.
    #[must_use]
    pub fn is_query(self) -> bool {
        matches!(
            self,
            Self::Query | Self::QueryV2 | Self::Sql | Self::PrometheusRead | Self::Promql(_)
        )
    }
}

/// A route below `/prometheus/` that only reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PromqlRoute {
    Query,
    QueryRange,
    Series,
    Labels,
    LabelValues,
    BuildInfo,
    Metadata,
    Rules,
}

/// The operation of a route below `/cluster/`, or of `/internal/drain`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterOperation {
    Metrics,
    Nodes,
    Leader,
    Replicas,
    AddNode,
    RemoveNode,
    AcceptLoss,
    Drain,
}

/// Who may access a route when authentication is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteAccess {
    Public,
    /// The handler itself checks privileges on databases.
    Users,
    Admins,
    /// Public by default. If `metrics.require_auth` is set, any authenticated user has access.
    Metrics,
    /// Admins only, except that `GET` is public unless `statement_summary.require_auth` is set.
    Statements,
}

impl RouteAccess {
    /// Resolves the access for a method under the given configuration to `Public`, `Users` or `Admins`.
    pub fn effective(self, method: &Method, public_routes: PublicRoutes) -> Self {
        match self {
            RouteAccess::Metrics if public_routes.metrics => RouteAccess::Public,
            RouteAccess::Metrics => RouteAccess::Users,
            RouteAccess::Statements if public_routes.statements && method == Method::GET => {
                RouteAccess::Public
            }
            RouteAccess::Statements => RouteAccess::Admins,
            access => access,
        }
    }

    fn description(self) -> &'static str {
        match self {
            RouteAccess::Public => "anyone",
            RouteAccess::Users => "users",
            RouteAccess::Admins => "admins",
            RouteAccess::Metrics => "anyone; only users if `metrics.require_auth` is on",
            RouteAccess::Statements => {
                "admins; anyone may `GET` if `statement_summary.require_auth` is off"
            }
        }
    }
}

impl Route {
    const fn new(path: &'static str, methods: &'static str, action: RouteAction) -> Self {
        Self {
            path,
            methods,
            action,
            class: RequestClass::Other,
            access: RouteAccess::Users,
            duty: None,
            counter: None,
            description: "",
            example: "",
        }
    }

    /// A route for operators.
    const fn for_admins(path: &'static str, methods: &'static str, action: RouteAction) -> Self {
        Self {
            access: RouteAccess::Admins,
            ..Self::new(path, methods, action)
        }
    }

    /// A management route of InfluxDB 2.x.
    const fn management(path: &'static str, methods: &'static str) -> Self {
        Self {
            duty: Some(Duty::ReadSchema),
            ..Self::new(path, methods, RouteAction::Management)
        }
    }

    /// A route of Prometheus' API that only reads.
    const fn promql(path: &'static str, methods: &'static str, route: PromqlRoute) -> Self {
        Self {
            duty: Some(Duty::ReadPoints),
            ..Self::new(path, methods, RouteAction::Promql(route))
        }
    }

    /// A health check route, which is exempt from all limits.
    const fn probe(path: &'static str, methods: &'static str, action: RouteAction) -> Self {
        Self {
            class: RequestClass::Probe,
            access: RouteAccess::Public,
            ..Self::new(path, methods, action)
        }
    }

    /// # Errors
    /// When the route does not support this method.
    pub fn check_method(&self, method: &Method) -> Result<(), HttpError> {
        let mut allowed = self.methods.as_bytes().split(|byte| *byte == b',');
        if allowed.any(|name| name.trim_ascii_start() == method.as_str().as_bytes()) {
            Ok(())
        } else {
            Err(HttpError::MethodNotAllowed(self.methods))
        }
    }
}

/// Marks a route whose last segment is an id. The id may contain slashes.
const ID_PLACEHOLDER: &str = "{id}";

/// The prefix of all routes of InfluxDB 2.x.
pub const V2_BASE_PATH: &str = "/api/v2/";

/// The part of a path of InfluxDB 2.x that follows its prefix; `None` for other paths.
#[must_use]
pub fn v2_path(path: &str) -> Option<&str> {
    let private = path
        .strip_prefix("/private/")
        .filter(|rest| rest.starts_with("legacy/"));
    path.strip_prefix(V2_BASE_PATH).or(private)
}

/// InfluxDB 2.x ignores a final slash, whereas 1.x does not.
#[must_use]
pub fn without_final_slash(path: &str) -> &str {
    let shorter = path.strip_suffix('/');
    shorter
        .filter(|path| v2_path(path).is_some())
        .unwrap_or(path)
}

/// The route of a path.
#[must_use]
pub fn find(path: &str) -> Option<&'static Route> {
    if let Some(path) = PrometheusPath::parse(path) {
        return ROUTES.iter().find(|route| path.matches(route.path));
    }

    let path = without_final_slash(path);
    let exact = ROUTES.iter().find(|route| route.path == path);
    exact.or_else(|| {
        let mut routes = ROUTES.iter();
        routes.find(|route| match_id_segment(route, path).is_some_and(|id| !id.is_empty()))
    })
}

/// The route of a path.
///
/// # Errors
/// When there is none.
pub fn require(path: &str) -> Result<&'static Route, HttpError> {
    match find(path) {
        Some(route) => Ok(route),
        None if path.starts_with("/api/v3/query_") => Err(HttpError::QueryV3),
        None => Err(HttpError::NotFound),
    }
}

fn match_id_segment<'a>(route: &Route, path: &'a str) -> Option<&'a str> {
    path.strip_prefix(route.path.strip_suffix(ID_PLACEHOLDER)?)
}

/// The id segment of a request path, not yet percent-decoded.
#[must_use]
pub fn id_segment(path: &str) -> &str {
    let mut routes = ROUTES.iter();
    routes
        .find_map(|route| match_id_segment(route, without_final_slash(path)))
        .unwrap_or_default()
}

/// The path as a metric label. All unknown paths share the label `other`, which bounds the number of values.
#[must_use]
pub fn metric_label(path: &str) -> &'static str {
    find(path).map_or("other", |route| route.path)
}

/// Returns true if a request contains WAL entries.
pub fn has_wal_entries(headers: &HeaderMap) -> bool {
    headers
        .get(CONTENT_TYPE)
        .is_some_and(|value| value.as_bytes() == frame::CONTENT_TYPE.as_bytes())
}

/// The class of a request, which decides the limits that apply.
#[must_use]
pub fn request_class(path: &str, headers: &HeaderMap) -> RequestClass {
    match find(path) {
        Some(route) if route.action == RouteAction::Write && has_wal_entries(headers) => {
            RequestClass::Peer
        }
        Some(route) => route.class,
        None => RequestClass::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_found_by_full_path_including_id_segments() {
        assert_eq!(find("/write").unwrap().methods, "POST, OPTIONS");
        assert!(find("/writes").is_none());
        assert_eq!(
            metric_label("/api/v2/buckets/d/week"),
            "/api/v2/buckets/{id}"
        );
        assert_eq!(id_segment("/api/v2/buckets/d/week"), "d/week");
        assert_eq!(metric_label("/api/v2/buckets/"), "/api/v2/buckets");
        assert_eq!(id_segment("/api/v2/buckets/12/"), "12");
        assert!(find("/write/").is_none());
        assert_eq!(metric_label("/surprise"), "other");
        let query = find("/query").unwrap();
        assert!(query.check_method(&Method::GET).is_ok());
        assert!(query.check_method(&Method::PUT).is_err());
    }
}
