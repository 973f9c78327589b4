"""The figures that people read first, taken from the tables of docs/reference/benchmarks.md: those of the
README, and those of docs/reference/sizing.md. A figure is written in no other way, so that none stays behind.

    PYTHONPATH=scripts python3 -m benchmarks.summary           writes them
    PYTHONPATH=scripts python3 -m benchmarks.summary --check   fails when one is not what the tables say
"""

import pathlib
import re
import sys

from .page import read_block
from .tables import parse_rows

BEGIN, END = "<!-- figures: written by make bench -->", "<!-- figures: end -->"
HEADLINE_PARTS = ("ingest", "small_writes", "compare", "realistic")


class Tables:
    """The tables of the document."""

    def __init__(self, text):
        self.text = text

    def cells(self, part, row):
        """The cells of a row of a part, by how its label begins: the label, our figure, InfluxDB's, the ratio."""
        for cells in parse_rows(self.text):
            if cells[0] == f"`{part}`" and cells[1].startswith(row):
                return cells[1:]
        raise SystemExit(f"docs/reference/benchmarks.md: the part {part} has no row {row!r}")

    def cell(self, part, row, column=1):
        return self.cells(part, row)[column]

    def number(self, *place):
        """Without the range of rounds behind it."""
        return float(self.cell(*place).split(" ")[0].replace(",", ""))

    def run(self, part: str) -> str:
        """The date, the versions and the machine of the run that measured a part."""
        for parts, description in read_block(self.text, "runs"):
            if f"`{part}`" in parts.split(", "):
                return description
        raise SystemExit(f"docs/reference/benchmarks.md: the table of runs lacks the part {part}")


def millions(number):
    return f"{number / 1e6:.1f} million"


def rounded(number):
    """To two significant digits, since another machine or other data changes the second already."""
    short = float(f"{number:.2g}")
    return f"{short:,.0f}" if short >= 10 else f"{short:g}"


def times(ratio):
    return f"{ratio:.0f} times" if ratio >= 3 else f"{ratio:.1f} times"


def headlines(t):
    """Three figures for the README."""
    ingest = t.number("ingest", "Batched writes", 3)
    single = t.number("small_writes", "Single-line writes", 3)
    mean = t.number("compare", "Geometric mean", 3)
    ours, theirs = (t.number("realistic", "Bytes per realistic value", column) for column in (1, 2))
    # Parts that were measured separately can differ in their build and their machine.
    comparisons = dict.fromkeys(comparison(t.run(part)) for part in HEADLINE_PARTS)
    return [
        f"[The benchmarks](docs/reference/benchmarks.md) compare {', and '.join(comparisons)}:",
        "",
        f"- Writes in batches of 5,000 lines: {millions(t.number('ingest', 'Batched writes'))} rows of 10 fields per second, {times(ingest)} as fast.",
        f"  Writes of single lines are {times(single)} as fast.",
        f"- Dashboard queries: {times(mean)} as fast on average.",
        f"- Disk: {ours:.1f} bytes per value of realistic data instead of {theirs:.1f}.",
        "",
        *current_influxdb(t.text),
    ]


def comparison(run: str) -> str:
    """Says which build a run has compared with which InfluxDB, and on what machine."""
    match = re.search(r"hyperbytedb \S+ \(([^)]+)\), InfluxDB v(\d+\.\d+\.\d+).* (\d+) cores \(", run)
    if not match:
        raise SystemExit(f"docs/reference/benchmarks.md: the run {run!r} lacks its build, InfluxDB's version or the cores")

    build, version, cores = match.groups()
    return f"HyperbyteDB ({build}) with\nInfluxDB {version} on the same machine with {cores} cores"


def current_influxdb(text: str) -> list[str]:
    """The README's sentence about the TSBS run against InfluxDB's development branch."""
    section = text.partition("## Against current versions")[2].partition("\n## ")[0]
    date = re.search(r"`master-1\.x` at\s+\w+ \(([\d-]+)\)", section)
    commit = re.search(r"recorded\s+in\s+commit\s+(\w+)", section)
    rows = [line.split("|") for line in section.splitlines() if line.startswith("| ")][1:]
    ratios = {row[1].strip(): float(row[2]) for row in rows}
    load = ratios.get("load, plain bodies")
    queries = [ratio for name, ratio in ratios.items() if not name.startswith("load")]
    if not (date and commit and load and queries):
        raise SystemExit("docs/reference/benchmarks.md: 'Against current versions' lacks InfluxDB's date, our commit, the load or the queries")
    return [
        f"Against InfluxDB's `master-1.x` branch of {date.group(1)}, [TSBS](docs/reference/benchmarks.md#against-current-versions) measured",
        f"uncompressed writes {load:.1f} times as fast, and queries {min(queries):.1f} to {max(queries):.0f} times as fast.",
        f"That run was recorded in commit {commit.group(1)}.",
    ]


def sizing(t):
    """What a node takes and gives."""
    integers = t.number("compare_large", "Bytes per integer")
    realistic = t.number("realistic", "Bytes per realistic value")
    day = 1000 * 10 * 8640
    # What a request costs beside its one line, in lines.
    request = t.number("small_writes", "Server CPU") / t.number("ingest", "Server CPU")
    return [
        "For example, 1,000 hosts with 10 fields every 10 seconds write",
        f"{millions(day)} values a day. Plan for {rounded(day * realistic / 1e6)} MB of disk a day, or {rounded(day * integers / 1e6)} MB for integers at regular intervals.",
        f"Send batches: a request costs as much CPU time as about {request:.0f} lines.",
    ]


def rewritten(root):
    """The pages with today's figures."""
    document = root / "docs/reference/benchmarks.md"
    tables = Tables(document.read_text(encoding="utf-8"))
    for path, figures in [(root / "README.md", headlines), (root / "docs/reference/sizing.md", sizing)]:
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
        raise SystemExit(f"{', '.join(stale)}: figures are not those of docs/reference/benchmarks.md (python3 -m benchmarks.summary)")


if __name__ == "__main__":
    main(sys.argv[1:])
