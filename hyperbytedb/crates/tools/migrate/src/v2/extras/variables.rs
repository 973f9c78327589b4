//! The variables of one dashboard. InfluxDB shares them within an organization, while each dashboard of Grafana has its own.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::script::rewrite;
use super::{list, text};

/// The variable with which users choose their data source.
const SOURCE_VARIABLE: &str = "flux_source";

pub fn data_source() -> Value {
    json!({"type": "influxdb", "uid": format!("${{{SOURCE_VARIABLE}}}")})
}

/// Rewrites scripts, and collects the variables that they use.
pub struct Variables<'a> {
    /// Grafana's name and InfluxDB's row, by InfluxDB's name.
    available: BTreeMap<&'a str, (String, &'a Value)>,
    used: BTreeSet<String>,
    /// Grafana's variables, each after those that it uses.
    pub list: Vec<Value>,
    /// The strings in the scripts, and the choices of the variables.
    pub literals: BTreeSet<String>,
    pub notes: Vec<String>,
}

impl<'a> Variables<'a> {
    pub fn new(rows: impl Iterator<Item = &'a Value>) -> Self {
        let mut taken = BTreeSet::from([SOURCE_VARIABLE.to_string()]);
        let available = rows.map(|row| {
            let name = text(&row["name"]);
            let mut grafana_name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            while !taken.insert(grafana_name.clone()) {
                grafana_name.push('_');
            }
            (name, (grafana_name, row))
        });
        Self {
            available: available.collect(),
            used: BTreeSet::new(),
            list: vec![
                json!({"name": SOURCE_VARIABLE, "label": "Data source", "type": "datasource", "query": "influxdb"}),
            ],
            literals: BTreeSet::new(),
            notes: Vec::new(),
        }
    }

    pub fn rewrite(&mut self, script: &str) -> String {
        let grafana_name = |name: &str| Some(self.available.get(name)?.0.clone());
        let Some(rewritten) = rewrite(script, &grafana_name) else {
            self.notes
                .push("a query is not valid Flux, and is copied unchanged".to_string());
            return script.to_string();
        };
        self.literals.extend(rewritten.literals);
        for name in rewritten.variables {
            if let Some((grafana_name, row)) = self.available.get(name.as_str()).cloned()
                && self.used.insert(name)
            {
                let variable = self.convert(&grafana_name, row);
                self.list.push(variable);
            }
        }
        rewritten.text
    }

    fn convert(&mut self, name: &str, row: &Value) -> Value {
        let values = &row["arguments"]["values"];
        let selected = row["selected"][0].as_str();
        let mut variable =
            json!({"name": name, "label": row["name"], "description": text(&row["description"])});

        let choices: Vec<(&str, &str)> = match text(&row["arguments"]["type"]) {
            "query" => {
                variable["type"] = "query".into();
                variable["datasource"] = data_source();
                variable["query"] = self.rewrite(text(&values["query"])).into();
                // When the dashboard is loaded.
                variable["refresh"] = 1.into();
                if let Some(value) = selected {
                    variable["current"] = json!({"text": value, "value": value});
                    self.literals.insert(value.to_string());
                }
                return variable;
            }
            "map" => values
                .as_object()
                .into_iter()
                .flatten()
                .map(|(key, value)| (key.as_str(), text(value)))
                .collect(),
            _ => list(values)
                .iter()
                .map(|value| (text(value), text(value)))
                .collect(),
        };

        self.literals
            .extend(choices.iter().map(|(_, value)| (*value).to_string()));

        let current = choices
            .iter()
            .find(|(key, _)| Some(*key) == selected)
            .or(choices.first());
        let option = |choice: &(&str, &str)| json!({"text": choice.0, "value": choice.1, "selected": Some(choice) == current});
        let query = choices.iter().map(|(key, value)| {
            let choice = if key == value {
                (*value).to_string()
            } else {
                format!("{key} : {value}")
            };
            choice.replace(',', r"\,")
        });

        variable["type"] = "custom".into();
        variable["query"] = query.collect::<Vec<_>>().join(",").into();
        variable["options"] = choices.iter().map(option).collect();
        if let Some(current) = current {
            variable["current"] = option(current);
        }
        variable
    }
}
