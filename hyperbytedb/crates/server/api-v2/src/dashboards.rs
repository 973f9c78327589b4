//! The routes for dashboards. Unlike the other resources, these are points and not part of the schema (`store`).

mod import;
mod json;
mod order;
mod store;

use auth::{Identity, generate_id};
use dashboards::{Dashboard, Export};
use serde_json::{Value, json};
use storage::{Action, ResourceId, ResourceType};

pub(crate) use self::import::{import, store_migrated};
use self::json::DashboardBody;
use self::order::Order;
pub use self::store::DashboardStore;
use self::store::{Content, Entry, Record};
use crate::organization::check_organization_parameters;
use crate::request::non_empty;
use crate::{
    ApiError, ApiRequest, ApiResponse, ErrorCode, Management, Page, check_organization, parse_id,
};

type Result<T> = std::result::Result<T, ApiError>;

/// Returns true if a dashboard may be read or changed; without an id, if one may be created. Users of 1.x have no permissions,
/// so a privilege on the database of the dashboards counts too.
#[must_use]
pub fn may_use(identity: &Identity, action: Action, id: Option<ResourceId>) -> bool {
    identity.can_manage(action, ResourceType::Dashboards, id)
        || identity.can_use_policy(action, system_databases::DASHBOARDS, None)
}

/// Adds whether the sender may change the dashboard, because a permission may be for a single one.
fn with_rights(mut json: Value, request: &ApiRequest, id: ResourceId) -> Value {
    json["canWrite"] = may_use(&request.identity, Action::Write, Some(id)).into();
    json
}

/// Checks the parameters that name the organization, and returns its id.
fn organization_id(node: &Management, request: &ApiRequest) -> Result<ResourceId> {
    node.engine.with_schema(|schema| {
        check_organization_parameters(request, schema)?;
        Ok(schema.organization.id())
    })
}

fn new_record(node: &Management, dashboard: Dashboard) -> Record {
    let now_ns = node.engine.now_ns();
    Record {
        revision: generate_id().to_string(),
        created_ns: now_ns,
        updated_ns: now_ns,
        is_migrated: false,
        dashboard,
    }
}

/// The record that replaces `previous`. Its time is the later one even if the clock has stepped back.
fn next_record(node: &Management, previous: &Record, dashboard: Dashboard) -> Record {
    let record = new_record(node, dashboard);
    Record {
        created_ns: previous.created_ns,
        updated_ns: record.updated_ns.max(previous.updated_ns.saturating_add(1)),
        ..record
    }
}

fn not_found() -> ApiError {
    ApiError::new(ErrorCode::NotFound, "dashboard not found")
}

fn find_record(node: &Management, id: ResourceId) -> Result<Record> {
    match node.dashboards.search(id)?.map(|entry| entry.content) {
        Some(Content::Sound(record)) => Ok(record),
        Some(Content::Damaged(reason)) => Err(ApiError::new(
            ErrorCode::Unprocessable,
            format!(
                "the dashboard is damaged, because {reason}; delete it, and import its file again"
            ),
        )),
        Some(Content::Deleted) | None => Err(not_found()),
    }
}

/// Refuses the parameters of InfluxDB that could have no effect.
fn refuse_unserved_parameters(request: &ApiRequest) -> Result<()> {
    if request.parameter("include").is_some() {
        return Err(ApiError::invalid(
            "a cell has no view to include; leave out include, and read the options of the cells from the dashboard's charts",
        ));
    }
    if request.parameter("owner").is_some() {
        return Err(ApiError::invalid(
            "a dashboard has no owner; leave out the parameter owner",
        ));
    }
    Ok(())
}

pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse> {
    refuse_unserved_parameters(request)?;
    let page = Page::parse(request)?;
    let order = Order::parse(request)?;
    let organization = organization_id(node, request)?;
    let wanted: Vec<ResourceId> = request
        .parameters
        .iter()
        .filter(|(name, value)| name == "id" && !value.is_empty())
        .map(|(_, value)| parse_id(value))
        .collect::<Result<_>>()?;

    let mut listed = Vec::new();
    node.dashboards.visit_all(|Entry { id, content, .. }| {
        let is_wanted = wanted.is_empty() || wanted.contains(&id);
        if !is_wanted || !may_use(&request.identity, Action::Read, Some(id)) {
            return;
        }
        match content {
            Content::Sound(record) => {
                let key = order.map(|order| order.key(&record));
                listed.push((key, id, json::summary(id, &record, organization)));
            }
            Content::Damaged(reason) => {
                listed.push((None, id, json::damaged(id, &reason, organization)))
            }
            Content::Deleted => {}
        }
    })?;

    let (listed, links) = match order {
        None => page.select(listed, |(_, id, _)| *id),
        Some(_) => page.select_by(listed, |(key, id, _)| (key.clone(), id.0))?,
    };
    let dashboards: Vec<_> = listed
        .into_iter()
        .map(|(_, id, json)| with_rights(json, request, id))
        .collect();
    Ok(ApiResponse::ok(
        json!({"links": links, "dashboards": dashboards}),
    ))
}

/// Lists the variables that belong to no dashboard. Like any list, it leaves out what the sender may not read.
pub(crate) fn list_variables(node: &Management, request: &ApiRequest) -> Result<ApiResponse> {
    organization_id(node, request)?;
    let variables = if may_use(&request.identity, Action::Read, None) {
        node.dashboards.variables()?
    } else {
        Vec::new()
    };
    Ok(ApiResponse::ok(json!({"variables": variables})))
}

pub(crate) fn get(node: &Management, request: &ApiRequest, id: ResourceId) -> Result<ApiResponse> {
    refuse_unserved_parameters(request)?;
    let organization = organization_id(node, request)?;
    let record = find_record(node, id)?;
    Ok(ApiResponse::ok(with_rights(
        json::whole(id, record, organization),
        request,
        id,
    )))
}

pub(crate) fn template(node: &Management, id: ResourceId) -> Result<ApiResponse> {
    let record = find_record(node, id)?;
    Ok(ApiResponse::ok(
        Export::new(&[record.dashboard], &[]).resources,
    ))
}

pub(crate) fn create(node: &Management, request: &ApiRequest) -> Result<ApiResponse> {
    let organization = organization_id(node, request)?;
    let body: DashboardBody = request.json()?;
    node.engine.with_schema(|schema| {
        check_organization(&schema.organization, non_empty(body.org_id.as_ref()))
    })?;

    let id = generate_id();
    let record = new_record(node, body.merge_into(Dashboard::default())?);
    node.dashboards.lock().save(id, &record)?;
    Ok(ApiResponse::created(with_rights(
        json::whole(id, record, organization),
        request,
        id,
    )))
}

pub(crate) fn replace(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    let organization = organization_id(node, request)?;
    let body: DashboardBody = request.json()?;

    let writer = node.dashboards.lock();
    let stored = find_record(node, id)?;
    let is_current = body.revision.as_ref() == Some(&stored.revision);
    let has_changed_cells = body.changes_cells(&stored);
    let dashboard = body.merge_into(stored.dashboard.clone())?;
    if has_changed_cells && dashboard.charts == stored.dashboard.charts {
        return Err(ApiError::invalid(
            "cells only repeats the places of the charts, and cannot be changed; leave it out, and change xPos, yPos, width and \
             height in charts",
        ));
    }

    // A client whose response was lost repeats its save with the revision that it had before.
    if !is_current && dashboard == stored.dashboard {
        return Ok(ApiResponse::ok(with_rights(
            json::whole(id, stored, organization),
            request,
            id,
        )));
    }
    if !is_current {
        return Err(ApiError::new(
            ErrorCode::EditConflict,
            "the dashboard was changed after you read it; read it again, and send your changes with its new revision",
        ));
    }

    let record = next_record(node, &stored, dashboard);
    writer.save(id, &record)?;
    Ok(ApiResponse::ok(with_rights(
        json::whole(id, record, organization),
        request,
        id,
    )))
}

pub(crate) fn delete(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    let writer = node.dashboards.lock();
    let entry = node
        .dashboards
        .search(id)?
        .filter(|entry| !matches!(entry.content, Content::Deleted))
        .ok_or_else(not_found)?;

    writer.delete(entry.key, &request.actor())?;
    Ok(ApiResponse::no_content())
}
