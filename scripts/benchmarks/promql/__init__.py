"""PromQL and remote write: the CPU time of a node beside that of VictoriaMetrics."""

import http
import json
import math
import statistics
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from ..context import Context
from ..report import Section
from ..servers import Client, Node, Server, VictoriaMetrics, versions
from . import data
from .panels import PANELS, Panel, rule
from .remote_write import bodies, encode_series

DATABASE = "bench"
HOSTS_PER_SERVER = 5
# Prometheus' default.
SAMPLES_PER_REQUEST = 2_000
HISTORY_SERIES_PER_REQUEST = 50
# These samples are written after the compaction, so that the servers have them in memory.
RECENT_S = 10 * data.MINUTE_S
WRITTEN_MINUTES_PER_HOUR = 10
# A short request is repeated for this long, so that a garbage collector gets its share.
MIN_CPU_S = 0.03
# VictoriaMetrics has a dialect, in which some series live a little longer.
SERIES_COUNT_TOLERANCE = 0.3
HEADER = ("figure", "hyperbytedb", "VictoriaMetrics", "ratio")


@dataclass(frozen=True)
class Target:
    server: Server
    # What precedes `/api/v1`.
    prefix: str

    def cpu_seconds(self) -> float:
        """From the process' clock, which counts nanoseconds. The ticks in `/proc` are longer than most queries."""
        process = self.server.process
        if process is None:
            raise SystemExit(f"{self.server.name} is not running")
        return time.clock_gettime(~process.pid << 3 | 2)

    def write(self, requests: Iterable[bytes]) -> None:
        connection = Client(self.server).connection
        headers = {"Content-Encoding": "snappy", "Content-Type": "application/x-protobuf"}
        for body in requests:
            connection.request("POST", f"{self.prefix}/api/v1/write", body, headers)
            response = connection.getresponse()
            text = response.read()
            if response.status != http.HTTPStatus.NO_CONTENT:
                raise SystemExit(f"{self.server.name}: a remote write failed: {response.status} {text[:200]!r}")
        if isinstance(self.server, VictoriaMetrics):
            self.server.flush()

    def compact(self) -> None:
        if isinstance(self.server, VictoriaMetrics):
            self.server.compact()
        else:
            Client(self.server).compact(DATABASE)
        self.server.await_idle()

    def ask(self, client: Client, panel: Panel) -> bytes:
        # The node has no cache of results, and ignores the parameter.
        status, body = client.get(f"{self.prefix}{panel.path()}&nocache=1")
        if status != http.HTTPStatus.OK:
            raise SystemExit(f"{self.server.name}: {panel.label}: {status} {body[:200]!r}")
        return bytes(body)

    def count_results(self, panel: Panel) -> int:
        answer = json.loads(self.ask(Client(self.server), panel))["data"]
        return len(answer if isinstance(answer, list) else answer["result"])

    def time_query(self, panel: Panel) -> float:
        client = Client(self.server)
        before, count = self.cpu_seconds(), 0
        while self.cpu_seconds() - before < MIN_CPU_S:
            self.ask(client, panel)
            count += 1
        return (self.cpu_seconds() - before) / count


def run(context: Context) -> Section:
    section = Section("promql", "PromQL")
    node_version, _, victoria_version = versions()
    section.versions = [node_version, victoria_version]
    servers = max(1, context.hosts // HOSTS_PER_SERVER)
    minutes = context.hours * WRITTEN_MINUTES_PER_HOUR
    section.text(
        f"Data: {servers:,} servers and {servers * data.PODS_PER_SERVER:,} pods, which live for two hours on average; "
        f"queries read up to {context.hours} h of them, or 30 times as much of the traffic; "
        f"the timed writes are {minutes} scrapes, in requests of {SAMPLES_PER_REQUEST:,} samples."
    )

    with context.servers() as start:
        targets = [Target(start(Node), f"/prometheus/{DATABASE}"), Target(start(VictoriaMetrics), "")]
        restart_empty(targets)
        load_history(targets, servers, context.hours * data.HOUR_S)
        rows = compare_queries(section, targets, context.repetitions)

        restart_empty(targets)
        rows.append(compare_writes(section, targets, servers, minutes))
    section.table(HEADER, rows)
    return section


def restart_empty(targets: Sequence[Target]) -> None:
    for target in targets:
        target.server.restart_empty()
    Client(targets[0].server).query(f"CREATE DATABASE {DATABASE}")


def load_history(targets: Sequence[Target], servers: int, span_s: int) -> None:
    old, recent = [], []
    border_ms = (data.END_S - RECENT_S) * 1000
    for series in data.history(servers, span_s):
        old.append(encode_series(series.labels, (sample for sample in series.samples if sample[0] < border_ms)))
        recent.append(encode_series(series.labels, (sample for sample in series.samples if sample[0] >= border_ms)))

    for target in targets:
        target.write(bodies(old, HISTORY_SERIES_PER_REQUEST))
        target.compact()
        target.write(bodies(recent, SAMPLES_PER_REQUEST))
        target.server.await_idle()


def compare_queries(section: Section, targets: Sequence[Target], repetitions: int) -> list[tuple[str, ...]]:
    rows: list[tuple[str, ...]] = []
    ratios = []
    for panel in PANELS:
        our_count, their_count = (target.count_results(panel) for target in targets)
        if our_count == 0 or not math.isclose(our_count, their_count, rel_tol=SERIES_COUNT_TOLERANCE):
            section.fail(f"{panel.label}: the node has {our_count} results, and VictoriaMetrics {their_count}")

        turns = [[target.time_query(panel) for target in targets] for _ in range(repetitions)]
        ours, theirs = (statistics.median(seconds) for seconds in zip(*turns, strict=True))
        ratios.append(theirs / ours)
        rows.append((f"{panel.label}, ms", f"{ours * 1e3:,.2f}", f"{theirs * 1e3:,.2f}", f"{theirs / ours:.2f}"))
    return [*rows, (f"Geometric mean of these {len(ratios)}", "", "", f"{statistics.geometric_mean(ratios):.2f}")]


def compare_writes(section: Section, targets: Sequence[Target], servers: int, minutes: int) -> tuple[str, ...]:
    """The CPU time includes the flush and the compaction of the samples."""
    samples = list(data.scrapes(servers, minutes))
    requests = list(bodies(samples, SAMPLES_PER_REQUEST))
    living_pods = rule("The pods at the end", data.POD_COUNTERS[0])

    microseconds = []
    for target in targets:
        before = target.cpu_seconds()
        target.write(requests)
        target.compact()
        microseconds.append((target.cpu_seconds() - before) / len(samples) * 1e6)
        if target.count_results(living_pods) != servers * data.PODS_PER_SERVER:
            section.fail(f"{target.server.name} has another number of pods than were written")

    ours, theirs = microseconds
    return "Remote write with pod churn, µs per sample", f"{ours:.2f}", f"{theirs:.2f}", f"{theirs / ours:.2f}"
