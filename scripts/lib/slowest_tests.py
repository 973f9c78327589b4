"""Prints the slowest tests of a run, and the sum of all times: slowest_tests.py JUNIT_XML"""

import sys
from xml.etree import ElementTree

LISTED_TESTS = 20


def main(report: str) -> None:
    cases = ElementTree.parse(report).iter("testcase")
    times = [(float(case.attrib["time"]), case.attrib["classname"], case.attrib["name"]) for case in cases]

    print("The slowest tests:")
    for seconds, program, name in sorted(times, reverse=True)[:LISTED_TESTS]:
        print(f"{seconds:8.1f} s  {program} {name}")

    total = sum(seconds for seconds, _, _ in times)
    print(f"{total:8.1f} s  the sum of all {len(times)} tests")


if __name__ == "__main__":
    main(sys.argv[1])
