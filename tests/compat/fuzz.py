#!/usr/bin/env python3
"""Random statements against a node and a real InfluxDB, in every place data can be in.

    fuzz.py --node BINARY --oracle URL --work DIR [--queries N] [--seeds 1-20] [--placements A,B] [--index N] [--shrink]

The package `fuzzer` makes the data and the statements and compares the answers.
This script starts the node, brings the data where a placement wants it, and tells
the differences that docs/reference/compatibility.md lists (differences.json) from faults. Every
placement sees the same statements, with other decorations. It ends with status 1 when a difference is not listed, or
when half of the statements or fewer gave rows.

Placements: memory; files (all data flushed); half (half of it flushed, the rest in
memory); shards (memory, shard groups of a week
instead of one of 250 years, so that InfluxDB answers from several); merged (flushed in four
parts, which are merged into fewer files); follower (a node that has its points from another); altered (half of
the points written under other names, as texts and with a further field, which `ALTER` then puts right).

InfluxDB has no months, so rollups.py compares those with what raw points give.
"""
import argparse
import collections
import json
import os
import re
import sys
import tempfile
import urllib.error
import urllib.parse
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(HERE, "..", "..", "scripts"))
# pylint: disable=wrong-import-position
import rollups
from benchmarks.cluster import Member, await_database
from benchmarks.servers import Client, Node, free_address
from fuzzer import categories, dataset
from fuzzer.case import DATABASES, MAIN_DATABASE
from fuzzer.check import Checker
from fuzzer.server import Server
from fuzzer.shrink import shrink

PLACEMENTS = ("memory", "files", "half", "shards", "merged", "follower", "altered")
BATCH_LINES = 500
# Of the placement `merged`.
PARTS = 4


def post(url, body):
    try:
        with urllib.request.urlopen(urllib.request.Request(url, data=body), timeout=60) as reply:
            return reply.read()
    except urllib.error.HTTPError as error:
        sys.exit(f"fuzz: {url}: {error.code} {error.read()[:300]}")


def statement(url, text):
    answer = post(url + "/query", urllib.parse.urlencode({"q": text}).encode())
    if b'"error"' in answer:
        sys.exit(f"fuzz: {url}: {text}: {answer[:300]}")


def create(url, one_shard):
    shards = " WITH SHARD DURATION 13044w" if one_shard else ""
    for database in DATABASES:
        statement(url, f"DROP DATABASE {database}")
        statement(url, f"CREATE DATABASE {database}{shards}")


def write(url, lines, parameters=""):
    for at in range(0, len(lines), BATCH_LINES):
        post(url + f"/write?db={MAIN_DATABASE}{parameters}", b"\n".join(lines[at:at + BATCH_LINES]))


