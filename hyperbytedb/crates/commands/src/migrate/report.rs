//! The readable report of a migration.

use node::http_client::redact_urls_in;

use super::super::output::{aligned, bytes, count, print, print_json, time};
use super::claim::Lost;
use super::proof::Difference;
use super::state::Steps;

/// The number of differences that are printed.
const SHOWN: usize = 20;

/// Prints a table of what was brought, and what was not.
pub fn show(steps: &Steps, as_json: bool) {
    if as_json {
        let mut json = serde_json::json!(steps);
        // The destinations of subscriptions may contain passwords.
        let postponed = steps.postponed.iter();
        json["postponed"] = postponed.map(|text| redact_urls_in(text)).collect();
        return print_json(&json);
    }
    let mut rows = vec![
        [
            "DATABASE",
            "POLICY",
            "SHARDS",
            "VALUES",
            "SIZE",
            "BOTH SIDES",
        ]
        .map(str::to_string)
        .to_vec(),
    ];
    for proof in &steps.proofs {
        let verdict = match proof.differences.len() {
            0 => "equal".to_string(),
            differences => count(differences as u64, "difference"),
        };
        rows.push(vec![
            proof.database.clone(),
            proof.policy.clone(),
            proof.shards.to_string(),
            proof.values.to_string(),
            bytes(proof.bytes),
            verdict,
        ]);
    }
    let mut text = aligned(&rows);
    let differences = steps.proofs.iter().flat_map(|proof| &proof.differences);
    for difference in differences.clone().take(SHOWN) {
        text.push_str(&format!(
            "shard {}: {}: {} there, {} here\n",
            difference.shard,
            difference.what,
            count(difference.values_there, "value"),
            count(difference.values_here, "value")
        ));
    }
    if differences.clone().any(Difference::is_more) {
        text.push_str(
            "more values here were written to the node since; --end TIME compares only what both must have\n",
        );
    }
    let mut lost = Lost::default();
    steps.brought.iter().for_each(|own| lost.extend(&own.lost));
    for (reason, part) in &lost.0 {
        text.push_str(&format!(
            "not brought: {} × {reason}; first: {}\n",
            part.count, part.place
        ));
    }
    for note in &steps.notes {
        text.push_str(&format!("note: {note}\n"));
    }
    match (steps.finished, steps.postponed.len()) {
        (Some(at), _) => text.push_str(&format!("finished at {}\n", time(at))),
        (None, 0) => {}
        (None, statements) => text.push_str(&format!(
            "{} for continuous queries and subscriptions left, for when the old server is off: hyperbytedb migrate finish\n",
            count(statements as u64, "statement")
        )),
    }
    print(&text);
}
