//! Reads the resources of a template, and gives each of its dashboards its variables.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::completion::remove_added_limits;
use crate::documents::{self, MAX_VALUES};
use crate::export::OWN_NAME;
use crate::variables::{Definitions, add_used_variables, by_name, rename_variables};
use crate::yaml::MAX_DEPTH;
use crate::{Dashboard, InvalidDashboard, Members, coerce_to_text, list, text, web_export};

/// What the `apiVersion` of every resource begins with.
const API_GROUP: &str = "influxdata.com/";
/// Each dashboard gets a copy of its variables, so a small file could otherwise fill the memory.
const MAX_COPIED_VARIABLES_BYTES: usize = 8 << 20;

/// Why a file cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    #[error("it is not valid {0}: {1}")]
    Syntax(&'static str, String),
    #[error(
        "it has more than {MAX_VALUES} values, or its aliases copy too much; split it into several files"
    )]
    TooManyValues,
    #[error("it is nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("it is a dashboard of Grafana, not a template of InfluxDB; import it into Grafana")]
    Grafana,
    #[error(
        "it is not a template of InfluxDB, whose resources each have a \"kind\", a \"spec\" and an \"apiVersion\" such as \
         \"influxdata.com/v2alpha1\"; `influx export` writes such files"
    )]
    NoTemplate,
    #[error("a resource of the kind {0:?} has no name; give it one in \"metadata\"")]
    Unnamed(String),
    #[error("the \"charts\" of the dashboard {0:?} must be a list, and its \"description\" a text")]
    Shape(String),
    #[error("the dashboard {0:?} cannot be stored: {1}")]
    Dashboard(String, InvalidDashboard),
    #[error("the variables of its dashboards are too large together; split it into several files")]
    LargeVariables,
}

/// The kinds of resources, as far as they are treated differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Dashboard,
    Variable,
    Bucket,
    Task,
    Label,
    Telegraf,
    /// A check, a notification rule or a notification endpoint.
    Alert,
    Unknown,
}

/// One thing that a template describes.
#[derive(Debug, Clone, PartialEq)]
pub struct Resource {
    /// The kind as the file spells it.
    pub kind_name: String,
    /// `metadata.name`, by which other resources refer to it.
    pub key: String,
    /// An object, which always has a `name`.
    pub spec: Value,
}

impl Resource {
    #[must_use]
    pub fn name(&self) -> &str {
        text(&self.spec["name"])
    }

    #[must_use]
    pub fn kind(&self) -> Kind {
        match fold_kind(&self.kind_name).as_str() {
            "dashboard" => Kind::Dashboard,
            "variable" => Kind::Variable,
            "bucket" => Kind::Bucket,
            "task" => Kind::Task,
            "label" => Kind::Label,
            "telegraf" => Kind::Telegraf,
            other if other.starts_with("check") || other.starts_with("notification") => Kind::Alert,
            _ => Kind::Unknown,
        }
    }

    /// Returns true if it is of the named kind. As in InfluxDB, `Check` and `NotificationEndpoint` stand for all their kinds.
    #[must_use]
    pub fn has_kind(&self, name: &str) -> bool {
        let folded_kind = fold_kind(&self.kind_name);
        match fold_kind(name).as_str() {
            family @ ("check" | "notificationendpoint") => folded_kind.starts_with(family),
            kind => folded_kind == kind,
        }
    }
}

/// Releases of InfluxDB have written both `Check_Threshold` and `CheckThreshold`.
fn fold_kind(name: &str) -> String {
    name.replace('_', "").to_ascii_lowercase()
}

/// The content of one file.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Template {
    pub resources: Vec<Resource>,
    /// The key of each `envRef` in the file, with the value that it has got.
    pub references: BTreeMap<String, String>,
}

impl Template {
    /// Reads a template in YAML or JSON, or a dashboard that the web interface of InfluxDB 2.0 has exported. `values` are
    /// those of the `envRef`s, by their keys.
    ///
    /// # Errors
    /// When the text is none of these, or exceeds a limit.
    pub fn parse(text: &str, values: &BTreeMap<String, String>) -> Result<Self, TemplateError> {
        let objects = documents::parse(text)?
            .into_iter()
            .flat_map(|document| match document {
                Value::Array(objects) => objects,
                Value::Null => Vec::new(),
                object => vec![object],
            });

        let mut template = Self::default();
        for mut object in objects {
            if web_export::is_web_export(&object) {
                template.resources.extend(web_export::resources(&object));
            } else {
                template.resolve_references(&mut object, values);
                template.resources.push(read_resource(object)?);
            }
        }

        if template.resources.is_empty() {
            return Err(TemplateError::NoTemplate);
        }
        Ok(template)
    }

    /// A template that has only these definitions of variables.
    #[must_use]
    pub fn from_variables(definitions: Vec<Value>) -> Self {
        let resource = |spec: Value| Resource {
            kind_name: "Variable".to_string(),
            key: String::new(),
            spec,
        };
        Self {
            resources: definitions.into_iter().map(resource).collect(),
            ..Self::default()
        }
    }

    pub fn resources_with_kind(&self, kind: Kind) -> impl Iterator<Item = &Resource> {
        self.resources
            .iter()
            .filter(move |resource| resource.kind() == kind)
    }

