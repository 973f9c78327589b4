//! Rewrites the graph that a script built.
//!
//! Some rewrites fix the *meaning*: InfluxDB's answers differ directly behind storage, and scripts rely on that. They
//! always apply. The others are *speed-ups*, which hand work to storage and change no answer.

mod conditions;

use std::sync::Arc;

use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use crate::error::{Error, Result};
use crate::functions::columns::{Duplicate, Keep};
use crate::functions::group::{Group, Grouping};
use crate::functions::listings::{Distinct, ListColumns};
use crate::functions::reducers::{Reduce, Reducer};
use crate::functions::rows::{Filter, Range};
use crate::functions::sources::{FromBucket, Yield};
use crate::functions::window::{AggregateWindow, FillEmpty, Windowing};
use crate::machine::Machine;
use crate::scan::{Closeness, IndexScan, Scan};
use crate::storage::{Aggregate, AggregateFunction, FIELD, MEASUREMENT, Predicate, Read};
use crate::stream::{Bounds, Operation, Settings, Stream, count_uses, upstream_first};
use crate::table::{START, TIME, VALUE, is_bound, is_time_or_value};
use crate::windows::Grid;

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
    let mut weights: HashMap<usize, usize> = HashMap::new();
    for stream in upstream_first(roots) {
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
                        closeness: Closeness::Shared,
                        ..scan.clone()
                    },
                );
            }
            planner.shared.insert(result.id());
        }
        let predicate_size = result
            .operation::<Scan>()
            .map_or(0, |scan| size(&scan.read.predicate));
        let weight = stream
            .inputs
            .iter()
            .map(|input| weights[&input.id()])
            .fold(predicate_size, usize::max);
        planner
            .machine
            .work(weight / 4)
            .map_err(|error| error.at(stream.span))?;
        weights.insert(stream.id(), weight);
        planned.insert(stream.id(), result);
    }
    let roots: Vec<_> = roots
        .iter()
        .map(|root| planned[&root.id()].clone())
        .collect();
    match upstream_first(&roots)
        .into_iter()
        .find(|stream| stream.operation::<FromBucket>().is_some())
    {
        Some(from) => Err(FromBucket::unbounded().in_call(from.function, from.span)),
        None => Ok(roots),
    }
}

fn size(predicate: &Predicate) -> usize {
    match predicate {
        Predicate::And(operands) | Predicate::Or(operands) => operands.iter().map(size).sum(),
        _ => 1,
    }
}

fn source(call: &Stream, operation: impl Operation) -> Stream {
    call.replaced(Arc::new(operation), Vec::new())
}

/// The same operation behind another input.
fn moved(stream: &Stream, input: Stream) -> Stream {
    stream.replaced(stream.operation.clone(), vec![input])
}

/// The scan, if the next operation is directly behind storage.
fn direct(stream: &Stream) -> Option<&Scan> {
    stream
        .operation::<Scan>()
        .filter(|scan| scan.closeness == Closeness::Direct)
}

struct Planner<'a> {
    settings: &'a Settings,
    /// Counts the steps of all planning, which cannot be cancelled.
    machine: Machine<'a>,
    /// The planned streams that have several users.
    shared: HashSet<usize>,
}

