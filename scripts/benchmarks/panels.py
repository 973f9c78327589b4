"""Dashboard panels on a node and its peers: checks that the results are equal, and times them."""

import http
import json
import urllib.parse
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from . import interleave
from .report import Section
from .servers import Client, Server, VictoriaMetrics
from .side_by_side import DATABASE, comparable_series, is_same

# A ratio is a median over pairs of turns, which one slow query must not decide.
MIN_TURNS = 10
MAX_TURNS = 40
# For one panel on the node and one peer.
BUDGET_S = 2


@dataclass(frozen=True)
class Panel:
    name: str
    influxql_path: str
    # Empty if VictoriaMetrics is not asked.
    metricsql_path: str = ""
    # Two empty results are equal, but usually mean that the statement has missed the data.
    may_be_empty: bool = False

    def path(self, server: Server) -> str:
        return self.metricsql_path if isinstance(server, VictoriaMetrics) else self.influxql_path


def influxql_path(statement: str, database: str = DATABASE) -> str:
    return "/query?" + urllib.parse.urlencode({"epoch": "ns", "q": statement, "db": database})


def metricsql_path(query: str, start_s: int, end_s: int, interval_s: int) -> str:
    """Asks for the buckets of `GROUP BY time`, past the result cache. The ends must be multiples of the interval."""
    # A window includes its end and excludes its start, so each is evaluated at the last millisecond of its bucket.
    first, last = f"{start_s + interval_s - 1}.999", f"{end_s - 1}.999"
    parameters = {"query": query, "start": first, "end": last, "step": interval_s, "nocache": 1}
    return "/api/v1/query_range?" + urllib.parse.urlencode(parameters)


def fetch(server: Server, path: str) -> bytes:
    body: bytes
    status, body = Client(server).get(path)
    if status != http.HTTPStatus.OK or b'"error":' in body:
        raise SystemExit(f"{server.name}: {urllib.parse.unquote_plus(path)}: {status} {body[:300]!r}")
    return body


def check_results(section: Section, panel: Panel, node: Server, other: Server) -> None:
    """Fails the section if the node's result is unexpectedly empty, or differs from the other server's."""
    ours, theirs = fetch(node, panel.path(node)), fetch(other, panel.path(other))
    series = comparable_series(ours)
    if isinstance(other, VictoriaMetrics):
        # It names and orders its series differently, so only the values are compared.
        results = json.loads(theirs)["data"]["result"]
        values = sorted(float(value) for result in results for _, value in result["values"])
        is_equal = is_same(sorted_values(series), values)
    else:
        is_equal = is_same(series, comparable_series(theirs))
    if not series and not panel.may_be_empty:
        section.fail(f"The result is empty: {panel.name}")
    elif not is_equal:
        print(f"{urllib.parse.unquote_plus(panel.path(node))}\n  {ours[:300]!r}\n  {theirs[:300]!r}")
        section.fail(f"The results of {node.name} and {other.name} differ: {panel.name}")


def sorted_values(series: Sequence[dict[str, Any]]) -> list[float]:
    return sorted(value for each in series for row in each["values"] for value in row[1:] if value is not None)


def compare(
    section: Section,
    panels: Sequence[Panel],
    node: Server,
    peers: Sequence[Server],
    before_turn: Callable[[], None] = lambda: None,
) -> None:
    """Adds a table with a row for each panel. A ratio above 1 means that the node is faster."""

    def turns(*paths: str) -> Iterator[Sequence[str]]:
        for _ in range(MAX_TURNS):
            before_turn()
            yield paths

    rows = []
    for panel in panels:
        our_seconds: list[float] = []
        cells: list[str] = []
        for peer in peers:
            check_results(section, panel, node, peer)
            paths = turns(panel.path(node), panel.path(peer))
            ours, theirs = interleave.measure((node, peer), paths, BUDGET_S, MIN_TURNS)
            our_seconds += ours
            cells += [interleave.median_ms(theirs), f"{interleave.median_ratio(theirs, ours):,.2f}"]
        rows.append((panel.name, interleave.median_ms(our_seconds), *cells))
    columns = [f"{peer.name}, {unit}" for peer in peers for unit in ("ms", "ratio")]
    section.table(("query", f"{node.name}, ms", *columns), rows)
