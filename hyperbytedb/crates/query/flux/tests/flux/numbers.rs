//! Aggregates and transformations beside a naive model, on huge values, NaN and infinities.

use flux::Options;

use crate::memory::{MemoryStorage, NOW_NS};
use crate::random::Random;

/// The huge values have one sign, because sums that cancel depend on their order.
const VALUES: &str = "1;2;2;3.5;-4;0;20;3.4e38;3.4e38;1.7e308;NaN;NaN;inf;-inf;null;null";

type Values = Vec<Option<f64>>;

fn valid(values: &[Option<f64>]) -> Vec<f64> {
    values.iter().flatten().copied().collect()
}

fn sum(values: &[Option<f64>]) -> Option<f64> {
    valid(values).into_iter().reduce(|sum, value| sum + value)
}

fn mean(values: &[Option<f64>]) -> Option<f64> {
    Some(sum(values)? / valid(values).len() as f64)
}

fn extreme(values: &[Option<f64>], beats: fn(&f64, &f64) -> bool) -> Option<f64> {
    valid(values)
        .into_iter()
        .reduce(|best, value| if beats(&value, &best) { value } else { best })
}

/// The numbers in ascending order, and the count of NaN.
fn sorted(values: &[Option<f64>]) -> (Vec<f64>, usize) {
    let (nans, mut numbers): (Vec<_>, Vec<_>) =
        valid(values).into_iter().partition(|value| value.is_nan());
    numbers.sort_by(f64::total_cmp);
    (numbers, nans.len())
}

fn middle(sorted: &[f64]) -> Option<f64> {
    let (below, above) = (
        *sorted.get(sorted.len().checked_sub(1)? / 2)?,
        sorted[sorted.len() / 2],
    );
    Some(if sorted.len() % 2 == 1 {
        below
    } else {
        below / 2.0 + above / 2.0
    })
}

fn stddev(values: &[Option<f64>]) -> Option<f64> {
    let (mean, numbers) = (mean(values)?, valid(values));
    let squares: f64 = numbers.iter().map(|value| (value - mean).powi(2)).sum();
    Some((squares / (numbers.len() - 1) as f64).sqrt())
}

fn reduce(call: &str, values: &[Option<f64>]) -> Option<f64> {
    let (numbers, nans) = sorted(values);
    let nan_first = [vec![f64::NAN; nans], numbers.clone()].concat();
    match call {
        "sum(" => sum(values),
        "mean(" => mean(values),
        "count(" => Some(values.len() as f64),
        "min(" => extreme(values, f64::lt),
        "max(" => extreme(values, f64::gt),
        "first(" => valid(values).first().copied(),
        "last(" => valid(values).last().copied(),
        "spread(" => Some(extreme(values, f64::gt)? - extreme(values, f64::lt)?),
        "stddev(" => stddev(values),
        "median(" => middle(&numbers).or((nans > 0).then_some(f64::NAN)),
        "median(method: \"exact_mean\"," => middle(&nan_first),
        _ => nan_first
            .get(nan_first.len().saturating_sub(1) / 2)
            .copied(),
    }
}

/// Applies `change` to each value, the last one before it, and the seconds between them.
fn changes(values: &[Option<f64>], change: impl Fn(f64, f64, f64) -> Option<f64>) -> Values {
    let rows = (1..values.len()).map(|row| {
        let before = (0..row).rfind(|&before| values[before].is_some())?;
        change(values[row]?, values[before]?, (row - before) as f64)
    });
    rows.collect()
}

fn running_sums(values: &[Option<f64>]) -> Values {
    (1..=values.len())
        .map(|end| sum(&values[..end]).or(Some(0.0)))
        .collect()
}

fn transform(call: &str, values: &[Option<f64>]) -> Values {
    let (numbers, nans) = sorted(values);
    let with_ends = |numbers: Vec<f64>| {
        let nulls = vec![None; values.len() - valid(values).len()];
        [
            nulls,
            numbers.into_iter().map(Some).collect(),
            vec![Some(f64::NAN); nans],
        ]
        .concat()
    };
    let rise = |value: f64, before: f64| Some(value - before).filter(|change| *change >= 0.0);
    match call {
        "cumulativeSum()" => running_sums(values),
        "difference()" => changes(values, |value, before, _| Some(value - before)),
        "difference(nonNegative: true)" => changes(values, |value, before, _| rise(value, before)),
        "derivative()" => changes(values, |value, before, time| Some((value - before) / time)),
        "derivative(nonNegative: true)" => changes(values, |value, before, time| {
            if before > value {
                None
            } else {
                Some((value - before) / time)
            }
        }),
        "increase()" => {
            let steps = changes(values, |value, before, _| {
                rise(value, before).or((value >= 0.0).then_some(value))
            });
            running_sums(&[vec![None], steps].concat())
        }
        "integral()" => {
            let areas = changes(values, |value, before, time| {
                Some(0.5 * (value + before) * (time * 1e9) / 1e9)
            });
            vec![sum(&areas).or(Some(0.0))]
        }
        "sort()" => with_ends(numbers),
        "sort(desc: true)" => with_ends(numbers.into_iter().rev().collect()),
        "distinct()" | "unique()" => {
            let firsts = (0..values.len()).filter(|&row| !values[..row].contains(&values[row]));
            firsts.map(|row| values[row]).collect()
        }
        _ => {
            let length = call
                .trim_matches(|letter: char| !letter.is_ascii_digit())
                .parse()
                .unwrap();
            values.windows(values.len().min(length)).map(mean).collect()
        }
    }
}

