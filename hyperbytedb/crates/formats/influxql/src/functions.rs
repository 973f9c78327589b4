//! What the functions do at the edges of an interval of `GROUP BY time(…)`.
//!
//! Continuous queries compute their intervals in runs of any length. These facts decide which queries are accepted, which
//! runs can be combined, and which results a corrected point outdates.

use crate::ast::{Expr, Fill, SelectStatement};
use crate::reduce::math::MATH_FUNCTIONS;

/// The points on which a function's result for one interval depends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// Only those of that interval.
    OwnInterval,
    /// Also the nearest points of each series outside the interval, which the statement reads whatever its range is.
    NearestPoints,
    /// Also those of the other intervals in the statement's range, so that the result changes with that range.
    WholeRange,
}

/// The facts about one function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FunctionFacts {
    pub reach: Reach,
    /// Whether each result has the time of a point, and not that of its interval.
    pub keeps_times_of_points: bool,
    /// Whether the same points can give other results.
    pub is_random: bool,
    /// Whether an interval without points has the result 0, and not null.
    pub counts_empty_intervals: bool,
    /// Whether it gives no result for some values.
    pub leaves_out_values: bool,
}

impl FunctionFacts {
    /// The facts about the function of this name, in a statement without `fill(hold, …)`. An unknown function counts as a
    /// transformation, about which nothing may be assumed.
    fn for_function(name: &str) -> Self {
        let reach = match name {
            "bottom" | "count" | "count_hll" | "distinct" | "first" | "last" | "max" | "mean"
            | "median" | "min" | "mode" | "percentile" | "sample" | "spread" | "stddev" | "sum"
            | "sum_hll" | "top" => Reach::OwnInterval,
            _ if MATH_FUNCTIONS.contains(&name) => Reach::OwnInterval,
            "increase" | "time_held" => Reach::NearestPoints,
            _ => Reach::WholeRange,
        };

        Self {
            reach,
            keeps_times_of_points: matches!(name, "bottom" | "sample" | "top"),
            is_random: name == "sample",
            counts_empty_intervals: name == "count",
            leaves_out_values: matches!(
                name,
                "non_negative_derivative" | "non_negative_difference"
            ),
        }
    }

    /// As [`FunctionFacts::for_function`], under `fill(hold, …)`. `integral` then adds up held values, instead of drawing lines
    /// between the points of the range.
    fn for_function_with_hold(name: &str) -> Self {
        let facts = Self::for_function(name);
        if facts.reach == Reach::WholeRange && name != "integral" {
            return facts;
        }

        Self {
            reach: Reach::NearestPoints,
            ..facts
        }
    }
}

impl SelectStatement {
    /// The first function in the select list whose facts pass the test. Subqueries are not considered.
    #[must_use]
    pub fn find_function(&self, test: impl Fn(FunctionFacts) -> bool) -> Option<&str> {
        let facts_of = match self.fill {
            Fill::Hold { .. } => FunctionFacts::for_function_with_hold,
            _ => FunctionFacts::for_function,
        };

        let mut found = None;
        for field in &self.fields {
            field.expr.walk(&mut |part| {
                if let Expr::Call { name, .. } = part
                    && test(facts_of(name))
                {
                    found.get_or_insert(name.as_str());
                }
            });
        }
        found
    }

    /// Returns true if [`SelectStatement::find_function`] finds one.
    #[must_use]
    pub fn has_function(&self, test: impl Fn(FunctionFacts) -> bool) -> bool {
        self.find_function(test).is_some()
    }
}
