//! Rewrites the graph that a script built. There are two kinds of rewrite.
//!
//! # Rewrites that decide the meaning
//!
//! InfluxDB pushes some operations into its storage engine, where they behave differently: a filter treats a missing
//! tag as an empty one, and `first` after `group` goes by time instead of by position. Scripts rely on that, so these
//! rewrites always apply. An operation is *directly behind storage* if InfluxDB would push it down; [`StorageRules`]
//! tracks this for each scan. It also decides the order of an aggregate's columns, and in which order windows are
//! merged (`window_order`).
//!
//! # Optimizations
//!
//! The other rewrites change no result, and apply only with [`Options::optimize`](crate::Options::optimize). This
//! module pushes further filters down (`conditions`), and makes one operation of the windows of `aggregate.rate`
//! (`rate`). The last pass (`shortcuts`) then reduces rows as early as it can.
//!
//! Streams are immutable, so each pass visits the inputs first and builds a new graph. An operation is merged with its
//! consumer only if it has no other one. A scan is the exception: each consumer gets its own copy.

mod conditions;
mod rate;
mod shortcuts;
mod window_order;

use std::sync::Arc;

use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use crate::error::{Error, Result};
use crate::functions::aggregate_window::{AggregateWindow, TimeLast, WholeRange};
use crate::functions::columns::{Duplicate, Keep};
use crate::functions::group::{Group, Grouping};
use crate::functions::listings::{Distinct, ListColumns};
use crate::functions::map::Map;
use crate::functions::pivot::Pivot;
use crate::functions::reducers::{Reduce, Reducer};
use crate::functions::rows::{Filter, Range};
use crate::functions::sources::{FromBucket, Yield};
use crate::functions::window::{FillEmpty, Windowing};
use crate::machine::Machine;
use crate::scan::{IndexScan, Scan, StorageRules};
use crate::storage::{Predicate, Read};
use crate::stream::{
    KeyShape, Operation, PointUse, Settings, Stream, count_uses, topological_order,
};
use crate::table::{START, TIME, VALUE, is_bound, is_time_or_value};
use crate::windows::WindowGrid;

/// The most [`TagTest`](crate::scan::TagTest)s for one scan. Each one costs a listing of its tags' values.
const MAX_TAG_TESTS: usize = 8;

/// Returns the streams to run in place of `roots`.
pub(crate) fn plan(roots: &[Stream], settings: &Settings) -> Result<Vec<Stream>> {
    let uses = count_uses(roots);
    let mut planner = Planner {
        settings,
        machine: Machine::new(*settings, None),
        shared: HashSet::new(),
    };
    let mut planned: HashMap<usize, Stream> = HashMap::new();
    // The size of the largest predicate behind each stream. A rewrite may copy it.
    let mut predicate_sizes: HashMap<usize, usize> = HashMap::new();

    for stream in topological_order(roots) {
        let inputs = stream
            .inputs
            .iter()
            .map(|input| planned[&input.id()].clone())
            .collect();
        let copy = stream.replaced(stream.operation.clone(), inputs);
        let mut result = planner
            .rewrite(&copy)
            .map_err(|error| error.in_call(stream.function, stream.span))?
            .unwrap_or(copy);

        if uses[&stream.id()] > 1 || stream.operation::<Yield>().is_some() {
            if let Some(scan) = result.operation::<Scan>() {
                result = source(
                    &result,
                    Scan {
                        rules: StorageRules::None,
                        ..scan.clone()
                    },
                );
            }
            planner.shared.insert(result.id());
        }

        let predicate_size = result
            .operation::<Scan>()
            .map_or(0, |scan| scan.read.predicate.size());
        let largest_size = stream
            .inputs
            .iter()
            .map(|input| predicate_sizes[&input.id()])
            .fold(predicate_size, usize::max);
        planner
            .machine
            .charge_steps(largest_size / 4)
            .map_err(|error| error.at(stream.span))?;

        predicate_sizes.insert(stream.id(), largest_size);
        planned.insert(stream.id(), result);
    }

    let roots: Vec<_> = roots
        .iter()
        .map(|root| planned[&root.id()].clone())
        .collect();
    let roots = window_order::apply(&roots);
    match topological_order(&roots)
        .into_iter()
        .find(|stream| stream.operation::<FromBucket>().is_some())
    {
        Some(from) => Err(FromBucket::unbounded().in_call(from.function, from.span)),
        None if settings.optimize => Ok(shortcuts::apply(&roots)),
        None => Ok(roots),
    }
}

