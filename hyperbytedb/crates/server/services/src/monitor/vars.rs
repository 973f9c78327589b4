//! `/debug/vars`: the counters in the format of Go's `expvar`, which Telegraf reads.

use serde_json::{Map, Value, json};
use storage::Engine;

use super::diagnostics::Diagnostics;
use super::statistics::{Statistics, collect, resident_bytes};

/// Builds the whole document: `system`, `cmdline`, `memstats`, and one member for each group of counters. A group's key
/// is its name, followed by the values of its tags, as in `database:telegraf`.
#[must_use]
pub fn debug_vars(statistics: &Statistics, engine: &Engine, diagnostics: &Diagnostics) -> Value {
    let mut document = Map::new();
    let now = chrono::Utc::now().to_rfc3339_opts(chrono::SecondsFormat::Nanos, true);
    document.insert(
        "system".to_string(),
        json!({
            "currentTime": now,
            "started": diagnostics.started(),
            "uptime": diagnostics.uptime_seconds(),
        }),
    );
    let command: Vec<String> = std::env::args().collect();
    document.insert("cmdline".to_string(), json!(command));
    let bytes = resident_bytes();
    document.insert(
        "memstats".to_string(),
        json!({ "Alloc": bytes, "Sys": bytes, "HeapAlloc": bytes, "HeapSys": bytes }),
    );
    for group in collect(statistics, engine) {
        let tags: Map<String, Value> = group
            .tags
            .iter()
            .map(|(key, value)| ((*key).to_string(), json!(value)))
            .collect();
        let values: Map<String, Value> = group
            .values
            .iter()
            .map(|(name, value)| ((*name).to_string(), json!(value)))
            .collect();
        let tag_values = group.tags.iter().map(|(_, value)| value.as_str());
        let key = [group.name]
            .into_iter()
            .chain(tag_values)
            .collect::<Vec<_>>()
            .join(":");
        let body = json!({ "name": group.name, "tags": tags, "values": values });
        document.insert(key, body);
    }
    Value::Object(document)
}
