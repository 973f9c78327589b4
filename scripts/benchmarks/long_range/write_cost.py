"""What summaries cost a node that takes writes: pairs of runs with and without them.

A node summarizes a file only when it is idle, which is long after a short load has ended. The write rate alone would
therefore hide the cost. The CPU time also covers a forced compaction, which builds the summaries.
"""

import pathlib
from collections.abc import Sequence
from dataclasses import dataclass

from .. import devops
from ..context import Context
from ..report import Section, median, ratio
from ..servers import Client, Node, load
from ..side_by_side import BATCH_LINES, CONNECTIONS, DATABASE
from ..tables import Row
from .nodes import SUMMARIES_OFF


@dataclass(frozen=True)
class Cost:
    rows_per_second: float
    cpu_us_per_row: float


def report(context: Context, section: Section) -> None:
    file = devops.points_file(context, context.hours)
    pairs = 2 * context.rounds
    enabled: list[Cost] = []
    disabled: list[Cost] = []
    turns = [("", enabled), (SUMMARIES_OFF, disabled)]
    for _ in range(pairs):
        for settings, costs in turns:
            costs.append(measure(context, settings, file))
        turns.reverse()
    section.text("### Cost of writes")
    section.text(
        f"{pairs} pairs of loads as in `compare`, with {context.hosts:,} hosts and {context.hours} h, each into a new "
        "node. The CPU time includes the flush, the final compaction and building the summaries."
    )
    rates = [[cost.rows_per_second for cost in costs] for costs in (enabled, disabled)]
    cpu = [[cost.cpu_us_per_row for cost in costs] for costs in (enabled, disabled)]
    rows = [("rows/s", *cells(rates, 0)), ("server CPU, µs per row", *cells(cpu, 2))]
    section.table(("", "with summaries", "without", "relative"), rows)


def cells(figures: Sequence[Sequence[float]], digits: int) -> Row:
    enabled, disabled = figures
    ratios = [first / second for first, second in zip(enabled, disabled, strict=True)]
    return median(enabled, digits), median(disabled, digits), ratio(ratios)


def measure(context: Context, settings: str, file: pathlib.Path) -> Cost:
    with context.servers() as start:
        node = start(Node, settings)
        Client(node).query(f"CREATE DATABASE {DATABASE}")
        cpu_before = node.cpu_seconds()
        loaded = load(node, f"/write?db={DATABASE}", file, CONNECTIONS, BATCH_LINES)
        Client(node).compact(DATABASE)
        return Cost(loaded["per_second"], (node.cpu_seconds() - cpu_before) / loaded["lines"] * 1e6)
