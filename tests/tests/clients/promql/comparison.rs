//! Gives a node and a real Prometheus the same samples, and asks both the same questions.
//!
//! Prometheus may be as old as 2.42, so the questions avoid what has changed since. `version_3` covers that.

mod deployed;
mod expressions;
mod large;
mod samples;

use process_tests::random::{self, SeededRng};
use process_tests::{Node, Prometheus, Reply, Sandbox, setting};
use serde_json::Value;

use self::expressions::Generator;
use self::samples::{END, START};
use super::{Api, Series, data, start};

/// The two add floats in different orders.
const TOLERANCE: f64 = 1e-7;

/// A node and a Prometheus with the same samples.
struct Pair {
    ours: Api,
    theirs: Api,
    node: Node,
    _prometheus: Prometheus,
    _sandbox: Sandbox,
}

impl Pair {
    fn start() -> Self {
        Self::start_in(Sandbox::new())
    }

    fn start_in(sandbox: Sandbox) -> Self {
        let (node, ours) = start(&sandbox);
        let prometheus = Prometheus::start_receiving();
        Self {
            ours,
            theirs: Api::new(prometheus.client(), ""),
            node,
            _prometheus: prometheus,
            _sandbox: sandbox,
        }
    }

    /// The node has the first half of each series in a file, and the second in memory.
    fn with_random_series(rng: &mut SeededRng) -> Self {
        let mut early = samples::random_series(rng);
        let late: Vec<Series> = early
            .iter_mut()
            .map(|series| Series {
                labels: series.labels.clone(),
                samples: series.samples.split_off(series.samples.len() / 2),
            })
            .collect();

        let pair = Self::start();
        pair.write(&early);
        pair.node.client().flush();
        pair.write(&late);
        pair
    }

    fn write(&self, all: &[Series]) {
        self.ours.write(all);
        self.theirs.write(all);
    }

    /// Fails unless both give the same result, or the same type of error. Returns true if the result has a value.
    fn compare(&self, route: &str, parameters: &[(&str, &str)]) -> bool {
        let [ours, theirs] = [&self.ours, &self.theirs].map(|api| api.post(route, parameters));
        let context = format!("{route} {parameters:?}");
        assert_eq!(
            outcome(&ours),
            outcome(&theirs),
            "{context}\nnode: {}\nPrometheus: {}",
            ours.text(),
            theirs.text()
        );
        if theirs.status != 200 {
            return false;
        }

        let is_ordered = route == "query_range" || parameters[0].1.starts_with("sort");
        let [ours, theirs] = [ours, theirs].map(|reply| result(&reply, is_ordered));
        for index in 0..ours.len().max(theirs.len()) {
            let [our, their] = [&ours, &theirs].map(|all| all.get(index).unwrap_or(&Value::Null));
            assert!(
                is_same_series(our, their),
                "{context}\nnode: {our}\nPrometheus: {their}"
            );
        }
        !theirs.is_empty()
    }

    fn compare_instant(&self, expression: &str, time: u64) -> bool {
        self.compare(
            "query",
            &[("query", expression), ("time", &time.to_string())],
        )
    }

    fn compare_range(&self, expression: &str, start: u64, end: u64, step: u64) -> bool {
        let [start, end, step] = [start, end, step].map(|seconds| seconds.to_string());
        let parameters = [
            ("query", expression),
            ("start", &start),
            ("end", &end),
            ("step", &step),
        ];
        self.compare("query_range", &parameters)
    }
}

/// The status, and the type of the result or of the error.
fn outcome(reply: &Reply) -> (u16, Value, Value) {
    let mut body = reply.json();
    let result_type = body["data"]["resultType"].clone();
    (reply.status, result_type, body["errorType"].take())
}

/// The series of a result. A scalar becomes a series without labels.
fn result(reply: &Reply, is_ordered: bool) -> Vec<Value> {
    let data = data(reply);
    if data["resultType"] == "scalar" {
        return vec![serde_json::json!({"metric": {}, "value": data["result"]})];
    }

    let mut all = data["result"].as_array().unwrap().clone();
    if !is_ordered {
        all.sort_by_cached_key(|series| series["metric"].to_string());
    }
    all
}

fn is_same_series(ours: &Value, theirs: &Value) -> bool {
    let [our_samples, their_samples] = [ours, theirs].map(|series| match &series["values"] {
        Value::Array(samples) => samples.as_slice(),
        _ => std::slice::from_ref(&series["value"]),
    });

    ours["metric"] == theirs["metric"]
        && our_samples.len() == their_samples.len()
        && std::iter::zip(our_samples, their_samples).all(|(our, their)| is_same_sample(our, their))
}

