"""Compares the responses of two nodes. They must have the same text, except for the last digits of float sums."""

import json
import math
from typing import Any

# Far above the rounding errors of the sums, and far below the effect of one wrong row.
RELATIVE_TOLERANCE = 1e-11
# For sums that cancel. It applies only to the fields whose values have both signs and are below 100.
ABSOLUTE_TOLERANCES = {"decimal": 1e-8, "precise": 1e-8}


class Number(str):
    """A JSON number as it was written."""


def difference(expected: str, actual: str, inexact_fields: frozenset[str]) -> str | None:
    """Describes the first difference; None if there is none."""
    if expected == actual:
        return None
    documents = [json.loads(text, parse_int=Number, parse_float=Number) for text in (expected, actual)]
    expected_rows, actual_rows = (take_rows(document) for document in documents)
    if has_other_columns(documents):
        return None
    if documents[0] != documents[1]:
        return f"different series or errors: {documents[0]!r:.300} != {documents[1]!r:.300}"
    for series, left_rows, right_rows in zip(all_series(documents[0]), expected_rows, actual_rows, strict=True):
        subject = f"{series.get('name')} {series.get('tags', {})}"
        for left_row, right_row in zip(left_rows, right_rows, strict=False):
            for column, left, right in zip(series["columns"], left_row, right_row, strict=True):
                if not is_same(column, left, right, inexact_fields, "host" in series.get("tags", {})):
                    return f"{subject}, {column} at {left_row[0]}: {left!r} != {right!r}"
        if len(left_rows) != len(right_rows):
            return f"{subject}: {len(left_rows)} rows != {len(right_rows)} rows"
    return None


def all_series(document: dict[str, Any]) -> list[dict[str, Any]]:
    return [series for result in document.get("results", []) for series in result.get("series", [])]


def has_other_columns(documents: list[dict[str, Any]]) -> bool:
    """Whether `*` includes a field without values in the time range depends on the files, and not on summaries."""
    columns = [{column for series in all_series(document) for column in series["columns"]} for document in documents]
    return all(columns) and columns[0] != columns[1]


def take_rows(document: dict[str, Any]) -> list[list[list[object]]]:
    """Removes the rows of each series from a response, and returns them."""
    return [series.pop("values", []) for series in all_series(document)]


def is_same(column: str, left: object, right: object, inexact_fields: frozenset[str], is_one_series: bool) -> bool:
    if isinstance(left, Number) and isinstance(right, Number):
        function, field = column.partition("_")[0], column.rpartition("_")[2]
        if function in ("sum", "mean") and field in inexact_fields:
            tolerance = ABSOLUTE_TOLERANCES.get(field, 0)
            return math.isclose(float(left), float(right), rel_tol=RELATIVE_TOLERANCE, abs_tol=tolerance)
        # If two series have 0 and -0 at the same time, the order of reading decides, even without summaries.
        if function in ("min", "max", "first", "last", "spread") and not is_one_series and {left, right} == {"0", "-0"}:
            return True
    return type(left) is type(right) and left == right
