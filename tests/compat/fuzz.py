#!/usr/bin/env python3
"""Random statements against a node and a real InfluxDB, in every place data can be in.

    fuzz.py --node BINARY --fuzzer fuzz.py --oracle URL --work DIR [--queries N] [--seeds 1-20]

The fuzzer makes the data and the statements and compares the answers; it is not part of this
repository, but grammar.py adds statements to it. This script starts the node, brings the data where a placement wants it, and tells
the differences that docs/compatibility.md lists (differences.json) from faults. Every
placement sees the same statements. It ends with status 1 when a difference is not listed, or
when half of the statements or fewer gave rows.

Placements: memory; files (all data flushed); half (half of it flushed, the rest in
memory); clickhouse (files, read by ClickHouse alone); shards (memory, shard groups of a week
instead of one of 250 years, so that InfluxDB answers from several); merged (flushed in four
parts, which are merged into fewer files); follower (a node that has its points from another); altered (half of
the points written under other names, as texts and with a further field, which `ALTER` then puts right).

InfluxDB has no months, so rollups.py compares those with what raw points give.
"""
import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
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

PLACEMENTS = ("memory", "files", "half", "clickhouse", "shards", "merged", "follower", "altered")
DATABASES = ("fuzzdb_a", "fuzzdel_a", "fuzzinto_a", "fuzzdel", "fuzzinto")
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


def write(url, lines):
    for at in range(0, len(lines), BATCH_LINES):
        post(url + "/write?db=fuzzdb_a", b"\n".join(lines[at:at + BATCH_LINES]))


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
    if placement == "clickhouse":
        # Its settings are written anew.
        node.stop()
        node = Node(directory, '[query]\nexecutor = "clickhouse"\n')
        running.append(node)
        node.start()
    for piece in pieces[1:]:
        restart(node)
        write(node.url, piece)
    if placement in ("files", "merged"):
        restart(node)
    if placement == "merged":
        Client(node).compact("fuzzdb_a")
    return node


def altered(node, lines):
    """The second half is written under the old names, after the changes."""
    statement(node.url, "ALTER DATABASE fuzzdb_a RENAME TO before")
    half, types = len(lines) // 2, {}
    write(node.url, [disguised(line.decode(), types).encode() for line in lines[:half]])
    restart(node)
    statement(node.url, "ALTER DATABASE before RENAME TO fuzzdb_a")
    for name, fields in types.items():
        changes = [*(f"ALTER FIELD {field} TYPE {kind}" for field, kind in fields.items()), "DROP FIELD junk", f"RENAME TO {name}"]
        for change in changes:
            statement(node.url, f"ALTER MEASUREMENT old_{name} ON fuzzdb_a {change}")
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
    write(nodes[0].url, lines)
    client = Client(nodes[0])
    while any(peer["lag_entries"] for peer in json.loads(client.get("/cluster/metrics")[1])["peers"]):
        time.sleep(0.01)
    for database in DATABASES:
        await_database(nodes[1], database)
    return nodes[1]


def is_close(message):
    numbers = re.search(r"(-?[\d.]+(?:e[-+]?\d+)?) != (-?[\d.]+(?:e[-+]?\d+)?)$", message)
    if not numbers:
        return False
    a, b = (float(text) for text in numbers.groups())
    return abs(a - b) <= 1e-12 * max(abs(a), abs(b))


def listed(finding, placement, differences):
    """The listed difference that explains a finding."""
    query = " ".join(finding["query"][-1].split())
    for known in differences:
        if known.get("shards") == "several" and placement != "shards":
            continue
        if known.get("category", finding["category"]) != finding["category"]:
            continue
        if known.get("close") and not is_close(finding["message"]):
            continue
        if re.search(known["query"], query):
            return known["what"]
    return None


