"""Operators whose signatures count only with that of an SSH key."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from vectors import load

from quorate.hashing import Identity
from quorate.roster import ZEROS, Operator, Roster
from quorate.ssh import key_id, slots
from quorate.wire import Reader, Signed

VECTORS = load("ssh")
CASES = VECTORS["cases"]
OPERATOR = Identity(bytes.fromhex(VECTORS["operator_seed"])).public


def count(name: str, signed: Signed) -> int:
    roster = Roster("test", 1, ZEROS, (), (), (Operator(name, OPERATOR),), 1)
    return roster.count_signers(signed, VECTORS["label"], bytes.fromhex(VECTORS["fingerprint"]))


def read(case: dict[str, Any]) -> Signed:
    return Signed.read(Reader(bytes.fromhex(case["signed"])))


@pytest.mark.parametrize("case", CASES)
def test_each_type_counts_unless_untouched(case: dict[str, Any]) -> None:
    assert count(case["name"], read(case)) == case["counts"]


@pytest.mark.parametrize("case", CASES[:4])
def test_every_entry_and_byte_is_needed(case: dict[str, Any]) -> None:
    signed = read(case)
    for at, (key, signature) in enumerate(signed.signers):
        others = signed.signers[:at] + signed.signers[at + 1 :]
        assert count(case["name"], replace(signed, signers=others)) == 0
        for byte in range(64):
            changed = signature[:byte] + bytes([signature[byte] ^ 1]) + signature[byte + 1 :]
            assert count(case["name"], replace(signed, signers=(*others, (key, changed)))) == 0


def test_another_ssh_key_does_not_count() -> None:
    bound, other = (slots(key_id(case["name"]), OPERATOR) for case in CASES[:2])
    moved = dict(zip(other, bound, strict=True))
    signed = read(CASES[1])
    signers = tuple((moved.get(key, key), signature) for key, signature in signed.signers)
    assert count(CASES[0]["name"], replace(signed, signers=signers)) == 0
