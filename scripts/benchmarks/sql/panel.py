"""Grafana's usual panel of one host and one hour, and the daily means of all hosts, in SQL and in InfluxQL."""

import statistics
import time

from ..report import Section
from ..servers import Node
from .data import CPU_STEP_S, DAY_S, HOUR_S, PANEL_HOST, PANEL_SECONDS, START_S
from .node import SqlClient
from .results import Answer, find_difference

HEADER = ("data", "SQL, ms", "InfluxQL, ms", "series", "files", "rows")
REQUESTS = 100
# Bounds the run if the panel reads far more than it should.
SECONDS_MAX = 10
DAILY_REQUESTS = 21
BUCKETS = HOUR_S // CPU_STEP_S + 1


def as_sql(start: int) -> str:
    return (
        "SELECT toStartOfInterval(toDateTime(time), INTERVAL 10 second) AS time, avg(usage_user) FROM cpu "
        f"WHERE time >= toDateTime({start}) AND time <= toDateTime({start + HOUR_S}) AND host = '{PANEL_HOST}' "
        "GROUP BY time ORDER BY time"
    )


def as_influxql(start: int) -> str:
    return (
        f"SELECT mean(usage_user) FROM cpu WHERE time >= {start}s AND time <= {start + HOUR_S}s "
        f"AND host = '{PANEL_HOST}' GROUP BY time(10s) fill(none)"
    )


def measure(section: Section, node: Node, label: str) -> tuple[str, ...]:
    """Returns a row of the table. The hour moves on with each request, as on a dashboard that refreshes."""
    client = SqlClient(node)
    client.sql(as_sql(PANEL_SECONDS[0]))
    client.influxql(as_influxql(PANEL_SECONDS[0]))
    starts = PANEL_SECONDS[1 : REQUESTS + 1]
    deadline = time.monotonic() + SECONDS_MAX
    sql = []
    for start in starts:
        sql.append(client.sql(as_sql(start)))
        if time.monotonic() > deadline:
            break
    influxql = [client.influxql(as_influxql(start)) for start in starts]
    for actual, expected in zip(sql, influxql, strict=False):
        difference = find_difference(actual.rows, expected.rows)
        if difference or len(actual.rows) != BUCKETS:
            section.fail(f"panel, {label}: {difference or f'{len(actual.rows)} rows instead of {BUCKETS}'}")
            break
    return table_row(label, sql, influxql)


def measure_daily_means(section: Section, node: Node, days: int) -> tuple[str, ...]:
    """Returns a row of the same table."""
    client, end = SqlClient(node), START_S + days * DAY_S
    statement = (
        "SELECT toStartOfDay(time) AS day, avg(usage_user) FROM cpu "
        f"WHERE time >= toDateTime({START_S}) AND time < toDateTime({end}) GROUP BY host, day ORDER BY host, day"
    )
    query = f"SELECT mean(usage_user) FROM cpu WHERE time >= {START_S}s AND time < {end}s GROUP BY time(1d), host"
    sql = [client.sql(statement) for _ in range(DAILY_REQUESTS)]
    influxql = [client.influxql(query) for _ in range(DAILY_REQUESTS)]
    if difference := find_difference(sql[0].rows, influxql[0].rows):
        section.fail(f"daily means: {difference}")
    return table_row(f"Daily means of each host, {days} days", sql, influxql)


def table_row(label: str, sql: list[Answer], influxql: list[Answer]) -> tuple[str, ...]:
    cost = (f"{max(int(answer.cost[name]) for answer in sql):,}" for name in ("series", "files", "rows"))
    return label, median_ms(sql), median_ms(influxql), *cost


def median_ms(answers: list[Answer]) -> str:
    return f"{statistics.median(answer.seconds for answer in answers) * 1e3:,.2f}"


def measure_cold_start(node: Node) -> float:
    """Restarts the node, and returns the seconds of the first panel in SQL, which has to start an engine."""
    node.stop()
    node.start()
    client = SqlClient(node)
    # Opens the connection and the node's files, so that only the engine is cold.
    client.influxql(as_influxql(PANEL_SECONDS[0]))
    return client.sql(as_sql(PANEL_SECONDS[0])).seconds
