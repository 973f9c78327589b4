"""The part `paired`: the same queries on two builds, to show that a change has made none of them slower.

Requests alternate between the builds. Both are restarted each round, because two processes of the same program can
differ by a few percent for as long as they run.
"""

import itertools
import os
import random
import statistics
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from . import devops, interleave, panels
from .context import Context
from .report import Section
from .servers import Client, Node, load, node_version
from .side_by_side import BATCH_LINES, CONNECTIONS, DATABASE, QUERY_SEED

BASELINE_VARIABLE = "BENCH_BASELINE"
MAX_RELATIVE_TIME = 1.03
# Of each kind of query, with different hosts and times.
STATEMENTS = 200
# For one kind of query in one round.
BUDGET_S = 0.35
# A slow query fits into the budget too few times to show a difference of 3 %.
MIN_TURNS = 40
# This database is written anew after each start, so its points are in memory.
RECENT_DATABASE = "recent"
RECENT_HOURS = 2
HEADER = ("query", "relative time", "lowest round", "highest round", "this build, ms", "baseline, ms", "requests")


class BaselineNode(Node):
    name = "the baseline"
    program_variable = BASELINE_VARIABLE


@dataclass
class QueryTimes:
    current: list[float] = field(default_factory=list)
    baseline: list[float] = field(default_factory=list)
    round_ratios: list[float] = field(default_factory=list)

    def relative(self) -> float:
        return statistics.median(self.round_ratios)


def run(context: Context) -> Section:
    section = Section("paired", "Against another build")
    section.versions = [node_version(), f"baseline {node_version(BASELINE_VARIABLE)}"]
    rounds = 2 * context.rounds + 1
    section.text(
        f"{context.hosts} hosts, {context.hours} h in compacted files, and {RECENT_HOURS} h in memory. The relative "
        f"time is the median of {rounds} rounds; above 1, this build is slower. The limit is {MAX_RELATIVE_TIME}."
    )
    paths = query_paths(context.hosts, context.hours)
    times = {name: QueryTimes() for name in paths}
    with context.servers() as start:
        nodes = [start(Node), start(BaselineNode)]
        for node in nodes:
            write(context, node, DATABASE, context.hours)
            Client(node).compact(DATABASE)
        for turn in range(rounds):
            restart(context, nodes[::-1] if turn % 2 else nodes)
            for name, all_paths in paths.items():
                # Each round starts at another statement. Its first one also warms the caches.
                offset = turn * STATEMENTS // rounds
                panels.check_results(section, panels.Panel(name, all_paths[offset], may_be_empty=True), *nodes)
                turns = ((path, path) for path in itertools.islice(itertools.cycle(all_paths), offset, None))
                current, baseline = interleave.measure(nodes, turns, BUDGET_S, MIN_TURNS)
                times[name].current += current
                times[name].baseline += baseline
                times[name].round_ratios.append(interleave.median_ratio(current, baseline))
            if section.failures:
                return section
    report(section, times)
    return section


def write(context: Context, node: Node, database: str, hours: int) -> None:
    Client(node).query(f"CREATE DATABASE {database}")
    load(node, f"/write?db={database}", devops.points_file(context, hours), CONNECTIONS, BATCH_LINES)


def restart(context: Context, nodes: Sequence[Node]) -> None:
    for node in nodes:
        Client(node).query(f"DROP DATABASE {RECENT_DATABASE}")
        node.stop()
        node.start()
        write(context, node, RECENT_DATABASE, RECENT_HOURS)
    nodes[-1].await_idle()


def query_paths(hosts: int, hours: int) -> dict[str, list[str]]:
    rng = random.Random(QUERY_SEED)
    paths: dict[str, list[str]] = {}
    for _ in range(STATEMENTS):
        for name, statement in (*devops.queries(rng, hosts, hours).items(), *short_aggregates(rng, hosts, hours)):
            paths.setdefault(name, []).append(panels.influxql_path(statement))
        for name, statement in itertools.islice(short_aggregates(rng, hosts, RECENT_HOURS), 3):
            paths.setdefault(f"{name}, in memory", []).append(panels.influxql_path(statement, RECENT_DATABASE))
    return paths


def short_aggregates(rng: random.Random, hosts: int, hours: int) -> Iterator[tuple[str, str]]:
    """Aggregates that gain little or nothing from summaries, but pay for considering them."""

    def window(minutes: int) -> str:
        start_s = devops.START_S + rng.randrange(max(1, hours * devops.HOUR_S - minutes * 60))
        return f"time >= {start_s}s AND time <= {start_s + minutes * 60}s"

    host, mean = f"hostname = 'host_{rng.randrange(hosts)}'", "SELECT mean(usage_user) FROM cpu WHERE"
    yield "mean of one host, 5 min", f"{mean} {host} AND {window(5)}"
    yield "mean of one host, 1 h", f"{mean} {host} AND {window(60)}"
    yield "mean by host and minute, 15 min", f"{mean} {window(15)} GROUP BY time(1m), hostname"
    yield "mean by host, 1 h", f"{mean} {window(60)} GROUP BY hostname"
    yield "mean of one host by hour, 3 h", f"{mean} {host} AND {window(180)} GROUP BY time(1h)"
    yield "mean with a field condition, 6 h", f"{mean} usage_system > 50 AND {window(360)} GROUP BY time(1h)"
    yield "max(*) by region, 30 min", f"SELECT max(*) FROM cpu WHERE {window(30)} GROUP BY time(15m), region"


def report(section: Section, times: dict[str, QueryTimes]) -> None:
    rows = []
    for name, query in times.items():
        ratios = (f"{ratio:.3f}" for ratio in (query.relative(), min(query.round_ratios), max(query.round_ratios)))
        medians = (interleave.median_ms(seconds) for seconds in (query.current, query.baseline))
        rows.append((name, *ratios, *medians, f"{len(query.current):,}"))
    section.table(HEADER, rows)
    section.text(f"Geometric mean: {statistics.geometric_mean(query.relative() for query in times.values()):.3f}.")
    slower = [name for name, query in times.items() if query.relative() > MAX_RELATIVE_TIME]
    if slower:
        section.fail(f"More than {MAX_RELATIVE_TIME - 1:.0%} slower than the baseline: {'; '.join(slower)}")


def baseline_error() -> str | None:
    """Returns why the part cannot run."""
    program = os.environ.get(BASELINE_VARIABLE)
    if not program:
        return f"the part paired needs {BASELINE_VARIABLE}, the path of another build of hyperbytedb"
    if not (os.path.isfile(program) and os.access(program, os.X_OK)):
        return f"{BASELINE_VARIABLE}: {program} is not an executable file"
    return None
