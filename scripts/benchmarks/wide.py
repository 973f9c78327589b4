"""What touches many values, beside DuckDB on the same files.

From the second time on the node finds the numbers in memory, as narrow as they are. What is left is widening them, calculating
the times of regular series, and for large answers printing JSON.
"""

import collections
import contextlib
import json
import os
import random
import re
import statistics
import subprocess
import sys
import tempfile
from array import array

from . import generate
from .formats import packed, send
from .report import Section
from .servers import Client, Node

HOSTS = int(os.environ.get("BENCH_WIDE_HOSTS", 4_000))
DUCKDB = "duckdb==1.3.2"
STEPS = 8_640
HOUR = 360
# Hosts of one request.
TOGETHER = 40
THREADS = 2
LOADED_REPETITIONS = 3
HEADER = ("query", "ratio", "hyperbytedb, ms", "DuckDB, ms")
Answer = collections.namedtuple("Answer", "took text resident")
START = generate.START_NS
REGIONS = generate.REGIONS
FIELDS = [f"usage_{name}" for name in generate.FIELDS]

LAST_HOURS = generate.during(8, 20)
FOUR = generate.during(0, 4)
ONE = generate.during(12, 13)
DAY = generate.during(0, 24)
MEANS = ", ".join(f"mean({field})" for field in FIELDS)
AVERAGES = ", ".join(f"avg({field})" for field in FIELDS)

# What it is called, InfluxQL, SQL. `{t}` is the time in nanoseconds, `{files}` the table.
QUERIES = [
    (
        "max of one host, one hour, by minute",
        f"SELECT max(usage_user) FROM cpu WHERE hostname = 'host_7' AND {ONE} GROUP BY time(1m)",
        f"SELECT t // 60000000000, max(usage_user) FROM cpu WHERE hostname = 'host_7' AND {ONE} GROUP BY 1 ORDER BY 1",
    ),
    (
        "last of each host",
        "SELECT last(usage_user) FROM cpu GROUP BY hostname",
        "SELECT hostname, arg_max(usage_user, t) FROM cpu GROUP BY 1 ORDER BY 1",
    ),
    (
        "mean of 1 field by hour and host, 12 h",
        f"SELECT mean(usage_user) FROM cpu WHERE {LAST_HOURS} GROUP BY time(1h), hostname",
        f"SELECT hostname, t // 3600000000000, avg(usage_user) FROM cpu WHERE {LAST_HOURS} GROUP BY 1, 2 ORDER BY 1, 2",
    ),
    (
        "means of 10 fields by hour and host, 12 h",
        f"SELECT {MEANS} FROM cpu WHERE {LAST_HOURS} GROUP BY time(1h), hostname",
        f"SELECT hostname, t // 3600000000000, {AVERAGES} FROM cpu WHERE {LAST_HOURS} GROUP BY 1, 2 ORDER BY 1, 2",
    ),
    (
        "all points of one hour with usage_user > 90",
        f"SELECT * FROM cpu WHERE {ONE} AND usage_user > 90",
        f"SELECT * FROM cpu WHERE {ONE} AND usage_user > 90 ORDER BY t",
    ),
    ("`count()` of the day", "SELECT count(usage_user) FROM cpu", "SELECT count(usage_user) FROM cpu"),
    ("`mean()` of the day", "SELECT mean(usage_user) FROM cpu", "SELECT avg(usage_user) FROM cpu"),
    (
        "`percentile(95)` of 4 h by region",
        f"SELECT percentile(usage_user, 95) FROM cpu WHERE {FOUR} GROUP BY region",
        f"SELECT region, quantile_disc(usage_user, 0.95) FROM cpu WHERE {FOUR} GROUP BY 1 ORDER BY 1",
    ),
    (
        "`percentile(99)` of the day by host",
        "SELECT percentile(usage_user, 99) FROM cpu GROUP BY hostname",
        "SELECT hostname, quantile_disc(usage_user, 0.99) FROM cpu GROUP BY 1 ORDER BY 1",
    ),
    (
        "`top(usage_user, hostname, 10)` of the day",
        "SELECT top(usage_user, hostname, 10) FROM cpu",
        "SELECT hostname, max(usage_user) FROM cpu GROUP BY 1 ORDER BY 2 DESC LIMIT 10",
    ),
    (
        "`count(distinct())` of the day",
        "SELECT count(distinct(usage_user)) FROM cpu",
        "SELECT count(DISTINCT usage_user) FROM cpu",
    ),
    ("`stddev()` of the day", "SELECT stddev(usage_user) FROM cpu", "SELECT stddev_samp(usage_user) FROM cpu"),
    (
        "all points of the day where three fields are 100",
        "SELECT * FROM cpu WHERE usage_user = 100 AND usage_system = 100 AND usage_idle = 100",
        "SELECT * FROM cpu WHERE usage_user = 100 AND usage_system = 100 AND usage_idle = 100 ORDER BY t",
    ),
    (
        "`sum()` by hour over `max()` by minute and host",
        f"SELECT sum(m) FROM (SELECT max(usage_user) AS m FROM cpu WHERE {DAY} "
        "GROUP BY time(1m), hostname) GROUP BY time(1h)",
        "SELECT b // 60, sum(m) FROM (SELECT hostname, t // 60000000000 AS b, max(usage_user) AS m FROM cpu GROUP BY 1, 2) "
        "GROUP BY 1 ORDER BY 1",
    ),
    (
        "`derivative(mean(), 1m)` by 5 min and region",
        f"SELECT derivative(mean(usage_user), 1m) FROM cpu WHERE {DAY} "
        "GROUP BY time(5m), region",
        "SELECT region, b, (m - lag(m) OVER (PARTITION BY region ORDER BY b)) / 5 FROM (SELECT region, t // 300000000000 "
        "AS b, avg(usage_user) AS m FROM cpu GROUP BY 1, 2) ORDER BY 1, 2",
    ),
]

