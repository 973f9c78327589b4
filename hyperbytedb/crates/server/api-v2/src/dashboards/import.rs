//! Stores the dashboards of a template or of a migration. Neither replaces a dashboard that somebody has made on this node.

use std::collections::BTreeMap;
use std::slice;

use auth::generate_id;
use dashboards::{
    Dashboard, ImportOutcome, Kind, MigrationOutcome, SpareVariables, Template, by_name,
    gather_dashboards, undefined_variables,
};
use serde_json::{Value, json};
use storage::{Action, ResourceId};

use super::json::DashboardBody;
use super::store::{Content, Record, Writer};
use super::{may_use, new_record, next_record, organization_id};
use crate::{ApiError, ApiRequest, ApiResponse, Management};

/// Each dashboard or spare variable is a write of its own, during which nobody else can save.
const MAX_IMPORTED_RESOURCES: usize = 1000;

/// Stored dashboards with their ids, by their names. They are completed, so that each equals its own export.
type Namesakes = BTreeMap<String, Vec<(ResourceId, Dashboard)>>;

/// `POST /api/v2/dashboards/import`.
pub(crate) fn import(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    organization_id(node, request)?;
    let refusal = |cause: String| ApiError::invalid(format!("cannot import the file: {cause}"));
    let template = read_template(&request.body).map_err(refusal)?;

    let writer = node.dashboards.lock();
    let stored_variables = Template::from_variables(node.dashboards.variables()?);
    let dashboards = gather_dashboards(&template, slice::from_ref(&stored_variables))
        .map_err(|cause| refusal(cause.to_string()))?;
    let as_in_file =
        gather_dashboards(&template, &[]).map_err(|cause| refusal(cause.to_string()))?;
    let spare = SpareVariables::find(slice::from_ref(&template), &dashboards);
    if dashboards.len().max(spare.valid.len()) > MAX_IMPORTED_RESOURCES {
        return Err(refusal(format!(
            "it has more than {MAX_IMPORTED_RESOURCES} dashboards or unused variables; split it into several files"
        )));
    }

    let mut namesakes = find_namesakes(node, request, &dashboards)?;
    let mut results = Vec::new();
    for (dashboard, as_in_file) in dashboards.into_iter().zip(&as_in_file) {
        let others = namesakes.entry(dashboard.name.clone()).or_default();
        results.push(import_dashboard(
            node, &writer, dashboard, as_in_file, others,
        )?);
    }
    let variables = import_variables(&writer, &spare.valid, &stored_variables)?;

    let left_out: Vec<Value> = template
        .resources
        .iter()
        .filter(|resource| {
            !matches!(
                resource.kind(),
                Kind::Dashboard | Kind::Variable | Kind::Label
            )
        })
        .chain(spare.invalid.iter().map(|(resource, _)| resource))
        .map(|resource| json!({"kind": resource.kind_name, "name": resource.name()}))
        .collect();
    Ok(ApiResponse::ok(
        json!({"dashboards": results, "variables": variables, "leftOut": left_out}),
    ))
}

fn read_template(body: &[u8]) -> Result<Template, String> {
    let text = str::from_utf8(body).map_err(|_| "it is not a text in UTF-8")?;
    let template = Template::parse(text, &BTreeMap::new()).map_err(|error| error.to_string())?;

    let mut kinds = template.resources.iter().map(|resource| resource.kind());
    if !kinds.any(|kind| matches!(kind, Kind::Dashboard | Kind::Variable)) {
        return Err("it has no dashboard; `hyperbytedb influx apply` installs the buckets and tasks of a template".to_string());
    }
    Ok(template)
}

/// Stores a dashboard unless one of its namesakes equals it, and returns its entry in the response.
fn import_dashboard(
    node: &Management,
    writer: &Writer<'_>,
    dashboard: Dashboard,
    as_in_file: &Dashboard,
    namesakes: &mut Vec<(ResourceId, Dashboard)>,
) -> Result<Value, ApiError> {
    let completed = dashboard.completed();
    let entry = |id: ResourceId, outcome: ImportOutcome| json!({"id": id, "name": completed.name, "outcome": outcome, "undefinedVariables": undefined_variables(&completed)});
    if let Some((id, _)) = namesakes
        .iter()
        .find(|(_, other)| is_earlier_import(other, &completed, as_in_file))
    {
        return Ok(entry(*id, ImportOutcome::Unchanged));
    }

    let outcome = if namesakes.is_empty() {
        ImportOutcome::Created
    } else {
        ImportOutcome::Beside
    };
    let id = generate_id();
    writer.save(id, &new_record(node, dashboard))?;

    let entry = entry(id, outcome);
    namesakes.push((id, completed));
    Ok(entry)
}

