"""Times writes to series that exist, on all three servers. The parts `telegraf` and `sparse` supply the lines."""

import pathlib
import time
from collections.abc import Iterable
from dataclasses import dataclass

from .context import Context, paired
from .ingest import comparison
from .report import Section
from .servers import FULLY_COMPACTED, REST_DEADLINE_S, Client, Influxd, Node, Server, VictoriaMetrics, load
from .side_by_side import BATCH_LINES, DATABASE
from .totals import Totals

WRITE_PATH = f"/write?db={DATABASE}"
REST_S = 2


@dataclass(frozen=True)
class Writes:
    # Has a value of each field of each series, and is not timed.
    first: pathlib.Path
    timed: pathlib.Path
    connections: int
    request_lines: int
    client_flags: tuple[str, ...] = ()


def lines_file(context: Context, name: str, lines: Iterable[str]) -> pathlib.Path:
    return pathlib.Path(context.cached(name, lambda out: out.writelines(f"{line}\n" for line in lines)))


def compare(context: Context, section: Section, writes: Writes) -> None:
    """Adds a table of speeds, and one of the CPU time until the rows are in compacted files."""
    totals = Totals()
    for file in (writes.first, writes.timed):
        totals.add(file.read_text(encoding="utf-8").splitlines())
    section.text(f"{totals.rows:,} rows with {totals.values:,} values.")

    # A server that only postpones its work would otherwise look cheap.
    total_cpu_us: dict[str, float] = {}

    def measure(server: Server, turn: int) -> object:
        create_series(server, writes.first)

        cpu_before = server.cpu_seconds()
        report = load(server, WRITE_PATH, writes.timed, writes.connections, writes.request_lines, *writes.client_flags)
        # In one round only, because InfluxDB cannot be asked to flush.
        if turn == 0:
            await_compacted_files(server)
            total_cpu_us[server.name] = (server.cpu_seconds() - cpu_before) / report["lines"] * 1e6

        totals.check(section, server)
        # Its flushes must not slow the next server down.
        server.restart_empty()
        return report

    with context.servers() as start:
        servers = [start(Node), start(Influxd, FULLY_COMPACTED), start(VictoriaMetrics)]
        section.table(*comparison(paired(servers, context.rounds, measure), "rows/s"))

    rows = [(name, f"{cpu_us:,.2f}") for name, cpu_us in total_cpu_us.items()]
    section.table(("server", "CPU until compacted, µs a line"), rows)


def create_series(server: Server, file: pathlib.Path) -> None:
    if not isinstance(server, VictoriaMetrics):
        Client(server).query(f"CREATE DATABASE {DATABASE}")

    load(server, WRITE_PATH, file, 1, BATCH_LINES)
    server.await_idle()


def await_compacted_files(server: Server) -> None:
    if isinstance(server, VictoriaMetrics):
        server.compact()
    elif isinstance(server, Influxd):
        await_empty_wal(server)
    else:
        Client(server).compact(DATABASE)

    server.await_rest(REST_S)
    server.await_idle()


def await_empty_wal(influxd: Influxd) -> None:
    deadline = time.monotonic() + REST_DEADLINE_S
    while any(influxd.files("*.wal").values()):
        if time.monotonic() > deadline:
            raise SystemExit(f"{influxd.name} does not flush its WAL")
        time.sleep(0.5)
