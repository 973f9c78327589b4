//! Runs a plan.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Deref;

use crate::accumulators::{compare_nan_lowest, invalid_quantile, with_accumulator};
use crate::aggregate::{self, Aggregation, reduce};
use crate::binary::Operator;
use crate::functions::{Relabeling, ValueFunction};
use crate::json::decimal_text;
use crate::plan::{Aggregator, Matrix, Operation, Plan, Root, Scalar, Source, Vector};
use crate::series::{Groups, Series, Sink, StepMask, Steps, Values, emit};
use crate::storage::{Reserved, Samples, SeriesVisitor, Storage};
use crate::windows::{WindowFunction, WindowPass, seconds};
use crate::{Labels, Reduced, Reducer, Result, histogram};

/// A warning may name a label's value, of which there can be millions.
const MAX_WARNINGS: usize = 10;

/// A series of a result.
#[derive(Debug, Clone, PartialEq)]
pub struct SampledSeries {
    pub labels: Labels,
    /// Times and values.
    pub points: Vec<(i64, f64)>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Text(i64, String),
    Scalar(i64, f64),
    /// Each series has one point.
    Vector(Vec<SampledSeries>),
    /// Sorted by labels.
    Matrix(Vec<SampledSeries>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    pub value: Value,
    pub warnings: Vec<String>,
    pub infos: Vec<String>,
}

impl Plan {
    /// The memory of the answer stays reserved in `storage`.
    ///
    /// # Errors
    /// When the expression does not fit the data, or `storage` fails.
    pub fn evaluate(&self, storage: &dyn Storage) -> Result<Answer> {
        let evaluator = Evaluator {
            storage,
            warnings: RefCell::new(self.warnings.iter().cloned().collect()),
        };
        let steps = self.schedule.steps;
        let mut all = Vec::new();
        let mut keep = |labels: Labels, points: Vec<(i64, f64)>| {
            let bytes = labels.memory_bytes() + points.capacity() * size_of::<(i64, f64)>();
            storage.reserve(2 * size_of::<SampledSeries>() + bytes)?;
            all.push(SampledSeries { labels, points });
            Ok(())
        };

        let value = match &self.root {
            Root::Text(text) => Value::Text(steps.start, text.clone()),
            Root::Scalar(scalar) if self.schedule.is_instant => {
                Value::Scalar(steps.start, evaluator.scalar(scalar, steps)?[0])
            }
            Root::Scalar(scalar) => {
                evaluator.as_series(scalar, steps, &mut |series| {
                    keep(series.labels, points(&series.values, steps))
                })?;
                Value::Matrix(all)
            }
            Root::Vector(vector) => {
                evaluator.vector(vector, &mut |series| {
                    keep(series.labels, points(&series.values, steps))
                })?;
                if self.schedule.is_instant {
                    Value::Vector(all)
                } else {
                    sorted_matrix(all)
                }
            }
            Root::Matrix(matrix) => {
                evaluator.reduce(matrix, Reducer(None), &mut |labels, series| {
                    keep(labels, series.into_points())
                })?;
                sorted_matrix(all)
            }
        };

        Ok(Answer {
            value,
            warnings: evaluator.warnings.into_inner().into_iter().collect(),
            infos: self.infos.clone(),
        })
    }
}

fn points(values: &Values, steps: Steps) -> Vec<(i64, f64)> {
    let mut points = Vec::with_capacity(values.present().count());
    points.extend(
        values
            .present()
            .map(|(step, value)| (steps.time(step), value)),
    );
    points
}

fn sorted_matrix(mut all: Vec<SampledSeries>) -> Value {
    all.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
    Value::Matrix(all)
}

/// The value of a scalar at each step.
struct Numbers<'a> {
    values: Vec<f64>,
    _memory: Reserved<'a>,
}

impl Deref for Numbers<'_> {
    type Target = [f64];

    fn deref(&self) -> &[f64] {
        &self.values
    }
}

pub(crate) struct Evaluator<'a> {
    pub storage: &'a dyn Storage,
    warnings: RefCell<BTreeSet<String>>,
}

impl<'a> Evaluator<'a> {
    pub fn warn(&self, warning: String) {
        let mut warnings = self.warnings.borrow_mut();
        if warnings.len() < MAX_WARNINGS {
            warnings.insert(warning);
        }
    }