def place(placement, directory, running, oracle, lines):
    """Brings the same points to both servers, and gives ours; all that it starts are in `running`."""
    create(oracle, placement != "shards")
    write(oracle, lines)
    if placement == "follower":
        return follower(directory, running, lines)
    node = Node(directory)
    running.append(node)
    node.start()
    create(node.url, placement != "shards")
    if placement == "altered":
        return altered(node, lines)
    parts = {"half": 2, "merged": PARTS}.get(placement, 1)
    pieces = [lines[len(lines) * at // parts:len(lines) * (at + 1) // parts] for at in range(parts)]
    write(node.url, pieces[0])
    for piece in pieces[1:]:
        restart(node)
        write(node.url, piece)
    if placement in ("files", "merged"):
        restart(node)
    if placement == "merged":
        Client(node).compact(MAIN_DATABASE)
    return node


def altered(node, lines):
    """The second half is written under the old names, after the changes."""
    statement(node.url, f"ALTER DATABASE {MAIN_DATABASE} RENAME TO before")
    half, types = len(lines) // 2, {}
    write(node.url, [disguised(line.decode(), types).encode() for line in lines[:half]])
    restart(node)
    statement(node.url, f"ALTER DATABASE before RENAME TO {MAIN_DATABASE}")
    for name, fields in types.items():
        changes = [*(f"ALTER FIELD {field} TYPE {kind}" for field, kind in fields.items()), "DROP FIELD junk", f"RENAME TO {name}"]
        for change in changes:
            statement(node.url, f"ALTER MEASUREMENT old_{name} ON {MAIN_DATABASE} {change}")
    later = [b"old_" + line if re.split("[, ]", line.decode())[0] in types else line for line in lines[half:]]
    post(node.url + "/write?db=before", b"\n".join(later))
    return node


def disguised(line, types):
    """The line with another name, texts for values, and a further field; notes the real types by measurement."""
    plain = re.fullmatch(r"(\w+)(,\S*|) (.*) (-?\d+)", line, re.ASCII)
    if not plain:
        return line
    name, tags, fields, time_ns = plain.groups()
    texts = ["junk=1"]
    of_measurement = types.setdefault(name, {})
    for field, value in re.findall(r'(\w+)=("(?:[^"\\]|\\.)*"|[^,]+)', fields):
        if not value.startswith('"'):
            of_measurement[field] = {"i": "integer", "e": "boolean"}.get(value[-1], "float")
            value = f'"{value.removesuffix("i")}"'
        texts.append(f"{field}={value}")
    return f"old_{name}{tags} {','.join(texts)} {time_ns}"


def restart(node):
    """Writes what is in memory into files."""
    node.stop()
    node.start()


def follower(directory, running, lines):
    """Two nodes: one takes the points, the other answers."""
    addresses = [(free_address(), free_address()) for _ in range(2)]
    nodes = [Member(f"{directory}/{at}", at, addresses) for at in range(2)]
    for server in (*nodes, *(node.replicator for node in nodes)):
        running.append(server)
        server.start()
    create(nodes[0].url, True)
    for database in DATABASES:
        await_database(nodes[1], database)
    write(nodes[0].url, lines, "&consistency=all")
    return nodes[1]


def is_close(message):
    numbers = re.search(r"(-?[\d.]+(?:e[-+]?\d+)?) != (-?[\d.]+(?:e[-+]?\d+)?)$", message)
    if not numbers:
        return False
    a, b = (float(text) for text in numbers.groups())
    return abs(a - b) <= 1e-12 * max(abs(a), abs(b))


def listed(finding, placement, differences):
    """The listed difference that explains a finding."""
    # A decorated statement is only reported when the plain one agrees, so no listed difference explains it.
    if finding.is_decorated:
        return None
    query = " ".join(finding.statement.split())
    for known in differences:
        if known.get("shards") == "several" and placement != "shards":
            continue
        if known.get("category", finding.case.category) != finding.case.category:
            continue
        if known.get("close") and not is_close(finding.message):
            continue
        if known.get("error", "") not in finding.actual.text:
            continue
        if re.search(known["query"], query):
            return known["what"]
    return None


def report(finding, placement):
    case = finding.case
    print(f"FAULT (epoch {case.epoch or 'none'}): scripts/compat --seeds {case.seed} --placements {placement} --index {case.index}")
    for step in [*case.steps[:finding.step], finding.statement]:
        print(f"   {step}".replace("\n", "\\n"))
    print(f"   {finding.message[:300]}")
    print(f"   InfluxDB{', without the decoration' if finding.is_decorated else ''}: {finding.expected.text[:400]}")
    print(f"   HyperbyteDB: {finding.actual.text[:400]}")


def compare(options, seed, placement, node, measurements, differences, totals):
    """Runs the cases of a seed, and returns the number of faults."""
    checker = Checker(Server(options.oracle), Server(node.url), measurements, placement)
    indexes = range(options.queries) if options.index is None else [options.index]
    known = unlisted = 0
    for index in indexes:
        finding = checker.check(categories.generate(measurements, seed, index))
        if not finding:
            continue
        what = listed(finding, placement, differences)
        if what:
            totals[what] += 1
            known += 1
            continue
        unlisted += 1
        report(finding, placement)
        if options.shrink and len(finding.case.steps) == 1 and not finding.is_decorated:
            smaller, lines = shrink(checker.oracle, checker.subject, measurements, finding)
            print(f"   shrunk: {smaller}", *(lines or ["(does not differ in a new database)"]), sep="\n      ")
    totals.update(checker.counts)
    print(f"seed {seed} {placement}: {len(indexes)} cases, {known} listed differences, {unlisted} others", flush=True)
    return unlisted


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--node", required=True)
    parser.add_argument("--oracle", required=True)
    parser.add_argument("--work", required=True)
    parser.add_argument("--queries", type=int, default=300, help="statements of a seed and placement")
    parser.add_argument("--seeds", default="1", help="such as 1 or 1-20")
    parser.add_argument("--placements", default=",".join(PLACEMENTS))
    parser.add_argument("--index", type=int, help="only this case")
    parser.add_argument("--shrink", action="store_true", help="reduce each fault to fewer clauses and points")
    options = parser.parse_args()
    placements = options.placements.split(",")
    if not set(placements) <= set(PLACEMENTS):
        parser.error(f"the placements are {', '.join(PLACEMENTS)}")
    os.environ["BENCH_BINARY"] = options.node
    with open(HERE + "/differences.json", encoding="utf-8") as file:
        differences = json.load(file)
    first, _, last = options.seeds.partition("-")
    totals, faults = collections.Counter(), 0
    for seed in range(int(first), int(last or first) + 1):
        measurements = dataset.build(seed)
        lines = [line.encode() for measurement in measurements.values() for line in measurement.lines()]
        for placement in placements:
            with tempfile.TemporaryDirectory(dir=options.work) as directory:
                running = []
                try:
                    node = place(placement, directory, running, options.oracle, lines)
                    faults += compare(options, seed, placement, node, measurements, differences, totals)
                finally:
                    for server in running:
                        server.kill()
        if options.index is None:
            with tempfile.TemporaryDirectory(dir=options.work) as directory:
                faults += rollups.compare(directory, seed, options.queries)
    for what, count in totals.most_common():
        print(f"{count:6} {what}")
    if options.index is None and 2 * totals["with rows"] <= totals["statements"]:
        print("fuzz: too few statements give rows to tell anything")
        return 1
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
