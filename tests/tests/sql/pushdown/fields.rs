//! Skipping pages and rows by the values of fields never changes a result.

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox, setting};
use serde_json::json;

use super::PANEL_DAY;
use super::conditions::{Generator, TimePool};
use crate::random::{Choose, DAY, SECOND};
use crate::request::{SqlClient, compact, cost, start_with_database};

/// A series fills more than a page in each shard group.
const POINTS_PER_GROUP: usize = 9000;
const HOSTS: [&str; 3] = ["a", "b", "ab"];

/// `$S` stands for a digest of the rows.
const FILTERS: &[&str] = &[
    "SELECT $S FROM cpu WHERE <test>",
    "SELECT $S FROM cpu WHERE <test>",
    "SELECT $S FROM cpu WHERE <test> AND <test>",
    "SELECT $S FROM cpu WHERE <test> AND <scope>",
    "SELECT $S FROM cpu WHERE <spike> OR <test>",
    "SELECT $S FROM cpu WHERE <spike> OR (<test> AND <test>) OR <spike>",
    "SELECT $S FROM cpu WHERE (<spike> OR <test>) AND (<test> OR <scope>)",
    "SELECT $S FROM cpu WHERE (<test> AND <scope>) OR (<test> AND <scope>)",
    "SELECT $S FROM cpu WHERE (<spike> AND host = 'a') OR ('2021-03-28' > time AND time > '2021-03-29')",
    "SELECT $S FROM cpu WHERE NOT (<test> AND <scope>)",
    "SELECT $S FROM cpu WHERE <spike> AND (<test>) IS NULL",
    "SELECT host, count(), min(<field>) FROM cpu WHERE <test> GROUP BY host",
    "SELECT * FROM cpu WHERE <spike> AND <scope>",
    "SELECT -v AS w, time, host FROM cpu WHERE w > 0",
    "SELECT -v AS v, time, host FROM cpu WHERE v > 90",
    "SELECT count() FROM (SELECT n AS v, v AS w FROM (SELECT n, u AS x, m AS v FROM cpu)) WHERE v <compare> <number>",
    "SELECT count(), max(time) FROM cpu WHERE <test> UNION ALL SELECT count(), min(time) FROM cpu WHERE <test>",
    "SELECT time FROM cpu WHERE <spike> UNION ALL (SELECT time FROM cpu ORDER BY time DESC LIMIT 5)",
    "SELECT count() FROM cpu WHERE <test> AND time >= (SELECT max(time) FROM cpu WHERE <spike>)",
    "SELECT count() FROM cpu WHERE v > (SELECT max(v) - 5 FROM cpu WHERE <test>)",
    "SELECT $S FROM (SELECT * FROM cpu ORDER BY time, host LIMIT 20000) WHERE <test>",
    "SELECT sum(r) FROM (SELECT *, row_number() OVER (ORDER BY time, host) AS r FROM cpu) WHERE <test>",
    "SELECT * FROM cpu WHERE <spike> ORDER BY <field> <order>, time, host LIMIT <first rows>",
    "SELECT count(), count(a.time), count(b.time) FROM alarm AS a <join> cpu AS b ON a.time = b.time AND <b.test>",
    "SELECT count(), count(a.time), count(b.time) FROM alarm AS a <join> cpu AS b ON a.time = b.time WHERE <b.test> OR b.time IS NULL",
    "SELECT a.time, b.time FROM alarm AS a <asof> cpu AS b ON a.host = b.host AND a.time >= b.time WHERE <b.test>",
];

