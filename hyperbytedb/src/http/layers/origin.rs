//! Connects the web origin check to the routes and users of this node.

use std::sync::Arc;

use auth::Authenticator;
use http_server::layers::{OriginError, OriginGuard, Protection};
use hyper::header::ORIGIN;
use hyper::{Method, Request};
use storage::{Engine, Schema};

use crate::http::common::error::HttpError;
use crate::http::common::format::ResponseFormat;
use crate::http::common::response::{HttpResponse, ResponseBody};
use crate::http::route_table::{self, RouteAction};

/// Tells the origin check what the routes do, and whether credentials protect them.
pub struct HttpOriginGuard {
    pub engine: Arc<Engine>,
    pub authenticator: Arc<Authenticator>,
    pub serves_other_machines: bool,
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
        opens_console(request)
    }

    fn protection(&self) -> Protection {
        // Credentials protect the node only once it has an admin. If it has points, only its machine may create one.
        let is_enabled = self.authenticator.is_enabled();
        if is_enabled && self.engine.with_schema(Schema::has_admin) {
            Protection::Credentials
        } else if !self.serves_other_machines || (is_enabled && self.engine.may_have_user_points())
        {
            Protection::OwnMachine
        } else {
            Protection::None
        }
    }

    fn can_be_read_only<In>(&self, request: &Request<In>) -> bool {
        let action = route_table::find(request.uri().path()).map(|route| route.action);
        request.method().is_safe() || action.is_some_and(RouteAction::is_query)
    }

    /// The response has no CORS headers, so the page cannot even learn which server this is.
    fn reject(&self, error: OriginError) -> HttpResponse {
        HttpError::from(error).to_response(ResponseFormat::default())
    }
}
