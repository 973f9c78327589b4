//! The JSON of dashboards in requests and responses.

use dashboards::{Dashboard, InvalidDashboard, views};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use storage::ResourceId;

use super::store::Record;
use crate::json::BoundedValue;
use crate::{ApiError, ErrorCode, format_time};

/// A list of cells or of variables. The limit on its memory lies well above that of the largest dashboard with real cells.
type FreeList = BoundedValue<{ 32 << 10 }>;

/// The member of a template's `spec` that has an [`Opening`]. InfluxDB ignores it.
const OPENING_MEMBER: &str = "opensWith";

/// The time range and the refresh with which the console first shows a dashboard, as the page's address has them.
#[derive(Serialize, Deserialize)]
struct Opening {
    #[serde(skip_serializing_if = "Option::is_none")]
    range: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refresh: Option<String>,
}

/// The body of a `POST` or a `PUT`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct DashboardBody {
    #[serde(rename = "orgID")]
    pub org_id: Option<String>,
    pub revision: Option<String>,
    name: Option<String>,
    description: Option<String>,
    charts: Option<FreeList>,
    variables: Option<FreeList>,
    #[serde(rename = "opensWith")]
    opening: Option<Opening>,
    /// InfluxDB's cells, each with the `name` and the `properties` of its view. They count only without `charts`.
    cells: Option<FreeList>,
}

impl DashboardBody {
    /// Returns true if the body has other `cells` than a response for `stored`. Those of another revision differ anyway.
    pub fn changes_cells(&self, stored: &Record) -> bool {
        let Some(BoundedValue(Value::Array(cells))) = &self.cells else {
            return false;
        };
        if self.charts.is_some()
            && self
                .revision
                .as_ref()
                .is_some_and(|revision| *revision != stored.revision)
        {
            return false;
        }

        let places = cells
            .iter()
            .map(|cell| ["x", "y", "w", "h"].map(|member| cell[member].as_u64().unwrap_or(0)));
        let has_views = cells
            .iter()
            .any(|cell| !cell["properties"].is_null() || !cell["name"].is_null());
        has_views || !places.eq(stored.dashboard.places())
    }

    /// The dashboard that the body describes. It takes from `base` what the body leaves out.
    pub fn merge_into(self, base: Dashboard) -> Result<Dashboard, ApiError> {
        let charts = match (items("charts", self.charts)?, items("cells", self.cells)?) {
            (Some(charts), _) => charts,
            // The cells of a response have no views, and must not replace the charts from which they were derived.
            (None, Some(cells)) if base.charts.is_empty() => cells
                .iter()
                .map(|cell| views::to_chart(cell, cell))
                .collect(),
            (None, _) => base.charts,
        };

        let mut other = base.other;
        if let Some(opening) = self.opening {
            other.insert(OPENING_MEMBER.to_string(), json!(opening));
        }

        let dashboard = Dashboard {
            name: self.name.unwrap_or(base.name),
            description: self.description.unwrap_or(base.description),
            charts,
            variables: items("variables", self.variables)?.unwrap_or(base.variables),
            other,
        };

        dashboard.checked().map_err(|cause| {
            let code = match cause {
                InvalidDashboard::TooLarge(_) => ErrorCode::TooLarge,
                _ => ErrorCode::Invalid,
            };
            ApiError::new(code, format!("the dashboard cannot be stored: {cause}"))
        })
    }
}

fn items(member: &str, list: Option<FreeList>) -> Result<Option<Vec<Value>>, ApiError> {
    match list {
        None => Ok(None),
        Some(BoundedValue(Value::Array(items))) => Ok(Some(items)),
        Some(_) => Err(ApiError::invalid(format!("{member} must be a list"))),
    }
}

fn links(id: ResourceId, organization: ResourceId) -> Value {
    json!({
        "self": format!("/api/v2/dashboards/{id}"),
        "org": format!("/api/v2/orgs/{organization}"),
    })
}

/// A dashboard as a list shows it, without its charts and variables.
pub(super) fn summary(id: ResourceId, record: &Record, organization: ResourceId) -> Value {
    let cells: Vec<Value> = record
        .dashboard
        .places()
        .zip(1..)
        .map(|([x, y, w, h], number)| json!({"id": ResourceId(number), "x": x, "y": y, "w": w, "h": h}))
        .collect();
    json!({
        "id": id,
        "orgID": organization,
        "name": record.dashboard.name,
        "description": record.dashboard.description,
        "revision": record.revision,
        "cells": cells,
        "meta": {
            "createdAt": format_time(record.created_ns),
            "updatedAt": format_time(record.updated_ns),
        },
        "labels": [],
        "links": links(id, organization),
    })
}

pub(super) fn whole(id: ResourceId, record: Record, organization: ResourceId) -> Value {
    let mut json = summary(id, &record, organization);
    json["charts"] = Value::Array(record.dashboard.charts);
    json["variables"] = Value::Array(record.dashboard.variables);

    // A template may have anything there, and a client must be able to send the response back.
    let opening = record
        .dashboard
        .other
        .get(OPENING_MEMBER)
        .filter(|opening| Opening::deserialize(*opening).is_ok());
    if let Some(opening) = opening {
        json[OPENING_MEMBER] = opening.clone();
    }
    json
}

/// A point that is no dashboard. It has the members that InfluxDB's clients require, so that they can still read the list.
pub(super) fn damaged(id: ResourceId, reason: &str, organization: ResourceId) -> Value {
    json!({
        "id": id,
        "orgID": organization,
        "name": format!("Damaged dashboard {id}"),
        "description": "",
        "damaged": reason,
        "cells": [],
        "labels": [],
        "links": links(id, organization),
    })
}
