"""Selects the figures of docs/reference/benchmarks.md: one for each thing, although several parts may measure it.

Each function yields the rows of one part, as the name of a block of the page and the cells. Sizes are read from the
report, because variables such as BENCH_HOSTS change them. `summary` finds its rows by the start of their labels.
"""

import re
import statistics
from collections.abc import Callable, Iterable, Iterator, Mapping

from .tables import MissingError, ReportPart, Row, number

Rows = Iterator[tuple[str, Row]]

SERVERS = ("hyperbytedb", "InfluxDB", "VictoriaMetrics")
SIZES = ("hyperbytedb", "InfluxDB", "ratio")
TIMES = ("hyperbytedb, ms", "InfluxDB, ms", "ratio")
# Columns of the tables of `panels.compare`.
INFLUXDB_PANEL = ("hyperbytedb, ms", "InfluxDB, ms", "InfluxDB, ratio")
VICTORIA_METRICS_PANEL = ("VictoriaMetrics, ms", "VictoriaMetrics, ratio")
UNALIGNED = ", unaligned"
# The statements that Grafana's variables send.
FILTERED_TAGS = re.compile(r"`SHOW TAG (KEYS|VALUES) .*\bWHERE\b")


def by_server(part: ReportPart, column: str, peers: Iterable[str] = ("InfluxDB",), ratios: bool = False) -> Row:
    """Returns a column of a table that has one row per server, in the order of the page's columns."""
    cells = [part.cell("hyperbytedb", column)]
    for peer in peers:
        cells += [part.cell(peer, column), part.cell(peer, "ratio") if ratios else ""]
    return tuple(cells)


def all_servers(part: ReportPart, column: str, ratios: bool = False) -> Row:
    return by_server(part, column, ("InfluxDB", "VictoriaMetrics"), ratios)


def span(cells: Iterable[tuple[str, str]]) -> str:
    """Returns the lowest and the highest figure of a column."""
    figures = [number(cell) for _, cell in cells]
    return f"{min(figures):.2f} to {max(figures):.2f}"


def lowest(cells: Iterable[tuple[str, str]]) -> str:
    """Returns the label of the lowest figure."""
    figures = {label: number(cell) for label, cell in cells}
    if not figures:
        raise MissingError("the report has no rows to take the lowest from")
    return min(figures, key=figures.__getitem__)


def hosts_and_hours(part: ReportPart) -> str:
    return part.find(r"([\d,]+ hosts, \d+ h)")


def ingest(part: ReportPart) -> Rows:
    plain = part.under("Plain bodies")
    yield "workloads", (f"{hosts_and_hours(part)}; uncompressed batches of 5,000 lines over 4 connections",)
    yield "writes", ("Batched writes, rows/s", *all_servers(plain, "rows/s", ratios=True))
    yield "writes", ("Server CPU per row, µs", *all_servers(plain, "server CPU, µs a line"))


def small_writes(part: ReportPart) -> Rows:
    writes = part.find(r"([\d,]+) writes a round")
    yield "workloads", (f"{writes} requests of one line from 200 clients, each of which waits for its response",)
    yield "writes", ("Single-line writes per second", *all_servers(part, "writes/s", ratios=True))
    yield "writes", ("Server CPU per request, µs", *all_servers(part, "server CPU, µs a line"))
    ours, *peers = (part.find(rf"to `/ping`:.*?{name} ([\d,]*\d)") for name in SERVERS)
    cells = [cell for rate in peers for cell in (rate, f"{number(ours) / number(rate):.2f}")]
    yield "writes", ("`/ping` requests per second", ours, *cells)


def graphite(part: ReportPart) -> Rows:
    size = part.find(r"([\d,]+ lines with [\d,]+ names over \d+ TCP connections)")
    method = "timed until all points are queryable; without templates, each name is a measurement"
    yield "workloads", (f"{size}, into an empty server; {method}",)
    for heading in ("With a template", "Without templates"):
        cells = by_server(part.under(heading), "points/s", ratios=True)
        yield "writes", (f"Graphite {heading.lower()}, points/s", *cells)


