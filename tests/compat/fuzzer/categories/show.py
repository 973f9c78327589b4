"""Statements that list the schema."""

from ..case import MAIN_DATABASE

SOURCES = [
    "",
    "",
    " FROM cpu",
    ' FROM "disk io"',
    " FROM cpu, mem",
    " FROM /^(c|m)/",
    " FROM nosuch",
    ' FROM "ünï.cödé"',
]
CONDITIONS = [
    *[""] * 3,
    " WHERE host = 'h1'",
    " WHERE region =~ /u/",
    " WHERE host != 'h0' AND region = 'eu'",
    " WHERE t = 'a' OR host = 'h2'",
    " WHERE dc = ''",
    " WHERE nosuch = 'x'",
    ' WHERE "path name" =~ /x/',
]
LIMITS = ["", "", "", " LIMIT 2", " LIMIT 3 OFFSET 1", " OFFSET 2", " LIMIT 1 OFFSET 100"]
KEYS = ["host", "region", '"path name"', "t", "nosuch", '"täg"']


def show(gen):
    draw = gen.rng.randrange(16)
    source, where, limit = gen.choice(SOURCES), gen.choice(CONDITIONS), gen.choice(LIMITS)
    on = gen.choice(["", "", f" ON {MAIN_DATABASE}"])
    key = gen.choice(KEYS)
    if draw <= 1:
        names = gen.choice(["", "= cpu", "=~ /^[cd]/", "=~ /nosuch/", '= "disk io"'])
        return f"SHOW MEASUREMENTS{on}{names and ' WITH MEASUREMENT ' + names}{where}{limit}"
    if draw <= 3:
        return f"SHOW SERIES{on}{source}{where}{limit}"
    if draw <= 5:
        return f"SHOW TAG KEYS{on}{source}{where}{limit}"
    if draw <= 9:
        keys = gen.choice(
            [f"= {key}", f"!= {key}", "IN (host, region)", f"IN ({key}, t)", "=~ /^h/", "!~ /h/", "=~ /.*/"]
        )
        return f"SHOW TAG VALUES{on}{source} WITH KEY {keys}{where}{limit}"
    if draw <= 11:
        return f"SHOW FIELD KEYS{on}{source}{limit}"
    if draw == 12:
        return f"SHOW RETENTION POLICIES ON {MAIN_DATABASE}"
    if draw == 13:
        return f"SHOW {gen.choice(['SERIES', 'MEASUREMENT', 'TAG KEY', 'FIELD KEY'])} EXACT CARDINALITY{on}{source}"
    if draw == 14:
        return f"SHOW TAG VALUES EXACT CARDINALITY{on}{source} WITH KEY = {key}"
    return f"SHOW TAG VALUES{on}{source} WITH KEY = {key}{limit}"