# Prints the seconds of each query, and the largest number in the last column of its answer.
READER = """
import decimal, duckdb, json, sys, time
files, threads, repetitions, queries = json.load(sys.stdin)
db = duckdb.connect()
db.execute(f"SET threads = {threads}; SET enable_progress_bar = false")
db.execute("CREATE VIEW cpu AS SELECT *, epoch_ns(time) AS t FROM read_parquet(" + json.dumps(files).replace('"', "'") + ")")
for query in queries:
    took = []
    for _ in range(repetitions):
        began = time.perf_counter()
        table = db.execute(query).fetch_arrow_table()
        took.append(time.perf_counter() - began)
    last = [float(value) for value in table.column(table.num_columns - 1).to_pylist() if isinstance(value, (int, float, decimal.Decimal))]
    print(json.dumps([took, table.num_rows, max(last, default=0)]), flush=True)
"""


def run(context):
    section = Section("wide", f"What touches many values: {HOSTS:,} hosts, a day")
    python = environment(context)
    with context.servers() as start:
        node = start(Node)
        Client(node).query("CREATE DATABASE bench")
        fill(node)
        loaded_files = linked(node)
        loaded = answers(node, LOADED_REPETITIONS)
        merge(node)
        files = files_of(node)
        section.text(
            f"{HOSTS * STEPS:,} rows of 10 integer fields. HyperbyteDB answers in JSON over HTTP, DuckDB ({DUCKDB}, "
            f"{THREADS} threads) reads the same files into Arrow. HyperbyteDB finds numbers that it has read lately in its "
            "memory (`query.page_cache_mb`)."
        )
        section.text("### At rest")
        section.text(
            f"{len(files)} file of {node.parquet_bytes() / 1e6:,.0f} MB. Medians of {context.repetitions} after a first one "
            "that does not count."
        )
        theirs = duckdb(python, files, context.repetitions + 1)
        ours = answers(node, context.repetitions + 1)
        section.table(HEADER, [row(query[0], own.took[1:], other[0][1:]) for query, own, other in zip(QUERIES, ours, theirs)])
        section.text(f"Resident memory of the node was {max(own.resident for own in ours) / 1e6:,.0f} MB at most.")
        for (name, query, _), own, (_, _, expected) in zip(QUERIES * 2, ours + loaded, theirs * 2):
            found = expected if "SELECT *" in query else largest(own.text, "top(" in query)
            if abs(found - expected) > 1e-9 * max(1, abs(expected)):
                section.fail(f"{name}: {found} and not {expected}")
        section.text("### Right after the load")
        section.text(
            f"The node is asked from the moment of the last write on, with points in memory and in {len(loaded_files)} files "
            "that it is merging. DuckDB reads those files later, on the idle machine and without the points in memory. "
            f"Medians of the first {LOADED_REPETITIONS} times."
        )
        theirs = duckdb(python, loaded_files, LOADED_REPETITIONS)
        rows = zip(QUERIES, loaded, theirs)
        rows = [(*row(query[0], own.took, other[0]), f"{other[0][0] / own.took[0]:.2f}") for query, own, other in rows]
        section.table((*HEADER, "ratio of the first time"), rows)
    return section


