//! Fills batches up to the limits of a step. Each step leaves its own tombstones, so full steps leave the fewest.

use std::rc::Rc;

use correction_protocol::{Content, MAX_STEP_BYTES, MAX_STEP_VALUES, Series, TombstoneCount};
use foldhash::HashSet;

use super::edit::PointEdit;
use super::summary::Summary;
use super::tombstones::StepRemovals;
use crate::batch::{Batch, Change, Pass, Policy};
use crate::error::{CorrectError, PointError, Result};
use crate::point::point_name;

/// The following are upper bounds for the JSON of a step, without its names and contents.
const STEP_BYTES: usize = r#"{"series":[],"changes":[]}"#.len();
const SERIES_BYTES: usize = r#"{"measurement":"","tags":{}},"#.len();
const TAG_BYTES: usize = r#""":"","#.len();
const VALUE_BYTES: usize = r#"[{"series":19999,"time":"-9223372036854775806","field":""}],"#.len();
const CONTENT_BYTES: usize = r#","old":"""#.len();
const NUMBER_BYTES: usize = "-2.2250738585072014e-308".len();

/// Collects the changes of one retention policy.
pub struct Packer<'a> {
    pub summary: &'a mut Summary,
    on_batch: &'a mut dyn FnMut(&Batch) -> Result<()>,
    batch: Batch,
    series: HashSet<Rc<Series>>,
    value_count: usize,
    bytes: usize,
    removals: StepRemovals,
    undo_removals: StepRemovals,
}

impl<'a> Packer<'a> {
    pub fn new(
        policy: Policy,
        summary: &'a mut Summary,
        on_batch: &'a mut dyn FnMut(&Batch) -> Result<()>,
    ) -> Self {
        Self {
            summary,
            on_batch,
            batch: Batch {
                policy,
                changes: Vec::new(),
            },
            series: HashSet::default(),
            value_count: 0,
            bytes: STEP_BYTES,
            removals: StepRemovals::default(),
            undo_removals: StepRemovals::default(),
        }
    }

    /// Adds points that end up at one time as one change.
    pub fn add(&mut self, edits: &[PointEdit]) -> Result<()> {
        let selected = || edits.iter().filter(|edit| edit.corrected.is_some());
        let Some(first) = selected().next() else {
            return Ok(());
        };
        let time = first.time;
        let change = Change {
            time,
            points: selected().count() as u64,
            values: edits.iter().flat_map(PointEdit::values).collect(),
        };

        // Points that swap their names may have equal values.
        if change.values.iter().all(|value| value.pass().is_none()) {
            self.summary.unchanged_points += change.points;
            return Ok(());
        }

        if !self.make_room(&change, edits) {
            self.finish_batch()?;
            if !self.make_room(&change, edits) {
                return Err(CorrectError::Point {
                    point: point_name(&self.batch.policy.name, &first.series, time),
                    cause: PointError::TooLarge,
                });
            }
        }

        for edit in edits {
            self.removals
                .add(&edit.series, edit.position, &edit.before, &edit.after);
            self.undo_removals
                .add(&edit.series, edit.position, &edit.after, &edit.before);
        }
        self.summary.add(&self.batch.policy, &change, edits);
        self.batch.changes.push(change);
        Ok(())
    }

    /// Returns false if the change does not fit into the batch.
    fn make_room(&mut self, change: &Change, edits: &[PointEdit]) -> bool {
        let new_series: Vec<&Rc<Series>> = edits
            .iter()
            .map(|edit| &edit.series)
            .filter(|series| !self.series.contains(*series))
            .collect();
        let added_series_bytes: usize = new_series.iter().map(|series| series_bytes(series)).sum();

        let bytes = self.bytes + added_series_bytes + change_bytes(change);
        let value_count = self.value_count + change.values.len();
        if bytes > MAX_STEP_BYTES || value_count > MAX_STEP_VALUES {
            return false;
        }

        self.series.extend(new_series.into_iter().cloned());
        self.bytes = bytes;
        self.value_count = value_count;
        true
    }

    /// Hands the batch on, and begins the next.
    pub fn finish_batch(&mut self) -> Result<()> {
        if self.batch.changes.is_empty() {
            return Ok(());
        }

        self.removals.drain_into(&mut self.summary.tombstones);
        self.undo_removals
            .drain_into(&mut self.summary.undo_tombstones);
        for (what, count) in [
            ("the correction", self.summary.tombstones),
            ("the undo", self.summary.undo_tombstones),
        ] {
            if !count.fits_into(TombstoneCount::MAX_PER_CORRECTION) {
                return Err(CorrectError::TooManyTombstones { what });
            }
        }

        (self.on_batch)(&self.batch)?;
        self.batch.changes.clear();
        self.series.clear();
        self.value_count = 0;
        self.bytes = STEP_BYTES;
        Ok(())
    }
}

fn text_bytes(text: &str) -> usize {
    let escaped_bytes = |byte: u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        ..0x20 => r"\u0000".len(),
        _ => 1,
    };
    text.bytes().map(escaped_bytes).sum()
}

fn series_bytes(series: &Series) -> usize {
    let tags: usize = series
        .tags
        .iter()
        .map(|(key, value)| TAG_BYTES + text_bytes(key) + text_bytes(value))
        .sum();
    SERIES_BYTES + text_bytes(&series.measurement) + tags
}

fn content_bytes(content: Option<&Content>) -> usize {
    match content {
        None => 0,
        Some(Content::String(text)) => CONTENT_BYTES + r#"\"\""#.len() + text_bytes(text),
        Some(_) => CONTENT_BYTES + NUMBER_BYTES,
    }
}

/// The most that the change takes in any step of the correction or of its undo.
fn change_bytes(change: &Change) -> usize {
    // Otherwise a value may become a condition, which has its content twice.
    let only_removes = !change.needs(Pass::Write);

    let mut bytes = 0;
    for value in &change.values {
        let old = content_bytes(value.old.as_ref());
        let new = content_bytes(value.new.as_ref());
        let contents = if only_removes {
            old + new
        } else {
            2 * old.max(new)
        };
        bytes += VALUE_BYTES + text_bytes(&value.field) + contents;
    }
    bytes
}
