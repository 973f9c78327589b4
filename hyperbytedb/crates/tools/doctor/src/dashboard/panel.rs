//! The queries of a panel or an annotation, classified by whether they go to InfluxDB.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{array_member, builder, string_member};
use crate::skipped::SkippedInput;

/// The data source type of server-side expressions, which compute on the results of other queries.
const EXPRESSION: &str = "__expr__";

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Panel {
    pub title: String,
    /// InfluxQL, before variables are interpolated.
    pub queries: Vec<String>,
    /// Flux, before variables are interpolated.
    pub flux_scripts: Vec<String>,
    /// Queries that may go to InfluxDB but cannot be replayed.
    pub skipped: Vec<SkippedInput>,
    /// The number of queries for other kinds of data source.
    pub unrelated_count: usize,
    /// The minimum of `$__interval`, such as `10s`.
    pub(super) min_interval: String,
    /// The panel is shown once for each value of these variables.
    pub(super) repeats: Vec<String>,
    pub(super) library_uid: Option<String>,
}

/// What a dashboard tells about its data sources.
#[derive(Debug, Default)]
pub struct DataSources {
    /// The plugin types of its inputs and variables, by name.
    plugins: BTreeMap<String, String>,
    /// By how many its queries that can only be Flux outnumber those that can only be InfluxQL, for each data source.
    flux_leads: BTreeMap<String, i64>,
}

/// The kind of a query, determined from its data source and its text.
pub enum TargetKind {
    InfluxQl(String),
    Flux(String),
    /// The query and the reason.
    Unsupported(String, &'static str),
    /// For another kind of data source.
    Unrelated,
    /// Sends nothing to any database.
    NoQuery,
}

impl DataSources {
    pub fn from_model(model: &Value) -> Self {
        let plugin_types = |items: &[Value], key: &str| -> Vec<(String, String)> {
            let sources = items.iter().filter(|item| item["type"] == "datasource");
            sources
                .map(|item| (string_member(item, "name"), string_member(item, key)))
                .collect()
        };
        let inputs = plugin_types(array_member(model, "__inputs"), "pluginId");
        let variables = plugin_types(array_member(&model["templating"], "list"), "query");
        let mut sources = Self {
            plugins: inputs.into_iter().chain(variables).collect(),
            flux_leads: BTreeMap::new(),
        };
        sources.count_languages(model);
        for variable in array_member(&model["templating"], "list") {
            if variable["type"] == "query" {
                sources.count_language(&variable_target(variable), variable);
            }
        }
        sources
    }

    /// Counts the queries of the panels below `parent`. The JSON parser limits the recursion depth.
    fn count_languages(&mut self, parent: &Value) {
        for panel in array_member(parent, "rows")
            .iter()
            .chain(array_member(parent, "panels"))
        {
            for target in array_member(panel, "targets") {
                self.count_language(target, panel);
            }
            self.count_languages(panel);
        }
    }

    fn count_language(&mut self, target: &Value, parent: &Value) {
        let query = string_member(target, "query");
        let lead = match self.classify(target, parent) {
            _ if target["rawQuery"] == false && looks_like_flux(&query) => return,
            TargetKind::Flux(_) => 1,
            TargetKind::InfluxQl(_) => -1,
            _ => return,
        };
        *self
            .flux_leads
            .entry(source_name(target, parent))
            .or_default() += lead;
    }

    /// Decides the language of a target that has both Flux and the members of the InfluxQL editor. Grafana decides by a
    /// setting of the data source, which a dashboard does not hold. So the other queries of that data source decide, or else
    /// those of the dashboard. Without any, it is Flux: users convert their panels to Flux, and seldom back.
    fn sends_flux(&self, target: &Value, parent: &Value) -> bool {
        let lead = self.flux_leads.get(&source_name(target, parent)).copied();
        lead.filter(|&lead| lead != 0)
            .unwrap_or_else(|| self.flux_leads.values().sum())
            >= 0
    }

    /// Returns the plugin type of a data source reference. Returns `None` if the reference is the default data source
    /// or a plain name, because only Grafana knows their types.
    fn plugin<'a>(&'a self, reference: &'a Value) -> Option<&'a str> {
        let name = reference.as_str().or(reference["uid"].as_str());
        if matches!(name, Some("-- Mixed --")) {
            return None;
        }
        let variable = name.and_then(|name| name.strip_prefix('$'));
        let declared = variable.and_then(|name| self.plugins.get(name.trim_matches(['{', '}'])));
        let plugin = declared.map(String::as_str).or(reference["type"].as_str());
        let built_in = name.filter(|name| *name == EXPRESSION);
        plugin.or(built_in).filter(|plugin| !plugin.is_empty())
    }

    pub fn may_be_influxdb(&self, reference: &Value) -> bool {
        matches!(self.plugin(reference), None | Some("influxdb"))
    }

