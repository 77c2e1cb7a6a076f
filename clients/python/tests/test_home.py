"""What a client writes into its home: from several threads at once, or elsewhere if it is read-only."""

from __future__ import annotations

import errno
import os
import stat
import struct
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from fake import FakeCluster, Link
from vectors import snapshot

from quorate import Client, HomeError, VerificationError
from quorate.files import replace
from quorate.home import Home
from quorate.memberships import TITLE, Membership, Memberships
from quorate.wire import armor

THREADS = 8


def at_once(work: Callable[[int], Any]) -> list[Any]:
    """What each thread returns; raises what one of them raised."""
    with ThreadPoolExecutor(THREADS) as pool:
        return list(pool.map(work, range(THREADS)))


def test_home_accepts_the_setting_strict(tmp_path: Path) -> None:
    home = FakeCluster(tmp_path / "home", n=3, t=2).home
    config, fingerprint = home / "quorate.toml", Home(home).fingerprint
    rest = config.read_text()
    config.write_text(f"strict = true\n{rest}")
    assert Home(home).fingerprint == fingerprint
    config.write_text(f"strict = 1\n{rest}")
    with pytest.raises(HomeError, match="strict: expected true or false"):
        Home(home)


def test_threads_replace_one_pin(tmp_path: Path) -> None:
    fake = FakeCluster(tmp_path / "home", n=3, t=2)
    home = Home(fake.home)
    orders = [fake.state("demo", revision) for revision in range(1, THREADS + 1)]

    def write(thread: int) -> None:
        for _ in range(20):
            home.put_state_pin("demo", orders[thread])

    at_once(write)
    assert home.state_pin("demo") in orders
    assert [path.name for path in (fake.home / "pins").iterdir()] == ["demo@state"]


