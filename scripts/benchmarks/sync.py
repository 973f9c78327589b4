"""The part `sync`: what it costs to add a node to a cluster, or to bring one back after many deletes.

With BENCH_BASELINE, another build takes the same steps.
"""

import contextlib
import functools
import itertools
import os
import pathlib
import random
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from .cluster import Member, make
from .context import Context
from .distant import ROUND_TRIP_S, link_bytes_per_second
from .generate import START_NS
from .ports import free_address
from .regression import BASELINE_VARIABLE
from .report import Section
from .servers import Client, Node, Server, node_version

DATABASE = "bench"
BATCH_LINES = 5_000
SERIES = 100
DAY_S = 86_400
# Compaction joins days in aligned groups, so this is a multiple of 512 days.
START_S = START_NS // 10**9 // (512 * DAY_S) * 512 * DAY_S
ROWS_PER_HOST = 10
SETUP_DEADLINE_S = 120
HEADER = ("shape", "build", "time, s", "CPU, s", "CPU of the load, s", "CPU relative to the load")


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu_seconds: float
    load_cpu_seconds: float
    is_finished: bool

    def cells(self) -> tuple[str, ...]:
        bound = "" if self.is_finished else "over "
        relative = f"{bound}{self.cpu_seconds / self.load_cpu_seconds:.1f}" if self.load_cpu_seconds else "-"
        return f"{bound}{self.seconds:.1f}", f"{bound}{self.cpu_seconds:.2f}", f"{self.load_cpu_seconds:.2f}", relative


class Program(Server):
    """A replicator with any command line."""

    name = "replicator"
    # It passes /health only in a cluster.
    health = "/metrics"

    def __init__(self, directory: pathlib.Path, address: str, words: list[str]) -> None:
        super().__init__(directory)
        self.url = f"http://{address}"
        self.words = words

    def command(self) -> list[str]:
        return self.words


class SyncNode(Member):
    """A node of the build that the environment variable `build` names."""

    def __init__(self, directory: pathlib.Path, index: int, addresses: list[tuple[str, str]], build: str) -> None:
        super().__init__(directory, index, addresses)
        self.program_variable = build
        self.address, self.replicator_address = addresses[index]
        self.config = directory / "node.toml"
        with self.config.open("a", encoding="utf-8") as config:
            config.write("[compaction]\nrest_secs = 1\ninterval_secs = 1\n")

    def start_replicator(self, start: Callable[..., Server], launcher: Sequence[str] = ()) -> Server:
        words = [*launcher, os.environ[self.program_variable] + "-replicator", "--config", str(self.config)]
        return start(Program, self.replicator_address, words, name=f"{self.directory.name}-replicator")

    def succeeds(self, *words: str, timeout_s: float = SETUP_DEADLINE_S) -> bool:
        """Runs `hyperbytedb cluster`."""
        command = [os.environ[self.program_variable], "cluster", *words, "--url", self.url]
        with contextlib.suppress(subprocess.TimeoutExpired):
            return subprocess.run(command, capture_output=True, timeout=timeout_s, check=False).returncode == 0
        return False

    def becomes_equal(self, timeout_s: int = SETUP_DEADLINE_S) -> bool:
        return self.succeeds("status", "--wait-equal", str(timeout_s), timeout_s=timeout_s)

    def count(self) -> int:
        return sum(series["values"][0][1] for series in Client(self).query("SELECT count(f0) FROM /./"))


def run(context: Context) -> Section:
    section = Section("sync", "A new node, and one that returns")
    builds = {"this": Node.program_variable}
    if os.environ.get(BASELINE_VARIABLE):
        builds["baseline"] = BASELINE_VARIABLE
    section.versions = [f"{name}: {node_version(build)}" for name, build in builds.items()]
    section.text(
        "A new node is timed from `cluster add-node` until it passes `/ready`, and one that returns from its start "
        "until `cluster status --wait-equal` succeeds. CPU times are sums over all databases and replicators. Those of "
        "the load and of a new node include the flush and the compaction. One run each."
    )

    rows = []
    for (shape, measure), (name, build) in itertools.product(shapes(context), builds.items()):
        with context.servers() as start:
            cost = measure(start, build, context.sync_limit_s)
        rows.append((shape, name, *cost.cells()))
        print("bench:", *rows[-1], sep="  ", flush=True)
        if name == "this" and not cost.is_finished:
            section.fail(f"{shape}: not finished within {context.sync_limit_s} s")

    section.table(HEADER, rows)
    return section


