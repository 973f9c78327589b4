//! Random statements whose set of rows is determined by the data. No result depends on the order of ties.

use super::conditions::{DEPTH_MAX, Generator};
use crate::random::Choose;

/// One measurement has several names, and the reads under all of them must be served.
const TABLES: &[&str] = &[
    "cpu",
    "cpu",
    "cpu",
    "db.cpu",
    "\"db/autogen\".cpu",
    "mem",
    "mem",
    "mem",
    "old",
];

/// Each has the columns of a table. Many change what a column means, or which rows a later condition may remove.
const SUBQUERIES: &[&str] = &[
    "(SELECT * FROM <source> AS s WHERE <condition>)",
    "(SELECT * FROM <source> AS s WHERE <condition>)",
    "(SELECT * FROM <source> AS s WHERE <condition> UNION ALL SELECT * FROM <source> AS s)",
    "(SELECT toDateTime64(<s.rounded time>, 9, 'UTC') AS time, host, region, n, v FROM <source> AS s)",
    "(SELECT toDateTime64(<s.exact time>, 9, 'UTC') AS time, host, region, n, v FROM <source> AS s WHERE <condition>)",
    "(SELECT time, s.region AS host, s.host AS region, n, v FROM <source> AS s)",
    "(SELECT time, lower(s.host) AS host, 'eu' AS region, n, v FROM <source> AS s WHERE <s.condition>)",
    "(SELECT * FROM <source> AS s ORDER BY time DESC, host, region, n, v LIMIT 200)",
    "(SELECT * FROM <source> AS s ORDER BY time, region, n, v LIMIT 9 BY host)",
    "(SELECT DISTINCT * FROM <source> AS s)",
    "(SELECT max(s.time) AS time, host, region, sum(s.n) AS n, sum(s.v) AS v FROM <source> AS s GROUP BY host, region)",
    "(SELECT time, host, region, sum(s.n) OVER (PARTITION BY host ORDER BY time) AS n, v FROM <source> AS s)",
];

