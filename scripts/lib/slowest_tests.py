"""Prints the slowest tests of a run, and the sums of all times: slowest_tests.py JUNIT_XML CPU_TIMES [COUNT]"""

import math
import sys
from pathlib import Path
from xml.etree import ElementTree


def read_wall_times(report: str) -> dict[str, float]:
    cases = ElementTree.parse(report).iter("testcase")
    return {f"{case.attrib['classname']} {case.attrib['name']}": float(case.attrib["time"]) for case in cases}


def read_cpu_times(path: str) -> dict[str, float]:
    """Reads what scripts/lib/test-wrapper has recorded. It lacks the tests that nextest has killed."""
    lines = (line.partition(" ") for line in Path(path).read_text().splitlines())
    return {test: float(seconds) for seconds, _, test in lines}


def main(report: str, cpu_times: str, count: str = "20") -> None:
    wall = read_wall_times(report)
    cpu = read_cpu_times(cpu_times)
    slowest = sorted(wall, key=lambda test: wall[test], reverse=True)

    print(" wall, s   CPU, s  the slowest tests")
    for test in slowest[: int(count)]:
        print(f"{wall[test]:8.1f} {cpu.get(test, math.nan):8.1f}  {test}")

    print(f"{sum(wall.values()):8.1f} {sum(cpu.values()):8.1f}  the sum of all {len(wall)} tests")


if __name__ == "__main__":
    main(*sys.argv[1:])
