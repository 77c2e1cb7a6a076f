"""The loads on a Transit door. Each function prepares the keys and ciphertexts for one."""

from __future__ import annotations

import itertools
import json
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import NamedTuple

from harness import eventually
from transit_client import b64
from transit_drivers import Call, Done, Failed, with_threads, with_wrk
from transit_sides import Side

MESSAGE = b64(bytes(64))
BATCH = 256
# More contexts than calls in flight, so that no two of those share one.
RECORDS = 256
CREATIONS_AT_ONCE = 32


class Load(NamedTuple):
    side: Side
    # Takes the seconds.
    run: Callable[[int], Done]


def context(number: int) -> dict[str, str]:
    return {"context": b64(b"record %d" % number)}


def singles(operation: str, uses: Sequence[tuple[str, dict[str, str]]], side: Side, at_once: int) -> Load:
    """Each use is a key with further fields of the call."""

    def call(use: tuple[str, dict[str, str]]) -> Call:
        key, fields = use
        if operation == "decrypt":
            sealed = side.transit.write(f"encrypt/{key}", plaintext=MESSAGE, **fields)
            body = {"ciphertext": sealed["ciphertext"]}
        else:
            body = {"plaintext" if operation == "encrypt" else "input": MESSAGE}
        return Call(f"{operation}/{key}", json.dumps(body | fields))

    with ThreadPoolExecutor(8) as pool:
        return Load(side, partial(with_wrk, side.transit, list(pool.map(call, uses)), at_once))


def records(operation: str, side: Side, at_once: int) -> Load:
    return singles(operation, [("records", context(number)) for number in range(RECORDS)], side, at_once)


def batches(side: Side, at_once: int) -> Load:
    """Callers have different contexts too, or the gateway would combine their items."""

    def calls(caller: int) -> Iterator[Call]:
        contexts = [context(caller * BATCH + number) for number in range(BATCH)]
        plain = [{"plaintext": MESSAGE} | fields for fields in contexts]
        sealed = side.transit.write("encrypt/records", batch_input=plain)["batch_results"]
        items = [{"ciphertext": each["ciphertext"]} | contexts[at] for at, each in enumerate(sealed)]
        return itertools.repeat(Call("decrypt/records", json.dumps({"batch_input": items})))

    def count(answer: bytes) -> int:
        if (opened := answer.count(f'"{MESSAGE}"'.encode())) != BATCH:
            raise Failed(f"{opened} of {BATCH} plaintexts: {answer[:1000]!r}")
        return BATCH

    return Load(side, partial(with_threads, side.transit, list(map(calls, range(at_once))), count))


def creations(side: Side, at_once: int) -> Load:
    side = side.with_mandate()
    body = json.dumps({"derived": True})
    callers = [(Call(f"keys/{uuid.uuid4()}", body) for _ in itertools.count()) for _ in range(at_once)]
    return Load(side, partial(with_threads, side.transit, callers, lambda _: 1))


def tenants(keys: int, side: Side, at_once: int) -> Load:
    """Creates so many keys, and decrypts under each with a context of its own."""
    side, began = side.with_mandate(), time.monotonic()
    names = [f"key-{number}" for number in range(keys)]

    def create(name: str) -> None:
        # This only prepares the load, and one refusal must not waste the minutes before it.
        eventually(lambda: side.transit.write(f"keys/{name}", derived=True))

    with ThreadPoolExecutor(CREATIONS_AT_ONCE) as pool:
        for number, _ in enumerate(pool.map(create, names), 1):
            if number % 1000 == 0 or number == keys:
                print(f"{number} keys created in {time.monotonic() - began:.0f} s", flush=True)
    uses = [(names[number % keys], context(number)) for number in range(max(keys, RECORDS))]
    return singles("decrypt", uses, side, at_once)
