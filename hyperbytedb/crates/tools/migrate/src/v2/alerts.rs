//! What checks and notification rules need besides their tasks: secrets, `_monitoring`, and origins to send to.

use std::collections::{BTreeMap, BTreeSet};

use influxdb_files::v2::{Installation, Task};
use migration_protocol::MONITORING_BUCKET;
use storage::{Secret, Secrets};
use task_script::TaskFeatures;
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

/// Returns whether an active task that sends stays active in a takeover, and a note unless all its receivers are allowed.
/// One that is not allowed may be only a link in a message, and must not silence the others.
pub(super) fn judge_sender(
    task: &Task,
    receivers: &BTreeSet<String>,
    allowed_origins: &[String],
) -> (bool, Option<String>) {
    let name = &task.name;
    let (allowed, refused): (Vec<&str>, Vec<&str>) = receivers
        .iter()
        .map(String::as_str)
        .partition(|origin| allowed_origins.iter().any(|allowed| allowed == origin));

    let note = match (allowed.is_empty(), refused.is_empty()) {
        (false, true) => None,
        (false, false) => Some(format!(
            "task {name:?} stays active, but may not send to {}, because a task must not reach the node itself; a link in a \
             message needs no change",
            refused.join(" or ")
        )),
        (true, false) => Some(format!(
            "task {name:?} is inactive, because it sends to {}, and a task must not reach the node itself: change its script, \
             and activate it",
            refused.join(" and ")
        )),
        (true, true) => Some(format!(
            "task {name:?} is inactive, because its script does not show where it sends: add the origin of its receiver to \
             notifications.allowed_origins, and activate it"
        )),
    };
    (!allowed.is_empty(), note)
}

/// The origins to which a task may send, by its script and by the secrets that this names.
pub fn receivers(installation: &Installation, task: &Task) -> BTreeSet<String> {
    let script = &task.flux;
    if !TaskFeatures::find(script).sends {
        return BTreeSet::new();
    }

    let in_secrets = installation
        .secrets
        .iter()
        .filter(|secret| secret.organization == task.organization && mentions(script, &secret.name))
        .filter_map(|secret| web_origin(secret.value.as_deref()?));
    let mut receivers = written_origins(script);
    receivers.extend(in_secrets);

    // Without that argument, any URL in the script is only a link in a message.
    if receivers.is_empty() || !script.contains("url:") {
        receivers.extend(default_origins(script));
    }
    receivers
}

/// The origins in a script, or else the defaults of its packages.
fn origins(script: &str) -> BTreeSet<String> {
    let mut origins = written_origins(script);
    if origins.is_empty() {
        origins.extend(default_origins(script));
    }
    origins
}

/// The origins of the strings that begin with a URL. This is a search of the text, since a URL may be computed from rows
/// or secrets.
fn written_origins(script: &str) -> BTreeSet<String> {
    script
        .match_indices("\"http")
        // PagerDuty only shows this one as a link.
        .filter(|(index, _)| !script[..*index].trim_end().ends_with("clientURL:"))
        .filter_map(|(index, _)| web_origin(script[index + 1..].split(['"', '$']).next()?))
        .collect()
}

fn default_origins(script: &str) -> impl Iterator<Item = String> {
    DEFAULT_ORIGINS
        .iter()
        .filter(|(package, _)| mentions(script, package))
        .map(|(_, origin)| (*origin).to_string())
}

fn web_origin(text: &str) -> Option<String> {
    let url = Url::parse(text).ok()?;
    matches!(url.scheme(), "http" | "https").then(|| url.origin().ascii_serialization())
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
