"""Aggregates, with and without buckets of time."""

import re

from ..case import Select
from ..clauses import AGGREGATES, FILLS
from ..literals import HOUR, MINUTE, identifier

WILDCARD_AGGREGATES = ["count", "first", "last", "mean", "sum", "max", "min", "median", "stddev", "spread"]


def aggregate(gen):
    table = gen.measurement()
    select = Select([gen.call(table)], gen.source(table), gen.conditions(table))
    if gen.chance(0.6):
        select.where += gen.time_range(gen.window(table), both_bounds=gen.chance(0.6))
    select.group = gen.tag_dimensions(table, 0.5)
    if gen.chance(0.15):
        select.fields[0] += " AS " + gen.choice(["x", '"a b"', "mean"])
    return gen.paged(select, 0.2)


def by_time(gen):
    table = gen.measurement()
    window = gen.window(table)
    select = Select([gen.call(table)], gen.source(table), gen.where(table, window))
    select.group = [gen.buckets(window), *gen.tag_dimensions(table, 0.4)]
    gen.rng.shuffle(select.group)
    if gen.chance(0.4):
        select.fill = "none"
        if gen.chance(0.3):
            select.where = [condition for condition in select.where if not condition.startswith("time")]
    elif gen.chance(0.15):
        # Only an upper bound, and no offset: with one, InfluxDB 1.6 fills from the year 1677 on.
        select.where = [condition for condition in select.where if not condition.startswith("time >")]
        select.group = [re.sub(r"^time\((\w+), .*", r"time(\1)", dimension) for dimension in select.group]
    return gen.paged(select, 0.3)


def by_time_with_fill(gen):
    table = gen.measurement("gaps", "gaps", "cpu", "mem", "single", "neg")
    start, end = gen.window(table)
    if gen.chance(0.3):
        start -= gen.choice([HOUR, 10 * MINUTE])
        end += gen.choice([HOUR, 10 * MINUTE])
    fields = [gen.call(table) for _ in range(1 if gen.chance(0.6) else 2)]
    select = Select(fields, table.name, gen.where(table, (start, end), 0.3, 0.1), fill=gen.choice(FILLS))
    select.group = [gen.buckets((start, end)), *gen.tag_dimensions(table, 0.4)]
    return gen.paged(select, 0.3)


def several_aggregates(gen):
    table = gen.measurement()
    fields = [gen.call(table) for _ in range(gen.rng.randint(2, 4))]
    if gen.chance(0.3):
        fields[0] += " AS x"
    window = gen.window(table)
    select = Select(fields, table.name, gen.where(table, window), gen.tag_dimensions(table, 0.4))
    if gen.chance(0.6):
        select.group.insert(0, gen.buckets(window))
        if gen.chance(0.6):
            select.fill = gen.choice(FILLS)
    return gen.paged(select, 0.25)


def aggregate_math(gen):
    table = gen.measurement("cpu", "mem", "gaps", "neg")

    def call():
        return gen.number_call(table, [*AGGREGATES, "max", "min", "count", "first", "last"])

    expressions = [
        f"{call()} {gen.choice('+-*/')} {call()}",
        f"{call()} {gen.choice('+-*/')} {gen.choice(['2', '0.5', '100', '0'])}",
        f"({call()} - {call()}) / {call()}",
        f"-{call()}",
        f"2 * ({call()} + 1)",
    ]
    fields = [gen.choice(expressions)]
    if gen.chance(0.4):
        fields.append(call())
    window = gen.window(table)
    select = Select(fields, table.name, gen.where(table, window, 0.3, 0.1), gen.tag_dimensions(table, 0.3))
    if gen.chance(0.6):
        select.group.insert(0, gen.buckets(window))
        if gen.chance(0.7):
            select.fill = gen.choice(FILLS)
    return gen.paged(select, 0.2)


def distinct(gen):
    table = gen.measurement("cpu", "mem", "gaps", "neg")
    field = gen.choice(list(table.fields))
    call = gen.choice(["distinct({})", "count(distinct({}))", "DISTINCT {}", "count(distinct {})"]).format(field)
    window = gen.window(table)
    select = Select([call], table.name, gen.where(table, window, 0.3, 0.2), gen.tag_dimensions(table, 0.3))
    if gen.chance(0.4):
        select.group.insert(0, gen.buckets(window, 40))
        select.fill = gen.choice([None, "none", "0"])
    return gen.paged(select, 0.15, order=False)


def mode(gen):
    table = gen.measurement("cpu", "neg")
    where = gen.where(table, gen.window(table), 0.3, 0)
    select = Select(["mode(sk)"], table.name, where, gen.tag_dimensions(table, 0.3))
    if gen.chance(0.3):
        select.group.insert(0, "time(1d)")
        select.fill = gen.choice(FILLS)
    return gen.paged(select, 0.1)


def integral(gen):
    """Never grouped by tags, because InfluxDB returns those groups in random order."""
    table = gen.measurement("cpu", "mem", "gaps", "neg", "dst", "single")
    window = gen.window(table)
    call = f"integral({gen.number_field(table)}{gen.choice(['', ', 1s', ', 1m', ', 1h'])})"
    select = Select([call], table.name, gen.where(table, window, 0.3, 0.1))
    if gen.chance(0.5):
        select.group = [gen.buckets(window)]
        select.fill = gen.choice(["none", "null", "0"])
    return gen.paged(select, 0.15, order=False)


def wildcard(gen):
    table = gen.measurement("cpu", "mem", "gaps", "neg", "ünï.cödé")
    draw = gen.rng.random()
    if draw < 0.4:
        fields = [f"{gen.choice(WILDCARD_AGGREGATES)}(*)"]
    elif draw < 0.6:
        function = gen.choice(["mean", "max", "count", "sum", "last"])
        fields = [f"{function}(/{gen.choice(['^[fiu]$', 'i', 'u|f', 'nosuch', 's'])}/)"]
    elif draw < 0.75:
        functions = ["difference", "cumulative_sum", "derivative", "non_negative_difference"]
        fields = [f"{gen.choice(functions)}(*)" if gen.chance(0.5) else "moving_average(*, 2)"]
    elif draw < 0.85:
        fields = ["count(*)", "mean(*)"]
    else:
        fields = [gen.choice(["*::tag", "*::field"])]
        if fields == ["*::tag"]:
            fields.append(gen.number_field(table))
    window = gen.window(table)
    select = Select(fields, identifier(table.name), gen.where(table, window, 0.2, 0), gen.tag_dimensions(table, 0.3))
    if fields[0].split("(")[0] in WILDCARD_AGGREGATES and gen.chance(0.5):
        select.group.insert(0, gen.buckets(window, 60))
        select.fill = gen.choice(FILLS)
    return gen.paged(select, 0.25)


def regex_dimensions(gen):
    table = gen.measurement("cpu", "mem", "disk io", "neg")
    field = gen.number_field(table)
    group = [gen.choice(["/ho/", "/.*/", "/^region$/", "/nosuch/", "/e/", "*", "/t|h/"])]
    if gen.chance(0.3):
        group.append(identifier(gen.choice(table.tags)))
    window = gen.window(table)
    is_raw = gen.chance(0.3)
    column = field if is_raw else f"{gen.choice(['mean', 'sum', 'count', 'max'])}({field})"
    select = Select([column], identifier(table.name), gen.where(table, window, 0.2, 0), group)
    if not is_raw and gen.chance(0.4):
        select.group.append(gen.buckets(window, 30))
        select.fill = gen.choice(FILLS)
    return gen.paged(select, 0.4)
