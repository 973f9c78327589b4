"""One seed in one placement: rounds of changes, each followed by statements."""

import dataclasses
import random
import re

from benchmarks import servers

from ..server import Server, ServerError
from . import answers, history, measurements, statements
from .placements import DATABASE, Placement, metric

# Further differences are most likely caused by the same fault.
MAX_DIFFERENCES = 5


@dataclasses.dataclass
class Outcome:
    statements: int = 0
    with_rows: int = 0
    with_summaries: int = 0
    differences: list[str] = dataclasses.field(default_factory=list)
    # What happened before the differences.
    events: list[str] = dataclasses.field(default_factory=list)


class Run:
    def __init__(self, rng: random.Random, placement: Placement) -> None:
        self.rng = rng
        self.placement = placement
        self.measurements = measurements.build(rng, placement.max_span, placement.max_step)
        self.outcome = Outcome()

    def execute(self, rounds: int, statement_count: int) -> Outcome:
        """Stops after the first round with differences, so that the nodes' directories still show them."""
        rng, placement = self.rng, self.placement
        per_comparison = max(1, statement_count // (2 * rounds))
        for measurement in self.measurements:
            change = history.load(rng, measurement)
            self.outcome.events.append(change.text)
            placement.load(change)
        for _ in range(rounds):
            self._change()
            self.outcome.events.append("summarize")
            placement.summarize(rng)
            # The reference also answers from files, in some rounds.
            if rng.random() < 0.3:
                servers.Client(placement.reference).compact(DATABASE)
            if not self._compare(per_comparison):
                break
            # These changes make parts of the summaries obsolete.
            self._change()
            if rng.random() < 0.3:
                self.outcome.events.append("restart")
                placement.restart(rng)
            if not self._compare(per_comparison):
                break
        if metric(placement.reference, "summaries_bytes") or placement.reference.files("*.summary"):
            raise ServerError("the reference has summaries, although they are turned off")
        # A summary that cannot be read gives right answers, so only the log shows the fault.
        log = (placement.subject.directory / "log").read_text(errors="replace")
        self.outcome.differences += re.findall(r".*(?:cannot \w+ summar|panicked).*", log)[:MAX_DIFFERENCES]
        return self.outcome

    def _apply(self, change: history.Change) -> None:
        self.outcome.events.append(change.text)
        self.placement.apply(change)

    def _change(self) -> None:
        for _ in range(self.rng.randint(3, 8)):
            self._apply(history.random_change(self.rng, self.measurements))
        self.placement.await_changes()

    def _compare(self, count: int) -> bool:
        """Returns true if the nodes agree."""
        reference, subject = Server(self.placement.reference.url), Server(self.placement.subject.url)
        outcome = self.outcome
        for _ in range(count):
            statement = statements.generate(self.rng, self.measurements)
            expected, actual = (server.query(statement.text, DATABASE, "ns") for server in (reference, subject))
            plan = subject.query(f"EXPLAIN ANALYZE {statement.text}", DATABASE).text
            summarized_rows = sum(map(int, re.findall(r"summarized_rows: (\d+)", plan)))
            outcome.statements += 1
            outcome.with_rows += expected.has_rows
            outcome.with_summaries += summarized_rows > 0
            difference = answers.difference(expected.text, actual.text, statement.inexact_fields)
            if difference and len(outcome.differences) < MAX_DIFFERENCES:
                outcome.differences.append(f"{statement.text}\n      {summarized_rows} summarized rows; {difference}")
        return not outcome.differences
