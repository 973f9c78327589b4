//! `/api/v1/session`: who the caller is and what they may do.

use api_v2::may_use_dashboard;
use hyper::StatusCode;
use serde_json::{Value, json};
use storage::{Action, Engine, ResourceType};

use crate::http::common::request::HttpRequest;
use crate::http::common::response::{HttpResponse, json};

/// `GET /api/v1/session`. The response is built with the checks that authorize requests, so it cannot disagree with
/// them.
pub fn describe(request: &HttpRequest, is_auth_enabled: bool, engine: &Engine) -> HttpResponse {
    let body = engine.with_schema(|schema| {
        // Privileges refer to databases by name, so both must come from the same schema.
        let identity = request.identity.refreshed(schema);
        let names = schema.databases.keys();
        let databases: Vec<Value> = names
            .filter(|name| identity.can_see(name))
            .map(|name| {
                json!({
                    "name": name,
                    "read": identity.can_use_policy(Action::Read, name, None),
                    "write": identity.can_use_policy(Action::Write, name, None),
                })
            })
            .collect();
        let rights = |resource| {
            json!({
                "read": identity.can_manage(Action::Read, resource, None),
                "write": identity.can_manage(Action::Write, resource, None),
            })
        };

        json!({
            "authentication": is_auth_enabled,
            "user": identity.name(),
            "admin": identity.is_admin(),
            "databases": databases,
            "tasks": rights(ResourceType::Tasks),
            "secrets": rights(ResourceType::Secrets),
            "tokens": rights(ResourceType::Authorizations),
            "dashboards": {
                "read": may_use_dashboard(&identity, Action::Read, None) || identity.can_manage_any(Action::Read, ResourceType::Dashboards),
                "write": may_use_dashboard(&identity, Action::Write, None),
            },
        })
    });
    json(StatusCode::OK, &body)
}