def rows_share(fuzzer, seed, queries, oracle):
    """Which part of the plain statements gives rows."""
    printed = subprocess.run([sys.executable, fuzzer, "--seed", str(seed), "-n", str(queries), "--dump-queries"],
                             capture_output=True, text=True, check=True).stdout
    asked = with_rows = 0
    for line in printed.splitlines():
        _, category, _, text = line.split(" ", 3)
        if not text.startswith(("SELECT", "SHOW")) or category in ("delete", "into"):
            continue
        url = oracle + "/query?" + urllib.parse.urlencode({"db": "fuzzdb_a"})
        body = urllib.parse.urlencode({"q": text.replace("fuzzdb_x", "fuzzdb_a")}).encode()
        try:
            with urllib.request.urlopen(urllib.request.Request(url, data=body), timeout=60) as reply:
                with_rows += b'"values"' in reply.read()
        except urllib.error.HTTPError:
            pass
        asked += 1
    return asked, with_rows


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--node", required=True)
    parser.add_argument("--fuzzer", required=True)
    parser.add_argument("--oracle", required=True)
    parser.add_argument("--work", required=True)
    parser.add_argument("--queries", type=int, default=300, help="statements of a seed and placement")
    parser.add_argument("--seeds", default="1", help="such as 1 or 1-20")
    parser.add_argument("--placements", default=",".join(PLACEMENTS))
    options = parser.parse_args()
    os.environ["BENCH_BINARY"] = options.node
    os.environ["FUZZER"] = os.path.abspath(options.fuzzer)
    options.fuzzer = HERE + "/grammar.py"
    with open(HERE + "/differences.json", encoding="utf-8") as file:
        differences = json.load(file)
    first, _, last = options.seeds.partition("-")
    counts, faults, asked, with_rows = {}, 0, 0, 0
    for seed in range(int(first), int(last or first) + 1):
        data = f"{options.work}/data.lp"
        subprocess.run([sys.executable, options.fuzzer, "--seed", str(seed), "--dump-data", data],
                       check=True, stdout=subprocess.DEVNULL)
        with open(data, "rb") as file:
            lines = file.read().splitlines()
        for placement in options.placements.split(","):
            with tempfile.TemporaryDirectory(dir=options.work) as directory:
                running = []
                try:
                    node = place(placement, directory, running, options.oracle, lines)
                    report = f"{options.work}/report.json"
                    run = subprocess.run(
                        [sys.executable, options.fuzzer, "--oracle", options.oracle, "--subject", node.url, "--seed", str(seed),
                         "-n", str(options.queries), "--no-setup", "--json", report, "--max-report", "0"],
                        stdout=subprocess.PIPE, text=True)
                    if run.returncode not in (0, 1):
                        sys.exit(f"fuzz: the fuzzer failed: {run.stdout[-2000:]}")
                finally:
                    for server in running:
                        server.kill()
                with open(report, encoding="utf-8") as file:
                    result = json.load(file)
            unlisted = 0
            for finding in result["findings"]:
                what = listed(finding, placement, differences)
                if what:
                    counts[what] = counts.get(what, 0) + 1
                    continue
                unlisted += 1
                print(f"FAULT seed {seed} statement {finding['index']} ({placement}, epoch {finding['epoch']})")
                for step in finding["query"]:
                    print("   " + step)
                print(f"   {finding['message'][:300]}")
                print(f"   InfluxDB:    {finding['oracle'].strip()[:400]}")
                print(f"   HyperbyteDB: {finding['subject'].strip()[:400]}")
            faults += unlisted
            print(f"seed {seed} {placement}: {result['n']} statements, {len(result['findings']) - unlisted} listed "
                  f"differences, {unlisted} others", flush=True)
        with tempfile.TemporaryDirectory(dir=options.work) as directory:
            faults += rollups.compare(directory, seed, options.queries)
        more = rows_share(options.fuzzer, seed, options.queries, options.oracle)
        asked, with_rows = asked + more[0], with_rows + more[1]
    for what in sorted(counts, key=counts.get, reverse=True):
        print(f"{counts[what]:6} {what}")
    share = with_rows / asked if asked else 0
    print(f"statements that give rows: {with_rows} of {asked} ({share:.0%})")
    if share <= 0.5:
        print("fuzz: too few statements give rows to tell anything")
        return 1
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
