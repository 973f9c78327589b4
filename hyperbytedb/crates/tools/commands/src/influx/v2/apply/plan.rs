//! Decides what `apply` does with each resource, and refuses the templates before anything has changed.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{BucketBody, RetentionRule};
use client::output::shell_quote;
use dashboards::{Dashboard, Kind, Resource, SpareVariables, gather_dashboards};
use serde_json::Value;

use super::files::TemplateFiles;
use crate::go_flags::FlagError;
use crate::influx::v2::Result;
use crate::influx::v2::call::Call;

const PARAMETERS_ADVICE: &str =
    "write their values into `option params` of the script, and remove the list";

#[derive(Default)]
pub(super) struct Plan {
    pub dashboards: Vec<Dashboard>,
    /// The variables that none of the dashboards uses.
    pub variables: Vec<Value>,
    pub buckets: Vec<PlannedBucket>,
    pub tasks: Vec<Resource>,
    /// Each with the reason.
    pub left_out: Vec<(Resource, String)>,
    pub notes: Vec<String>,
}

pub(super) struct PlannedBucket {
    pub name: String,
    description: Option<String>,
    /// 0 means forever.
    pub retention_seconds: u64,
}

/// A value of `--filter`.
struct Filter<'a> {
    kind: &'a str,
    name: Option<&'a str>,
}

impl<'a> Filter<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (kind, name) = match text.split_once('=')? {
            ("kind", kind) => (kind, None),
            ("resource", resource) => resource
                .split_once(':')
                .map(|(kind, name)| (kind, Some(name)))?,
            _ => return None,
        };
        Some(Self { kind, name })
    }

    fn matches(&self, resource: &Resource) -> bool {
        resource.has_kind(self.kind)
            && self
                .name
                .is_none_or(|name| name == resource.key || name == resource.name())
    }
}

impl Plan {
    pub fn new(call: &Call<'_>, mut files: TemplateFiles) -> Result<Self> {
        let mut plan = Self::default();
        plan.check_references(&files)?;
        plan.apply_filters(call.flags.all("filter"), &mut files)?;
        refuse_unsupported_kinds(&files)?;

        for (name, template) in files.names.iter().zip(&files.templates) {
            let refusal = |cause: String| format!("cannot apply {name}: {cause}");
            let dashboards = gather_dashboards(template, &files.templates);
            for dashboard in dashboards.map_err(|cause| refusal(cause.to_string()))? {
                plan.add_dashboard(dashboard);
            }
            for resource in &template.resources {
                plan.add_resource(resource).map_err(refusal)?;
            }
        }

        plan.add_spare_variables(&files);
        Ok(plan)
    }

    /// A mistyped key would give a bucket a name that nobody wanted.
    fn check_references(&mut self, files: &TemplateFiles) -> Result {
        let references: BTreeMap<&String, &String> = files
            .templates
            .iter()
            .flat_map(|template| &template.references)
            .collect();
        if let Some(key) = files
            .given_references
            .keys()
            .find(|key| !references.contains_key(key))
        {
            let known: Vec<_> = references.keys().collect();
            return Err(format!(
                "--env-ref: no name in the templates refers to {key:?}; their keys are {known:?}"
            )
            .into());
        }

        for (key, value) in references {
            if !files.given_references.contains_key(key) {
                self.notes.push(format!(
                    "the name {value:?} stands in for {key:?}, which --env-ref can set"
                ));
            }
        }
        Ok(())
    }

    fn apply_filters(&mut self, arguments: &[String], files: &mut TemplateFiles) -> Result {
        for argument in arguments {
            let invalid = FlagError::InvalidValue("filter", "kind=KIND or resource=KIND:NAME");
            let filter = Filter::parse(argument).ok_or(invalid)?;

            let count_before = self.left_out.len();
            for template in &mut files.templates {
                let matching = template
                    .resources
                    .extract_if(.., |resource| filter.matches(resource));
                self.left_out
                    .extend(matching.map(|resource| (resource, "a filter names it".to_string())));
            }
            if self.left_out.len() == count_before {
                self.notes
                    .push(format!("the filter {argument:?} matches nothing"));
            }
        }
        Ok(())
    }

    fn add_dashboard(&mut self, dashboard: Dashboard) {
        if dashboard.queries().any(has_parameters) {
            self.notes.push(format!(
                "the \"params\" of the queries in the dashboard {:?} have no effect; {PARAMETERS_ADVICE}",
                dashboard.name
            ));
        }
        self.dashboards.push(dashboard);
    }

