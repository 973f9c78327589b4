//! Brings shards, the newest first, and compares both sides.

use std::collections::BTreeMap;
use std::thread;
use std::time::Instant;

use chrono::Utc;
use clap::Args;
use influxql::TIME_MIN;
use parking_lot::Mutex;

use super::super::connection::{Connection, ConnectionError};
use super::super::output::{Failed, Partly};
use super::super::progress::Progress;
use super::claim::{Claim, Lost};
use super::plan::Plan;
use super::proof::{Here, Proof, There, prove};
use super::reading::{Window, read};
use super::schema::{self, Durations};
use super::sending::{Target, send};
use super::source::{Loss, Shard, Source};
use super::state::{Begun, Brought, State, Step, Steps};
use super::{Part, StateFile, Task, later, report};

/// The header of writes that bring the history of another database.
const IMPORT: (&str, &str) = ("x-hyperbytedb-import", "true");

#[derive(Debug, Clone, Args)]
pub struct Run {
    #[command(flatten)]
    task: Task,
    #[command(flatten)]
    file: StateFile,
    /// Number of shards to read at the same time (default: one for each processor, and 1 from a running server)
    #[arg(long)]
    workers: Option<usize>,
    /// Only show what there is, how much, and how long reading it takes, as `plan` does
    #[arg(long)]
    dry_run: bool,
}

impl Run {
    /// Brings what is missing, and compares both sides.
    ///
    /// # Errors
    /// When a part is missing or different afterwards.
    pub fn bring(&self) -> Result<(), Failed> {
        if self.dry_run {
            let task = self.task.clone();
            return Plan { task }.show();
        }
        let source = self.task.open()?;
        let node = self.task.node();
        let begun = Begun {
            from: self.task.old.name(),
            to: node.name(),
        };
        let mut state = State::open(&self.file.state, &begun)?;
        let (selection, schema) = (&self.task.selection, source.schema());
        let with_users = self.task.wants(Part::Users);
        let notes = schema::bring(&mut node.session()?, schema, selection, with_users)?;
        // A continued run finds what the first one has created.
        let notes = notes.into_iter().filter(|_| state.steps.brought.is_empty());
        for note in source.unread().into_iter().chain(notes).collect::<Vec<_>>() {
            state.add(Step::Noted(note))?;
        }
        let skipped = [Part::Cqs, Part::Subscriptions].map(|part| !self.task.wants(part));
        state.add(Step::Postponed(later::statements(
            schema, selection, skipped,
        )))?;

        let work = Work::new(self, &source, &node)?;
        let is_current = |shard: &Shard| {
            let mut brought = state.steps.brought.iter();
            brought.any(|own| own.is_of(shard) && own.is_current(shard))
        };
        let missing = work.places(|shard| !is_current(shard));
        let state = Mutex::new(state);
        work.each(
            &missing,
            &|shard, lost, progress| {
                let connection = node.clone().with_header(IMPORT.0, IMPORT.1);
                let target = Target {
                    connection: &connection,
                    database: work.database(shard.1),
                    progress,
                };
                send(&source, shard, work.window(shard.1), &target, lost)
            },
            &|brought| Ok(state.lock().add(Step::Brought(brought))?),
        )?;
        let mut state = state.into_inner();
        for proof in work.prove_all(&state.steps.brought)? {
            state.add(Step::Proved(proof))?;
        }
        report::show(&state.steps, false);
        verdict(&state.steps)
    }

    /// Reads everything again and compares both sides, without writing to the node.
    ///
    /// # Errors
    /// When a part is missing or different.
    pub fn verify(&self) -> Result<(), Failed> {
        let source = self.task.open()?;
        let node = self.task.node();
        let work = Work::new(self, &source, &node)?;
        let brought = Mutex::new(Vec::new());
        work.each(
            &work.places(|_| true),
            &|shard, lost, progress| {
                read(&source, shard, work.window(shard.1), lost, &mut |table| {
                    progress
                        .lock()
                        .add_values((table.rows() * table.fields.len()) as u64);
                    Ok(())
                })
            },
            &|own| {
                brought.lock().push(own);
                Ok(())
            },
        )?;
        let brought = brought.into_inner();
        let steps = Steps {
            proofs: work.prove_all(&brought)?,
            brought,
            ..Steps::default()
        };
        report::show(&steps, false);
        verdict(&steps)
    }
}

/// Nanoseconds since 1970.
pub fn now() -> i64 {
    Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX)
}

fn verdict(steps: &Steps) -> Result<(), Failed> {
    let mut differences = steps.proofs.iter().flat_map(|proof| &proof.differences);
    if differences.any(|difference| !difference.is_more()) {
        let told = "both sides hold different points: see above".to_string();
        return Err(ConnectionError::Different(told).into());
    }
    let lost = steps.brought.iter().any(|own| own.lost.is_loss());
    match lost {
        true => Err(Partly("some points could not be brought: see above".to_string()).into()),
        false => Ok(()),
    }
}

/// The common part of `run` and `verify`.
struct Work<'a> {
    run: &'a Run,
    source: &'a Source,
    node: &'a Connection,
    shards: Vec<Shard>,
    durations: Durations,
}

