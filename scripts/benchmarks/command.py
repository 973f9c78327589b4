"""Runs a command to its end, and measures its peak memory."""

import subprocess
import tempfile
from dataclasses import dataclass


@dataclass
class FinishedCommand:
    # Standard output and standard error.
    output: str
    peak_bytes: int


def run_measured(command: list[str]) -> FinishedCommand:
    """Ends the benchmark if the command fails.

    Linux counts the memory of the process that started a command towards the command's peak, and this process holds
    gigabytes after some parts. GNU time is small, so it starts the command instead.
    """
    with tempfile.NamedTemporaryFile("r", encoding="ascii") as peak_kib:
        process = subprocess.run(
            ["time", "--format=%M", f"--output={peak_kib.name}", *command],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        if process.returncode:
            raise SystemExit(f"{' '.join(command)}: {process.stdout}")
        return FinishedCommand(process.stdout, int(peak_kib.read()) * 1024)
