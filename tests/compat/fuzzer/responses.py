"""Compares the responses of two servers to one statement."""

import dataclasses
import functools
import json
import math
import re

# The order in which floats are added is not defined.
TOLERANCE = 1e-9


@dataclasses.dataclass
class Response:
    status: int
    text: str

    @functools.cached_property
    def document(self):
        """None if the text is not JSON."""
        try:
            return json.loads(self.text)
        except ValueError:
            return None

    @property
    def error(self):
        """The error of the request or of its first failed statement, if any."""
        if self.document is None:
            return f"not JSON: {self.text[:200]}"
        parts = [self.document, *self.document.get("results", [])]
        return next((part["error"] for part in parts if "error" in part), None)

    @property
    def has_rows(self):
        return '"values"' in self.text

    @property
    def is_broken(self):
        """InfluxDB panics on some statements, and cannot write some results as JSON."""
        return self.document is None or "panic" in (self.error or "")


def difference(expected, actual):
    """Describes the first difference between two responses; None if they agree."""
    if expected.error or actual.error:
        errors = [re.sub(r"shard \d+", "shard N", response.error or "no error") for response in (expected, actual)]
        found = value_difference(*errors, "error")
    else:
        found = value_difference(expected.document, actual.document, "$")
    return found or value_difference(expected.status, actual.status, "status")


def value_difference(expected, actual, path):
    types = {type(expected), type(actual)}
    if types == {dict}:
        if expected.keys() != actual.keys():
            return f"{path}: members {sorted(expected)} != {sorted(actual)}"
        return first(value_difference(expected[key], actual[key], f"{path}.{key}") for key in expected)
    if types == {list}:
        pairs = enumerate(zip(expected, actual, strict=False))
        found = first(value_difference(left, right, f"{path}[{index}]") for index, (left, right) in pairs)
        return found or value_difference(len(expected), len(actual), f"length of {path}")
    # JSON writes a whole float as an integer.
    if types in ({float}, {float, int}):
        is_equal = math.isclose(expected, actual, rel_tol=TOLERANCE, abs_tol=TOLERANCE)
    else:
        is_equal = len(types) == 1 and expected == actual
    return None if is_equal else f"{path}: {expected!r:.200} != {actual!r:.200}"


def first(differences):
    return next(filter(None, differences), None)
