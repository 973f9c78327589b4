"""The measurements of a run: their series, times and values. Times are in nanoseconds."""

import dataclasses
import datetime
import random
from collections.abc import Callable, Sequence

SECOND = 10**9
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR
WEEK = 7 * DAY
# Every block of a summary starts at a multiple of the first.
BLOCK_LENGTHS = (15 * MINUTE, 30 * MINUTE, HOUR, 2 * HOUR, 6 * HOUR, 12 * HOUR, DAY)
# Shard groups start on Mondays.
FIRST_MONDAY = 4 * DAY
REGIONS = ("east", "west", "north")

# The data surrounds one of these days, on which a year or month ends or the clocks of the zones change.
LANDMARKS = {
    "1970-01-01": ("Asia/Kolkata", "America/St_Johns", "Africa/Monrovia"),
    "1968-04-28": ("America/New_York", "America/St_Johns"),
    "2024-03-01": ("Asia/Kathmandu", "Pacific/Auckland"),
    "2024-03-31": ("Europe/Berlin", "Europe/London"),
    "2023-10-01": ("Australia/Lord_Howe", "Australia/Adelaide"),
    "2023-11-05": ("America/Los_Angeles", "America/St_Johns", "America/Havana"),
}

# Returns a value in line protocol for a time.
ValueSource = Callable[[random.Random, int], str]


def one_of(*values: str) -> ValueSource:
    return lambda rng, _: rng.choice(values)


def float_or_integer(rng: random.Random, time: int) -> str:
    """Has a different type in neighbouring shard groups."""
    return f"{rng.randint(-99, 99)}i" if (time - FIRST_MONDAY) // WEEK % 2 else str(rng.randint(-400, 400) / 4)


# The type and the values of each field. Few distinct values cause ties within and between series.
FIELDS: dict[str, tuple[str, ValueSource]] = {
    "quarter": ("float", lambda rng, _: str(rng.randint(-40_000, 40_000) / 4)),
    "zero": ("float", one_of("0", "-0", "-0", "0", "0", "-0", "1")),
    "decimal": ("float", lambda rng, _: str(rng.randint(-2_000, 9_000) / 100)),
    "precise": ("float", lambda rng, _: repr(rng.uniform(-100, 100))),
    "extreme": ("float", lambda rng, _: f"{rng.uniform(1, 9)!r}e{rng.randint(-320, 300)}"),
    "small": ("integer", one_of("-1i", "0i", "1i", "2i", "3i")),
    "counter": ("integer", lambda _, time: f"{time // SECOND % 1_000_000}i"),
    "huge": ("integer", lambda rng, _: f"{rng.choice((-(2**63), 2**63 - 1, rng.getrandbits(64) - 2**63))}i"),
    "large": ("unsigned", lambda rng, _: f"{rng.choice((0, 2**64 - 1, rng.getrandbits(64), rng.getrandbits(40)))}u"),
    "flag": ("boolean", one_of("true", "false", "false")),
    "state": ("string", one_of('"on"', '"off"', '""', '"7"', '"2.5"', '"größer"')),
    "message": ("string", lambda rng, _: f'"m{rng.getrandbits(24):x}"'),
    "mixed": ("float", float_or_integer),
}
# A float sum of these depends on the order of additions.
INEXACT_FIELDS = ("decimal", "precise", "extreme", "huge", "large")
# What a field gets after its type has changed.
VALUES_BY_TYPE: dict[str, ValueSource] = {
    "float": FIELDS["quarter"][1],
    "integer": FIELDS["small"][1],
    "unsigned": one_of("0u", "1u", "200u"),
    "boolean": FIELDS["flag"][1],
    "string": FIELDS["state"][1],
}


@dataclasses.dataclass
class Field:
    name: str
    type: str
    value: ValueSource

    @property
    def is_number(self) -> bool:
        return self.type in ("float", "integer", "unsigned")

    @property
    def adds_exactly(self) -> bool:
        return self.type != "float" or self.name not in INEXACT_FIELDS


