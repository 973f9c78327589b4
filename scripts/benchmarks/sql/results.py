"""Compares the results of two engines."""

import math
from dataclasses import dataclass, field
from datetime import datetime

Value = str | int | float | None
Rows = list[list[Value]]

# Engines add floats in different orders.
RELATIVE_TOLERANCE = 1e-9


@dataclass(frozen=True)
class Answer:
    seconds: float
    rows: Rows
    # The node's cost headers, such as `series`, without their prefix.
    cost: dict[str, str] = field(default_factory=dict)


def epoch_seconds(text: str) -> float:
    """Converts an RFC 3339 time in whole seconds."""
    # The buckets are whole seconds, and `strptime` cannot read nine digits.
    return datetime.strptime(text.replace(".000000000", ""), "%Y-%m-%dT%H:%M:%S%z").timestamp()


def find_difference(ours: Rows, theirs: Rows) -> str | None:
    """Describes the first difference. Two empty results count as one, because they would prove nothing."""
    if not ours or len(ours) != len(theirs):
        return f"the results have {len(ours)} and {len(theirs)} rows"
    for number, (actual, expected) in enumerate(zip(ours, theirs, strict=True), 1):
        if len(actual) != len(expected) or not all(map(is_equal, actual, expected)):
            return f"row {number} is {actual} instead of {expected}"
    return None


def is_equal(ours: Value, theirs: Value) -> bool:
    if isinstance(theirs, float) and isinstance(ours, int | float):
        return math.isclose(ours, theirs, rel_tol=RELATIVE_TOLERANCE)
    return ours == theirs