const STATEMENTS: &[&str] = &[
    "SELECT * FROM <source> AS t WHERE <condition>",
    "SELECT v FROM <source> AS t WHERE <condition> AND <condition>",
    "SELECT <condition> AS chosen, count() FROM <source> AS t GROUP BY chosen",
    "SELECT host, countIf(<condition>), sum(v) FROM <source> AS t WHERE <condition> GROUP BY host",
    "SELECT time, host, region, count() FROM <source> AS t GROUP BY time, host, region HAVING <condition> OR count() = 2",
    "SELECT host, region, count() FROM <source> AS t WHERE <condition> GROUP BY ROLLUP(host, region) HAVING host = <host> OR region = ''",
    "SELECT time, arrayJoin([host, region]) AS name FROM <source> AS t WHERE name = <host> AND <condition>",
    "WITH <constant> AS start, <host> AS chosen SELECT time, chosen FROM <source> AS t WHERE time >= start AND host = chosen",
    // Aliases that shadow `time`, as in Grafana's panels.
    "SELECT <rounded time> AS time, avg(v) FROM <source> AS t WHERE time BETWEEN <range> GROUP BY time ORDER BY time",
    "SELECT <rounded time> AS time, host, max(n) FROM <source> AS t WHERE time <compare> <constant> AND <t.condition> GROUP BY ALL",
    "SELECT <date> AS time, count() FROM <source> AS t WHERE time <compare> <constant> GROUP BY time",
    "SELECT <exact time> AS time, n FROM <source> AS t WHERE <condition>",
    // Joins.
    "SELECT a.time, a.host, a.v, b.n FROM <source> AS a JOIN <source> AS b ON a.time = b.time WHERE <a.condition>",
    "SELECT a.host, count(), sum(b.v) FROM <source> AS a JOIN <source> AS b ON a.host = b.host \
     WHERE <a.condition> AND <b.condition> GROUP BY a.host",
    "SELECT b.region, count(), sum(a.v) FROM cpu AS a JOIN cpu AS b ON a.host = b.region \
     WHERE <a.condition> OR <b.condition> GROUP BY b.region",
    "SELECT a.time, b.time, a.n, b.n FROM cpu AS a JOIN cpu AS b ON a.time = b.time + INTERVAL 1 HOUR WHERE <a.condition>",
    "SELECT a.time, a.host, b.v FROM <source> AS a LEFT JOIN <source> AS b ON a.time = b.time AND <b.condition> WHERE <a.condition>",
    "SELECT a.time, a.host, b.v FROM <source> AS a LEFT JOIN <source> AS b ON a.time = b.time AND <a.condition>",
    "SELECT a.time, a.n, b.host FROM <source> AS a LEFT JOIN <source> AS b ON a.time = b.time WHERE <b.condition> OR b.time IS NULL",
    "SELECT a.v, b.time, b.host FROM <source> AS a RIGHT JOIN <source> AS b ON a.time = b.time WHERE <b.condition>",
    "SELECT a.time, a.host, b.time, b.n FROM <source> AS a FULL JOIN <source> AS b ON a.time = b.time AND a.region = b.region \
     WHERE <a.condition> OR <b.condition>",
    "SELECT time, a.v, b.v FROM <source> AS a FULL JOIN <source> AS b USING (time, host, region) WHERE <a.condition>",
    "SELECT a.time, a.host FROM <source> AS a LEFT ANTI JOIN <source> AS b ON a.time = b.time AND a.host = b.host WHERE <a.condition>",
    "SELECT a.time, a.host, b.time FROM <source> AS a ASOF JOIN <source> AS b ON a.host = b.host AND a.time >= b.time WHERE <a.condition>",
    "SELECT a.time, a.host, b.time FROM <source> AS a ASOF LEFT JOIN <source> AS b ON a.host = b.host AND b.time > a.time \
     WHERE b.time <compare> <constant>",
    // Common table expressions that are used twice.
    "WITH c AS (SELECT * FROM <source> AS t WHERE <condition>) SELECT a.host, count(), sum(b.n) FROM c AS a JOIN c AS b \
     ON a.region = b.region WHERE <b.condition> GROUP BY a.host",
    "WITH c AS (SELECT * FROM <source> AS t) SELECT time, v FROM c WHERE <condition> UNION ALL SELECT time, n / 2 FROM c WHERE <condition>",
    "WITH c AS (SELECT * FROM <source> AS t) SELECT time, n FROM c WHERE <condition> AND v > (SELECT avg(v) FROM c)",
    // Windows.
    "SELECT time, host, sum(v) OVER (PARTITION BY host ORDER BY time) FROM <source> AS t WHERE <condition>",
    "SELECT * FROM (SELECT time, host, region, n, v, rank() OVER (PARTITION BY region ORDER BY time) AS place FROM <source> AS t) WHERE <condition>",
    "SELECT time, host, region, n, v, count() OVER (PARTITION BY host) AS peers FROM <source> AS t QUALIFY <condition>",
    "SELECT * FROM (SELECT *, lag(time) OVER (PARTITION BY host ORDER BY time, region, n, v) AS previous FROM <source> AS t) WHERE <condition>",
    // Set operations.
    "SELECT host, n FROM cpu WHERE <condition> UNION DISTINCT SELECT region, n FROM cpu WHERE <condition>",
    "SELECT time FROM <source> AS t WHERE <condition> EXCEPT SELECT time FROM <source> AS t WHERE <condition>",
    "SELECT time FROM <source> AS t WHERE <condition> INTERSECT SELECT time FROM <source> AS t WHERE <condition>",
    // Subqueries in expressions.
    "SELECT time, v FROM <source> AS t WHERE <condition> AND host IN (SELECT region FROM <source> AS u WHERE <condition>)",
    "SELECT time, v FROM cpu WHERE <condition> AND time NOT IN (SELECT time FROM cpu WHERE <condition>)",
    "SELECT host, n FROM cpu WHERE <condition> AND EXISTS (SELECT 1 FROM cpu WHERE <condition> AND <condition>)",
    "SELECT a.time, a.n FROM cpu AS a WHERE <a.condition> AND EXISTS (SELECT 1 FROM mem AS b WHERE b.time = a.time AND <b.condition>)",
    "SELECT time, host FROM <source> AS t WHERE time >= (SELECT max(time) FROM <source> AS u WHERE <condition>) - INTERVAL 1 DAY",
    "SELECT time, n FROM cpu WHERE host = (SELECT max(host) FROM cpu WHERE time >= (SELECT max(time) FROM mem WHERE <condition>))",
    "SELECT host, sum(v) - (SELECT sum(v) FROM cpu WHERE <condition>) FROM cpu WHERE <condition> GROUP BY host",
    "WITH (SELECT min(time) FROM mem WHERE <condition>) AS start SELECT time, n FROM mem WHERE time > start AND <condition>",
    "SELECT * FROM <source> AS t WHERE <condition> ORDER BY time DESC, host, region, n, v LIMIT 7",
    "SELECT time, v FROM <source> AS t WHERE <condition> SETTINGS session_timezone = <zone>",
];

impl Generator<'_> {
    pub fn statement(&mut self) -> String {
        self.expand(STATEMENTS, "", 1)
    }

    pub fn source(&mut self, depth: usize) -> String {
        let is_subquery = depth < DEPTH_MAX && self.rng.one_in(3);
        self.expand(if is_subquery { SUBQUERIES } else { TABLES }, "", depth)
    }
}
