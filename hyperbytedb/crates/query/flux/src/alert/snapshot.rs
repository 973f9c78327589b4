//! The state of an alert as points, for the console, for a restart and for the next leader.
//!
//! A *snapshot* has a point `alert` for each series that fires, is undelivered or has just ended. A point `alert_run`
//! follows them, and commits it. All have the run's `now()` as their time, and the state's number as the field
//! `sequence`. Older points lack that field.
//!
//! Points can expire, be dropped, or reach a new leader late. The records of runs cannot, and they have the number too.
//! So a snapshot with a lower number than the recorded one is known to be out of date.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{ArrayRef, BooleanArray, Int64Array, StringArray};
use points::TimeSpan;

use super::missed_spell::Episodes;
use super::state::{AlertState, Phase, SeriesState};
use crate::error::Result;
use crate::memory::Reservation;
use crate::storage::{
    Aggregate, AggregateFunction, BucketRef, FIELD, MEASUREMENT, Points, Predicate, Read, TextTest,
};
use crate::stream::RunContext;
use crate::value::{Name, Value};
use crate::vector::Vector;

const SERIES_MEASUREMENT: &str = "alert";
pub(crate) const RUN_MEASUREMENT: &str = "alert_run";
pub(crate) const TASK_TAG: &str = "task";
const SUBJECT_TAG: &str = "subject";
const SEQUENCE: &str = "sequence";
const HAS_RECEIVER: &str = "has_receiver";
const STATE: &str = "state";
const DELIVERED: &str = "delivered";
const SINCE: &str = "since";

/// The size from which points are handed to storage.
const BATCH_BYTES: usize = 1 << 20;
/// What the point of a series takes, apart from its texts.
const POINT_BYTES: usize = 512;

/// A point `alert_run`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StoredRun {
    pub time_ns: i64,
    pub sequence: Option<i64>,
    pub has_receiver: bool,
}

/// The snapshots among which an alert chooses its state.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidates {
    /// The newest one up to the present.
    pub newest: Option<StoredRun>,
    /// The one with the highest number, whatever its time.
    pub highest: Option<StoredRun>,
    /// The number in the task's latest record. It is 0 if an earlier release has made that run.
    pub recorded_sequence: i64,
}

impl Candidates {
    pub fn choose(&self) -> Option<StoredRun> {
        let Some(unnumbered) = self.newest.filter(|run| run.sequence.is_none()) else {
            return self.highest;
        };

        // An earlier release has written it. This one may have run since then, with a fast clock.
        let later = self
            .highest
            .filter(|run| self.recorded_sequence > 0 && run.time_ns > unnumbered.time_ns);
        Some(later.unwrap_or(unnumbered))
    }

    /// The state to continue with, given the series of the chosen snapshot.
    pub fn resume(&self, bucket: BucketRef, mut series: BTreeMap<Name, SeriesState>) -> AlertState {
        let stored_sequence = self.highest.and_then(|run| run.sequence).unwrap_or(0);
        series.retain(|_, series| series.is_open());
        if stored_sequence < self.recorded_sequence {
            // The receiver may have heard since then that they have ended.
            for series in series.values_mut() {
                series.is_delivered = false;
            }
        }

        let mut state = AlertState::empty(bucket);
        state.series = series;
        // No number may be used again, because a missing snapshot can come back.
        state.sequence = stored_sequence.max(self.recorded_sequence);
        if let Some(run) = self.choose() {
            state.time_ns = run.time_ns;
            state.has_receiver = run.has_receiver;
        }
        state
    }
}

/// The fields of a point `alert` that the state needs.
#[derive(Default)]
struct StoredSeries {
    sequence: Option<i64>,
    phase: Option<Phase>,
    since_ns: Option<i64>,
    is_delivered: bool,
}

impl StoredSeries {
    fn set(&mut self, field: &str, value: Value) {
        match (field, value) {
            (SEQUENCE, Value::Int(number)) => self.sequence = Some(number),
            (SINCE, Value::Int(time_ns)) => self.since_ns = Some(time_ns),
            (DELIVERED, Value::Bool(is_delivered)) => self.is_delivered = is_delivered,
            (STATE, Value::String(name)) => {
                self.phase = Phase::ALL.into_iter().find(|phase| phase.name() == &*name);
            }
            // No alert has written this. To fail for it would silence the alert.
            _ => {}
        }
    }

