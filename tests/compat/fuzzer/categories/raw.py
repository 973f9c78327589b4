"""Statements that select points without aggregating them."""

import re

from ..case import Select
from ..dataset import INTEGERS
from ..literals import identifier


def raw(gen):
    table = gen.measurement()
    fields = gen.names(table.fields, gen.rng.randint(1, min(4, len(table.fields))))
    if gen.chance(0.4):
        fields.append(identifier(gen.choice(table.tags)))
    if gen.chance(0.25):
        fields = ["*"] if gen.chance(0.7) else ["*", fields[0]]
    elif gen.chance(0.2):
        fields[0] += " AS " + gen.choice(["x", '"a b"', "value"])
    if gen.chance(0.1):
        fields.insert(0, "time")
    if gen.chance(0.1):
        fields = [gen.choice(["/^f$/", "/s/", "/.*/", "/host/", "/i|f/", "/nosuch/"])]
    select = Select(fields, gen.source(table), gen.conditions(table, 0.3, 0.1))
    if gen.chance(0.6):
        select.where += gen.time_range(gen.window(table), both_bounds=gen.chance(0.6))
    select.group = gen.tag_dimensions(table, 0.35)
    return gen.paged(select, 0.35)


def raw_where(gen):
    table = gen.measurement("cpu", "cpu", "mem", "gaps")
    select = Select(gen.names(table.fields, 3), table.name, gen.conditions(table, 0.6, 0.7))
    if not select.where:
        select.where = [gen.field_condition(table)]
    if gen.chance(0.3):
        select.where = [gen.tag_or_field_condition(table)]
    if gen.chance(0.4):
        select.where += gen.time_range(gen.window(table))
    select.group = gen.tag_dimensions(table, 0.2)
    return gen.paged(select, 0.2)


def raw_math(gen):
    table = gen.measurement("cpu", "mem", "gaps", "neg")
    draw = gen.rng.random()
    if draw < 0.25:
        left, operator = gen.number_field(table, *INTEGERS), gen.choice("%&|^")
        expression = f"{left} {operator} {gen.choice(['3', '5', '7', gen.number_field(table, *INTEGERS)])}"
    elif draw < 0.35:
        expression = f"{gen.number_field(table)} / {gen.choice(['0', gen.number_field(table, *INTEGERS)])}"
    else:
        expression = arithmetic(gen, table, depth=0)
        if not re.search("[a-z]", expression):
            expression = f"{gen.number_field(table)} + {expression}"
    fields = [expression]
    if gen.chance(0.3):
        fields.append(gen.number_field(table))
    if gen.chance(0.3):
        fields[0] += " AS e"
    where = gen.where(table, gen.window(table), 0.2, 0.1)
    return gen.paged(Select(fields, table.name, where, gen.tag_dimensions(table, 0.2)), 0.3)


def arithmetic(gen, table, depth):
    draw = gen.rng.random()
    if depth > 2 or draw < 0.4:
        return gen.number_field(table, "float", "integer", "skewed", "sparse", "unique")
    if draw < 0.55:
        return gen.choice(["2", "3", "0.5", "10", "-1", "0.25"])
    if draw < 0.62:
        return f"({arithmetic(gen, table, depth + 1)})"
    if draw < 0.66:
        return "-" + gen.number_field(table)
    return f"{arithmetic(gen, table, depth + 1)} {gen.choice('+-*+-*/')} {arithmetic(gen, table, depth + 1)}"


def cast(gen):
    """Any cast, also one that changes the value or selects nothing."""
    table = gen.measurement("cpu", "mem")
    name = gen.choice([*table.fields, *table.tags])
    target = gen.choice(["float", "integer", "string", "boolean", "field", "tag"])
    fields = [f"{name}::{target}"]
    if gen.chance(0.5):
        fields.append(gen.number_field(table))
    if gen.chance(0.3) and target in ("float", "integer"):
        fields = [f"{gen.choice(['sum', 'mean', 'max', 'count'])}({fields[0]})"]
    return gen.paged(Select(fields, table.name, gen.time_range(gen.window(table))), 0.3)
