"""Iceberg exports of a history and of one ten times as long, beside `export --parquet`; and writes during an export."""

import os
import pathlib
import re
import shutil
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial

from . import generate
from .command import run_measured
from .context import Context
from .report import Section, median, ratio
from .servers import Client, Node, load, node_version

HOSTS = 10
STEP_SECS = 30
STEPS_PER_DAY = 86_400 // STEP_SECS
HISTORY_FACTOR = 10
# The two commands, by their flags, and the export inside the node.
EXPORTERS = ("iceberg", "parquet", "node")
FIRST_RUN = "First run"
AFTER_COMPACTION = "After compacting these changes"
CHANGED_DAYS = {"Nothing changed": 0, "1 day changed": 1, "10 days changed": 10}
HEADER = ("run", "`--iceberg`, s", "`--parquet`, s", "in the node, s")
MEMORY_HEADER = ("peak memory", "`--iceberg`, MB", "`--parquet`, MB", "in the node, MB")
WRITES_HEADER = ("writes", "without an export", "during an export", "relative")


@dataclass(frozen=True)
class Export:
    seconds: float
    node_peak_bytes: int
    # These two are None for an export inside the node.
    command_peak_bytes: int | None = None
    files: int | None = None


# The rounds of each kind of run, by its label and exporter.
Exports = dict[tuple[str, str], list[Export]]


def run(context: Context) -> Section:
    section = Section("iceberg", "Iceberg")
    section.versions = [node_version()]
    section.text(
        f"{HOSTS * STEPS_PER_DAY:,} rows a day of two integer fields, compacted, exported to a directory on the same "
        "disk. A day is changed by writing one point to it. Memory is the highest resident size in any run."
    )
    for days in (context.iceberg_days, HISTORY_FACTOR * context.iceberg_days):
        with context.servers() as start:
            node = start(Node)
            load_history(context, node, days)
            exports: Exports = defaultdict(list)
            for turn in range(context.rounds):
                measure_round(node, days, turn, exports)
            section.text(f"### {days} days")
            report_exports(section, exports, days)
            if days > context.iceberg_days:
                section.text("### Writes")
                report_writes(context, section, node)
    return section


def load_history(context: Context, node: Node, days: int) -> None:
    """Also restarts the node with its export turned on, so that the memory of the load is not counted."""
    make = partial(
        generate.gauges,
        measurement="m",
        hosts=HOSTS,
        start_ns=generate.START_NS,
        points=days * STEPS_PER_DAY,
        step_ns=STEP_SECS * 10**9,
    )
    lines = context.cached(f"gauges-{HOSTS}-{days}d-{STEP_SECS}s.txt", make)
    Client(node).query("CREATE DATABASE bench")
    load(node, "/write?db=bench", lines, 4, 5_000)
    Client(node).compact("bench")
    node.stop()
    with (node.directory / "node.toml").open("a", encoding="utf-8") as config:
        config.write(f'[iceberg]\nlocation = "{location(node, "node")}"\ninterval = "0s"\ndatabases = ["bench"]\n')
    node.start()
    node.await_idle()


def location(node: Node, exporter: str) -> pathlib.Path:
    return pathlib.Path(node.directory) / f"export-{exporter}"


def remove_export(node: Node, exporter: str) -> None:
    for entry in location(node, exporter).glob("*"):
        if entry.is_dir():
            shutil.rmtree(entry)
        else:
            entry.unlink()


