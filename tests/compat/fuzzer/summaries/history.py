"""The changes that both nodes get. Creating a change also applies it to the description of the measurement."""

import dataclasses
import random
from collections.abc import Callable

from .measurements import DAY, HOUR, MINUTE, VALUES_BY_TYPE, Measurement, tag_condition


@dataclasses.dataclass
class Change:
    """A statement, or a write if there are lines."""

    text: str
    lines: list[str] | None = None


def load(rng: random.Random, measurement: Measurement) -> Change:
    """The first write. Some series start late or end early, and all have one outage, which late writes may fill."""
    outage_start = rng.randrange(measurement.start, measurement.end)
    outage_end = outage_start + (measurement.end - measurement.start) // 10
    measurement.edges += [outage_start, (outage_start + outage_end) // 2, outage_end]
    lines = []
    for host in range(measurement.hosts):
        start, end = measurement.start, measurement.end
        if host > 1 and rng.random() < 0.4:
            start, end = sorted(rng.randrange(start, end) for _ in range(2))
        lines += measurement.lines(rng, host, start, min(end, outage_start), measurement.fields)
        lines += measurement.lines(rng, host, max(start, outage_end), end, measurement.fields)
    return Change(f"write {len(lines)} lines to {measurement.name}", lines)


def random_change(rng: random.Random, measurements: list[Measurement]) -> Change:
    kind = rng.choices(list(WEIGHTS), list(WEIGHTS.values()))[0]
    return kind(rng, rng.choice(measurements))


def late_write(rng: random.Random, measurement: Measurement) -> Change:
    """Overwrites some fields of existing points, adds points between them, or adds a series."""
    start = measurement.random_time(rng)
    end = start + measurement.step * rng.choice((1, 1, 5, 40, 300))
    measurement.edges += [start, end]
    hosts = rng.sample(range(measurement.hosts + 2), rng.choice((1, 2)))
    fields = rng.sample(measurement.fields, rng.randint(1, len(measurement.fields)))
    lines = [line for host in hosts for line in measurement.lines(rng, host, start, end, fields)]
    return Change(f"write {len(lines)} lines to {measurement.name}, hosts {hosts}, from {start} to {end}", lines)


def append(rng: random.Random, measurement: Measurement) -> Change:
    start = measurement.end
    measurement.end += measurement.step * rng.choice((3, 40, 100))
    measurement.edges.append(start)
    hosts = range(measurement.hosts)
    lines = [
        line for host in hosts for line in measurement.lines(rng, host, start, measurement.end, measurement.fields)
    ]
    return Change(f"write {len(lines)} lines to {measurement.name}, from {start} to {measurement.end}", lines)


def delete(rng: random.Random, measurement: Measurement) -> Change:
    start = measurement.random_time(rng)
    length = rng.choice((1, MINUTE, 15 * MINUTE, HOUR, rng.randrange(6 * HOUR), DAY))
    end = start + min(length, (measurement.end - measurement.start) // 6)
    measurement.edges += [start, end]
    conditions = [f"time >= {start}", f"time {rng.choice(('<', '<='))} {end}"]
    if rng.random() < 0.6:
        conditions.append(tag_condition(rng, measurement))
    return Change(f"DELETE FROM {measurement.name} WHERE {' AND '.join(conditions)}")


def drop_series(rng: random.Random, measurement: Measurement) -> Change:
    """The first series stays, so that the measurement is never empty."""
    return Change(f"DROP SERIES FROM {measurement.name} WHERE host = 'h{rng.randrange(1, measurement.hosts)}'")


def drop_field(rng: random.Random, measurement: Measurement) -> Change:
    """Later writes bring the field back. The first field stays, so that the measurement is never empty."""
    return Change(f"ALTER MEASUREMENT {measurement.name} DROP FIELD {rng.choice(measurement.fields[1:]).name}")


def alter_type(rng: random.Random, measurement: Measurement) -> Change:
    field = rng.choice(measurement.fields)
    # As floats, huge numbers of both signs cancel, which leaves no correct digit in their sum.
    types = [name for name in VALUES_BY_TYPE if (field.name, name) != ("huge", "float")]
    field.type = rng.choice([*types, "integer"])
    field.value = VALUES_BY_TYPE[field.type]
    return Change(f"ALTER MEASUREMENT {measurement.name} ALTER FIELD {field.name} TYPE {field.type} FORCE")


def rename(rng: random.Random, measurement: Measurement) -> Change:
    old_name = measurement.name
    measurement.name = f"{old_name.partition('_')[0]}_{rng.getrandbits(24):x}"
    return Change(f"ALTER MEASUREMENT {old_name} RENAME TO {measurement.name}")


WEIGHTS: dict[Callable[[random.Random, Measurement], Change], int] = {
    late_write: 8,
    append: 2,
    delete: 7,
    drop_series: 1,
    drop_field: 1,
    alter_type: 3,
    rename: 1,
}
