"""A test case: statements and writes that run in order in one database."""

import dataclasses

from .dataset import Measurement

MAIN_DATABASE = "fuzzdb"
# Cases that change data have databases of their own.
INTO_DATABASE = "fuzzinto"
DELETE_DATABASE = "fuzzdel"
DATABASES = (MAIN_DATABASE, INTO_DATABASE, DELETE_DATABASE)


@dataclasses.dataclass
class Select:
    """A SELECT statement in parts, which can be left out one by one to shrink it."""

    fields: list
    source: "str | Select"
    # Joined by AND.
    where: list = dataclasses.field(default_factory=list)
    group: list = dataclasses.field(default_factory=list)
    fill: str | None = None
    order: str | None = None
    limit: int | None = None
    offset: int | None = None
    slimit: int | None = None
    soffset: int | None = None
    tz: str | None = None
    into: str | None = None

    def __str__(self):
        clauses = [
            ("SELECT {}", ", ".join(self.fields)),
            ("INTO {}", self.into),
            ("FROM ({})" if isinstance(self.source, Select) else "FROM {}", self.source),
            ("WHERE {}", " AND ".join(self.where) or None),
            ("GROUP BY {}", ", ".join(self.group) or None),
            ("fill({})", self.fill),
            ("ORDER BY time {}", self.order),
            ("LIMIT {}", self.limit),
            ("OFFSET {}", self.offset),
            ("SLIMIT {}", self.slimit),
            ("SOFFSET {}", self.soffset),
            ("tz('{}')", self.tz),
        ]
        return " ".join(template.format(value) for template, value in clauses if value is not None)


@dataclasses.dataclass
class Write:
    measurement: Measurement

    def __str__(self):
        return "WRITE " + " ; ".join(self.measurement.lines())


@dataclasses.dataclass
class Case:
    seed: int
    index: int
    category: str
    database: str
    # Each is a Select, a Write, or the text of a statement.
    steps: list
    # The unit of times in responses; RFC 3339 if empty.
    epoch: str
