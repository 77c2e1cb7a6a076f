"""A pytest plugin for suites.sh, which asserts that the installed wheel and the chosen engine run."""

import os
import sys
from collections import Counter
from pathlib import Path

import pytest

import quorate

engines = Counter()
construct = quorate.Client.__init__


def counting(client, *arguments, **options):
    construct(client, *arguments, **options)
    engines[client.engine] += 1


def pytest_configure():
    assert Path(quorate.__file__).is_relative_to(sys.prefix), quorate.__file__
    quorate.Client.__init__ = counting


@pytest.fixture(autouse=True, scope="session")
def only_the_chosen_engine_runs():
    yield
    assert set(engines) == {os.environ["QUORATE_ENGINE"]}


def pytest_terminal_summary(terminalreporter):
    terminalreporter.write_line(f"clients by engine: {dict(engines)}, from {Path(quorate.__file__).parent}")