const RANKINGS: &[&str] = &[
    "SELECT * FROM cpu ORDER BY <field> <order>, time, host LIMIT <first rows>",
    "SELECT * FROM cpu ORDER BY <field> DESC, time DESC, host LIMIT <first rows>",
    "SELECT * FROM cpu WHERE <scope> ORDER BY <field> <order>, <field> <order>, time, host LIMIT <first rows>",
    "SELECT * FROM cpu WHERE <field> IS NOT NULL AND <scope> ORDER BY <field> <order>, time, host LIMIT <first rows>",
    "SELECT $S FROM (SELECT * FROM cpu WHERE <scope> ORDER BY <field> <order>, time, host LIMIT 9000)",
    "SELECT $S FROM (SELECT * FROM cpu ORDER BY <field> <order> LIMIT <row count> WITH TIES)",
    "SELECT * FROM cpu ORDER BY host <order>, <field> <order>, time LIMIT <first rows>",
    "SELECT * FROM cpu ORDER BY <field> <order>, time, host LIMIT 2 BY host LIMIT 5",
    "SELECT DISTINCT n FROM cpu ORDER BY n <order> LIMIT <first rows>",
];

#[rustfmt::skip]
pub fn templates(kind: &str) -> Option<&'static [&'static str]> {
    Some(match kind {
        "field" => &["@v", "@v", "@n", "@u", "@m", "@m", "@altered", "@altered", "@rare"],
        "test" => &[
            "<field> <compare> <number>", "<field> <compare> <number>", "<number> <compare> <field>", "<spike>", "<spike>",
            "<field> BETWEEN <number> AND <number>", "<field> NOT BETWEEN <number> AND <number>",
            "toInt32(@v) <compare> <number>", "toFloat64(@n) <compare> <number>", "ifNull(@v, 99) <compare> <number>",
        ],
        "spike" => &["@v > 90", "@v BETWEEN -9 AND -1", "@m >= 90", "@altered > 90.5", "@n > 9007199254740992", "@u > 100000", "@rare >= 0"],
        "number" => &[
            "0", "-0.0", "-1", "-2.5", "7", "10.25", "69", "90", "95", "95.5", "17000", "nan", "inf", "-inf", "NULL", "0.1::Float32",
            "9007199254740991", "9007199254740992", "9007199254740993", "9007199254740992.0", "-9007199254740993",
            "9223372036854775807", "-9223372036854775808", "18446744073709551615", "1e19",
        ],
        "scope" => &[
            "true", "host = 'a'", "host != 'a'", "time > '2021-03-28 01:00:00'", "time BETWEEN '2021-03-28 02:00:00' AND '2021-04-04 01:00:00'",
            "(host = 'b' OR time > '2021-04-04 02:00:00')",
        ],
        _ => return None,
    })
}

/// The points of `cpu` lie in two shard groups. `m` is an integer in the first of them and a float in the second.
#[derive(Clone, Copy)]
struct Place {
    host: &'static str,
    index: usize,
}

impl Place {
    fn random(rng: &mut SeededRng) -> Self {
        Self {
            host: rng.pick(&HOSTS),
            index: rng.below(2 * POINTS_PER_GROUP),
        }
    }

    fn time(self) -> i64 {
        let week = (self.index / POINTS_PER_GROUP) as i64;
        (PANEL_DAY + (self.index % POINTS_PER_GROUP) as i64) * SECOND + week * 7 * DAY
    }

    fn suffix_of_m(self) -> &'static str {
        if self.index < POINTS_PER_GROUP {
            "i"
        } else {
            ".5"
        }
    }

    fn line(self, fields: &str) -> String {
        format!("cpu,host={} {fields} {}\n", self.host, self.time())
    }
}

struct Writer {
    sql: SqlClient,
    /// What follows the digits of a value of `altered`.
    altered_suffix: &'static str,
    spikes: Vec<Place>,
}

impl Writer {
    fn ordinary_line(&self, place: Place, rng: &mut SeededRng) -> String {
        let fields = [
            format!(",v={}", rng.below(280) as f64 / 4.0),
            format!(",n={}i", rng.below(60) as i64 - 30),
            format!(",m={}{}", rng.below(70), place.suffix_of_m()),
            format!(",altered={}{}", rng.below(70), self.altered_suffix),
            format!(",text=\"t{}\"", rng.below(3)),
        ];
        let present: String = fields.into_iter().filter(|_| !rng.one_in(10)).collect();
        place.line(&format!("u={}u{present}", place.index))
    }