def compare(part: ReportPart) -> Rows:
    queries = part.under("Queries, in files")
    count = len(queries.column("ratio")) - 1
    method = "queries modelled on TSBS run one at a time on compacted files"
    yield "workloads", (f"{hosts_and_hours(part)}; {method}; disk sizes include summaries",)
    yield "queries", (f"Geometric mean of {count} dashboard queries", "", "", queries.cell("geometric mean", "ratio"))
    hosts, values = part.find(r"([\d,]+ hosts)"), part.find(r"([\d,]+ values)")
    yield "resources", (f"Bytes per integer value, {hosts}", *part.cells("data files, bytes per value", *SIZES))
    yield "resources", ("Memory of an empty server, MB", *part.cells("resident, empty", *SIZES))
    yield "resources", (f"Memory after writing {values}, MB", *part.cells("resident after ingest", *SIZES))


def compare_large(part: ReportPart) -> Rows:
    means = part.under("Queries, in files").cells("double-groupby-all", *TIMES)
    hosts, values = part.find(r"([\d,]+ hosts)"), part.find(r"([\d,]+ values)")
    yield "workloads", (f"As `compare`, with {hosts_and_hours(part)} and one round",)
    yield "queries", (f"Hourly means of 10 fields per host, {hosts}, 12 h, ms", *means)
    yield "resources", (f"Bytes per integer value, {hosts}", *part.cells("data files, bytes per value", *SIZES))
    yield "resources", (f"Memory after writing {values}, MB", *part.cells("resident after ingest", *SIZES))


def realistic(part: ReportPart) -> Rows:
    full, numeric = part.under("All fields"), part.under("Without strings and nanoseconds")
    data = "irregular nanosecond times, 3 tags, and up to 8 fields: decimals, integers, a boolean and strings"
    method = "VictoriaMetrics stores neither strings nor nanoseconds, so it is compared on the points without them"
    yield "workloads", (f"{hosts_and_hours(part)}; {data}; {method}",)

    label = "Realistic rows/s"
    yield "writes", (label, *by_server(full, "rows/s", ratios=True))
    ours, *theirs = by_server(numeric, "rows/s", ["VictoriaMetrics"], ratios=True)
    yield "writes", (f"{label}, without strings", ours, "", "", *theirs)

    ratios = full.column("InfluxDB, ratio")
    mean = statistics.geometric_mean(number(cell) for _, cell in ratios)
    worst = lowest(ratios)
    yield "queries", (f"Geometric mean of {len(ratios)} queries on realistic data", "", "", f"{mean:.2f}")
    yield "queries", (f"Lowest ratio among them: {worst}, ms", *full.cells(worst, *INFLUXDB_PANEL))
    for query, ours in numeric.column("hyperbytedb, ms"):
        cells = numeric.cells(query, *VICTORIA_METRICS_PANEL)
        yield "queries", (f"Without strings: {query}, ms", ours, "", "", *cells)

    label, size, peer_size = "Bytes per realistic value", "bytes per value", ("bytes per value", "size ratio")
    yield "resources", (label, full.cell("hyperbytedb", size), *full.cells("InfluxDB", *peer_size))
    cells = numeric.cells("VictoriaMetrics", *peer_size)
    yield "resources", (f"{label}, without strings", numeric.cell("hyperbytedb", size), "", "", *cells)


def steady_writes(part: ReportPart, label: str) -> Rows:
    yield "shapes", (f"{label}, rows/s", *all_servers(part, "rows/s", ratios=True))
    yield "shapes", (f"{label}, server CPU per row, µs", *all_servers(part, "CPU until compacted, µs a line"))


def telegraf(part: ReportPart) -> Rows:
    size, request = part.find(r"(\d+ hosts, \d+ minutes)"), part.find(r"(\d+ lines of \d+ measurements)")
    pace = "sent without pauses over as many connections as there are hosts"
    yield "workloads", (f"{size} of data, {pace}; gzip requests with {request}, each line with 6 to 34 fields",)
    yield from steady_writes(part, "Telegraf's writes")


def sparse(part: ReportPart) -> Rows:
    size = part.find(r"Sparse rows: (.*)")
    scrapes, signals = (part.under(heading).find(r"As from .*: (.*)[.]") for heading in ("Scraped metrics", "Signals"))
    yield "workloads", (f"{size}; scraped metrics: {scrapes}; signals: {signals}",)
    for heading in ("Scraped metrics", "Signals"):
        yield from steady_writes(part.under(heading), heading)


