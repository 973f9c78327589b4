"""Checks that a server has stored all that it was sent, by the count and the sum of each field."""

import collections
import json
import math
import urllib.parse
from collections.abc import Iterable

from .devops import START_S
from .panels import fetch
from .report import Section
from .servers import Client, Server, VictoriaMetrics
from .side_by_side import DATABASE

FUNCTIONS = ("count", "sum")
# All points are within this time after START_S.
SPAN_S = 30 * 86_400

# A function, and a field as VictoriaMetrics names it: `measurement_field`.
Key = tuple[str, str]


class Totals:
    """What was sent. The lines must have only numbers as values, no escapes, and no point twice."""

    def __init__(self) -> None:
        self.rows = 0
        self.values = 0
        self.expected: dict[Key, float] = collections.defaultdict(float)

    def add(self, lines: Iterable[str]) -> None:
        for line in lines:
            series, fields, _ = line.split(" ")
            measurement = series.partition(",")[0]
            self.rows += 1

            for field in fields.split(","):
                key, value = field.split("=")
                name = f"{measurement}_{key}"
                self.values += 1
                self.expected["count", name] += 1
                self.expected["sum", name] += float(value.removesuffix("i"))

    def check(self, section: Section, server: Server) -> None:
        """Fails the section if the server has other totals."""
        found = metricsql_totals(server) if isinstance(server, VictoriaMetrics) else influxql_totals(server)
        keys = sorted(self.expected.keys() | found.keys())
        wrong = [key for key in keys if not math.isclose(self.expected.get(key, math.nan), found.get(key, math.nan))]

        if wrong:
            first = wrong[0]
            example = f"the {' of '.join(first)} is {found.get(first)} instead of {self.expected.get(first)}"
            section.fail(f"{server.name} has {len(wrong):,} wrong totals: {example}")


def influxql_totals(server: Server) -> dict[Key, float]:
    totals = {}
    for function in FUNCTIONS:
        for series in Client(server).query(f"SELECT {function}(*) FROM /.*/", DATABASE):
            for column, value in zip(series["columns"][1:], series["values"][0][1:], strict=True):
                # Each measurement also has the columns of the others.
                if value is not None:
                    totals[function, series["name"] + column.removeprefix(function)] = value

    return totals


def metricsql_totals(server: VictoriaMetrics) -> dict[Key, float]:
    server.flush()

    totals = {}
    for function in FUNCTIONS:
        query = f'sum({function}_over_time({{db="{DATABASE}"}}[{SPAN_S}s]) keep_metric_names) by (__name__)'
        parameters = urllib.parse.urlencode({"query": query, "time": START_S + SPAN_S - 1, "nocache": 1})
        for result in json.loads(fetch(server, f"/api/v1/query?{parameters}"))["data"]["result"]:
            totals[function, result["metric"]["__name__"]] = float(result["value"][1])

    return totals
