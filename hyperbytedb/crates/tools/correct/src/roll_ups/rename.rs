//! The part of a statement that changes tags, and whether it can be repeated for the results of a continuous query.

use std::collections::BTreeSet;

use influxql::ast::{DataType, Expr};
use influxql::{Assignment, CorrectionStatement};

use super::query::RollUp;
use crate::effects::Effects;

#[derive(Debug, Clone)]
pub struct Rename {
    /// The tags that change.
    pub tags: BTreeSet<String>,
    /// Whether it removes all those tags, so that a series without them stays as it is.
    pub only_removes: bool,
    /// `None` if the statement reads more than tags and times. It would then not do the same to results.
    pub selection: Option<TagSelection>,
    /// The `SET` and the `WHERE` that the user may run for a target; `None` if that would be wrong.
    pub clauses: Option<String>,
}

/// What a statement depends on that mentions only tags and times.
#[derive(Debug, Clone)]
pub struct TagSelection {
    /// The tags that a table must have, because a correction refuses unknown keys.
    pub needed_tags: BTreeSet<String>,
    /// A bound may lie within an interval, whose result then belongs to both names or to neither.
    pub has_time_bound: bool,
}

impl Rename {
    /// `None` if the statement changes no tag of this table.
    pub fn new(effects: &Effects<'_>, policy: &str, measurement: &str) -> Option<Self> {
        let assignments = effects.tag_assignments(policy, measurement);
        if assignments.is_empty() {
            return None;
        }

        let condition = effects.statement.condition.as_ref();
        let values = || assignments.iter().flat_map(|one| &one.value);
        let read_keys = keys_in(values().chain(condition));
        let reads_only_tags = read_keys
            .iter()
            .all(|&(key, cast)| effects.is_tag(policy, measurement, key, cast));
        // The correction of a target prints statements too, so the user may run one twice. A swap would then swap back.
        let is_swap = keys_in(values()).iter().any(|&(key, _)| {
            assignments
                .iter()
                .any(|one| one.name == key && one.value.is_some())
        });

        let existing_keys = assignments
            .iter()
            .filter(|one| one.cast.is_none() || one.value.is_none())
            .map(|one| one.name.as_str());
        let needed_tags = read_keys.iter().map(|&(key, _)| key).chain(existing_keys);
        let selection = reads_only_tags.then(|| TagSelection {
            needed_tags: needed_tags.map(str::to_string).collect(),
            has_time_bound: condition.is_some_and(|condition| condition.any(Expr::is_time)),
        });
        let clauses = (reads_only_tags && !is_swap && !effects.is_undo)
            .then(|| spell_clauses(&assignments, effects.statement));
        Some(Self {
            tags: assignments.iter().map(|one| one.name.clone()).collect(),
            only_removes: !effects.is_undo && assignments.iter().all(|one| one.value.is_none()),
            selection,
            clauses,
        })
    }

    /// Returns true if the statement mentions only times, and tags that the query's results have from their points.
    pub fn means_the_same_for_results(&self, roll_up: &RollUp<'_>) -> bool {
        self.selection.as_ref().is_some_and(|selection| {
            self.tags
                .iter()
                .chain(&selection.needed_tags)
                .all(|tag| roll_up.groups_by(tag))
        })
    }
}

fn keys_in<'a>(expressions: impl Iterator<Item = &'a Expr>) -> Vec<(&'a str, Option<DataType>)> {
    let mut keys = Vec::new();
    for expression in expressions {
        expression.walk(&mut |part| {
            if let Expr::VarRef { name, cast } = part
                && !part.is_time()
            {
                keys.push((name.as_str(), *cast));
            }
        });
    }
    keys
}

fn spell_clauses(assignments: &[&Assignment], statement: &CorrectionStatement) -> String {
    let spell = |assignment: &&Assignment| {
        let key = Expr::VarRef {
            name: assignment.name.clone(),
            cast: assignment.cast,
        };
        match &assignment.value {
            // Without its quotes, a key of that name would remove the tag.
            Some(Expr::VarRef { name, cast: None }) if name.eq_ignore_ascii_case("null") => {
                format!("{key} = \"{name}\"")
            }
            Some(value) => format!("{key} = {value}"),
            None => format!("{key} = NULL"),
        }
    };

    let assignments: Vec<String> = assignments.iter().map(spell).collect();
    let mut clauses = format!("SET {}", assignments.join(", "));
    if let Some(condition) = &statement.condition {
        clauses.push_str(&format!(" WHERE {condition}"));
    }
    if let Some(zone) = &statement.timezone {
        clauses.push_str(&format!(" tz({})", Expr::String(zone.clone())));
    }
    clauses
}
