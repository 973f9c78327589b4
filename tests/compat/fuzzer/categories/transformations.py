"""Functions of consecutive values, such as derivative(), and of single values, such as sqrt()."""

from ..case import Select
from ..clauses import FILLS

MEASUREMENTS = ("cpu", "mem", "gaps", "neg", "dst", "single")
UNARY_FUNCTIONS = [
    "abs", "floor", "ceil", "round", "sqrt", "exp", "ln", "log2", "log10", "sin", "cos", "tan", "atan", "asin", "acos",
]  # fmt: skip


def transform_raw(gen):
    table = gen.measurement(*MEASUREMENTS)
    first = gen.transformation(gen.number_field(table))
    fields = [first]
    if gen.chance(0.2):
        fields.append(gen.transformation(gen.number_field(table)))
    if gen.chance(0.15):
        fields[0] = f"{first} AS d"
    if gen.chance(0.1):
        fields[0] = f"abs({first})"
    select = Select(fields, table.name, gen.conditions(table, 0.3, 0.1), gen.tag_dimensions(table, 0.5))
    if gen.chance(0.6):
        select.where += gen.time_range(gen.window(table))
    return gen.paged(select, 0.3)


def transform_aggregate(gen):
    table = gen.measurement(*MEASUREMENTS)
    functions = ["mean", "sum", "count", "max", "min", "first", "last", "median", "stddev", "spread"]
    fields = [gen.transformation(gen.number_call(table, functions))]
    if gen.chance(0.25):
        fields.append(gen.transformation(gen.number_call(table, ["mean", "sum", "max"])))
    if gen.chance(0.1):
        fields.append(f"mean({gen.number_field(table)})")
    window = gen.window(table)
    select = Select(fields, table.name, gen.where(table, window, 0.3, 0.1))
    select.group = [gen.buckets(window), *gen.tag_dimensions(table, 0.3)]
    if gen.chance(0.6):
        select.fill = gen.choice(FILLS)
    return gen.paged(select, 0.3)


def math_function(gen):
    table = gen.measurement("cpu", "mem")
    field = gen.number_field(table)
    draw = gen.rng.random()
    if draw < 0.6:
        arguments = [field, f"abs({field})", f"{field} / 100", f"abs({field}) + 1"]
        call = f"{gen.choice(UNARY_FUNCTIONS)}({gen.choice(arguments)})"
    elif draw < 0.75:
        call = f"pow({field}, {gen.choice(['2', '3', '0.5', 'sk' if table.name == 'cpu' else '1'])})"
    elif draw < 0.85:
        call = f"atan2({field}, {gen.number_field(table)})"
    elif draw < 0.95:
        call = f"log(abs({field}) + 1, {gen.choice(['2', '10', '3'])})"
    else:
        call = f"{gen.choice(['abs', 'floor', 'round', 'ceil'])}(mean({field}))"
    return gen.paged(Select([call], table.name, gen.time_range(gen.window(table))), 0.3)
