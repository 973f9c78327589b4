"""Sparse rows: a measurement has hundreds of fields, and each line has one of them."""

import itertools
import random
from collections.abc import Iterator

from . import steady_writes
from .context import Context
from .devops import SEED, START_S
from .report import Section
from .side_by_side import CONNECTIONS
from .steady_writes import Writes, lines_file

# Telegraf's default `metric_batch_size`.
REQUEST_LINES = 1_000

TARGETS = 20
SCRAPE_INTERVAL_S = 15
METRICS = 300
LABELLED_METRICS = 100
DEVICES = 8
SIGNALS = 1_000


def run(context: Context) -> Section:
    rows = context.sparse_rows
    section = Section("sparse", f"Sparse rows: {rows:,} lines of one field, in requests of {REQUEST_LINES:,}")

    section.text("### Scraped metrics")
    section.text(
        f"As from Telegraf's Prometheus input with `metric_version = 2`: {METRICS} fields from {TARGETS} targets, "
        f"over {CONNECTIONS} connections."
    )
    first = lines_file(context, "scrapes-first.txt", scrape(0))
    scrapes = itertools.chain.from_iterable(map(scrape, itertools.count(1)))
    timed = lines_file(context, f"scrapes-{rows}.txt", itertools.islice(scrapes, rows))
    steady_writes.compare(context, section, Writes(first, timed, CONNECTIONS, REQUEST_LINES))

    section.text("### Signals")
    section.text(f"As from a plant's gateway: {SIGNALS:,} fields of one series, over one connection.")
    first = lines_file(context, "signals-first.txt", (signal_line(signal, 0, signal) for signal in range(SIGNALS)))
    timed = lines_file(context, f"signals-{rows}.txt", changes(rows))
    steady_writes.compare(context, section, Writes(first, timed, 1, REQUEST_LINES))
    return section


def scrape(step: int) -> Iterator[str]:
    """One sample of each series of each target."""
    rng = random.Random(SEED + step)
    time_ns = (START_S + step * SCRAPE_INTERVAL_S) * 10**9
    devices = [f",device=device{device}" for device in range(DEVICES)]

    for target, metric in itertools.product(range(TARGETS), range(METRICS)):
        for labels in devices if metric < LABELLED_METRICS else [""]:
            # A third of the metrics stay at 0, and the others are counters.
            value = int((target + step + rng.random()) * metric * 100) if metric % 3 else 0
            yield f"prometheus{labels},url=node-{target:02}:9100 node_metric_{metric}_total={value} {time_ns}"


def changes(rows: int) -> Iterator[str]:
    """A random signal changes each millisecond, which is VictoriaMetrics' resolution."""
    rng = random.Random(SEED)
    for millisecond in range(SIGNALS, SIGNALS + rows):
        yield signal_line(rng.randrange(SIGNALS), rng.uniform(0, 100), millisecond)


def signal_line(signal: int, value: float, millisecond: int) -> str:
    return f"plant,line=a signal_{signal}={value:.2f} {START_S * 10**9 + millisecond * 10**6}"
