"""The figures that people read first, taken from the tables of docs/benchmarks.md: its own summary, those of the
README, and those of docs/sizing.md. A figure is written in no other way, so that none stays behind.

    PYTHONPATH=scripts python3 -m benchmarks.summary           writes them
    PYTHONPATH=scripts python3 -m benchmarks.summary --check   fails when one is not what the tables say
"""

import pathlib
import re
import sys

BEGIN, END = "<!-- figures: written by make bench -->", "<!-- figures: end -->"


class Tables:
    """The tables of the document."""

    def __init__(self, text):
        self.text = text

    def cells(self, part, row, under=""):
        """The cells of a row of a part, by how the row begins; the first one under a heading or line."""
        found = re.search(f"<!-- {part}: written by make bench -->\n(.*?)<!-- {part}: end -->", self.text, re.DOTALL)
        text = found.group(1) if found else ""
        text = text[text.find(under) :] if under in text else ""
        for line in text.splitlines():
            if line.startswith(f"| {row}"):
                return [cell.strip() for cell in line.strip("|").split("|")]
        raise SystemExit(f"docs/benchmarks.md: the part {part} has no row {row!r} {under and 'under ' + under}")

    def cell(self, part, row, column, under=""):
        return self.cells(part, row, under)[column]

    def number(self, *place, **under):
        """Without the range of rounds behind it."""
        return float(self.cell(*place, **under).split(" ")[0].replace(",", ""))


    def cores(self):
        """Of the machine."""
        return re.search(r"\b(\d+) cores \(", self.text).group(1)


def millions(number):
    return f"{number / 1e6:.1f} million"


def times(ratio):
    return f"{ratio:.0f} times" if ratio >= 3 else f"{ratio:.1f} times"


def summary(t):
    """Ours and InfluxDB's, eight lines."""
    mean = t.number("compare", "geometric mean", 1, under="in files")
    rows = [
        ("rows/s in batches of 5,000 lines", t.cell("ingest", "hyperbytedb", 2), t.cell("ingest", "InfluxDB", 2)),
        ("writes/s of one line, 200 clients", t.cell("small_writes", "hyperbytedb", 2), t.cell("small_writes", "InfluxDB", 2)),
        ("new series/s", *t.cells("cardinality", "new series/s")[2:]),
        ("a panel of one host and hour, ms", t.cell("clients", "hyperbytedb", 1), t.cell("clients", "InfluxDB", 1)),
        ("means of all fields by hour and host, ms", *t.cells("compare", "double-groupby-all", under="in files")[2:]),
        ("queries of dashboards, geometric mean", f"{times(mean)} as fast", ""),
        ("bytes on disk for a value, integers", *t.cells("compare", "data files, bytes per value")[2:]),
        ("bytes on disk for a value, random floats", t.cell("floats", "hyperbytedb", 2), t.cell("floats", "InfluxDB", 2)),
    ]
    return ["| | HyperbyteDB | InfluxDB 1.x |", "|---|---:|---:|"] + [f"| {' | '.join(row)} |" for row in rows]


def headlines(t):
    """Three figures for the README."""
    ingest = t.number("ingest", "InfluxDB", 1)
    mean = t.number("compare", "geometric mean", 1, under="in files")
    ours, theirs = t.cells("compare", "data files, bytes per value")[2:]
    version = re.search(r", InfluxDB v(\d+\.\d+\.\d+)", t.text).group(1)
    return [
        f"Compared with InfluxDB {version} on the same machine with {t.cores()} cores ([benchmarks](docs/benchmarks.md)):",
        "",
        f"- **Writes**: {millions(t.number('ingest', 'hyperbytedb', 2))} rows of 10 fields a second, {times(ingest)} as many.",
        f"- **Queries** of dashboards: {times(mean)} as fast on average.",
        f"- **Disk**: {ours} bytes for an integer value instead of {theirs}.",
        "",
        *current_influxdb(t.text),
    ]


def current_influxdb(text: str) -> list[str]:
    """The README's sentence about the TSBS run against InfluxDB's development branch."""
    section = text.partition("### Against current versions")[2].partition("<!--")[0]
    date = re.search(r"`master-1\.x` at\s+\w+ \(([\d-]+)\)", section)
    rows = [line.split("|") for line in section.splitlines() if line.startswith("| ")][1:]
    ratios = {row[1].strip(): float(row[5]) for row in rows}
    load = ratios.get("load, plain bodies, rows/s")
    queries = [ratio for name, ratio in ratios.items() if not name.startswith("load")]
    if not (date and load and queries):
        raise SystemExit("docs/benchmarks.md: 'Against current versions' lacks InfluxDB's date, the load or the queries")
    return [
        f"Against InfluxDB's `master-1.x` branch of {date.group(1)}, [TSBS](docs/benchmarks.md#against-current-versions) measures",
        f"uncompressed writes {load:.1f} times as fast, and queries {min(queries):.1f} to {max(queries):.0f} times as fast.",
    ]


