//! Random expressions, from a grammar in which `#name` stands for any alternative of that rule.
//!
//! Two right implementations may round differently, and `floor` or `==` would magnify that. The grammar therefore keeps
//! `exact` expressions, whose bits are certain, apart from `rounded` ones, which only pass through continuous operations.

use std::collections::BTreeSet;

use process_tests::random::SeededRng;

/// From this depth on, each rule takes its first alternative, which must not lead back to the rule.
const MAX_DEPTH: usize = 5;

#[rustfmt::skip]
const GRAMMAR: &[(&str, &[&str])] = &[
    ("expression", &["#exact", "(#exact)", "#rounded", "(#rounded)", "#outermost"]),
    ("outermost", &[
        "#scalar", "sort(#heat)", "sort_desc(#heat)", "#state or #heat", "{__name__=~'heat|state', #matcher}",
        "count by (__name__) ({#matcher, job=~'.+'})", "#heat #arithmetic on (job, host) #state",
    ]),
    ("exact", &[
        "#plain", "#simple", "#exact_function", "#exact_aggregation #grouping (#exact)", "#exact_window(#subquery)",
        "(#exact) #arithmetic #scalar", "#scalar #arithmetic (#exact)", "(#exact) #comparison #scalar",
        "#scalar #comparison (#exact)", "(#exact) #division #nonzero", "#join", "#set",
    ]),
    ("simple", &[
        "#plain", "#exact_window(#matrix)", "#heat #division #state", "count_values #grouping ('seen', #state)",
        "#rank #grouping (#count, #heat)", "timestamp(heat{#matcher}) % 1000", "timestamp(-#heat) % 1000", "vector(#scalar)",
        "absent(#missing)", "absent_over_time(#missing[#range])", "#date()", "#date(#heat * 1e8)",
    ]),
    ("exact_function", &[
        "-(#exact)", "abs(#exact)", "ceil(#exact)", "floor(#exact)", "sgn(#exact)", "round(#exact)", "round(#exact, 0.25)",
        "clamp(#exact, -1, 7.5)", "clamp_min(#exact, 0.5)", "clamp_max(#exact, 1)",
        "label_replace(#exact, 'port', '$2/${1}x', 'host', '(.*):([0-9]+)')",
        "label_replace(#exact, 'tail', '$rest', 'job', '.(?P<rest>.*)')", "label_join(#exact, 'path', '-', 'job', 'disk')",
    ]),
    ("join", &[
        "#heat #operator #state", "(#per_host) #operator #same_host (#per_host)",
        "(#exact) #operator on (job, host) group_left () (#per_host)",
        "(#per_host) #operator on (job, host) group_right () (#exact)",
        "#plain #operator ignoring (disk) group_left () (#per_host)",
        "#plain * on (job, host) group_left (release) release_info",
    ]),
    ("per_host", &["max by (job, host) (#plain)", "#exact_aggregation by (job, host) (#exact)"]),
    ("same_host", &["", "on (job, host)", "ignoring (disk)"]),
    // The factors drop the names, which would otherwise collide later.
    ("set", &["(#exact) and #matching (#exact)", "(#exact) unless #matching (#exact)", "((#exact) * 1 or #matching (#exact) * 1)"]),
    ("matching", &["", "on (job)", "on (job, host)", "on ()", "ignoring (disk)"]),
    ("rounded", &[
        "#rounded_source", "(#rounded_source)", "#summation #grouping (#exact)", "#summation_over_time(#subquery)",
        "#summation #grouping (#rounded)", "max #grouping (#rounded)", "abs(#rounded)", "(#rounded) * 8",
        "(#rounded) and #matching (#exact)", "min_over_time((#rounded)[#steps] #offset)",
    ]),
    ("rounded_source", &[
        "#rate(sent_total{#matcher}[#range] #shift)", "#rate(sent_total[#steps] #shift)", "#trend(heat{#matcher}[#range] #shift)",
        "#summation_over_time(#matrix)", "#spread #grouping (#heat)", "quantile #grouping (#share, #heat)",
        "quantile_over_time(#share, heat[#range] #shift)", "predict_linear(heat[#range] #offset, #nonzero * 60)",
        "histogram_quantile(#share, #buckets)", "#math(#plain / 16)", "#plain ^ #nonzero", "(#heat atan2 #state) * 1",
    ]),
    ("buckets", &["wait_bucket", "rate(wait_bucket{#matcher}[#range])", "sum by (le, job) (increase(wait_bucket[#range] #shift))"]),
    ("scalar", &[
        "#nonzero", "0", "NaN", "Inf", "pi()", "(time() % 5)", "(2 ^ 2 ^ -1 > bool 1)", "(7 - 2 * 3 - -1)", "scalar(min(#heat))",
        "scalar(#state)",
    ]),
    ("nonzero", &["1", "2", "-3", ".5", "0x4", "2e0"]),
    ("count", &["1", "2", "3.7", "50"]),
    ("share", &["0.513", "0", "0.0917", "0.9931", "1", "-0.5", "2"]),

    ("plain", &["heat", "#heat", "#state"]),
    ("heat", &["heat", "heat{#matcher} #shift", "{__name__='heat', #matcher, #matcher}"]),
    ("state", &["state", "state{#matcher} #shift", "{__name__=~'sta.e'} #shift"]),
    ("matrix", &["heat[#range]", "heat{#matcher}[#range] #shift", "state{#matcher}[#range] #shift"]),
    // Prometheus can lose the values of an `@` within a subquery that has an `@` itself.
    ("subquery", &["heat[#steps]", "(#exact)[#steps] #offset", "max by (job) (state #offset)[#steps] #offset #pin"]),
    // Half a second keeps the steps off the start of the window.
    ("steps", &["3m500ms:20s", "5m500ms:", "10m500ms:97s"]),
    ("range", &["5m", "25s", "1m", "2m30s", "13m", "1h"]),
    ("shift", &["", "#offset", "#offset #pin"]),
    ("offset", &["", "offset 7s", "offset 4m", "offset -90s"]),
    ("pin", &["", "@ start()", "@ end()", "@ 1709251200"]),
    ("missing", &["nothing", "heat{job='none', disk!='sda'}", "heat{job='db', host='a-1:80', disk='sda'}", "state{job='db', job='web'}"]),
    ("listed", &["heat", "state{#matcher}", "{job='db', #matcher}", "{__name__=~'.*_.*', #matcher}", "{release='old'}", "#missing"]),
    ("matcher", &[
        "job=~'.*'", "job='web'", "job!=\"web\"", "job=~'d|web'", "host=~`a-\\d:.+`", "host!~'a.*'", "host=~'(?i)łÓ.. 2'",
        "host='x=\"1\",\\\\y'", "disk=''", "disk!=''", "disk=~'|sdb'", "disk!~'s'", "nowhere=''", "nowhere!='x'",
    ]),
    ("grouping", &["", "by (job)", "by (host, disk)", "by (nowhere)", "without (host)", "without (job, disk)", "without ()"]),

    ("operator", &["+", "#arithmetic", "#comparison"]),
    ("arithmetic", &["+", "-", "*"]),
    ("division", &["/", "%"]),
    ("comparison", &["!=", "==", "<", "<=", ">", ">=", "!= bool", "== bool", "< bool", "<= bool", "> bool", ">= bool"]),
    ("exact_aggregation", &["max", "min", "count", "group"]),
    ("summation", &["sum", "avg"]),
    ("spread", &["stddev", "stdvar"]),
    ("rank", &["topk", "bottomk"]),
    ("exact_window", &["max_over_time", "min_over_time", "last_over_time", "count_over_time", "present_over_time", "changes", "resets", "idelta"]),
    ("summation_over_time", &["sum_over_time", "avg_over_time"]),
    ("rate", &["rate", "increase", "irate"]),
    ("trend", &["delta", "deriv", "stddev_over_time", "stdvar_over_time"]),
    ("date", &["minute", "hour", "day_of_week", "day_of_month", "day_of_year", "days_in_month", "month", "year"]),
    ("math", &[
        "sqrt", "exp", "ln", "log2", "log10", "sin", "cos", "tan", "asin", "acos", "atan", "sinh", "cosh", "tanh", "asinh", "acosh",
        "atanh", "deg", "rad",
    ]),
];

