//! Random statements give the same answers with and without pushdown.

use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};
use test_support::setting;

use crate::node::{Node, statement};
use crate::pushdown::{run_both_ways, sample_rows};
use crate::tables::{SECOND, START};

const ZONES: [&str; 5] = [
    "UTC",
    "Europe/Berlin",
    "Asia/Kathmandu",
    "Pacific/Kiritimati",
    "America/Adak",
];

/// `$C` is a condition.
const SHAPES: [&str; 11] = [
    "SELECT count(), sum(n) FROM cpu WHERE $C",
    "SELECT count(), sum(n) FROM cpu WHERE $C AND $C",
    "SELECT host, sum(n) FROM cpu WHERE $C GROUP BY host HAVING host != 'c'",
    "SELECT sum(n) FROM (SELECT toStartOfHour(time) AS time, host, region, n FROM cpu WHERE $C) WHERE $C",
    "SELECT sum(n) FROM (SELECT * FROM cpu WHERE $C UNION ALL SELECT * FROM mem) WHERE $C",
    "SELECT count(), sum(m) FROM cpu LEFT JOIN (SELECT n - 1 AS m FROM cpu WHERE $C) b ON n = m WHERE $C",
    "SELECT count(), sum(m) FROM cpu FULL JOIN (SELECT n AS m FROM mem WHERE $C) b ON n = m WHERE $C",
    "SELECT sum(p) FROM (SELECT *, lag(n) OVER (PARTITION BY host ORDER BY n) AS p FROM cpu) WHERE $C",
    "SELECT sum(n) FROM cpu WHERE $C AND n IN (SELECT n + 1 FROM mem WHERE $C)",
    "SELECT sum(n) FROM cpu WHERE $C AND n > (SELECT avg(n) FROM mem WHERE $C)",
    "WITH c AS (SELECT * FROM cpu WHERE $C) SELECT sum(n) FROM c WHERE time >= (SELECT max(time) FROM c WHERE $C) - INTERVAL 1 DAY",
];

struct Generator(TestRng);

impl Generator {
    fn below(&mut self, bound: usize) -> usize {
        self.0.next_u32() as usize % bound
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.below(choices.len())]
    }

    fn statement(&mut self) -> String {
        let mut text = self.pick(&SHAPES).to_owned();
        while text.contains("$C") {
            text = text.replacen("$C", &self.condition(2), 1);
        }
        if self.below(6) == 0 {
            text += &format!(" SETTINGS session_timezone = '{}'", self.pick(&ZONES));
        }
        text
    }

    fn condition(&mut self, depth: u32) -> String {
        match self.below(if depth == 0 { 4 } else { 7 }) {
            0 => self
                .pick(&[
                    "host = 'a'",
                    "'' = host",
                    "host IN ('b', 'c')",
                    "region = 'east'",
                    "(host = 'a' OR host = 'c')",
                    "v > 900",
                ])
                .to_owned(),
            1..4 => self.time_comparison(),
            _ => {
                let operator = self.pick(&["AND", "AND", "OR", "AND NOT"]);
                format!(
                    "({} {operator} ({}))",
                    self.condition(depth - 1),
                    self.condition(depth - 1)
                )
            }
        }
    }

    fn time_comparison(&mut self) -> String {
        // On the grid of the rows, so that bounds are hit exactly.
        let seconds = START / SECOND + (self.below(300) as i64 - 100) * 1200;
        let operator = self.pick(&["<", "<=", "=", ">=", ">"]);
        if self.below(8) == 0 {
            let (function, zeros) =
                [("toUnixTimestamp64Milli", "000"), ("toInt64", "")][self.below(2)];
            return format!("{function}(toDateTime64(time, 9)) {operator} {seconds}{zeros}");
        }
        let operand = self.pick(&[
            "time",
            "time",
            "time",
            "toDateTime(time)",
            "toDateTime(time, '$Z')",
            "toDateTime64(time, 1, '$Z')",
            "toDate(time)",
            "toDate(time, '$Z')",
            "toDate32(toTimeZone(time, '$Z'))",
            "toStartOfDay(time, '$Z')",
            "toStartOfFifteenMinutes(time)",
            "toStartOfWeek(time)",
            "toStartOfMonth(time)",
            "toDateTime(toDate(time), '$Z')",
            "toStartOfInterval(toDateTime(time), INTERVAL 7000 SECOND)",
            "toStartOfInterval(time, INTERVAL 5 HOUR, '$Z')",
            "toStartOfInterval(time, INTERVAL 2 DAY)",
        ]);
        let constant = self.pick(&[
            "toDateTime($S)",
            "toDateTime($S, '$Z')",
            "toDateTime64($S.25, 3, '$Z')",
            "toDate($S)",
            "toDate32(toDateTime($S))",
            "toString(toDate($S))",
        ]);
        let operand = operand.replace("$Z", self.pick(&ZONES));
        let constant = constant
            .replace("$Z", self.pick(&ZONES))
            .replace("$S", &seconds.to_string());
        if self.below(4) == 0 {
            format!("{constant} {operator} {operand}")
        } else {
            format!("{operand} {operator} {constant}")
        }
    }
}

#[test]
fn random_statements_answer_the_same_and_most_read_less() {
    let mut generator = Generator(TestRng::from_seed(RngAlgorithm::ChaCha, &[1; 32]));
    let rows = sample_rows();
    let mut node = Node::with_rows(rows.clone());
    let count = setting::size(70, 150);
    let mut narrowed = 0;
    for _ in 0..count {
        let answer = run_both_ways(&mut node, &statement(&generator.statement()));
        narrowed += usize::from(node.rows_asked(&answer) < rows.len() * answer.scans.len().max(1));
    }
    assert!(
        narrowed > count / 2,
        "only {narrowed} statements were narrowed"
    );
}
