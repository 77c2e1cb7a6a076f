"""`quorate drill restore` with copies of a store. Backups change a cluster, so this has its own."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import BIN, Cluster, run


@pytest.fixture
def own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    monkeypatch.chdir(tmp_path)
    cluster = Cluster(tmp_path / "cluster")
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.kill()


def test_drill_holds_stores_against_the_backup(own: Cluster) -> None:
    key = own.create_key("wrap")
    cards = {"carol": "CH", "dave": "CA", "erin": "JP"}
    for name, place in cards.items():
        own.client("custodian", "keygen", "--name", name, "--jurisdiction", place, "--out", name)
    own.operator("backup", "start", "--threshold=2", "--custodian", *cards)
    own.operator("backup", "fetch", "backup")
    assert b"gateways' stores are not in it" in own.operator("backup", "verify", "backup")

    Path("store").mkdir()
    Path(f"store/app.{'0' * 16}.revoked").touch()
    copy = (BIN / "quorate-gateway", "store", "copy", "store", "--home", own.home, "--store-key", key)
    run(*copy, "--to=good")
    own.rotate(key)
    run(*copy, "--to=newer")
    Path("cut").write_text("".join(Path("good").read_text().splitlines(keepends=True)[:-1]))

    drill = (BIN / "quorate", "drill", "restore", "backup", "--scratch=.", "--check")
    for wrong in ("typo", "store", "postgres://quorate:hunter2@127.0.0.1/store"):
        refused = run(*drill, "--store", wrong, check=False)
        assert refused.returncode in (1, 2) and not refused.stdout and b"hunter2" not in refused.stderr

    result = run(*drill, "--output=json", "--store=good", "--store=newer", "--store=cut", check=False)
    report = json.loads(result.stdout)
    good, newer, cut = report["stores"]
    assert (good["whole"], good["records"], newer["whole"], cut["whole"]) == (
        True,
        {"tokens": 1},
        True,
        False,
    )
    assert good["needs"] == [{"key": key, "version": 1, "in_backup": True}]
    assert newer["needs"] == [{"key": key, "version": 2, "in_backup": False}]
    lacks = f"the backup lacks version 2 of the key {key}, which newer needs"
    assert (result.returncode, report["findings"]) == (6, [lacks, "not whole: cut: the copy is cut short"])