def test_clients_of_one_home_renew_at_once(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    said = Membership.parse(armor(TITLE, snapshot("membership")))
    (tmp_path / "new").write_text(armor(TITLE, said.data))
    folder, renew = tmp_path / "memberships", ("cat", str(tmp_path / "new"))

    def show(_: int) -> list[list[bytes]]:
        # Each asks anew: past the middle a statement is old.
        return [Memberships(folder, renew).for_request(said.middle) for _ in range(20)]

    assert at_once(show) == [[[said.data]] * 20] * THREADS
    # Whoever has a statement does not wait for the next one.
    for renewal in [thread for thread in threading.enumerate() if "_run_renewal" in thread.name]:
        renewal.join(20)
    assert caplog.text == "" and [path.name for path in folder.iterdir()] == ["web"]


def test_an_older_epoch_replaces_no_newer_pin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Although it was compared before the newer one came."""
    fake = FakeCluster(tmp_path / "home", n=3, t=2)
    fake.record("demo", "decrypt", fragile=True)
    home = Home(fake.home)
    older, newer = (Client(home, links=[Link(fake)]) for _ in range(2))
    pin, other = home.pin, threading.Thread(target=newer.key, args=("demo",))

    def slow_pin(name: str, version: int) -> Any:
        seen = pin(name, version)
        if threading.current_thread() is not other and not other.ident:
            fake.move("demo", "decrypt", fragile=True)
            other.start()
            other.join(0.5)  # it waits for this thread, or is done
        return seen

    monkeypatch.setattr(home, "pin", slow_pin)
    older.key("demo")
    other.join()
    kept = pin("demo", 1)
    assert kept is not None and kept.number == 2000


@pytest.fixture
def read_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """A cluster whose client's home is as if mounted read-only, also for root."""
    fake = FakeCluster(tmp_path / "home", n=3, t=2)
    fake.record("demo", "decrypt", fragile=True)
    fake.grow(1)
    monkeypatch.delenv("QUORATE_STATE", raising=False)
    monkeypatch.setattr("quorate.files._said", threading.Event(), raising=False)
    make, open_file = Path.mkdir, Path.open

    def refuse(path: Path) -> None:
        if fake.home in path.parents:
            raise OSError(errno.EROFS, os.strerror(errno.EROFS), str(path))

    def mkdir(path: Path, *arguments: Any, **options: Any) -> None:
        refuse(path)
        make(path, *arguments, **options)

    def opened(path: Path, mode: str = "r", **options: Any) -> Any:
        if "r" not in mode:
            refuse(path)
        return open_file(path, mode, **options)

    monkeypatch.setattr(Path, "mkdir", mkdir)
    monkeypatch.setattr(Path, "open", opened)
    return fake


def test_a_read_only_home_pins_in_memory(read_only: FakeCluster, caplog: pytest.LogCaptureFixture) -> None:
    link, home = Link(read_only), Home(read_only.home)
    sealed = Client(home, links=[link]).encrypt("demo", b"hello")
    assert Client(home, links=[link]).decrypt(sealed) == b"hello"
    assert home.newest_pin("demo") == 1 and home.cluster.roster.version == 2
    # What is pinned for this process counts as if it were in a file.
    link.down = True
    assert Client(home, links=[link]).encrypt("demo", b"hello")
    link.down = False
    read_only.record("demo", "decrypt", fragile=True)
    with pytest.raises(VerificationError, match="another public key"):
        Client(home, links=[link]).key("demo")
    assert [record.levelname for record in caplog.records] == ["WARNING"]
    assert "QUORATE_STATE names a folder" in caplog.text
    assert Home(read_only.home).newest_pin("demo") is None


@pytest.mark.parametrize("by_variable", [True, False])
def test_another_folder_takes_what_is_written(
    read_only: FakeCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, by_variable: bool
) -> None:
    state = tmp_path / "var" / "state"
    if by_variable:
        monkeypatch.setenv("QUORATE_STATE", str(state))

    def home() -> Home:
        return Home(read_only.home) if by_variable else Home(read_only.home, state=state)

    link = Link(read_only)
    Client(home(), links=[link]).key("demo")
    own = state / read_only.fingerprint.hex()[:16]
    assert sorted(path.name for path in own.rglob("*")) == ["demo@1", "pins", "roster.json"]
    assert {path.stat().st_mode & 0o777 for path in (state, own, own / "pins")} == {0o700}
    link.down = True
    client = Client(home(), links=[link])
    assert client.cluster.roster.version == 2 and client.encrypt("demo", b"hello")


def test_pins_of_the_home_count_beside_the_folder(tmp_path: Path) -> None:
    fake = FakeCluster(tmp_path / "home", n=3, t=2)
    fake.record("demo", "decrypt", fragile=True)
    Client(Home(fake.home), links=[Link(fake)]).key("demo")
    fake.record("demo", "decrypt", fragile=True)
    home = Home(fake.home, state=tmp_path / "state")
    assert home.newest_pin("demo") == 1
    with pytest.raises(VerificationError, match="another public key"):
        Client(home, links=[Link(fake)]).key("demo")


def test_a_statement_that_cannot_be_written_is_used(read_only: FakeCluster, tmp_path: Path) -> None:
    said = Membership.parse(armor(TITLE, snapshot("membership")))
    new = tmp_path / "new"
    new.write_text(armor(TITLE, said.data))
    kept = Memberships(read_only.home / "memberships", ("cat", str(new)))
    assert kept.for_request(said.issued_at) == [said.data]
    # Also when no newer one is to be had.
    new.unlink()
    assert kept.for_request(said.middle) == [said.data]
    assert kept.for_request(said.until + 1) == []


def test_a_link_leads_to_the_file_that_is_replaced(tmp_path: Path) -> None:
    shared, link = tmp_path / "shared.json", tmp_path / "roster.json"
    shared.write_text("old")
    shared.chmod(0o640)
    link.symlink_to(shared)
    replace(link, "new")
    assert link.is_symlink() and shared.read_text() == "new"
    assert stat.S_IMODE(shared.stat().st_mode) == 0o640


def test_replaced_file_keeps_its_readers(tmp_path: Path) -> None:
    def acl(reader: int) -> bytes:
        # The owner, one named user, the group, the mask and all others.
        entries = [(1, 6, -1), (2, 4, reader), (4, 0, -1), (16, 4, -1), (32, 0, -1)]
        return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)

    access = "system.posix_acl_access"
    listed, plain = tmp_path / "listed", tmp_path / "plain"
    for path in (listed, plain):
        path.write_text("old")
        path.chmod(0o640)
    os.setxattr(listed, access, acl(4002))
    os.setxattr(tmp_path, "system.posix_acl_default", acl(4003))
    for path in (listed, plain):
        replace(path, "new")
        assert (path.read_text(), stat.S_IMODE(path.stat().st_mode)) == ("new", 0o640)
    assert os.getxattr(listed, access) == acl(4002)
    assert access not in os.listxattr(plain)
