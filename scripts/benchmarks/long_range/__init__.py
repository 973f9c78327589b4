"""Panels over months: from summaries, from raw rows, and on InfluxDB and VictoriaMetrics.

Loading takes nearly all of the time, so each history has its own number of hosts. A long panel is always compared with
the one-day panel of the same history. A missed target is reported with its figure; a wrong result fails the part.
"""

import itertools
import random
from collections.abc import Sequence

from .. import interleave, panels
from ..context import Context
from ..report import Section
from ..servers import FULLY_COMPACTED, Client, Influxd, VictoriaMetrics
from ..side_by_side import DATABASE, QUERY_SEED
from ..tables import Row, number
from . import nodes, write_cost
from .history import DAY_S, History, write_lines
from .queries import QUERIES, Query

SPARSE_STEP_S = 600
MAX_TURNS = 100
# For one panel and one kind of range.
BUDGET_S = 1.5
# By the days of a panel: how many times as long as the one-day panel on raw rows it may take.
TARGETS = {60: "3", 365: "10"}
PANEL_HEADER = ("panel", "1 day, raw, ms", "raw, ms", "summaries, ms", "relative", "target", "summarized rows")
DISK_HEADER = ("history", "files", "data, MB", "summaries, MB", "growth, %", "CPU of building, µs per row")


def run(context: Context) -> Section:
    section = Section("long_range", "Long ranges")
    section.text(
        "Each host writes a row of 2 tags and 10 integer fields every 10 s; sparse hosts write one every 10 minutes. "
        "`relative` is the time of the long panel with summaries, divided by that of one day from raw rows. Aligned "
        "ranges start and end on the hour. Unaligned ones move by a random number of milliseconds with each request."
    )
    sizes = context.long_range
    histories = {
        "Months": History(sizes.hosts, sizes.days),
        "Year": History(sizes.year_hosts, sizes.year_days),
        "Sparse": History(sizes.hosts, sizes.days, SPARSE_STEP_S),
    }
    disk = []
    for name, history in histories.items():
        with context.servers() as start:
            pair = nodes.load_pair(start, history)
            section.text(f"### {name}")
            section.text(f"{history}; {history.rows:,} rows.")
            rows = panel_rows(section, pair, history)
            section.table(PANEL_HEADER, rows)
            # Sparse files may be too small for any summary.
            if not history.is_sparse and not any(number(row[-1]) for row in rows):
                section.fail(f"No panel used summaries: {history}")
            disk.append(disk_row(name, pair, history))
    section.text("### Disk")
    section.table(DISK_HEADER, disk)
    compare_with_peers(context, section, History(sizes.peer_hosts, sizes.peer_days))
    write_cost.report(context, section)
    return section


def random_shifts() -> list[int]:
    rng = random.Random(QUERY_SEED)
    return [rng.randrange(1, DAY_S * 1000) for _ in range(MAX_TURNS)]


def panel_rows(section: Section, pair: nodes.NodePair, history: History) -> list[Row]:
    ranges = {"aligned": [0] * MAX_TURNS, "unaligned": random_shifts()}
    return [
        (f"{query.name}, {alignment}", *measure_panel(section, pair, history, query, shifts))
        for query, (alignment, shifts) in itertools.product(QUERIES, ranges.items())
    ]


def measure_panel(section: Section, pair: nodes.NodePair, history: History, query: Query, shifts: Sequence[int]) -> Row:
    panels.check_results(section, query.panel(history, shifts[0]), pair.summarized, pair.raw)
    summarized = nodes.summarized_rows(pair.summarized, query.statement(history, history.days, shifts[0]))
    day_paths, long_paths = (
        [panels.influxql_path(query.statement(history, days, shift)) for shift in shifts] for days in (1, history.days)
    )
    [long_raw] = interleave.measure([pair.raw], zip(long_paths), BUDGET_S / 3)
    day, long = interleave.measure((pair.raw, pair.summarized), zip(day_paths, long_paths, strict=True), BUDGET_S)
    times = (interleave.median_ms(seconds) for seconds in (day, long_raw, long))
    target = "" if history.is_sparse else TARGETS.get(history.days, "")
    return (*times, f"{interleave.median_ratio(long, day):.2f}", target, f"{summarized:,}")


def disk_row(name: str, pair: nodes.NodePair, history: History) -> Row:
    node = pair.summarized
    files, data, summaries = node.files("*.parquet"), node.parquet_bytes(), node.summary_bytes()
    sizes = (f"{data / 1e6:,.2f}", f"{summaries / 1e6:,.2f}", f"{summaries / data * 100:.1f}")
    return (name, f"{len(files):,}", *sizes, f"{pair.summary_cpu_seconds / history.rows * 1e6:.2f}")


def compare_with_peers(context: Context, section: Section, history: History) -> None:
    with context.servers() as start:
        influxd, victoria_metrics = peers = start(Influxd, FULLY_COMPACTED), start(VictoriaMetrics)
        Client(influxd).query(f"CREATE DATABASE {DATABASE}")
        write_lines(peers, history)
        victoria_metrics.compact()
        pair = nodes.load_pair(start, history)
        influxd.await_rest()
        victoria_metrics.await_idle()
        section.text("### Beside other servers")
        section.text(
            f"{history}; {history.rows:,} rows. The timed ranges are aligned. All servers have compacted their files, "
            "and VictoriaMetrics does not use its result cache."
        )
        for query in QUERIES:
            panels.check_results(section, query.panel(history, random_shifts()[0]), pair.summarized, influxd)
        panels.compare(section, [query.panel(history) for query in QUERIES], pair.summarized, peers)