/// An operation without inputs, whose errors are attributed to the same call as those of `call`.
fn source(call: &Stream, operation: impl Operation) -> Stream {
    call.replaced(Arc::new(operation), Vec::new())
}

/// The same operation with another input.
fn with_input(stream: &Stream, input: Stream) -> Stream {
    stream.replaced(stream.operation.clone(), vec![input])
}

/// The stream's scan, if the operation that follows it is directly behind storage.
fn direct_scan(stream: &Stream) -> Option<&Scan> {
    stream
        .operation::<Scan>()
        .filter(|scan| scan.rules == StorageRules::All)
}

/// Returns true if InfluxDB's storage would compute a count, a sum or a mean of these windows of a scan, or of its
/// whole range.
fn is_aggregated_in_storage(reducer: Reducer, scan: &Scan, grid: Option<&WindowGrid>) -> bool {
    if scan.group.is_some() {
        return grid.is_none() && matches!(reducer, Reducer::Count | Reducer::Sum);
    }

    reducer.is_additive()
        && grid.is_none_or(|grid| grid.is_consecutive_in_utc() && !grid.has_negative_offset())
}

struct Planner<'a> {
    settings: &'a Settings,
    /// Counts the steps of all planning, which cannot be cancelled.
    machine: Machine<'a>,
    /// The ids of the planned streams that have several consumers, or that are yielded.
    shared: HashSet<usize>,
}

