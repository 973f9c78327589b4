//! Changes, in the portions in which the file stores them. A **batch** fits into one step, and is sent once in each pass.

use std::rc::Rc;

use correction_protocol::{Content, Series, Step, Time, ValueChange};
use serde::{Deserialize, Serialize};

use crate::codec::{Decoder, Encoder, Numbering};

/// A value with equal contents is a condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    pub series: Rc<Series>,
    /// That of its change, unless a point moves in time.
    pub time: i64,
    pub field: Rc<str>,
    pub old: Option<Content>,
    pub new: Option<Content>,
}

/// Values that change together or not at all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The time of its first selected point.
    pub time: i64,
    /// How many selected points it corrects.
    pub points: u64,
    pub values: Vec<Value>,
}

/// A retention policy. Its id tells it from one of the same name on another node, or after a drop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub name: String,
    pub id: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    pub policy: Policy,
    pub changes: Vec<Change>,
}

/// All new values are written before any old one is removed, so that a kill in between loses nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pass {
    Write,
    Remove,
}

impl Pass {
    pub const BOTH: [Self; 2] = [Self::Write, Self::Remove];

    /// The pass that turns one content into another; `None` for a condition.
    pub fn between(from: &Option<Content>, to: &Option<Content>) -> Option<Self> {
        match to {
            _ if from == to => None,
            Some(_) => Some(Self::Write),
            None => Some(Self::Remove),
        }
    }
}

impl Value {
    pub fn pass(&self) -> Option<Pass> {
        Pass::between(&self.old, &self.new)
    }
}

impl Change {
    pub fn needs(&self, pass: Pass) -> bool {
        self.values.iter().any(|value| value.pass() == Some(pass))
    }

    /// What remains of the change if only its first pass has run.
    pub fn drop_removals(&mut self) {
        for value in &mut self.values {
            if value.new.is_none() {
                value.new.clone_from(&value.old);
            }
        }
    }

    pub fn reverse(&mut self) {
        for value in &mut self.values {
            std::mem::swap(&mut value.old, &mut value.new);
        }
    }
}

/// The step for one pass. The values of the other pass are its conditions: a write requires that the values to remove
/// are unchanged, and a removal requires that their replacements exist.
pub fn build_step<'a>(changes: impl Iterator<Item = &'a Change>, pass: Pass) -> Step {
    let mut series = Numbering::default();
    let mut convert = |value: &Value| {
        let (old, new) = match (pass, &value.new) {
            (Pass::Write, None) => (&value.old, &value.old),
            (Pass::Remove, Some(_)) => (&value.new, &value.new),
            _ => (&value.old, &value.new),
        };
        ValueChange {
            series: series.index(&value.series),
            time: Time(value.time),
            field: value.field.to_string(),
            old: old.clone(),
            new: new.clone(),
        }
    };

    let changes = changes
        .map(|change| change.values.iter().map(&mut convert).collect())
        .collect();
    Step {
        series: series.items.iter().map(|one| Series::clone(one)).collect(),
        changes,
    }
}

impl Batch {
    pub fn values(&self) -> impl Iterator<Item = &Value> {
        self.changes.iter().flat_map(|change| &change.values)
    }

    /// Returns true if the values of a change have different times. Only a file of format 2 can have such a batch.
    pub fn moves_in_time(&self) -> bool {
        self.changes
            .iter()
            .any(|change| change.values.iter().any(|value| value.time != change.time))
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut series = Numbering::default();
        let mut fields = Numbering::default();
        let mut changes = Encoder::default();
        changes.count(self.changes.len());
        for change in &self.changes {
            changes.time(change.time);
            changes.number(change.points);
            changes.count(change.values.len());
            for value in &change.values {
                changes.count(series.index(&value.series));
                changes.count(fields.index(&value.field));
                changes.content(value.old.as_ref());
                changes.content(value.new.as_ref());
            }
        }

        if self.moves_in_time() {
            for value in self.values() {
                changes.time(value.time);
            }
        }

        let mut names = Encoder::default();
        names.text(&self.policy.name);
        names.text(&self.policy.id);
        names.count(series.items.len());
        for one in &series.items {
            names.text(&one.measurement);
            names.count(one.tags.len());
            for (key, value) in &one.tags {
                names.text(key);
                names.text(value);
            }
        }
        names.count(fields.items.len());
        for field in &fields.items {
            names.text(field);
        }

        [names.bytes, changes.bytes].concat()
    }

    /// `None` if the bytes are no batch.
    pub fn decode(bytes: Vec<u8>) -> Option<Self> {
        let mut input = Decoder::new(bytes);
        let policy = Policy {
            name: input.text()?,
            id: input.text()?,
        };
        let series = input.list(|input| {
            let measurement = input.text()?;
            let tags = input.list(|input| Some((input.text()?, input.text()?)))?;
            Some(Rc::new(Series {
                measurement,
                tags: tags.into_iter().collect(),
            }))
        })?;
        let fields = input.list(|input| input.text().map(Rc::<str>::from))?;

        let value = |input: &mut Decoder, time: i64| {
            Some(Value {
                time,
                series: series.get(input.count()?)?.clone(),
                field: fields.get(input.count()?)?.clone(),
                old: input.content()?,
                new: input.content()?,
            })
        };
        let mut changes = input.list(|input| {
            let time = input.time()?;
            Some(Change {
                time,
                points: input.number()?,
                values: input.list(|input| value(input, time))?,
            })
        })?;

        if !input.is_at_end() {
            for value in changes.iter_mut().flat_map(|change| &mut change.values) {
                value.time = input.time()?;
            }
        }

        input.is_at_end().then_some(Self { policy, changes })
    }
}
