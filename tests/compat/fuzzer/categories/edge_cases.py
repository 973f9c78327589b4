"""Statements about unusual data, times and names, and statements that are wrong."""

import pathlib

from ..case import MAIN_DATABASE, Select
from ..clauses import FILLS
from ..dataset import START
from ..literals import DAY, HOUR, identifier, regex, string

# One statement a line. Most of them are refused, and the others return nothing useful.
ERRORS = pathlib.Path(__file__).with_name("errors.txt").read_text(encoding="utf-8").splitlines()
ZONES = [
    ("dst", "America/New_York"),
    ("dst", "America/Los_Angeles"),
    ("dste", "Europe/Berlin"),
    ("cpu", "Asia/Kolkata"),
    ("cpu", "UTC"),
    ("neg", "Australia/Lord_Howe"),
    ("cpu", "America/New_York"),
    ("dst", "America/St_Johns"),
]


def errors(gen):
    return gen.choice(ERRORS)


def several_measurements(gen):
    draw = gen.rng.random()
    if draw < 0.35:
        source = ", ".join(gen.names(["cpu", "mem", "gaps", "single"], gen.rng.randint(2, 3)))
    elif draw < 0.9:
        source = f"/{gen.choice(['^(cpu|mem)$', 'gaps|single', '^m', 'c', '^dst', '^.e.*m$', 'nosuch', '^[cm]'])}/"
    else:
        source = f"{MAIN_DATABASE}..cpu, mem"
    columns = gen.choice(["mean(f)", "max(i), min(f)", "f, i", "*", "count(u)", "first(u), last(u)", "sum(i)"])
    select = Select(columns.split(", "), source, gen.time_range((START, START + gen.choice([1, 3, 15]) * DAY)))
    if "(" in columns:
        if gen.chance(0.5):
            select.group = [gen.choice(["host", "*", "region", "t"])]
        if gen.chance(0.4):
            select.group.insert(0, gen.choice(["time(6h)", "time(1d)"]))
            select.fill = gen.choice(FILLS)
    elif gen.chance(0.4):
        select.group = [gen.choice(["*", "host"])]
    if gen.chance(0.3):
        select.where.append(gen.choice(["host = 'h0'", "host =~ /h[12]/", "region != 'us'", "i > 0", "t = 'a'"]))
    return gen.paged(select, 0.3)


def mixed_types(gen):
    source = gen.choice(
        ["mixa, mixb", "/^mix[ab]$/", "/^mix/", "mixa, mixc", "mixb, mixd", "mixc, mixd", "mixb, mixa, mixc"]
    )
    columns = gen.choice([
        "v", "*", "v, w", "count(v)", "first(v)", "last(v), sum(w)", "max(w)", "mean(w), max(u)", "v::float",
        "v::integer", "v::string", "count(*)",
    ])  # fmt: skip
    select = Select(columns.split(", "), source)
    if gen.chance(0.3):
        select.group = [gen.choice(["t", "*"])]
    if gen.chance(0.2):
        select.where = [gen.choice(["w > 0", "t = 'a'", "v > 0", "v = 'alpha'", "u > 1"])]
    return gen.paged(select, 0.2)


def huge_integers(gen):
    columns = gen.choice([
        "g", "g + 1", "sum(g)", "mean(g)", "max(g), min(g)", "count(g)", "difference(g)", "g * 2", "g / 3", "spread(g)",
        "first(g), last(g)", "median(g)", "cumulative_sum(g)", "distinct(g)", "g % 1000", "g & 255",
    ])  # fmt: skip
    select = Select(columns.split(", "), "bigs")
    if gen.chance(0.4):
        select.where = [gen.choice([f"g > {2**53}", f"g = {2**53 + 1}", "g != 0", f"g < -{2**53}"])]
    select.group = gen.choice([[], ["t"], ["*"]])
    return gen.paged(select, 0.1)


def time_zone(gen):
    name, zone = gen.choice(ZONES)
    table = gen.dataset[name]
    window = (table.start, table.end) if gen.chance(0.6) else gen.window(table)
    is_aggregate = gen.chance(0.8)
    column = gen.call(table, selectors=False) if is_aggregate else gen.number_field(table)
    select = Select([column], name, gen.time_range(window), tz=zone)
    if is_aggregate:
        interval = gen.choice(["1d", "1d", "6h", "12h", "1h", "2d", "1w", "90m"])
        select.group = [gen.time_dimension(interval), *gen.tag_dimensions(table, 0.3)]
        select.fill = gen.choice([None, "none", "0", "previous", "linear"])
    return gen.paged(select, 0.2)