/// Returns true if `stored` equals `imported`, or differs only in the variables that the file has left to the node. Other templates
/// may have replaced those since. It does not count if it lacks one that it needs and that the node now has.
fn is_earlier_import(stored: &Dashboard, imported: &Dashboard, as_in_file: &Dashboard) -> bool {
    let from_file = by_name(&as_in_file.variables);
    let mut from_node = by_name(&imported.variables);
    from_node.retain(|name, _| !from_file.contains_key(name));

    let without_those = |dashboard: &Dashboard| {
        let mut dashboard = dashboard.clone();
        dashboard.variables.retain(|variable| {
            !from_node.contains_key(variable["name"].as_str().unwrap_or_default())
        });
        dashboard
    };
    stored.charts == imported.charts
        && without_those(stored) == without_those(imported)
        && undefined_variables(stored)
            .iter()
            .all(|name| !from_node.contains_key(name))
}

/// Stores variables for later dashboards. Replacing one changes no dashboard, since each has its own copy.
fn import_variables(
    writer: &Writer<'_>,
    variables: &[Value],
    stored: &Template,
) -> Result<Vec<Value>, ApiError> {
    let stored = by_name(stored.resources.iter().map(|resource| &resource.spec));
    let mut entries = Vec::new();
    for (name, variable) in by_name(variables) {
        let outcome = match stored.get(name) {
            None => ImportOutcome::Created,
            Some(&other) if other == variable => ImportOutcome::Unchanged,
            Some(_) => ImportOutcome::Replaced,
        };
        if outcome != ImportOutcome::Unchanged {
            writer.save_variable(name, variable)?;
        }
        entries.push(json!({"name": name, "outcome": outcome}));
    }
    Ok(entries)
}

/// For each name of `dashboards`, the stored dashboards of that name that the sender may read.
fn find_namesakes(
    node: &Management,
    request: &ApiRequest,
    dashboards: &[Dashboard],
) -> Result<Namesakes, ApiError> {
    let mut namesakes: Namesakes = dashboards
        .iter()
        .map(|dashboard| (dashboard.name.clone(), Vec::new()))
        .collect();
    node.dashboards.visit_all(|entry| {
        if let Content::Sound(record) = entry.content
            && may_use(&request.identity, Action::Read, Some(entry.id))
            && let Some(others) = namesakes.get_mut(&record.dashboard.name)
        {
            others.push((entry.id, record.dashboard.completed()));
        }
    })?;
    Ok(namesakes)
}

/// `PUT /api/v2/dashboards/ID/migrated`. A dashboard follows its source until somebody edits or deletes it here.
pub(crate) fn store_migrated(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    let body: DashboardBody = request.json()?;
    let dashboard = body.merge_into(Dashboard::default())?;
    let respond = |outcome| Ok(ApiResponse::ok(json!({"outcome": outcome})));

    let writer = node.dashboards.lock();
    let record = match node.dashboards.find(id)?.map(|entry| entry.content) {
        Some(Content::Deleted) => return respond(MigrationOutcome::DeletedHere),
        Some(Content::Sound(stored)) if stored.dashboard == dashboard => {
            return respond(MigrationOutcome::Unchanged);
        }
        Some(Content::Sound(stored)) if !stored.is_migrated => {
            return respond(MigrationOutcome::EditedHere);
        }
        Some(Content::Sound(stored)) => next_record(node, &stored, dashboard),
        Some(Content::Damaged(_)) | None => new_record(node, dashboard),
    };

    let record = Record {
        is_migrated: true,
        ..record
    };
    writer.save(id, &record)?;
    respond(MigrationOutcome::Stored)
}