/// Reads a shard with its place, and returns what the node must hold of it.
type Reading<'a> =
    dyn Fn((usize, &Shard), &mut Lost, &Mutex<Progress>) -> Result<Claim, Failed> + Sync + 'a;

impl<'a> Work<'a> {
    fn new(run: &'a Run, source: &'a Source, node: &'a Connection) -> Result<Self, Failed> {
        let selection = &run.task.selection;
        Ok(Self {
            run,
            source,
            node,
            shards: source.shards(),
            durations: schema::durations(&mut node.session()?, source.schema(), selection)?,
        })
    }

    /// The name of a shard's database here.
    fn database<'b>(&'b self, shard: &'b Shard) -> &'b str {
        let selection = &self.run.task.selection;
        selection.target(&shard.database).unwrap_or_default()
    }

    /// The selected shards, the newest first.
    fn places(&self, is_wanted: impl Fn(&Shard) -> bool) -> Vec<usize> {
        let selection = &self.run.task.selection;
        let (first, last) = selection.times();
        let is_selected = |shard: &Shard| {
            selection.target(&shard.database).is_some()
                && selection.wants_policy(&shard.policy)
                && (shard.start <= last && shard.end > first)
        };
        let mut places: Vec<usize> = (0..self.shards.len())
            .filter(|place| is_selected(&self.shards[*place]) && is_wanted(&self.shards[*place]))
            .collect();
        places.sort_by_key(|place| std::cmp::Reverse(self.shards[*place].end));
        places
    }

    fn window(&self, shard: &Shard) -> Window {
        let (first, last) = self.run.task.selection.times();
        let key = (self.database(shard).to_string(), shard.policy.clone());
        let kept_since = match self.durations.get(&key) {
            None | Some(0) => TIME_MIN,
            Some(duration) => now().saturating_sub(*duration),
        };
        Window {
            first,
            last,
            kept_since,
        }
    }

    /// Reads shards side by side. One that cannot be opened is lost, and the others follow.
    fn each(
        &self,
        places: &[usize],
        reading: &Reading<'_>,
        done: &(dyn Fn(Brought) -> Result<(), Failed> + Sync),
    ) -> Result<(), Failed> {
        let of_processors = || match self.source {
            Source::Server(_) => 1,
            Source::Files(_) => thread::available_parallelism().map_or(1, usize::from),
        };
        let workers = self.run.workers.unwrap_or_else(of_processors).max(1);
        let bytes: u64 = places.iter().map(|place| self.shards[*place].bytes).sum();
        let progress = Mutex::new(Progress::new(Some(bytes).filter(|bytes| *bytes > 0)));
        let queue = Mutex::new(places.iter());
        let failed = Mutex::new(None);
        thread::scope(|scope| {
            for _ in 0..workers {
                scope.spawn(|| {
                    while failed.lock().is_none() {
                        let Some(place) = queue.lock().next() else {
                            return;
                        };
                        let brought = self.read_one(*place, reading, &progress);
                        if let Err(error) = brought.and_then(done) {
                            failed.lock().get_or_insert(error);
                        }
                    }
                });
            }
        });
        failed.into_inner().map_or(Ok(()), Err)
    }

    fn read_one(
        &self,
        place: usize,
        reading: &Reading<'_>,
        progress: &Mutex<Progress>,
    ) -> Result<Brought, Failed> {
        let shard = &self.shards[place];
        let (at, began, mut lost) = (now(), Instant::now(), Lost::default());
        let (claim, bytes) = match reading((place, shard), &mut lost, progress) {
            Ok(claim) => (claim, shard.bytes),
            Err(error) if error.is::<influxdb_files::Error>() => {
                lost.add(Loss {
                    count: 1,
                    reason: error.to_string(),
                    place: format!("shard {} of {}", shard.id, shard.database),
                });
                // The next run tries again.
                (Claim::default(), 0)
            }
            Err(error) => return Err(error),
        };
        progress.lock().add(shard.bytes);
        Ok(Brought {
            database: shard.database.clone(),
            policy: shard.policy.clone(),
            shard: shard.id,
            bytes,
            at,
            seconds: began.elapsed().as_secs_f64(),
            claim,
            lost,
        })
    }

    /// Compares the selected shards, by retention policy.
    fn prove_all(&self, brought: &[Brought]) -> Result<Vec<Proof>, Failed> {
        let mut policies: BTreeMap<_, Vec<&Brought>> = BTreeMap::new();
        for place in self.places(|_| true) {
            let shard = &self.shards[place];
            let own = brought.iter().filter(|own| own.is_of(shard));
            let key = (&shard.database, &shard.policy);
            policies.entry(key).or_default().extend(own);
        }
        let mut session = self.node.session()?;
        let mut proofs = Vec::new();
        for own in policies.into_values() {
            let mut shards = self.shards.iter();
            let Some(shard) = shards.find(|shard| own.iter().any(|own| own.is_of(shard))) else {
                continue;
            };
            let mut here = Here {
                session: &mut session,
                database: self.database(shard),
                policy: &shard.policy,
            };
            let there = There {
                source: self.source,
                shards: &self.shards,
                window: self.window(shard),
            };
            proofs.push(prove(&mut here, &there, &own)?);
        }
        Ok(proofs)
    }
}
