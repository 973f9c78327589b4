//! The public interface: [`compile`] turns a script into a [`Plan`], which is then run.
//!
//! Compiling evaluates the script without storage. That reports most errors, and names the buckets, before anything is
//! read or sent. A script that calls `findRecord`, `findColumn` or `tableFind` needs data to build its graph. Its
//! compilation stops at that call with [`NeedsStorage`], and the script is evaluated again from the start when the plan
//! runs.
//!
//! `http.post` and `secrets.get` return placeholders while a script is compiled, so that its buckets become known. Such
//! a script is evaluated again too.
//!
//! The results run one after another, on the calling thread.

use std::collections::BTreeSet;
use std::fmt;

use flux_syntax::Script;

use crate::csv::{CsvWriter, Dialect};
use crate::error::{Error, Result};
use crate::functions::alert::{Commit, NoticeEnded};
use crate::functions::notifications::SECRET_PLACEHOLDER;
use crate::functions::sources::{FromBucket, Yield};
use crate::functions::to::To;
use crate::limits::Limits;
use crate::machine::{Frame, Machine};
use crate::memory;
use crate::planner;
use crate::program::{Program, TaskFeatures};
use crate::storage::{Access, BucketRef, Budget, Storage};
use crate::stream::{
    Executor, RunContext, Settings, Stream, Tables, scanned_times, topological_order,
};
use crate::time::Location;
use crate::value::Name;

/// What a request adds to its script.
#[derive(Debug, Clone)]
pub struct Options {
    /// The value of `now()` in nanoseconds since the epoch, unless the script sets the option.
    pub now_ns: i64,
    /// Statements that precede the script.
    pub externs: Option<Script>,
    pub limits: Limits,
    /// Whether filters and aggregates are pushed down to storage, and rows are reduced early. The results are the same
    /// either way, which tests check by turning it off.
    pub optimize: bool,
}

impl Options {
    #[must_use]
    pub fn new(now_ns: i64) -> Self {
        Self {
            now_ns,
            externs: None,
            limits: Limits::default(),
            optimize: true,
        }
    }
}

/// Stops the evaluation of a script that reads tables before it knows its results.
#[derive(Debug)]
pub(crate) struct NeedsStorage;

impl fmt::Display for NeedsStorage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the script cannot be evaluated without its tables")
    }
}

impl std::error::Error for NeedsStorage {}

/// The results of a script, ready to run.
struct Graph {
    /// With the options that the script has set.
    settings: Settings,
    /// The name of each result, in the order of `streams`.
    names: Vec<Name>,
    streams: Vec<Stream>,
    buckets: UsedBuckets,
}

/// The buckets that a script reads and writes, each sorted and without duplicates.
#[derive(Debug, Clone, Default)]
struct UsedBuckets {
    read: Vec<BucketRef>,
    written: Vec<BucketRef>,
    /// Those of `from`. The others are only read for the state of an alert.
    sources: Vec<BucketRef>,
    /// Those of `to`.
    targets: Vec<BucketRef>,
}

/// A script that is ready to run.
pub struct Plan {
    source: String,
    program: Program,
    settings: Settings,
    /// `None` if the script needs the node to build its graph.
    graph: Option<Graph>,
    buckets: UsedBuckets,
}

impl fmt::Debug for Plan {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Plan")
            .field("buckets", &self.buckets)
            .finish_non_exhaustive()
    }
}

/// Parses, checks and evaluates a script without reading anything.
///
/// # Errors
/// Fails if the script is wrong or exceeds a limit.
pub fn compile(source: &str, options: &Options) -> Result<Plan> {
    let compiled = || {
        let program = Program::new(
            &flux_syntax::parse(source)?,
            options.externs.as_ref(),
            &options.limits,
        )?;
        let Options {
            now_ns,
            limits,
            optimize,
            ..
        } = *options;
        let settings = Settings {
            now_ns,
            location: Location::default(),
            limits,
            optimize,
            may_send: program.task_features.sends,
            is_muted: false,
        };

        let mut machine = Machine::new(settings, None);
        machine.allows_placeholders = true;
        let (buckets, graph) = match Graph::new(&program, &machine) {
            Ok(graph) if program.task_features.any() => (graph.buckets, None),
            Ok(graph) => (graph.buckets.clone(), Some(graph)),
            Err(error) => {
                // A placeholder may have caused the error.
                if !machine.has_used_placeholder.get() {
                    error.into_cause::<NeedsStorage>()?;
                }
                (UsedBuckets::used_by(&machine.effects.borrow()), None)
            }
        };

        Ok(Plan {
            source: source.to_string(),
            program,
            settings,
            graph,
            buckets,
        })
    };
    crate::with_stack(compiled).map_err(|error: Error| error.with_position(source))
}

