//! Narrows a read by a filter function that reads only tags, but has no translation to a predicate.
//!
//! The function is called once for each combination of the tags' values in the index. Each tag is then restricted to
//! the values that occur in an accepted combination. That may let too many series through, which is harmless because
//! the filter still runs. A combination for which the function fails counts as accepted, so that the filter can report
//! the error.

use std::fmt;
use std::sync::Arc;

use crate::error::{ErrorKind, Result};
use crate::machine::RowFunction;
use crate::memory::Reservation;
use crate::storage::{Predicate, Read, TextTest};
use crate::stream::RunContext;
use crate::value::{Closure, Name, Record, Value};
use crate::vector::Type;

/// With several tags, the function is tried only if their values have no more combinations than this.
const MAX_COMBINATIONS: usize = 20_000;

/// A part of a later filter's condition that depends only on tags.
#[derive(Clone)]
pub(crate) struct TagTest {
    pub condition: Arc<Closure>,
    /// All the tags that the function reads; at least one.
    pub tags: Vec<Name>,
    /// Whether a series that lacks one of the tags may get such a column later, as from `pivot`.
    pub may_gain_columns: bool,
}

impl fmt::Debug for TagTest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "a test of {:?}", self.tags)
    }
}

impl TagTest {
    /// A predicate that holds for every series of the read that the function accepts, or fails on.
    pub fn predicate(&self, read: &Read, run: RunContext<'_>) -> Result<Predicate> {
        let (mut values, mut combinations, mut reservation) =
            (Vec::new(), 1_usize, Reservation::new());
        for tag in &self.tags {
            let mut tag_values = run.storage.tag_values(read, tag)?;
            // A missing tag.
            tag_values.push(String::new());
            tag_values.sort_unstable();
            tag_values.dedup();
            combinations = combinations.saturating_mul(tag_values.len());
            if self.tags.len() > 1 && combinations > MAX_COMBINATIONS {
                return Ok(Predicate::Constant(true));
            }
            reservation.add(tag_values.iter().map(|value| 48 + value.len()).sum())?;
            values.push(
                tag_values
                    .into_iter()
                    .map(|value| (Name::from(value), false))
                    .collect::<Vec<_>>(),
            );
        }
        let function = RowFunction::new(&self.condition, run);
        for combination in 0..combinations {
            let indexes = values.iter().scan(combination, |rest, tag_values| {
                Some(std::mem::replace(rest, *rest / tag_values.len()) % tag_values.len())
            });
            let indexes: Vec<usize> = indexes.collect();
            if self.may_accept(
                &function,
                indexes
                    .iter()
                    .zip(&values)
                    .map(|(&index, tag_values)| &tag_values[index].0),
            )? {
                values
                    .iter_mut()
                    .zip(indexes)
                    .for_each(|(tag_values, index)| tag_values[index].1 = true);
            }
        }
        let tests = self
            .tags
            .iter()
            .zip(values)
            .filter(|(_, tag_values)| !tag_values.iter().all(|(_, may_match)| *may_match));
        Ok(Predicate::all(tests.map(|(key, tag_values)| {
            let accepted = tag_values
                .into_iter()
                .filter_map(|(value, may_match)| may_match.then_some(value));
            Predicate::Tag {
                key: key.clone(),
                test: TextTest::OneOf(accepted.collect()),
            }
        })))
    }

    /// Returns false only if the function certainly rejects a series with these values. An empty value is a missing
    /// tag.
    fn may_accept<'v>(
        &self,
        function: &RowFunction<'_>,
        values: impl Iterator<Item = &'v Name>,
    ) -> Result<bool> {
        let present = self
            .tags
            .iter()
            .zip(values)
            .filter(|(_, value)| !value.is_empty());
        let row = Record::from_pairs(
            present.map(|(tag, value)| (tag.clone(), Value::String(value.clone()))),
        );
        if self.may_gain_columns && row.values().len() < self.tags.len() {
            return Ok(true);
        }
        match function.call(&mut [("r", Value::Record(row))]) {
            Err(error) if error.kind() == ErrorKind::Node => Err(error),
            Ok(Value::Bool(false) | Value::Null | Value::TypedNull(Type::Bool)) => Ok(false),
            _ => Ok(true),
        }
    }
}
