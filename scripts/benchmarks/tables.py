"""Parses the marked blocks and Markdown tables of the full report and of docs/reference/benchmarks.md."""

import re
from dataclasses import dataclass, replace

Row = tuple[str, ...]

# An escaped bar is part of its cell, and stays escaped.
CELL_SEPARATOR = re.compile(r"(?<!\\)\|")


class MissingError(Exception):
    """A document lacks an expected block, row, column or phrase."""


def split_at_block(text: str, name: str) -> tuple[str, str, str]:
    """Returns the text before a marked block, its contents, and the text after it. The marks stay outside."""
    begin, end = f"<!-- {name}: written by make bench -->\n", f"<!-- {name}: end -->"
    before, _, rest = text.partition(begin)
    if text.count(begin) != 1 or rest.count(end) != 1:
        raise MissingError(f"expected one pair of marks {begin.strip()} and {end}")
    contents, _, after = rest.partition(end)
    return before + begin, contents, end + after


def parse_rows(text: str) -> list[Row]:
    """Returns the rows of all tables in the text, including their headers."""
    lines = (line for line in text.splitlines() if line.startswith("| "))
    return [tuple(cell.strip() for cell in CELL_SEPARATOR.split(line[1:-1])) for line in lines]


def format_row(row: Row) -> str:
    return "| " + " | ".join(row) + " |"


def number(cell: str) -> float:
    """Returns the number at the start of a cell, without its range or unit."""
    return float(cell.split(" ")[0].replace(",", ""))


@dataclass(frozen=True)
class ReportPart:
    """The section of the report that one part wrote."""

    text: str
    # The date, the versions and the machine.
    stamp: str

    @classmethod
    def parse(cls, report: str, name: str) -> "ReportPart":
        text, _, stamp = split_at_block(report, name)[1].strip().rpartition("\n")
        if not re.match(r"\d{4}-\d\d-\d\d, ", stamp):
            raise MissingError("the report has no dated results")
        # A range with equal ends says nothing.
        return cls(re.sub(r"([\d.]+) \(\1 to \1\)", r"\1", text), stamp.removesuffix("."))

    def under(self, heading: str) -> "ReportPart":
        """Returns the subsection with this heading."""
        _, found, rest = self.text.partition(f"### {heading}\n")
        if not found:
            raise MissingError(f"the report has no heading {heading!r}")
        return replace(self, text=rest.partition("\n### ")[0])

    def find(self, pattern: str) -> str:
        """Returns the first group of a regular expression."""
        match = re.search(pattern, self.text)
        if not match:
            raise MissingError(f"the report has no text that matches {pattern!r}")
        return match.group(1)

    def column(self, column: str) -> list[tuple[str, str]]:
        """Returns the label and the cell of each row, from all tables that have this column."""
        cells = []
        for paragraph in self.text.split("\n\n"):
            rows = parse_rows(paragraph)
            if rows and column in rows[0]:
                cells += [(row[0], row[rows[0].index(column)]) for row in rows[1:]]
        if not cells:
            raise MissingError(f"the report has no column {column!r}")
        return cells

    def cell(self, label: str, column: str) -> str:
        """Returns a cell of the first row whose label starts with `label`."""
        for row_label, cell in self.column(column):
            if row_label.startswith(label):
                return cell
        raise MissingError(f"the report has no row {label!r} with a column {column!r}")

    def cells(self, label: str, *columns: str) -> Row:
        return tuple(self.cell(label, column) for column in columns)
