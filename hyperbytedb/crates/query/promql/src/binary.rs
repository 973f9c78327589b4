//! The binary operators, and how they match the series of two vectors.

use std::collections::BTreeMap;

use crate::evaluate::Evaluator;
use crate::labels::Grouping;
use crate::plan::Vector;
use crate::series::{Groups, Series, Sink, StepMask, Values, emit};
use crate::storage::Reserved;
use crate::{Error, Labels, NAME_LABEL, Result};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Operator {
    Arithmetic(fn(f64, f64) -> f64),
    /// A comparison without `bool`.
    Filter(fn(&f64, &f64) -> bool),
    /// A comparison with `bool`.
    Test(fn(&f64, &f64) -> bool),
}

impl Operator {
    pub fn from_symbol(symbol: &str, returns_bool: bool) -> Option<Self> {
        let comparison = if returns_bool {
            Self::Test
        } else {
            Self::Filter
        };

        Some(match symbol {
            "+" => Self::Arithmetic(|a, b| a + b),
            "-" => Self::Arithmetic(|a, b| a - b),
            "*" => Self::Arithmetic(|a, b| a * b),
            "/" => Self::Arithmetic(|a, b| a / b),
            "%" => Self::Arithmetic(|a, b| a % b),
            "^" => Self::Arithmetic(f64::powf),
            "atan2" => Self::Arithmetic(f64::atan2),
            "==" => comparison(f64::eq),
            "!=" => comparison(f64::ne),
            "<" => comparison(f64::lt),
            "<=" => comparison(f64::le),
            ">" => comparison(f64::gt),
            ">=" => comparison(f64::ge),
            _ => return None,
        })
    }

    /// A filter returns `kept` if it is true.
    pub fn apply(self, left: f64, right: f64, kept: f64) -> Option<f64> {
        match self {
            Self::Arithmetic(compute) => Some(compute(left, right)),
            Self::Filter(is_true) => is_true(&left, &right).then_some(kept),
            Self::Test(is_true) => Some(f64::from(is_true(&left, &right))),
        }
    }

    pub fn keeps_name(self) -> bool {
        matches!(self, Self::Filter(_))
    }
}

/// An operator between two vectors. Each series of `many` is matched with the one of `one` that has the same key.
#[derive(Debug)]
pub(crate) struct Join {
    pub operator: Operator,
    pub many: Vector,
    pub one: Vector,
    /// True for `group_right`, where `many` is the right operand.
    pub is_swapped: bool,
    pub matching: Grouping,
    /// The labels that the result takes from `one`. Without `group_left` or `group_right`, this is `None`.
    pub included: Option<Vec<String>>,
}

/// The series of the side `one` that have the same key. They may follow each other in time.
#[derive(Default)]
struct Partners {
    series: Vec<Series>,
    present: StepMask,
    /// The steps at which one of them has been matched.
    matched: StepMask,
}

impl Join {
    pub fn evaluate(&self, evaluator: &Evaluator<'_>, sink: &mut Sink<'_>) -> Result<()> {
        let mut partners: Groups<'_, Partners> = Groups::new(evaluator.storage);
        let mut ambiguous_keys = Vec::new();
        evaluator.vector(&self.one, &mut |series| {
            let (group, memory) = partners.entry(self.matching.key(&series.labels))?;
            memory.grow(series.memory_bytes())?;
            if !group.present.add(&series.values, memory)? {
                ambiguous_keys.push(self.matching.key(&series.labels));
            }
            group.series.push(series);
            Ok(())
        })?;
        ambiguous_keys.sort_unstable();
        ambiguous_keys.dedup();
        let conflicts = Conflicts::find(&ambiguous_keys, &partners, evaluator)?;

        let mut results: Groups<'_, Values> = Groups::new(evaluator.storage);
        evaluator.vector(&self.many, &mut |series| {
            conflicts.check(&series, self.is_swapped)?;
            let Some(group) = partners.entries.get_mut(&self.matching.key(&series.labels)) else {
                return Ok(());
            };
            self.match_series(&series, group, &mut partners.memory, &mut results)
        })?;

        drop(partners);
        results.emit_all(sink)
    }

    fn match_series(
        &self,
        series: &Series,
        group: &mut Partners,
        memory: &mut Reserved<'_>,
        results: &mut Groups<'_, Values>,
    ) -> Result<()> {
        for partner in &group.series {
            let (steps, partner_steps) = (series.values.range(), partner.values.range());
            let shared = steps.start.max(partner_steps.start)..steps.end.min(partner_steps.end);
            if shared.is_empty() {
                continue;
            }

            let mut values = Values::from_fn(shared, |step| {
                partner.values.at(step).and(series.values.at(step))
            });
            if self.included.is_none() && !group.matched.add(&values, memory)? {
                return Err(Error::Execution(format!(
                    "multiple matches for labels {:?}: many-to-one matching must be explicit (group_left/group_right)",
                    self.matching.key(&series.labels)
                )));
            }

            values.update(|step, value| {
                let other = partner.values.at(step)?;
                let (left, right) = if self.is_swapped {
                    (other, value)
                } else {
                    (value, other)
                };
                self.operator.apply(left, right, left)
            });
            let labels = self.result_labels(&series.labels, &partner.labels);
            emit(&mut |result| results.merge(result), labels, values)?;
        }
        Ok(())
    }