    /// The plugin of a target, which defaults to that of its panel.
    fn target_plugin<'a>(&'a self, target: &'a Value, panel: &'a Value) -> Option<&'a str> {
        self.plugin(&target["datasource"])
            .or_else(|| self.plugin(&panel["datasource"]))
    }

    /// Classifies a target of a panel, an annotation or a variable.
    pub fn classify(&self, target: &Value, parent: &Value) -> TargetKind {
        let plugin = self.target_plugin(target, parent);
        match plugin {
            None | Some("influxdb") => {}
            Some(EXPRESSION | "datasource" | "grafana") => return TargetKind::NoQuery,
            Some(_) => return TargetKind::Unrelated,
        }
        let query = string_member(target, "query");
        let sql = string_member(target, "rawSql");
        // A target retains JSON members from editor modes that it no longer uses.
        let is_flux = looks_like_flux(&query);
        let uses_builder = match target["rawQuery"].as_bool() {
            Some(false) if is_flux => !self.sends_flux(target, parent),
            Some(is_raw) => !is_raw,
            None => !is_flux,
        };
        if uses_builder && let Some(statement) = builder::build_query(target) {
            TargetKind::InfluxQl(statement)
        } else if starts_like_influxql(&query) {
            TargetKind::InfluxQl(query)
        } else if is_flux {
            TargetKind::Flux(query)
        } else if plugin.is_some() && !sql.is_empty() {
            TargetKind::Unsupported(sql, "it is SQL, which InfluxDB 1.x does not run")
        } else if query.trim().is_empty() && (plugin.is_some() || target["select"].is_array()) {
            TargetKind::NoQuery
        } else if plugin.is_none() && target["rawQuery"] != true {
            TargetKind::Unrelated
        } else if query.trim_start().starts_with(['$', '[']) {
            TargetKind::InfluxQl(query)
        } else {
            TargetKind::Unsupported(query, "it is not a SELECT or SHOW statement")
        }
    }
}

/// The name or UID of a target's data source; empty for the default one.
fn source_name(target: &Value, parent: &Value) -> String {
    let name = |holder: &Value| {
        let reference = &holder["datasource"];
        reference
            .as_str()
            .or(reference["uid"].as_str())
            .map(str::to_string)
    };
    name(target).or_else(|| name(parent)).unwrap_or_default()
}

/// The query of a variable is a string, or a target as in a panel.
pub(super) fn variable_target(definition: &Value) -> Value {
    match &definition["query"] {
        Value::String(query) => json!({ "query": query }),
        target => target.clone(),
    }
}

/// Scripts without a pipe call a function of a package, or list the buckets.
fn looks_like_flux(query: &str) -> bool {
    let is_flux = |line: &str| {
        ["import \"", "buckets()"]
            .iter()
            .any(|start| line.trim_start().starts_with(start))
    };
    query.contains("|>") || query.lines().any(is_flux)
}

/// Returns true if the first word after any comments is `SELECT` or `SHOW`.
fn starts_like_influxql(query: &str) -> bool {
    let mut rest = query.trim_start();
    while let Some((_, end)) = [("--", "\n"), ("/*", "*/")]
        .into_iter()
        .find(|(start, _)| rest.starts_with(start))
    {
        rest = rest
            .split_once(end)
            .map_or("", |(_, after)| after.trim_start());
    }
    let word = rest
        .split(|character: char| !character.is_alphabetic())
        .next();
    word.is_some_and(|word| {
        word.eq_ignore_ascii_case("select") || word.eq_ignore_ascii_case("show")
    })
}

impl Panel {
    /// `repeats` lists the variables over which the enclosing rows repeat.
    pub(super) fn from_classic(model: &Value, sources: &DataSources, repeats: &[String]) -> Self {
        let reference = &model["libraryPanel"];
        let title = Some(string_member(model, "title")).filter(|title| !title.is_empty());
        let title = title.or_else(|| reference["name"].as_str().map(str::to_string));
        let repeat = model["repeat"].as_str().map(str::to_string);
        let mut panel = Self {
            title: title.unwrap_or_else(|| format!("panel {}", string_member(model, "id"))),
            min_interval: string_member(model, "interval"),
            repeats: repeats.iter().cloned().chain(repeat).collect(),
            library_uid: reference["uid"].as_str().map(str::to_string),
            ..Self::default()
        };
        let targets = array_member(model, "targets");
        // Grafana runs hidden queries only as the input of expressions.
        let has_expression = targets
            .iter()
            .any(|target| sources.target_plugin(target, model) == Some(EXPRESSION));
        for target in targets {
            if has_expression || target["hide"] != true {
                panel.add(sources.classify(target, model));
            }
        }
        panel
    }

    /// Disabled annotations count too, since any viewer can switch them on.
    pub(super) fn from_annotation(annotation: &Value, sources: &DataSources) -> Self {
        let mut panel = Self {
            title: format!("annotation {}", string_member(annotation, "name")),
            ..Self::default()
        };
        if annotation["builtIn"] != 1 && annotation["builtIn"] != true {
            // Older versions of Grafana keep the query in the annotation itself.
            panel.add(match sources.classify(&annotation["target"], annotation) {
                TargetKind::NoQuery | TargetKind::Unrelated => {
                    sources.classify(annotation, annotation)
                }
                target => target,
            });
        }
        panel
    }

    fn add(&mut self, target: TargetKind) {
        match target {
            TargetKind::InfluxQl(query) => self.queries.push(query),
            TargetKind::Flux(script) => self.flux_scripts.push(script),
            TargetKind::Unsupported(query, reason) => {
                self.skipped
                    .push(SkippedInput::new(&self.title, query, reason));
            }
            TargetKind::Unrelated => self.unrelated_count += 1,
            TargetKind::NoQuery => {}
        }
    }

    /// Resolves this reference to a library panel.
    pub(super) fn with_library_model(&self, uid: &str, model: Option<&Panel>) -> Self {
        let mut panel = model.unwrap_or(self).clone();
        panel.title.clone_from(&self.title);
        panel.repeats.extend(self.repeats.iter().cloned());
        // Some versions of Grafana save a copy of the queries with the reference.
        let has_copy = !self.queries.is_empty()
            || !self.flux_scripts.is_empty()
            || !self.skipped.is_empty()
            || self.unrelated_count > 0;
        if model.is_none() && !has_copy {
            let reason = format!(
                "the library panel {uid} was not found; use --grafana, or export the dashboard for another instance"
            );
            panel
                .skipped
                .push(SkippedInput::new(&self.title, "", reason));
        }
        panel
    }
}
