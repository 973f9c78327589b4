"""Runs the parts that BENCH_ONLY names, or all, writes the report, and updates docs/reference/benchmarks.md."""

import os
import pathlib
import signal
import sys
import time

from . import (
    at_rest,
    backup,
    bucket,
    bucket_load,
    cardinality,
    clients,
    cluster,
    compaction,
    compare,
    floats,
    flux,
    formats,
    graphite,
    iceberg,
    ingest,
    live,
    long_range,
    migration,
    page,
    promql,
    realistic,
    regression,
    report,
    scaling,
    small_writes,
    sparse,
    sql,
    startup,
    streams,
    summary,
    sync,
    telegraf,
    tsbs,
    wide,
)
from .context import Context
from .servers import versions

PARTS = {
    "compare": compare.run,
    "compare_large": compare.run_large,
    "realistic": realistic.run,
    "telegraf": telegraf.run,
    "sparse": sparse.run,
    "live": live.run,
    "long_range": long_range.run,
    "paired": regression.run,
    "tsbs": tsbs.run,
    "ingest": ingest.run,
    "at_rest": at_rest.run,
    "small_writes": small_writes.run,
    "graphite": graphite.run,
    "clients": clients.run,
    "floats": floats.run,
    "formats": formats.run,
    "cardinality": cardinality.run,
    "scaling": scaling.run,
    "compaction": compaction.run,
    "wide": wide.run,
    "sql": sql.run,
    "flux": flux.run,
    "promql": promql.run,
    "startup": startup.run,
    "cluster": cluster.run,
    "bucket": bucket.run,
    "bucket_load": bucket_load.run,
    "backup": backup.run,
    "streams": streams.run,
    "iceberg": iceberg.run,
    "migration": migration.run,
    "sync": sync.run,
}


def chosen_parts():
    named = os.environ.get("BENCH_ONLY", "").replace(",", " ").split()
    unknown = [name for name in named if name not in PARTS]
    if unknown:
        raise SystemExit(f"bench: no part {', '.join(unknown)}; there are {', '.join(PARTS)}")
    chosen = named or list(PARTS)
    error = regression.baseline_error()
    if error and "paired" in chosen:
        if named or os.environ.get(regression.BASELINE_VARIABLE):
            raise SystemExit(f"bench: {error}")
        print(f"bench: SKIPPED: {error}\n")
        chosen.remove("paired")
    return chosen


def main():
    # So that servers are stopped on SIGTERM, too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    chosen = chosen_parts()
    context = Context(pathlib.Path(os.environ["BENCH_CACHE"]))
    document = os.environ.get("BENCH_DOCUMENT", page.DEFAULT_REPORT)
    # The page cannot hold the full tables, so naming it means the default.
    if document == "docs/reference/benchmarks.md":
        document = page.DEFAULT_REPORT
    scope = ["measured without the rest of the suite"] if os.environ.get("BENCH_ONLY") else []
    failures = []
    try:
        for name in chosen:
            began = time.monotonic()
            section = PARTS[name](context)
            failures += section.failures
            if section.failures:
                print(f"bench: {name} failed, so its tables stay as they were")
            # At once: a later part that fails takes nothing from it.
            elif document:
                report.write(document, section, list(PARTS), [*(section.versions or versions()), *scope])
                if document == page.DEFAULT_REPORT:
                    failures += page.update(document, [name])
            print(f"bench: {name} took {time.monotonic() - began:.0f} s\n", flush=True)
    finally:
        # Also after a part that ended the run: other pages must quote the tables that were written before it.
        if document == page.DEFAULT_REPORT:
            summary.main([])
    if failures:
        raise SystemExit("bench: " + "; ".join(failures))


main()