def sizing(t):
    """What a node takes and gives."""
    integers = t.number("compare_large", "data files, bytes per value", 2)
    day = 1000 * 10 * 8640
    # What a request costs beside its one line, in lines.
    request = t.number("small_writes", "hyperbytedb", 5) / t.number("ingest", "hyperbytedb", 5)
    table = lambda head, rows: [f"| {head} | |", "|---|---:|", *(f"| {name} | {figure} |" for name, figure in rows), ""]
    cluster = lambda row: t.cell("cluster", row, 1)
    return [
        "## Disk",
        "",
        *table(
            "Bytes for a value, its time included",
            [
                ("integers at regular times, 100 hosts", t.cell("compare", "data files, bytes per value", 2)),
                ("the same, 1,000 hosts", t.cell("compare_large", "data files, bytes per value", 2)),
                ("floats with two random decimals at regular times", t.cell("floats", "hyperbytedb", 2)),
            ],
        ),
        "A value is one field of one point. **Example:** 1,000 hosts with 10 integer fields every 10 seconds write",
        f"{millions(day)} values a day, which take {day * integers / 1e6:.0f} MB.",
        "",
        "## Memory",
        "",
        *table(
            "MB",
            [
                ("an empty node", t.cell("compare", "resident, empty, MB", 2)),
                ("a node after 86 million values were written", t.cell("compare_large", "resident after ingest, MB", 2)),
                ("a node while all of 346 million values are queried, at most", resident(t)),
                ("1,000,000 series, in addition", f"{t.number('cardinality', 'resident bytes a series', 2):.0f}"),
                ("a replicator", cluster("memory of a replicator at rest")),
                ("a replicator that keeps 13 million values for another node", cluster("memory of a replicator with 13 million")),
            ],
        ),
        "## Speed",
        "",
        *table(
            f"On {t.cores()} cores, which the client shares",
            [
                ("rows of 10 fields a second, 5,000 lines a request", t.cell("ingest", "hyperbytedb", 2)),
                ("writes of one line a second, 200 clients", t.cell("small_writes", "hyperbytedb", 2)),
                ("new series a second", t.cell("cardinality", "new series/s", 2)),
                ("a panel of one host and hour, ms", t.cell("clients", "hyperbytedb", 1)),
                ("means of 10 fields of 1,000 hosts over 12 hours, ms", t.cell("compare_large", "double-groupby-all", 2, under="in files")),
            ],
        ),
        f"Send batches: a request costs as much processor time as about {request:.0f} lines.",
        "",
        "## Cluster",
        "",
        *table(
            "Processor time for a row, of what it costs a single node, %",
            [
                ("the database that takes the write", cluster("database that takes the writes")),
                ("the database of each other node", cluster("database that they are brought to")),
                ("the replicator, for each other node", cluster("its replicator")),
            ],
        ),
    ][:-1]


def resident(t):
    found = re.search(r"Resident memory of the node was ([\d,]+) MB at most", t.text)
    if not found:
        raise SystemExit("docs/benchmarks.md: the part wide does not tell its memory")
    return found.group(1)


def rewritten(root):
    """The pages with today's figures."""
    document = root / "docs/benchmarks.md"
    tables = Tables(document.read_text(encoding="utf-8"))
    for path, figures in [(document, summary), (root / "README.md", headlines), (root / "docs/sizing.md", sizing)]:
        text = path.read_text(encoding="utf-8")
        if text.count(BEGIN) != 1 or text.count(END) != 1:
            raise SystemExit(f"{path} lacks the marks {BEGIN} and {END}")
        head, rest = text.split(BEGIN)
        body = "\n".join(figures(tables))
        yield path, text, f"{head}{BEGIN}\n\n{body}\n\n{END}{rest.split(END)[1]}"


def main(arguments):
    stale = []
    for path, text, wanted in rewritten(pathlib.Path(__file__).resolve().parents[2]):
        if text != wanted:
            stale.append(str(path))
            if "--check" not in arguments:
                path.write_text(wanted, encoding="utf-8")
    if stale and "--check" in arguments:
        raise SystemExit(f"{', '.join(stale)}: figures are not those of docs/benchmarks.md (python3 -m benchmarks.summary)")


if __name__ == "__main__":
    main(sys.argv[1:])
