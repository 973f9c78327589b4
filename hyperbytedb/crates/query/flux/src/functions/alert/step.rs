//! `_step`, which reads an alert's points and its previous state, and passes on the message.

use std::sync::{Arc, OnceLock};

use super::condition::{ALWAYS_NULL, retention_warning};
use crate::alert::AlertState;
use crate::alert::message::Condition;
use crate::alert::missed_spell::LookBack;
use crate::alert::observation::{Evidence, Newest, Point, Rule, Subjects};
use crate::alert::snapshot::SnapshotStore;
use crate::alert::state::{self, StepSettings, Transition};
use crate::error::Result;
use crate::functions::convert::system_time_ns;
use crate::machine::RowFunction;
use crate::memory::Reservation;
use crate::storage::{Access, BucketRef, RequestTally, RunningTask};
use crate::stream::{Bounds, Input, KeyShape, Operation, RunContext, Tables};
use crate::table::{Column, TIME, Table, VALUE};
use crate::text;
use crate::value::{Closure, Name, Value};
use crate::vector::Vector;

/// What the points of an input stand for.
#[derive(Debug, Clone, Copy)]
pub(super) enum Reading {
    Latest,
    RecentHits,
    AtStart,
    MissesSinceStart,
    /// The point that held when the history of a look back begins.
    BeforeHistory,
    /// All hits of that history. They precede the misses, which count only for a subject with hits.
    Hits,
    Misses,
}

impl Reading {
    /// Adds the points of one series to the evidence for its subject.
    fn take(
        self,
        table: &Table,
        test: Option<&RowFunction<'_>>,
        subjects: &mut Subjects<'_>,
    ) -> Result<()> {
        let part: fn(&mut Evidence) -> &mut Newest = match self {
            Self::Latest => |evidence| &mut evidence.latest,
            Self::RecentHits => |evidence| &mut evidence.recent_hit,
            Self::AtStart => |evidence| &mut evidence.at_start,
            Self::MissesSinceStart => |evidence| &mut evidence.miss_since_start,
            Self::BeforeHistory => |evidence| &mut evidence.before_history,
            Self::Hits => {
                let hits = (0..table.rows).map(|row| point_at(table, row, self, test));
                return subjects.add_earlier_hits(table, hits);
            }
            Self::Misses if table.rows == 0 => return Ok(()),
            Self::Misses => return subjects.add_earlier_misses(table, &table.times(TIME)?),
        };

        match table.rows.checked_sub(1) {
            Some(last_row) => subjects.offer(table, point_at(table, last_row, self, test)?, part),
            None => Ok(()),
        }
    }
}

/// What `_step` leaves for `_commit`.
pub(super) struct Decision {
    pub task: RunningTask,
    pub transition: Transition,
    pub lacks_series: bool,
    pub warning: Option<String>,
    /// The requests that the script had made before the message.
    pub earlier_requests: RequestTally,
    _memory: Reservation,
}

/// Set by the first consumer of the step, so that it runs once. It holds `None` if the run is older than the state.
pub(super) type SharedDecision = Arc<OnceLock<Option<Decision>>>;

pub(super) struct Step {
    /// One for each input. An input has a table for each series.
    pub readings: Vec<Reading>,
    pub rule: Rule,
    pub look_back: Option<LookBack>,
    /// The argument `fn` of `when`.
    pub test: Option<Arc<Closure>>,
    pub condition: Condition,
    pub ignored_tags: Vec<Name>,
    pub expects_series: bool,
    /// The bucket of the points.
    pub source: BucketRef,
    /// The bucket for the state.
    pub bucket: BucketRef,
    /// The graph of an alert is built anew for each run.
    pub decision: SharedDecision,
}

