#!/usr/bin/env -S python3 -B
"""Sends the same random changes and statements to a node with summaries and to a node without them.

Exits with status 1 if their answers differ, or if too few statements used summaries to tell. The package
`fuzzer.summaries` describes the method.
"""

import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import random
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "scripts"))

from fuzzer.summaries.placements import PLACEMENTS
from fuzzer.summaries.run import Outcome, Run

# Values of `storage.summary_max_percent`. The smaller the value, the longer the blocks.
PERCENTS = (100_000, 15, 300, 40, 100_000, 100, 1_000)
# The share of the statements that must use summaries: in each placement, and in all together.
MIN_SHARE_PER_PLACEMENT = 0.05
MIN_SHARE = 0.25
# A run spends much of its time waiting for its nodes.
PARALLEL_RUNS = 3


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--node", required=True, type=pathlib.Path, help="the program; the replicator is next to it")
    parser.add_argument("--seeds", default="1", help="such as 1 or 1-20")
    parser.add_argument("--placements", nargs="+", choices=PLACEMENTS, default=list(PLACEMENTS))
    parser.add_argument("--rounds", type=int, default=2, help="rounds of changes for each seed and placement")
    parser.add_argument("--queries", type=int, default=240, help="statements for each seed and placement")
    return parser.parse_args()


def run(options: argparse.Namespace, seed: int, name: str) -> Outcome:
    """Keeps the nodes' directories unless they agree."""
    percent = PERCENTS[(seed + list(PLACEMENTS).index(name)) % len(PERCENTS)]
    directory = pathlib.Path(tempfile.mkdtemp(prefix="hyperbytedb-summaries-"))
    arguments = f"--seeds {seed} --placements {name} --rounds {options.rounds} --queries {options.queries}"
    failure = f"FAULT: {sys.argv[0]} --node {options.node} {arguments}\n   kept: {directory}"
    try:
        with contextlib.ExitStack() as processes:
            placement = PLACEMENTS[name](directory, percent, processes)
            outcome = Run(random.Random(f"{seed} {name}"), placement).execute(options.rounds, options.queries)
    except (Exception, SystemExit):
        print(failure, flush=True)
        raise
    if outcome.differences:
        print(failure, *outcome.events, "without summaries != with summaries:", *outcome.differences, sep="\n   ")
    else:
        shutil.rmtree(directory)
    print(
        f"seed {seed} {name}, summaries up to {percent} %: {outcome.statements} statements, "
        f"{outcome.with_rows} with rows, {outcome.with_summaries} used summaries, "
        f"{len(outcome.differences)} differences",
        flush=True,
    )
    return outcome


def uses_enough_summaries(subject: str, outcomes: list[Outcome], min_share: float) -> bool:
    share = sum(outcome.with_summaries for outcome in outcomes) / sum(outcome.statements for outcome in outcomes)
    if share < min_share:
        print(f"{subject}: only {share:.0%} of the statements used summaries; at least {min_share:.0%} must")
    return share >= min_share


def main() -> int:
    options = parse_options()
    os.environ["BENCH_BINARY"] = str(options.node.resolve())
    # The S3 service is looked up in the directory `tools` beside this one, where the process tests install it.
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
    setup_cache = pathlib.Path(os.environ.get("HYPERBYTEDB_CACHE") or cache / "hyperbytedb")
    os.environ["BENCH_CACHE"] = str(setup_cache / "bench")
    first, _, last = options.seeds.partition("-")
    seeds = range(int(first), int(last or first) + 1)
    with concurrent.futures.ProcessPoolExecutor(PARALLEL_RUNS) as pool:
        runs = {name: [pool.submit(run, options, seed, name) for seed in seeds] for name in options.placements}
    outcomes = {name: [future.result() for future in futures] for name, futures in runs.items()}
    everything = [outcome for group in outcomes.values() for outcome in group]
    checks = [uses_enough_summaries(name, group, MIN_SHARE_PER_PLACEMENT) for name, group in outcomes.items()]
    checks.append(uses_enough_summaries("all placements", everything, MIN_SHARE))
    return 0 if all(checks) and not any(outcome.differences for outcome in everything) else 1


if __name__ == "__main__":
    sys.exit(main())