impl UsedBuckets {
    fn used_by(roots: &[Stream]) -> Self {
        let mut sources = BTreeSet::new();
        let mut targets = BTreeSet::new();
        let mut states = BTreeSet::new();
        for stream in topological_order(roots) {
            sources.extend(stream.operation().map(|FromBucket(bucket)| bucket));
            targets.extend(stream.operation::<To>().map(|to| &to.bucket));
            states.extend(stream.operation::<Commit>().map(|commit| &commit.bucket));
        }

        // A bucket that a secret names becomes known only when the script runs.
        let known = |buckets: &BTreeSet<&BucketRef>| -> Vec<BucketRef> {
            buckets
                .iter()
                .filter(|bucket| !bucket.to_string().contains(SECRET_PLACEHOLDER))
                .map(|bucket| BucketRef::clone(bucket))
                .collect()
        };
        Self {
            read: known(&(&sources | &states)),
            written: known(&(&targets | &states)),
            sources: known(&sources),
            targets: known(&targets),
        }
    }

    fn authorize(&self, storage: &dyn Storage) -> Result<()> {
        self.read
            .iter()
            .try_for_each(|bucket| storage.authorize(bucket, Access::Read))?;
        self.written
            .iter()
            .try_for_each(|bucket| storage.authorize(bucket, Access::Write))
    }
}

/// Runs the statements of a script, and returns the streams of those that are bare expressions.
fn evaluate(program: &Program, machine: &Machine<'_>) -> Result<Vec<Stream>> {
    let mut frame = Frame {
        locals: Vec::new(),
        captured: &[],
    };
    machine.execute(&program.statements, &mut frame)
}

impl Graph {
    /// Evaluates the program and plans its results. The results are the streams of `yield`, and the bare expressions
    /// and calls of `to` that no other stream uses.
    fn new(program: &Program, machine: &Machine<'_>) -> Result<Self> {
        let standalone = evaluate(program, machine)?;
        let mut candidates = machine.effects.take();
        candidates.extend(standalone);

        let all = topological_order(&candidates);
        let used: BTreeSet<_> = all
            .iter()
            .flat_map(|stream| &stream.inputs)
            .map(Stream::id)
            .collect();

        let mut names = Vec::new();
        let mut roots = Vec::new();
        let mut used_names = BTreeSet::new();
        for (number, &stream) in all.iter().enumerate() {
            let name: Name = match (stream.operation::<Yield>(), stream.operation::<To>()) {
                (Some(Yield(name)), _) => name.clone(),
                _ if used.contains(&stream.id()) => continue,
                // InfluxDB names such a result after its position in the graph.
                (_, Some(to)) => {
                    format!("{}{number}", if to.is_wide() { "wide-to" } else { "to" }).into()
                }
                _ if stream.operation::<Commit>().is_some() => format!("alert{number}").into(),
                _ => "_result".into(),
            };
            if !used_names.insert(name.clone()) {
                let message = format!(
                    "there is more than one result named {name:?}; name them with yield(name: …)"
                );
                return Err(Error::script(message).at(stream.span));
            }
            names.push(name);
            roots.push(stream.clone());
        }

        if roots.is_empty() {
            // This is no effect of a placeholder, and a task must not send before it fails here.
            machine.has_used_placeholder.set(false);
            let last = program
                .statements
                .last()
                .map_or(flux_syntax::Span::NONE, |statement| statement.value.span);
            return Err(Error::script(
                "the script returns no tables; end it with a stream that is not assigned to a variable"
            )
            .at(last));
        }

        let settings = machine.settings();
        Ok(Self {
            settings,
            names,
            streams: planner::plan(&roots, &settings)?,
            buckets: UsedBuckets::used_by(&roots),
        })
    }
}

impl Plan {
    /// The buckets that the script reads. With `findRecord` or `findColumn`, there may be more.
    #[must_use]
    pub fn reads(&self) -> &[BucketRef] {
        &self.buckets.read
    }

    /// The buckets that the script writes. With `findRecord` or `findColumn`, there may be more.
    #[must_use]
    pub fn writes(&self) -> &[BucketRef] {
        &self.buckets.written
    }