    /// Replaces the names that are an `envRef`. As in InfluxDB, one without a value or a default becomes `env-KEY`.
    fn resolve_references(&mut self, object: &mut Value, values: &BTreeMap<String, String>) {
        let mut resolve = |name: &mut Value| {
            let Some(key) = name["envRef"]["key"].as_str() else {
                return;
            };
            let mut default = name["envRef"]["default"].clone();
            coerce_to_text(&mut default);
            let value = match (values.get(key), default) {
                (Some(given), _) => given.clone(),
                (None, Value::String(default)) if !default.is_empty() => default,
                (None, _) => format!("env-{key}"),
            };
            self.references.insert(key.to_string(), value.clone());
            *name = Value::String(value);
        };

        for path in ["/metadata/name", "/spec/name", "/spec/endpointName"] {
            if let Some(name) = object.pointer_mut(path) {
                resolve(name);
            }
        }
        if let Some(Value::Array(associations)) = object.pointer_mut("/spec/associations") {
            associations
                .iter_mut()
                .filter_map(|association| association.get_mut("name"))
                .for_each(resolve);
        }
    }
}

fn read_resource(mut object: Value) -> Result<Resource, TemplateError> {
    let api_version = text(&object["apiVersion"]);
    if api_version.contains("grafana")
        || object.get("panels").is_some()
        || object["dashboard"].get("panels").is_some()
    {
        return Err(TemplateError::Grafana);
    }
    let kind_name = text(&object["kind"]).to_string();
    if !api_version.starts_with(API_GROUP) || kind_name.is_empty() {
        return Err(TemplateError::NoTemplate);
    }

    let mut spec = match object["spec"].take() {
        Value::Null => Value::Object(Members::new()),
        spec @ Value::Object(_) => spec,
        _ => return Err(TemplateError::NoTemplate),
    };
    let mut key = object["metadata"]["name"].clone();
    coerce_to_text(&mut key);
    coerce_to_text(&mut spec["name"]);
    if text(&spec["name"]).trim().is_empty() {
        spec["name"] = key.clone();
    }
    if text(&spec["name"]).is_empty() {
        return Err(TemplateError::Unnamed(kind_name));
    }

    Ok(Resource {
        kind_name,
        key: text(&key).to_string(),
        spec,
    })
}

/// The dashboards of `template`, each with its variables.
///
/// A dashboard first gets the variables that its `associations` name, which is how an export keeps two variables of one name
/// apart. For any other name that it uses, it gets the definition in its own file, or else the first one in `all_templates`.
///
/// # Errors
/// When a dashboard cannot be stored.
pub fn gather_dashboards(
    template: &Template,
    all_templates: &[Template],
) -> Result<Vec<Dashboard>, TemplateError> {
    let candidates = [template]
        .into_iter()
        .chain(all_templates)
        .flat_map(|template| template.resources_with_kind(Kind::Variable));
    let definitions = by_name(candidates.map(|variable| &variable.spec));
    let by_key: Definitions<'_> = template
        .resources_with_kind(Kind::Variable)
        .map(|variable| (variable.key.as_str(), &variable.spec))
        .collect();

    let mut dashboards = Vec::new();
    let mut copied_bytes = 0;
    for resource in template.resources_with_kind(Kind::Dashboard) {
        let mut dashboard = read_dashboard(resource)?;
        add_associated_variables(&mut dashboard, resource, &by_key);
        add_used_variables(&mut dashboard, |name| definitions.get(name).copied());
        for variable in &mut dashboard.variables {
            copied_bytes += variable.to_string().len();
            remove_associations(variable);
        }
        if copied_bytes > MAX_COPIED_VARIABLES_BYTES {
            return Err(TemplateError::LargeVariables);
        }

        let refusal = |cause| TemplateError::Dashboard(resource.name().to_string(), cause);
        dashboards.push(dashboard.checked().map_err(refusal)?);
    }
    Ok(dashboards)
}

/// A dashboard without its variables.
fn read_dashboard(resource: &Resource) -> Result<Dashboard, TemplateError> {
    let mut other = resource.spec.as_object().cloned().unwrap_or_default();
    let mut take = |member| other.shift_remove(member).unwrap_or_default();
    take("name");
    take("associations");
    let charts = take("charts");
    let mut description = take("description");
    coerce_to_text(&mut description);

    let wrong_shape = |_| TemplateError::Shape(resource.name().to_string());
    let charts: Option<Vec<Value>> = serde_json::from_value(charts).map_err(wrong_shape)?;
    let description: Option<String> = serde_json::from_value(description).map_err(wrong_shape)?;

    let mut charts = charts.unwrap_or_default();
    charts.iter_mut().for_each(remove_added_limits);
    Ok(Dashboard {
        name: resource.name().to_string(),
        description: description.unwrap_or_default(),
        charts,
        variables: Vec::new(),
        other,
    })
}

/// The associations of a variable name labels, which a node does not have.
pub(crate) fn remove_associations(variable: &mut Value) {
    if let Value::Object(members) = variable {
        members.shift_remove("associations");
    }
}

pub(crate) fn variable_associations(dashboard: &Resource) -> impl Iterator<Item = &Value> {
    list(&dashboard.spec["associations"])
        .iter()
        .filter(|association| fold_kind(text(&association["kind"])) == "variable")
}

/// A variable that an export has renamed gets its own name back.
fn add_associated_variables(
    dashboard: &mut Dashboard,
    resource: &Resource,
    by_key: &Definitions<'_>,
) {
    let mut seen = BTreeSet::new();
    let mut own_names = BTreeMap::new();
    for association in variable_associations(resource) {
        let key = text(&association["name"]);
        if let Some(&variable) = by_key.get(key)
            && seen.insert(key)
        {
            dashboard.variables.push(variable.clone());

            // An export only appends to a name. A longer one could make the queries fill the memory.
            let name = text(&variable["name"]);
            if let Some(own_name) = association[OWN_NAME].as_str()
                && name.starts_with(own_name)
            {
                own_names.insert(name.to_string(), own_name.to_string());
            }
        }
    }

    rename_variables(dashboard, &own_names);
}
