"""Flux: dashboard panels beside the same panels in InfluxQL, on one node."""

import contextlib
import csv
import io
import math
import time
import urllib.parse
from dataclasses import dataclass

from .context import Context
from .interleave import TimedConnection, median_ms, median_ratio
from .report import Section
from .servers import Client, Node, node_version
from .sql import data

ROUTE = "/api/v2/query"
SECONDS_PER_PANEL = 5
WARM_UP_REQUESTS = 10
# Grafana's default.
SHORT_RANGE_S = 6 * data.HOUR_S


@dataclass(frozen=True)
class Panel:
    label: str
    flux: str
    influxql: str


def panels(days: int) -> list[Panel]:
    stop = data.START_S + days * data.DAY_S

    def source(start: int) -> str:
        return (
            f'from(bucket: "{data.DATABASE}") |> range(start: {start}, stop: {stop}) '
            '|> filter(fn: (r) => r._measurement == "cpu" and r._field == "usage_user")'
        )

    def select(function: str, start: int) -> str:
        return f"SELECT {function}(usage_user) FROM cpu WHERE time >= {start}s AND time < {stop}s"

    first, recent, host = data.START_S, stop - SHORT_RANGE_S, data.PANEL_HOST
    return [
        Panel(
            "One host per minute, 6 h",
            f'{source(recent)} |> filter(fn: (r) => r.host == "{host}") |> aggregateWindow(every: 1m, fn: mean)',
            f"{select('mean', recent)} AND host = '{host}' GROUP BY time(1m), *",
        ),
        Panel(
            "All hosts per hour",
            f"{source(first)} |> aggregateWindow(every: 1h, fn: mean)",
            f"{select('mean', first)} GROUP BY time(1h), *",
        ),
        Panel(
            "`group` by region, then `aggregateWindow` per 10 minutes",
            f'{source(first)} |> group(columns: ["region"]) |> aggregateWindow(every: 10m, fn: mean)',
            f"{select('mean', first)} GROUP BY time(10m), region",
        ),
        Panel("The last value of each host", f"{source(first)} |> last()", f"{select('last', first)} GROUP BY *"),
        Panel(
            "`keep` of the region, then `aggregateWindow` per 10 minutes",
            f'{source(first)} |> keep(columns: ["_time", "_value", "region"]) |> aggregateWindow(every: 10m, fn: mean)',
            f"{select('mean', first)} GROUP BY time(10m), region",
        ),
        Panel(
            "`hasPrefix` on a tag, then per minute, 6 h",
            f'import "strings"\n{source(recent)} |> filter(fn: (r) => strings.hasPrefix(v: r.host, prefix: "{host}")) '
            "|> aggregateWindow(every: 1m, fn: mean)",
            f"{select('mean', recent)} AND host =~ /^{host}/ GROUP BY time(1m), *",
        ),
        Panel(
            "`sort` by time, then `limit`",
            f'{source(first)} |> sort(columns: ["_time"], desc: true) |> limit(n: 1)',
            f"{select('last', first)} GROUP BY *",
        ),
        Panel(
            "Tag values",
            'import "influxdata/influxdb/schema"\n'
            f'schema.tagValues(bucket: "{data.DATABASE}", tag: "host", predicate: (r) => r._measurement == "cpu", '
            f"start: {first}, stop: {stop})",
            f"SHOW TAG VALUES FROM cpu WITH KEY = host WHERE time >= {first}s AND time < {stop}s",
        ),
    ]


def run(context: Context) -> Section:
    section = Section("flux", "Flux")
    section.versions = [node_version()]
    days = max(1, context.hours // 24)
    with context.servers() as start:
        node = start(Node)
        Client(node).query(f"CREATE DATABASE {data.DATABASE}")
        counts = data.write_fleet(node, context.hosts, days)
        Client(node).compact(data.DATABASE)
        node.await_idle()
        section.text(f"Data: {context.hosts:,} hosts, {days * 24} h; {counts['cpu']:,} rows with 2 tags and 2 floats.")
        rows = []
        for panel in panels(days):
            if not has_equal_values(node, panel):
                section.fail(f"Flux and InfluxQL differ in the panel {panel.label!r}")
            rows.append(measure(node, panel))
    section.table(("panel", "Flux, ms", "InfluxQL, ms", "relative"), rows)
    return section


def has_equal_values(node: Node, panel: Panel) -> bool:
    """Both languages sort the series by their tags and the rows by time. Their times differ: Flux gives the end."""
    client = Client(node)
    expected = [row[1] for series in client.query(panel.influxql, data.DATABASE) for row in series["values"]]
    client.connection.request("POST", ROUTE, panel.flux, {"Content-Type": "application/vnd.flux"})
    rows = csv.DictReader(io.StringIO(client.connection.getresponse().read().decode(), newline=""))
    actual = [row.get("_value") or "nan" for row in rows]
    return 0 < len(expected) == len(actual) and all(
        text == value if isinstance(value, str) else math.isclose(float(text), value, rel_tol=1e-9)
        for text, value in zip(actual, expected, strict=True)
    )


def measure(node: Node, panel: Panel) -> tuple[str, ...]:
    """Alternates between the languages, and which of them goes first."""
    path = "/query?" + urllib.parse.urlencode({"db": data.DATABASE, "q": panel.influxql})
    flux: list[float] = []
    influxql: list[float] = []
    with contextlib.closing(TimedConnection(node)) as connection:
        deadline = time.monotonic() + SECONDS_PER_PANEL
        while time.monotonic() < deadline or len(flux) < 2 * WARM_UP_REQUESTS:
            flux.append(connection.seconds(ROUTE, panel.flux))
            influxql += [connection.seconds(path), connection.seconds(path)]
            flux.append(connection.seconds(ROUTE, panel.flux))
    flux, influxql = flux[WARM_UP_REQUESTS:], influxql[WARM_UP_REQUESTS:]
    return panel.label, median_ms(flux), median_ms(influxql), f"{median_ratio(flux, influxql):.2f}"