def shapes(context: Context) -> Iterator[tuple[str, Callable[..., Cost]]]:
    def scaled(size: int) -> int:
        return max(1, int(size * context.sync_percent) // 100)

    has_narrow_link = link_bytes_per_second() > 0

    days = scaled(512)
    history = functools.partial(regular_lines, SERIES, 1, range(0, days * DAY_S, 1800))
    yield f"{SERIES} series, half-hourly, {days} days", functools.partial(add_node, history, has_narrow_link)

    hours = scaled(72)
    dense = functools.partial(regular_lines, SERIES, 10, range(0, hours * 3600, 30))
    yield f"{SERIES} series of 10 fields, every 30 s, {hours} h", functools.partial(add_node, dense, has_narrow_link)

    tables = [f"m{table} f0=1 {START_S}" for table in range(scaled(2000))]
    shape = f"{len(tables):,} measurements of one row, {ROUND_TRIP_S * 1000:.0f} ms away"
    yield shape, functools.partial(add_node, lambda: tables, True)

    hosts = scaled(30_000)
    for deletes in (scaled(300), scaled(3000)):
        shape = f"return after {deletes:,} deletes among {hosts * ROWS_PER_HOST:,} rows"
        yield shape, functools.partial(bring_back, hosts, deletes)


def regular_lines(hosts: int, fields: int, seconds: range) -> Iterator[str]:
    rng = random.Random(1)
    for second, host in itertools.product(seconds, range(hosts)):
        values = ",".join([f"f{field}={rng.getrandbits(10)}" for field in range(fields)])
        yield f"m,host=h{host} {values} {START_S + second}"


def add_node(
    lines: Callable[[], Iterable[str]], is_distant: bool, start: Callable[..., Any], build: str, limit_s: int
) -> Cost:
    addresses = [(free_address(), free_address()) for _ in range(2)]
    source = start(SyncNode, 0, addresses[:1], build, name="source")
    processes = [source, source.start_replicator(start)]
    rows, load_cpu_seconds = load([source], processes, lines())

    new = start(SyncNode, 1, addresses, build, name="new")
    launcher = [sys.executable, "-m", "benchmarks.distant", new.replicator_address, ",".join(addresses[0])]
    processes += [new, new.start_replicator(start, launcher if is_distant else [])]

    cpu_before = cpu_seconds(processes)
    began = time.monotonic()
    require(wait_until(lambda: source.succeeds("add-node", "2", new.address), SETUP_DEADLINE_S), "add-node fails")
    is_finished = wait_until(lambda: Client(new).get("/ready")[0] == 200, limit_s)
    seconds = time.monotonic() - began

    if is_finished:
        compact([new])
    cost = Cost(seconds, cpu_seconds(processes) - cpu_before, load_cpu_seconds, is_finished)
    require(not is_finished or new.count() == rows, "the new node lacks rows")
    return cost


def bring_back(hosts: int, deletes: int, start: Callable[..., Any], build: str, limit_s: int) -> Cost:
    addresses = [(free_address(), free_address()) for _ in range(3)]
    nodes = [start(SyncNode, index, addresses, build, name=f"node{index}") for index in range(3)]
    replicators = [node.start_replicator(start) for node in nodes]
    rows, load_cpu_seconds = load(nodes, nodes + replicators, regular_lines(hosts, 1, range(ROWS_PER_HOST)))
    require(nodes[0].becomes_equal(), "the nodes differ before the deletes")

    replicators[2].stop()
    nodes[2].stop()
    client = Client(nodes[0])
    for host in range(deletes):
        client.query(f"DELETE FROM m WHERE host = 'h{host}'")

    cpu_before = cpu_seconds(nodes[:2] + replicators[:2])
    began = time.monotonic()
    nodes[2].start()
    replicators[2].start()
    is_finished = nodes[0].becomes_equal(limit_s)

    cost = Cost(time.monotonic() - began, cpu_seconds(nodes + replicators) - cpu_before, load_cpu_seconds, is_finished)
    require(not is_finished or nodes[2].count() == rows - deletes * ROWS_PER_HOST, "the node has other rows")
    return cost


def load(nodes: Sequence[SyncNode], processes: Sequence[Server], lines: Iterable[str]) -> tuple[int, float]:
    """Writes and compacts the lines. Returns their number, and the CPU time that this took."""
    require(nodes[0].becomes_equal(), "the cluster does not form")
    make(nodes, DATABASE)
    cpu_before = cpu_seconds(processes)

    rows = 0
    remaining = iter(lines)
    connection = Client(nodes[0]).connection
    while batch := list(itertools.islice(remaining, BATCH_LINES)):
        connection.request("POST", f"/write?db={DATABASE}&precision=s&consistency=all", "\n".join(batch))
        response = connection.getresponse()
        require(response.status == 204, f"a write fails: {response.read()!r}")
        rows += len(batch)

    compact(nodes)
    return rows, cpu_seconds(processes) - cpu_before


def compact(nodes: Sequence[SyncNode]) -> None:
    for node in nodes:
        Client(node).compact(DATABASE)

    # Days are joined in the background, once their files have rested.
    files = None
    while (current := [node.files("*.parquet") for node in nodes]) != files:
        files = current
        time.sleep(2)
        nodes[0].await_idle()


def cpu_seconds(processes: Sequence[Server]) -> float:
    return float(sum(process.cpu_seconds() for process in processes))


def wait_until(condition: Callable[[], bool], limit_s: float) -> bool:
    deadline = time.monotonic() + limit_s
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.1)
    return True


def require(condition: bool, failure: str) -> None:
    if not condition:
        raise SystemExit(f"bench: sync: {failure}")
