"""Data that is less regular than that of TSBS: nanosecond times, decimals, strings, booleans and missing fields.

VictoriaMetrics stores neither strings nor nanoseconds. It is compared with a second node, on the same points without
their strings and with times in whole milliseconds.
"""

import functools
import heapq
import pathlib
import random
from collections.abc import Callable, Iterator, Sequence
from typing import TextIO

from . import panels
from .context import Context, paired
from .devops import HOUR_S, REGIONS, SEED, START_S, STEP_S
from .ingest import comparison
from .panels import Panel, influxql_path, metricsql_path
from .report import Section
from .servers import FULLY_COMPACTED, Client, Influxd, Node, Server, VictoriaMetrics, load
from .side_by_side import BATCH_LINES, CONNECTIONS, DATABASE

SERVICES = ("api", "auth", "billing", "search", "web")
STATES = ("ok", "slow", "degraded", "failing")
STATE_WEIGHTS = (90, 6, 3, 1)
ERRORS = ("upstream timed out", "connection reset by peer", "too many open files", "certificate has expired")

# The time in nanoseconds, the series key, and the fields in line protocol.
Point = tuple[int, str, list[str]]


def run(context: Context) -> Section:
    section = Section("realistic", f"Realistic data: {context.hosts} hosts, {context.hours} h")
    section.text(
        f"Each host reports at random times, every {STEP_S} s on average: three decimals, two integers, a boolean and "
        f"two strings, some of which are missing. Batches of {BATCH_LINES:,} lines over {CONNECTIONS} connections, "
        "into new servers each round. Queries and sizes are measured on compacted files."
    )
    queries = dashboard(context.hours)
    section.text("### All fields")
    compare(context, section, points_file(context, False), (Influxd, FULLY_COMPACTED), queries)
    section.text("### Without strings and nanoseconds")
    numeric_queries = [query for query in queries if query.metricsql_path]
    compare(context, section, points_file(context, True), (VictoriaMetrics,), numeric_queries)
    return section


def compare(
    context: Context, section: Section, file: pathlib.Path, peer_arguments: Sequence[object], queries: Sequence[Panel]
) -> None:
    with context.servers() as start:
        node, peer = servers = [start(Node), start(*peer_arguments)]
        loads = paired(servers, context.rounds, functools.partial(load_into_empty, file=file))
        section.table(*comparison(loads, "rows/s"))
        Client(node).compact(DATABASE)
        if isinstance(peer, VictoriaMetrics):
            peer.compact()
        peer.await_rest()
        rows, values = count_rows_and_values(file)
        for server in servers:
            if not isinstance(server, VictoriaMetrics) and Client(server).count("cpu", "service", DATABASE) != rows:
                section.fail(f"{server.name} does not have all {rows:,} rows")
        section.text(f"{rows:,} rows with {values:,} values.")
        ours, theirs = node.data_bytes(), peer.data_bytes()
        sizes = [(node.name, f"{ours / values:.3f}", ""), (peer.name, f"{theirs / values:.3f}", f"{theirs / ours:.2f}")]
        section.table(("server", "bytes per value", "size ratio"), sizes)
        panels.compare(section, queries, node, [peer])


def load_into_empty(server: Server, turn: int, file: pathlib.Path) -> object:
    if turn:
        server.restart_empty()
    if not isinstance(server, VictoriaMetrics):
        Client(server).query(f"CREATE DATABASE {DATABASE}")
    return load(server, f"/write?db={DATABASE}", file, CONNECTIONS, BATCH_LINES)


def count_rows_and_values(file: pathlib.Path) -> tuple[int, int]:
    text = file.read_bytes()
    rows = text.count(b"\n")
    # Each row has three tags, and no string contains an equals sign.
    return rows, text.count(b"=") - 3 * rows


def points_file(context: Context, is_numeric: bool) -> pathlib.Path:
    name = f"realistic-{context.hosts}-{context.hours}{'-numeric' if is_numeric else ''}.txt"
    write: Callable[[TextIO], None] = functools.partial(
        write_points, hosts=context.hosts, hours=context.hours, is_numeric=is_numeric
    )
    return pathlib.Path(context.cached(name, write))