    fn write_ordinary(&self, places: impl Iterator<Item = Place>, rng: &mut SeededRng) {
        let lines: String = places.map(|place| self.ordinary_line(place, rng)).collect();
        self.sql.write(&lines);
    }

    fn write_spikes(&mut self, rng: &mut SeededRng) {
        let mut lines = String::new();
        for _ in 0..24 {
            let place = Place::random(rng);
            let large = (1_i64 << 53) - 1 + rng.below(4) as i64;
            let high = 90 + rng.below(10);
            let choices = [
                format!("v={high}"),
                format!(
                    "v={}",
                    rng.pick(&["-0.0", "-2.5", "9007199254740992", "95.5"])
                ),
                format!(
                    "n={}i",
                    rng.pick(&[large, large, -large, i64::MAX, i64::MIN])
                ),
                format!("u={}u", rng.pick(&[large as u64, 1 << 63, u64::MAX])),
                format!(
                    "m={}{}",
                    rng.pick(&[high as i64, large, -large]),
                    place.suffix_of_m()
                ),
                format!("altered={high}{}", self.altered_suffix),
                format!("rare={high}"),
            ];
            lines += &place.line(&rng.pick(&choices));
            lines += &format!("alarm,host={} level=1i {}\n", place.host, place.time());
            self.spikes.push(place);
        }
        self.sql
            .write(&(lines + &Place::random(rng).line("rare=1")));
    }

    /// Overwrites about half of the spikes with ordinary values, and adds new ones.
    fn move_spikes(&mut self, rng: &mut SeededRng) {
        let hidden: Vec<Place> = self.spikes.extract_if(.., |_| rng.one_in(2)).collect();
        self.write_ordinary(hidden.into_iter(), rng);
        self.write_spikes(rng);
    }

    fn delete_some_spikes(&self) {
        for place in self.spikes.iter().filter(|place| place.host == "a") {
            let time = place.time();
            self.sql.influxql(&format!(
                "DELETE FROM cpu WHERE host = 'a' AND time = {time}"
            ));
        }
    }
}

fn sandbox() -> Sandbox {
    Sandbox::new()
        .with("write", "unsigned_integers", "true")
        .with("compaction", "enabled", "false")
}

fn start_with_spikes(sandbox: &Sandbox, rng: &mut SeededRng) -> (Node, Writer) {
    let (node, sql) = start_with_database(sandbox);
    let mut writer = Writer {
        sql: sql.with("format", "csv"),
        altered_suffix: "i",
        spikes: Vec::new(),
    };
    for host in HOSTS {
        writer.write_ordinary(
            (0..2 * POINTS_PER_GROUP).map(|index| Place { host, index }),
            rng,
        );
    }
    writer.write_spikes(rng);
    node.client().flush();
    (node, writer)
}

/// Fails unless the statement gives the same lines without pushdown. Returns true if it reads fewer rows with it.
#[track_caller]
fn compare(sql: &SqlClient, statement: &str, round: u32) -> bool {
    let pushed = sql.send(statement);
    let plain = sql.with("pushdown", "false").send(statement);
    assert!(
        plain.status == 200 && super::sorted_lines(&pushed) == super::sorted_lines(&plain),
        "round {round}: {statement}\nwith pushdown: {:.900}\nwithout: {:.900}",
        pushed.text(),
        plain.text()
    );
    cost(&pushed, "rows") < cost(&plain, "rows")
}

