"""SQL: joins and windows beside DuckDB, a dashboard panel beside InfluxQL, and what the engine process costs."""

import pathlib
import time

from ..context import Context
from ..report import Section, median
from ..servers import AS_LOADED, Client, Node, node_version
from . import data, duckdb_process, joins, panel
from .node import SqlClient, StatementError, data_files, engine_memory

# The same engine process must still be there at the end.
FLEET_SETTINGS = "[sql]\nidle_secs = 3600\n"
MANY_SERIES_SETTINGS = "[cardinality]\nmax_tag_values_per_measurement = 0\n"
COLD_STARTS = 5


def run(context: Context) -> Section:
    section = Section("sql", "SQL")
    python = duckdb_process.install(context.cache)
    try:
        measure(context, section, python)
    except StatementError as error:
        section.fail(f"SQL: {error}")
    return section


def measure(context: Context, section: Section, python: pathlib.Path) -> None:
    with context.servers() as start:
        node = start(Node, FLEET_SETTINGS)
        Client(node).query(f"CREATE DATABASE {data.DATABASE}")
        # Before the load, so that a node without an engine fails at once.
        [[version, threads]] = SqlClient(node).sql("SELECT version(), toUInt32(getSetting('max_threads'))").rows
        section.versions = [node_version(), f"ClickHouse {version}", f"DuckDB {duckdb_process.VERSION}"]
        counts = load_fleet(context, section, node)
        section.text(f"Each engine has {threads} threads.")

        cold_ms = [panel.measure_cold_start(node) * 1e3 for _ in range(COLD_STARTS)]
        engine = [("From a cold start to the first panel, median, ms", median(cold_ms, 0))]
        panels = [panel.measure(section, node, f"{context.hosts:,} hosts, {counts['cpu']:,} rows")]
        panels.append(panel.measure_daily_means(section, node, context.sql_days))
        engine += memory_rows(node, "after the panels")

        tables = {measurement: data_files(node, measurement) for measurement in counts}
        with duckdb_process.connect(python, tables, int(str(threads))) as duckdb:
            queries = joins.measure(section, SqlClient(node), duckdb)
        idle_since = time.monotonic()
        section.text("### Joins and windows")
        section.table(joins.HEADER, queries)

        # The first node's engine is idle meanwhile.
        panels += [panel_among_many_series(context, section), panel_among_many_files(context, section)]
        engine += memory_rows(node, f"{time.monotonic() - idle_since:.0f} s after the joins and windows")
    section.text("### A panel")
    section.table(panel.HEADER, panels)
    section.text("### The engine process")
    section.table(("", "figure"), engine)


def load_fleet(context: Context, section: Section, node: Node) -> dict[str, int]:
    counts = data.write_fleet(node, context.hosts, context.sql_days)
    Client(node).compact(data.DATABASE)
    for measurement, expected in counts.items():
        found = SqlClient(node).sql(f"SELECT count(*) FROM {measurement}").rows
        if found != [[expected]]:
            section.fail(f"{measurement} has {found} rows instead of {expected}")
    section.text(
        f"Data: {context.hosts:,} hosts, {context.sql_days} days; {counts['cpu']:,} rows of `cpu` with two floats, "
        f"{counts['mem']:,} of `mem` with one, and {counts['events']:,} of `events`."
    )
    return counts


def memory_rows(node: Node, when: str) -> list[tuple[str, str]]:
    memory = engine_memory(node)
    return [
        (f"Resident memory when idle, {when}, MB", f"{memory.resident_bytes / 1e6:,.0f}"),
        (f"Private memory when idle, {when}, MB", f"{memory.private_bytes / 1e6:,.0f}"),
    ]


def panel_among_many_series(context: Context, section: Section) -> tuple[str, ...]:
    with context.servers() as start:
        node = start(Node, MANY_SERIES_SETTINGS)
        Client(node).query(f"CREATE DATABASE {data.DATABASE}")
        data.write_many_series(node, context.series)
        Client(node).compact(data.DATABASE)
        node.await_idle()
        return panel.measure(section, node, f"{context.series:,} series")


def panel_among_many_files(context: Context, section: Section) -> tuple[str, ...]:
    with context.servers() as start:
        node = start(Node, AS_LOADED)
        Client(node).query(f"CREATE DATABASE {data.DATABASE}")
        data.write_archive(node, context.sql_files)
        node.await_idle()
        files = len(data_files(node, "cpu"))
        if files != context.sql_files:
            section.fail(f"{context.sql_files} days are in {files} files")
        return panel.measure(section, node, f"{files:,} daily files")