def live(part: ReportPart) -> Rows:
    size = part.find(r"([\d,]+ rows and [\d,]+ series of pods)")
    yield "workloads", (f"{hosts_and_hours(part)}; {size}; each host reports 7 rows of 1 or 2 fields",)
    for panel, _ in part.column("hyperbytedb, ms"):
        cells = part.cells(panel, *INFLUXDB_PANEL, *VICTORIA_METRICS_PANEL)
        yield "shapes", (f"{panel[0].upper()}{panel[1:]}, ms", *cells)


def long_range(part: ReportPart) -> Rows:
    def size(heading: str) -> str:
        return part.under(heading).find(r"([\d,]+ hosts, \d+ days)")

    peers, disk, writes = (part.under(heading) for heading in ("Beside other servers", "Disk", "Cost of writes"))
    histories = f"2 tags, on compacted files: {size('Months')}, and {size('Year')}"
    method = "with aligned ranges and without VictoriaMetrics' result cache"
    cost = writes.find(r"(\d+ pairs of loads as in `compare`)")
    yield "workloads", (f"{histories}; beside the other servers {size('Beside other servers')}, {method}; {cost}",)
    for heading in ("Months", "Year"):
        table = part.under(heading)
        # Dashboards send unaligned ranges. Their aligned twins are only in the report.
        panels = [panel for panel, _ in table.column("relative") if panel.endswith(UNALIGNED)]
        for panel in panels:
            cells = table.cells(panel, "1 day, raw, ms", "raw, ms", "summaries, ms", "relative")
            yield "long_panels", (f"{size(heading)}: {panel.removesuffix(UNALIGNED)}", *cells)
    for panel, _ in peers.column("hyperbytedb, ms"):
        cells = peers.cells(panel, *INFLUXDB_PANEL, *VICTORIA_METRICS_PANEL)
        yield "queries", (f"{size('Beside other servers')}: {panel}, ms", *cells)
    for heading, step in (("Months", "10 s"), ("Year", "10 s"), ("Sparse", "10 minutes")):
        label = f"Disk growth, {size(heading)}, a point every {step}, %"
        yield "long_costs", (label, disk.cell(heading, "growth, %"))
    for label, cell in (
        ("Write throughput, relative to no summaries", writes.cell("rows/s", "relative")),
        ("Server CPU for writing, compacting and summarizing, relative", writes.cell("server CPU", "relative")),
        ("Server CPU for summarizing existing files, µs per row", disk.cell("Months", "CPU of building, µs per row")),
    ):
        yield "long_costs", (label, cell)


def clients(part: ReportPart) -> Rows:
    yield "workloads", (f"{hosts_and_hours(part)}; a panel query reads one host's maximum per minute over one hour",)
    yield "queries", ("Panel query, one client, median, ms", *by_server(part, "one: p50, ms"))
    yield "queries", ("Panel query, 64 concurrent clients, median, ms", *by_server(part, "64: p50, ms"))


def cardinality(part: ReportPart) -> Rows:
    series = part.find(r"## ([\d,]+ series)")
    listing = "`SHOW SERIES LIMIT 100`"
    statements = [(label, cell) for label, cell in part.column("ratio") if label.startswith("`SHOW")]
    filtered = [row for row in statements if FILTERED_TAGS.match(row[0])]
    others = [row for row in statements if row not in filtered]
    method = "batches of 10,000 lines over 4 connections; memory is measured after a flush, minus the empty server's"
    yield "workloads", (f"{series} of one point each; {method}",)
    yield "writes", ("New series per second", *part.cells("new series/s", *SIZES))
    yield "queries", (f"{listing}, ms", *part.cells(listing, *TIMES))
    for rows, kind in ((filtered, "`SHOW TAG` statements with conditions"), (others, "other `SHOW` statements")):
        worst = lowest(rows)
        yield "queries", (f"Lowest ratio of {len(rows)} {kind}: {worst}, ms", *part.cells(worst, *TIMES))
    yield "resources", ("Memory per series, bytes", *part.cells("resident bytes a series", *SIZES))


def floats(part: ReportPart) -> Rows:
    values = part.find(r"fields, ([\d,]+) values")
    method = "fully compacted; the node's figure includes its summaries, and VictoriaMetrics' all its files"
    yield "workloads", (f"{values} uniformly random values from 0 to 100 with two decimals, {method}",)
    yield "resources", ("Bytes per random float value", *all_servers(part, "bytes per value", ratios=True))


