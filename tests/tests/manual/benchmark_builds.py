"""Tests that the table of runs and the README name the build that was measured. `figures.rs` runs this file."""

import json
import os
import pathlib
import tempfile
import unittest
from unittest import mock

from benchmarks import page, servers, summary

COMMIT = "0123456789abcdef0123456789abcdef01234567"


def run(build, cores=2):
    return f"2001-01-01, hyperbytedb 0.1.0 ({build}), InfluxDB v1.6.7~rc0, {cores} cores (a processor), 1 GiB"


def headline_for(runs):
    """The README's first sentence on speed, if the page had these runs."""
    text = page.write_block(page.PAGE.read_text(encoding="utf-8"), "runs", runs)
    return " ".join(summary.headlines(summary.Tables(text))[0].split())


class BenchmarkBuilds(unittest.TestCase):
    def version_of(self, folder, commit, has_profile=False):
        """The version of a program in this folder that reports this commit."""
        root = tempfile.TemporaryDirectory()
        self.addCleanup(root.cleanup)
        directory = pathlib.Path(root.name, folder)
        directory.mkdir(parents=True)
        if has_profile:
            (directory / "PGO").touch()

        program = directory / "hyperbytedb"
        answer = json.dumps({"commit": commit})
        program.write_text(f"#!/bin/sh\nif [ $# = 2 ]; then echo '{answer}'; else echo hyperbytedb 0.1.0; fi\n")
        program.chmod(0o755)

        with mock.patch.dict(os.environ, {"PROGRAM": str(program)}):
            return servers.node_version("PROGRAM")

    def test_version_names_the_commit_and_the_kind_of_build(self):
        self.assertEqual(
            self.version_of("target/release", COMMIT),
            "hyperbytedb 0.1.0 (commit 01234567, built by `make build` without PGO)",
        )
        self.assertEqual(
            self.version_of("dist", f"{COMMIT}-dirty", has_profile=True),
            "hyperbytedb 0.1.0 (commit 01234567 with uncommitted changes, built by `make dist PGO=1`)",
        )
        self.assertEqual(self.version_of("dist", None), "hyperbytedb 0.1.0 (unknown commit, built without PGO)")

    def test_readme_names_the_run_of_its_own_figures_and_no_other(self):
        runs = [("`sql`", run("old", cores=64)), ("`ingest`, `small_writes`, `compare`, `realistic`", run("new"))]

        self.assertEqual(
            headline_for(runs),
            "[The benchmarks](docs/reference/benchmarks.md) compare HyperbyteDB (new) with InfluxDB 1.6.7 "
            "on the same machine with 2 cores:",
        )

    def test_readme_names_each_build_if_its_figures_come_from_several(self):
        headline = headline_for([("`ingest`", run("new")), ("`small_writes`, `compare`, `realistic`", run("old"))])

        self.assertEqual((headline.count("(new)"), headline.count("(old)")), (1, 1))

    def test_readme_is_not_written_if_a_run_is_missing_or_names_no_build(self):
        without_build = run("new").replace(" (new)", "")
        for runs in ([("`ingest`", run("new"))], [("`ingest`, `small_writes`, `compare`, `realistic`", without_build)]):
            with self.assertRaises(SystemExit):
                headline_for(runs)


if __name__ == "__main__":
    unittest.main()