def measure_round(node: Node, days: int, turn: int, exports: Exports) -> None:
    # The first exporter after a write pays for the flush, so they take turns.
    first = turn % len(EXPORTERS)

    def export_all(label: str) -> None:
        for exporter in EXPORTERS[first:] + EXPORTERS[:first]:
            exports[label, exporter].append(export(node, exporter))

    for exporter in EXPORTERS:
        remove_export(node, exporter)
    export_all(FIRST_RUN)
    for label, count in CHANGED_DAYS.items():
        if count:
            # The points are spread over the history, at times that no earlier change has used.
            times = (generate.START_NS + day * days // count * generate.DAY_NS for day in range(count))
            post(node, "/write?db=bench", "".join(f"m,host=h0 busy=1i {ns + turn * 100 + count}\n" for ns in times))
        export_all(label)
    Client(node).compact("bench")
    node.await_idle()
    export_all(AFTER_COMPACTION)


def post(node: Node, path: str, body: str = "") -> None:
    connection = Client(node).connection
    connection.request("POST", path, body)
    response = connection.getresponse()
    text = response.read()
    if response.status >= 300:
        raise SystemExit(f"POST {path}: {response.status} {text[:500]!r}")


def export(node: Node, exporter: str) -> Export:
    assert node.process is not None
    process_dir = pathlib.Path(f"/proc/{node.process.pid}")
    # Resets the peak resident size.
    (process_dir / "clear_refs").write_text("5", encoding="ascii")
    began = time.perf_counter()
    if exporter == "node":
        post(node, "/api/v1/iceberg")
        command_peak_bytes = files = None
    else:
        command_peak_bytes, files = run_command(node, exporter)
    seconds = time.perf_counter() - began
    [peak_kib] = re.findall(r"VmHWM:\s+(\d+)", (process_dir / "status").read_text(encoding="ascii"))
    return Export(seconds, int(peak_kib) * 1024, command_peak_bytes, files)


def run_command(node: Node, exporter: str) -> tuple[int, int]:
    """Returns the command's peak memory in bytes, and the number of data files that it wrote."""
    command = [os.environ["BENCH_BINARY"], "export", f"--{exporter}", "--db", "bench", "--url", node.url]
    command += ["--to", str(location(node, exporter))]
    finished = run_measured(command)
    files = re.search(r"(\d+) files?, ", finished.output)
    if not files:
        raise SystemExit(f"export --{exporter}: {finished.output}")
    return finished.peak_bytes, int(files[1])


def report_exports(section: Section, exports: Exports, days: int) -> None:
    expected_files = {FIRST_RUN: days, **CHANGED_DAYS, AFTER_COMPACTION: 0}
    rows = []
    for label, expected in expected_files.items():
        written = [each.files for each in exports[label, "iceberg"]]
        if any(files != expected for files in written):
            section.fail(f"Iceberg, {days} days, {label}: {written} files were written instead of {expected}")
        rows.append((label, *(median([each.seconds for each in exports[label, name]], 3) for name in EXPORTERS)))
    section.table(HEADER, rows)
    runs = [[each for label in expected_files for each in exports[label, name]] for name in EXPORTERS]
    command_peaks = [max(each.command_peak_bytes or 0 for each in of_exporter) for of_exporter in runs]
    node_peaks = [max(each.node_peak_bytes for each in of_exporter) for of_exporter in runs]
    section.table(
        MEMORY_HEADER,
        [
            (label, *(f"{peak / 1e6:,.0f}" if peak else "" for peak in peaks))
            for label, peaks in (("of the command", command_peaks), ("of the node", node_peaks))
        ],
    )


@contextmanager
def exporting(node: Node) -> Iterator[None]:
    """The node exports its whole history again and again meanwhile."""
    done = threading.Event()

    def repeat() -> None:
        while not done.is_set():
            remove_export(node, "node")
            post(node, "/api/v1/iceberg")

    with ThreadPoolExecutor(1) as pool:
        exports = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        exports.result()


def measure_writes(context: Context, node: Node, database: str) -> dict[str, float]:
    hosts, hours = context.hosts, context.hours
    many = context.cached(f"cpu-{hosts}-{hours}.txt", lambda out: generate.cpu(out, hosts, hours))
    few = context.cached(f"cpu-{hosts}-2.txt", lambda out: generate.cpu(out, hosts, 2))
    for name in ("small", "large"):
        Client(node).query(f"CREATE DATABASE {database}_{name}")
    small = load(node, f"/write?db={database}_small", few, 1, 50)
    large = load(node, f"/write?db={database}_large", many, 4, 5_000)
    return {
        "Batches of 5,000 lines over 4 connections, rows/s": large["per_second"],
        "Batches of 50 lines over 1 connection, median, µs": small["p50_ms"] * 1e3,
        "The same, 99th percentile, µs": small["p99_ms"] * 1e3,
    }


def report_writes(context: Context, section: Section, node: Node) -> None:
    results: dict[bool, list[dict[str, float]]] = {False: [], True: []}
    for turn in range(context.rounds):
        for with_export in (False, True) if turn % 2 else (True, False):
            with exporting(node) if with_export else nullcontext():
                results[with_export].append(measure_writes(context, node, f"writes_{turn}_{with_export}"))
            # Otherwise the next export would begin by flushing these points.
            Client(node).compact("bench")
            node.await_idle()
    rows = []
    for label in results[False][0]:
        alone, during = ([each[label] for each in results[with_export]] for with_export in (False, True))
        relative = ratio([b / a for a, b in zip(alone, during, strict=True)])
        rows.append((label, median(alone, 0), median(during, 0), relative))
    section.table(WRITES_HEADER, rows)
