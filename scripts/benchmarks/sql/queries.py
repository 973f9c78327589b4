"""The queries with joins, windows and first looks, in ClickHouse's and in DuckDB's dialect.

The first ten were chosen before either engine was measured. The last three are ordinary statements that depend on the
planner, and are slow without it. Do not change a query to improve its ratio.

The ClickHouse text is what a user would write. The DuckDB text is the fastest form that is known: it never casts
`time`, and it computes buckets with integers, because its functions for times with a zone are much slower. It returns
times as seconds since 1970.

Every result has a total order, so that the two can be compared row by row.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Query:
    name: str
    clickhouse: str
    duckdb: str


def in_both_dialects(name: str, text: str) -> Query:
    """Fills in the placeholders, which are all that differs between the dialects."""
    clickhouse = text.format(
        hour="toStartOfHour(time)",
        second="toUnixTimestamp(time)",
        first_day="time >= '2024-01-01 00:00:00' AND time < '2024-01-02 00:00:00'",
    )
    duckdb = text.format(
        hour="epoch_ns(time) // 3600000000000 * 3600",
        second="epoch_ns(time) // 1000000000",
        first_day="time >= '2024-01-01 00:00:00+00' AND time < '2024-01-02 00:00:00+00'",
    )
    return Query(name, clickhouse, duckdb)


QUERIES = (
    in_both_dialects(
        "Join of hourly means: the busiest hours by CPU and memory",
        """
        WITH c AS (SELECT host, {hour} AS hour, avg(usage_user) AS cpu_mean FROM cpu GROUP BY host, hour),
             m AS (SELECT host, {hour} AS hour, avg(used_percent) AS mem_mean FROM mem GROUP BY host, hour)
        SELECT host, hour, cpu_mean, mem_mean FROM c JOIN m USING (host, hour)
        ORDER BY cpu_mean + mem_mean DESC LIMIT 20
        """,
    ),
    in_both_dialects(
        "ASOF join with `mem`: CPU while memory is nearly full",
        """
        SELECT c.host, count(*) AS samples, avg(c.usage_user) AS cpu_mean
        FROM cpu AS c ASOF JOIN mem AS m ON c.host = m.host AND c.time >= m.time
        WHERE m.used_percent > 80 GROUP BY c.host ORDER BY c.host
        """,
    ),
    in_both_dialects(
        "ASOF join with `events`: CPU by deployed version",
        """
        SELECT e.version, count(*) AS samples, avg(c.usage_user) AS cpu_mean
        FROM cpu AS c ASOF JOIN (SELECT time, host, version FROM events WHERE kind = 'deploy') AS e
            ON c.host = e.host AND c.time >= e.time
        GROUP BY e.version ORDER BY e.version
        """,
    ),
    in_both_dialects(
        "`lag` over all rows: sudden jumps per host",
        """
        SELECT host, count(*) AS jumps, max(jump) AS highest
        FROM (SELECT host, usage_user - lag(usage_user) OVER (PARTITION BY host ORDER BY time) AS jump FROM cpu)
        WHERE jump > 15 GROUP BY host ORDER BY host
        """,
    ),
    in_both_dialects(
        "`rank` of hourly means, `HAVING`: hosts often in the top three",
        """
        WITH hourly AS (SELECT host, {hour} AS hour, avg(usage_user) AS cpu_mean FROM cpu GROUP BY host, hour)
        SELECT host, count(*) AS hours
        FROM (SELECT host, rank() OVER (PARTITION BY hour ORDER BY cpu_mean DESC) AS place FROM hourly)
        WHERE place <= 3 GROUP BY host HAVING count(*) > 1 ORDER BY host
        """,
    ),
    in_both_dialects(
        "Join on time and host: CPU divided by memory, per region",
        """
        SELECT c.region, count(*) AS samples, avg((c.usage_user + c.usage_system) / m.used_percent) AS ratio
        FROM cpu AS c JOIN mem AS m ON c.host = m.host AND c.time = m.time
        GROUP BY c.region ORDER BY c.region
        """,
    ),
    in_both_dialects(
        "Moving average of 5 minutes over one day: peak per host",
        """
        SELECT host, max(smoothed) AS peak
        FROM (
            SELECT host, avg(usage_user) OVER (PARTITION BY host ORDER BY time ROWS 29 PRECEDING) AS smoothed
            FROM cpu WHERE {first_day}
        )
        GROUP BY host ORDER BY host
        """,
    ),
    in_both_dialects(
        "`row_number` over all rows: three highest points per host",
        """
        SELECT host, {second} AS seen, usage_user
        FROM (
            SELECT host, time, usage_user, row_number() OVER (PARTITION BY host ORDER BY usage_user DESC) AS place
            FROM cpu
        )
        WHERE place <= 3 ORDER BY host, usage_user DESC
        """,
    ),
    in_both_dialects(
        "Semi-join: CPU of the hosts that ran out of memory",
        """
        SELECT host, avg(usage_user) AS cpu_mean, max(usage_user) AS peak
        FROM cpu WHERE host IN (SELECT host FROM events WHERE kind = 'oom')
        GROUP BY host ORDER BY host
        """,
    ),
    in_both_dialects(
        "Sessions by gaps: episodes of high CPU per host",
        """
        WITH high AS (SELECT host, {second} AS seen FROM cpu WHERE usage_user > 70),
             gaps AS (SELECT host, seen, seen - lag(seen) OVER (PARTITION BY host ORDER BY seen) AS gap FROM high),
             numbered AS (
                 SELECT host, seen, sum(CASE WHEN gap <= 300 THEN 0 ELSE 1 END)
                     OVER (PARTITION BY host ORDER BY seen ROWS UNBOUNDED PRECEDING) AS episode
                 FROM gaps
             ),
             lengths AS (SELECT host, max(seen) - min(seen) AS duration FROM numbered GROUP BY host, episode)
        SELECT host, count(*) AS episodes, max(duration) AS longest FROM lengths GROUP BY host ORDER BY host
        """,
    ),
    in_both_dialects(
        "Join with the small table first: CPU at the moment of each kind of event",
        """
        SELECT e.kind, count(*) AS samples, avg(c.usage_user) AS cpu_mean
        FROM events AS e JOIN cpu AS c ON e.host = c.host AND e.time = c.time
        GROUP BY e.kind ORDER BY e.kind
        """,
    ),
    in_both_dialects(
        "ASOF join of one host: CPU before each of its events",
        """
        SELECT e.version, c.usage_user
        FROM events AS e ASOF JOIN cpu AS c ON e.host = c.host AND e.time >= c.time
        WHERE e.host = 'host_1' ORDER BY e.time
        """,
    ),
    in_both_dialects(
        "A first look: the ten oldest rows",
        "SELECT {second} AS seen, host, region, usage_user, usage_system FROM cpu ORDER BY time, host LIMIT 10",
    ),
)