    /// Like [`Plan::reads`], without a bucket that only holds the state of an alert.
    #[must_use]
    pub fn sources(&self) -> &[BucketRef] {
        &self.buckets.sources
    }

    /// Like [`Plan::writes`], without a bucket that only holds the state of an alert.
    #[must_use]
    pub fn targets(&self) -> &[BucketRef] {
        &self.buckets.targets
    }

    /// The earliest time that the script reads; `None` if it reads nothing, or only its run can tell.
    #[must_use]
    pub fn read_from_ns(&self) -> Option<i64> {
        Some(scanned_times(&self.graph.as_ref()?.streams)?.first)
    }

    /// Returns true if the script mentions a function that writes.
    #[must_use]
    pub fn may_write(&self) -> bool {
        self.program.may_write
    }

    #[must_use]
    pub fn task_features(&self) -> TaskFeatures {
        self.program.task_features
    }

    /// Runs the script, and passes its results to `send` as CSV, in chunks that end with a row. Returns the number of rows.
    ///
    /// # Errors
    /// Fails if the script does not fit the data, or with an error of the node. What was not yet sent is dropped.
    pub fn write_csv(
        &self,
        storage: &dyn Storage,
        budget: &dyn Budget,
        dialect: &Dialect,
        send: &mut dyn FnMut(Vec<u8>) -> Result<()>,
    ) -> Result<u64> {
        let mut writer = CsvWriter::new(dialect, budget, send);
        let rows = self.execute(storage, budget, &mut |name, tables| {
            writer.write_result(name, tables)
        })?;
        writer.finish().map(|()| rows)
    }

    /// Runs the script for what it writes. Returns the number of rows of its results.
    ///
    /// # Errors
    /// As [`Plan::write_csv`].
    pub fn run(&self, storage: &dyn Storage, budget: &dyn Budget) -> Result<u64> {
        self.execute(storage, budget, &mut |_, tables| {
            tables
                .map(|table| table.map(|table| table.rows as u64))
                .sum::<Result<u64>>()
        })
    }

    /// Evaluates the script up to its alert, which then sends the task's [notice](crate::RunningTask::notice). Nothing
    /// else of the script sends or writes, and it needs only the buckets that it reads with `findRecord` on the way.
    ///
    /// # Errors
    /// Fails if the script does not reach its alert, or a request fails.
    pub fn send_notice(&self, storage: &dyn Storage, budget: &dyn Budget) -> Result<()> {
        let settings = Settings {
            is_muted: true,
            ..self.settings
        };
        let run = RunContext {
            storage,
            budget,
            settings: &settings,
            call_depth: 0,
        };

        let sent = || match evaluate(&self.program, &Machine::new(settings, Some(run))) {
            Ok(_) => Err(Error::script("the script has not called its alert")),
            Err(error) => {
                error.into_cause::<NoticeEnded>()?;
                storage.finish()
            }
        };
        memory::with_limit(budget.memory(), || crate::with_stack(sent))
            .map_err(|error: Error| error.with_position(&self.source))
    }

    /// Checks the rights on all known buckets, and then passes the name and the tables of each result to `consume`.
    /// Returns the sum of the row counts that it returns.
    fn execute(
        &self,
        storage: &dyn Storage,
        budget: &dyn Budget,
        consume: &mut dyn FnMut(&str, Tables<'_>) -> Result<u64>,
    ) -> Result<u64> {
        let executed = || {
            self.buckets.authorize(storage)?;
            let run = RunContext {
                storage,
                budget,
                settings: &self.settings,
                call_depth: 0,
            };

            let built;
            let graph = match &self.graph {
                Some(graph) => graph,
                None => {
                    let mut machine = Machine::new(self.settings, Some(run));
                    machine.source = &self.source;
                    built = Graph::new(&self.program, &machine)?;
                    built.buckets.authorize(storage)?;
                    &built
                }
            };

            if let Some(reach) = scanned_times(&graph.streams) {
                storage.expect_reads(reach);
            }
            let executor = Executor::new(
                &graph.streams,
                RunContext {
                    settings: &graph.settings,
                    ..run
                },
            );

            let results = graph.names.iter().zip(&graph.streams);
            let mut rows = 0;
            for (number, (name, stream)) in results.enumerate() {
                rows += consume(name, executor.tables(stream))?;
                executor.finish_result(number);
            }
            storage.finish()?;
            Ok(rows)
        };

        memory::with_limit(budget.memory(), || crate::with_stack(executed))
            .map_err(|error: Error| error.with_position(&self.source))
    }
}
