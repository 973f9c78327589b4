"""The three panels. Each divides its range into 24 buckets, and gets a 25th if the range starts within a bucket."""

from dataclasses import dataclass

from ..devops import HOUR_S
from ..panels import Panel, influxql_path, metricsql_path
from .history import DAY_S, History


@dataclass(frozen=True)
class Query:
    name: str
    # Templates, in which the range and the interval are missing.
    influxql: str
    metricsql: str

    def statement(self, history: History, days: int, shift_ms: int = 0) -> str:
        """Covers the last `days` of the history. A shifted range is written as Grafana writes it."""
        start_s, end_s = last_days(history, days)
        operator = "<=" if shift_ms else "<"
        condition = f"time >= {start_s * 1000 + shift_ms}ms AND time {operator} {end_s * 1000 + shift_ms}ms"
        return self.influxql.format(range=condition, interval=f"{days}h")

    def panel(self, history: History, shift_ms: int = 0) -> Panel:
        """Covers the whole history. VictoriaMetrics has no partial buckets, so it cannot answer a shifted panel."""
        path = influxql_path(self.statement(history, history.days, shift_ms))
        if shift_ms:
            return Panel(f"{self.name}, unaligned", path)
        query = self.metricsql.format(interval=f"{history.days}h")
        return Panel(self.name, path, metricsql_path(query, *last_days(history, history.days), history.days * HOUR_S))


def last_days(history: History, days: int) -> tuple[int, int]:
    end_s = history.start_s + history.days * DAY_S
    return end_s - days * DAY_S, end_s


QUERIES = (
    Query(
        "`mean` and `max` of one host",
        "SELECT mean(usage_user), max(usage_user) FROM cpu WHERE hostname = 'host_0' AND {range} "
        "GROUP BY time({interval})",
        'aggr_over_time(("avg_over_time", "max_over_time"), cpu_usage_user{{hostname="host_0"}}[{interval}])',
    ),
    Query(
        "`mean` of one field by host",
        "SELECT mean(usage_user) FROM cpu WHERE {range} GROUP BY time({interval}), hostname",
        "avg_over_time(cpu_usage_user[{interval}])",
    ),
    Query(
        "`max(*)` by region",
        "SELECT max(*) FROM cpu WHERE {range} GROUP BY time({interval}), region",
        'max(max_over_time({{__name__=~"cpu_.+"}}[{interval}])) by (__name__, region)',
    ),
)
