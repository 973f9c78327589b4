//! `orgs/ID/secrets`: the values that tasks read with `secrets.get`. No response contains one.

use api_types::{Links, SecretList, SecretNamesBody};
use percent_encoding::percent_decode_str;
use storage::{ResourceId, SchemaChange, SecretChange};

use crate::organization::check_organization_id;
use crate::{ApiError, ApiRequest, ApiResponse, Management};

type Result<T = ApiResponse> = std::result::Result<T, ApiError>;

pub(crate) fn list(node: &Management, organization: ResourceId) -> Result {
    node.engine.with_schema(|schema| {
        check_organization_id(organization, schema)?;
        let secrets = schema.organization.secrets.iter().flatten();
        Ok(ApiResponse::ok(SecretList {
            links: Links::new(format!("/api/v2/orgs/{organization}/secrets")),
            secrets: secrets.map(|(name, _)| name.clone()).collect(),
        }))
    })
}

pub(crate) fn put(node: &Management, request: &ApiRequest, organization: ResourceId) -> Result {
    // The parser's own message may quote a value.
    let secrets = serde_json::from_slice(&request.body).map_err(|_| {
        ApiError::invalid("the body must be a JSON object with a text for each name")
    })?;
    apply(node, request, organization, SecretChange::Put(secrets))
}

pub(crate) fn delete(node: &Management, request: &ApiRequest, organization: ResourceId) -> Result {
    let segment = request.path.rsplit('/').next().unwrap_or_default();
    let name = percent_decode_str(segment).decode_utf8();
    let name = name.map_err(|_| ApiError::invalid("the name of the secret is not UTF-8"))?;
    apply(
        node,
        request,
        organization,
        SecretChange::Drop(vec![name.into_owned()]),
    )
}

pub(crate) fn delete_listed(
    node: &Management,
    request: &ApiRequest,
    organization: ResourceId,
) -> Result {
    let names = request.json::<SecretNamesBody>()?.secrets;
    let names = names.ok_or_else(|| ApiError::invalid("secrets must list the names to delete"))?;
    apply(node, request, organization, SecretChange::Drop(names))
}

/// A dry run on this node gives a typed error. It also keeps a change that stores nothing from raising the format.
fn apply(
    node: &Management,
    request: &ApiRequest,
    organization: ResourceId,
    change: SecretChange,
) -> Result {
    let stays_unused = node.engine.with_schema(|schema| -> Result<bool> {
        check_organization_id(organization, schema)?;
        let current = schema.organization.secrets.as_ref();
        Ok(change.apply(current)?.is_empty() && current.is_none())
    })?;

    if !stays_unused {
        node.changes
            .apply(&SchemaChange::Secret(change), &request.actor())?;
    }
    Ok(ApiResponse::no_content())
}
