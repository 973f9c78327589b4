"""A dashboard on servers that are being written to, with late points and many series that have ended.

No server is compacted by request. The history arrives in seconds, so the node is asked to flush as often as it would
have in real time. The other servers flush by size or within seconds, as they would have.
"""

import http
import itertools
import random
from collections.abc import Iterable, Iterator, Sequence

from . import panels
from .context import Context
from .devops import HOUR_S, REGIONS, SEED, START_S, STEP_S
from .panels import Panel, influxql_path, metricsql_path
from .report import Section
from .servers import Client, Influxd, Node, Server, VictoriaMetrics
from .side_by_side import BATCH_LINES, DATABASE
from .steady_writes import REST_S, WRITE_PATH
from .totals import Totals

# The default of `flush.interval_secs`.
FLUSH_INTERVAL_S = 600
# Compacting it flushes all databases, and merges no file of the others.
EMPTY_DATABASE = "empty"
# The history ends so long before the panels' ranges do, which leaves room for the writes between the queries.
LIVE_S = 120

APPLICATIONS = ("api", "auth", "billing", "search", "web")
NAMESPACES = 10
POD_LIFE_S = 180
LATE_HOST_EVERY = 20
LATE_S = 300
# Is offline for the last third of the history, and then sends its backlog.
OFFLINE_HOST = 1


class LiveInfluxd(Influxd):
    # Its default, so that a pause of the suite does not empty its cache.
    flush_after = "10m"


class Fleet:
    """The hosts. They send the same lines to all servers, and remember the totals."""

    def __init__(self, hosts: int, servers: Sequence[Server]) -> None:
        self.hosts = hosts
        self.servers = servers
        self.rng = random.Random(SEED)
        self.totals = Totals()
        self.pods: set[str] = set()

    def arrivals(self, seconds: Iterable[int]) -> Iterator[tuple[int, int]]:
        """The host and the time of each report that arrives in these seconds of the history."""
        for second in seconds:
            for host in range(self.hosts):
                delay_s = LATE_S if host % LATE_HOST_EVERY == 0 else 0
                if second >= delay_s:
                    yield host, second - delay_s

    def report(self, host: int, second: int) -> Iterator[str]:
        rng, time_ns = self.rng, (START_S + second) * 10**9
        tags = f"host=host_{host},region={REGIONS[host % len(REGIONS)]}"
        yield f"cpu,{tags} usage_user={rng.uniform(0, 80):.2f},usage_system={rng.uniform(0, 20):.2f} {time_ns}"
        yield f"mem,{tags} used_percent={rng.uniform(20, 90):.2f},cached={rng.randrange(2**33)}i {time_ns}"

        for application in APPLICATIONS:
            pod = f"{application}-{host}-{second // POD_LIFE_S}"
            self.pods.add(pod)
            key = f"pod,host=host_{host},namespace=team_{host % NAMESPACES},pod={pod}"
            yield f"{key} memory={rng.randrange(2**30)}i {time_ns}"

    def send(self, reports: Iterable[tuple[int, int]]) -> None:
        lines = itertools.chain.from_iterable(itertools.starmap(self.report, reports))
        while batch := list(itertools.islice(lines, BATCH_LINES)):
            self.totals.add(batch)
            for server in self.servers:
                write(server, batch)


def run(context: Context) -> Section:
    hosts, hours = context.hosts, context.live_hours
    section = Section("live", f"A live dashboard: {hosts} hosts, {hours} h")
    history_s = hours * HOUR_S - LIVE_S

    with context.servers() as start:
        node, influxd, victoria_metrics = servers = [start(Node), start(LiveInfluxd), start(VictoriaMetrics)]
        for server in (node, influxd):
            Client(server).query(f"CREATE DATABASE {DATABASE}")

        fleet = Fleet(hosts, servers)
        write_history(fleet, node, history_s)
        victoria_metrics.flush()
        for server in servers:
            server.await_rest(REST_S)
            server.await_idle()

        section.text(
            f"{fleet.totals.rows:,} rows and {len(fleet.pods):,} series of pods, each of which lives for "
            f"{POD_LIFE_S // 60} minutes. One host in {LATE_HOST_EVERY} is {LATE_S // 60} minutes late, and another "
            "has just sent a third of its history. One host's report is written before each pair of queries."
        )
        arrivals = fleet.arrivals(itertools.count(history_s, STEP_S))

        def write_next_report() -> None:
            fleet.send([next(arrivals)])
            victoria_metrics.flush()

        queries, peers = dashboard(hours), [influxd, victoria_metrics]
        panels.compare(section, queries, node, peers, write_next_report)

        # Again, now that all writes have arrived.
        for panel, peer in itertools.product(queries, peers):
            panels.check_results(section, panel, node, peer)
        for server in servers:
            fleet.totals.check(section, server)

    return section


