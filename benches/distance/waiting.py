"""Runs actions against the clock."""

import contextlib
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

Item = TypeVar("Item")
Result = TypeVar("Result")
Action = Callable[[], object]


class Failed(Exception):
    """A command or a call did not succeed."""


def timed(action: Action) -> tuple[float, Failed | None]:
    """The seconds that `action` takes, and its failure."""
    began = time.monotonic()
    try:
        action()
    except Failed as failure:
        return time.monotonic() - began, failure
    return time.monotonic() - began, None


def together(action: Callable[[Item], Result], items: Iterable[Item], at_once: int = 16) -> list[Result]:
    with ThreadPoolExecutor(at_once) as pool:
        return list(pool.map(action, items))


def side_by_side(*actions: Action) -> None:
    together(lambda action: action(), actions)


def until(condition: Callable[[], Result | None], seconds: float, what: str, pause: float = 0.2) -> Result:
    """The first true value of `condition`. A failure counts as a false one."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        with contextlib.suppress(Failed):
            if result := condition():
                return result
        time.sleep(pause)
    raise Failed(f"not within {seconds} s: {what}")
