//! Dashboards, and the formats in which InfluxDB 2.x describes them. The crate does no I/O.
//!
//! A [`Dashboard`] follows the format of InfluxDB's templates, and has its own copy of its variables. `documents` parses a
//! file, `template` reads its resources, and `export` and `yaml` write one. InfluxDB itself stores a cell as a **view**, whose
//! options have other names; `views` converts those, for a migration and for the files of its web interface (`web_export`).

mod completion;
mod dashboard;
mod documents;
mod export;
mod spare_variables;
mod template;
mod variables;
pub mod views;
mod web_export;
mod yaml;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use self::dashboard::{Dashboard, InvalidDashboard, MAX_DASHBOARD_BYTES};
pub use self::export::{Export, to_template};
pub use self::spare_variables::SpareVariables;
pub use self::template::{Kind, Resource, Template, TemplateError, gather_dashboards};
pub use self::variables::{Definitions, add_used_variables, by_name, undefined_variables};
pub use self::yaml::to_yaml;

/// A JSON object.
pub type Members = Map<String, Value>;

/// What a node has done with a dashboard or a variable of a template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ImportOutcome {
    Created,
    /// The node has an equal one.
    Unchanged,
    /// It was created, and the node has a different one of the same name.
    Beside,
    /// A variable has taken the place of a different stored one of the same name.
    Replaced,
}

/// What a node has done with a dashboard that a migration has sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MigrationOutcome {
    Stored,
    Unchanged,
    /// Somebody has edited it on the node, and that version stays.
    EditedHere,
    /// Somebody has deleted it on the node, and it stays deleted.
    DeletedHere,
}

/// A text member; empty if it is missing.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A list. Go writes `null` for an empty one.
fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Turns a number or a boolean into its text. YAML has no quotes around a name such as `2024`.
fn coerce_to_text(value: &mut Value) {
    if value.is_number() || value.is_boolean() {
        *value = Value::String(value.to_string());
    }
}
