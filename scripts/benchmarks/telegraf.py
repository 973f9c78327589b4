"""Writes in the shape of Telegraf's: small gzip requests, each with a few lines of many measurements.

The lines are generated, and Telegraf does not run. They have no strings, which VictoriaMetrics cannot store.
"""

import random
from collections.abc import Iterator
from dataclasses import dataclass

from . import steady_writes
from .context import Context
from .devops import SEED, START_S, STEP_S
from .report import Section
from .steady_writes import Writes, lines_file


@dataclass(frozen=True)
class Plugin:
    measurement: str
    # On each host.
    series: int
    # Besides `host`.
    tags: tuple[str, ...]
    floats: int
    integers: int


CONTAINER_TAGS = ("container_image", "container_name", "container_status", "container_version", "engine_host")
PLUGINS = (
    Plugin("cpu", 9, ("cpu",), 10, 0),
    Plugin("disk", 4, ("device", "fstype", "mode", "path"), 2, 6),
    Plugin("diskio", 5, ("name",), 0, 11),
    Plugin("mem", 1, (), 2, 32),
    Plugin("swap", 1, (), 1, 5),
    Plugin("system", 1, (), 3, 3),
    Plugin("kernel", 1, (), 0, 5),
    Plugin("processes", 1, (), 0, 11),
    Plugin("net", 3, ("interface",), 0, 9),
    Plugin("netstat", 1, (), 0, 13),
    Plugin("docker_container_cpu", 6, CONTAINER_TAGS, 1, 7),
    Plugin("docker_container_mem", 6, CONTAINER_TAGS, 1, 20),
    Plugin("docker_container_net", 6, CONTAINER_TAGS, 0, 8),
    Plugin("procstat", 4, ("pattern", "process_name", "user"), 2, 30),
    Plugin("nginx", 1, ("port", "server"), 0, 7),
)
REPORT_LINES = sum(plugin.series for plugin in PLUGINS)
QUANTITIES = ("bytes", "packets", "errors", "time", "pages", "requests")
QUALIFIERS = ("total", "used", "free", "active", "dropped", "waiting")
FIELD_NAMES = [f"{quantity}_{qualifier}" for quantity in QUANTITIES for qualifier in QUALIFIERS]
# How much the integer fields of a line grow in a step. Many of a real host's stay at 0.
GROWTHS = (10**6, 0, 100, 0, 10**4)


def run(context: Context) -> Section:
    hosts, minutes = context.hosts, context.telegraf_minutes
    section = Section("telegraf", f"Telegraf's writes: {hosts} hosts, {minutes} minutes")
    section.text(
        f"Every {STEP_S} s, each host sends a gzip request with {REPORT_LINES} lines of {len(PLUGINS)} measurements. "
        "There is a connection for each host."
    )

    steps = range(1, 1 + minutes * 60 // STEP_S)
    first = lines_file(context, f"telegraf-{hosts}-first.txt", reports(hosts, range(1)))
    timed = lines_file(context, f"telegraf-{hosts}-{minutes}.txt", reports(hosts, steps))
    steady_writes.compare(context, section, Writes(first, timed, hosts, REPORT_LINES, ("gzip",)))
    return section


def reports(hosts: int, steps: range) -> Iterator[str]:
    rng = random.Random(SEED + steps.start)
    series = [
        (plugin, series_key(plugin, host, instance))
        for host in range(hosts)
        for plugin in PLUGINS
        for instance in range(plugin.series)
    ]

    for step in steps:
        time_ns = (START_S + step * STEP_S) * 10**9
        for number, (plugin, key) in enumerate(series):
            # Counters have grown for another time in each series.
            yield f"{key} {field_set(rng, plugin, age=number + step)} {time_ns}"


def series_key(plugin: Plugin, host: int, instance: int) -> str:
    tags = {tag: f"{tag}-{instance}" for tag in plugin.tags} | {"host": f"web-{host:04}.example.test"}
    return ",".join([plugin.measurement, *(f"{tag}={value}" for tag, value in sorted(tags.items()))])


def field_set(rng: random.Random, plugin: Plugin, age: int) -> str:
    floats = [repr(rng.uniform(0.01, 100)) for _ in range(plugin.floats)]
    integers = [f"{int((age + rng.random()) * GROWTHS[index % len(GROWTHS)])}i" for index in range(plugin.integers)]
    fields = [f"{name}={value}" for name, value in zip(FIELD_NAMES, floats + integers, strict=False)]

    # Telegraf takes the fields from a hash map, so their order changes from line to line.
    rng.shuffle(fields)
    return ",".join(fields)