/// The name of a rule, and one of its alternatives.
type Choice = (&'static str, &'static str);

pub struct Generator {
    rng: SeededRng,
    /// What has not yet been part of an expression with a value.
    uncovered: BTreeSet<Choice>,
    /// What the last expression consists of.
    chosen: Vec<Choice>,
}

impl Generator {
    pub fn new(seed: u64) -> Self {
        let uncovered = GRAMMAR
            .iter()
            .filter(|(rule, _)| *rule != "listed")
            .flat_map(|(rule, alternatives)| alternatives.iter().map(|text| (*rule, *text)))
            .collect();
        Self {
            rng: SeededRng::new(seed),
            uncovered,
            chosen: Vec::new(),
        }
    }

    /// Until everything is covered, each expression has something that is not.
    pub fn expression(&mut self) -> String {
        loop {
            self.chosen.clear();
            let text = self.expand("#expression");
            let is_new = self
                .chosen
                .iter()
                .any(|choice| self.uncovered.contains(choice));
            if is_new || self.uncovered.is_empty() {
                return text;
            }
        }
    }

    /// Notes that the last expression has had a value.
    pub fn mark_covered(&mut self) {
        for choice in &self.chosen {
            self.uncovered.remove(choice);
        }
    }

    pub fn uncovered(&self) -> &BTreeSet<Choice> {
        &self.uncovered
    }

    pub fn expand(&mut self, template: &str) -> String {
        self.expand_at(template, 0)
    }

    fn expand_at(&mut self, template: &str, depth: usize) -> String {
        let mut parts = template.split('#');
        let mut text = parts.next().unwrap().to_string();
        for part in parts {
            let rest = part.trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '_');
            let alternative = self.choose(&part[..part.len() - rest.len()], depth);
            text += &self.expand_at(alternative, depth + 1);
            text += rest;
        }
        text
    }

    fn choose(&mut self, name: &str, depth: usize) -> &'static str {
        let &(rule, alternatives) = GRAMMAR.iter().find(|(rule, _)| *rule == name).unwrap();
        let is_final = alternatives.iter().all(|text| !text.contains('#'));
        let uncovered: Vec<&str> = alternatives
            .iter()
            .copied()
            .filter(|text| self.uncovered.contains(&(rule, text)))
            .collect();

        let candidates = if depth >= MAX_DEPTH && !is_final {
            &alternatives[..1]
        } else if uncovered.is_empty() || self.rng.below(4) == 0 {
            alternatives
        } else {
            &uncovered
        };
        let alternative = candidates[self.rng.below(candidates.len())];
        self.chosen.push((rule, alternative));
        alternative
    }
}