    fn result_labels(&self, many: &Labels, one: &Labels) -> Labels {
        let is_matched = |name: &str| match (&self.included, &self.matching) {
            (Some(_), _) => true,
            (None, Grouping::Only(names)) => names.iter().any(|listed| listed == name),
            (None, Grouping::Except(names)) => names.iter().all(|listed| listed != name),
        };
        let keeps_name = self.operator.keeps_name();
        let kept = many.filtered(|name| is_matched(name) && (keeps_name || name != NAME_LABEL));

        let included = self.included.iter().flatten();
        included.fold(kept, |labels, name| labels.with(name, one.get(name)))
    }
}

/// The steps at which two series of the side `one` have the same key. As in Prometheus, that is an error only if the
/// other side has any value at such a step.
struct Conflicts<'a> {
    /// For each such step, the labels of two of these series.
    by_step: BTreeMap<usize, [Labels; 2]>,
    _memory: Reserved<'a>,
}

impl<'a> Conflicts<'a> {
    fn find(
        keys: &[Labels],
        partners: &Groups<'_, Partners>,
        evaluator: &Evaluator<'a>,
    ) -> Result<Self> {
        let mut memory = Reserved::new(evaluator.storage);
        let mut by_step = BTreeMap::new();

        for group in keys.iter().filter_map(|key| partners.entries.get(key)) {
            let mut first_by_step: BTreeMap<usize, &Labels> = BTreeMap::new();
            for series in &group.series {
                evaluator.storage.check()?;
                for (step, _) in series.values.present() {
                    let first = *first_by_step.entry(step).or_insert(&series.labels);
                    if *first != series.labels && !by_step.contains_key(&step) {
                        memory.grow(first.memory_bytes() + series.labels.memory_bytes())?;
                        by_step.insert(step, [first.clone(), series.labels.clone()]);
                    }
                }
            }
        }
        Ok(Self {
            by_step,
            _memory: memory,
        })
    }

    fn check(&self, series: &Series, is_swapped: bool) -> Result<()> {
        let mut conflicts = self.by_step.range(series.values.range());
        let Some((_, pair)) = conflicts.find(|(step, _)| series.values.at(**step).is_some()) else {
            return Ok(());
        };

        let side = if is_swapped { "left" } else { "right" };
        Err(Error::Execution(format!(
            "found duplicate series for the match group on the {side} hand-side of the operation: {pair:?}; many-to-many \
             matching not allowed: matching labels must be unique on one side"
        )))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SetOperator {
    And,
    Or,
    Unless,
}

#[derive(Debug)]
pub(crate) struct SetOperation {
    pub operator: SetOperator,
    pub left: Vector,
    pub right: Vector,
    pub matching: Grouping,
}

impl SetOperation {
    pub fn evaluate(&self, evaluator: &Evaluator<'_>, sink: &mut Sink<'_>) -> Result<()> {
        let mut masks: Groups<'_, StepMask> = Groups::new(evaluator.storage);
        let mut mark = |series: &Series| {
            let (mask, memory) = masks.entry(self.matching.key(&series.labels))?;
            mask.add(&series.values, memory).map(drop)
        };

        if self.operator != SetOperator::Or {
            evaluator.vector(&self.right, &mut |series| mark(&series))?;
            return evaluator.vector(&self.left, &mut |series| self.filter(series, &masks, sink));
        }

        let mut results: Groups<'_, Values> = Groups::new(evaluator.storage);
        evaluator.vector(&self.left, &mut |series| {
            mark(&series)?;
            results.merge(series)
        })?;
        evaluator.vector(&self.right, &mut |series| {
            self.filter(series, &masks, &mut |rest| results.merge(rest))
        })?;
        results.emit_all(sink)
    }

    /// Passes on the values for which the other side has a match if the operator is `and`, and otherwise those without one.
    fn filter(
        &self,
        mut series: Series,
        masks: &Groups<'_, StepMask>,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let mask = masks.entries.get(&self.matching.key(&series.labels));
        series.values.update(|step, value| {
            let has_match = mask.is_some_and(|mask| mask.contains(step));
            (has_match == (self.operator == SetOperator::And)).then_some(value)
        });
        emit(sink, series.labels, series.values)
    }
}
