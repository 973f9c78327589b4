//! Writes dashboards and other resources as a template.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use twox_hash::XxHash3_64;

use crate::completion::complete_variable;
use crate::variables::{mentioned_names, rename_variables};
use crate::{Dashboard, text};

const API_VERSION: &str = "influxdata.com/v2alpha1";
/// The member of an association that has the name which a renamed variable has in its dashboard.
pub(crate) const OWN_NAME: &str = "as";
/// InfluxDB refuses a dashboard or a bucket with a shorter name.
const MIN_NAME_BYTES: usize = 2;

/// An option of cells of which InfluxDB's templates allow only some values. The rules are in `pkger/parser_models.go`.
struct RestrictedOption {
    /// The kinds of cells in which InfluxDB checks it, in lower case.
    kinds: &'static [&'static str],
    /// Its JSON pointer within the cell.
    pointer: &'static str,
    values: &'static [&'static str],
    ignores_case: bool,
}

const RESTRICTED_OPTIONS: [RestrictedOption; 3] = [
    RestrictedOption {
        kinds: &["xy"],
        pointer: "/geom",
        values: &["line", "step", "stacked", "monotoneX", "bar"],
        ignores_case: false,
    },
    RestrictedOption {
        kinds: &["xy", "single_stat_plus_line"],
        pointer: "/position",
        values: &["overlaid", "stacked"],
        ignores_case: true,
    },
    RestrictedOption {
        kinds: &["table"],
        pointer: "/tableOptions/wrapping",
        values: &["single-line", "truncate", "wrap"],
        ignores_case: false,
    },
];

impl RestrictedOption {
    /// The option's value in a cell, if InfluxDB refuses it.
    fn refused_value<'a>(&self, chart: &'a Value) -> Option<&'a str> {
        let kind = text(&chart["kind"]).to_ascii_lowercase();
        let value = chart.pointer(self.pointer)?.as_str()?;
        if value.is_empty() || !self.kinds.contains(&kind.as_str()) {
            return None;
        }

        let is_allowed = self.values.iter().any(|allowed| {
            *allowed == value || (self.ignores_case && allowed.eq_ignore_ascii_case(value))
        });
        (!is_allowed).then_some(value)
    }
}

/// The resources of a template that gives a node exactly this dashboard.
///
/// The dashboard names its variables in `associations`, where InfluxDB ignores all but labels. Two dashboards can thus keep
/// different variables of one name, and a variable survives although no cell uses it.
#[must_use]
pub fn to_template(dashboard: &Dashboard) -> Vec<Value> {
    let spec = dashboard_spec(dashboard, &BTreeMap::new());
    dashboard
        .variables
        .iter()
        .map(|variable| resource("Variable", variable))
        .chain([resource("Dashboard", &spec)])
        .collect()
}

/// A template that both a node and InfluxDB can apply.
#[derive(Debug, Default)]
pub struct Export {
    pub resources: Vec<Value>,
    /// Sentences on what InfluxDB will refuse, or show differently.
    pub warnings: Vec<String>,
    /// The definitions of the variables, by their names in the template.
    variables: BTreeMap<String, Value>,
    /// How many resources have the same content, by its key.
    key_counts: BTreeMap<String, usize>,
}

impl Export {
    /// Exports dashboards with their variables, and `variables` that belong to no dashboard.
    #[must_use]
    pub fn new(dashboards: &[Dashboard], variables: &[Value]) -> Self {
        let mut export = Self::default();
        for variable in variables {
            let mut variable = variable.clone();
            complete_variable(&mut variable);
            export.add_variable(&variable);
        }

        let mentioned: BTreeSet<&str> = dashboards.iter().flat_map(mentioned_names).collect();
        let mut specs = Vec::new();
        for dashboard in dashboards {
            let mut dashboard = dashboard.completed();
            let own_names = export.rename_clashing_variables(&mut dashboard, &mentioned);
            for variable in &dashboard.variables {
                export.add_variable(variable);
            }
            export.warn_of_other_languages(&dashboard);
            export.warn_of_refused_options(&dashboard);
            specs.push(dashboard_spec(&dashboard, &own_names));
        }

        for spec in &specs {
            export.add("Dashboard", spec);
        }
        export
    }

    /// Adds a resource of any kind.
    pub fn add(&mut self, kind: &str, spec: &Value) {
        let name = text(&spec["name"]);
        if ["Dashboard", "Bucket"].contains(&kind) && name.len() < MIN_NAME_BYTES {
            self.warnings.push(format!(
                "InfluxDB refuses this template until you give the {} {name:?} a name of at least {MIN_NAME_BYTES} characters",
                kind.to_ascii_lowercase()
            ));
        }

        // InfluxDB refuses a key that occurs twice, as that of two equal dashboards would.
        let key = key(kind, spec);
        let count = self.key_counts.entry(key.clone()).or_default();
        *count += 1;
        let mut resource = resource(kind, spec);
        if *count > 1 {
            resource["metadata"]["name"] = json!(format!("{key}-{count}"));
        }
        self.resources.push(resource);
    }