def startup(part: ReportPart) -> Rows:
    ours, theirs, _ = by_server(part, "files")
    method = "restart after `kill -9` with as many points again in the WAL, and a warm page cache"
    size = part.find(r"(\d+ measurements, \d+ days)")
    yield "workloads", (f"{size} in {ours} files (InfluxDB: {theirs}); {method}",)
    yield (
        "resources",
        ("Startup until the first query result, s", *by_server(part, "first answer after, s", ratios=True)),
    )


def formats(part: ReportPart) -> Rows:
    rows = part.find(r"([\d,]+ rows of \d+ integer fields)")
    yield "workloads", (f"{rows}; a Python client sends 10,000 per request over 4 connections",)
    yield "other", ("MessagePack write throughput, relative to line protocol", part.cell("rows/s", "ratio"))
    yield "other", ("`hyperbytedb import`, rows/s", part.cell("a row a line", "lines/s"))


def wide(part: ReportPart) -> Rows:
    ratios = part.under("At rest").column("ratio")
    size, version = part.find(r"([\d,]+ hosts), a day"), part.find(r"duckdb==([\d.]+)")
    method = (
        f"DuckDB {version} reads the same compacted files into Arrow, while the node returns JSON from a warm cache"
    )
    yield "workloads", (f"{size} with 4 tags, 24 h; {method}",)
    yield "other", (f"Speed of {len(ratios)} analytical queries relative to DuckDB, lowest to highest", span(ratios))
    yield "other", ("Peak memory during these queries, MB", part.find(r"node was ([\d,]+) MB at most"))


def sql(part: ReportPart) -> Rows:
    data, threads = part.find(r"Data: (.*)[.]"), part.find(r"Each engine has ([0-9]+ threads?)")
    yield "workloads", (f"{data}; {threads} each for the SQL engine and DuckDB",)
    for block, heading, columns in (
        ("sql_queries", "Joins and windows", ("hyperbytedb, ms", "DuckDB, ms", "ratio")),
        ("sql_panel", "A panel", ("SQL, ms", "InfluxQL, ms", "series", "files", "rows")),
        ("sql_engine", "The engine process", ("figure",)),
    ):
        table = part.under(heading)
        for label, _ in table.column(columns[0]):
            yield block, (label, *table.cells(label, *columns))


def flux(part: ReportPart) -> Rows:
    yield "workloads", (part.find(r"Data: (.*)[.]") + ", on compacted files",)
    for panel, _ in part.column("relative"):
        yield "flux_panels", (panel, *part.cells(panel, "Flux, ms", "InfluxQL, ms", "relative"))


def promql(part: ReportPart) -> Rows:
    yield "workloads", (part.find(r"Data: (.*)[.]"),)
    for label, _ in part.column("ratio"):
        yield "promql_costs", (label, *part.cells(label, "hyperbytedb", "VictoriaMetrics", "ratio"))


def scaling(part: ReportPart) -> Rows:
    headings = ("More days", "More measurements", "More hosts", "More files")
    cells = [cell for heading in headings for cell in part.under(heading).column("100\N{MULTIPLICATION SIGN}")]
    method = "then 100 times the days, measurements, hosts or files, with the same four queries and results"
    yield "workloads", (f"10 hosts, 24 h, two fields every 30 s in one file; {method}",)
    yield "other", ("Relative query time with 100 times the data, lowest to highest", span(cells))


def compaction(part: ReportPart) -> Rows:
    day = part.find(r"\| a day of (\d+ hosts in \d+ flushes)")
    before = [(label, cell) for label, cell in part.column("measured") if "before merging" in label]
    yield "workloads", (f"One day of {day}; four queries on one day in 100 files",)
    yield "other", ("Times that compaction rewrites a row", part.cell("a day of", "measured"))
    yield "other", ("Query time on 100 uncompacted files relative to one file, lowest to highest", span(before))