def write_history(fleet: Fleet, node: Server, history_s: int) -> None:
    """Leaves the last minutes and the backlog in the node's memory."""
    Client(node).query(f"CREATE DATABASE {EMPTY_DATABASE}")
    offline_from_s = history_s * 2 // 3
    backlog: list[tuple[int, int]] = []

    for start_s in range(0, history_s, FLUSH_INTERVAL_S):
        Client(node).compact(EMPTY_DATABASE)

        reports: list[tuple[int, int]] = []
        for host, second in fleet.arrivals(range(start_s, min(start_s + FLUSH_INTERVAL_S, history_s), STEP_S)):
            is_offline = host == OFFLINE_HOST and second >= offline_from_s
            (backlog if is_offline else reports).append((host, second))
        fleet.send(reports)

    fleet.send(backlog)


def write(server: Server, lines: Sequence[str]) -> None:
    connection = Client(server).connection
    connection.request("POST", WRITE_PATH, "\n".join(lines).encode())
    response = connection.getresponse()
    body = response.read()
    connection.close()

    if response.status != http.HTTPStatus.NO_CONTENT:
        raise SystemExit(f"{server.name}: a write failed: {response.status} {body[:200]!r}")


def dashboard(hours: int) -> list[Panel]:
    end_s, whole_s = START_S + hours * HOUR_S, hours * HOUR_S

    def panel(name: str, range_s: int, interval_s: int, influxql: str, metricsql: str) -> Panel:
        start_s = end_s - range_s
        statement = influxql.replace("$range", f"time >= {start_s}s AND time < {end_s}s")
        return Panel(name, influxql_path(statement), metricsql_path(metricsql, start_s, end_s, interval_s))

    offline = f"host_{OFFLINE_HOST}"
    return [
        panel(
            f"CPU of the host with the backlog, {hours} h",
            whole_s,
            60,
            f"SELECT mean(usage_user) FROM cpu WHERE host = '{offline}' AND $range GROUP BY time(1m)",
            f'avg_over_time(cpu_usage_user{{host="{offline}"}}[1m])',
        ),
        panel(
            "CPU of each host, 1 h",
            HOUR_S,
            60,
            "SELECT mean(usage_user) FROM cpu WHERE $range GROUP BY time(1m), host",
            "avg_over_time(cpu_usage_user[1m])",
        ),
        panel(
            f"peak memory per region, {hours} h",
            whole_s,
            300,
            "SELECT max(used_percent) FROM mem WHERE $range GROUP BY time(5m), region",
            "max(max_over_time(mem_used_percent[5m])) by (region)",
        ),
        panel(
            "current memory of each host",
            HOUR_S,
            HOUR_S,
            "SELECT last(used_percent) FROM mem WHERE $range GROUP BY host",
            "last_over_time(mem_used_percent[1h])",
        ),
        panel(
            "memory of each pod, 15 minutes",
            900,
            60,
            "SELECT max(memory) FROM pod WHERE $range GROUP BY time(1m), pod fill(none)",
            "max(max_over_time(pod_memory[1m])) by (pod)",
        ),
        panel(
            "pods that match a pattern, 15 minutes",
            900,
            60,
            "SELECT max(memory) FROM pod WHERE pod =~ /^api-/ AND $range GROUP BY time(1m), pod fill(none)",
            'max(max_over_time(pod_memory{pod=~"api-.*"}[1m])) by (pod)',
        ),
        panel(
            f"peak of all pods per namespace, {hours} h",
            whole_s,
            300,
            "SELECT max(memory) FROM pod WHERE $range GROUP BY time(5m), namespace",
            "max(max_over_time(pod_memory[5m])) by (namespace)",
        ),
    ]