#[test]
fn random_searches_for_spikes_are_the_same_without_pushdown_while_the_points_change() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = sandbox();
    let (node, mut writer) = start_with_spikes(&sandbox, &mut rng);
    let pool = TimePool::around(&[PANEL_DAY], &mut rng);
    let count = setting::env_number("SQL_STATEMENTS", setting::size(84, 210));

    let mut narrowed = 0;
    for round in 0..7 {
        match round {
            0 => {}
            1 => writer.move_spikes(&mut rng),
            2 => node.client().flush(),
            3 => compact(&node),
            4 => writer.delete_some_spikes(),
            5 => {
                writer
                    .sql
                    .influxql("ALTER MEASUREMENT cpu ALTER FIELD altered TYPE float");
                writer.altered_suffix = ".5";
                writer.move_spikes(&mut rng);
            }
            _ => {
                compact(&node);
                writer
                    .sql
                    .influxql("ALTER MEASUREMENT cpu ALTER FIELD altered TYPE integer FORCE");
            }
        }

        for _ in 0..count / 7 {
            let templates = if rng.one_in(3) { RANKINGS } else { FILTERS };
            let statement = Generator::new(&pool, &mut rng).expand(templates, "", 1);
            let digest =
                "count(), sum(cityHash64(toString((time, host, v, n, u, m, altered, text))))";
            narrowed += u64::from(compare(
                &writer.sql,
                &statement.replace("$S", digest),
                round,
            ));
        }
    }

    eprintln!("{count} statements: {narrowed} read fewer rows");
    assert!(narrowed > count / 5);
}

#[test]
fn comparison_of_an_integer_with_a_float_is_exact_around_2_to_the_53rd() {
    let sandbox = sandbox();
    let (node, sql) = start_with_database(&sandbox);
    let large = 1_i64 << 53;
    let lines: String = (-1..3)
        .map(|step| {
            format!(
                "m f={0},i={0}i,u={0}u,negative=-{0}i {step}\n",
                large + step
            )
        })
        .collect();
    sql.write(&lines);
    node.client().flush();

    for (condition, expected) in [
        ("i > 9007199254740992.0", 2),
        ("u > 9007199254740992.0", 2),
        ("negative < -9007199254740992.0", 2),
        ("i = 9007199254740993", 1),
        ("i > 9007199254740991.0", 3),
        ("f < 9007199254740993", 3),
        ("u > -1", 4),
        ("u > -0.5", 4),
        ("i < 0 OR i > 9007199254740992.0", 2),
    ] {
        let statement = format!("SELECT count() FROM m WHERE {condition}");
        assert_eq!(sql.value(&statement), json!(expected), "{statement}");
    }
}

/// Writes a series of 200,000 points to a file. `rising` counts them, and `v` has two spikes.
fn write_two_spikes(node: &Node, sql: &SqlClient) {
    let lines: String = (0..200_000)
        .map(|index| {
            let value = match index {
                90_000 => 99,
                190_000 => 95,
                _ => index % 70,
            };
            format!("cpu v={value},rising={index}i {index}\n")
        })
        .collect();
    sql.write(&lines);
    compact(node);
}

#[test]
fn search_for_spikes_skips_most_pages_and_sees_the_values_that_overwrite_them() {
    let sandbox = sandbox();
    let (node, sql) = start_with_database(&sandbox);
    write_two_spikes(&node, &sql);

    let above = "SELECT rising FROM cpu WHERE v > 90 ORDER BY time";
    let highest = "SELECT rising FROM cpu ORDER BY v DESC, time LIMIT 1";
    for (statement, expected) in [
        (above, json!([[90_000], [190_000]])),
        (
            "SELECT rising FROM cpu WHERE v BETWEEN 96 AND 99.5",
            json!([[90_000]]),
        ),
        (
            "SELECT rising FROM cpu WHERE v NOT BETWEEN 0 AND 96 OR rising < 1 ORDER BY time",
            json!([[0], [90_000]]),
        ),
        (highest, json!([[90_000]])),
        (
            "SELECT rising FROM cpu ORDER BY rising DESC LIMIT 1 OFFSET 1",
            json!([[199_998]]),
        ),
        (
            "SELECT rising FROM cpu ORDER BY rising LIMIT 2",
            json!([[0], [1]]),
        ),
    ] {
        assert_eq!(sql.rows(statement), expected, "{statement}");
        let rows = cost(&sql.send(statement), "rows");
        assert!(rows < 70_000, "{statement}: {rows} rows");
    }

    sql.write("cpu v=1 90000\ncpu v=97 5");
    for is_flushed in [false, true] {
        if is_flushed {
            node.client().flush();
        }
        assert_eq!(sql.rows(above), json!([[5], [190_000]]));
        assert_eq!(sql.rows(highest), json!([[5]]));
    }
}
