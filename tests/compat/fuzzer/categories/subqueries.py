"""Statements whose source is another statement."""

import dataclasses

from ..case import Select
from ..clauses import FILLS
from ..dataset import MIXED, Measurement


@dataclasses.dataclass
class Ingredients:
    """What all shapes of a subquery draw on."""

    table: Measurement
    window: tuple
    field: str
    buckets: str
    outer_function: str


def subquery(gen):
    table = gen.measurement("cpu", "cpu", "mem", "gaps", "neg")
    window = gen.window(table)
    time_range = gen.time_range(window)
    field = gen.number_field(table)
    buckets = f"time({gen.interval(window, 80)})"
    shape = gen.choice(SHAPES)
    outer_function = gen.choice(["mean", "sum", "max", "min", "count", "median", "spread", "stddev"])
    select = shape(gen, Ingredients(table, window, field, buckets, outer_function))
    select.where = time_range + select.where
    if gen.chance(0.2):
        select.source.where += gen.time_range(gen.window(table))
    if gen.chance(0.2):
        select.limit = gen.choice([1, 3, 10])
    return select


def aggregate_of_groups(gen, parts):
    function = gen.choice(["mean", "max", "min", "sum", "count", "first", "last"])
    inner = Select([f"{function}({parts.field})"], parts.table.name, group=gen.tag_dimensions(parts.table, 1))
    return Select([f"{parts.outer_function}({function})"], inner)


def aggregate_of_buckets(gen, parts):
    function = gen.choice(["mean", "max", "min", "sum", "count"])
    inner = Select([f"{function}({parts.field})"], parts.table.name)
    inner.group = [parts.buckets, *gen.tag_dimensions(parts.table, 0.4)]
    inner.fill = gen.choice([None, "none", "0", "previous"])
    select = Select([f"{parts.outer_function}({function})"], inner)
    if gen.chance(0.4):
        select.group = [f"time({gen.interval(parts.window, 20)})"]
        select.fill = gen.choice([None, "none", "0"])
    return select


def arithmetic_on_buckets(gen, parts):
    tags = gen.tag_dimensions(parts.table, 1)
    inner = Select([f"mean({parts.field}) AS x"], parts.table.name, group=[parts.buckets, *tags])
    inner.fill = gen.choice([None, "none", "0"])
    return Select(["x", "x * 2 AS y"], inner, group=tags)


def filter_on_buckets(gen, parts):
    tags = gen.tag_dimensions(parts.table, 0.6)
    inner = Select([f"max({parts.field}) AS mx"], parts.table.name, group=[parts.buckets, *tags])
    return Select(["mx"], inner, [f"mx {gen.choice(['>', '<', '>='])} {gen.rng.randint(-20, 30)}"], tags)


def aggregate_of_arithmetic(gen, parts):
    other = gen.number_field(parts.table)
    inner = Select([f"{parts.field} {gen.choice('+-*')} {other} AS e"], parts.table.name)
    select = Select([f"{parts.outer_function}(e)"], inner, group=gen.tag_dimensions(parts.table, 0.4))
    if gen.chance(0.4):
        select.group.insert(0, parts.buckets)
        select.fill = gen.choice(FILLS)
    return select


def aggregate_of_transformation(gen, parts):
    tags = gen.tag_dimensions(parts.table, 0.5)
    inner = Select([f"{gen.transformation(parts.field)} AS d"], parts.table.name, group=tags)
    return Select([f"{parts.outer_function}(d)"], inner)


def transformation_of_buckets(gen, parts):
    call = gen.transformation("x")
    inner = Select([f"{gen.choice(['mean', 'sum', 'max'])}({parts.field}) AS x"], parts.table.name)
    inner.group = [parts.buckets]
    inner.fill = gen.choice(["none", "0", None])
    return Select([call], inner)


def nested_twice(gen, parts):
    group = [parts.buckets, *gen.tag_dimensions(parts.table, 0.8)]
    innermost = Select([f"mean({parts.field}) AS a"], parts.table.name, group=group, fill="none")
    inner = Select(["max(a) AS b"], innermost, group=[parts.buckets], fill="none")
    return Select([f"{parts.outer_function}(b)"], inner)


def conditions_at_both_levels(gen, parts):
    table = parts.table
    fields = [parts.field, table.tags[0]] if gen.chance(0.3) else [parts.field]
    inner = Select(fields, table.name, gen.conditions(table, 0.5, 0.5))
    call = f"{parts.outer_function}({parts.field})"
    return Select([call], inner, gen.conditions(table, 0.5, 0), gen.tag_dimensions(table, 0.3))


SHAPES = [
    aggregate_of_groups,
    aggregate_of_buckets,
    arithmetic_on_buckets,
    filter_on_buckets,
    aggregate_of_arithmetic,
    aggregate_of_transformation,
    transformation_of_buckets,
    nested_twice,
    conditions_at_both_levels,
]


def types_in_subqueries(gen):
    """Two subqueries whose field of one name has different types."""
    names = gen.names(MIXED, 2)
    column = gen.choice(["v", "v", "last(v) AS v", "first(v) AS v"])
    group = gen.choice([[], [], ["t"]])
    sources = ", ".join(f"({Select([column], name, group=group)})" for name in names)
    return Select([gen.choice(["v", "v", "count(v)"])], sources, group=group)


def top_of_subquery(gen):
    """top() and bottom(), by a tag that the subquery may not select."""
    table = gen.measurement("cpu", "mem")
    window = gen.window(table)
    inner = Select(gen.choice([["u"], ["u", "host"]]), table.name)
    call = f"{gen.choice(['top', 'bottom'])}({gen.choice(['u', 'u', 'u, host'])}, {gen.choice([1, 2, 3])})"
    return Select([call], inner, gen.time_range(window))


def cast_of_subquery(gen):
    inner = Select(["v"], gen.choice(list(MIXED)))
    return Select([f"v::{gen.choice(['float', 'integer', 'string', 'boolean'])}"], inner)
