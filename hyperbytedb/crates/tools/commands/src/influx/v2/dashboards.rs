//! `dashboards` and `export`.

use std::collections::BTreeMap;
use std::fs;

use api_types::{Links, List};
use client::output::{print_raw, warn};
use dashboards::{Dashboard, Template, gather_dashboards, to_template, to_yaml};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Result;
use super::call::{Call, checked_id, with_query};
use super::command::{Command, Flag};
use super::output::Layout;

pub(super) const DASHBOARDS: &str = "/api/v2/dashboards";

const ONLY_DASHBOARDS: &str =
    "an export has only dashboards, each with its variables; select them with --dashboards";

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[&["dashboards"]],
        help: "List dashboards",
        operands: None,
        flags: &[Flag::id("only this dashboard; may be repeated")],
        run: list,
    },
    Command {
        words: &[&["export"]],
        help: "Write dashboards and their variables as a template",
        operands: None,
        flags: &[
            Flag::value("dashboards", "ID,…", "the dashboards, by their ids"),
            Flag::value("dashboard-names", "NAME,…", "the dashboards, by their names"),
            Flag::value("file", "FILE", "write to this file, as JSON if its name ends in .json (default: print YAML)").or(&["f"]),
            Flag::switch("json", "write JSON in place of YAML"),
            Flag::refused("buckets", ONLY_DASHBOARDS),
            Flag::refused("checks", ONLY_DASHBOARDS),
            Flag::refused("labels", ONLY_DASHBOARDS),
            Flag::refused("tasks", ONLY_DASHBOARDS),
            Flag::refused("telegraf-configs", ONLY_DASHBOARDS),
            Flag::refused("variables", ONLY_DASHBOARDS),
            Flag::refused("stack-id", ONLY_DASHBOARDS),
        ],
        run: export,
    },
];

#[derive(Deserialize)]
struct DashboardList {
    links: Links,
    dashboards: Vec<Value>,
}

impl List for DashboardList {
    type Item = Value;

    fn into_page(self) -> (Vec<Value>, Option<String>) {
        (self.dashboards, self.links.next)
    }
}

const DASHBOARD: Layout<Value> = Layout {
    headers: &["ID", "OrgID", "Name", "Description", "Num Cells"],
    cells: |dashboard| {
        // A description may have several lines, which would break the table.
        let cell = |member| text(dashboard, member).replace(char::is_control, " ");
        let cell_count = dashboard["cells"].as_array().map_or(0, Vec::len);
        vec![
            cell("id"),
            cell("orgID"),
            cell("name"),
            cell("description"),
            cell_count.to_string(),
        ]
    },
    sorts_keys: true,
};

fn text<'a>(dashboard: &'a Value, member: &str) -> &'a str {
    dashboard[member].as_str().unwrap_or_default()
}

/// The dashboards with these ids, or else all, in the order of their names.
fn fetch_list(call: &Call<'_>, ids: &[String]) -> Result<Vec<Value>> {
    let organization = call.organization()?;
    let mut parameters = vec![("org", organization.as_deref())];
    for id in ids {
        parameters.push(("id", Some(checked_id(id)?)));
    }

    let mut dashboards = call.list::<DashboardList>(&with_query(DASHBOARDS, &parameters))?;
    dashboards.sort_by(|a, b| text(a, "name").cmp(text(b, "name")));
    Ok(dashboards)
}

fn list(call: &Call<'_>) -> Result {
    let dashboards = fetch_list(call, call.flags.all("id"))?;
    if call.is_on("json") {
        let links = Links::new(DASHBOARDS);
        return DASHBOARD.print_json(&json!({"dashboards": dashboards, "links": links}));
    }

    DASHBOARD.print_table(call, &dashboards, false);
    Ok(())
}

fn export(call: &Call<'_>) -> Result {
    let mut dashboards = Vec::new();
    for id in selected_ids(call)? {
        dashboards.extend(fetch_dashboard(call, &id)?);
    }

    let file = call.flags.get("file");
    let is_json =
        call.is_on("json") || file.is_some_and(|file| file.to_lowercase().ends_with(".json"));
    let resources = to_template(&dashboards);
    let template = if is_json {
        format!("{:#}\n", Value::Array(resources))
    } else {
        to_yaml(&resources)
    };
    match file {
        Some(file) => fs::write(file, template).map_err(|error| format!("{file}: {error}"))?,
        None => print_raw(&template),
    }

    for dashboard in &dashboards {
        for cell in dashboard.cells_without_flux() {
            warn(&format!(
                "warning: InfluxDB cannot run the cell {cell:?} of the dashboard {:?}, because its query is not Flux",
                dashboard.name
            ));
        }
    }
    Ok(())
}

/// The ids that the flags of `export` select, each once.
fn selected_ids(call: &Call<'_>) -> Result<Vec<String>> {
    let mut ids = Vec::new();
    for id in call
        .flags
        .all("dashboards")
        .iter()
        .flat_map(|list| list.split(','))
    {
        ids.push(checked_id(id.trim())?.to_ascii_lowercase());
    }

    for names in call.flags.all("dashboard-names") {
        ids.extend(find_ids(&fetch_list(call, &[])?, names)?);
    }
    if ids.is_empty() {
        return Err("select dashboards with --dashboards ID; `hyperbytedb influx dashboards` lists their ids".into());
    }

    ids.sort();
    ids.dedup();
    Ok(ids)
}

/// The ids of the dashboards that a list of names selects. A name may itself contain commas.
fn find_ids(dashboards: &[Value], names: &str) -> Result<Vec<String>> {
    let ids_of = |name: &str| -> Vec<String> {
        dashboards
            .iter()
            .filter(|dashboard| text(dashboard, "name") == name)
            .map(|dashboard| text(dashboard, "id").to_string())
            .collect()
    };

    let mut ids = ids_of(names);
    if ids.is_empty() {
        for name in names.split(',').map(str::trim) {
            let found = ids_of(name);
            if found.is_empty() {
                return Err(format!(
                    "no dashboard is named {name:?}; `hyperbytedb influx dashboards` lists them"
                )
                .into());
            }
            ids.extend(found);
        }
    }
    Ok(ids)
}

/// The one dashboard in the template that the node writes for an id.
fn fetch_dashboard(call: &Call<'_>, id: &str) -> Result<Vec<Dashboard>> {
    let resources: Value = call
        .get(&format!("{DASHBOARDS}/{id}/template"))
        .map_err(|error| format!("dashboard {id}: {error}"))?;
    let template = Template::parse(&resources.to_string(), &BTreeMap::new())?;
    Ok(gather_dashboards(&template, &[])?)
}