impl Step {
    fn decide(&self, input: Input<'_>) -> Result<Option<Decision>> {
        let run = input.run;
        let task = run.storage.task()?;
        let present_ns = system_time_ns();
        let previous = self.previous_state(&task, present_ns, run)?;
        if !task.is_rewound && previous.outdates(run.settings.now_ns, present_ns) {
            return Ok(None);
        }

        let mut subjects = self.read(input)?;
        if let Some(look_back) = self.look_back.filter(|_| subjects.has_earlier_hits()) {
            let store = SnapshotStore {
                run,
                bucket: &self.bucket,
                task: &task.id,
            };
            let mut reported = store.read_episodes(look_back.history_from_ns())?;
            previous.add_episodes(&mut reported, run.settings.now_ns);
            subjects.find_missed_spells(look_back, &reported, run.settings.now_ns);
        }

        let warning = if subjects.is_always_null() {
            Some(ALWAYS_NULL.to_string())
        } else {
            retention_warning(&self.source, self.condition.at_least, run.storage)?
        };

        let (observations, memory) = subjects.observe(self.rule);
        let settings = StepSettings {
            name: task.name.as_str().into(),
            condition: self.condition.clone(),
            has_receiver: run.settings.may_send,
            now_ns: run.settings.now_ns,
        };
        Ok(Some(Decision {
            task,
            transition: state::step(&previous, &observations, &settings),
            lacks_series: self.expects_series && observations.is_empty(),
            warning,
            earlier_requests: run.storage.requests(),
            _memory: memory,
        }))
    }

    /// The state in memory has the same readers as its bucket. Otherwise whoever edits a task would learn its series.
    fn previous_state(
        &self,
        task: &RunningTask,
        present_ns: i64,
        run: RunContext<'_>,
    ) -> Result<Arc<AlertState>> {
        // `findRecord` can run the step before the buckets of the whole script are checked.
        run.storage.authorize(&self.bucket, Access::Read)?;
        run.storage.authorize(&self.bucket, Access::Write)?;

        if let Some(state) = &task.alert_state
            && state.bucket == self.bucket
        {
            return Ok(state.clone());
        }

        let store = SnapshotStore {
            run,
            bucket: &self.bucket,
            task: &task.id,
        };
        store.load(task.alert_sequence, present_ns).map(Arc::new)
    }

    fn read(&self, input: Input<'_>) -> Result<Subjects<'_>> {
        let test = self
            .test
            .as_ref()
            .map(|closure| RowFunction::new(closure, input.run));
        let inputs = std::iter::once(input.tables).chain(input.others);

        let mut subjects = Subjects::new(&self.ignored_tags);
        for (reading, tables) in self.readings.iter().zip(inputs) {
            for table in tables {
                reading.take(&table?, test.as_ref(), &mut subjects)?;
            }
        }
        Ok(subjects)
    }
}

fn point_at(
    table: &Table,
    row: usize,
    reading: Reading,
    test: Option<&RowFunction<'_>>,
) -> Result<Point> {
    let truth = match (reading, test) {
        (Reading::RecentHits | Reading::Hits, _) => Some(true),
        (Reading::MissesSinceStart, _) | (_, None) => Some(false),
        (_, Some(test)) => test.truth(table, row)?,
    };
    // `silent` shows no values.
    let value = match test {
        Some(_) => text::to_string(table.column(VALUE)?.values.cell(row)),
        None => String::new(),
    };
    Ok(Point {
        time_ns: table.times(TIME)?[row],
        truth,
        value: Name::from(value),
    })
}

impl Decision {
    /// The row that a receiver gets.
    fn message_table(&self) -> Option<Table> {
        let message = self.transition.message.as_ref()?;
        let members = [
            ("id", Value::from(self.task.id.as_str())),
            ("alert", Value::from(self.task.name.as_str())),
            ("began", Value::Int(message.began as i64)),
            ("ended", Value::Int(message.ended as i64)),
            ("firing", Value::Int(message.firing as i64)),
            ("text", Value::from(message.text.as_str())),
        ];

        let columns = members.map(|(name, value)| Column::new(name, Vector::Constant(value)));
        Some(Table::new(columns.into(), 1))
    }
}

impl Operation for Step {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let decision = match self.decision.get() {
            Some(decision) => decision,
            None => {
                let decision = self.decide(input)?;
                self.decision.get_or_init(|| decision)
            }
        };

        let message = decision.as_ref().and_then(Decision::message_table);
        Ok(Box::new(message.into_iter().map(Ok)))
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Tags
    }

    fn bounds(&self, _: Option<Bounds>) -> Option<Bounds> {
        None
    }
}