impl Planner<'_> {
    /// The operation and its input, if it is a `T` that nothing else uses.
    fn sole<'s, T: Operation>(&self, stream: &'s Stream) -> Option<(&'s T, &'s Stream)> {
        stream
            .operation()
            .filter(|_| !self.shared.contains(&stream.id()))
            .zip(stream.inputs.first())
    }

    /// Rewrites a stream whose inputs are planned.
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
            let (start_ns, stop_ns) = (bounds.start, bounds.stop);
            let read = Read {
                bucket: bucket.clone(),
                start_ns,
                stop_ns,
                predicate: Predicate::Constant(true),
            };
            return Ok(Some(source(input, Scan::new(read))));
        }
        Ok(if stream.operation::<Yield>().is_some() {
            Some(input.clone())
        } else if let Some(filter) = stream.operation() {
            self.filter(stream, filter, input)
        } else if let Some(Group(Grouping::By(columns))) = stream.operation() {
            self.group(stream, columns, input)
        } else if let Some(reduce) = stream.operation() {
            self.reduce(stream, reduce, input)
        } else if let Some(windowing) = stream.operation() {
            self.aggregate_window(stream, windowing, input)
        } else if let Some(Distinct(column)) = stream.operation() {
            self.index_scan(stream, column, input).or_else(|| {
                Some(moved(
                    stream,
                    self.one_point_each(input)
                        .filter(|_| !is_time_or_value(column))?,
                ))
            })
        } else if stream.operation::<ListColumns>().is_some() {
            self.one_point_each(input).map(|input| moved(stream, input))
        } else {
            None
        })
    }

    fn filter(&self, stream: &Stream, filter: &Filter, input: &Stream) -> Option<Stream> {
        // As in InfluxDB, consecutive filters count as one.
        let mut between = Vec::new();
        let mut below = input;
        while let Some((_, next)) = self
            .sole::<Filter>(below)
            .filter(|(filter, _)| !filter.keeps_empty)
        {
            between.push(below);
            below = next;
        }
        let scan = below.operation::<Scan>().filter(|_| !filter.keeps_empty)?;
        let is_behind_storage = scan.closeness <= Closeness::Filtered && scan.group.is_none();
        let may_speed_up = self.settings.speed_ups && between.is_empty() && scan.group.is_none();
        let split = conditions::split(
            &filter.condition,
            is_behind_storage,
            may_speed_up,
            &self.machine,
        )?;
        let mut scan = scan.clone();
        scan.read.predicate = Predicate::all([scan.read.predicate, split.predicate]);
        if split.is_beyond_influxdb {
            scan.closeness = scan.closeness.max(Closeness::Filtered);
        }
        let below = between
            .into_iter()
            .rev()
            .fold(source(below, scan), |input, filter| moved(filter, input));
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

    fn group(&self, stream: &Stream, columns: &[Arc<str>], input: &Stream) -> Option<Stream> {
        let earlier = self
            .sole::<Group>(input)
            .filter(|(Group(grouping), _)| !matches!(grouping, Grouping::Extend(_)));
        let input = earlier.map_or(input, |(_, below)| below);
        Some(
            match direct(input).filter(|_| !columns.iter().any(|column| is_time_or_value(column))) {
                Some(scan) => source(
                    stream,
                    Scan {
                        group: Some(columns.to_vec()),
                        ..scan.clone()
                    },
                ),
                None => moved(stream, input.clone()),
            },
        )
    }

    fn reduce(&self, stream: &Stream, reduce: &Reduce, input: &Stream) -> Option<Stream> {
        if let Some((windowing, below)) = self.sole::<Windowing>(input) {
            let below = self
                .aggregated(below, reduce, Some(&windowing.grid), true)
                .filter(|_| windowing.has_usual_columns())?;
            return Some(moved(stream, moved(input, below)));
        }
        let is_grouped =
            direct(input).is_some_and(|scan| scan.group.is_some()) && &*reduce.column == VALUE;
        let mut below = self.aggregated(input, reduce, None, true)?;
        let reducer = match reduce.reducer {
            Reducer::First if is_grouped => Reducer::Earliest,
            Reducer::Last if is_grouped => Reducer::Latest,
            Reducer::Count if is_grouped => {
                below = source(
                    &below,
                    Scan {
                        only_count: true,
                        ..below.operation::<Scan>()?.clone()
                    },
                );
                Reducer::Count
            }
            same => same,
        };
        Some(stream.replaced(
            Arc::new(Reduce {
                reducer,
                column: reduce.column.clone(),
            }),
            vec![below],
        ))
    }

    /// A scan that does as much of a reduction as storage can.
    fn aggregated(
        &self,
        stream: &Stream,
        reduce: &Reduce,
        grid: Option<&Grid>,
        needs_times: bool,
    ) -> Option<Stream> {
        let scan = stream
            .operation::<Scan>()
            .filter(|_| &*reduce.column == VALUE)?;
        let is_selector = reduce.reducer.is_selector();
        let bounds = Bounds {
            start: scan.read.start_ns,
            stop: scan.read.stop_ns,
        };
        let aggregate = reduce
            .reducer
            .in_storage()
            .filter(|_| self.settings.speed_ups)
            .and_then(|function| {
                let (window, is_same) =
                    grid.map_or(Some((None, true)), |grid| grid.common_step(bounds))?;
                let group_by = scan.group.clone().filter(|_| !is_selector).map(|mut tags| {
                    tags.retain(|tag| !is_bound(tag) && ![FIELD, MEASUREMENT].contains(&&**tag));
                    tags.sort_unstable();
                    tags
                });
                let with_counts =
                    function == AggregateFunction::Mean && (group_by.is_some() || !is_same);
                Some(Aggregate {
                    function,
                    window,
                    with_times: is_selector && needs_times,
                    with_counts,
                    group_by,
                })
            });
        Some(source(
            stream,
            Scan {
                aggregate,
                only_key: !is_selector,
                ..scan.clone()
            },
        ))
    }

    /// Makes one operation of `window |> reduce |> duplicate |> window(every: inf)`.
    fn aggregate_window(
        &self,
        stream: &Stream,
        outer: &Windowing,
        input: &Stream,
    ) -> Option<Stream> {
        let (duplicate, below) = self.sole::<Duplicate>(input)?;
        let filled = self.sole::<FillEmpty>(below).map(|(_, below)| below);
        let reduced = filled.unwrap_or(below);
        let (reduce, windowed) = self.sole::<Reduce>(reduced)?;
        let (inner, below) = self.sole::<Windowing>(windowed)?;
        let fits = outer.grid.is_infinite()
            && !outer.creates_empty
            && outer.has_usual_bounds()
            && outer.time_column == duplicate.to
            && inner.has_usual_columns()
            && inner.creates_empty == filled.is_some()
            && is_bound(&duplicate.from)
            && &*duplicate.to == TIME
            && !is_bound(&reduce.column)
            && &*reduce.column != TIME;
        if !fits {
            return None;
        }
        let below = self
            .aggregated(below, reduce, Some(&inner.grid), false)
            .unwrap_or_else(|| below.clone());
        let (grid, creates_empty) = (inner.grid, inner.creates_empty);
        let operation = AggregateWindow {
            grid,
            creates_empty,
            reduce: reduce.clone(),
            stamps_start: &*duplicate.from == START,
        };
        Some(stream.replaced(Arc::new(operation), vec![below]))
    }

    /// Answers the pipelines that `schema.tagValues` and `schema.tagKeys` stand for from the index.
    fn index_scan(&self, stream: &Stream, column: &Arc<str>, input: &Stream) -> Option<Stream> {
        let kept = |stream| {
            self.sole::<Keep>(stream)
                .filter(|(Keep(kept), _)| *kept == [column.clone()])
                .map(|(_, below)| below)
        };
        let (below, tag) = match self.sole::<Group>(input) {
            Some((Group(Grouping::By(by)), below))
                if by.is_empty() && !is_time_or_value(column) && !is_bound(column) =>
            {
                (kept(below)?, Some(column.clone()))
            }
            _ => {
                let listed = self.sole::<ListColumns>(kept(input)?);
                (
                    listed
                        .filter(|(list, _)| {
                            list.only_key && list.column == *column && &**column == VALUE
                        })?
                        .1,
                    None,
                )
            }
        };
        let scan = direct(below).filter(|scan| scan.group.is_none())?;
        Some(source(
            stream,
            IndexScan {
                read: scan.read.clone(),
                tag,
            },
        ))
    }

    /// The stream with one point of each series, for an operation that looks only at tags.
    fn one_point_each(&self, stream: &Stream) -> Option<Stream> {
        if let Some(scan) = stream.operation::<Scan>() {
            return Some(source(
                stream,
                Scan {
                    aggregate: Some(Aggregate::one_point()),
                    ..scan.clone()
                },
            ));
        }
        let by_tags = self
            .sole::<Group>(stream)
            .filter(|(group, _)| group.is_by_tags())
            .map(|(_, below)| below);
        let below = by_tags.or_else(|| self.sole::<Keep>(stream).map(|(_, below)| below))?;
        Some(moved(
            stream,
            crate::with_stack(|| self.one_point_each(below))?,
        ))
    }
}
