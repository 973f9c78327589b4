//! Stores the dashboards of a template or of a migration. Neither replaces what somebody has made on this node.

use std::collections::BTreeMap;

use auth::generate_id;
use dashboards::{Dashboard, ImportOutcome, Kind, MigrationOutcome, Template, gather_dashboards};
use serde_json::{Value, json};
use storage::{Action, ResourceId};

use super::json::DashboardBody;
use super::store::{Content, Record};
use super::{may_use, new_record, next_record, organization_id};
use crate::{ApiError, ApiRequest, ApiResponse, Management};

/// Each dashboard is a write of its own, during which nobody else can save.
const MAX_IMPORTED_DASHBOARDS: usize = 1000;

/// Stored dashboards with their ids, by their names.
type Namesakes = BTreeMap<String, Vec<(ResourceId, Dashboard)>>;

/// `POST /api/v2/dashboards/import`.
pub(crate) fn import(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    organization_id(node, request)?;
    let (template, dashboards) = read_template(&request.body)
        .map_err(|cause| ApiError::invalid(format!("cannot import the file: {cause}")))?;

    let writer = node.dashboards.lock();
    let mut namesakes = find_namesakes(node, request, &dashboards)?;
    let mut results = Vec::new();
    for dashboard in dashboards {
        let name = dashboard.name.clone();
        let others = namesakes.entry(name.clone()).or_default();
        if let Some((id, _)) = others.iter().find(|(_, other)| *other == dashboard) {
            results.push(json!({"id": id, "name": name, "outcome": ImportOutcome::Unchanged}));
            continue;
        }

        let outcome = if others.is_empty() {
            ImportOutcome::Created
        } else {
            ImportOutcome::Beside
        };
        let id = generate_id();
        let record = new_record(node, dashboard);
        writer.save(id, &record)?;
        others.push((id, record.dashboard));
        results.push(json!({"id": id, "name": name, "outcome": outcome}));
    }

    let left_out: Vec<Value> = template
        .resources
        .iter()
        .filter(|resource| {
            !matches!(
                resource.kind(),
                Kind::Dashboard | Kind::Variable | Kind::Label
            )
        })
        .map(|resource| json!({"kind": resource.kind_name, "name": resource.name()}))
        .collect();
    Ok(ApiResponse::ok(
        json!({"dashboards": results, "leftOut": left_out}),
    ))
}

fn read_template(body: &[u8]) -> Result<(Template, Vec<Dashboard>), String> {
    let text = str::from_utf8(body).map_err(|_| "it is not a text in UTF-8")?;
    let template = Template::parse(text, &BTreeMap::new()).map_err(|error| error.to_string())?;

    match template.resources_with_kind(Kind::Dashboard).count() {
        0 => Err("it has no dashboard; `hyperbytedb influx apply` installs the buckets and tasks of a template".to_string()),
        1..=MAX_IMPORTED_DASHBOARDS => {
            let dashboards = gather_dashboards(&template, &[]).map_err(|error| error.to_string())?;
            Ok((template, dashboards))
        }
        _ => Err(format!("it has more than {MAX_IMPORTED_DASHBOARDS} dashboards; split it into several files")),
    }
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
            others.push((entry.id, record.dashboard));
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