@dataclasses.dataclass
class Measurement:
    name: str
    hosts: int
    start: int
    end: int
    step: int
    zones: Sequence[str]
    fields: list[Field]
    # The ends of deletes and late writes, where queries are most likely to go wrong.
    edges: list[int] = dataclasses.field(default_factory=list)

    def random_time(self, rng: random.Random) -> int:
        """A time in or near the data. It often is a boundary of a block or a change, or next to one."""
        margin = (self.end - self.start) // 20
        time = rng.randrange(self.start - margin, self.end + margin)
        if rng.random() < 0.25:
            return time
        time = rng.choice(self.edges) if self.edges and rng.random() < 0.3 else time - time % rng.choice(BLOCK_LENGTHS)
        return time + rng.choice((0, 0, 0, 0, -1, 1))

    def lines(self, rng: random.Random, host: int, start: int, end: int, fields: Sequence[Field]) -> list[str]:
        """The points of one series, with outages during which it lacks one field or all."""
        # The last series, and any that are added later, have no region.
        region = f",region={REGIONS[host % len(REGIONS)]}" if host + 1 < self.hosts else ""
        key = f"{self.name},host=h{host}{region}"
        present, presence = fields, 1.0
        lines = []
        for index, time in enumerate(self._times(rng, host, start, end)):
            if index % 50 == 0 and rng.random() < 0.15:
                missing = rng.choice(fields)
                others = [field for field in fields if field is not missing]
                present = rng.choice((fields, fields, fields, others, others, []))
                presence = rng.choice((1.0, 1.0, 1.0, 0.9, 0.3))
            chosen = present if presence == 1.0 else [field for field in present if rng.random() < presence]
            if chosen:
                lines.append(f"{key} {','.join([f'{field.name}={field.value(rng, time)}' for field in chosen])} {time}")
        return lines

    def _times(self, rng: random.Random, host: int, start: int, end: int) -> Sequence[int]:
        """Two of three series are regular and share their times, so that later writes overwrite their points."""
        grid = range(start + -start % self.step, end, self.step)
        if host % 3 != 1:
            return grid
        jitter = (0, -1, 1)
        return [time + (rng.choice(jitter) if rng.random() < 0.3 else rng.randrange(self.step)) for time in grid]


def build(rng: random.Random, max_span: int, max_step: int) -> list[Measurement]:
    """A few dense series, a few sparse ones over months, and many short ones."""
    shapes = [
        ("dense", 3, rng.choice((15, 20)) * SECOND, 30 * HOUR),
        ("sparse", rng.randint(2, 4), rng.choice((10, 20)) * MINUTE, 40 * DAY),
        ("many", 24, rng.choice((3, 5)) * MINUTE, 36 * HOUR),
    ]
    names = rng.sample(list(FIELDS), len(FIELDS))
    measurements = []
    for index, (name, hosts, step, span) in enumerate(shapes):
        day = rng.choice(list(LANDMARKS))
        landmark = (datetime.date.fromisoformat(day) - datetime.date(1970, 1, 1)).days * DAY
        span, step = min(span, max_span), min(step, max_step)
        start = landmark - rng.randrange(span // 2)
        # Together, the measurements have every field.
        chosen = dict.fromkeys(["quarter", *names[index :: len(shapes)], rng.choice(names)])
        fields = [Field(field, *FIELDS[field]) for field in chosen]
        measurements.append(Measurement(name, hosts, start, start + span, step, LANDMARKS[day], fields))
    return measurements


def tag_condition(rng: random.Random, measurement: Measurement) -> str:
    host, region = rng.randrange(measurement.hosts), rng.choice(REGIONS)
    return rng.choice(
        [
            f"host = 'h{host}'",
            f"host = 'h{host}'",
            f"host =~ /^h(0|{host}|1.)$/",
            f"region = '{region}'",
            f"(region = '' OR host = 'h{host}')",
        ]
    )
