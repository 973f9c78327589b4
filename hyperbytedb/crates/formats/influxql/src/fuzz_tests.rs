//! Parses mutated statements. Each must yield a tree or an error, never a panic, and each tree must survive printing
//! and parsing.

use test_support::random::{SeededRng, seed};
use test_support::setting;

use crate::ast::Statement;
use crate::{
    column_names, normalise, parse_query, redact_passwords, reduce_field, split_condition,
    validate_select,
};

const ITERATIONS: u64 = 200_000;

const SEEDS: &[&str] = &[
    "SELECT mean(\"v\") AS x, max(v) - min(v), top(v, host, 3) INTO db.rp.:MEASUREMENT FROM db.rp./c.*/, (SELECT * FROM m) WHERE time > now() - 1h30m AND (host =~ /a\\/b/ OR n <> -5) GROUP BY time(5m, -1m), *, /t/ fill(previous) ORDER BY time DESC LIMIT 1 OFFSET 2 SLIMIT 3 SOFFSET 4 tz('Europe/Berlin')",
    "SELECT -a + 2 * (b - 3.5) % c & 4 | 5 ^ 6, DISTINCT v, *::tag, f::float FROM \"a b\"..m -- x",
    "SELECT derivative(mean(v), 1s), holt_winters(sum(v), 2, 1), log(v, 2) FROM m WHERE time >= '2000-01-01 00:00:00.5' AND time < '2000-01-02T00:00:00+01:00' AND v > 9223372036854775808 GROUP BY time(1d, '2000-01-01')",
    "SHOW TAG VALUES EXACT CARDINALITY ON d FROM m WITH KEY IN (a, \"b\") WHERE x = 'y' GROUP BY z LIMIT 1",
    "SHOW MEASUREMENTS ON *.* WITH MEASUREMENT =~ /x/ ORDER BY DESC; SHOW TAG KEYS WITH KEY !~ /k/; SHOW FIELD KEYS FROM m",
    "CREATE DATABASE d WITH DURATION 1w REPLICATION 1 SHARD DURATION 1d FUTURE LIMIT 1h PAST LIMIT 2h NAME \"n\"",
    "CREATE RETENTION POLICY p ON d DURATION INF REPLICATION 1 DEFAULT; ALTER RETENTION POLICY p ON d SHARD DURATION 1h DEFAULT",
    "CREATE CONTINUOUS QUERY c ON d RESAMPLE EVERY 10s FOR 1m BEGIN SELECT count(v) INTO t FROM m GROUP BY time(5s) END",
    "CREATE USER u WITH PASSWORD 'p\\'w' WITH ALL PRIVILEGES; SET PASSWORD FOR u = 'x'; GRANT ALL ON d TO u; REVOKE READ ON d FROM u",
    "CREATE SUBSCRIPTION s ON d.p DESTINATIONS ANY 'udp://a:1', 'b'; DROP SUBSCRIPTION s ON d.p; KILL QUERY 4 ON h",
    "ALTER DATABASE d RENAME TO e; ALTER MEASUREMENT m RENAME TO n ON d; ALTER MEASUREMENT m ALTER FIELD f TYPE float FORCE",
    "DELETE FROM m WHERE time < 5ms AND h = $p; DROP SERIES FROM /x/; DROP SHARD 3; ALTER MEASUREMENT m ON d DROP FIELD f, g; EXPLAIN ANALYZE SELECT $\"q r\" FROM m",
];

const SNIPPETS: &[&str] = &[
    "(",
    ")",
    "'",
    "\"",
    "/",
    "\\",
    ".",
    "..",
    ":",
    "::",
    ",",
    ";",
    "$",
    "-",
    "--",
    "/*",
    "*/",
    "=~",
    "!~",
    "<>",
    " ",
    "\n",
    "\r\n",
    "\0",
    "é",
    "µ",
    "1",
    "0.5",
    "1h",
    "99999999999999999999",
    "SELECT",
    "FROM",
    "WHERE",
    "time",
    "AND",
    "OR",
    "GROUP BY",
    "fill(",
    "now()",
    "[",
    "{2}",
    "\\x",
    "-(",
    "abs(",
    "v +",
    "(v / ",
    "a = b AND ",
];

/// One in this many texts repeats a snippet [`DEEP_NESTING_REPEATS`] times.
const DEEP_NESTING_ONE_IN: usize = 5_000;
const DEEP_NESTING_REPEATS: usize = 10_000;

fn pick<'a>(rng: &mut SeededRng, choices: &[&'a str]) -> &'a str {
    choices[rng.below(choices.len())]
}

fn mutated_statement(rng: &mut SeededRng) -> String {
    let mut chars: Vec<char> = pick(rng, SEEDS).chars().collect();
    for _ in 0..=rng.below(4) {
        let start = rng.below(chars.len() + 1);
        let end = (start + rng.below(12)).min(chars.len());
        match rng.below(4) {
            0 => drop(chars.drain(start..end)),
            1 => drop(chars.splice(start..start, pick(rng, SNIPPETS).chars())),
            2 => drop(chars.splice(start..end, pick(rng, SNIPPETS).chars())),
            _ => {
                let other: Vec<char> = pick(rng, SEEDS).chars().collect();
                let from = rng.below(other.len());
                chars.truncate(start);
                chars.extend(&other[from..]);
            }
        }
    }
    if rng.below(DEEP_NESTING_ONE_IN) == 0 {
        let position = rng.below(chars.len() + 1);
        let repeated_snippet = pick(rng, SNIPPETS).repeat(DEEP_NESTING_REPEATS);
        chars.splice(position..position, repeated_snippet.chars());
    }
    chars.into_iter().collect()
}

fn run_front_end(text: &str) {
    redact_passwords(text);
    let Ok(query) = parse_query(text) else {
        return;
    };
    let printed = query.to_string();
    if !printed.contains("[REDACTED]") {
        let reprinted = parse_query(&printed).map(|query| query.to_string());
        assert_eq!(reprinted.as_deref(), Ok(printed.as_str()));
    }
    for statement in &query.statements {
        normalise(statement);
        if let Statement::Select(select) = statement {
            column_names(select);
            select.interval_at(7);
            let _result = validate_select(select);
            let _result = split_condition(select.condition.as_ref(), 7, select.zone());
            for field in &select.fields {
                reduce_field(&field.expr);
            }
        }
    }
}

#[test]
fn mutated_statements_do_not_panic() {
    let mut rng = SeededRng::new(seed());
    for _ in 0..setting::env_number("FUZZ_ITERATIONS", ITERATIONS) {
        let text = mutated_statement(&mut rng);
        let outcome = std::panic::catch_unwind(|| run_front_end(&text));
        let excerpt: String = text.chars().take(2_000).collect();
        assert!(outcome.is_ok(), "{excerpt:?}");
    }
}
