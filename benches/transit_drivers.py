"""Two ways to keep calls in flight at a Transit door. Both check that every answer is a success."""

from __future__ import annotations

import contextlib
import http.client
import re
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from harness import PATIENCE, program, run
from transit_client import TOKEN, Transit

SCRIPT = Path(__file__).resolve().with_name("transit_calls.lua")


class Failed(RuntimeError):
    """A call did not succeed."""


class Call(NamedTuple):
    # Below the mount.
    path: str
    body: str


class Done(NamedTuple):
    items: int
    seconds: float


def with_wrk(transit: Transit, calls: Sequence[Call], at_once: int, seconds: int) -> Done:
    """Sends quick calls in turn."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.writelines(f"/v1/transit/{path} {body}\n" for path, body in calls)
        file.flush()
        options = ("-t1", f"-c{at_once}", f"-d{seconds}s", "--timeout=30s", "-s", SCRIPT)
        arguments = (transit.url, "--", file.name, TOKEN)
        report = run(program("wrk"), *options, *arguments, timeout=seconds + PATIENCE).stdout.decode()
    found = re.search(r"(\d+) requests in .*Requests/sec: *([\d.]+)", report, re.DOTALL)
    if not found or found[1] == "0" or "Non-2xx" in report or "Socket errors" in report:
        raise Failed(report)
    return Done(int(found[1]), int(found[1]) / float(found[2]))


def with_threads(
    transit: Transit, callers: Sequence[Iterator[Call]], count: Callable[[bytes], int], seconds: int
) -> Done:
    """Sends slow calls, one at a time for each caller. `count` checks an answer, and returns its items.

    It waits for the last calls. `wrk` would drop them, and they are much of a short run's work.
    """

    def keep_calling(calls: Iterator[Call]) -> int:
        items = 0
        line = http.client.HTTPConnection(transit.url.removeprefix("http://"), timeout=PATIENCE)
        with contextlib.closing(line):
            while not items or time.monotonic() < began + seconds:
                path, body = next(calls)
                line.request("POST", f"/v1/transit/{path}", body.encode(), {"X-Vault-Token": TOKEN})
                reply = line.getresponse()
                answer = reply.read()
                if reply.status >= 300:
                    raise Failed(f"HTTP {reply.status}: {answer[:1000]!r}")
                items += count(answer)
        return items

    began = time.monotonic()
    with ThreadPoolExecutor(len(callers)) as pool:
        return Done(sum(pool.map(keep_calling, callers)), time.monotonic() - began)
