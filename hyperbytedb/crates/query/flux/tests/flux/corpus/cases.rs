//! Scripts with the answers of InfluxDB 2.9.1 (Flux 0.200.0) over `points.lp`. They were written for this project,
//! partly by a seeded generator. They read the bucket `corpus` and write to `scratch`.

use std::io::Read;

use serde_json::Value as Json;

use super::answer::{self, Answer};

pub const POINTS: &str = include_str!("points.lp");

/// The cases whose recorded answer is not copied, by the reason.
const DIFFERENCES: &[(&str, &[&str])] = &[
    (
        "InfluxDB ends monthly windows that begin on the 31st too early, and so loses points",
        &[
            "window-068",
            "zone-009",
            "zone-022",
            "zone-028",
            "zone-037",
            "zone-048",
        ],
    ),
    (
        "InfluxDB mixes up windows that get the same time when it merges the blocks of a series",
        &["zone-074"],
    ),
    (
        "in InfluxDB, `_value > 1000` matches nothing on an unsigned field",
        &["filter-043"],
    ),
    (
        "InfluxDB ignores the `timeColumn` of `truncateTimeColumn`",
        &["parameters-039"],
    ),
    (
        "InfluxDB cannot compare a tag with an element of an array from `findColumn`",
        &["extract-021"],
    ),
];

/// The cases in which InfluxDB's integers have wrapped around. They must fail.
const WRAPPED: [&str; 7] = [
    "language-054",
    "language-076",
    "language-083",
    "language-134",
    "language-155",
    "language-227",
    "program-083",
];

/// The case in which InfluxDB has kept the last of two values for one time. It must fail.
const OVERWRITTEN: &str = "to-046";

pub struct Case {
    pub id: String,
    pub script: String,
    /// A script that writes what this one reads.
    pub before: Option<String>,
    pub now: String,
    /// Null if there is none.
    pub externs: Json,
    answer: Answer,
}

/// All cases but those noted as a `defect` of InfluxDB, or as refused by its type inference (`inferred`).
/// `FLUX_ONLY` narrows them to an id, a family or a function.
pub fn cases() -> Vec<Case> {
    let mut lines = String::new();
    flate2::read::GzDecoder::new(&include_bytes!("cases.jsonl.gz")[..])
        .read_to_string(&mut lines)
        .unwrap();
    let only = std::env::var("FLUX_ONLY").ok();
    let cases = lines.lines().filter_map(|line| {
        let case: Json = serde_json::from_str(line).unwrap();
        let text = |name: &str| case[name].as_str().map(str::to_string);
        let has = |list: &str, wanted: &str| {
            case[list]
                .as_array()
                .is_some_and(|all| all.iter().any(|one| one == wanted))
        };
        let id = text("id").unwrap();
        let is_chosen = only
            .as_ref()
            .is_none_or(|only| id.starts_with(only) || has("functions", only));
        if !is_chosen || has("notes", "defect") || has("notes", "inferred") {
            return None;
        }

        let mut answer = text("error").map_or_else(|| answer::parse(&text("csv").unwrap()), Err);
        // InfluxDB orders the columns that one simple `map` adds at random.
        if case["any_column_order"] == true {
            answer = answer::in_any_column_order(answer);
        }

        Some(Case {
            id,
            script: text("script").unwrap(),
            before: text("before"),
            now: text("now").unwrap(),
            externs: case["extern"].clone(),
            answer,
        })
    });
    let cases: Vec<_> = cases.collect();
    assert!(!cases.is_empty());
    cases
}

impl Case {
    /// What is wrong with an answer. A listed difference must differ.
    pub fn problem(&self, got: &Answer) -> Option<String> {
        if WRAPPED.contains(&&*self.id) {
            let is_refused = matches!(got, Err(error) if error.contains("does not fit") && error.contains("toFloat()"));
            return (!is_refused).then(|| format!("{}: the overflow is not refused", self.id));
        }

        if self.id == OVERWRITTEN {
            let is_refused = matches!(got, Err(error) if error.contains("overwrites the other"));
            return (!is_refused).then(|| format!("{}: the overwrite is not refused", self.id));
        }

        let is_listed = DIFFERENCES.iter().any(|(_, ids)| ids.contains(&&*self.id));
        // Otherwise a case of a wrong call would pass for as long as its function is missing.
        if let (Err(recorded), Err(error)) = (&self.answer, got)
            && [
                "is unknown or not supported",
                "is not supported:",
                "there is no package",
            ]
            .iter()
            .any(|words| error.contains(words))
            && ![
                "undefined identifier",
                "invalid import path",
                "is missing label",
            ]
            .iter()
            .any(|words| recorded.contains(words))
        {
            return Some(format!("{}: {error}, expected: {recorded}", self.id));
        }
        let problem = match answer::difference(&self.answer, got) {
            None if is_listed => "listed as a difference, but the same".to_string(),
            Some(difference) if !is_listed || got.is_err() => difference,
            _ => return None,
        };
        Some(format!("{}: {problem}", self.id))
    }
}