def answers(node, repetitions):
    """Asks every query several times."""
    client, found = Client(node), []
    for _, query, _ in QUERIES:
        took, texts = zip(*(client.timed(query) for _ in range(repetitions)))
        found.append(Answer(took, texts[-1], node.resident()))
    return found


def row(name, ours, theirs):
    ours, theirs = statistics.median(ours) * 1000, statistics.median(theirs) * 1000
    return name, f"{theirs / ours:.2f}", f"{ours:,.1f}", f"{theirs:,.1f}"


def files_of(node):
    listed = json.loads(Client(node).get("/api/v1/files?db=bench&measurement=cpu")[1])
    return [str(node.directory / "data" / file["path"]) for file in listed["files"]]


def linked(node):
    """Links to the files that the node has now, which outlast their merge."""
    while True:
        place = tempfile.mkdtemp(dir=node.directory.parent)
        links = {file: os.path.join(place, os.path.basename(file)) for file in files_of(node)}
        with contextlib.suppress(FileNotFoundError):
            for file, link in links.items():
                os.link(file, link)
            return list(links.values())


def environment(context):
    """A Python of its own with DuckDB."""
    directory = context.cache / DUCKDB.replace("==", "-")
    python = directory / "bin" / "python"
    if not python.exists():
        subprocess.run([sys.executable, "-m", "venv", str(directory)], check=True)
        command = [str(python), "-m", "pip", "install", "--quiet", DUCKDB, "pyarrow==21.0.0"]
        subprocess.run(command, check=True)
    return python


def duckdb(python, files, repetitions):
    # Its times are no numbers.
    queries = [re.sub(r"(time >=?|time <) (\d+)\d{9}", r"\1 to_timestamp(\2)", sql) for _, _, sql in QUERIES]
    asked = json.dumps([files, THREADS, repetitions, queries])
    done = subprocess.run([str(python), "-c", READER], input=asked, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"DuckDB: {done.stderr[-2000:]}")
    return [json.loads(line) for line in done.stdout.splitlines()]


def largest(text, is_top):
    """The largest number in the last column of an answer; of `top()` in the one before its tag."""
    series = json.loads(text)["results"][0].get("series", [])
    at = -2 if is_top else -1
    values = (row[at] for one in series for row in one["values"])
    return max((value for value in values if isinstance(value, (int, float))), default=0)


def fill(node):
    """Sends columns, hour by hour."""
    chance = random.Random(1)
    walks = []
    for _ in range(512):
        value, walk = chance.randint(0, 100), array("q")
        for _ in range(STEPS):
            value = min(100, max(0, value + chance.choice((-1, 0, 0, 1))))
            walk.append(value)
        walks.append(walk)
    tags = [
        {"hostname": f"host_{host}", "region": REGIONS[host % len(REGIONS)], "service": str(host % 20), "rack": str(host % 100)}
        for host in range(HOSTS)
    ]
    for hour in range(STEPS // HOUR):
        rows = range(hour * HOUR, (hour + 1) * HOUR)
        times = array("q", (START + row * 10**10 for row in rows)).tobytes()
        bodies = []
        for first in range(0, HOSTS, TOGETHER):
            hosts = range(first, min(first + TOGETHER, HOSTS))
            index = b"".join(array("q", [at]).tobytes() * HOUR for at in range(len(hosts)))
            bodies.append(packed({
                "measurement": "cpu",
                "tags": {key: {"values": [tags[host][key] for host in hosts], "index": index} for key in tags[0]},
                "fields": {
                    field: {
                        "type": "i64",
                        "data": b"".join(walks[(host * 7 + at * 13) % 512][rows.start:rows.stop].tobytes() for host in hosts),
                    }
                    for at, field in enumerate(FIELDS)
                },
                "timestamps": times * len(hosts),
            }))
        send(node, "/write?db=bench", bodies, "application/x-msgpack")


def merge(node):
    """All in files, and these at rest."""
    node.stop()
    node.start()
    Client(node).compact("bench")
    node.await_rest()
