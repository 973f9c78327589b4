"""Times the queries with joins and windows in the node and in DuckDB."""

import statistics
from collections.abc import Callable

from ..report import Section
from .node import SqlClient, StatementError
from .queries import QUERIES, Query
from .results import Answer, find_difference

HEADER = ("query", "ratio", "hyperbytedb, ms", "DuckDB, ms")
RUNS = 3


class ResultMismatchError(Exception):
    """The two engines returned different rows."""


def measure(section: Section, client: SqlClient, duckdb: Callable[[str], Answer]) -> list[tuple[str, ...]]:
    """Returns the rows of the table. A query that fails makes the part fail, but the others still run."""
    rows: list[tuple[str, ...]] = []
    ratios = []
    for query in QUERIES:
        try:
            ours, theirs = best_seconds(query, client, duckdb)
        except (StatementError, ResultMismatchError) as error:
            section.fail(f"{query.name}: {error}")
            continue
        ratios.append(theirs / ours)
        rows.append((query.name, f"{theirs / ours:.2f}", f"{ours * 1e3:,.0f}", f"{theirs * 1e3:,.0f}"))
    if len(ratios) == len(QUERIES):
        rows.append(("Geometric mean", f"{statistics.geometric_mean(ratios):.2f}", "", ""))
        rows.append(("Lowest", f"{min(ratios):.2f}", "", ""))
    return rows


def best_seconds(query: Query, client: SqlClient, duckdb: Callable[[str], Answer]) -> tuple[float, float]:
    """Runs a query in both engines in turn, and compares every result. The first run is a warm-up."""
    ours, theirs = [], []
    for _ in range(1 + RUNS):
        actual, expected = client.sql(query.clickhouse), duckdb(query.duckdb)
        if difference := find_difference(actual.rows, expected.rows):
            raise ResultMismatchError(difference)
        ours.append(actual.seconds)
        theirs.append(expected.seconds)
    return min(ours[1:]), min(theirs[1:])
