//! A dashboard, and the rules that every stored one obeys.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Members, coerce_to_text, list, text};

/// The largest dashboard, as compact JSON. Its point then stays below the default of `write.max_string_bytes`, so that it
/// can be exported and imported like any other.
pub const MAX_DASHBOARD_BYTES: usize = 1_000_000;
/// Every list of dashboards repeats their names and descriptions.
const MAX_TEXT_BYTES: usize = 16_384;
const MAX_CELLS: usize = 1000;
/// InfluxDB's options are nested four levels deep. A parser must still be able to read a template with the dashboard.
const MAX_DEPTH: usize = 32;
/// Every whole number up to this one is exact as a float.
const MAX_EXACT_FLOAT: f64 = (1_u64 << 53) as f64;

/// The members that place a cell on the grid.
const PLACE_MEMBERS: [&str; 4] = ["xPos", "yPos", "width", "height"];
/// The options of a cell that are texts.
const TEXT_MEMBERS: [&str; 4] = ["name", "note", "prefix", "suffix"];

/// The content of a dashboard, without its id and its times.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Dashboard {
    pub name: String,
    pub description: String,
    /// The cells, as a template describes them.
    pub charts: Vec<Value>,
    /// The `spec` of each variable, as a template describes it.
    pub variables: Vec<Value>,
    /// The members of the template's `spec` that have no meaning here. An export returns them.
    #[serde(skip_serializing_if = "Members::is_empty")]
    pub other: Members,
}

/// Why a dashboard cannot be stored. Cells and variables are counted from 1.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDashboard {
    #[error("a dashboard needs a name")]
    NoName,
    #[error("its name and its description may have {MAX_TEXT_BYTES} bytes each; shorten them")]
    LongText,
    #[error(
        "it has {0} bytes as JSON, and a dashboard may have {MAX_DASHBOARD_BYTES}; move some cells to another dashboard"
    )]
    TooLarge(usize),
    #[error(
        "it has {0} cells, and a dashboard may have {MAX_CELLS}; move some to another dashboard"
    )]
    TooManyCells(usize),
    #[error("its options are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("cell {0} needs a \"kind\", such as \"Xy\"")]
    NoKind(usize),
    #[error("{1:?} of cell {0} must be a whole number that is not negative")]
    Place(usize, &'static str),
    #[error("\"queries\" of cell {0} must be a list of objects, each with a text in \"query\"")]
    Queries(usize),
    #[error("variable {0} needs a \"name\"")]
    UnnamedVariable(usize),
    #[error("it has two variables named {0:?}; remove one")]
    RepeatedVariable(String),
    #[error(
        "the variable {0:?} must have the type \"query\" and a \"query\", the type \"constant\" and a list of \"values\", or \
         the type \"map\" and an object of \"values\""
    )]
    VariableType(String),
}

impl Dashboard {
    /// Gives equal values one spelling, so that dashboards can be compared, and checks the result.
    ///
    /// # Errors
    /// When the dashboard has the wrong shape or exceeds a limit.
    pub fn checked(mut self) -> Result<Self, InvalidDashboard> {
        let values = self
            .charts
            .iter_mut()
            .chain(&mut self.variables)
            .chain(self.other.values_mut());
        for value in values {
            normalize_numbers(value, 1)?;
        }
        self.charts.iter_mut().for_each(normalize_chart);
        self.variables.iter_mut().for_each(normalize_variable);

        self.check_limits()?;
        for (chart, number) in self.charts.iter().zip(1..) {
            check_chart(chart, number)?;
        }
        check_variables(&self.variables)?;
        Ok(self)
    }

    /// The position and the size of each cell, as `[x, y, width, height]`. A template leaves out those that are 0.
    pub fn places(&self) -> impl Iterator<Item = [u64; 4]> {
        self.charts
            .iter()
            .map(|chart| PLACE_MEMBERS.map(|member| chart[member].as_u64().unwrap_or(0)))
    }

    /// The queries of all cells, as objects with a member `query`.
    pub fn queries(&self) -> impl Iterator<Item = &Value> {
        self.charts.iter().flat_map(|chart| list(&chart["queries"]))
    }

    /// The names of the cells that have a query which is not Flux. InfluxDB cannot run those.
    pub fn cells_without_flux(&self) -> impl Iterator<Item = &str> {
        self.charts
            .iter()
            .filter(|chart| !list(&chart["queries"]).iter().all(is_flux))
            .map(|chart| text(&chart["name"]))
    }

