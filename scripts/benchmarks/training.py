"""What users do, for scripts/tune, which counts what code that takes."""

import os
import pathlib
import random
import time

from . import clients, generate, small_writes, tsbs, wide
from .cluster import await_rows, make, members
from .context import Context
from .ingest import BATCH, CONNECTIONS
from .servers import Client, Node, load

# A test of scripts/tune runs every step, but only this much of the load.
PERCENT = int(os.environ.get("TRAINING_PERCENT", 100))
HOURS = 24
HOUR = generate.during(1, 2)
DAY = generate.during(0, HOURS)
# How often each is asked, and what.
OFTEN = [
    (2_000, f"SELECT max(usage_user) FROM cpu WHERE hostname = 'host_7' AND {HOUR} GROUP BY time(1m)"),
    (500, f"SELECT mean(usage_user), mean(usage_system) FROM cpu WHERE hostname =~ /host_1./ AND {HOUR} GROUP BY time(1m), hostname"),
    (500, f"SELECT usage_user, usage_system FROM cpu WHERE hostname = 'host_3' AND {HOUR}"),
    (500, "SHOW TAG VALUES FROM cpu WITH KEY = hostname"),
    (500, "SHOW MEASUREMENTS"),
    (500, "SHOW SERIES FROM cpu"),
    (200, "SELECT last(usage_user) FROM cpu GROUP BY hostname"),
    (50, f"SELECT {clients.MEANS} FROM cpu WHERE {generate.during(0, 12)} GROUP BY time(1h), hostname"),
    (20, f"SELECT mean(usage_user) FROM cpu WHERE {DAY} GROUP BY time(1m), region fill(none)"),
]
FUNCTIONS = [
    *("count({})", "sum({})", "min({})", "max({})", "first({})", "last({})", "mean({})", "median({})", "mode({})"),
    *("spread({})", "stddev({})", "integral({})", "distinct({})", "percentile({}, 90)", "top({}, 3)", "bottom({}, 3)"),
    *("sample({}, 3)", "cumulative_sum(sum({}))", "difference(max({}))", "non_negative_derivative(max({}), 1s)"),
    *("moving_average(mean({}), 3)", "elapsed(first({}), 1s)", "abs(last({})) * 2 + 1"),
]
# What is never counted is compiled to be small, not to be fast.
SELDOM = [
    *(statement for _, statement, _ in wide.QUERIES),
    *(f"SELECT {call.format('usage_user')} FROM cpu WHERE {DAY} GROUP BY time(10m), region" for call in FUNCTIONS),
    *(f"SELECT {call.format('f1')} FROM gauge GROUP BY time(10m)" for call in FUNCTIONS),
    f"SELECT max(usage_user), min(usage_idle) FROM cpu WHERE {DAY} GROUP BY time(5m), hostname fill(previous) LIMIT 5",
    f"SELECT mean(usage_user) FROM cpu WHERE {DAY} AND region =~ /^eu/ GROUP BY time(5m) fill(linear) ORDER BY time DESC LIMIT 9",
    "SELECT f1 / f2, f3 FROM gauge WHERE f0 < 50.5 OR f4 >= 99",
    "SELECT count(state), last(state), last(is_up) FROM event GROUP BY host",
    "SELECT * FROM event WHERE state = 'state 7' OR is_up = false",
    *("SHOW TAG KEYS", "SHOW FIELD KEYS", "SHOW RETENTION POLICIES", "SHOW SERIES CARDINALITY", "SHOW DATABASES"),
    "SHOW TAG VALUES WITH KEY IN (region, rack) WHERE hostname =~ /host_1/ LIMIT 9",
]


def main():
    context = Context(pathlib.Path(os.environ["BENCH_CACHE"]))
    context = context.replace(hosts=max(10, share(context.hosts)))
    files = [
        context.cached(f"training-{context.hosts}-{HOURS}.txt", lambda out: generate.cpu(out, context.hosts, HOURS)),
        context.cached("training-decimals.txt", lambda out: generate.decimals(out, 20, 5_000)),
        context.cached("training-events.txt", events),
    ]
    lines = small_writes.lines(context)
    with context.servers() as start:
        node = start(Node)
        Client(node).query("CREATE DATABASE bench")
        write(node, files, lines)
        seldom = [(3, statement) for statement in SELDOM]
        # In memory, then in files.
        ask(node, OFTEN + seldom)
        ask_with_gzip(node, context.hosts)
        Client(node).compact("bench")
        ask(node, OFTEN + seldom)
        ask_with_gzip(node, context.hosts)
        # Counters are written when a process ends well; the next one finds points in the log alone.
        node.stop()
        node.start()
        load(node, "/write?db=bench", files[0], CONNECTIONS, BATCH)
        node.kill()
        node.start()
        node.stop()
    with context.servers() as start, members(start) as nodes:
        make(nodes, "bench")
        rows = write(nodes[0], files, lines)
        await_rows(nodes, "bench", rows)
        load(nodes[1], "/write?db=bench", lines, small_writes.CLIENTS, 1)
        ask(nodes[2], OFTEN)
        for node in nodes:
            node.stop()
            node.replicator.stop()


def share(count):
    return max(1, count * PERCENT // 100)


def events(out):
    """Texts and truths."""
    for point in range(20_000):
        time_ns = generate.START_NS + point * 10**9
        out.write(f'event,host=h{point % 20} state="state {point % 11}",is_up={point % 7 > 0} {time_ns}\n')


def write(node, files, lines):
    """Single lines, small and large batches, plain and compressed; returns how many rows `cpu` has."""
    for _ in range(share(5)):
        load(node, "/write?db=bench", lines, small_writes.CLIENTS, 1)
    load(node, "/write?db=bench", lines, CONNECTIONS, 100)
    for file in reversed(files):
        load(node, "/write?db=bench", file, CONNECTIONS, BATCH, "gzip")
        rows = load(node, "/write?db=bench", file, CONNECTIONS, BATCH)["lines"]
    return rows


def ask(node, statements):
    began = time.monotonic()
    for times, statement in statements:
        path, times = clients.path_of(statement), share(times)
        load(node, path, "-", CONNECTIONS, times)
        # Times as texts, and answers in parts.
        load(node, path.replace("epoch=ns", "chunked=true"), "-", 1, 1 + times // 10)
    print(f"training: {node.name} has answered within {time.monotonic() - began:.0f} s", flush=True)


def ask_with_gzip(node, hosts):
    """Panels of changing hosts and times, as Grafana asks for them."""
    chance, file = random.Random(1), node.directory / "paths"
    kinds = tsbs.kinds(hosts).items()
    paths = (question(chance)[0] for kind, question in kinds for _ in range(share(20 if kind.startswith(tsbs.HEAVY) else 1_000)))
    file.write_text("\n".join(paths), encoding="ascii")
    load(node, "", file, 1, 1, "paths")


main()