def write_points(out: TextIO, hosts: int, hours: int, is_numeric: bool) -> None:
    for time_ns, key, fields in heapq.merge(*(host_points(host, hours) for host in range(hosts))):
        if is_numeric:
            time_ns -= time_ns % 10**6
            fields = [field for field in fields if not field.endswith('"')]
        out.write(f"{key} {','.join(fields)} {time_ns}\n")


def host_points(host: int, hours: int) -> Iterator[Point]:
    rng = random.Random(SEED + host)
    key = f"service,host=host_{host},region={rng.choice(REGIONS)},role={rng.choice(SERVICES)}"
    cpu, temperature, sent, state = rng.uniform(5, 60), rng.uniform(35, 60), rng.randrange(10**12), STATES[0]
    time_ns, end_ns = START_S * 10**9, (START_S + hours * HOUR_S) * 10**9
    # A second at least, so that two points never share a millisecond.
    while (time_ns := time_ns + 10**9 + int(rng.expovariate(1 / (STEP_S - 1)) * 1e9)) < end_ns:
        cpu = min(100.0, max(0.0, cpu + rng.gauss(0, 2)))
        sent += int(rng.lognormvariate(11, 1))
        if rng.random() < 0.05:
            [state] = rng.choices(STATES, STATE_WEIGHTS)
        fields = [f"cpu={cpu:.2f}", f"bytes_sent={sent}i", f'state="{state}"', f"healthy={state == STATES[0]}"]
        if rng.random() < 0.9:
            fields += [f"latency_ms={rng.lognormvariate(3, 0.8):.3f}", f"requests={1 + int(rng.expovariate(0.02))}i"]
        # Only some hosts have a sensor.
        if host % 3 == 0:
            temperature += rng.gauss(0, 0.1)
            fields.append(f"temperature={temperature:.1f}")
        if state != STATES[0] and rng.random() < 0.3:
            fields.append(f'error="{rng.choice(ERRORS)} (request {rng.getrandbits(48):012x})"')
        yield time_ns, key, fields


def dashboard(hours: int) -> list[Panel]:
    end_s = START_S + hours * HOUR_S
    last_hour_s = end_s - HOUR_S
    hour, whole = (f"time >= {start_s}s AND time < {end_s}s" for start_s in (last_hour_s, START_S))

    def panel(name: str, statement: str, metricsql: str = "") -> Panel:
        return Panel(name, influxql_path(statement), metricsql)

    return [
        panel(
            "highest CPU of one host per minute, 1 h",
            f"SELECT max(cpu) FROM service WHERE host = 'host_0' AND {hour} GROUP BY time(1m)",
            metricsql_path('max_over_time(service_cpu{host="host_0"}[1m])', last_hour_s, end_s, 60),
        ),
        panel(
            "mean latency per host and hour",
            f"SELECT mean(latency_ms) FROM service WHERE {whole} GROUP BY time(1h), host",
            metricsql_path("avg_over_time(service_latency_ms[1h])", START_S, end_s, HOUR_S),
        ),
        panel(
            "requests per role and 5 minutes",
            f"SELECT sum(requests) FROM service WHERE {whole} GROUP BY time(5m), role",
            metricsql_path("sum(sum_over_time(service_requests[5m])) by (role)", START_S, end_s, 300),
        ),
        panel(
            "95th percentile of latency per region, 1 h",
            f"SELECT percentile(latency_ms, 95) FROM service WHERE {hour} GROUP BY time(5m), region",
        ),
        panel(
            "rate of a counter per host, 1 h",
            f"SELECT non_negative_derivative(max(bytes_sent), 1s) FROM service WHERE {hour} GROUP BY time(1m), host",
        ),
        panel(
            "unhealthy reports per region and hour",
            f"SELECT count(cpu) FROM service WHERE healthy = false AND {whole} GROUP BY time(1h), region",
        ),
        panel("current state of each host", "SELECT last(state) FROM service GROUP BY host"),
        panel(
            "errors that match a pattern",
            f"SELECT error, host FROM service WHERE error =~ /timed out/ AND {whole} ORDER BY time DESC LIMIT 100",
        ),
        panel("all fields of one host, 1 h", f"SELECT * FROM service WHERE host = 'host_0' AND {hour}"),
    ]
