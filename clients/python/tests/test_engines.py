"""The choice of an engine, and what the pure one refuses. Needs no cluster."""

from __future__ import annotations

import asyncio
import inspect
import os
import pickle
import subprocess
import sys
from pathlib import Path

import pytest
from fake import FakeCluster, Link

from quorate import (
    AsyncClient,
    AsyncDataKeyCache,
    AsyncMandated,
    Client,
    DataKeyCache,
    EngineError,
    InvalidError,
    Mandated,
    default_engine,
)
from quorate.errors import UnknownKeyError
from quorate.home import Home

on_native = pytest.mark.parametrize("engine", ["native"], indirect=True)


@pytest.fixture
def fake(tmp_path: Path) -> FakeCluster:
    return FakeCluster(tmp_path / "home", n=3, t=2)


def test_missing_extension_is_an_error(fake: FakeCluster) -> None:
    program = "import sys; sys.modules['quorate._native'] = None; import quorate as q; "
    program += "print(q.Client.open(sys.argv[1]).engine)"

    def run(wanted: str) -> subprocess.CompletedProcess[str]:
        environment = {**os.environ, "QUORATE_ENGINE": wanted}
        command = [sys.executable, "-c", program, str(fake.home)]
        return subprocess.run(command, env=environment, capture_output=True, text=True)

    assert run("pure").stdout == "pure\n"
    for wanted in ("", "native"):
        assert "EngineError: the extension does not load" in run(wanted).stderr


def test_pure_engine_ignores_no_journal(fake: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("QUORATE_JOURNAL", str(fake.home / "requests"))
    with pytest.raises(EngineError, match=r"the journal .* needs the native engine"):
        Client.open(fake.home)


def test_misspelt_engine_is_refused(fake: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("QUORATE_ENGINE", "rust")
    with pytest.raises(EngineError, match="native or pure"):
        Client.open(fake.home)


def test_pure_engine_refuses_native_features(fake: FakeCluster, tmp_path: Path) -> None:
    client = Client.open(fake.home)
    assert client.engine == default_engine() == "pure"
    for feature in (
        lambda: client.with_claims({"user": "ada"}),
        lambda: client.with_approvals("ticket 7"),
        lambda: Client.open(fake.home, journal=tmp_path),
        lambda: client.encrypt_each([]),
        lambda: client.decrypt_each([]),
        lambda: client.reencrypt_each([]),
        lambda: client.data_key_each([]),
        lambda: client.derive_each([]),
        lambda: Client.open(fake.home, key_cache=60),
        lambda: client.list_keys(),
        lambda: client.ciphertext_key(b""),
        lambda: client.data_key_cache(max_age=60, max_uses=10),
        lambda: client.mandated().rotate("demo", from_version=1),
        lambda: client.mandated().disable("demo", version=1),
        lambda: client.mandated().enable("demo", version=1),
        lambda: AsyncClient(client),
        lambda: asyncio.run(AsyncClient.open(fake.home)),
    ):
        with pytest.raises(EngineError, match="needs the native engine"):
            feature()


@on_native
def test_links_and_clocks_need_the_pure_engine(fake: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("QUORATE_ENGINE")
    assert Client(Home(fake.home)).engine == "native"
    with pytest.raises(EngineError, match="only the pure engine"):
        Client(Home(fake.home), links=[Link(fake)])
    with pytest.raises(EngineError, match="only the pure engine"):
        Client(Home(fake.home), clock=lambda: 0.0)


@on_native
def test_invalid_claims_and_versions_are_refused(fake: FakeCluster) -> None:
    client = Client.open(fake.home)
    for claims in ({"two words": "x"}, {"user": "\ud800"}):
        with pytest.raises(InvalidError):
            client.with_claims(claims)
    for version in (0, -1, 2**32):
        with pytest.raises(InvalidError, match="begin at 1"):
            client.key("demo", version)


@pytest.mark.parametrize("seconds", [0, 0.5, 3601, float("nan")])
def test_staleness_of_cached_keys_has_bounds(fake: FakeCluster, seconds: float) -> None:
    with pytest.raises(InvalidError, match="key_cache"):
        Client.open(fake.home, key_cache=seconds)


@pytest.mark.parametrize(
    ("blocking", "awaited"),
    [(Client, AsyncClient), (Mandated, AsyncMandated), (DataKeyCache, AsyncDataKeyCache)],
)
def test_async_classes_take_the_same_arguments(blocking: type, awaited: type) -> None:
    def calls(kind: type) -> dict[str, list[object]]:
        return {
            name: [(p.name, p.kind, p.default) for p in inspect.signature(call).parameters.values()]
            for name, call in inspect.getmembers(kind, inspect.isroutine)
            if not name.startswith("_")
        }

    assert calls(awaited) == calls(blocking)


def test_errors_cross_processes() -> None:
    for error in (UnknownKeyError("payroll", 2), InvalidError("text")):
        copy = pickle.loads(pickle.dumps(error))  # noqa: S301
        assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))