fn is_same_sample(ours: &Value, theirs: &Value) -> bool {
    let [our, their] = [ours, theirs].map(|sample| sample[1].as_str().unwrap());
    let [our_number, their_number] = [our, their].map(|text| text.parse::<f64>().unwrap());
    let is_close = their_number.is_finite()
        && (our_number - their_number).abs() <= TOLERANCE * their_number.abs().max(1.0);

    ours[0].as_f64() == theirs[0].as_f64() && (our == their || is_close)
}

#[test]
fn random_expressions_on_random_series_give_the_answers_of_prometheus() {
    let mut rng = SeededRng::new(random::seed());
    let pair = Pair::with_random_series(&mut rng);
    let mut generator = Generator::new(rng.next_u64());
    let count = setting::size(300, 20_000);

    let mut query_count = 0;
    while query_count < count || !generator.uncovered().is_empty() {
        query_count += 1;
        assert!(
            query_count < count + 5000,
            "never had a value: {:?}",
            generator.uncovered()
        );

        let expression = generator.expression();
        // Some times lie before the first sample, or after the last.
        let time = rng.between(START - 60, END + 360);
        let has_value = if rng.below(2) == 0 || expression.starts_with("sort") {
            pair.compare_instant(&expression, time)
        } else {
            let step = [1, 15, 47, 300][rng.below(4)];
            pair.compare_range(&expression, time - rng.between(0, 12 * step), time, step)
        };
        if has_value {
            generator.mark_covered();
        }
    }

    eprintln!("{query_count} expressions");

    for _ in 0..count / 20 {
        pair.compare_instant(&generator.expand("#matrix"), rng.between(START, END));
    }
}

#[test]
fn lists_for_random_selectors_are_those_of_prometheus() {
    let mut rng = SeededRng::new(random::seed());
    let pair = Pair::with_random_series(&mut rng);
    let mut generator = Generator::new(rng.next_u64());
    let routes = [
        "series",
        "labels",
        "label/__name__/values",
        "label/host/values",
        "label/disk/values",
        "label/nowhere/values",
    ];

    for round in 0..setting::size(24, 600) {
        let selectors: Vec<String> = (0..round % 3)
            .map(|_| generator.expand("#listed"))
            .collect();
        let parameters: Vec<_> = selectors.iter().map(|text| ("match[]", &**text)).collect();
        for route in routes {
            let [ours, theirs] = [&pair.ours, &pair.theirs].map(|api| api.get(route, &parameters));
            assert_eq!(ours.status, theirs.status, "{route} {selectors:?}");
            if theirs.status != 200 {
                continue;
            }

            let [ours, theirs] = [ours, theirs].map(|reply| {
                let mut items = data(&reply).as_array().unwrap().clone();
                // Only the order of series is left open.
                if route == "series" {
                    items.sort_by_cached_key(Value::to_string);
                }
                items
            });
            assert_eq!(ours, theirs, "{route} {selectors:?}");
        }
    }
}

#[test]
fn wrong_and_empty_expressions_fail_or_are_empty_as_in_prometheus() {
    let pair = Pair::with_random_series(&mut SeededRng::new(random::seed()));

    for expression in [
        "",
        "sum(",
        "{}",
        "{host=~'.*'}",
        "heat{host=~'('}",
        "heat{host=~'a)|(b'}",
        "heat offset 1m offset 1m",
        "rate(heat)",
        "abs(heat[1m])",
        "no_such_function(heat)",
        "1 > 2",
        "1 and heat",
        "heat and on (host) group_left heat",
        "topk(heat)",
        "heat + on () heat",
        "heat + on (job) group_left heat",
        "abs({__name__=~'heat|sent_total'})",
        "label_replace(heat, 'host', '', 'job', '.*')",
        "label_replace(heat, 'a', 'b', 'job', '(')",
        "topk(NaN, heat)",
        "topk(0, heat)",
        "clamp(heat, 1, -1)",
        "heat{job='web', job='db'}",
        "histogram_count(heat)",
        "histogram_sum(heat)",
        "histogram_quantile(0.5, heat)",
    ] {
        assert!(!pair.compare_instant(expression, END - 600), "{expression}");
        assert!(
            !pair.compare_range(expression, START, END, 300),
            "{expression}"
        );
    }
    for expression in ["heat[1m]", "'text'"] {
        assert!(
            !pair.compare_range(expression, START, END, 300),
            "{expression}"
        );
    }
}
