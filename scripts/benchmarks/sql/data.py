"""The seeded data sets of the part `sql`: a fleet of hosts, a measurement with many series, and one with many days."""

import math
import random
from array import array
from collections.abc import Iterable, Iterator
from itertools import islice

from ..formats import packed, send
from ..generate import REGIONS, START_NS
from ..servers import Client, Node

SEED = 1
DATABASE = "bench"
WRITE_PATH = f"/write?db={DATABASE}&precision=s"
START_S = START_NS // 10**9
HOUR_S = 3_600
DAY_S = 86_400
CPU_STEP_S = 10
MEM_STEP_S = 60
EVENTS_PER_HOST_AND_DAY = 4
BATCH_LINES = 10_000
# Every data set has a point of this host every 10 s during these hours.
PANEL_HOST = "host_1"
PANEL_SECONDS = range(START_S + 7 * HOUR_S, START_S + 9 * HOUR_S, CPU_STEP_S)
ARCHIVE_HOSTS = 10
ARCHIVE_OFFSETS_S = range(0, DAY_S, 6 * HOUR_S)
# A flush with more sparse days than this combines them into wider files.
DAYS_PER_FLUSH = 2


class Gauge:
    """A percentage that drifts around its own level, with noise.

    The values have full precision, as Telegraf's do, and never reach 0 or 100. So rankings have no ties, which two
    engines could break differently.
    """

    def __init__(self, rng: random.Random, level: float, noise: float) -> None:
        self.rng = rng
        # The logit of the percentage is the sum of the level, the drift and the noise.
        self.level = level + rng.uniform(-0.7, 0.7)
        self.drift = 0.0
        self.noise = noise

    def take(self, count: int) -> "array[float]":
        uniform, level, drift, noise = self.rng.random, self.level, self.drift, self.noise
        values = array("d")
        for _ in range(count):
            drift = 0.995 * drift + 0.3 * (uniform() - 0.5)
            values.append(100 / (1 + math.exp(-level - drift - noise * (uniform() - 0.5))))
        self.drift = drift
        return values


def write_fleet(node: Node, hosts: int, days: int) -> dict[str, int]:
    """Writes `cpu`, `mem` and `events`, day by day. Returns the number of rows of each."""
    rng = random.Random(SEED)
    cpu = [{"usage_user": Gauge(rng, -0.6, 0.8), "usage_system": Gauge(rng, -3, 0.8)} for _ in range(hosts)]
    mem = [{"used_percent": Gauge(rng, 0.3, 0.05)} for _ in range(hosts)]
    for day in range(days):
        bodies = [*day_of_gauges("cpu", cpu, day, CPU_STEP_S), *day_of_gauges("mem", mem, day, MEM_STEP_S)]
        send(node, WRITE_PATH, bodies, "application/x-msgpack")
        write_lines(node, day_of_events(rng, hosts, day))
    per_day = {"cpu": DAY_S // CPU_STEP_S, "mem": DAY_S // MEM_STEP_S, "events": EVENTS_PER_HOST_AND_DAY}
    return {measurement: rows * hosts * days for measurement, rows in per_day.items()}


def day_of_gauges(measurement: str, hosts: list[dict[str, Gauge]], day: int, step_s: int) -> Iterator[bytes]:
    """Yields one MessagePack body for each host."""
    seconds = array("q", range(START_S + day * DAY_S, START_S + (day + 1) * DAY_S, step_s))
    for host, gauges in enumerate(hosts):
        tags = {"host": f"host_{host}", "region": REGIONS[host % len(REGIONS)]}
        fields = {name: {"type": "f64", "data": gauge.take(len(seconds)).tobytes()} for name, gauge in gauges.items()}
        yield packed({"measurement": measurement, "tags": tags, "fields": fields, "timestamps": seconds.tobytes()})


def day_of_events(rng: random.Random, hosts: int, day: int) -> Iterator[str]:
    """Yields mostly deployments, some restarts, and a few kills for lack of memory."""
    for number, second in enumerate(rng.sample(range(DAY_S), hosts * EVENTS_PER_HOST_AND_DAY)):
        kind = "oom" if number % 100 == 0 else "restart" if number % 5 == 0 else "deploy"
        version = f"1.{day}.{second // (6 * HOUR_S)}"
        host = f"host_{rng.randrange(hosts)}"
        yield f'events,host={host},kind={kind} version="{version}" {START_S + day * DAY_S + second}'


def write_many_series(node: Node, series: int) -> None:
    """Writes the panel's host, and one point of every other host in the same hours."""
    rng = random.Random(SEED)
    write_lines(node, (cpu_line(rng, f"host_{host}", rng.choice(PANEL_SECONDS)) for host in range(series)))
    write_lines(node, (cpu_line(rng, PANEL_HOST, second) for second in PANEL_SECONDS))


def write_archive(node: Node, days: int) -> None:
    """Writes a file for each of many days, with the panel's day in the middle. The node's compaction must be off."""
    rng, client = random.Random(SEED), Client(node)
    client.query("CREATE DATABASE empty")
    write_lines(node, (cpu_line(rng, PANEL_HOST, second) for second in PANEL_SECONDS))
    # The panel's day comes first, so that all its points are in one flush.
    starts = [START_S + day * DAY_S for day in sorted(range(-(days // 2), days - days // 2), key=bool)]
    hosts = [f"host_{host}" for host in range(ARCHIVE_HOSTS)]
    for at in range(0, days, DAYS_PER_FLUSH):
        seconds = [start + offset for start in starts[at : at + DAYS_PER_FLUSH] for offset in ARCHIVE_OFFSETS_S]
        write_lines(node, (cpu_line(rng, host, second) for second in seconds for host in hosts))
        # Compacting any database flushes all of them.
        client.compact("empty")


def cpu_line(rng: random.Random, host: str, second: int) -> str:
    return f"cpu,host={host} usage_user={rng.uniform(0, 100)} {second}"


def write_lines(node: Node, lines: Iterable[str]) -> None:
    remaining = iter(lines)
    bodies = []
    while batch := list(islice(remaining, BATCH_LINES)):
        bodies.append("\n".join(batch).encode())
    send(node, WRITE_PATH, bodies, "text/plain")
