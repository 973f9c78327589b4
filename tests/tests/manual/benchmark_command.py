"""Tests how the benchmarks measure a command. `figures.rs` runs this file."""

import sys
import unittest

from benchmarks.command import run_measured

MB = 1_000_000


class RunMeasuredTest(unittest.TestCase):
    def test_peak_memory_of_a_command_excludes_that_of_its_caller(self):
        held = b"x" * (200 * MB)
        finished = run_measured([sys.executable, "-c", f"print(len(b'x' * {50 * MB}))"])
        self.assertEqual(finished.output, f"{50 * MB}\n")
        self.assertGreater(finished.peak_bytes, 50 * MB)
        self.assertLess(finished.peak_bytes, len(held) / 2)

    def test_failed_command_ends_the_benchmark_with_its_output(self):
        with self.assertRaisesRegex(SystemExit, "ZeroDivisionError"):
            run_measured([sys.executable, "-c", "1 / 0"])


if __name__ == "__main__":
    unittest.main()