    fn add_resource(&mut self, resource: &Resource) -> std::result::Result<(), String> {
        match resource.kind() {
            Kind::Bucket if resource.name().starts_with('_') => {
                let reason = "a name that begins with an underscore belongs to the server";
                self.left_out.push((resource.clone(), reason.to_string()));
            }
            Kind::Bucket => self.buckets.push(PlannedBucket::read(resource)?),
            Kind::Task if has_parameters(&resource.spec) => {
                return Err(format!(
                    "the task {:?} has \"params\"; {PARAMETERS_ADVICE}",
                    resource.name()
                ));
            }
            Kind::Task => self.tasks.push(resource.clone()),
            Kind::Telegraf => {
                let reason = "the node stores no Telegraf configurations; give Telegraf the text in its \"config\"";
                self.left_out.push((resource.clone(), reason.to_string()));
            }
            Kind::Dashboard | Kind::Variable | Kind::Label | Kind::Alert | Kind::Unknown => {}
        }
        Ok(())
    }

    fn add_spare_variables(&mut self, files: &TemplateFiles) {
        let spare = SpareVariables::find(&files.templates, &self.dashboards);
        self.variables = spare.valid;

        let invalid = spare
            .invalid
            .into_iter()
            .map(|(variable, cause)| (variable, format!("no dashboard could have it: {cause}")));
        self.left_out.extend(invalid);
    }
}

fn has_parameters(owner: &Value) -> bool {
    owner["params"]
        .as_array()
        .is_some_and(|parameters| !parameters.is_empty())
}

/// Whoever applied a template without its checks would believe in alerts that do not exist.
fn refuse_unsupported_kinds(files: &TemplateFiles) -> Result {
    let unsupported: Vec<&Resource> = files
        .templates
        .iter()
        .flat_map(|template| &template.resources)
        .filter(|resource| matches!(resource.kind(), Kind::Alert | Kind::Unknown))
        .collect();
    if unsupported.is_empty() {
        return Ok(());
    }

    let names: Vec<String> = unsupported
        .iter()
        .map(|resource| format!("{} {:?}", resource.kind_name, resource.name()))
        .collect();
    let filters: BTreeSet<String> = unsupported
        .iter()
        .map(|resource| format!("--filter kind={}", shell_quote(&resource.kind_name)))
        .collect();
    let filters: Vec<String> = filters.into_iter().collect();
    let alert_advice = if unsupported
        .iter()
        .any(|resource| resource.kind() == Kind::Alert)
    {
        ". Nothing will then notify you until you create alerts of your own, as docs/reference/alerts.md shows"
    } else {
        ""
    };
    Err(format!(
        "nothing was applied, because the node cannot create {}. To apply the rest, add `{}`{alert_advice}",
        names.join(", "),
        filters.join(" ")
    )
    .into())
}

impl PlannedBucket {
    fn read(resource: &Resource) -> std::result::Result<Self, String> {
        let name = resource.name();
        let retention_seconds = match &resource.spec["retentionRules"] {
            Value::Null => Some(0),
            Value::Array(rules) if rules.len() <= 1 => rules.first().map_or(Some(0), rule_seconds),
            _ => None,
        };

        Ok(Self {
            name: name.to_string(),
            description: resource.spec["description"].as_str().map(str::to_string),
            retention_seconds: retention_seconds.ok_or_else(|| {
                format!("the bucket {name:?} may have one entry in \"retentionRules\", with a whole number in \"everySeconds\"")
            })?,
        })
    }

    pub fn body(&self) -> BucketBody {
        let rule = RetentionRule {
            every_seconds: Some(self.retention_seconds.cast_signed()),
            ..RetentionRule::default()
        };
        BucketBody {
            name: Some(self.name.clone()),
            description: self.description.clone(),
            retention_rules: Some(vec![rule]),
            ..BucketBody::default()
        }
    }
}

/// InfluxDB writes the seconds as a float, such as `2.592e+06`, and leaves them out if they are 0.
fn rule_seconds(rule: &Value) -> Option<u64> {
    let seconds = match rule.as_object()?.get("everySeconds") {
        None => 0.0,
        Some(seconds) => seconds.as_f64()?,
    };
    let is_whole = seconds.fract() == 0.0 && (0.0..i64::MAX as f64).contains(&seconds);
    is_whole.then_some(seconds as u64)
}
