//! `dashboards`.

use api_types::{Links, List};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Result;
use super::call::{Call, checked_id, with_query};
use super::command::{Command, Flag};
use super::output::Layout;

pub(super) const DASHBOARDS: &str = "/api/v2/dashboards";

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[&["dashboards"]],
        help: "List dashboards",
        operands: None,
        flags: &[Flag::id("only this dashboard; may be repeated")],
        run: list,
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

pub(super) fn text<'a>(dashboard: &'a Value, member: &str) -> &'a str {
    dashboard[member].as_str().unwrap_or_default()
}

/// The dashboards with these ids, or else all, in the order of their names.
pub(super) fn fetch_list(call: &Call<'_>, ids: &[String]) -> Result<Vec<Value>> {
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
