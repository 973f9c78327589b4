//! Finds the variables of templates that none of their dashboards uses. A node stores those for the dashboards that come later.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::template::{remove_associations, variable_associations};
use crate::variables::{add_used_variables, by_name};
use crate::{Dashboard, InvalidDashboard, Kind, Resource, Template, text};

/// The variables that are left when each dashboard has got its own.
#[derive(Debug, Default)]
pub struct SpareVariables {
    /// Their definitions, followed by those that they use. No name occurs twice.
    pub valid: Vec<Value>,
    /// Those that cannot be stored, each with the reason.
    pub invalid: Vec<(Resource, InvalidDashboard)>,
}

impl SpareVariables {
    /// `dashboards` are those that were gathered from `templates`.
    #[must_use]
    pub fn find(templates: &[Template], dashboards: &[Dashboard]) -> Self {
        let copied: BTreeSet<String> = dashboards
            .iter()
            .flat_map(|dashboard| &dashboard.variables)
            .map(Value::to_string)
            .collect();

        let mut invalid = Vec::new();
        let mut definitions = Vec::new();
        for resource in templates.iter().flat_map(unassociated_variables) {
            match checked(&resource.spec) {
                Ok(definition) => definitions.push(definition),
                Err(cause) => invalid.push((resource.clone(), cause)),
            }
        }

        let mut names = BTreeSet::new();
        let spare = definitions
            .iter()
            .filter(|definition| !copied.contains(&definition.to_string()))
            .filter(|definition| names.insert(text(&definition["name"])))
            .cloned();
        let mut dashboard = dashboard_with(spare.collect());
        let index = by_name(&definitions);
        add_used_variables(&mut dashboard, |name| index.get(name).copied());

        Self {
            valid: dashboard.variables,
            invalid,
        }
    }
}

fn unassociated_variables(template: &Template) -> impl Iterator<Item = &Resource> {
    let associated: BTreeSet<&str> = template
        .resources_with_kind(Kind::Dashboard)
        .flat_map(variable_associations)
        .map(|association| text(&association["name"]))
        .collect();
    template
        .resources_with_kind(Kind::Variable)
        .filter(move |variable| !associated.contains(variable.key.as_str()))
}

/// A dashboard without cells, through which variables get the treatment of those in a real one.
fn dashboard_with(variables: Vec<Value>) -> Dashboard {
    Dashboard {
        name: "variables".to_string(),
        variables,
        ..Dashboard::default()
    }
}

fn checked(spec: &Value) -> Result<Value, InvalidDashboard> {
    let mut definition = spec.clone();
    remove_associations(&mut definition);
    Ok(dashboard_with(vec![definition])
        .checked()?
        .variables
        .remove(0))
}
