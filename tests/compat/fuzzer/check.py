"""Runs cases on the oracle and on the subject.

The subject gets each statement twice, plain and decorated, and both responses must equal the oracle's response to the
plain one. The oracle's response to the decorated statement is no reference, because InfluxDB accepts some decorations
and then silently ignores what is in them, as in `(time) > 0`. It only excuses a refusal: what InfluxDB refuses, the
subject may refuse too.
"""

import collections
import dataclasses
import random

from . import decorate
from .case import Case, Select, Write
from .responses import Response, difference

MAX_DECORATIONS = 3


@dataclasses.dataclass
class Finding:
    case: Case
    # The index of the step that differs.
    step: int
    # As the subject got it.
    statement: str
    message: str
    expected: Response
    actual: Response

    @property
    def plain(self):
        return str(self.case.steps[self.step])

    @property
    def is_decorated(self):
        return self.statement != self.plain


class Checker:
    """`variant` selects the decorations: checkers with different variants try different ones on the same cases."""

    def __init__(self, oracle, subject, dataset, variant):
        self.oracle = oracle
        self.subject = subject
        self.measurements = dict(dataset)
        self.variant = variant
        # Of "statements", and of those "with rows", "decorated", "refused by both" and "broken in InfluxDB".
        self.counts = collections.Counter()

    def check(self, case):
        """The first step whose responses differ; None if there is none."""
        for index, step in enumerate(case.steps):
            if isinstance(step, Write):
                self.measurements[step.measurement.name] = step.measurement
                for server in (self.oracle, self.subject):
                    server.write(case.database, step.measurement.lines())
            elif finding := self._check_statement(case, index):
                return finding
        return None

    def _check_statement(self, case, index):
        step = case.steps[index]
        expected = self.oracle.query(str(step), case.database, case.epoch)
        self.counts["statements"] += 1
        self.counts["with rows"] += expected.has_rows
        if expected.is_broken:
            self.counts["broken in InfluxDB"] += 1
            return None
        if expected.error:
            return self._compare(case, index, expected, [])

        rng = random.Random(f"{case.seed}:{case.index}:{index}:{self.variant}")
        # Several decorations are tried one by one if they fail, which a change does not allow.
        count = 1 if is_change(step) else rng.randint(1, MAX_DECORATIONS)
        decorations = decorate.draw(rng, str(step), self.measurements, count)
        self.counts["decorated"] += 1
        decorated = self._compare(case, index, expected, decorations)
        # Repeating a change would hide that its decorated form did too little.
        if not decorated and is_change(step):
            return None
        if plain := self._compare(case, index, expected, []):
            return plain
        return decorated and self._unexcused(decorated, decorations)

    def _unexcused(self, finding, decorations):
        """The finding, reduced to one decoration if that is enough; None if it is only a permitted refusal."""
        candidates = [finding]
        if len(decorations) > 1:
            singles = (self._compare(finding.case, finding.step, finding.expected, [one]) for one in decorations)
            candidates = [single for single in singles if single] or candidates
        fault = next((candidate for candidate in candidates if not self._is_refused_by_both(candidate)), None)
        self.counts["refused by both"] += fault is None
        return fault

    def _compare(self, case, index, expected, decorations):
        statement = decorate.apply(str(case.steps[index]), decorations)
        actual = self.subject.query(statement, case.database, case.epoch)
        message = difference(expected, actual)
        return message and Finding(case, index, statement, message, expected, actual)

    def _is_refused_by_both(self, finding):
        case = finding.case
        return finding.actual.error and self.oracle.query(finding.statement, case.database, case.epoch).error


def is_change(step):
    return bool(step.into) if isinstance(step, Select) else step.startswith(("DELETE", "DROP"))
