"""`migrate run` from the directory of a stopped InfluxDB: a first run, and a second one after a change to one shard."""

import os
import time
from dataclasses import dataclass

from . import generate
from .command import run_measured
from .context import Context
from .report import Section, median
from .servers import Client, Influxd, Node, load

# Shards of an hour, so that a day of points fills many.
CREATE_DATABASE = "CREATE DATABASE bench WITH SHARD DURATION 1h"
CONNECTIONS = 4
BATCH_LINES = 5_000


@dataclass
class Run:
    seconds: float
    peak_bytes: int


def run(context: Context) -> Section:
    section = Section("migration", "Migration")
    lines = context.cached(
        f"cpu-{context.hosts}-{context.hours}.txt", lambda out: generate.cpu(out, context.hosts, context.hours)
    )
    first: list[Run] = []
    second: list[Run] = []
    with context.servers() as start:
        old = start(Influxd)
        Client(old).query(CREATE_DATABASE)
        points = load(old, "/write?db=bench", lines, CONNECTIONS, BATCH_LINES)["lines"]
        old.await_rest()
        old.stop()
        for turn in range(context.rounds):
            node = start(Node, name=f"node{turn}")
            first.append(migrate(old, node))
            node.await_idle()
            change_one_shard(old, turn)
            second.append(migrate(old, node))
            counts = (Client(node).count("usage_user", "cpu", "bench"), Client(node).count("v", "late", "bench"))
            if counts != (points, turn + 1):
                section.fail(f"the node has {counts} points instead of {(points, turn + 1)}")
            node.kill()
    values = points * len(generate.FIELDS)
    section.text(
        f"`migrate run` from the directory of a stopped InfluxDB into an empty node, verification included: {values:,} "
        f"integer values in {context.hours} shards. The second run follows a write of one point to InfluxDB. Memory "
        "is the peak resident memory of `migrate`."
    )
    section.table(
        ("", "seconds", "million values/s", "MB of memory"),
        [
            table_row("first run", first, median([values / each.seconds / 1e6 for each in first])),
            table_row("second run, one shard changed", second, ""),
        ],
    )
    return section


def table_row(name: str, runs: list[Run], rate: str) -> tuple[str, str, str, str]:
    peak_mb = max(each.peak_bytes for each in runs) / 1e6
    return name, median([each.seconds for each in runs], 2), rate, f"{peak_mb:,.0f}"


def change_one_shard(old: Influxd, turn: int) -> None:
    old.start()
    point = old.directory / "late.txt"
    point.write_text(f"late v=1i {generate.START_NS + turn}\n", encoding="ascii")
    load(old, "/write?db=bench", point, 1, 1)
    old.stop()


def migrate(old: Influxd, node: Node) -> Run:
    command = [os.environ["BENCH_BINARY"], "migrate", "run", "--from", str(old.directory), "--to", node.url]
    command += ["--state", str(node.directory / "migration.jsonl")]
    began = time.perf_counter()
    peak_bytes = run_measured(command).peak_bytes
    return Run(time.perf_counter() - began, peak_bytes)
