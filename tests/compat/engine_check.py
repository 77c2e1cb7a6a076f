"""A pytest plugin for suites.sh, which asserts that the installed wheel and the chosen engine run."""

import functools
import os
import sys
from collections import Counter
from pathlib import Path

import pytest

import quorate

chosen = os.environ["QUORATE_ENGINE"]
engines = Counter()
construct = quorate.Client.__init__


@functools.wraps(construct)
def counting(client, *arguments, **options):
    construct(client, *arguments, **options)
    # Since 0.1.2 a test may force the other engine for itself, and since 0.1.3 none.
    assert client.engine == os.environ.get("QUORATE_ENGINE", client.engine)
    engines[client.engine] += 1


def pytest_configure():
    assert Path(quorate.__file__).is_relative_to(sys.prefix), quorate.__file__
    quorate.Client.__init__ = counting


@pytest.fixture(autouse=True, scope="session")
def the_chosen_engine_runs():
    yield
    assert engines[chosen] > 0


def pytest_terminal_summary(terminalreporter):
    terminalreporter.write_line(f"clients by engine: {dict(engines)}, from {Path(quorate.__file__).parent}")
