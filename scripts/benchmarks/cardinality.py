"""Many series: what they cost, how fast they come, and statements about them.

One measurement with three tags: `host` of its own for each series, `rack` with 1,000
values, `region` with 10.
"""

import urllib.parse

from . import generate, interleave
from .report import Section
from .servers import Client, Influxd, Node, load

BATCH = 10_000
CONNECTIONS = 4
# A statement is repeated no more often, and no longer once it has been timed twice.
TURNS = 200
STATEMENT_SECONDS_MAX = 2
SETTINGS = "[flush]\ninterval_secs = 5\n[cardinality]\nmax_tag_values_per_measurement = 0\n"


def run(context):
    series = context.series
    section = Section("cardinality", f"{series:,} series")
    file = context.cached(f"cardinality-{series}.txt", lambda out: points(out, series))
    with context.servers() as start:
        node, influxd = start(Node, SETTINGS), start(Influxd)
        costs = {server.name: cost(server, file) for server in (node, influxd)}
        section.text(
            f"One point each, batches of {BATCH:,} lines over {CONNECTIONS} connections, every series new. Resident "
            "memory is what the kernel counts, less that of the empty server, after a flush."
        )
        ours, theirs = costs[node.name], costs[influxd.name]
        section.table(
            ("", "ratio", "hyperbytedb", "InfluxDB"),
            [
                (
                    what,
                    f"{(ours[what] / theirs[what]) if faster else (theirs[what] / ours[what]):.2f}",
                    f"{ours[what]:,.0f}",
                    f"{theirs[what]:,.0f}",
                )
                for what, faster in [("new series/s", True), ("resident bytes a series", False)]
            ],
        )
        times = {text: timed_in_turn((node, influxd), text) for text in statements(series)}
    rows = []
    for statement, (own, other) in times.items():
        ratio = interleave.median_ratio(other, own)
        cell = f"`{statement}`".replace("|", "\\|")
        rows.append((cell, f"{ratio:,.{2 if ratio < 10 else 0}f}", interleave.median_ms(own), interleave.median_ms(other)))
    section.text(
        f"Statements over HTTP, the two servers alternating: medians of {TURNS} requests, or of as many as fit into "
        f"{STATEMENT_SECONDS_MAX} s, after one that is not counted. InfluxDB applies a condition on time to whole shards, "
        "the node to points."
    )
    section.table(("statement", "ratio", "hyperbytedb, ms", "InfluxDB, ms"), rows)
    return section


def points(out, series):
    """One point a series; steps of a prime spread the order of names."""
    for at in range(series):
        n = at * 7_919 % series
        out.write(
            f"cpu,host=host-{n:07d},rack=rack-{n % 1000:03d},region=region-{n % 10} "
            f"v={at} {generate.START_NS + at}\n"
        )


def cost(server, file):
    Client(server).query("CREATE DATABASE bench")
    empty = server.resident()
    loaded = load(server, "/write?db=bench", file, CONNECTIONS, BATCH)
    server.await_rest(12)
    return {
        "new series/s": loaded["per_second"],
        "resident bytes a series": (server.resident() - empty) / loaded["lines"],
    }


def timed_in_turn(servers, text):
    """Seconds of a statement on each server, as many as the slower one had time for."""
    check_answers(text, [Client(server).query(text) for server in servers])
    # InfluxDB collects the garbage of a long statement while the next one would be timed.
    for server in servers:
        server.await_idle()
    path = "/query?" + urllib.parse.urlencode({"db": "bench", "q": text, "epoch": "ns"})
    return interleave.measure(servers, [[path] * len(servers)] * TURNS, STATEMENT_SECONDS_MAX)


def check_answers(text, answers):
    """An empty or a wrong answer would pass for speed. InfluxDB's estimates and times are not exact."""
    is_exact = "time >=" not in text and text != "SHOW SERIES CARDINALITY"
    if not all(answers) or (is_exact and answers[0] != answers[1]):
        raise SystemExit(f"{text}: the answers are empty or differ: {[str(answer)[:300] for answer in answers]}")


def statements(series):
    host = f"host-{series // 2:07d}"
    tail = f"time >= {generate.START_NS + series - series // 100}"
    return [
        "SHOW MEASUREMENTS",
        f"SHOW MEASUREMENTS WHERE host = '{host}'",
        "SHOW TAG KEYS",
        "SHOW TAG KEYS WHERE region = 'region-3'",
        "SHOW TAG VALUES WITH KEY = region",
        "SHOW TAG VALUES WITH KEY IN (region, rack) LIMIT 100",
        "SHOW TAG VALUES WITH KEY = host LIMIT 100",
        f"SHOW TAG VALUES WITH KEY = host LIMIT 100 OFFSET {series // 2}",
        "SHOW TAG VALUES WITH KEY = host WHERE region = 'region-3' LIMIT 100",
        "SHOW TAG VALUES WITH KEY = host WHERE rack =~ /^rack-00[0-4]$/ LIMIT 100",
        "SHOW TAG VALUES WITH KEY = rack WHERE region != 'region-3' LIMIT 100",
        f"SHOW TAG VALUES WITH KEY = host WHERE {tail} LIMIT 100",
        # What Grafana sends for variables that depend on others or on the time range.
        "SHOW TAG VALUES FROM cpu WITH KEY = rack WHERE region =~ /^region-3$/",
        "SHOW TAG VALUES FROM cpu WITH KEY = host WHERE region =~ /^(region-1|region-3)$/ AND rack =~ /^(rack-001|rack-013)$/",
        "SHOW TAG VALUES FROM cpu WITH KEY = region WHERE host =~ /^.*$/",
        f"SHOW TAG VALUES FROM cpu WITH KEY = region WHERE time >= {generate.START_NS}",
        f"SHOW TAG VALUES FROM cpu WITH KEY = region WHERE {tail}",
        "SHOW SERIES LIMIT 100",
        "SHOW SERIES WHERE region = 'region-3' LIMIT 100",
        f"SHOW SERIES WHERE host = '{host}'",
        "SHOW SERIES CARDINALITY",
        "SHOW TAG VALUES CARDINALITY WITH KEY = host",
        f"SELECT v FROM cpu WHERE host = '{host}'",
        "SELECT count(v) FROM cpu WHERE rack = 'rack-007' GROUP BY region",
        "SELECT count(v) FROM cpu WHERE host =~ /^host-00000[12]/ GROUP BY host",
    ]
