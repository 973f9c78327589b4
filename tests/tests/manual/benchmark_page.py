"""Tests how figures get from a report into docs/reference/benchmarks.md. `figures.rs` runs this file."""

import contextlib
import io
import pathlib
import tempfile
import unittest

from benchmarks import page, report


def block(name, contents=""):
    return f"<!-- {name}: written by make bench -->\n{contents}<!-- {name}: end -->\n"


def floats(size="1.5", date="2001-01-01", column="bytes per value"):
    return block(
        "floats",
        f"""## Floats

5 fields, 1,000 values.

| server | ratio | {column} |
|---|---:|---:|
| hyperbytedb | 1.00 | {size} |
| InfluxDB | 4.00 (4.00 to 4.00) | 6.0 |
| VictoriaMetrics | 0.80 (0.70 to 0.90) | 1.2 |

{date}, a machine.
""",
    )


MIGRATION = block(
    "migration",
    """## Migration

2,000 integer values in 3 shards.

|  | seconds | million values/s | MB of memory |
|---|---:|---:|---:|
| first run | 9.00 | 7.5 | 44 |
| second run, one shard changed | 0.25 |  | 33 |

2001-01-01, a machine.
""",
)
EMPTY_PAGE = "Introduction\n" + "".join(block(name) for name in page.HEADERS) + "Conclusion\n"


class BenchmarkPage(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)
        self.page = self.directory / "page.md"
        self.page.write_text(EMPTY_PAGE, encoding="utf-8")

    def update(self, text, *names):
        path = self.directory / "report.md"
        path.write_text(text, encoding="utf-8")
        return page.update(str(path), names, self.page)

    def text(self):
        return self.page.read_text(encoding="utf-8")

    def rows(self, name):
        return page.read_block(self.text(), name)

    def test_figures_are_copied_and_only_empty_ranges_dropped(self):
        self.assertEqual(self.update(floats(), "floats"), [])
        self.assertEqual(
            [row[2:] for row in self.rows("resources")], [("1.5", "6.0", "4.00", "1.2", "0.80 (0.70 to 0.90)")]
        )
        self.assertIn("1,000", self.rows("workloads")[0][1])
        self.assertRegex(self.text(), r"(?s)^Introduction\n.*Conclusion\n$")

    def test_part_that_was_not_run_keeps_figures_and_date(self):
        self.update(floats() + MIGRATION, "migration", "floats")
        self.assertEqual(self.rows("runs"), [("`floats`, `migration`", "2001-01-01, a machine")])
        self.update(floats("2.5", "2002-02-02") + MIGRATION.replace("7.5", "8.5"), "floats")
        self.assertEqual([row[2] for row in self.rows("resources")], ["2.5"])
        self.assertEqual([row[2] for row in self.rows("other")], ["7.5", "44", "0.25"])
        self.assertEqual(
            self.rows("runs"), [("`floats`", "2002-02-02, a machine"), ("`migration`", "2001-01-01, a machine")]
        )

    def test_incomplete_report_is_an_error_and_changes_nothing(self):
        self.update(floats(), "floats")
        before = self.text()
        for text in (floats("2.5", column="renamed"), floats("2.5", date="undated"), block("floats"), ""):
            with self.subTest(text):
                self.assertEqual(len(self.update(text, "floats")), 1)
                self.assertEqual(self.text(), before)

    def test_new_report_can_be_published_to_the_real_page(self):
        with contextlib.redirect_stdout(io.StringIO()):
            section = report.Section("migration", "Migration")
            section.text("2,000 integer values in 3 shards.")
            header = ("", "seconds", "million values/s", "MB of memory")
            section.table(header, [("first run", 9, 7.5, 44), ("second run", 0.25, "", 33)])
        path = self.directory / "new/report.md"
        report.write(path, section, ["floats", "migration"], ["a version"])
        before = page.PAGE.read_text(encoding="utf-8")
        self.page.write_text(before, encoding="utf-8")
        self.assertEqual(page.update(str(path), ["migration"], self.page), [])
        self.assertEqual([row[2] for row in self.rows("other") if row[0] == "`migration`"], ["7.5", "44", "0.25"])
        self.assertEqual(self.rows("writes"), page.read_block(before, "writes"))

    def test_lowest_show_ratios_are_selected_per_kind_even_with_a_bar_in_the_statement(self):
        filtered = r"`SHOW TAG VALUES WITH KEY = a WHERE b =~ /c\|d/`"
        ratios = {"`SHOW SERIES LIMIT 100`": 9, "`SHOW TAG KEYS`": 2, "`SHOW TAG KEYS WHERE a = 'b'`": 4, filtered: 3}
        text = "## 10 series\n\n|  | ratio | hyperbytedb | InfluxDB |\n"
        text += "| new series/s | 1 | 1 | 1 |\n| resident bytes a series | 1 | 1 | 1 |\n\n"
        text += "| statement | ratio | hyperbytedb, ms | InfluxDB, ms |\n"
        text += "".join(f"| {statement} | {ratio} | 1 | {ratio} |\n" for statement, ratio in ratios.items())
        self.assertEqual(self.update(block("cardinality", text + "\n2001-01-01, a machine.\n"), "cardinality"), [])
        lowest = [(row[1].partition(": ")[2], row[4]) for row in self.rows("queries")[1:]]
        self.assertEqual(lowest, [(f"{filtered}, ms", "3"), ("`SHOW TAG KEYS`, ms", "2")])

    def test_ratio_of_one_round_has_no_range(self):
        self.assertEqual(report.ratio([1.61]), "1.61")
        self.assertEqual(report.ratio([3, 1, 2]), "2.00 (1.00 to 3.00)")


if __name__ == "__main__":
    unittest.main()