    /// Reserves arrays with a number for each step. A subquery can have billions of steps.
    fn reserve_arrays(&self, count: usize, steps: Steps) -> Result<Reserved<'a>> {
        let mut memory = Reserved::new(self.storage);
        memory.grow(steps.count.saturating_mul(count * size_of::<f64>()))?;
        Ok(memory)
    }

    fn scalar(&self, scalar: &Scalar, steps: Steps) -> Result<Numbers<'a>> {
        self.storage.check()?;
        let memory = self.reserve_arrays(1, steps)?;

        let values = match scalar {
            Scalar::Number(number) => vec![*number; steps.count],
            Scalar::Time => (0..steps.count)
                .map(|step| seconds(steps.time(step)))
                .collect(),
            Scalar::Binary(operator, operands) => {
                let left = self.scalar(&operands[0], steps)?;
                let right = self.scalar(&operands[1], steps)?;
                // The parser demands `bool` for a comparison of scalars, so there is always a value.
                let apply = |(&left, &right)| operator.apply(left, right, left).unwrap_or(f64::NAN);
                left.iter().zip(right.iter()).map(apply).collect()
            }
            Scalar::Only(input) => self.only_values(input)?,
        };
        Ok(Numbers {
            values,
            _memory: memory,
        })
    }

    fn only_values(&self, input: &Vector) -> Result<Vec<f64>> {
        let mut memory = Reserved::new(self.storage);
        let mut values = vec![f64::NAN; input.steps.count];
        let mut seen = StepMask::default();

        self.vector(input, &mut |series| {
            for (step, value) in series.values.present() {
                values[step] = if seen.contains(step) { f64::NAN } else { value };
            }
            seen.add(&series.values, &mut memory).map(drop)
        })?;
        Ok(values)
    }

    fn quantiles(&self, scalar: &Scalar, steps: Steps) -> Result<Numbers<'a>> {
        let quantiles = self.scalar(scalar, steps)?;
        let mut all = quantiles.iter().copied();
        if let Some(invalid) = all.find(|quantile| invalid_quantile(*quantile).is_some()) {
            self.warn(format!(
                "PromQL warning: quantile value should be between 0 and 1, got {}",
                decimal_text(invalid)
            ));
        }
        Ok(quantiles)
    }

    fn as_series(&self, scalar: &Scalar, steps: Steps, sink: &mut Sink<'_>) -> Result<()> {
        let numbers = self.scalar(scalar, steps)?;
        let values = Values {
            first: 0,
            items: numbers.values,
        };
        emit(sink, Labels::default(), values)
    }

    /// Passes the series of a vector to `sink`.
    pub fn vector(&self, vector: &Vector, sink: &mut Sink<'_>) -> Result<()> {
        let steps = vector.steps;
        if steps.count == 0 {
            return Ok(());
        }

        match &*vector.operation {
            Operation::Window {
                function,
                matrix,
                parameter,
            } => self.window(*function, matrix, parameter.as_ref(), steps, sink),
            Operation::Map {
                function,
                input,
                parameters,
            } => self.map(*function, input, parameters, sink),
            Operation::WithScalar {
                operator,
                input,
                scalar,
                is_scalar_left,
            } => self.with_scalar(*operator, input, scalar, *is_scalar_left, sink),
            Operation::StepTime(input) => {
                self.update(input, |step, _| Some(seconds(steps.time(step))), sink)
            }
            Operation::Relabel(relabeling, input) => self.relabel(relabeling, input, sink),
            Operation::Join(join) => join.evaluate(self, sink),
            Operation::Set(set) => set.evaluate(self, sink),
            Operation::Aggregate {
                aggregator,
                input,
                grouping,
            } => {
                let aggregation = Aggregation {
                    evaluator: self,
                    input,
                    grouping,
                };
                self.aggregate(aggregator, &aggregation, sink)
            }
            Operation::HistogramQuantile(quantile, input) => {
                self.histogram_quantile(quantile, input, sink)
            }
            Operation::HistogramFraction(bounds, input) => {
                self.histogram_fraction(bounds, input, sink)
            }
            Operation::Absent(labels, input) => self.absent(labels, input, sink),
            Operation::Sort(sign, input) => self.sort(*sign, input, sink),
            Operation::FromScalar(scalar) => self.as_series(scalar, steps, sink),
            Operation::Empty => Ok(()),
        }
    }

    /// Visits the series that have samples in any window.
    fn reduce(
        &self,
        matrix: &Matrix,
        reducer: Reducer<'_>,
        visit: &mut SeriesVisitor<'_>,
    ) -> Result<()> {
        let inner = match &matrix.source {
            Source::Stored { selector, .. } => {
                return self.storage.select(*selector, reducer, visit);
            }
            Source::Subquery(inner) => inner,
        };

        let mut memory = Reserved::new(self.storage);
        let (mut times, mut values) = (Vec::new(), Vec::new());
        self.vector(inner, &mut |series| {
            let count = series.values.items.len();
            memory.grow(count.saturating_sub(times.capacity()) * size_of::<(i64, f64)>())?;
            times.clear();
            values.clear();
            times.reserve_exact(count);
            values.reserve_exact(count);
            for (step, value) in series.values.present() {
                times.push(inner.steps.time(step));
                values.push(value);
            }

            let samples = Samples {
                times: &times,
                values: &values,
            };
            let mut reduced = Reduced::default();
            reducer.add(&mut reduced, samples, true)?;
            visit(series.labels, reduced)
        })
    }

    fn window(
        &self,
        function: WindowFunction,
        matrix: &Matrix,
        parameter: Option<&Scalar>,
        steps: Steps,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let _memory = self.reserve_arrays(1, steps)?;
        let parameters = match (function, parameter) {
            (WindowFunction::Reduce(_), Some(quantile)) => Some(self.quantiles(quantile, steps)?),
            (_, other) => other.map(|scalar| self.scalar(scalar, steps)).transpose()?,
        };
        let pass = WindowPass {
            storage: self.storage,
            function,
            windows: matrix.windows,
            steps,
            parameters: parameters.as_deref().unwrap_or_default(),
        };

        self.reduce(matrix, Reducer(Some(&pass)), &mut |labels, series| {
            emit(sink, labels, series.values)
        })
    }

    fn update(
        &self,
        input: &Vector,
        mut change: impl FnMut(usize, f64) -> Option<f64>,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        self.vector(input, &mut |mut series| {
            series.values.update(&mut change);
            emit(sink, series.labels, series.values)
        })
    }

    fn map(
        &self,
        function: ValueFunction,
        input: &Vector,
        parameters: &[Scalar],
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let parameters: Vec<Numbers<'_>> = parameters
            .iter()
            .map(|scalar| self.scalar(scalar, input.steps))
            .collect::<Result<_>>()?;

        let mut arguments = Vec::new();
        let change = |step: usize, value| {
            arguments.clear();
            arguments.extend(parameters.iter().map(|numbers| numbers[step]));
            function(value, &arguments)
        };
        self.update(input, change, sink)
    }

    fn with_scalar(
        &self,
        operator: Operator,
        input: &Vector,
        scalar: &Scalar,
        is_scalar_left: bool,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let numbers = self.scalar(scalar, input.steps)?;
        let change = |step: usize, value| {
            if is_scalar_left {
                operator.apply(numbers[step], value, value)
            } else {
                operator.apply(value, numbers[step], value)
            }
        };
        self.update(input, change, sink)
    }

    fn relabel(&self, relabeling: &Relabeling, input: &Vector, sink: &mut Sink<'_>) -> Result<()> {
        let apply = |series: Series| -> Result<Series> {
            Ok(Series {
                labels: relabeling.apply(series.labels, self.storage)?,
                values: series.values,
            })
        };
        if matches!(relabeling, Relabeling::DropName) && input.has_one_name {
            return self.vector(input, &mut |series| sink(apply(series)?));
        }

        let mut results: Groups<'_, Values> = Groups::new(self.storage);
        self.vector(input, &mut |series| results.merge(apply(series)?))?;
        results.emit_all(sink)
    }

    fn aggregate(
        &self,
        aggregator: &Aggregator,
        aggregation: &Aggregation<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let steps = aggregation.input.steps;

        match aggregator {
            Aggregator::Reduce(reduction, quantile) => {
                let quantiles = quantile
                    .as_ref()
                    .map(|scalar| self.quantiles(scalar, steps));
                let quantiles = quantiles.transpose()?;
                let parameters = quantiles.as_deref().unwrap_or_default();
                with_accumulator!(*reduction, reduce(aggregation, parameters, sink))
            }
            Aggregator::Rank(sign, limit) => {
                aggregate::rank(aggregation, *sign, &self.scalar(limit, steps)?, sink)
            }
            Aggregator::CountValues(label) => aggregate::count_values(aggregation, label, sink),
        }
    }

    fn histogram_quantile(
        &self,
        quantile: &Scalar,
        input: &Vector,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let quantiles = self.quantiles(quantile, input.steps)?;
        let compute =
            |step: usize, buckets: &mut [_]| histogram::quantile(quantiles[step], buckets);
        histogram::evaluate(self, input, compute, sink)
    }

    fn histogram_fraction(
        &self,
        [lower, upper]: &[Scalar; 2],
        input: &Vector,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let lower = self.scalar(lower, input.steps)?;
        let upper = self.scalar(upper, input.steps)?;
        let compute =
            |step: usize, buckets: &mut [_]| histogram::fraction(lower[step], upper[step], buckets);
        histogram::evaluate(self, input, compute, sink)
    }

    fn absent(&self, labels: &Labels, input: &Vector, sink: &mut Sink<'_>) -> Result<()> {
        let mut memory = self.reserve_arrays(1, input.steps)?;
        let mut present = StepMask::default();
        self.vector(input, &mut |series| {
            present.add(&series.values, &mut memory).map(drop)
        })?;

        let values = Values::from_fn(0..input.steps.count, |step| {
            (!present.contains(step)).then_some(1.0)
        });
        emit(sink, labels.clone(), values)
    }

    /// NaN comes last in either direction.
    fn sort(&self, sign: f64, input: &Vector, sink: &mut Sink<'_>) -> Result<()> {
        let mut memory = Reserved::new(self.storage);
        let mut all = Vec::new();
        self.vector(input, &mut |series| {
            memory.grow(series.memory_bytes())?;
            all.push(series);
            Ok(())
        })?;

        let merit = |series: &Series| sign * series.values.at(0).unwrap_or(f64::NAN);
        all.sort_by(|a, b| compare_nan_lowest(merit(b), merit(a)));
        all.into_iter().try_for_each(sink)
    }
}
