"""Selects the figures that docs/benchmarks.md shows: one for each thing, although several parts may measure it.

Each function yields the rows of one part, as the name of a block of the page and the cells. Sizes are read from the
report, because variables such as BENCH_HOSTS change them. `summary` finds its rows by the start of their labels.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping

from .tables import ReportPart, Row, number

Rows = Iterator[tuple[str, Row]]

SIZES = ("hyperbytedb", "InfluxDB", "ratio")
TIMES = ("hyperbytedb, ms", "InfluxDB, ms", "ratio")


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
    method = "queries modelled on TSBS run one at a time on compacted files, and both servers' results must be equal"
    yield "workloads", (f"{hosts_and_hours(part)}; {method}",)
    yield "queries", (f"Geometric mean of {count} dashboard queries", "", "", queries.cell("geometric mean", "ratio"))
    hosts = part.find(r"([\d,]+ hosts)")
    yield "resources", (f"Bytes per integer value, {hosts}", *part.cells("data files, bytes per value", *SIZES))
    yield "resources", ("Memory of an empty server, MB", *part.cells("resident, empty", *SIZES))


def compare_large(part: ReportPart) -> Rows:
    means = part.under("Queries, in files").cells("double-groupby-all", *TIMES)
    hosts, values = part.find(r"([\d,]+ hosts)"), part.find(r"([\d,]+ values)")
    yield "workloads", (f"As `compare`, with {hosts_and_hours(part)} and one round",)
    yield "queries", (f"Hourly means of 10 fields per host, {hosts}, 12 h, ms", *means)
    yield "resources", (f"Bytes per integer value, {hosts}", *part.cells("data files, bytes per value", *SIZES))
    yield "resources", (f"Memory after writing {values}, MB", *part.cells("resident after ingest", *SIZES))


def clients(part: ReportPart) -> Rows:
    yield "workloads", (f"{hosts_and_hours(part)}; a panel query reads one host's maximum per minute over one hour",)
    yield "queries", ("Panel query, one client, median, ms", *by_server(part, "one: p50, ms"))
    yield "queries", ("Panel query, 64 concurrent clients, median, ms", *by_server(part, "64: p50, ms"))


def cardinality(part: ReportPart) -> Rows:
    series = part.find(r"## ([\d,]+ series)")
    ratios = {label: number(cell) for label, cell in part.column("ratio") if label.startswith("`SHOW")}
    slower = f"{sum(ratio < 1 for ratio in ratios.values())} of {len(ratios)} `SHOW` statements are slower"
    worst, listing = min(ratios, key=ratios.__getitem__), "`SHOW SERIES LIMIT 100`"
    method = "batches of 10,000 lines over 4 connections; memory is measured after a flush, minus the empty server's"
    yield "workloads", (f"{series} of one point each; {method}",)
    yield "writes", ("New series per second", *part.cells("new series/s", *SIZES))
    yield "queries", (f"{listing}, ms", *part.cells(listing, *TIMES))
    yield "queries", (f"{slower} than in InfluxDB; lowest ratio: {worst}, ms", *part.cells(worst, *TIMES))
    yield "resources", ("Memory per series, bytes", *part.cells("resident bytes a series", *SIZES))


def floats(part: ReportPart) -> Rows:
    values = part.find(r"fields, ([\d,]+) values")
    method = "at rest, with InfluxDB fully compacted; VictoriaMetrics' figure includes all its files"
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
    yield "workloads", (f"{part.find(r'Data: (.*)[.]')}; {part.find(r'Each engine has ([0-9]+ threads?)')} per engine",)
    for block, heading, columns in (
        ("sql_queries", "Joins and windows", ("hyperbytedb, ms", "DuckDB, ms", "ratio")),
        ("sql_panel", "A panel", ("SQL, ms", "InfluxQL, ms", "series", "files", "rows")),
        ("sql_engine", "The engine process", ("figure",)),
    ):
        table = part.under(heading)
        for label, _ in table.column(columns[0]):
            yield block, (label, *table.cells(label, *columns))


def scaling(part: ReportPart) -> Rows:
    headings = ("More days", "More measurements", "More hosts", "More files")
    cells = [cell for heading in headings for cell in part.under(heading).column("100\N{MULTIPLICATION SIGN}")]
    method = "then 100 times the days, measurements, hosts or files, with the same four queries and results"
    yield "workloads", (f"10 hosts, 24 h, two fields every 30 s in one file; {method}",)
    yield "other", ("Relative query time with 100 times the data, lowest to highest (target: 1.2)", span(cells))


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
    yield "other", ("CPU of its replicator, per peer, %", figure("its replicator"))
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


def migration(part: ReportPart) -> Rows:
    size = part.find(r"([\d,]+ integer values in \d+ shards)")
    yield "workloads", (f"{size}, from the directory of a stopped InfluxDB into an empty node, with verification",)
    yield "other", ("`migrate run`, million values/s", part.cell("first run", "million values/s"))
    yield "other", ("Peak memory of `migrate run`, MB", part.cell("first run", "MB of memory"))
    yield "other", ("Second run after one shard has changed, s", part.cell("second run", "seconds"))


# In the order of the page. `tsbs` and `at_rest` are only in the report: other parts measure the same things.
SELECTIONS: Mapping[str, Callable[[ReportPart], Rows]] = {
    select.__name__: select
    for select in (
        *(ingest, small_writes, graphite, compare, compare_large, clients, cardinality, floats, startup, formats),
        *(wide, sql, scaling, compaction, cluster, bucket, bucket_load, backup, migration),
    )
}
