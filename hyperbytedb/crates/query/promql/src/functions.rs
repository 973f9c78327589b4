//! The functions that change each value or each set of labels by itself.

use std::f64::consts::PI;

use chrono::{DateTime, Datelike, Timelike, Utc};
use re2_syntax::{parse_template, translate_regex_for_search};
use regex::Regex;

use crate::Labels;
use crate::patterns::PatternBudget;
use crate::storage::{Reserved, Storage};

/// Takes a value and the function's further arguments. A value for which it returns `None` is dropped.
pub(crate) type ValueFunction = fn(f64, &[f64]) -> Option<f64>;

/// Unlike [`f64::min`] and [`f64::max`], Go returns NaN if either is.
fn bounded(value: f64, bound: f64, choose: fn(f64, f64) -> f64) -> f64 {
    if value.is_nan() || bound.is_nan() {
        f64::NAN
    } else {
        choose(value, bound)
    }
}

fn clamp(value: f64, bounds: &[f64]) -> Option<f64> {
    let &[min, max] = bounds else {
        return None;
    };
    if max < min {
        return None;
    }
    Some(bounded(bounded(value, max, f64::min), min, f64::max))
}

fn round(value: f64, nearest: &[f64]) -> Option<f64> {
    // Multiplying by the inverse avoids results such as 0.30000000000000004.
    let inverse = 1.0 / nearest.first().unwrap_or(&1.0);
    Some((value * inverse + 0.5).floor() / inverse)
}

pub(crate) fn value_function(name: &str) -> Option<ValueFunction> {
    Some(match name {
        "abs" => |x, _| Some(x.abs()),
        "ceil" => |x, _| Some(x.ceil()),
        "floor" => |x, _| Some(x.floor()),
        "sgn" => |x, _| Some(if x == 0.0 { x } else { x.signum() }),
        "sqrt" => |x, _| Some(x.sqrt()),
        "exp" => |x, _| Some(x.exp()),
        "ln" => |x, _| Some(x.ln()),
        "log2" => |x, _| Some(x.log2()),
        "log10" => |x, _| Some(x.log10()),
        "sin" => |x, _| Some(x.sin()),
        "cos" => |x, _| Some(x.cos()),
        "tan" => |x, _| Some(x.tan()),
        "asin" => |x, _| Some(x.asin()),
        "acos" => |x, _| Some(x.acos()),
        "atan" => |x, _| Some(x.atan()),
        "sinh" => |x, _| Some(x.sinh()),
        "cosh" => |x, _| Some(x.cosh()),
        "tanh" => |x, _| Some(x.tanh()),
        "asinh" => |x, _| Some(x.asinh()),
        "acosh" => |x, _| Some(x.acosh()),
        "atanh" => |x, _| Some(x.atanh()),
        "deg" => |x, _| Some(x * 180.0 / PI),
        "rad" => |x, _| Some(x * PI / 180.0),
        "round" => round,
        "clamp" => clamp,
        "clamp_min" => |x, min| Some(bounded(x, *min.first()?, f64::max)),
        "clamp_max" => |x, max| Some(bounded(x, *max.first()?, f64::min)),
        _ => return date_function(name),
    })
}

/// A part of the time that `seconds` since 1970 stand for. It is NaN if they stand for none.
fn date_part(seconds: f64, part: fn(DateTime<Utc>) -> f64) -> Option<f64> {
    let time = DateTime::from_timestamp(seconds as i64, 0).filter(|_| !seconds.is_nan());
    Some(time.map_or(f64::NAN, part))
}

fn date_function(name: &str) -> Option<ValueFunction> {
    Some(match name {
        "minute" => |x, _| date_part(x, |time| time.minute().into()),
        "hour" => |x, _| date_part(x, |time| time.hour().into()),
        "day_of_week" => |x, _| date_part(x, |time| time.weekday().num_days_from_sunday().into()),
        "day_of_month" => |x, _| date_part(x, |time| time.day().into()),
        "day_of_year" => |x, _| date_part(x, |time| time.ordinal().into()),
        "days_in_month" => |x, _| date_part(x, |time| time.num_days_in_month().into()),
        "month" => |x, _| date_part(x, |time| time.month().into()),
        "year" => |x, _| date_part(x, |time| time.year().into()),
        _ => return None,
    })
}

/// A pattern in Go's syntax that matches whole values.
#[derive(Debug)]
pub(crate) struct CapturingPattern {
    regex: Regex,
    /// From the first group on.
    group_names: Vec<String>,
}

impl CapturingPattern {
    pub fn new(pattern: &str, patterns: &mut PatternBudget) -> Result<Self, String> {
        let search = translate_regex_for_search(&patterns.anchor(pattern)?.text)
            .map_err(|error| error.to_string())?;
        Ok(Self {
            regex: Regex::new(&search.pattern).map_err(|error| error.to_string())?,
            group_names: search.group_names,
        })
    }

    /// The parts of the replacement. Returns `None` if the pattern does not match.
    fn expand<'a>(&self, template: &'a str, text: &'a str) -> Option<Vec<&'a str>> {
        let captures = self.regex.captures(text)?;
        let group_number =
            |name: &str| Some(self.group_names.iter().position(|other| other == name)? + 1);

        let parts = parse_template(template, group_number).into_iter();
        Some(
            parts
                .map(|part| part.text(|number| Some(captures.get(number)?.as_str())))
                .collect(),
        )
    }
}

/// How a function changes the labels of each series.
#[derive(Debug)]
pub(crate) enum Relabeling {
    DropName,
    Replace {
        target: String,
        template: String,
        source: String,
        pattern: CapturingPattern,
    },
    Join {
        target: String,
        separator: String,
        sources: Vec<String>,
    },
}

impl Relabeling {
    pub fn apply(&self, labels: Labels, storage: &dyn Storage) -> crate::Result<Labels> {
        let (target, parts, separator) = match self {
            Self::DropName => return Ok(labels.without_name()),
            Self::Replace {
                target,
                template,
                source,
                pattern,
            } => match pattern.expand(template, labels.get(source)) {
                Some(parts) => (target, parts, ""),
                None => return Ok(labels),
            },
            Self::Join {
                target,
                separator,
                sources,
            } => {
                let values = sources.iter().map(|name| labels.get(name));
                (target, values.collect(), separator.as_str())
            }
        };

        // Each nested call multiplies the length. The value exists twice, on its own and among the labels.
        let length: usize = parts.iter().map(|part| part.len() + separator.len()).sum();
        let mut memory = Reserved::new(storage);
        memory.grow(2 * length)?;
        Ok(labels.with(target, &parts.join(separator)))
    }
}
