"""Copies selected figures from the full report into the tables of docs/reference/benchmarks.md.

    PYTHONPATH=scripts python3 -m benchmarks.page REPORT [PART...]   copies these parts, or all that the report has

Every row of the page names the part that measured it. Publishing a part replaces its rows and its entry in the table
of runs, and leaves all other rows alone. The page is therefore the only state, and the report need not be tracked.
"""

import pathlib
import re
import sys
from collections.abc import Mapping, Sequence

from .selection import SELECTIONS
from .tables import MissingError, ReportPart, Row, format_row, parse_rows, split_at_block

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/reference/benchmarks.md"
DEFAULT_REPORT = "bench/report.md"

WITH_VICTORIA_METRICS = ("Part", "Figure", "HyperbyteDB", "InfluxDB", "Ratio", "VictoriaMetrics", "Ratio")
# The header of each marked block. Its first two columns are text, and the others are figures.
HEADERS: Mapping[str, Row] = {
    "writes": WITH_VICTORIA_METRICS,
    "queries": WITH_VICTORIA_METRICS,
    "shapes": WITH_VICTORIA_METRICS,
    "long_panels": ("Part", "Panel", "One day, raw, ms", "Raw, ms", "Summaries, ms", "Relative to one day"),
    "long_costs": ("Part", "Figure", "Result"),
    "resources": WITH_VICTORIA_METRICS,
    "flux_panels": ("Part", "Panel", "Flux, ms", "InfluxQL, ms", "Relative"),
    "promql_costs": ("Part", "CPU time", "HyperbyteDB", "VictoriaMetrics", "Ratio"),
    "sql_queries": ("Part", "Query", "HyperbyteDB, ms", "DuckDB, ms", "Ratio"),
    "sql_panel": ("Part", "Data", "SQL, ms", "InfluxQL, ms", "Series read", "Files read", "Rows read"),
    "sql_engine": ("Part", "Figure", "Result"),
    "iceberg_exports": ("Part", "Figure", "`--iceberg`", "`--parquet`", "In the node"),
    "iceberg_writes": ("Part", "Figure", "Without an export", "During an export", "Relative"),
    "other": ("Part", "Figure", "Result"),
    "workloads": ("Part", "Workload"),
    "runs": ("Parts", "Date, versions and machine"),
}


def publish(page: str, report: str, name: str) -> str:
    """Returns the page with the figures of one part of the report. Raises `MissingError` if one is not found."""
    if name not in SELECTIONS:
        return page
    part = ReportPart.parse(report, name)
    selected = list(SELECTIONS[name](part))
    order = [f"`{each}`" for each in SELECTIONS]
    for block in HEADERS:
        if block != "runs":
            rows = [row for row in read_block(page, block) if row[0] != f"`{name}`" and row[0] in order]
            rows += [(f"`{name}`", *cells) for target, cells in selected if target == block]
            page = write_block(page, block, sorted(rows, key=lambda row: order.index(row[0])))
    stamps = {each: stamp for names, stamp in read_block(page, "runs") for each in names.split(", ")}
    stamps[f"`{name}`"] = part.stamp
    runs: dict[str, list[str]] = {}
    for each in order:
        if each in stamps:
            runs.setdefault(stamps[each], []).append(each)
    return write_block(page, "runs", [(", ".join(names), stamp) for stamp, names in runs.items()])


def read_block(page: str, block: str) -> list[Row]:
    return parse_rows(split_at_block(page, block)[1])[1:]


def write_block(page: str, block: str, rows: Sequence[Row]) -> str:
    before, _, after = split_at_block(page, block)
    header = HEADERS[block]
    lines = [format_row(header), "|---|---|" + "---:|" * (len(header) - 2)]
    lines += [format_row(row + ("",) * (len(header) - len(row))) for row in rows]
    # Without the empty line, some renderers take the closing mark for a row.
    return before + "\n".join(lines) + "\n\n" + after


def update(report_path: str, names: Sequence[str], page_path: pathlib.Path = PAGE) -> list[str]:
    """Publishes these parts and returns the errors. A part with an error keeps its rows."""
    report = pathlib.Path(report_path).read_text(encoding="utf-8")
    page = page_path.read_text(encoding="utf-8")
    errors = []
    for name in names:
        try:
            page = publish(page, report, name)
        except MissingError as error:
            errors.append(f"{name} keeps its figures in {page_path.name}: {error}")
    page_path.write_text(page, encoding="utf-8")
    return errors


def main(arguments: Sequence[str]) -> None:
    if not arguments or not pathlib.Path(arguments[0]).is_file():
        raise SystemExit("usage: python3 -m benchmarks.page REPORT [PART...]")
    report_path, *names = arguments
    report = pathlib.Path(report_path).read_text(encoding="utf-8")
    measured = re.findall(r"<!-- (\w+): written by make bench -->\n## ", report)
    absent = [name for name in names if name not in measured]
    if absent or not measured:
        raise SystemExit(f"{report_path} has no results for {', '.join(absent) or 'any part'}")
    errors = update(report_path, names or measured)
    if errors:
        raise SystemExit("\n".join(errors))


if __name__ == "__main__":
    main(sys.argv[1:])
