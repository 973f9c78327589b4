//! Requests and responses, without their transport.

use change_log::{Actor, ClientActor};
use std::net::IpAddr;

use api_types::json_name;
use auth::{Credentials, Identity};
use chrono::{DateTime, SecondsFormat};
use hyper::body::Bytes;
use hyper::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use storage::{Action, ResourceId, ResourceType};

use crate::{ApiError, ErrorCode};

/// The maximum length of a description or another free text. They all stay in memory and in every backup.
const MAX_TEXT_BYTES: usize = 4096;

/// The size of the largest body for a path below `/api/v2/`. It leaves room for escapes and indentation.
#[must_use]
pub fn max_body_bytes(path: &str) -> usize {
    match path.split('/').next() {
        // Clients send a whole token back, with up to 2,000 permissions and their names.
        Some("authorizations") => 4 << 20,
        // A template may have several dashboards, and YAML indents deeply.
        Some("dashboards") => 8 << 20,
        Some("tasks") => 1 << 20,
        _ => 256 << 10,
    }
}

/// A request whose sender is authenticated.
pub struct ApiRequest {
    pub method: Method,
    /// The part of the path after `/api/v2/` or `/private/`, not yet percent-decoded.
    pub path: String,
    /// The parameters in the URL.
    pub parameters: Vec<(String, String)>,
    pub body: Bytes,
    pub identity: Identity,
    /// Those in the header `Authorization`, which need not be the ones that gave the identity.
    pub credentials: Option<Credentials>,
    /// See [`ClientActor`].
    pub address: Option<IpAddr>,
    pub forwarded_for: Option<IpAddr>,
}

impl ApiRequest {
    /// The sender, for the log of changes.
    pub(crate) fn actor(&self) -> Actor {
        Actor::Client(ClientActor {
            identity: self.identity.clone(),
            address: self.address,
            forwarded_for: self.forwarded_for,
        })
    }

    /// The value of a parameter, unless it is missing or empty.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let mut parameters = self.parameters.iter();
        let parameter = parameters.find(|(key, value)| key == name && !value.is_empty());
        parameter.map(|(_, value)| value.as_str())
    }

    /// The id in a parameter; `None` if that is missing or empty.
    ///
    /// # Errors
    /// When the parameter is given but is no id.
    pub fn id_parameter(&self, name: &str) -> Result<Option<ResourceId>, ApiError> {
        self.parameter(name).map(parse_id).transpose()
    }

    /// A boolean parameter in any letter case; `None` if it is missing or empty.
    ///
    /// # Errors
    /// When the parameter is given but is no boolean.
    pub fn flag(&self, name: &str) -> Result<Option<bool>, ApiError> {
        let Some(text) = self.parameter(name) else {
            return Ok(None);
        };

        // These include all spellings of Go's `ParseBool`.
        match text.to_ascii_lowercase().as_str() {
            "1" | "t" | "true" => Ok(Some(true)),
            "0" | "f" | "false" => Ok(Some(false)),
            _ => Err(ApiError::invalid(format!("{name} must be true or false"))),
        }
    }

    /// Parses the body. Unknown members are ignored, since clients send whole objects back.
    ///
    /// # Errors
    /// When the body is not JSON of this shape.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        crate::json::parse(&self.body)
            .map_err(|error| ApiError::invalid(format!("failed to unmarshal json: {error}")))
    }

    /// Checks that the sender may read or change a resource; without an id, that it may create one.
    ///
    /// # Errors
    /// When it may not ([`ErrorCode::Unauthorized`]).
    pub fn require(
        &self,
        action: Action,
        resource: ResourceType,
        id: Option<ResourceId>,
    ) -> Result<(), ApiError> {
        let is_allowed = match resource {
            ResourceType::Dashboards => crate::may_use_dashboard(&self.identity, action, id),
            _ => self.identity.can_manage(action, resource, id),
        };
        if is_allowed {
            return Ok(());
        }
        Err(unauthorized(action, resource, id))
    }
}

/// Names a right as InfluxDB does, such as `read:buckets/ID`.
pub(crate) fn describe_right(
    action: Action,
    resource: ResourceType,
    id: Option<ResourceId>,
) -> String {
    let action = json_name(action);
    let resource = json_name(resource);
    match id {
        Some(id) => format!("{action}:{resource}/{id}"),
        None => format!("{action}:{resource}"),
    }
}

/// InfluxDB's error for a missing right.
pub(crate) fn unauthorized(
    action: Action,
    resource: ResourceType,
    id: Option<ResourceId>,
) -> ApiError {
    let right = describe_right(action, resource, id);
    ApiError::new(ErrorCode::Unauthorized, format!("{right} is unauthorized"))
}

/// A successful response.
pub struct ApiResponse {
    pub status: StatusCode,
    pub body: Option<Value>,
}

impl ApiResponse {
    #[must_use]
    pub fn ok(body: impl Serialize) -> Self {
        Self {
            status: StatusCode::OK,
            body: Some(json!(body)),
        }
    }

    #[must_use]
    pub fn created(body: impl Serialize) -> Self {
        Self {
            status: StatusCode::CREATED,
            body: Some(json!(body)),
        }
    }

    #[must_use]
    pub fn no_content() -> Self {
        Self {
            status: StatusCode::NO_CONTENT,
            body: None,
        }
    }
}

/// Formats the body of a response to a path below `/api/v2/`. InfluxDB indents it with tabs, except for tasks and the
/// types of resources, and scripts cut members out of it by their lines.
#[must_use]
pub fn format_body(path: &str, body: &Value) -> String {
    if matches!(path.split('/').next(), Some("tasks" | "resources")) {
        return format!("{body}\n");
    }

    // JSON has no line breaks within texts, so the spaces that begin a line are its indentation.
    let mut text = String::new();
    for line in format!("{body:#}").lines() {
        let content = line.trim_start_matches(' ');
        text.push_str(&"\t".repeat((line.len() - content.len()) / 2));
        text.push_str(content);
        text.push('\n');
    }
    text
}

/// Parses the id of a resource in a path, a parameter or a body.
///
/// # Errors
/// When `text` is not 16 hexadecimal digits.
pub fn parse_id(text: &str) -> Result<ResourceId, ApiError> {
    ResourceId::parse(text)
        .ok_or_else(|| ApiError::invalid("id must have a length of 16 hexadecimal digits"))
}

/// Formats nanoseconds since 1970 as RFC 3339.
#[must_use]
pub fn format_time(nanoseconds: i64) -> String {
    DateTime::from_timestamp_nanos(nanoseconds).to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

/// Clients send an empty text for a member that is not set.
pub(crate) fn non_empty(text: Option<&String>) -> Option<&str> {
    text.map(String::as_str).filter(|text| !text.is_empty())
}

/// Checks a free text against [`MAX_TEXT_BYTES`]. The error names `member`.
pub(crate) fn check_length(member: &str, text: Option<&String>) -> Result<(), ApiError> {
    if text.is_some_and(|text| text.len() > MAX_TEXT_BYTES) {
        let message = format!("{member} is longer than {MAX_TEXT_BYTES} bytes");
        return Err(ApiError::invalid(message));
    }
    Ok(())
}
