//! Reads the Flux of a panel or a variable, to find what it needs that a node lacks. The script is not sent anywhere.

use std::collections::BTreeSet;

use super::scope::{PLACEHOLDER, VariableScope};
use crate::skipped::{SkippedInput, UNPARSED_FLUX, WILL_FAIL};

/// Reports a script as not compared. The reason names whatever is missing.
#[must_use]
pub fn review_flux(name: &str, script: &str, scope: &VariableScope) -> SkippedInput {
    // A variable can name a function, so its value is tried first.
    let parsed = flux_syntax::parse(&scope.interpolate_flux(script, true))
        .or_else(|_| flux_syntax::parse(&scope.interpolate_flux(script, false)));
    let reason = match parsed {
        Ok(tree) => {
            let names = flux::missing(&tree).into_iter().map(|missing| missing.name);
            let mut names: BTreeSet<String> =
                names.filter(|name| !name.contains(PLACEHOLDER)).collect();
            let features = flux::TaskFeatures::of(&tree);
            if features.sends {
                names.insert("http.post outside tasks".to_string());
            }
            if features.reads_secrets {
                names.insert("secrets.get outside tasks".to_string());
            }
            if features.alerts {
                names.insert("alerts outside tasks".to_string());
            }

            if names.is_empty() {
                "it is Flux, whose results are not compared; HyperbyteDB has all the functions that it uses".to_string()
            } else {
                let names = Vec::from_iter(names).join(", ");
                format!("{WILL_FAIL}, because HyperbyteDB's Flux lacks {names}")
            }
        }
        Err(error) => format!("{UNPARSED_FLUX}: {error}"),
    };
    SkippedInput::new(name, script, reason)
}
