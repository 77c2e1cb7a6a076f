"""A plugin of pytest that prints the tests and files with the most CPU time, which decides their tier."""

from __future__ import annotations

import contextlib
import os
from collections import defaultdict
from collections.abc import Generator, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--costliest", type=int, metavar="N", help="print the N costliest tests, and each file")


def pytest_configure(config: pytest.Config) -> None:
    if count := config.getoption("costliest"):
        config.pluginmanager.register(Meter(count))


@dataclass
class Cost:
    """Times in seconds. Shared fixtures count for the first test that uses them."""

    wall: float = 0
    cpu: float = 0
    setup_cpu: float = 0


class Meter:
    """Measures in each worker, and adds up in the process that receives their reports."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._last_reading = cpu_seconds(os.getpid())
        self._tests: dict[str, Cost] = defaultdict(Cost)
        self._files: dict[str, Cost] = defaultdict(Cost)

    def pytest_collection_finish(self) -> None:
        self._last_reading = cpu_seconds(os.getpid())

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        # The sum falls if a process loses its parent.
        before, self._last_reading = self._last_reading, cpu_seconds(os.getpid())
        report.user_properties.append(("cpu_seconds", max(0, self._last_reading - before)))
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        # The report of a worker's crash has no measurement.
        cpu = dict(report.user_properties).get("cpu_seconds", 0)
        for cost in (self._tests[report.nodeid], self._files[report.fspath]):
            cost.wall += report.duration
            cost.cpu += cpu
            cost.setup_cpu += cpu if report.when == "setup" else 0

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        terminalreporter.write(table("files", self._files, len(self._files)))
        terminalreporter.write(table("tests", self._tests, self._count))


def table(title: str, costs: Mapping[str, Cost], count: int) -> str:
    total = sum(cost.cpu for cost in costs.values())
    lines = [f"\nThe costliest of {len(costs)} {title}, which took {total:.0f} CPU s:"]
    for name, cost in sorted(costs.items(), key=lambda item: -item[1].cpu)[:count]:
        times = f"{cost.wall:6.1f} s {cost.cpu:6.1f} CPU s ({cost.setup_cpu:5.1f} in fixtures)"
        lines.append(f"{times}  {name[:120]}")
    return "\n".join(lines) + "\n"


def cpu_seconds(pid: int) -> float:
    """Returns the CPU time of a process and its descendants, running or ended. It is 0 outside Linux."""
    seconds = 0.0
    with contextlib.suppress(OSError):
        # utime, stime, cutime and cstime of proc(5). The name before them may contain spaces.
        ticks = Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1].split()[11:15]
        seconds += sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError):
                children = Path(f"/proc/{pid}/task/{thread}/children").read_text().split()
                seconds += sum(cpu_seconds(int(child)) for child in children)
    return seconds