def cluster(part: ReportPart) -> Rows:
    def figure(label: str) -> str:
        return part.cell(label, "figure")

    method = "all writes go to the first node; CPU is relative to a single node that stores the same rows"
    yield "workloads", (f"Three nodes, their replicators and the client on one machine; rows as in `ingest`; {method}",)
    yield "other", ("Writes stored on all three nodes, rows/s", figure("on all three nodes"))
    yield "other", ("Replication lag at half that rate, median, ms", figure("until a write is read"))
    yield "other", ("Write with `consistency=quorum`, median, ms", figure("a write with `consistency=quorum`"))
    yield "other", ("CPU of the database that accepts the writes, %", figure("database that takes the writes"))
    yield "other", ("CPU of the accepting node's replicator, per peer, %", figure("its replicator"))
    yield "other", ("CPU of each peer's database, %", figure("database that they are brought to"))
    yield "other", ("Memory of an idle replicator, MB", figure("memory of a replicator at rest"))
    hinted = part.find(r"replicator with (\d+ million) values hinted")
    yield "other", (f"Memory of a replicator with hints for {hinted} values, MB", figure("memory of a replicator with"))


def bucket(part: ReportPart) -> Rows:
    files = part.find(r"([\d,]+) files of")
    yield "workloads", (f"{files} files that are only in S3: s3s-fs on the same machine, with 30 ms of added latency",)
    yield "other", ("First query of a file that is only in S3, ms", part.cell("a panel, the first", "figure"))
    yield "other", ("`recover --from s3`, s", part.cell("`recover --from s3`", "figure"))


def bucket_load(part: ReportPart) -> Rows:
    outage, backlog = part.find(r"Away for (\d+ s)"), part.find(r"([\d,]+ MB) are in the bucket")
    yield "workloads", (f"An S3 outage of {outage} under write load, during which no write may fail",)
    yield "other", (f"Upload of the {backlog} backlog after an S3 outage, s", part.find(r"in the bucket (\d+) s"))


def backup(part: ReportPart) -> Rows:
    size = part.find(r"([\d,]+ MB) of numbers")
    yield "workloads", (f"{size} of incompressible data, over HTTP to the same disk; to memory during the write test",)
    yield "other", ("Backup time, relative to `cp -r` and `sync`", part.cell("time of a backup", "ratio"))
    yield "other", ("Relative write throughput during an unthrottled backup", part.cell("the same, as fast", "ratio"))


def streams(part: ReportPart) -> Rows:
    yield "workloads", (part.find(r"Data: (.*)\."),)
    yield "other", ("Backlog of a replication stream, rows/s", part.cell("rows/s", "value"))
    yield "other", ("Extra memory of its source, MB", part.cell("extra memory", "value"))


def iceberg(part: ReportPart) -> Rows:
    data = part.find(r"([\d,]+ rows a day of two integer fields)")
    yield "workloads", (f"{data}, compacted, exported to the same disk; the writes have rows as in `ingest`",)
    # The shorter history, and the times after other changes, are only in the report.
    days = max(map(int, re.findall(r"### (\d+) days", part.text)), default=0)
    history = f"{days} days"
    longest = part.under(history)
    for unit, prefix in (("s", ""), ("MB", "Peak memory ")):
        columns = [f"{exporter}, {unit}" for exporter in ("`--iceberg`", "`--parquet`", "in the node")]
        for label, _ in longest.column(columns[0]):
            if unit == "s" and label not in ("First run", "1 day changed"):
                continue
            yield "iceberg_exports", (f"{prefix}{label}, history of {history}, {unit}", *longest.cells(label, *columns))
    writes = part.under("Writes")
    for label, _ in writes.column("relative"):
        yield "iceberg_writes", (label, *writes.cells(label, "without an export", "during an export", "relative"))


def migration(part: ReportPart) -> Rows:
    size = part.find(r"([\d,]+ integer values in \d+ shards)")
    yield "workloads", (f"{size}, from the directory of a stopped InfluxDB into an empty node, with verification",)
    yield "other", ("`migrate run`, million values/s", part.cell("first run", "million values/s"))
    yield "other", ("Peak memory of `migrate run`, MB", part.cell("first run", "MB of memory"))
    yield "other", ("Second run after one shard has changed, s", part.cell("second run", "seconds"))


# In the order of the page. `tsbs` and `at_rest` are only in the report: other parts measure the same things. So is
# `paired`, whose figures describe a change instead of the product, and `sync`, which the page quotes by hand.
SELECTIONS: Mapping[str, Callable[[ReportPart], Rows]] = {
    select.__name__: select
    for select in (
        *(ingest, small_writes, graphite, compare, compare_large, realistic, telegraf, sparse, live, long_range),
        *(clients, cardinality, floats, startup, formats, wide, flux, promql, sql, scaling, compaction, cluster),
        *(bucket, bucket_load, backup, streams, iceberg, migration),
    )
}
