"""Graphite lines over TCP, with a template and without, beside InfluxDB.

The lines are in files, which the kernel copies to the sockets, so the sender takes next to no CPU time. Nothing is
acknowledged in this protocol. The clock therefore stops when the listener's statistics say that all points are written,
and a query then checks the count.
"""

import pathlib
import random
import socket
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import TextIO

from .context import Context
from .ports import free_address
from .report import Section, median, ratio
from .servers import Client, Influxd, Node, Server, node_version, output_of

CONNECTIONS = 4
BATCH_SIZE = 5_000
BATCH_PENDING = 10
# The default of one second would add up to that much to a run, if its last batch is not full.
BATCH_TIMEOUT = "100ms"
PLUGINS = ("cpu", "memory", "disk", "diskio", "interface", "load", "processes", "swap", "tcp", "zfs")
METRICS = ("total", "used", "free", "idle", "wait", "read", "write", "errors", "dropped", "latency")
INTERVAL_SECS = 10
START_SECS = 1_704_067_200
POLL_SECS = 0.02
# A run fails if no point is written for this long.
STALL_SECS = 60
DATABASE = "graphite"
# The heading of each workload, and its `templates` setting.
WORKLOADS = {"With a template": '["servers.* .host.measurement.field"]', "Without templates": "[]"}
HEADER = ("server", "ratio", "points/s", "server CPU, µs a point", "client CPU, % of a core")


@dataclass(frozen=True)
class Load:
    """One file of lines for each connection."""

    files: Sequence[pathlib.Path]
    points: int


@dataclass(frozen=True)
class Timing:
    seconds: float
    server_cpu_seconds: float
    client_cpu_seconds: float


class LostPointsError(Exception):
    """A server did not store all points."""


def run(context: Context) -> Section:
    section = Section("graphite", "Graphite")
    section.versions = [
        node_version(),
        " ".join(output_of(["influxd", "version"]).split()[:2]),
    ]
    load = generate_load(context)
    section.text(
        f"{load.points:,} lines with {context.hosts * len(PLUGINS) * len(METRICS):,} names over {CONNECTIONS} TCP "
        f"connections, into a new server each round. Both write batches of {BATCH_SIZE:,} points, let {BATCH_PENDING} "
        "wait, and sync each write. Without templates, each name is a measurement."
    )
    try:
        for heading, templates in WORKLOADS.items():
            timings: dict[str, list[Timing]] = {Node.name: [], Influxd.name: []}
            for turn in range(context.rounds):
                for kind in (Influxd, Node) if turn % 2 else (Node, Influxd):
                    timings[kind.name].append(measure(context, kind, templates, load))
            section.text(f"### {heading}")
            section.table(HEADER, comparison(timings, load.points))
    except LostPointsError as error:
        section.fail(f"Graphite: {error}")
    return section


def generate_load(context: Context) -> Load:
    intervals = context.graphite_minutes * 60 // INTERVAL_SECS
    files = [
        context.cached(
            f"graphite-{context.hosts}-{intervals}-{connection}-of-{CONNECTIONS}.txt",
            partial(write_lines, hosts=range(connection, context.hosts, CONNECTIONS), intervals=intervals),
        )
        for connection in range(CONNECTIONS)
    ]
    return Load(files, context.hosts * len(PLUGINS) * len(METRICS) * intervals)


def write_lines(out: TextIO, hosts: range, intervals: int) -> None:
    """Writes one value for every name, interval after interval, as a relay would forward them."""
    rng = random.Random(hosts.start)
    names = [f"servers.host_{host}.{plugin}.{metric}" for host in hosts for plugin in PLUGINS for metric in METRICS]
    for interval in range(intervals):
        seconds = START_SECS + interval * INTERVAL_SECS
        out.writelines(f"{name} {rng.randrange(10_000) / 100} {seconds}\n" for name in names)


def listener_section(address: str, templates: str, key_separator: str) -> str:
    settings = {
        "enabled": "true",
        "bind_address": f'"{address}"',
        "database": f'"{DATABASE}"',
        "batch_size": str(BATCH_SIZE),
        "batch_pending": str(BATCH_PENDING),
        "batch_timeout": f'"{BATCH_TIMEOUT}"',
        "templates": templates,
    }
    return "[[graphite]]\n" + "".join(f"{key.replace('_', key_separator)} = {text}\n" for key, text in settings.items())


def measure(context: Context, kind: type[Server], templates: str, load: Load) -> Timing:
    address = free_address()
    with context.servers() as start:
        server = start(kind, listener_section(address, templates, "-" if kind is Influxd else "_"))
        client = Client(server)
        client.query(f"CREATE DATABASE {DATABASE}")
        sockets = [connect(address) for _ in load.files]
        began, server_cpu, client_cpu = time.perf_counter(), server.cpu_seconds(), time.process_time()
        with ThreadPoolExecutor(len(sockets)) as pool:
            list(pool.map(send, sockets, load.files))
        await_points(client, load.points)
        timing = Timing(
            time.perf_counter() - began, server.cpu_seconds() - server_cpu, time.process_time() - client_cpu
        )
        found = count_values(client)
    if found != load.points:
        raise LostPointsError(f"{kind.name} has {found:,} of {load.points:,} points")
    return timing


def connect(address: str) -> socket.socket:
    """Retries, because InfluxDB answers over HTTP before it opens its other listeners."""
    host, port = address.split(":")
    deadline = time.monotonic() + STALL_SECS
    while True:
        try:
            return socket.create_connection((host, int(port)), timeout=STALL_SECS)
        except ConnectionRefusedError:
            if time.monotonic() > deadline:
                raise
            time.sleep(POLL_SECS)


def send(connection: socket.socket, path: pathlib.Path) -> None:
    with connection, path.open("rb") as file:
        connection.sendfile(file)


def await_points(client: Client, points: int) -> None:
    written, last_progress = 0, time.monotonic()
    while True:
        [listener] = client.query("SHOW STATS FOR 'graphite'")
        previous, written = written, listener["values"][0][listener["columns"].index("pointsTx")]
        if written >= points:
            return
        if written > previous:
            last_progress = time.monotonic()
        elif time.monotonic() - last_progress > STALL_SECS:
            raise LostPointsError(f"{client.name} wrote {written:,} of {points:,} points")
        time.sleep(POLL_SECS)


def count_values(client: Client) -> int:
    series = client.query("SELECT count(*) FROM /./", DATABASE)
    return sum(count or 0 for each in series for count in each["values"][0][1:])


def comparison(timings: dict[str, list[Timing]], points: int) -> list[tuple[str, ...]]:
    ours = timings[Node.name]
    return [
        (
            name,
            "" if runs is ours else ratio([b.seconds / a.seconds for a, b in zip(ours, runs, strict=True)]),
            median([points / each.seconds for each in runs], 0),
            median([each.server_cpu_seconds / points * 1e6 for each in runs], 2),
            median([each.client_cpu_seconds / each.seconds * 100 for each in runs], 0),
        )
        for name, runs in timings.items()
    ]
