"""Times a node and InfluxDB on the workload of `devops`.

The servers take turns at going first, and a ratio is the median of the ratios of pairs of measurements. So a machine
that gets slower or faster during a run affects both servers alike.
"""

import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import math
import pathlib
import queue
import random
import statistics
import time
import urllib.parse
from typing import Any

from . import devops
from .servers import Client, Server

DATABASE = "bench"
BATCH_LINES = 5_000
CONNECTIONS = 4
TIMEOUT_S = 600
# The first statements of each kind are not timed; their responses are compared.
WARM_UPS = 2
# InfluxDB takes most of a second for these, so they are repeated less often.
HEAVY_QUERIES = ("high-cpu-all", "double-groupby-all")
QUERY_SEED = 7


@dataclasses.dataclass
class Timings:
    """The seconds that each server took for the same pieces of work."""

    node: list[float] = dataclasses.field(default_factory=list)
    influxd: list[float] = dataclasses.field(default_factory=list)

    def ratio(self) -> float:
        """Above 1 if the node is faster."""
        return statistics.median(theirs / ours for ours, theirs in zip(self.node, self.influxd, strict=True))

    def medians(self) -> tuple[float, float]:
        return statistics.median(self.node), statistics.median(self.influxd)


@dataclasses.dataclass
class QueryRound:
    timings: dict[str, Timings] = dataclasses.field(default_factory=dict)
    # The kinds of statements to which the servers respond differently.
    wrong: set[str] = dataclasses.field(default_factory=set)

    def mean_ratio(self) -> float:
        return statistics.geometric_mean(timings.ratio() for timings in self.timings.values())


def ingest(node: Server, influxd: Server, file: pathlib.Path, rounds: int) -> Timings:
    timings = Timings()
    turns = [(influxd, timings.influxd), (node, timings.node)]
    for _ in range(rounds):
        for server, seconds in turns:
            seconds.append(load(server, file))
        turns.reverse()
    return timings


def load(server: Server, file: pathlib.Path) -> float:
    """Writes the file into a new database, checks that all rows are there, and returns the seconds of the writes."""
    lines = file.read_bytes().splitlines()
    batches: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
    for start in range(0, len(lines), BATCH_LINES):
        batches.put(b"\n".join(lines[start : start + BATCH_LINES]))
    for _ in range(CONNECTIONS):
        batches.put(None)

    def send_batches() -> None:
        with contextlib.closing(connect(server)) as connection:
            while batch := batches.get():
                connection.request("POST", f"/write?db={DATABASE}", batch)
                response = connection.getresponse()
                body = response.read()
                if response.status != http.HTTPStatus.NO_CONTENT:
                    raise SystemExit(f"{server.name}: a write failed: {response.status} {body[:200]!r}")

    Client(server).query(f"DROP DATABASE {DATABASE}")
    Client(server).query(f"CREATE DATABASE {DATABASE}")
    began = time.perf_counter()
    with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
        for sender in [pool.submit(send_batches) for _ in range(CONNECTIONS)]:
            sender.result()
    seconds = time.perf_counter() - began
    found = Client(server).count(devops.FIELDS[0], "cpu", DATABASE)
    if found != len(lines):
        raise SystemExit(f"{server.name}: {found:,} of {len(lines):,} rows are found")
    return seconds


def query_round(node: Server, influxd: Server, hosts: int, hours: int, repetitions: int) -> QueryRound:
    """Times each kind of statement, one request at a time."""
    result = QueryRound()
    with contextlib.closing(connect(node)) as to_node, contextlib.closing(connect(influxd)) as to_influxd:
        for kind in devops.queries(random.Random(QUERY_SEED), hosts, hours):
            rng = random.Random(QUERY_SEED)
            timings = result.timings[kind] = Timings()
            count = max(4, repetitions // 4) if kind in HEAVY_QUERIES else repetitions
            for turn in range(WARM_UPS + count):
                statement = devops.queries(rng, hosts, hours)[kind]
                order = (to_node, to_influxd) if turn % 2 else (to_influxd, to_node)
                responses = {connection: timed_query(connection, statement) for connection in order}
                (our_seconds, ours), (their_seconds, theirs) = responses[to_node], responses[to_influxd]
                if turn >= WARM_UPS:
                    timings.node.append(our_seconds)
                    timings.influxd.append(their_seconds)
                elif not is_same(comparable_series(ours), comparable_series(theirs)):
                    result.wrong.add(kind)
                    print(f"{statement}\n  {node.name}: {ours[:300]!r}\n  {influxd.name}: {theirs[:300]!r}")
    return result


def connect(server: Server) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(urllib.parse.urlsplit(server.url).netloc, timeout=TIMEOUT_S)


def timed_query(connection: http.client.HTTPConnection, statement: str) -> tuple[float, bytes]:
    began = time.perf_counter()
    connection.request("GET", "/query?" + urllib.parse.urlencode({"epoch": "ns", "q": statement, "db": DATABASE}))
    response = connection.getresponse()
    body = response.read()
    seconds = time.perf_counter() - began
    # An error is quick, and would pass for speed.
    if response.status != http.HTTPStatus.OK or b'"error"' in body:
        raise SystemExit(f"{statement}: {response.status} {body[:200]!r}")
    return seconds, body


def comparable_series(body: bytes) -> list[dict[str, Any]]:
    all_series: list[dict[str, Any]] = json.loads(body)["results"][0].get("series", [])
    for series in all_series:
        # InfluxDB 1.6 sets this on complete results of more than 10,000 rows (docs/reference/compatibility.md).
        series.pop("partial", None)
        # Points of different series with the same time have no defined order.
        if "tags" not in series:
            series["values"].sort(key=repr)
    return all_series


def is_same(left: object, right: object) -> bool:
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(map(is_same, left, right))
    if isinstance(left, dict) and isinstance(right, dict):
        return left.keys() == right.keys() and all(is_same(left[key], right[key]) for key in left)
    if isinstance(left, int | float) and isinstance(right, int | float) and float in (type(left), type(right)):
        return math.isclose(left, right, rel_tol=1e-9)
    return left == right