    /// A wrong clock can give two snapshots the same time, so the number must match too.
    fn in_snapshot(self, run: StoredRun) -> Option<SeriesState> {
        if run.sequence.is_some() && self.sequence != run.sequence {
            return None;
        }

        Some(SeriesState {
            phase: self.phase?,
            since_ns: self.since_ns?,
            is_delivered: self.is_delivered,
            value: "".into(),
            has_spell_ended: false,
        })
    }
}

/// The snapshots of one task.
pub(crate) struct SnapshotStore<'a> {
    pub run: RunContext<'a>,
    pub bucket: &'a BucketRef,
    /// The id of the task.
    pub task: &'a str,
}

impl SnapshotStore<'_> {
    /// Loads the state. `present_ns` is the node's clock.
    pub fn load(&self, recorded_sequence: i64, present_ns: i64) -> Result<AlertState> {
        let after_present_ns = present_ns.saturating_add(1);
        let candidates = Candidates {
            newest: self.select_run(AggregateFunction::Last, HAS_RECEIVER, after_present_ns)?,
            highest: self.select_run(AggregateFunction::Max, SEQUENCE, i64::MAX)?,
            recorded_sequence,
        };

        let series = match candidates.choose() {
            Some(run) => self.read_series(run)?,
            None => BTreeMap::new(),
        };
        Ok(candidates.resume(self.bucket.clone(), series))
    }

    fn read(&self, measurement: &str, fields: &[&str], start_ns: i64, stop_ns: i64) -> Read {
        let equals = |key: &str, value: &str| Predicate::Tag {
            key: key.into(),
            test: TextTest::Equal(value.into()),
        };
        let predicate = Predicate::all([
            equals(MEASUREMENT, measurement),
            equals(TASK_TAG, self.task),
            Predicate::any(fields.iter().map(|field| equals(FIELD, field))),
        ]);

        Read {
            bucket: self.bucket.clone(),
            start_ns,
            stop_ns,
            predicate,
            snapshot: None,
        }
    }

    /// The run before `stop_ns` that a selector picks by one field.
    fn select_run(
        &self,
        selector: AggregateFunction,
        field: &str,
        stop_ns: i64,
    ) -> Result<Option<StoredRun>> {
        let read = self.read(RUN_MEASUREMENT, &[field], 0, stop_ns);
        let aggregate = Aggregate {
            with_times: true,
            ..Aggregate::whole(selector)
        };
        // Storage declines only if the field is no number, and then no alert has written it.
        let Some(mut selected) = self.run.storage.aggregate(&read, &aggregate)? else {
            return Ok(None);
        };

        let Some(series) = selected.next().transpose()? else {
            return Ok(None);
        };
        self.read_run(series.times.value(0)).map(Some)
    }

    fn read_run(&self, time_ns: i64) -> Result<StoredRun> {
        let fields = [SEQUENCE, HAS_RECEIVER];
        let read = self.read(RUN_MEASUREMENT, &fields, time_ns, time_ns + 1);

        let mut run = StoredRun {
            time_ns,
            sequence: None,
            has_receiver: false,
        };
        for series in self.run.storage.read(&read)? {
            let series = series?;
            match (&*series.field, Vector::from_arrow(&series.values)?.value(0)) {
                (SEQUENCE, Value::Int(number)) => run.sequence = Some(number),
                (HAS_RECEIVER, Value::Bool(has_receiver)) => run.has_receiver = has_receiver,
                _ => {}
            }
        }
        Ok(run)
    }

    fn read_series(&self, run: StoredRun) -> Result<BTreeMap<Name, SeriesState>> {
        let fields = [SEQUENCE, STATE, SINCE, DELIVERED];
        let read = self.read(SERIES_MEASUREMENT, &fields, run.time_ns, run.time_ns + 1);

        let mut stored = BTreeMap::<Name, StoredSeries>::new();
        let mut memory = Reservation::new();
        for series in self.run.storage.read(&read)? {
            let series = series?;
            let Some((_, subject)) = series.tags.iter().find(|(key, _)| &**key == SUBJECT_TAG)
            else {
                continue;
            };
            if !stored.contains_key(subject) {
                memory.add(POINT_BYTES + subject.len())?;
            }

            let value = Vector::from_arrow(&series.values)?.value(0);
            let entry = stored.entry(subject.clone()).or_default();
            entry.set(&series.field, value);
        }

        Ok(stored
            .into_iter()
            .filter_map(|(subject, series)| Some((subject, series.in_snapshot(run)?)))
            .collect())
    }

    /// The episodes that the snapshots from `start_ns` on know of, each from its beginning to its last snapshot.
    pub fn read_episodes(&self, start_ns: i64) -> Result<Episodes> {
        let read = self.read(SERIES_MEASUREMENT, &[SINCE], start_ns, i64::MAX);

        let mut episodes = Episodes::default();
        for series in self.run.storage.read(&read)? {
            let series = series?;
            let Some((_, subject)) = series.tags.iter().find(|(key, _)| &**key == SUBJECT_TAG)
            else {
                continue;
            };

            let beginnings = Vector::from_arrow(&series.values)?;
            let known = episodes.entry(subject.clone()).or_default();
            for (row, time_ns) in series.times.values().iter().enumerate() {
                if let Value::Int(since_ns) = beginnings.value(row) {
                    known.pop_if(|episode| episode.first == since_ns);
                    known.push(TimeSpan::new(since_ns, *time_ns));
                }
            }
        }
        Ok(episodes)
    }

    /// Writes the snapshot of a state. `alert_run` has a write of its own, since the rest of a partial write is stored.
    pub fn write(&self, state: &AlertState, series_count: usize) -> Result<()> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (index, (subject, series)) in state.series.iter().enumerate() {
            batch.push(self.series_point(state, subject, series));
            bytes += POINT_BYTES + subject.len() + series.value.len();

            if bytes >= BATCH_BYTES || index + 1 == state.series.len() {
                self.run.check()?;
                self.run.storage.write(self.bucket, &batch)?;
                batch.clear();
                bytes = 0;
            }
        }

        let mut fields = Vec::new();
        for (name, value) in run_fields(state, series_count) {
            fields.push((name.into(), Vector::Constant(value).to_arrow(1)));
        }
        let run = Points {
            measurement: RUN_MEASUREMENT.into(),
            tags: Arc::new([(TASK_TAG.into(), self.task.into())]),
            times: vec![state.time_ns].into(),
            fields,
        };
        self.run.storage.write(self.bucket, &[run])
    }

    fn series_point(&self, state: &AlertState, subject: &Name, series: &SeriesState) -> Points {
        let integer = |number: i64| -> ArrayRef { Arc::new(Int64Array::from(vec![number])) };
        let text = |text: &str| -> ArrayRef { Arc::new(StringArray::from(vec![text])) };
        let is_delivered: ArrayRef = Arc::new(BooleanArray::from(vec![series.is_delivered]));

        Points {
            measurement: SERIES_MEASUREMENT.into(),
            tags: Arc::new([
                (SUBJECT_TAG.into(), subject.clone()),
                (TASK_TAG.into(), self.task.into()),
            ]),
            times: vec![state.time_ns].into(),
            fields: vec![
                (STATE.into(), text(series.phase.name())),
                (DELIVERED.into(), is_delivered),
                (SINCE.into(), integer(series.since_ns)),
                ("value".into(), text(&series.value)),
                (SEQUENCE.into(), integer(state.sequence)),
            ],
        }
    }
}

/// The fields of the point `alert_run`.
pub(crate) fn run_fields(state: &AlertState, series_count: usize) -> [(&'static str, Value); 5] {
    let count = |test: fn(&SeriesState) -> bool| {
        Value::Int(state.series.values().filter(|series| test(series)).count() as i64)
    };

    [
        ("series", Value::Int(series_count as i64)),
        ("firing", count(|series| series.phase == Phase::Firing)),
        ("undelivered", count(|series| !series.is_delivered)),
        (HAS_RECEIVER, Value::Bool(state.has_receiver)),
        (SEQUENCE, Value::Int(state.sequence)),
    ]
}