/// Runs `tail` on a table with a row for each second.
fn run(values: &[Option<f64>], tail: &str) -> Values {
    let rows = values.iter().enumerate().map(|(second, value)| {
        let text = value.map_or("{}.x".to_string(), |value| format!("\"{value:e}\""));
        format!("{{_time: time(v: {second} * 1000000000), _value: float(v: {text})}}")
    });
    let script = format!(
        "import \"array\"\narray.from(rows: [{}]) |> range(start: 0, stop: {}) |> {tail} |> keep(columns: [\"_value\"])",
        rows.collect::<Vec<_>>().join(", "),
        values.len()
    );
    let tables = MemoryStorage::default()
        .answer(&script, &Options::new(NOW_NS))
        .expect(&script);
    let rows = tables.iter().flat_map(|table| &table.rows);
    rows.map(|row| row[0].parse().ok()).collect()
}

#[track_caller]
fn check(values: &[Option<f64>], tail: &str, wanted: &[Option<f64>]) {
    let is_close = |pair: (&Option<f64>, &Option<f64>)| match pair {
        (Some(one), Some(other)) if one.is_finite() && other.is_finite() => {
            (one - other).abs() <= 1e-9 * one.abs()
        }
        (Some(one), Some(other)) => one == other || one.is_nan() && other.is_nan(),
        (one, other) => one == other,
    };
    let got = run(values, tail);
    assert!(
        got.len() == wanted.len() && got.iter().zip(wanted).all(is_close),
        "{tail} of {values:?}\n     got {got:?}\nexpected {wanted:?}"
    );
}

fn random_values(random: &mut Random) -> Values {
    (0..=random.below(12))
        .map(|_| random.pick(VALUES).parse().ok())
        .collect()
}

#[test]
fn aggregates_of_extreme_values_agree_with_a_naive_model() {
    let mut random = Random::new();
    for _ in 0..1500 {
        let mut values = random_values(&mut random);
        let call = random.pick(
            r#"sum(;mean(;count(;min(;max(;first(;last(;spread(;stddev(;median(;median(method: "exact_mean",;median(method: "exact_selector","#,
        );
        if call == "stddev(" {
            // Where squares overflow, the result depends on the formula.
            values
                .iter_mut()
                .flatten()
                .filter(|value| value.abs() > 1e300)
                .for_each(|value| *value = 1e100);
        }
        let mut whole = vec![reduce(call, &values)];
        whole.retain(|value| {
            value.is_some() || !["min(", "max(", "first(", "last("].contains(&call)
        });
        check(&values, &format!("{call})"), &whole);
        let windows: Values = values
            .chunks(4)
            .map(|window| reduce(call, window))
            .collect();
        let function = format!("(column, tables=<-) => tables |> {call} column: column)");
        // The first step makes the aggregate collect its input in parts.
        let first = random.pick(r#";group(columns: ["_start"]) |>"#);
        check(
            &values,
            &format!("{first} aggregateWindow(every: 4s, fn: {function})"),
            &windows,
        );
    }
}

#[test]
fn transformations_of_extreme_values_agree_with_a_naive_model() {
    let mut random = Random::new();
    for _ in 0..1500 {
        let values = random_values(&mut random);
        let call = random.pick(
            "cumulativeSum();difference();difference(nonNegative: true);derivative();derivative(nonNegative: true);increase();
             integral();sort();sort(desc: true);distinct();unique();movingAverage(n: 1);movingAverage(n: 2);movingAverage(n: 5)",
        );
        // Whether huge values overflow before they meet an infinity depends on the order of the sum.
        let has = |value| values.contains(&Some(value));
        if !(call.starts_with("moving") && has(f64::NEG_INFINITY) && has(1.7e308)) {
            check(&values, call, &transform(call, &values));
        }
    }
}
