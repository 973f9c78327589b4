//! Translates the requests of the ClickHouse port for the middleware stack.

use std::convert::Infallible;
use std::future::Future;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use auth::Credentials;
use clickhouse_http::{Login, RequestHead};
use http_server::layers::{LongQuery, REPLICATED, query_string};
use hyper::body::{Body, Incoming};
use hyper::header::HeaderValue;
use hyper::http::request::Parts;
use hyper::http::uri::PathAndQuery;
use hyper::{Method, Request, Response, Uri};
use tower::Service;

use super::response;
use super::statement::{ClickHouseBackends, StatementCall};
use crate::http::service::{BoxedBody, HttpService};

/// The service behind the ClickHouse port.
#[derive(Clone)]
pub struct ClickHouseService {
    stack: HttpService,
    backends: Arc<ClickHouseBackends>,
}

/// What a request asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Endpoint {
    Ping,
    Statement,
    /// A browser asks whether a page may send statements.
    Preflight,
    Unknown,
}

impl Endpoint {
    fn new(request: &Parts, has_statement: bool) -> Self {
        match (request.uri.path(), &request.method) {
            ("/ping", _) => Self::Ping,
            ("/", &Method::GET | &Method::HEAD) if !has_statement => Self::Ping,
            ("/", &Method::OPTIONS) => Self::Preflight,
            ("/", _) => Self::Statement,
            _ => Self::Unknown,
        }
    }

    /// The route of the main port whose methods, access rules, limits and metrics apply.
    fn route(self) -> &'static str {
        match self {
            Self::Ping => "/ping",
            Self::Statement | Self::Preflight => "/api/v1/sql",
            Self::Unknown => "/unknown-clickhouse-path",
        }
    }
}

impl ClickHouseService {
    /// `stack` must end in a [`ClickHouseSwitch`](super::ClickHouseSwitch).
    #[must_use]
    pub fn new(stack: HttpService, backends: ClickHouseBackends) -> Self {
        Self {
            stack,
            backends: Arc::new(backends),
        }
    }
}

impl Service<Request<Incoming>> for ClickHouseService {
    type Response = Response<BoxedBody>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<BoxedBody>, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.stack.poll_ready(context)
    }

    fn call(&mut self, request: Request<Incoming>) -> Self::Future {
        let (mut request, body) = request.into_parts();
        let query = query_string(&request.uri, &request.extensions);
        let mut head = RequestHead::new(query, &request.headers);
        let endpoint = Endpoint::new(&request, head.has_query() || !body.is_end_stream());
        let compresses = head.compresses_response;
        translate(&mut request, endpoint, &mut head);
        if endpoint == Endpoint::Statement {
            let backends = self.backends.clone();
            request.extensions.insert(StatementCall { head, backends });
        }
        let response = self.stack.call(Request::from_parts(request, body));
        Box::pin(async move {
            let mut response = response.await?;
            if !response.status().is_success() {
                response::rewrite_error(&mut response, compresses);
            } else if endpoint == Endpoint::Ping {
                response::rewrite_ping(&mut response);
            }
            response::rewrite_server_headers(response.headers_mut());
            Ok(response)
        })
    }
}

/// Moves the credentials and the id to where the layers look for them, and removes whatever they could misread.
fn translate(request: &mut Parts, endpoint: Endpoint, head: &mut RequestHead) {
    // The authority stays, because the origin check needs it in HTTP/2.
    let mut uri = mem::take(&mut request.uri).into_parts();
    uri.path_and_query = Some(PathAndQuery::from_static(endpoint.route()));
    request.uri = Uri::from_parts(uri).unwrap_or_else(|_| Uri::from_static(endpoint.route()));
    request.extensions.remove::<LongQuery>();
    // Peers do not use this port, and their bodies may be larger.
    request.headers.remove(REPLICATED);
    if let Some(Login { user, password }) = head.login.take() {
        request
            .extensions
            .insert(Credentials::Password { user, password });
    }
    // The layer that assigns ids replaces one that is not safe in logs and headers.
    if let Some(Ok(id)) = head.query_id.take().map(HeaderValue::try_from) {
        request.headers.insert(response::REQUEST_ID, id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::route_table::{self, RouteAction};

    #[test]
    fn endpoints_stand_in_for_the_intended_routes() {
        let action = |endpoint: Endpoint| Some(route_table::find(endpoint.route())?.action);
        assert_eq!(action(Endpoint::Ping), Some(RouteAction::Ping));
        assert_eq!(action(Endpoint::Statement), Some(RouteAction::Sql));
        assert_eq!(action(Endpoint::Unknown), None);
    }

    #[test]
    fn translated_request_keeps_its_authority_and_loses_its_query_string() {
        let request = Request::get("http://example.test:8123/?user=a&password=b&u=c&p=d");
        let (mut request, ()) = request.body(()).unwrap().into_parts();
        let mut head = RequestHead::new(request.uri.query().unwrap(), &request.headers);
        translate(&mut request, Endpoint::Statement, &mut head);
        assert_eq!(request.uri, "http://example.test:8123/api/v1/sql");
        let (user, password) = ("a".to_string(), "b".to_string());
        assert_eq!(
            Credentials::from_request(&request, query_string(&request.uri, &request.extensions)),
            Ok(Credentials::Password { user, password })
        );
    }
}
