//! What the user is told to do about roll-ups, as lines of text.

use std::collections::{BTreeMap, BTreeSet};

use client::output::{format_time, shell_quote};
use influxql::quote_ident;
use points::TimeSpan;

use super::query::Table;

/// Why a backfill leaves old results in a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    FormerTags,
    EmptiedInterval,
    Selector,
    Filter,
    ExpiredSource,
    StaleSource,
}

impl Cause {
    fn sentence(self) -> &'static str {
        match self {
            Self::FormerTags => {
                "Results under the former tags stay beside the new ones, and so count twice."
            }
            Self::EmptiedInterval => "An interval that has no value left keeps its result.",
            Self::Selector => {
                "A result of top(), bottom() or sample() stays at its own time if the query now selects another point."
            }
            Self::Filter => "A result stays if the query now leaves out the values that gave it.",
            Self::ExpiredSource => {
                "A backfill keeps the results of intervals whose points have begun to expire."
            }
            Self::StaleSource => "The query reads old results that remain in its own source.",
        }
    }
}

/// What must be done to a target before its backfill, because its results have tags that have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Preparation {
    /// An `UPDATE` with these clauses.
    Update(String),
    /// The undo of such an `UPDATE`.
    Undo,
    /// A correction of the results that an undo has not reached, although it has restored the others.
    LaterResults,
}

#[derive(Debug, Default)]
pub struct Advice {
    pub preparations: BTreeMap<Table, Preparation>,
    /// A query that reads the results of another comes after that one.
    pub backfills: Vec<String>,
    /// Those for the times to which points have moved.
    pub later_backfills: Vec<String>,
    /// The targets in which old results may remain, with their times.
    pub remainders: BTreeMap<Table, (TimeSpan, BTreeSet<Cause>)>,
}

impl Advice {
    pub fn add_remainder(&mut self, target: &Table, span: TimeSpan, causes: &[Cause]) {
        let (known_span, known_causes) = self
            .remainders
            .entry(target.clone())
            .or_insert((span, BTreeSet::new()));
        *known_span = known_span.hull(span);
        known_causes.extend(causes);
    }

    /// The statements stand alone on their lines, so that a script can run them.
    pub fn lines(&self) -> Vec<String> {
        if self.backfills.is_empty() && self.later_backfills.is_empty() {
            return Vec::new();
        }

        let mut lines = vec![
            "Roll-ups may not follow a correction by themselves. Once the points have changed, do the following in this order.".to_string(),
        ];
        for (target, preparation) in &self.preparations {
            lines.extend(describe_preparation(target, preparation));
        }
        for (target, (_, causes)) in &self.remainders {
            if causes.contains(&Cause::FormerTags) && !self.preparations.contains_key(target) {
                lines.push(format!(
                    "Warning: {target} keeps its results under the old tags, so a backfill would count them twice. First \
                     give those results the new tags with a correction of their own, or else leave out the backfill."
                ));
            }
        }

        lines.push("Run each BACKFILL with `hyperbytedb query`, or send it to /query:".to_string());
        lines.extend(self.backfills.iter().cloned());
        if !self.backfills.is_empty() && !self.later_backfills.is_empty() {
            lines.push(
                "A query takes one backfill at a time. Wait until SHOW BACKFILLS reports none of those as waiting or \
                 running, and then run:"
                    .to_string(),
            );
        }
        lines.extend(self.later_backfills.iter().cloned());

        for (target, (span, causes)) in &self.remainders {
            let sentences: Vec<&str> = causes.iter().map(|cause| cause.sentence()).collect();
            lines.push(format!(
                "Old results may then remain in {target} from {} to {}, so check those times, and correct the results \
                 themselves. {}",
                format_time(span.first),
                format_time(span.last),
                sentences.join(" ")
            ));
        }
        lines
    }
}

fn describe_preparation(target: &Table, preparation: &Preparation) -> Vec<String> {
    match preparation {
        Preparation::Update(clauses) => describe_update(target, clauses),
        Preparation::Undo => vec![format!(
            "If you have changed the tags in {target} too, undo that correction with its own file."
        )],
        Preparation::LaterResults => vec![format!(
            "Check whether {target} has results that were stored after the correction, or that the undo has skipped. Those \
             still have the tags of the correction, and a backfill would count them twice. Give them the restored tags with a \
             correction of their own, or else leave out the backfill."
        )],
    }
}

fn describe_update(target: &Table, clauses: &str) -> Vec<String> {
    vec![
        format!(
            "{target} keeps its results under the old tags, so a backfill alone would count them twice. Run this \
             statement with `hyperbytedb correct --db {}`, and --apply with a new file. If an interval has results under \
             both names, add --on-conflict keep: the backfill computes it again, unless its points have expired.",
            shell_quote(&target.place.database)
        ),
        format!(
            "UPDATE {}.{} {clauses}",
            quote_ident(&target.place.policy),
            quote_ident(&target.measurement)
        ),
    ]
}
