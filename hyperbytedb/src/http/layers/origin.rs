//! Connects the web origin check to the routes and users of this node.

use std::sync::Arc;

use config::Config;
use http_server::layers::{OriginError, OriginGuard};
use hyper::header::ORIGIN;
use hyper::{Method, Request};
use storage::{Engine, Schema};

use crate::http::common::error::HttpError;
use crate::http::common::format::ResponseFormat;
use crate::http::common::response::{HttpResponse, ResponseBody};
use crate::http::route_table::{self, RouteAction};

/// Exempts the console page from the origin check, and exempts all routes if the node is protected by credentials.
pub struct HttpOriginGuard {
    engine: Arc<Engine>,
    /// True if authentication is on and the operator has not also restricted the origins.
    relies_on_credentials: bool,
}

impl HttpOriginGuard {
    #[must_use]
    pub fn new(config: &Config, engine: Arc<Engine>) -> Self {
        Self {
            engine,
            relies_on_credentials: config.auth.enabled && config.server.allowed_origins.is_empty(),
        }
    }
}

/// Returns true if the request opens the console. Any site may link to the console, because its page holds no data.
fn opens_console<B>(request: &Request<B>) -> bool {
    let action = route_table::find(request.uri().path()).map(|route| route.action);
    matches!(
        action,
        Some(RouteAction::Console | RouteAction::DashboardBookmark | RouteAction::Root)
    ) && request.method() == Method::GET
        && !request.headers().contains_key(ORIGIN)
}

impl OriginGuard<ResponseBody> for HttpOriginGuard {
    fn is_exempt<In>(&self, request: &Request<In>) -> bool {
        // Credentials protect the node only once it has an admin. Until then, anybody can create one.
        opens_console(request)
            || (self.relies_on_credentials && self.engine.with_schema(Schema::has_admin))
    }

    /// The response has no CORS headers, so the page cannot even learn which server this is.
    fn reject(&self, error: OriginError) -> HttpResponse {
        HttpError::from(error).to_response(ResponseFormat::default())
    }
}
