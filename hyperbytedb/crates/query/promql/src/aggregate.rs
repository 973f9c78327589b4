//! The aggregations. Each series is folded into its group as it arrives.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use foldhash::fast::RandomState;
use indexmap::IndexMap;

use crate::accumulators::{Accumulator, compare_nan_lowest};
use crate::evaluate::Evaluator;
use crate::json::decimal_text;
use crate::labels::Grouping;
use crate::plan::Vector;
use crate::series::{Groups, STALE, Sink, StepArray, Values, emit, is_present};
use crate::storage::Reserved;
use crate::{Error, Labels, Result};

/// An aggregation's input, and how it is divided.
pub(crate) struct Aggregation<'a> {
    pub evaluator: &'a Evaluator<'a>,
    pub input: &'a Vector,
    pub grouping: &'a Grouping,
}

/// `parameters` has a value for each step, or none.
pub(crate) fn reduce<A: Accumulator>(
    aggregation: &Aggregation<'_>,
    parameters: &[f64],
    sink: &mut Sink<'_>,
) -> Result<()> {
    let Aggregation {
        evaluator,
        input,
        grouping,
    } = aggregation;
    let mut groups: Groups<'_, StepArray<A>> = Groups::new(evaluator.storage);

    evaluator.vector(input, &mut |series| {
        let (group, memory) = groups.entry(grouping.key(&series.labels))?;
        memory.grow(A::VALUE_BYTES * series.values.items.len())?;

        let accumulators = group.cover(series.values.range(), A::default(), memory)?;
        for (accumulator, &value) in accumulators.iter_mut().zip(&series.values.items) {
            if is_present(value) {
                accumulator.add(value);
            }
        }
        Ok(())
    })?;

    for (labels, mut group) in groups.entries {
        evaluator.storage.check()?;
        let values = Values::from_fn(group.range(), |step| {
            let parameter = parameters.get(step).copied().unwrap_or(f64::NAN);
            group.items[step - group.first].finish(parameter)
        });
        emit(sink, labels, values)?;
    }
    Ok(())
}

pub(crate) fn count_values(
    aggregation: &Aggregation<'_>,
    label: &str,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let evaluator = aggregation.evaluator;
    let mut grouping = aggregation.grouping.clone();
    if let Grouping::Only(names) = &mut grouping {
        names.push(label.to_string());
    }
    let mut groups: Groups<'_, Values> = Groups::new(evaluator.storage);

    evaluator.vector(aggregation.input, &mut |series| {
        let runs = series
            .values
            .items
            .chunk_by(|a, b| a.to_bits() == b.to_bits());
        let mut first = series.values.first;
        for run in runs {
            let steps = first..first + run.len();
            first = steps.end;
            if !is_present(run[0]) {
                continue;
            }

            let key = grouping.key(&series.labels.with(label, &decimal_text(run[0])));
            let (counts, memory) = groups.entry(key)?;
            for count in counts.cover(steps, STALE, memory)? {
                *count = if is_present(*count) {
                    *count + 1.0
                } else {
                    1.0
                };
            }
        }
        Ok(())
    })?;
    groups.emit_all(sink)
}

/// A series at one step of `topk` or `bottomk`. A better one compares as less.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    /// The value, negated for `bottomk`.
    merit: f64,
    /// Of equal values, the earlier series wins.
    series: usize,
}

impl Ord for Candidate {
    fn cmp(&self, other: &Self) -> Ordering {
        compare_nan_lowest(other.merit, self.merit).then(self.series.cmp(&other.series))
    }
}

impl PartialOrd for Candidate {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Candidate {}

/// The best series so far at each step. The worst of them is at the top of its heap.
type Ranking = StepArray<BinaryHeap<Candidate>>;

/// Returns true if the candidate is among the best so far.
fn compete(
    best: &mut BinaryHeap<Candidate>,
    candidate: Candidate,
    limit: usize,
    memory: &mut Reserved<'_>,
) -> Result<bool> {
    if best.len() < limit {
        // The heap doubles when it is full.
        memory.grow(2 * size_of::<Candidate>())?;
        best.push(candidate);
        return Ok(true);
    }

    let beaten = best.peek_mut().filter(|worst| candidate < **worst);
    Ok(beaten.map(|mut worst| *worst = candidate).is_some())
}

/// `topk` if `sign` is 1, and `bottomk` if it is -1. `limits` has the number of series for each step.
pub(crate) fn rank(
    aggregation: &Aggregation<'_>,
    sign: f64,
    limits: &[f64],
    sink: &mut Sink<'_>,
) -> Result<()> {
    let is_invalid = |limit: &&f64| limit.is_nan() || **limit >= i64::MAX as f64;
    if let Some(limit) = limits.iter().find(is_invalid) {
        return Err(Error::Execution(format!(
            "topk and bottomk need a number of series, but got {}",
            decimal_text(*limit)
        )));
    }

    let evaluator = aggregation.evaluator;
    let mut groups: Groups<'_, Ranking> = Groups::new(evaluator.storage);
    let mut contenders: Vec<Labels> = Vec::new();
    evaluator.vector(aggregation.input, &mut |series| {
        let (ranking, memory) = groups.entry(aggregation.grouping.key(&series.labels))?;
        let heaps = ranking.cover(series.values.range(), BinaryHeap::new(), memory)?;

        let mut is_contender = false;
        for (step, value) in series.values.present() {
            let candidate = Candidate {
                merit: sign * value,
                series: contenders.len(),
            };
            let best = &mut heaps[step - series.values.first];
            is_contender |= compete(best, candidate, limits[step] as usize, memory)?;
        }

        if is_contender {
            memory.grow(series.labels.memory_bytes())?;
            contenders.push(series.labels);
        }
        Ok(())
    })?;

    for ranking in groups.entries.into_values() {
        evaluator.storage.check()?;
        emit_winners(evaluator, ranking, sign, &mut contenders, sink)?;
    }
    Ok(())
}

/// Passes on the series of one group, in the order of their ranks at their first steps.
fn emit_winners(
    evaluator: &Evaluator<'_>,
    ranking: Ranking,
    sign: f64,
    contenders: &mut [Labels],
    sink: &mut Sink<'_>,
) -> Result<()> {
    let mut memory = Reserved::new(evaluator.storage);
    let mut winners: IndexMap<usize, Values, RandomState> = IndexMap::default();

    for (step, best) in ranking.range().zip(ranking.items) {
        for candidate in best.into_sorted_vec() {
            let values = winners.entry(candidate.series).or_insert_with(|| Values {
                first: step,
                items: Vec::new(),
            });
            let length = step - values.first;
            memory.grow((length + 1 - values.items.len()) * 2 * size_of::<f64>())?;
            values.items.resize(length, STALE);
            values.items.push(sign * candidate.merit);
        }
    }

    let mut winners = winners.into_iter();
    winners
        .try_for_each(|(index, values)| emit(sink, std::mem::take(&mut contenders[index]), values))
}