    fn check_limits(&self) -> Result<(), InvalidDashboard> {
        if self.name.trim().is_empty() {
            return Err(InvalidDashboard::NoName);
        }
        if self.name.len().max(self.description.len()) > MAX_TEXT_BYTES {
            return Err(InvalidDashboard::LongText);
        }
        if self.charts.len() > MAX_CELLS {
            return Err(InvalidDashboard::TooManyCells(self.charts.len()));
        }

        let json =
            serde_json::to_vec(self).expect("texts and JSON values can always be serialized");
        if json.len() > MAX_DASHBOARD_BYTES {
            return Err(InvalidDashboard::TooLarge(json.len()));
        }
        Ok(())
    }
}

/// Returns true if the query of a cell or a variable is in Flux.
pub(crate) fn is_flux(query: &Value) -> bool {
    let language = text(&query["language"]);
    language.is_empty() || language.eq_ignore_ascii_case("flux")
}

/// Turns whole floats into integers. Go writes `2.592e+06`, and a browser sends `1.0` back as `1`.
fn normalize_numbers(value: &mut Value, depth: usize) -> Result<(), InvalidDashboard> {
    if depth > MAX_DEPTH {
        return Err(InvalidDashboard::TooDeep);
    }

    let normalize_part = |part| normalize_numbers(part, depth + 1);
    match value {
        Value::Array(items) => items.iter_mut().try_for_each(normalize_part)?,
        Value::Object(members) => members.values_mut().try_for_each(normalize_part)?,
        Value::Number(number) if number.is_f64() => {
            let whole = number
                .as_f64()
                .filter(|float| float.fract() == 0.0 && float.abs() <= MAX_EXACT_FLOAT);
            if let Some(whole) = whole {
                *number = (whole as i64).into();
            }
        }
        _ => {}
    }
    Ok(())
}

fn normalize_chart(chart: &mut Value) {
    for member in TEXT_MEMBERS {
        if let Some(value) = chart.get_mut(member) {
            coerce_to_text(value);
        }
    }
}

/// The values of a variable are always texts in InfluxDB.
fn normalize_variable(variable: &mut Value) {
    for member in ["name", "values", "selected"] {
        match variable.get_mut(member) {
            Some(Value::Array(items)) => items.iter_mut().for_each(coerce_to_text),
            Some(Value::Object(members)) => members.values_mut().for_each(coerce_to_text),
            Some(value) => coerce_to_text(value),
            None => {}
        }
    }

    if let Some(Value::String(kind)) = variable.get_mut("type") {
        kind.make_ascii_lowercase();
    }
}

fn check_chart(chart: &Value, number: usize) -> Result<(), InvalidDashboard> {
    if text(&chart["kind"]).is_empty() {
        return Err(InvalidDashboard::NoKind(number));
    }

    // InfluxDB's clients read them as 32-bit integers.
    let is_place = |value: &Value| value.as_u64().is_some_and(|it| i32::try_from(it).is_ok());
    for member in PLACE_MEMBERS {
        if !chart[member].is_null() && !is_place(&chart[member]) {
            return Err(InvalidDashboard::Place(number, member));
        }
    }

    match &chart["queries"] {
        Value::Null => Ok(()),
        Value::Array(queries) if queries.iter().all(|query| query["query"].is_string()) => Ok(()),
        _ => Err(InvalidDashboard::Queries(number)),
    }
}

fn check_variables(variables: &[Value]) -> Result<(), InvalidDashboard> {
    let mut names = BTreeSet::new();
    for (variable, number) in variables.iter().zip(1..) {
        let name = text(&variable["name"]);
        if name.is_empty() {
            return Err(InvalidDashboard::UnnamedVariable(number));
        }
        if !names.insert(name) {
            return Err(InvalidDashboard::RepeatedVariable(name.to_string()));
        }

        let has_values = match (text(&variable["type"]), &variable["values"]) {
            ("query", _) => variable["query"].is_string(),
            ("constant" | "map", Value::Null) => true,
            ("constant", Value::Array(items)) => items.iter().all(Value::is_string),
            ("map", Value::Object(members)) => members.values().all(Value::is_string),
            _ => false,
        };
        if !has_values {
            return Err(InvalidDashboard::VariableType(name.to_string()));
        }
    }
    Ok(())
}
