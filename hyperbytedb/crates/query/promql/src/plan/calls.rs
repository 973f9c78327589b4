//! Plans the calls of functions. The parser has checked the number and the types of their arguments.

use promql_parser::parser::{Call, Expr};

use super::{
    Operation, Planner, Scalar, Vector, label_argument, text_argument, without_parentheses,
};
use crate::accumulators::Reduction;
use crate::functions::{CapturingPattern, Relabeling, ValueFunction, value_function};
use crate::labels::FIELD_LABEL;
use crate::patterns::PatternBudget;
use crate::series::Steps;
use crate::windows::WindowFunction;
use crate::{Error, Labels, NAME_LABEL, Result, syntax};

fn arguments(call: &Call) -> Vec<&Expr> {
    let all = call.args.args.iter();
    all.map(|argument| without_parentheses(argument)).collect()
}

fn unsupported(call: &Call) -> Error {
    Error::Unsupported(format!("the function {}", call.func.name))
}

impl Planner {
    pub(super) fn scalar_call(&mut self, call: &Call, steps: Steps) -> Result<Scalar> {
        match (call.func.name, arguments(call).as_slice()) {
            ("time", []) => Ok(Scalar::Time),
            ("pi", []) => Ok(Scalar::Number(std::f64::consts::PI)),
            ("scalar", [input]) => Ok(Scalar::Only(self.vector(input, steps)?)),
            _ => Err(unsupported(call)),
        }
    }

    pub(super) fn vector_call(&mut self, call: &Call, steps: Steps) -> Result<Vector> {
        let name = call.func.name;
        let arguments = arguments(call);
        if let Some(function) = WindowFunction::from_name(name) {
            return self.window_call(function, &arguments, steps);
        }
        if let Some(function) = value_function(name) {
            return self.value_call(function, &arguments, steps);
        }

        let unnamed = |operation| Vector::new(operation, steps, true);
        Ok(match (name, arguments.as_slice()) {
            ("vector", [value]) => unnamed(Operation::FromScalar(self.scalar(value, steps)?)),
            ("timestamp", [Expr::VectorSelector(selector)]) => self
                .latest(WindowFunction::Timestamp, selector, steps)?
                .without_name(),
            ("timestamp", [input]) => self
                .vector(input, steps)?
                .then(Operation::StepTime)
                .without_name(),
            ("absent", [input]) => {
                let present = self.vector(input, steps)?;
                unnamed(Operation::Absent(absent_labels(input)?, present))
            }
            ("absent_over_time", [input]) => {
                let function = WindowFunction::Reduce(Reduction::Presence);
                let present =
                    Vector::from_windows(function, self.matrix(input, steps)?, None, steps);
                unnamed(Operation::Absent(absent_labels(input)?, present))
            }
            ("sort", [input]) => self.sorted(-1.0, input, steps)?,
            ("sort_desc", [input]) => self.sorted(1.0, input, steps)?,
            ("label_replace" | "label_join", [input, texts @ ..]) => {
                let relabeling = relabeling(name, texts, &mut self.patterns)?;
                let input = self.vector(input, steps)?;
                Vector::new(Operation::Relabel(relabeling, input), steps, false)
            }
            _ => self.histogram_call(call, &arguments, steps)?,
        })
    }

    fn window_call(
        &mut self,
        function: WindowFunction,
        arguments: &[&Expr],
        steps: Steps,
    ) -> Result<Vector> {
        let (range, parameter) = match (function, arguments) {
            (WindowFunction::Prediction, [range, parameter]) | (_, [parameter, range]) => {
                (range, Some(self.scalar(parameter, steps)?))
            }
            (_, [range]) => (range, None),
            _ => return Err(Error::Invalid("wrong number of arguments".to_string())),
        };

        let result = Vector::from_windows(function, self.matrix(range, steps)?, parameter, steps);
        Ok(if function.keeps_name() {
            result
        } else {
            result.without_name()
        })
    }

