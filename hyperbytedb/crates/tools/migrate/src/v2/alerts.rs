//! What checks and notification rules need besides their tasks: secrets, `_monitoring`, and origins to send to.

use std::collections::{BTreeMap, BTreeSet};

use influxdb_files::v2::{Installation, Task};
use migration_protocol::MONITORING_BUCKET;
use storage::{Secret, Secrets};
use url::Url;

/// The packages that have a default URL, each with its origin.
const DEFAULT_ORIGINS: [(&str, &str); 3] = [
    ("slack", "https://slack.com"),
    ("pagerduty", "https://events.pagerduty.com"),
    ("contrib/sranka/telegram", "https://api.telegram.org"),
];

fn mentions(script: &str, text: &str) -> bool {
    script.contains(&format!("\"{text}\""))
}

pub(super) fn uses_monitoring(task: &Task) -> bool {
    task.is_generated()
        || mentions(&task.flux, "influxdata/influxdb/monitor")
        || mentions(&task.flux, MONITORING_BUCKET)
}

/// Says why a task that sends is inactive, and what it needs.
pub(super) fn sender_note(task: &Task) -> String {
    let origins = Vec::from_iter(origins(&task.flux));
    let origins = if origins.is_empty() {
        "the origin of its receiver".to_string()
    } else {
        origins.join(" and ")
    };
    if !task.is_active {
        return format!(
            "task {:?} was switched off in InfluxDB and stays inactive; its notifications would need {origins} in \
             notifications.allowed_origins",
            task.name
        );
    }
    format!(
        "task {:?} sends notifications and arrives inactive, because InfluxDB may still send them: add {origins} to \
         notifications.allowed_origins, and activate it",
        task.name
    )
}

/// The origins of the strings that begin with a URL, or else the defaults of the script's packages. This is a search
/// of the text, since a URL may be computed from rows or secrets.
fn origins(script: &str) -> BTreeSet<String> {
    let mut origins = BTreeSet::new();
    for (index, _) in script.match_indices("\"http") {
        // PagerDuty only shows this one as a link.
        if script[..index].trim_end().ends_with("clientURL:") {
            continue;
        }
        let text = script[index + 1..]
            .split(['"', '$'])
            .next()
            .unwrap_or_default();
        let origin = Url::parse(text).map(|url| url.origin());
        if let Ok(origin) = origin
            && origin.is_tuple()
        {
            origins.insert(origin.ascii_serialization());
        }
    }

    if origins.is_empty() {
        let imported = DEFAULT_ORIGINS
            .iter()
            .filter(|(package, _)| mentions(script, package));
        origins.extend(imported.map(|(_, origin)| (*origin).to_string()));
    }
    origins
}

/// The secrets to copy. If organizations have different values under one name, none is copied, so that no task sends
/// the value of another organization.
pub fn merge_secrets(installation: &Installation, notes: &mut Vec<String>) -> Secrets {
    let mut values: BTreeMap<&String, BTreeSet<Option<&String>>> = BTreeMap::new();
    for secret in &installation.secrets {
        values
            .entry(&secret.name)
            .or_default()
            .insert(secret.value.as_ref());
    }

    let mut secrets = Secrets::new();
    for (name, values) in values {
        match Vec::from_iter(values)[..] {
            [Some(value)] => {
                secrets.insert(name.clone(), Secret(value.clone()));
            }
            [None] => notes.push(format!("secret {name:?} stays behind, because it is not a text")),
            _ => notes.push(format!(
                "secret {name:?} stays behind, because organizations have different values for it: store them under \
                 different names, and change the scripts"
            )),
        }
    }
    secrets
}
