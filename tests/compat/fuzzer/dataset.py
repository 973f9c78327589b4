"""About 1,500 random points in measurements that each have a purpose."""

import dataclasses
import random

from .literals import DAY, HOUR, MINUTE, SECOND, double_quoted

# 2019-03-04T00:00:00Z, a Monday, on which a shard group of one week begins.
START = 1_551_657_600 * SECOND

# How the values of a field are distributed, and the type that they have.
FIELD_TYPES = {
    "float": "float",
    "unique": "float",  # No two points have the same value, so selectors have no ties.
    "sparse": "float",
    "integer": "integer",
    "skewed": "integer",  # One value is the most frequent by far, so mode() has no ties.
    "counter": "integer",
    "huge": "integer",  # Beyond what a float holds exactly.
    "boolean": "boolean",
    "string": "string",
}
NUMBERS = ("float", "integer", "unique", "skewed", "sparse", "counter")
INTEGERS = ("integer", "skewed", "counter")

STRINGS = [
    "alpha", "beta", "gamma", "delta", "", "a b", "it's", 'say "hi"', "x,y=z", "ünïcode ☃", "tab\there", "back\\slash",
    "UPPER", "123", "true", "<&>",
]  # fmt: skip
ODD_TAG_VALUES = ["a b", "x=y", "p,q", "ünï", "☃", "o'k", 'q"q', "sl/ash", "back\\s", ".*", "[x]", "-1", "/var/log"]
HOSTS = ["h0", "h1", "h2", "h3"]
# Their field `v` has another type in each.
MIXED = {"mixa": "float", "mixb": "integer", "mixc": "string", "mixd": "boolean"}


@dataclasses.dataclass
class Point:
    tags: dict
    fields: dict
    time: int

    def line(self, measurement):
        name = measurement.replace(",", "\\,").replace(" ", "\\ ")
        tags = "".join(f",{escape_key(key)}={escape_key(value)}" for key, value in sorted(self.tags.items()))
        fields = ",".join(f"{escape_key(key)}={field_value(value)}" for key, value in self.fields.items())
        return f"{name}{tags} {fields} {self.time}"


@dataclasses.dataclass
class Measurement:
    name: str
    tags: list
    # The distribution of each field: a key of FIELD_TYPES.
    fields: dict
    start: int
    end: int
    points: list = dataclasses.field(default_factory=list)

    def fields_with(self, *distributions):
        return [name for name, distribution in self.fields.items() if distribution in distributions]

    def tag_values(self, key):
        return sorted({point.tags[key] for point in self.points if key in point.tags})

    def lines(self):
        return [point.line(self.name) for point in self.points]


def escape_key(text):
    return text.replace(",", "\\,").replace("=", "\\=").replace(" ", "\\ ")


def field_value(value):
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, int):
        return f"{value}i"
    return repr(value) if isinstance(value, float) else double_quoted(value)


def build(seed):
    """The measurements by name."""
    rng = random.Random(f"{seed}:data")
    measurements = [*usual(rng), *awkward(rng), *edge_cases(rng)]
    return {measurement.name: measurement for measurement in measurements}


def usual(rng):
    """Metrics of hosts; some series lack some tags."""
    series = [
        {key: value for key, value in (("host", host), ("region", region), ("dc", dc)) if value}
        for host in HOSTS
        for region in ("us", "eu", None)
        for dc in (None, None, "dc1")
    ]
    fields = {
        "f": "float",
        "i": "integer",
        "b": "boolean",
        "s": "string",
        "u": "unique",
        "sk": "skewed",
        "sp": "sparse",
    }
    cpu = Measurement("cpu", ["host", "region", "dc"], fields, START, START + 15 * DAY)
    yield populate(rng, cpu, 420, HOUR, [*series, {"region": "eu"}, {}])

    series = [{"host": host, "region": region} for host in HOSTS for region in ("us", "eu")]
    fields = {"f": "float", "i": "integer", "c": "counter", "s": "string", "u": "unique"}
    mem = Measurement("mem", ["host", "region"], fields, START + DAY, START + 3 * DAY)
    yield populate(rng, mem, 200, 10 * MINUTE, series)


