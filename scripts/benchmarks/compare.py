"""A node beside InfluxDB: ingest, queries whose answers must be equal,
bytes on disk, memory."""

from . import devops, side_by_side
from .report import Section, median, ratio
from .servers import Client, Influxd, Node

FLUSHING = "[flush]\ninterval_secs = 10\n"
IN_MEMORY = "cache_max_memory_mb = 16384\n[flush]\ninterval_secs = 86400\nwal_size_threshold_mb = 16384\n"


def run_large(context):
    """Once, with ten times the hosts."""
    return run(context.replace(hosts=context.large_hosts, rounds=1), "compare_large")


def run(context, part="compare"):
    section = Section(part, f"Against InfluxDB: {context.hosts} hosts, {context.hours} h")
    file = devops.points_file(context, context.hours)
    with context.servers() as start:
        rows = sum(1 for _ in open(file, "rb"))
        section.text(
            f"{rows:,} rows of 10 tags and 10 integer fields, {rows * 10:,} values; batches of 5,000 "
            "lines over 4 connections, each on disk before its answer; queries one at a time, the "
            "two servers alternating. InfluxDB has its points in files; HyperbyteDB once in files, "
            "once all of them in memory. Its files are merged first."
        )
        influxd = start(Influxd)
        placements = [("in files", start(Node, FLUSHING)), ("in memory", start(Node, IN_MEMORY, name="memory"))]
        files = placements[0][1]
        empty = {server.name: server.resident() for server in (files, influxd)}
        ingested = side_by_side.ingest(files, influxd, file, context.rounds)
        side_by_side.load(placements[1][1], file)
        # By themselves files of the latest days wait for more to come.
        Client(files).compact("bench")
        for server in (files, influxd):
            server.await_rest()
        resident = {server.name: server.resident() for server in (files, influxd)}
        ours, theirs = (rows / seconds for seconds in ingested.medians())
        section.text(f"Ingest, ratio: {ingested.ratio():.2f} ({context.rounds} rounds; hyperbytedb "
                     f"{ours:,.0f} rows/s, InfluxDB {theirs:,.0f}).")
        answers = [(name, queries(context, node, influxd)) for name, node in placements]
        for name, runs in answers:
            table(section, name, runs)
        at_rest(section, files, influxd, rows * 10, empty, resident)
    return section


def queries(context, node, influxd):
    """The queries, run as often as there are rounds."""
    sizes = context.hosts, context.hours, context.repetitions
    return [side_by_side.query_round(node, influxd, *sizes) for _ in range(context.rounds)]


def table(section, placement, runs):
    section.text(f"### Queries, {placement}")
    wrong = sorted({name for run in runs for name in run.wrong})
    if wrong:
        section.fail(f"Answers differ: {', '.join(wrong)}")
    else:
        section.text("No answer differs.")
    rows = []
    for name in runs[0].timings:
        ours, theirs = ([run.timings[name].medians()[at] * 1e3 for run in runs] for at in (0, 1))
        rows.append((name, ratio([run.timings[name].ratio() for run in runs]), median(ours, 2), median(theirs, 2)))
    rows.append(("geometric mean", ratio([run.mean_ratio() for run in runs]), "", ""))
    section.table(("query", "ratio", "hyperbytedb, ms", "InfluxDB, ms"), rows)


def at_rest(section, node, influxd, values, empty, resident):
    section.text("### At rest, points in files")
    data = {server.name: server.data_bytes() for server in (node, influxd)}
    every = {server.name: server.written_bytes() for server in (node, influxd)}

    def row(what, figures, scale, digits):
        ours, theirs = figures[node.name], figures[influxd.name]
        return (what, f"{theirs / ours:.2f}", f"{ours / scale:,.{digits}f}", f"{theirs / scale:,.{digits}f}")

    section.table(
        ("", "ratio", "hyperbytedb", "InfluxDB"),
        [
            row("data files, bytes per value", data, values, 3),
            row("all files, bytes per value", every, values, 3),
            row("resident, empty, MB", empty, 1e6, 0),
            row("resident after ingest, MB", resident, 1e6, 0),
        ],
    )
