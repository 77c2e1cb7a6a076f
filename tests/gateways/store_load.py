"""Callers that write to a store and read it back, and remember what was acknowledged.

An outage raises `Outage`, and a wrong answer AssertionError.
"""

from __future__ import annotations

import collections
import contextlib
import itertools
import os
import random
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Protocol

import requests
from kmip.core.enums import AttributeType, ResultReason, SecretDataType
from kmip.core.factories.attributes import AttributeFactory
from kmip.pie.client import ProxyKmipClient
from kmip.pie.exceptions import KmipOperationFailure
from kmip.pie.objects import SecretData
from kmip.services.kmip_protocol import RequestLengthMismatch

from balanced import Doors
from harness import eventually
from transit_client import ROLE, TOKEN


class Outage(Exception):
    """The connection has failed, or the answer says that the service is away."""


class Caller(Protocol):
    acknowledged: list[Any]

    def write(self, doors: Doors) -> None: ...

    def check(self, doors: Doors, record: Any) -> None: ...


class Secrets:
    """Writes secrets of version 1."""

    def __init__(self) -> None:
        self.acknowledged: list[str] = []

    def write(self, doors: Doors) -> None:
        value = os.urandom(16).hex()
        _expect(204, doors, "PUT", f"kv/{value[:8]}", {"value": value})
        self.acknowledged.append(value)

    def check(self, doors: Doors, value: str) -> None:
        assert _expect(200, doors, "GET", f"kv/{value[:8]}")["data"] == {"value": value}


class Versions:
    """Writes versions of secrets, three to a path. A lost one would give its number to the next."""

    def __init__(self) -> None:
        self.acknowledged: list[tuple[str, str]] = []
        self._numbers = itertools.count()

    def write(self, doors: Doors) -> None:
        path, value = f"secret/data/load/{next(self._numbers) // 3}", os.urandom(16).hex()
        version = _expect(200, doors, "PUT", path, {"data": {"value": value}})["data"]["version"]
        self.acknowledged.append((f"{path}?version={version}", value))

    def check(self, doors: Doors, record: tuple[str, str]) -> None:
        assert _expect(200, doors, "GET", record[0])["data"]["data"] == {"value": record[1]}


class Tokens:
    """Logs in twice, and revokes one of the tokens."""

    def __init__(self) -> None:
        self.acknowledged: list[tuple[str, str]] = []

    def write(self, doors: Doors) -> None:
        logins = (_expect(200, doors, "PUT", "auth/approle/login", ROLE) for _ in range(2))
        valid, revoked = (login["auth"]["client_token"] for login in logins)
        _expect(204, doors, "PUT", "auth/token/revoke-self", token=revoked)
        self.acknowledged.append((valid, revoked))

    def check(self, doors: Doors, record: tuple[str, str]) -> None:
        _expect(403, doors, "GET", "auth/token/lookup-self", token=record[1])
        _expect(200, doors, "GET", "auth/token/lookup-self", token=record[0])


class Objects:
    """Registers KMIP objects, and finds them by name and by identifier."""

    def __init__(self) -> None:
        self.acknowledged: list[tuple[str, bytes]] = []

    def write(self, doors: Doors) -> None:
        value = os.urandom(32)
        with _session(doors) as client:
            identifier = client.register(SecretData(value, SecretDataType.SEED, name=value[:8].hex()))
        self.acknowledged.append((identifier, value))

    def check(self, doors: Doors, record: tuple[str, bytes]) -> None:
        identifier, value = record
        name = AttributeFactory().create_attribute(AttributeType.NAME, value[:8].hex())
        with _session(doors) as client:
            assert client.locate(attributes=[name]) == [identifier]
        with _session(doors) as client:
            assert client.get(identifier).value == value


class Load:
    """A thread for each caller, which writes, and checks its newest record and an older one."""

    def __init__(self, doors: Doors, callers: Sequence[Caller]) -> None:
        self.doors, self.callers = doors, callers
        self.rounds: collections.Counter[Caller] = collections.Counter()
        self.outages: collections.Counter[Caller] = collections.Counter()
        self._finished = threading.Event()

    @contextlib.contextmanager
    def running(self) -> Iterator[Load]:
        with ThreadPoolExecutor(len(self.callers)) as pool:
            threads = [pool.submit(self._work, caller) for caller in self.callers]
            try:
                yield self
            finally:
                self._finished.set()
                for thread in threads:
                    thread.result()

    def await_more(self, counts: collections.Counter[Caller], more: int = 2) -> None:
        """Waits for further `rounds` or `outages` of each caller. The first may have begun earlier."""
        goals = {caller: counts[caller] + more for caller in self.callers}
        eventually(lambda: self._finished.is_set() or all(counts[each] >= goals[each] for each in goals))
        assert not self._finished.is_set(), "a caller has failed"

    def _work(self, caller: Caller) -> None:
        try:
            while not self._finished.is_set():
                try:
                    caller.write(self.doors)
                    for record in (caller.acknowledged[-1], random.choice(caller.acknowledged)):
                        caller.check(self.doors, record)
                    self.rounds[caller] += 1
                    # Otherwise the tokens, which need no quorum, would take all of the processors.
                    self._finished.wait(0.05)
                except Outage:
                    self.outages[caller] += 1
                    self._finished.wait(0.1)
        finally:
            self._finished.set()


def _expect(status: int, doors: Doors, method: str, path: str, body: Any = None, token: str = TOKEN) -> Any:
    try:
        response = doors.request(method, path, body, token)
    except (requests.ConnectionError, requests.exceptions.ChunkedEncodingError) as error:
        raise Outage(error) from error
    # HAProxy answers 502 for a replica that dies during the request.
    if response.status_code in (502, 503):
        raise Outage(f"{response.status_code} {response.text}")
    assert response.status_code == status, f"{method} {path}: {response.status_code} {response.text}"
    return response.json() if response.content else None


@contextlib.contextmanager
def _session(doors: Doors) -> Iterator[ProxyKmipClient]:
    try:
        with doors.connect() as client:
            yield client
    except KmipOperationFailure as error:
        assert error.reason == ResultReason.GENERAL_FAILURE, error
        raise Outage(error) from error
    except (OSError, EOFError, RequestLengthMismatch) as error:
        raise Outage(error) from error