def awkward(rng):
    """Names that need quotes, times before 1970, gaps, and clock changes in the US and in the EU."""
    series = [
        {"path name": path} | {key: rng.choice(ODD_TAG_VALUES) for key in ("k,v", "täg") if rng.random() < 0.5}
        for path in ODD_TAG_VALUES
    ]
    fields = {"field one": "float", "in-bytes": "integer", 'we"ird': "string", "ün": "unique", "select": "boolean"}
    disk = Measurement("disk io", ["path name", "k,v", "täg"], fields, START, START + 6 * HOUR)
    yield populate(rng, disk, 150, 5 * MINUTE, series)

    fields = {"f": "float", "i": "integer", "u": "unique", "sk": "skewed"}
    negative = Measurement("neg", ["t"], fields, -10 * DAY, 3 * DAY)
    yield populate(rng, negative, 160, HOUR, [{"t": "a"}, {"t": "b"}, {"t": "c"}, {}])

    fields = {"f": "float", "i": "integer", "u": "unique", "b": "boolean", "s": "string"}
    gaps = Measurement("gaps", ["t"], fields, START, START + 4 * HOUR)
    yield populate(rng, gaps, 30, MINUTE, [{"t": "a"}, {"t": "b"}])

    fields = {"f": "float", "c": "counter", "u": "unique"}
    march_10 = Measurement("dst", ["z"], fields, START + 3 * DAY, START + 10 * DAY)
    yield populate(rng, march_10, 170, HOUR, [{"z": "a"}, {"z": "b"}])
    march_31 = Measurement("dste", ["z"], fields, START + 25 * DAY, START + 30 * DAY)
    yield populate(rng, march_31, 100, HOUR, [{"z": "a"}])

    fields = {"wért": "float", "i": "integer", "u": "unique"}
    unicode = Measurement("ünï.cödé", ["täg"], fields, START, START + HOUR)
    yield populate(rng, unicode, 40, MINUTE, [{"täg": "größe"}, {"täg": "日本"}, {}])


def edge_cases(rng):
    """Equal times, a single point, huge integers, and one field name with several types."""
    yield ties(rng)

    fields = {"f": "float", "i": "integer", "u": "unique", "s": "string"}
    point = Point({"t": "only"}, {"f": 2.5, "i": 3, "u": 1.0, "s": "one"}, START + HOUR + 90 * SECOND)
    yield Measurement("single", ["t"], fields, START + HOUR, START + 2 * HOUR, [point])

    series = [{"t": "a"}, {"t": "b"}]
    huge = Measurement("bigs", ["t"], {"g": "huge", "u": "unique"}, START, START + HOUR)
    yield populate(rng, huge, 30, MINUTE, series)

    for index, (name, distribution) in enumerate(MIXED.items()):
        start = START + index * SECOND
        fields = {"v": distribution, "w": "integer", "u": "unique"}
        yield populate(rng, Measurement(name, ["t"], fields, start, start + 30 * MINUTE), 16, MINUTE, series)


def ties(rng):
    """All series have the same times, and some points are overwritten."""
    fields = {"f": "float", "i": "integer", "s": "string"}
    series = [{"a": a} | b for a in ("x", "y") for b in ({"b": "1"}, {"b": "2"}, {})]
    times = range(START, START + 2 * HOUR, 5 * MINUTE)
    points = [Point(tags, random_fields(rng, fields) or {"i": 1}, time) for time in times for tags in series]
    for point in rng.sample(points, len(points) // 6):
        points.append(Point(point.tags, random_fields(rng, {"f": "float", "i": "integer"}) or {"i": 2}, point.time))
    return Measurement("ties", ["a", "b"], fields, times.start, times.stop, points)


def populate(rng, measurement, count, step, series):
    """Adds points with distinct times to a measurement. Its unique field keeps every point from being empty."""
    times = random_times(rng, count, measurement.start, measurement.end, step)
    ranks = list(range(count))
    rng.shuffle(ranks)
    counter = 0
    for time, rank in zip(times, ranks, strict=True):
        tags = rng.choice(series)
        fields = random_fields(rng, measurement.fields)
        for name in measurement.fields_with("counter"):
            counter = counter + rng.randint(0, 9) if rng.random() < 0.95 else rng.randint(0, 3)
            fields[name] = counter
        for name in measurement.fields_with("unique"):
            fields[name] = rank * 0.5 - count / 8
        measurement.points.append(Point(tags, fields, time))
    return measurement


def random_times(rng, count, start, end, step):
    """Half of them are on a multiple of the step, where buckets begin."""
    times = set()
    while len(times) < count:
        time = rng.randrange(start, end)
        draw = rng.random()
        if draw < 0.5:
            time -= (time - start) % step
        elif draw < 0.8:
            time -= time % SECOND
        times.add(time)
    return sorted(times)


def random_fields(rng, distributions):
    values = {name: random_value(rng, distribution) for name, distribution in distributions.items()}
    return {name: value for name, value in values.items() if value is not None}


def random_value(rng, distribution):
    """None if the point lacks the field, or if the value depends on other points."""
    match distribution:
        case "float" if rng.random() < 0.85:
            return rng.randint(-800, 800) / 8
        case "integer" if rng.random() < 0.8:
            return rng.randint(-50, 50)
        case "boolean" if rng.random() < 0.6:
            return rng.random() < 0.5
        case "string" if rng.random() < 0.6:
            return rng.choice(STRINGS)
        case "skewed":
            return 7 if rng.random() < 0.6 else rng.randint(0, 6)
        case "sparse" if rng.random() < 0.2:
            return rng.randint(0, 64) / 4
        case "huge" if rng.random() < 0.5:
            return rng.choice([2**53 + 1, -(2**53) - 1, 2**62, -(2**62), 0, 1, rng.randint(-(2**60), 2**60)])
    return None