    /// Without an argument, a function of dates takes the time of the step.
    fn value_call(
        &mut self,
        function: ValueFunction,
        arguments: &[&Expr],
        steps: Steps,
    ) -> Result<Vector> {
        let input = match arguments.first() {
            Some(input) => self.vector(input, steps)?,
            None => Vector::new(Operation::FromScalar(Scalar::Time), steps, true),
        };
        let parameters = arguments
            .iter()
            .skip(1)
            .map(|parameter| self.scalar(parameter, steps))
            .collect::<Result<_>>()?;

        let mapped = input.then(|input| Operation::Map {
            function,
            input,
            parameters,
        });
        Ok(mapped.without_name())
    }

    fn sorted(&mut self, sign: f64, input: &Expr, steps: Steps) -> Result<Vector> {
        let input = self.vector(input, steps)?;
        if steps.count == 1 {
            return Ok(input.then(|input| Operation::Sort(sign, input)));
        }

        if !self.schedule.is_instant {
            self.warnings.push(
                "PromQL warning: sort is ineffective for range queries since results are always ordered by labels"
                    .to_string(),
            );
        }
        Ok(input)
    }

    fn histogram_call(&mut self, call: &Call, arguments: &[&Expr], steps: Steps) -> Result<Vector> {
        let result = match (call.func.name, arguments) {
            ("histogram_quantile", [quantile, input]) => {
                let quantile = self.scalar(quantile, steps)?;
                self.vector(input, steps)?
                    .then(|input| Operation::HistogramQuantile(quantile, input))
            }
            ("histogram_fraction", [lower, upper, input]) => {
                let bounds = [self.scalar(lower, steps)?, self.scalar(upper, steps)?];
                self.vector(input, steps)?
                    .then(|input| Operation::HistogramFraction(bounds, input))
            }
            (
                name @ ("histogram_avg" | "histogram_count" | "histogram_stddev"
                | "histogram_stdvar" | "histogram_sum"),
                [input],
            ) => {
                self.infos.push(format!(
                    "PromQL info: {name} needs native histograms, which this node does not store"
                ));
                self.vector(input, steps)?.then(|_| Operation::Empty)
            }
            _ => return Err(unsupported(call)),
        };
        Ok(result.without_name())
    }
}

/// The labels that a selector fixes. One that it mentions twice is left out.
fn absent_labels(input: &Expr) -> Result<Labels> {
    let selector = match input {
        Expr::VectorSelector(selector) => selector,
        Expr::MatrixSelector(range) => &range.vs,
        _ => return Ok(Labels::default()),
    };

    let mut labels = Labels::default();
    let mut fixed_names = Vec::new();
    for matcher in syntax::matchers(selector, &mut PatternBudget::default())? {
        let is_first_value =
            matcher.requires(&matcher.label).is_some() && !fixed_names.contains(&matcher.label);
        labels = labels.with(
            &matcher.label,
            if is_first_value { &matcher.value } else { "" },
        );
        if is_first_value {
            fixed_names.push(matcher.label);
        }
    }
    Ok(labels.with(NAME_LABEL, "").with(FIELD_LABEL, ""))
}

fn relabeling(
    function: &str,
    arguments: &[&Expr],
    patterns: &mut PatternBudget,
) -> Result<Relabeling> {
    match (function, arguments) {
        ("label_replace", [target, template, source, pattern]) => Ok(Relabeling::Replace {
            target: label_argument(target)?,
            template: text_argument(template)?,
            source: text_argument(source)?,
            pattern: CapturingPattern::new(&text_argument(pattern)?, patterns).map_err(
                |reason| {
                    Error::Execution(format!(
                        "invalid regular expression in label_replace(): {reason}"
                    ))
                },
            )?,
        }),
        (_, [target, separator, sources @ ..]) => Ok(Relabeling::Join {
            target: label_argument(target)?,
            separator: text_argument(separator)?,
            sources: sources
                .iter()
                .map(|source| label_argument(source))
                .collect::<Result<_>>()?,
        }),
        _ => Err(Error::Invalid("wrong number of arguments".to_string())),
    }
}