def negative_time(gen):
    table = gen.dataset["neg"]
    start = gen.choice([table.start, -5 * DAY, -DAY, -HOUR, -1, 0, 1, -7 * DAY + 1])
    end = gen.choice([table.end, 0, DAY, 1, -HOUR, 2 * DAY])
    window = (start, end) if start < end else (table.start, table.end)
    is_aggregate = gen.chance(0.8)
    column = gen.call(table) if is_aggregate else gen.number_field(table)
    select = Select([column], table.name, gen.where(table, window, 0.2, 0.1), gen.tag_dimensions(table, 0.3))
    if is_aggregate and gen.chance(0.7):
        select.group.insert(0, gen.buckets(window))
        select.fill = gen.choice(FILLS)
    return gen.paged(select, 0.25)


def centuries(gen):
    """Buckets of a range that is longer than 63 bits can count. InfluxDB itself miscounts empty ones."""
    function = gen.choice(["count", "max", "min", "first", "last"])
    where = [f"time >= {-9 * 10**18}", f"time < {gen.choice([2, 9]) * 10**18}"]
    group = [f"time({gen.choice(['520w', '1040w', '36500d'])})", *gen.choice([[], ["t"]])]
    return Select([f"{function}(i)"], "neg", where, group, fill="none")


def ties(gen):
    """Several series share their times; no statement shows the order of such points."""
    table = gen.dataset["ties"]
    window = gen.window(table)
    draw = gen.rng.random()
    if draw < 0.3:
        select = Select([gen.choice(["*", "f", "i, s"])], table.name, group=["*"])
    elif draw < 0.75:
        functions = ["mean", "sum", "count", "max", "min", "first", "last", "median", "spread", "stddev"]
        select = Select([gen.number_call(table, functions)], table.name, group=gen.tag_dimensions(table, 0.5))
        if gen.chance(0.5):
            select.group.insert(0, gen.choice(["time(5m)", "time(10m)", "time(7m)"]))
            select.fill = gen.choice(FILLS)
    else:
        select = Select([gen.transformation(gen.number_field(table))], table.name, group=["*"])
    select.where = gen.where(table, window, 0.3, 0)
    return gen.paged(select, 0.2)


def odd_names(gen):
    table = gen.measurement("disk io", "ünï.cödé")
    draw = gen.rng.random()
    is_aggregate = draw >= 0.6
    if is_aggregate:
        fields = [gen.number_call(table, ["mean", "sum", "max", "count"])]
    else:
        fields = gen.names(table.fields, 2) if draw < 0.4 else ["*"]
    select = Select(fields, identifier(table.name))
    key = gen.choice(table.tags)
    tag, value = identifier(key), gen.choice(table.tag_values(key) or ["x"])
    if gen.chance(0.7):
        select.where = [
            gen.choice([f"{tag} = {string(value)}", f"{tag} != {string(value)}", f"{tag} =~ {regex(value)}"])
        ]
    select.group = gen.choice([[], ["*"], [tag]])
    if is_aggregate and gen.chance(0.3):
        select.where += gen.time_range((table.start, table.end))
        select.group.insert(0, "time(10m)")
    return gen.paged(select, 0.3)


def limits(gen):
    table = gen.measurement("cpu", "mem", "neg")
    if gen.chance(0.5):
        select = Select([gen.number_field(table)], table.name, group=gen.tag_dimensions(table, 0.7))
    else:
        window = gen.window(table)
        select = Select([gen.number_call(table, ["mean", "count", "max"])], table.name, gen.time_range(window))
        select.group = [gen.buckets(window), *gen.tag_dimensions(table, 0.6)]
        select.fill = gen.choice(FILLS)
    select.limit = gen.choice([None, 0, 1, 2, 7, 1000])
    select.offset = gen.choice([None, 0, 1, 3, 1000])
    select.slimit = gen.choice([None, 0, 1, 2, 100])
    select.soffset = gen.choice([None, 0, 1, 5, 100])
    select.order = gen.choice([None, None, "DESC"])
    return select