impl Planner<'_> {
    /// The operation and its input, if it is a `T` with only one consumer.
    fn unshared<'s, T: Operation>(&self, stream: &'s Stream) -> Option<(&'s T, &'s Stream)> {
        let operation = stream.operation::<T>()?;
        if self.shared.contains(&stream.id()) {
            return None;
        }
        Some((operation, stream.inputs.first()?))
    }

    /// Rewrites a stream whose inputs are already planned. `None` if no rule applies.
    fn rewrite(&self, stream: &Stream) -> Result<Option<Stream>> {
        let Some(input) = stream.inputs.first() else {
            return Ok(None);
        };

        if let (Some(Range(bounds)), Some(FromBucket(bucket))) =
            (stream.operation(), input.operation())
        {
            if bounds.start >= bounds.stop {
                return Err(Error::script(
                    "cannot query an empty range; start must be before stop",
                ));
            }
            let start_ns = bounds.start;
            let stop_ns = bounds.stop;
            let read = Read {
                bucket: bucket.clone(),
                start_ns,
                stop_ns,
                predicate: Predicate::Constant(true),
                snapshot: None,
            };
            return Ok(Some(source(input, Scan::new(input.id(), read))));
        }

        Ok(if stream.operation::<Yield>().is_some() {
            Some(input.clone())
        } else if let Some(filter) = stream.operation() {
            let rewritten = self.filter(stream, filter, input);
            self.test_tags_early(rewritten.as_ref().unwrap_or(stream))
                .or(rewritten)
        } else if let Some(Group(Grouping::By(columns))) = stream.operation() {
            self.group(stream, columns, input)
        } else if let Some(reduce) = stream.operation() {
            self.reduce(stream, reduce, input)
        } else if let Some(windowing) = stream.operation() {
            self.aggregate_window(stream, windowing, input)
                .or_else(|| self.rate(stream, windowing, input))
        } else if let Some(Distinct(column)) = stream.operation() {
            self.index_scan(stream, column, input)
        } else {
            None
        })
    }

    /// Moves as much of a filter's condition as possible into the scan below it.
    fn filter(&self, stream: &Stream, filter: &Filter, input: &Stream) -> Option<Stream> {
        // As in InfluxDB, consecutive filters count as one.
        let mut between = Vec::new();
        let mut below = input;
        while let Some((_, next)) = self
            .unshared::<Filter>(below)
            .filter(|(filter, _)| !filter.keeps_empty)
        {
            between.push(below);
            below = next;
        }
        let scan = below.operation::<Scan>()?;
        if filter.keeps_empty {
            return None;
        }

        let is_behind_storage = scan.rules <= StorageRules::OnlyFilters && scan.group.is_none();
        let may_optimize = self.settings.optimize && between.is_empty() && scan.group.is_none();
        let split = conditions::split(
            &filter.condition,
            is_behind_storage,
            may_optimize,
            &self.machine,
        )?;

        let mut scan = scan.clone();
        scan.read.predicate = Predicate::all([scan.read.predicate, split.predicate]);
        if split.is_beyond_influxdb {
            scan.rules = scan.rules.max(StorageRules::OnlyFilters);
        }

        let below = between
            .into_iter()
            .rev()
            .fold(source(below, scan), |input, filter| {
                with_input(filter, input)
            });
        Some(match split.rest {
            Some(condition) => stream.replaced(
                Arc::new(Filter {
                    condition,
                    keeps_empty: false,
                }),
                vec![below],
            ),
            None => below,
        })
    }

    /// Moves a `group` by tags into the scan if it is directly behind storage, and drops an earlier `group` that it
    /// overrides.
    fn group(&self, stream: &Stream, columns: &[Arc<str>], input: &Stream) -> Option<Stream> {
        let earlier = self
            .unshared::<Group>(input)
            .filter(|(Group(grouping), _)| !matches!(grouping, Grouping::Extend(_)));
        let input = earlier.map_or(input, |(_, below)| below);
        Some(match direct_scan(input) {
            Some(scan) if !columns.iter().any(|column| is_time_or_value(column)) => source(
                stream,
                Scan {
                    group: Some(columns.into()),
                    ..scan.clone()
                },
            ),
            _ => with_input(stream, input.clone()),
        })
    }

    /// Gives the scan below a filter the conditions on tags that its series will have to meet. The filter stays, so the
    /// scan may still return series that fail them.
    fn test_tags_early(&self, stream: &Stream) -> Option<Stream> {
        let filter = stream
            .operation::<Filter>()
            .filter(|filter| !filter.keeps_empty && self.settings.optimize)?;
        let mut tests = conditions::tag_tests(&filter.condition, &self.machine);
        let mut between = vec![stream];
        let mut below = &stream.inputs[0];
        while below.operation::<Scan>().is_none() && !tests.is_empty() {
            self.machine.charge_steps(tests.len()).ok()?;
            if let Some((Keep(kept_columns), _)) = self.unshared(below) {
                tests.retain(|test| test.tags.iter().all(|tag| kept_columns.contains(tag)));
            } else if let Some((pivot, _)) = self.unshared::<Pivot>(below) {
                tests.retain(|test| test.tags.iter().all(|tag| pivot.keeps_key_column(tag)));
                tests
                    .iter_mut()
                    .for_each(|test| test.may_gain_columns = true);
            } else if self.unshared::<Filter>(below).is_none()
                || below.row_wise()?.points == PointUse::Any
            {
                return None;
            }
            between.push(below);
            below = &below.inputs[0];
        }
        let mut scan = below
            .operation::<Scan>()
            .filter(|scan| scan.group.is_none() && !tests.is_empty())?
            .clone();
        scan.tag_tests.extend(tests);
        scan.tag_tests.truncate(MAX_TAG_TESTS);
        Some(
            between
                .into_iter()
                .rev()
                .fold(source(below, scan), |input, step| with_input(step, input)),
        )
    }

    /// Gives a reducer that is directly behind storage, alone or with its windows, the meaning that it has there.
    fn reduce(&self, stream: &Stream, reduce: &Reduce, input: &Stream) -> Option<Stream> {
        let windowed = self
            .unshared::<Windowing>(input)
            .filter(|(windowing, _)| windowing.has_default_columns());
        let grid = windowed.map(|(windowing, _)| &windowing.grid);
        let scan = direct_scan(windowed.map_or(input, |(_, below)| below))
            .filter(|_| &*reduce.column == VALUE)?;

        let mut reduce = Reduce {
            has_storage_order: is_aggregated_in_storage(reduce.reducer, scan, grid),
            ..reduce.clone()
        };
        let mut input = input.clone();

        // Directly behind a `group` in storage, `first` and `last` go by time, and `count` takes any types.
        if scan.group.is_some() && grid.is_none() {
            match reduce.reducer {
                Reducer::First => reduce.reducer = Reducer::Earliest,
                Reducer::Last => reduce.reducer = Reducer::Latest,
                Reducer::Count => {
                    let counted = Scan {
                        count_only: true,
                        ..scan.clone()
                    };
                    input = source(&input, counted);
                }
                _ => {}
            }
        }

        Some(stream.replaced(Arc::new(reduce), vec![input]))
    }

    /// Makes one operation of `window |> reduce |> duplicate |> window(every: inf)`.
    fn aggregate_window(
        &self,
        stream: &Stream,
        outer: &Windowing,
        input: &Stream,
    ) -> Option<Stream> {
        let (duplicate, below) = self.unshared::<Duplicate>(input)?;
        let filled = self.unshared::<FillEmpty>(below).map(|(_, below)| below);
        let last_step = filled.unwrap_or(below);
        let mapped = self
            .unshared::<Map>(last_step)
            .filter(|(map, _)| self.settings.optimize && map.ignores_windows());
        let reduced = mapped.map_or(last_step, |(_, below)| below);
        let (reduce, windowed) = self.unshared::<Reduce>(reduced)?;
        let (inner, below) = self.unshared::<Windowing>(windowed)?;

        let fits = outer.grid.is_infinite()
            && !outer.creates_empty
            && outer.has_default_bounds()
            && outer.time_column == duplicate.to
            && inner.has_default_columns()
            && inner.creates_empty == filled.is_some()
            && is_bound(&duplicate.from)
            && &*duplicate.to == TIME
            && !is_bound(&reduce.column)
            && &*reduce.column != TIME
            && (mapped.is_none() || &*reduce.column == VALUE && below.key != KeyShape::Any);
        if !fits {
            return None;
        }

        // `map` drops the empty table of a window in which a selector finds nothing.
        let drops_empty =
            mapped.is_some() && reduce.reducer.is_selector() && !reduce.always_has_row();
        let operation = AggregateWindow {
            grid: inner.grid,
            creates_empty: inner.creates_empty && !drops_empty,
            reduce: reduce.clone(),
            stamps_start: &*duplicate.from == START,
            is_part_of_pipeline: mapped.is_some(),
        };

        let whole_range = WholeRange {
            appends_bounds: operation.is_one_operation_in_influxdb(),
        };
        let below = match below.operation::<Scan>() {
            Some(_) => below.clone(),
            None => stream.replaced(Arc::new(whole_range), vec![below.clone()]),
        };

        let windows = stream.replaced(Arc::new(operation), vec![below]);
        if mapped.is_none() {
            return Some(windows);
        }

        let mut result = with_input(last_step, windows);
        if !reduce.reducer.is_selector() {
            result = stream.replaced(Arc::new(TimeLast), vec![result]);
        }
        // Like the last `window`, this sorts the tables by their keys.
        Some(stream.replaced(Arc::new(Group(Grouping::Extend(Vec::new()))), vec![result]))
    }

    /// Answers the pipelines that `schema.tagValues` and `schema.tagKeys` stand for from the index.
    fn index_scan(&self, stream: &Stream, column: &Arc<str>, input: &Stream) -> Option<Stream> {
        let kept = |stream| {
            self.unshared::<Keep>(stream)
                .filter(|(Keep(kept), _)| *kept == [column.clone()])
                .map(|(_, below)| below)
        };
        let (below, tag) = match self.unshared::<Group>(input) {
            Some((Group(Grouping::By(by)), below))
                if by.is_empty() && !is_time_or_value(column) && !is_bound(column) =>
            {
                (kept(below)?, Some(column.clone()))
            }
            _ => {
                let listed = self.unshared::<ListColumns>(kept(input)?);
                (
                    listed
                        .filter(|(list, _)| {
                            list.key_only && list.column == *column && &**column == VALUE
                        })?
                        .1,
                    None,
                )
            }
        };
        let scan = direct_scan(below).filter(|scan| scan.group.is_none())?;
        Some(source(
            stream,
            IndexScan {
                read: scan.read.clone(),
                tag,
            },
        ))
    }
}
