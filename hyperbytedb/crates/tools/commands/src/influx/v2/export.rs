//! `export` and `export all`.

use std::collections::BTreeMap;
use std::fs;

use api_types::{Bucket, BucketList, TaskList};
use client::output::{print_raw, warn};
use dashboards::{Dashboard, Export, Template, gather_dashboards, to_yaml};
use serde::Deserialize;
use serde_json::{Value, json};

use super::buckets::BUCKETS;
use super::call::{Call, checked_id, with_query};
use super::command::{Command, Flag, Word};
use super::dashboards::{DASHBOARDS, fetch_list, text};
use super::tasks::TASKS;
use super::{Result, template_task};
use crate::go_flags::FlagError;

pub(super) const EXPORT_WORD: Word = &["export"];

const KINDS: [&str; 4] = ["Bucket", "Dashboard", "Task", "Variable"];
const ONLY_DASHBOARDS: &str = "only dashboards can be selected, with --dashboards; `hyperbytedb influx export all` also writes buckets, tasks and variables";

#[rustfmt::skip]
const FILE_FLAG: Flag = Flag::value("file", "FILE", "write to this file, as JSON if its name ends in .json (default: print YAML)").or(&["f"]);
const JSON_FLAG: Flag = Flag::switch("json", "write JSON in place of YAML");

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[EXPORT_WORD],
        help: "Write dashboards and their variables as a template",
        operands: None,
        flags: &[
            Flag::value("dashboards", "ID,…", "the dashboards, by their ids"),
            Flag::value("dashboard-names", "NAME,…", "the dashboards, by their names"),
            FILE_FLAG,
            JSON_FLAG,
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
    Command {
        words: &[EXPORT_WORD, &["all"]],
        help: "Write all buckets, dashboards, tasks and variables as a template, without any points",
        operands: None,
        flags: &[
            Flag::value("filter", "kind=KIND", "only resources of this kind; may be repeated"),
            FILE_FLAG,
            JSON_FLAG,
        ],
        run: export_all,
    },
];

fn export(call: &Call<'_>) -> Result {
    let mut dashboards = Vec::new();
    for id in selected_ids(call)? {
        dashboards.extend(fetch_dashboard(call, &id)?);
    }

    write(call, Export::new(&dashboards, &[]))
}

fn export_all(call: &Call<'_>) -> Result {
    let kinds = selected_kinds(call.flags.all("filter"))?;
    let organization = call.organization()?;
    let in_organization = |path: &str| with_query(path, &[("org", organization.as_deref())]);

    let mut variables = Vec::new();
    if kinds.contains(&"Variable") {
        let path = in_organization(&format!("{DASHBOARDS}/variables"));
        variables = call.get::<VariableList>(&path)?.variables;
    }
    let mut dashboards = Vec::new();
    if kinds.contains(&"Dashboard") || kinds.contains(&"Variable") {
        for listed in fetch_list(call, &[])? {
            let id = text(&listed, "id");
            match text(&listed, "damaged") {
                "" => dashboards.extend(fetch_dashboard(call, id)?),
                cause => warn(&format!(
                    "warning: the dashboard {id} is left out, because it is damaged: {cause}"
                )),
            }
        }
    }

    let mut export = Export::new(&dashboards, &variables);
    if !kinds.contains(&"Dashboard") {
        export
            .resources
            .retain(|resource| resource["kind"] != "Dashboard");
    }
    if kinds.contains(&"Bucket") {
        let buckets = call.list::<BucketList>(&in_organization(BUCKETS))?;
        // The others belong to the server, and no template may create them.
        for bucket in buckets
            .iter()
            .filter(|bucket| !bucket.name.starts_with('_'))
        {
            export.add("Bucket", &bucket_spec(bucket));
        }
    }
    if kinds.contains(&"Task") {
        for task in call.list::<TaskList>(&in_organization(TASKS))? {
            export.add("Task", &template_task::to_spec(&task));
            export.warnings.extend(template_task::export_warning(&task));
        }
    }

    // `apply` refuses an empty file, which must not replace yesterday's.
    if export.resources.is_empty() {
        return Err("nothing was written, because the node has no such resources, or the token may read none of them".into());
    }
    write(call, export)
}

#[derive(Deserialize)]
struct VariableList {
    variables: Vec<Value>,
}

/// The kinds that the values of `--filter` name, or else all.
fn selected_kinds(filters: &[String]) -> Result<Vec<&'static str>> {
    if filters.is_empty() {
        return Ok(KINDS.to_vec());
    }

    let parse = |filter: &String| {
        let kind = match filter.split_once('=') {
            Some(("kind" | "resourceKind", name)) => KINDS
                .into_iter()
                .find(|kind| kind.eq_ignore_ascii_case(name)),
            _ => None,
        };
        let expected = "kind=Bucket, kind=Dashboard, kind=Task or kind=Variable, since a node has no labels and no other kinds";
        Ok(kind.ok_or(FlagError::InvalidValue("filter", expected))?)
    };
    filters.iter().map(parse).collect()
}

fn bucket_spec(bucket: &Bucket) -> Value {
    let mut spec = json!({"name": bucket.name});
    if !bucket.description.is_empty() {
        spec["description"] = json!(bucket.description);
    }

    let seconds = bucket
        .retention_rules
        .iter()
        .find_map(|rule| rule.every_seconds);
    if let Some(seconds @ 1..) = seconds {
        spec["retentionRules"] = json!([{"type": "expire", "everySeconds": seconds}]);
    }
    spec
}

fn write(call: &Call<'_>, export: Export) -> Result {
    let file = call.flags.get("file");
    let is_json =
        call.is_on("json") || file.is_some_and(|file| file.to_lowercase().ends_with(".json"));
    let template = if is_json {
        format!("{:#}\n", Value::Array(export.resources))
    } else {
        to_yaml(&export.resources)?
    };
    match file {
        Some(file) => fs::write(file, template).map_err(|error| format!("{file}: {error}"))?,
        None => print_raw(&template),
    }

    for warning in &export.warnings {
        warn(&format!("warning: {warning}"));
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
