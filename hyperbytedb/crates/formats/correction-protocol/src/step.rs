//! The body and the responses of `POST /api/v1/correct`.

use std::collections::{BTreeMap, HashSet};

use points::line_protocol::{MAX_TIME, MIN_TIME};
use serde::{Deserialize, Serialize};

use crate::{Content, Time};

/// The most values that the changes of one step may list, including their conditions.
pub const MAX_STEP_VALUES: usize = 20_000;
/// The largest body of a step.
pub const MAX_STEP_BYTES: usize = 2 << 20;

/// The tags of a series, by key. No value is empty.
pub type Tags = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Series {
    pub measurement: String,
    #[serde(default)]
    pub tags: Tags,
}

/// One value, with the content that it is expected to have and the content that it is to get. `None` is no value. If
/// both are equal, the value is a **condition**: it stays as it is, and its change is made only if it has that content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ValueChange {
    /// An index into [`Step::series`].
    pub series: usize,
    pub time: Time,
    pub field: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old: Option<Content>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new: Option<Content>,
}

impl ValueChange {
    #[must_use]
    pub fn is_condition(&self) -> bool {
        self.old == self.new
    }
}

/// Values that change together, or not at all.
///
/// The node makes a change if each value has its old or its new content. A change that it cannot make is **skipped**,
/// unless all values but the conditions have their new contents already.
pub type Change = Vec<ValueChange>;

/// Changes in one retention policy. A step either writes or removes, so that it is one atomic commit, and repeating it
/// is harmless.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    pub series: Vec<Series>,
    pub changes: Vec<Change>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepAction {
    Write,
    Remove,
}

/// Why no node would run a step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidStep {
    #[error("the step lists more than {MAX_STEP_VALUES} values: send smaller steps")]
    TooManyValues,
    #[error("series {0} has a tag with an empty value: leave that tag out")]
    EmptyTag(usize),
    #[error("series {0} is listed twice")]
    RepeatedSeries(usize),
    #[error("change {0} names a series that the step does not list")]
    UnknownSeries(usize),
    #[error("change {0} has a time that no point can have")]
    TimeOutOfRange(usize),
    #[error("change {0} would write a number that is not finite")]
    NotFinite(usize),
    #[error("change {0} would write a value with an empty name, or a field named time")]
    InvalidName(usize),
    #[error("change {0} lists a value that the step has listed before")]
    RepeatedValue(usize),
    #[error(
        "the step both writes and removes values: write in one step, and remove in a later one"
    )]
    WritesAndRemoves,
}

impl Step {
    pub fn values(&self) -> impl Iterator<Item = &ValueChange> {
        self.changes.iter().flatten()
    }

    /// What the step does. One that has only conditions counts as a write.
    ///
    /// # Errors
    /// When the step is invalid.
    pub fn validate(&self) -> Result<StepAction, InvalidStep> {
        if self.values().count() > MAX_STEP_VALUES {
            return Err(InvalidStep::TooManyValues);
        }
        self.check_series()?;
        self.check_values()?;

        let changed = || self.values().filter(|value| !value.is_condition());
        let writes = changed().any(|value| value.new.is_some());
        let removes = changed().any(|value| value.new.is_none());
        match (writes, removes) {
            (true, true) => Err(InvalidStep::WritesAndRemoves),
            (false, true) => Ok(StepAction::Remove),
            (_, false) => Ok(StepAction::Write),
        }
    }

    fn check_series(&self) -> Result<(), InvalidStep> {
        let mut listed = HashSet::new();
        for (index, series) in self.series.iter().enumerate() {
            if series.tags.values().any(String::is_empty) {
                return Err(InvalidStep::EmptyTag(index));
            }
            if !listed.insert(series) {
                return Err(InvalidStep::RepeatedSeries(index));
            }
        }
        Ok(())
    }

    fn check_values(&self) -> Result<(), InvalidStep> {
        let mut listed = HashSet::new();
        for (index, change) in self.changes.iter().enumerate() {
            for value in change {
                if value.series >= self.series.len() {
                    return Err(InvalidStep::UnknownSeries(index));
                }
                if !(MIN_TIME..=MAX_TIME).contains(&value.time.0) {
                    return Err(InvalidStep::TimeOutOfRange(index));
                }
                if matches!(value.new, Some(Content::Float(number)) if !number.is_finite()) {
                    return Err(InvalidStep::NotFinite(index));
                }
                if value.new.is_some() && !has_valid_names(&self.series[value.series], &value.field)
                {
                    return Err(InvalidStep::InvalidName(index));
                }
                if !listed.insert((value.series, value.time, &value.field)) {
                    return Err(InvalidStep::RepeatedValue(index));
                }
            }
        }
        Ok(())
    }
}

/// Names that line protocol cannot express are allowed, because other protocols store them, and an undo must restore them.
fn has_valid_names(series: &Series, field: &str) -> bool {
    let has_empty_name =
        series.measurement.is_empty() || series.tags.contains_key("") || field.is_empty();
    !has_empty_name && field != "time"
}

/// The outcome of a step. All changes that are neither skipped nor expired are made, now or earlier.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StepReport {
    /// The indexes of the changes that were not made, because somebody has given one of their values another content.
    pub skipped: Vec<usize>,
    /// The indexes of the changes whose points have expired.
    pub expired: Vec<usize>,
    /// The indexes of the changes whose values had their new contents already.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchanged: Vec<usize>,
}

/// The response to `lookup=true`, with which the node changes nothing, and ignores the old and the new contents.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LookupReport {
    /// What each value of the step has now, in the order of [`Step::values`].
    pub contents: Vec<Option<Content>>,
}
