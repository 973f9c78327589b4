//! `remotes`: the servers that replication streams write to. No response contains a remote's token.

use api_types::{RemoteBody, RemoteList};
use auth::generate_id;
use serde_json::Value;
use storage::{OrganizationError, Remote, ResourceId, Secret, StreamChange};

use crate::organization::check_organization_parameters;
use crate::request::{check_length, non_empty};
use crate::{ApiError, ApiRequest, ApiResponse, Management, check_organization, parse_id};

fn to_json(node: &Management, remote: &Remote) -> api_types::Remote {
    api_types::Remote {
        id: remote.id.to_string(),
        org_id: node
            .engine
            .with_schema(|schema| schema.organization.id().to_string()),
        name: remote.name.clone(),
        description: remote.description.clone(),
        url: remote.url.clone(),
        allows_insecure_tls: remote.allows_insecure_tls,
        remote_org_id: remote.organization.map(|id| id.to_string()),
    }
}

pub(crate) fn find(node: &Management, id: ResourceId) -> Result<Remote, ApiError> {
    let remote = node
        .engine
        .with_schema(|schema| schema.remotes().find(|remote| remote.id == id).cloned());
    Ok(remote.ok_or(OrganizationError::RemoteNotFound)?)
}

pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let mut remotes: Vec<Remote> = node.engine.with_schema(|schema| {
        check_organization_parameters(request, schema).map(|_| schema.remotes().cloned().collect())
    })?;
    let name = request.parameter("name");
    let url = request.parameter("remoteURL");
    remotes.retain(|remote| {
        name.is_none_or(|name| name == remote.name) && url.is_none_or(|url| url == remote.url)
    });
    let remotes: Vec<_> = remotes.iter().map(|remote| to_json(node, remote)).collect();
    Ok(ApiResponse::ok(RemoteList { remotes }))
}

pub(crate) fn get(node: &Management, id: ResourceId) -> Result<ApiResponse, ApiError> {
    Ok(ApiResponse::ok(to_json(node, &find(node, id)?)))
}

pub(crate) fn create(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let blank = Remote {
        id: generate_id(),
        name: String::new(),
        description: String::new(),
        url: String::new(),
        token: Secret::default(),
        organization: None,
        allows_insecure_tls: false,
    };
    put(node, request, blank).map(ApiResponse::created)
}

pub(crate) fn update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    put(node, request, find(node, id)?).map(ApiResponse::ok)
}

pub(crate) fn delete(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    node.change_streams(StreamChange::DropRemote(id), &request.actor())?;
    Ok(ApiResponse::no_content())
}

/// Replaces a text if the member is given.
pub(crate) fn set_text(
    text: &mut String,
    member: &str,
    new_text: Option<String>,
) -> Result<(), ApiError> {
    check_length(member, new_text.as_ref())?;
    *text = new_text.unwrap_or_else(|| std::mem::take(text));
    Ok(())
}

pub(crate) fn check_name(name: &str) -> Result<(), ApiError> {
    if name.trim().is_empty() || name.contains(char::is_control) {
        return Err(ApiError::invalid(
            "name is missing or has control characters",
        ));
    }
    Ok(())
}

/// Applies the members of the body to `remote`, validates and stores the result, and returns its JSON.
fn put(
    node: &Management,
    request: &ApiRequest,
    mut remote: Remote,
) -> Result<api_types::Remote, ApiError> {
    let body: RemoteBody = request.json()?;
    node.engine.with_schema(|schema| {
        check_organization(&schema.organization, non_empty(body.org_id.as_ref()))
    })?;
    set_text(&mut remote.name, "name", body.name)?;
    set_text(&mut remote.description, "description", body.description)?;
    set_text(&mut remote.url, "remoteURL", body.url)?;
    let token = body.token.map(|token| match token {
        Value::String(text) if !text.contains(char::is_control) => Ok(text),
        _ => Err(ApiError::invalid(
            "remoteAPIToken must be a text without line breaks or other control characters",
        )),
    });
    set_text(&mut remote.token.0, "remoteAPIToken", token.transpose()?)?;
    if body.remote_org_id.is_some() {
        remote.organization = non_empty(body.remote_org_id.as_ref())
            .map(parse_id)
            .transpose()?;
    }
    remote.allows_insecure_tls = body
        .allows_insecure_tls
        .unwrap_or(remote.allows_insecure_tls);
    check_name(&remote.name)?;
    streams::parse_url(&remote.url).map_err(|error| ApiError::invalid(error.to_string()))?;
    let response = to_json(node, &remote);
    node.change_streams(StreamChange::PutRemote(remote), &request.actor())?;
    Ok(response)
}
