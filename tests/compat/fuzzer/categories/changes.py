"""Statements that change data, each followed by queries that show the result."""

from ..case import INTO_DATABASE, MAIN_DATABASE, Select, Write
from ..clauses import INTERVALS
from ..dataset import START, Measurement, Point
from ..literals import HOUR, rfc3339, string


def whole_buckets(gen, window, length):
    """With other bounds, InfluxDB stores the results of parts of time buckets, and a node those of the whole ones."""
    start, end = window
    return [f"time >= {gen.time_literal(start - start % length)}", f"time < {gen.time_literal(end + -end % length)}"]


def into(gen):
    """The target is never dropped: dropping a measurement of several shards is racy in InfluxDB."""
    target = f"target_{gen.rng.randrange(10**6)}"
    table = gen.measurement("cpu", "mem", "gaps", "neg", "ties")
    source = f"{MAIN_DATABASE}..{table.name}"
    draw = gen.rng.random()
    window = gen.window(table)
    if draw < 0.35:
        select = Select(["*"], source, gen.time_range(window), ["*"])
    elif draw < 0.55 and table.name != "ties":
        select = Select(["*"], source, gen.time_range(window))
    else:
        call = gen.number_call(table, ["mean", "max", "sum", "count", "last"])
        interval = gen.interval(window, 50)
        select = Select([call], source, whole_buckets(gen, window, INTERVALS[interval]))
        select.group = [f"time({interval})", *gen.choice([[], ["*"]])]
        select.fill = gen.choice([None, "none", "0", "previous"])
    select.into = gen.choice(
        [target, f"{INTO_DATABASE}..{target}", f'"{INTO_DATABASE}"."autogen".{target}', f'"{target}"']
    )
    return [
        select,
        f"SELECT * FROM {target} GROUP BY *",
        f"SHOW FIELD KEYS FROM {target}",
        f"SHOW TAG KEYS FROM {target}",
    ]


def delete(gen):
    """The points lie in one shard. The remaining tag and field keys are not listed: they depend on the index."""
    name = f"del_{gen.rng.randrange(10**6)}"
    count = gen.rng.randint(4, 12)

    def write(points):
        return Write(Measurement(name, ["a", "b"], {"f": "float", "i": "integer"}, START, START + count * HOUR, points))

    def point(hour):
        tags = {"a": gen.choice("xyz")} | gen.choice([{}, {"b": "1"}, {"b": "2"}])
        return Point(tags, {"f": float(hour), "i": hour}, START + hour * HOUR)

    steps = [write([point(hour) for hour in range(count)])]
    time = START + gen.rng.randrange(count) * HOUR
    deletes = [
        f"DELETE FROM {name} WHERE time < {time}",
        f"DELETE FROM {name} WHERE time >= {string(rfc3339(time))}",
        f"DELETE FROM {name} WHERE a = 'x'",
        f"DELETE FROM {name} WHERE a =~ /[xy]/ AND time < {time}",
        f"DROP SERIES FROM {name} WHERE a = 'y'",
        f"DROP SERIES FROM {name} WHERE b = ''",
        f"DROP SERIES FROM {name} WHERE a != 'z'",
        f"DELETE FROM {name}",
        f"DROP SERIES FROM {name}",
        f"DROP SERIES FROM /^{name}$/",
        f"DROP MEASUREMENT {name}",
        f"DELETE FROM {name} WHERE time = {START}",
        f"DROP SERIES FROM {name} WHERE f > 1",
        f"DELETE FROM {name} WHERE f > 1",
        f"DROP SERIES FROM {name} WHERE time > 0",
    ]
    for statement in gen.rng.sample(deletes, gen.rng.randint(1, 3)):
        steps += [statement, f"SELECT f, i FROM {name} GROUP BY a, b", f"SHOW SERIES FROM {name}"]
    return [
        *steps,
        write([Point({"a": "w"}, {"f": 1.0}, START)]),
        f"SELECT f FROM {name} GROUP BY a, b",
        f"DROP MEASUREMENT {name}",
        f"SHOW FIELD KEYS FROM {name}",
    ]
