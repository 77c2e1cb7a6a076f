"""What issuers say of a client: read from the home, shown with each request, renewed in time."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from fake import NOW, FakeCluster, Link
from vectors import snapshot

from quorate import Client, CodecError, HomeError, QuorateError
from quorate.home import Home
from quorate.memberships import TITLE, Membership, Memberships
from quorate.wire import armor

DAY = 86_400_000
SAID = Membership.parse(armor(TITLE, snapshot("membership")))


def folder(tmp_path: Path, text: str = armor(TITLE, SAID.data)) -> Path:
    (tmp_path / "memberships").mkdir()
    (tmp_path / "memberships" / "web").write_text(text)
    return tmp_path / "memberships"


def comes(what: Callable[[], bool]) -> None:
    """Waits for what another thread does."""
    end = time.monotonic() + 10
    while not what():
        assert time.monotonic() < end
        time.sleep(0.01)


def test_a_statement_holds_until_its_end(tmp_path: Path) -> None:
    assert (SAID.group, SAID.until - SAID.issued_at) == ("web", DAY)
    kept = Memberships(folder(tmp_path))
    assert kept.for_request(SAID.issued_at) == kept.for_request(SAID.until) == [SAID.data]
    assert kept.for_request(SAID.until + 1) == []
    assert Memberships(tmp_path / "none").for_request(SAID.issued_at) == []


def test_a_command_renews_before_the_end(tmp_path: Path) -> None:
    calls = tmp_path / "calls"
    text = armor(TITLE, SAID.data)
    program = f"open({str(calls)!r}, 'a').write('x'); print({text!r})"
    kept = Memberships(tmp_path / "memberships", (sys.executable, "-c", program))
    assert kept.for_request(SAID.issued_at) == [SAID.data]
    assert kept.for_request(SAID.middle - 1) == [SAID.data] and calls.read_text() == "x"
    assert kept.for_request(SAID.middle) == [SAID.data]
    comes(lambda: calls.read_text() == "xx")
    assert (tmp_path / "memberships" / "web").read_text() == text


def test_a_command_that_hangs_holds_up_no_request(tmp_path: Path) -> None:
    calls = tmp_path / "calls"
    program = f"import time; open({str(calls)!r}, 'a').write('x'); time.sleep(3)"
    kept = Memberships(folder(tmp_path), (sys.executable, "-c", program))
    began = time.monotonic()
    for later in range(5):
        assert kept.for_request(SAID.middle + 20_000 * later) == [SAID.data]
    assert time.monotonic() - began < 1
    comes(lambda: calls.exists() and calls.read_text() != "")
    assert calls.read_text() == "x"


def test_requests_wait_for_the_first_statement(tmp_path: Path) -> None:
    text = armor(TITLE, SAID.data)
    program = f"import time; time.sleep(0.5); print({text!r})"
    kept = Memberships(tmp_path / "memberships", (sys.executable, "-c", program))
    with ThreadPoolExecutor(8) as pool:
        shown = list(pool.map(lambda _: kept.for_request(SAID.issued_at), range(8)))
    assert shown == [[SAID.data]] * 8


def test_what_is_no_statement_is_left_out(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    kept = folder(tmp_path)
    (kept / "web~").write_text("no armor")
    (kept / "web.1.tmp").write_text("")
    (kept / ".web.swp").write_bytes(bytes(12_288))
    assert Memberships(kept).for_request(SAID.issued_at) == [SAID.data]
    assert "is no statement of an issuer" in caplog.text
    with pytest.raises(CodecError):
        Membership.parse(armor(TITLE, SAID.data + b"x"))


def test_requests_show_the_statements(tmp_path: Path) -> None:
    fake = FakeCluster(tmp_path / "home", n=3, t=2)
    fake.record("demo", "decrypt", fragile=True)
    folder(fake.home)
    link, shown = Link(fake), []

    def question(_: str, request: Any) -> None:
        shown.append(list(request.statements)[:-1])  # the last is the reply card

    link.question = question
    now = NOW
    client = Client(Home(fake.home), links=[link], clock=lambda: now / 1000)
    sealed = client.encrypt("demo", b"hello")
    now = SAID.issued_at
    with pytest.raises(QuorateError):  # the answer keys of the nodes are of another time
        client.decrypt(sealed)
    assert shown and set(map(tuple, shown)) == {(SAID.data,)}


def test_renew_is_a_list_of_texts(tmp_path: Path) -> None:
    fake = FakeCluster(tmp_path / "home", n=3, t=2)
    config = fake.home / "quorate.toml"
    config.write_text('renew = "issue"\n' + config.read_text())
    with pytest.raises(HomeError, match="renew"):
        Home(fake.home)