    fn add_variable(&mut self, variable: &Value) {
        let name = text(&variable["name"]);
        if self.variables.contains_key(name) {
            return;
        }

        let has_values = match &variable["values"] {
            Value::Array(items) => !items.is_empty(),
            Value::Object(members) => !members.is_empty(),
            _ => !text(&variable["query"]).is_empty(),
        };
        if !has_values {
            self.warnings.push(format!(
                "InfluxDB refuses this template until you give the variable {name:?} a value"
            ));
        }

        self.variables.insert(name.to_string(), variable.clone());
        self.add("Variable", variable);
    }

    /// InfluxDB has one variable of each name for all dashboards. Returns the old names, by the new ones.
    fn rename_clashing_variables(
        &mut self,
        dashboard: &mut Dashboard,
        mentioned: &BTreeSet<&str>,
    ) -> BTreeMap<String, String> {
        let mut own_names = BTreeMap::new();
        // A new name changes the variables that use it, which may then clash too.
        while let Some(name) = self.first_clash(dashboard) {
            let is_free = |new: &String| {
                !mentioned.contains(new.as_str())
                    && !self.variables.contains_key(new)
                    && !own_names.contains_key(new)
            };
            let new_name = (2..u64::MAX)
                .map(|number| format!("{name}_{number}"))
                .find(is_free)
                .expect("there are more numbers than names");

            self.warnings.push(format!(
                "in InfluxDB, the variable {name:?} of the dashboard {:?} will be named {new_name:?}, because a different one has its name",
                dashboard.name
            ));
            rename_variables(
                dashboard,
                &BTreeMap::from([(name.clone(), new_name.clone())]),
            );
            own_names.insert(new_name, name);
        }
        own_names
    }

    fn first_clash(&self, dashboard: &Dashboard) -> Option<String> {
        dashboard.variables.iter().find_map(|variable| {
            let (name, other) = self.variables.get_key_value(text(&variable["name"]))?;
            // The order of a map's members is that of its choices, so it counts.
            let texts = [other, variable].map(Value::to_string);
            (texts[0] != texts[1]).then(|| name.clone())
        })
    }

    fn warn_of_other_languages(&mut self, dashboard: &Dashboard) {
        for cell in dashboard.cells_without_flux() {
            self.warnings.push(format!(
                "InfluxDB cannot run the cell {cell:?} of the dashboard {:?}, because its query is not Flux",
                dashboard.name
            ));
        }
    }

    /// The options stay as they are, so that a node which applies the export gets the same dashboard.
    fn warn_of_refused_options(&mut self, dashboard: &Dashboard) {
        for chart in &dashboard.charts {
            for option in &RESTRICTED_OPTIONS {
                if let Some(value) = option.refused_value(chart) {
                    self.warnings.push(format!(
                        "InfluxDB refuses this template until you change {} of the cell {:?} in the dashboard {:?} from {value:?} to one of: {}",
                        option.pointer.trim_start_matches('/'),
                        text(&chart["name"]),
                        dashboard.name,
                        option.values.join(", ")
                    ));
                }
            }
        }
    }
}

fn dashboard_spec(dashboard: &Dashboard, own_names: &BTreeMap<String, String>) -> Value {
    let association = |variable: &Value| {
        let mut association = json!({"kind": "Variable", "name": key("Variable", variable)});
        if let Some(own_name) = own_names.get(text(&variable["name"])) {
            association[OWN_NAME] = json!(own_name);
        }
        association
    };

    let mut spec = json!({"name": dashboard.name});
    if !dashboard.description.is_empty() {
        spec["description"] = json!(dashboard.description);
    }
    if !dashboard.variables.is_empty() {
        spec["associations"] = dashboard.variables.iter().map(association).collect();
    }

    spec["charts"] = json!(dashboard.charts);
    for (member, value) in &dashboard.other {
        spec[member] = value.clone();
    }
    spec
}

/// A `metadata.name`, which InfluxDB wants to look like the label of a host name. It follows from the content, so that
/// exports can be joined into one file.
fn key(kind: &str, spec: &Value) -> String {
    let hash = XxHash3_64::oneshot(spec.to_string().as_bytes());
    format!("{}-{hash:016x}", kind.to_ascii_lowercase())
}

fn resource(kind: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": API_VERSION,
        "kind": kind,
        "metadata": {"name": key(kind, spec)},
        "spec": spec,
    })
}
