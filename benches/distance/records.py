"""A page of records, each with its own key and context, opened in one call."""

import json
import os
import subprocess
from statistics import median
from typing import NamedTuple

from cluster import Cluster
from gateway import b64, post_json, start_door
from keys import make_keys, warm_up
from report import Report, each_turn
from waiting import Action, Failed, together

# The limit in trips, for the median of so many calls.
PAGE, CALLS = 1.5, 15


class Record(NamedTuple):
    plaintext: bytes
    context: dict[str, str]
    ciphertext: bytes


def records(cluster: Cluster, report: Report, count: int = 100) -> None:
    """So many records of as many warm keys in one batch.

    Needs the package `quorate` with its engine, and the conformance suite's driver for Rust.
    """
    keys = [f"tenant{i}" for i in range(count)]
    make_keys(cluster, keys)

    def seal(key: str) -> Record:
        plaintext = os.urandom(32)
        ciphertext = cluster.client(f"encrypt --key {key} --context record=of-{key}", plaintext)
        return Record(plaintext, {"record": f"of-{key}"}, ciphertext)

    page = together(seal, keys, 4)
    cluster.spread()
    cluster.settle()
    openers = {"Rust": _in_rust, "api gateway": _through_gateway, "Python": _in_python}
    for what, opener in openers.items():
        open_page = opener(cluster, page)
        # A failure shows at once here, where `warm_up` would repeat the call.
        open_page()
        warm_up(open_page)
        report.trips(f"{count} records of {count} keys, {what}", each_turn(open_page), CALLS, PAGE, median)


def _in_rust(cluster: Cluster, page: list[Record]) -> Action:
    # The driver ends with its input, and so with this process.
    command = ["quorate-conformance-driver", "c/client"]
    driver = subprocess.Popen(command, cwd=cluster.folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE)  # noqa: S603
    items = [{"data": b64(record.ciphertext), "context": record.context} for record in page]

    def open_page() -> None:
        assert driver.stdin
        assert driver.stdout
        driver.stdin.write(json.dumps({"call": "decrypt_each", "items": items}).encode() + b"\n")
        driver.stdin.flush()
        for record, result in zip(page, json.loads(driver.stdout.readline())["items"], strict=True):
            if result.get("data") != b64(record.plaintext):
                raise Failed(f"{record.context}: {result}")

    return open_page


def _through_gateway(cluster: Cluster, page: list[Record]) -> Action:
    port = start_door(cluster, "api --allow-anonymous")
    items = [{"ciphertext": b64(record.ciphertext), "context": record.context} for record in page]

    def open_page() -> None:
        results = post_json(port, "/v1/decrypt-each", {"items": items})["results"]
        for record, result in zip(page, results, strict=True):
            if (result.get("response") or {}).get("plaintext") != b64(record.plaintext):
                raise Failed(f"{record.context}: {result}")

    return open_page


def _in_python(cluster: Cluster, page: list[Record]) -> Action:
    # The other parts run without this package.
    from quorate import Client

    client = Client.open(cluster.folder / "c" / "client")
    items = [(record.ciphertext, record.context) for record in page]

    def open_page() -> None:
        for record, result in zip(page, client.decrypt_each(items), strict=True):
            if result != record.plaintext:
                raise Failed(f"{record.context}: {result!r}")

    return open_page
