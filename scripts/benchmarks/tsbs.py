"""The queries of TSBS (Time Series Benchmark Suite, devops, cpu-only) in its own words, with gzip as its clients ask for it.

VictoriaMetrics is asked in PromQL, as TSBS does; where the suite has no PromQL for a query, there is no figure.
"""

import datetime
import random
import statistics
import urllib.parse

from . import generate
from .report import Section, median
from .servers import AS_LOADED, Client, Influxd, Node, VictoriaMetrics, load

HOURS = 24
# Of each kind in a round, with other hosts and times; fewer where a peer takes most of a second for one.
QUERIES = 100
HEAVY_QUERIES = 7
HEAVY = ("double-groupby", "high-cpu-all", "groupby-orderby-limit")
METRICS = [f"usage_{field}" for field in generate.FIELDS]


def run(context):
    section = Section("tsbs", f"The queries of TSBS: {context.hosts} hosts, {HOURS} h")
    name = f"ingest-{context.hosts}-{HOURS}.txt"
    file = context.cached(name, lambda out: generate.cpu(out, context.hosts, HOURS))
    section.text(
        f"Each kind {QUERIES} times a round (the heavy ones {HEAVY_QUERIES} times) with other hosts and times, one at a time "
        "over a kept connection; medians in ms, including the unpacking of gzip. One node has its points as the load left "
        "them, in memory and in files; the other one in merged files. The ratios are those of the slower node."
    )
    with context.servers() as start:
        servers = [start(Node, AS_LOADED, name="loaded"), start(Node), start(Influxd), start(VictoriaMetrics)]
        for server in servers:
            if not isinstance(server, VictoriaMetrics):
                Client(server).query("CREATE DATABASE bench")
            load(server, "/write?db=bench", file, 4, 5_000)
        Client(servers[1]).compact("bench")
        for server in servers[2:]:
            server.await_rest()
        rows = [row(kind, ask, servers, context.rounds) for kind, ask in kinds(context.hosts).items()]
    section.table(("query", "as loaded", "merged", "InfluxDB", "ratio", "VictoriaMetrics", "ratio"), rows)
    return section


def row(kind, ask, servers, rounds):
    """The median time of each server for the same questions."""
    chance = random.Random(kind)
    took = [[] for _ in servers]
    for turn in range(rounds):
        questions = [ask(chance) for _ in range(HEAVY_QUERIES if kind.startswith(HEAVY) else QUERIES)]
        for at in sorted(range(len(servers)), key=lambda at: (at + turn) % len(servers)):
            server = servers[at]
            paths = [promql if isinstance(server, VictoriaMetrics) else influxql for influxql, promql in questions]
            if paths[0]:
                file = server.directory / "paths"
                file.write_text("\n".join(paths), encoding="ascii")
                took[at].append(load(server, "", file, 1, 1, "paths")["p50_ms"])
    ours = max(statistics.median(of) for of in took[:2])
    cells = [median(of, 2) for of in took[:2]]
    for of in took[2:]:
        cells += [median(of, 2), f"{statistics.median(of) / ours:.1f}"] if of else ["", ""]
    return kind, *cells


def kinds(hosts):
    """Functions that ask a random question of each kind: its path for InfluxDB, and that for VictoriaMetrics."""

    def maxima(metrics, of_hosts, hours, step=60):
        interval, comma = {60: ("1m", ", "), 3600: ("1h", ",")}[step]

        def ask(chance):
            names, (begin, end) = some_hosts(chance, hosts, of_hosts), window(chance, hours)
            columns = comma.join(f"max({metric})" for metric in METRICS[:metrics])
            return (
                influxql(f"SELECT {columns} from cpu where {either(names)} and {between(begin, end)} group by time({interval})"),
                promql(f"max(max_over_time({selector(metrics, names)}[{interval}])) by (__name__)", begin, end, step),
            )

        return ask

    def means_by_host(metrics):
        def ask(chance):
            begin, end = window(chance, 12)
            columns = ", ".join(f"mean({metric})" for metric in METRICS[:metrics])
            return (
                influxql(f"SELECT {columns} from cpu where {between(begin, end)} group by time(1h),hostname"),
                promql(f"avg(avg_over_time({selector(metrics)}[1h])) by (__name__, hostname)", begin, end, 3600),
            )

        return ask

    def high(of_hosts):
        def ask(chance):
            condition = f"and {either(some_hosts(chance, hosts, of_hosts))} " if of_hosts else ""
            times = between(*window(chance, 12))
            return influxql(f"SELECT * from cpu where usage_user > 90.0 {condition}and {times}"), None

        return ask

    def newest_minutes(chance):
        end = timestamp(window(chance, 1)[1])
        return influxql(f"SELECT max(usage_user) from cpu WHERE time < '{end}' group by time(1m) limit 5"), None

    every = len(METRICS)
    return {
        **{f"single-groupby-{m}-{h}-{t}": maxima(m, h, t) for m in (1, 5) for h, t in ((1, 1), (1, 12), (8, 1))},
        "cpu-max-all-1": maxima(every, 1, 8, 3600),
        "cpu-max-all-8": maxima(every, 8, 8, 3600),
        "double-groupby-1": means_by_host(1),
        "double-groupby-5": means_by_host(5),
        "double-groupby-all": means_by_host(every),
        "high-cpu-1": high(1),
        "high-cpu-all": high(0),
        "lastpoint": lambda _: (influxql('SELECT * from cpu group by "hostname" order by time desc limit 1'), None),
        "groupby-orderby-limit": newest_minutes,
    }


def window(chance, hours):
    """A random range of so many hours within the points, in seconds."""
    begin = generate.START_NS // 10**9 + chance.randrange((HOURS - hours) * 3600)
    return begin, begin + hours * 3600


def some_hosts(chance, hosts, number):
    return [f"host_{host}" for host in chance.sample(range(hosts), min(number, hosts))]


def timestamp(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


def between(begin, end):
    return f"time >= '{timestamp(begin)}' and time < '{timestamp(end)}'"


def either(names):
    return "(" + " or ".join(f"hostname = '{name}'" for name in names) + ")"


def influxql(statement):
    return "/query?" + urllib.parse.urlencode({"db": "bench", "q": statement})


def selector(metrics, names=()):
    """Series of VictoriaMetrics, which has one for each field."""
    hosts = [f"hostname='{names[0]}'" if len(names) == 1 else f"hostname=~'{'|'.join(names)}'"] if names else []
    if metrics == 1:
        return f"cpu_{METRICS[0]}{{{''.join(hosts)}}}"
    return "{" + ", ".join([f"__name__=~'cpu_({'|'.join(METRICS[:metrics])})'", *hosts]) + "}"


def promql(query, begin, end, step):
    return "/api/v1/query_range?" + urllib.parse.urlencode({"query": query, "start": begin, "end": end, "step": step})
