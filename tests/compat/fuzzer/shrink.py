"""Reduces a finding to a statement with fewer clauses and the few points that it needs."""

import dataclasses

from .case import MAIN_DATABASE, Select
from .responses import difference

SCRATCH_DATABASE = "fuzzmin"
MAX_DATA_ATTEMPTS = 120


def shrink(oracle, subject, dataset, finding):
    """The smaller statement and its lines. There are no lines if the difference needs the points where they were."""
    case = finding.case

    def differs(statement, database):
        text = str(statement).replace(MAIN_DATABASE, database)
        expected, again = (oracle.query(text, database, case.epoch) for _ in range(2))
        # A response on which the oracle disagrees with itself proves nothing.
        return not difference(expected, again) and difference(expected, subject.query(text, database, case.epoch))

    statement = case.steps[finding.step]
    while smaller := next((other for other in simplifications(statement) if differs(other, MAIN_DATABASE)), None):
        statement = smaller

    def reproduces(lines):
        for server in (oracle, subject):
            server.execute(f"DROP DATABASE {SCRATCH_DATABASE}")
            server.execute(f"CREATE DATABASE {SCRATCH_DATABASE}")
            server.write(SCRATCH_DATABASE, lines)
        return differs(statement, SCRATCH_DATABASE)

    lines = [line for measurement in dataset.values() for line in measurement.lines()]
    return str(statement), fewest(lines, reproduces) if reproduces(lines) else []


def simplifications(select):
    """The statement with one part less, in every possible way."""
    if not isinstance(select, Select):
        return
    for clause in ("tz", "soffset", "slimit", "offset", "limit", "order", "fill"):
        if getattr(select, clause) is not None:
            yield dataclasses.replace(select, **{clause: None})
    for index, condition in enumerate(select.where):
        # Without bounds, buckets would reach from 1677 to now.
        if not (condition.startswith("time ") and "time(" in str(select)):
            yield dataclasses.replace(select, where=without(select.where, index))
    for index, dimension in enumerate(select.group):
        fill = None if dimension.startswith("time(") else select.fill
        yield dataclasses.replace(select, group=without(select.group, index), fill=fill)
    if len(select.fields) > 1:
        for index in range(len(select.fields)):
            yield dataclasses.replace(select, fields=without(select.fields, index))
    for source in simplifications(select.source):
        yield dataclasses.replace(select, source=source)


def fewest(lines, reproduces):
    """Delta debugging: removes ever smaller runs of lines as long as the difference remains."""
    size, start = (len(lines) + 1) // 2, 0
    for _ in range(MAX_DATA_ATTEMPTS):
        if start >= len(lines):
            size, start = size // 2, 0
        if size == 0:
            break
        rest = without(lines, start, size)
        if rest and reproduces(rest):
            lines = rest
        else:
            start += size
    return lines


def without(items, start, count=1):
    return items[:start] + items[start + count :]
