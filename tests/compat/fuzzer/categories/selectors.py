"""Functions that select points, and the other columns of those points."""

from ..case import Select
from ..clauses import FILLS, SELECTORS


def selector(gen):
    table = gen.measurement()
    field = gen.choice(list(table.fields))
    function = gen.choice(["first", "last"] if table.fields[field] == "string" else SELECTORS)
    window = gen.window(table)
    where = gen.time_range(window, both_bounds=gen.chance(0.7)) + gen.conditions(table)
    select = Select([f"{function}({field})"], table.name, where, gen.tag_dimensions(table, 0.5))
    if gen.chance(0.3):
        # Buckets need both bounds.
        select.where = gen.where(table, window)
        select.group.insert(0, gen.buckets(window))
        select.fill = gen.choice(["none", "null", "previous"])
    return gen.paged(select, 0.2)


def selector_with_columns(gen):
    table = gen.measurement("cpu", "cpu", "mem", "gaps", "neg")
    field = gen.number_field(table)
    columns = gen.names([name for name in [*table.fields, *table.tags] if name != field], gen.rng.randint(1, 3))
    if gen.chance(0.15):
        columns = ["*"]
    fields = [f"{gen.choice(SELECTORS)}({field})", *columns]
    if gen.chance(0.3):
        gen.rng.shuffle(fields)
    window = gen.window(table)
    select = Select(fields, table.name, gen.where(table, window, 0.3, 0.15), gen.tag_dimensions(table, 0.3))
    if gen.chance(0.4):
        select.group.insert(0, gen.buckets(window))
        select.fill = gen.choice(["none", "none", "null", "previous", "5"])
    return gen.paged(select, 0.2)


def top_bottom(gen):
    table = gen.measurement("cpu", "mem", "neg", "gaps")
    function = gen.choice(["top", "bottom"])
    arguments = [gen.number_field(table, "unique") if gen.chance(0.6) else gen.number_field(table)]
    if gen.chance(0.35):
        arguments += gen.names(table.tags, 1 if gen.chance(0.8) else min(2, len(table.tags)))
    fields = [f"{function}({', '.join(arguments)}, {gen.choice([1, 2, 3, 5, 10])})"]
    if gen.chance(0.3):
        fields += gen.names([name for name in [*table.fields, *table.tags] if name not in arguments], 1)
    window = gen.window(table)
    select = Select(fields, table.name, gen.where(table, window, 0.3, 0.1))
    if len(arguments) == 1 and gen.chance(0.4):
        select.group = gen.tag_dimensions(table, 1)
    if gen.chance(0.4):
        select.group.insert(0, gen.buckets(window, 40))
        if gen.chance(0.3):
            select.fill = gen.choice(["none", "null", "0"])
    return select


def percentile(gen):
    """Without buckets the time of the selected point shows, so its value must be unique."""
    table = gen.measurement("cpu", "mem", "gaps", "neg")
    rank = gen.choice(["50", "90", "99", "0", "100", "1", "33.3", "95.0", "12.5"])
    window = gen.window(table)
    call = f"percentile({gen.number_field(table, 'unique')}, {rank})"
    select = Select([call], table.name, gen.where(table, window, 0.3, 0.2), gen.tag_dimensions(table, 0.4))
    if gen.chance(0.5):
        select.fields = [f"percentile({gen.number_field(table)}, {rank})"]
        select.group.insert(0, gen.buckets(window))
        select.fill = gen.choice(FILLS)
    elif gen.chance(0.3):
        select.fields.append(gen.choice(table.tags))
    return gen.paged(select, 0.2)
