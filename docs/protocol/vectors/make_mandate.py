"""Writes mandate.json from the text of ../mandates.md. Needs the package `cryptography`."""

import hashlib
import json
import pathlib

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

NOW, DAY, LIFE = 1_800_000_000_000, 86_400_000, 600_000


def uint(size, value):
    return value.to_bytes(size, "big")


def blob(data):
    data = data.encode() if isinstance(data, str) else data
    return uint(4, len(data)) + data


def many(items):
    return uint(2, len(items)) + b"".join(items)


def option(value):
    return b"\0" if value is None else b"\1" + value


def kind(letters):
    return letters.encode() + uint(2, 1)


def h32(label, *parts):
    parts = (b"quorate/v1/" + label.encode(), *parts)
    return hashlib.sha512(b"".join(uint(8, len(p)) + p for p in parts)).digest()[:32]


def secret(n):
    return Ed25519PrivateKey.from_private_bytes(bytes([n]) * 32)


def public(n):
    return secret(n).public_key().public_bytes_raw()


def sign(n, label, data):
    return secret(n).sign(b"quorate/v1/" + label.encode() + FINGERPRINT + data)


def signed(body, label, signers):
    return blob(body) + many(sorted(public(n) + sign(n, label, body) for n in signers))


NODES = [
    uint(2, i) + blob(f"node-{i}") + blob(f"127.0.0.1:740{i}") + blob(f"host-{i}") + blob(place) * 2 + public(i)
    for i, place in enumerate(["CH", "IS", "DE", "CA"], 1)
]
ROSTER = (
    kind("QROS") + blob("vectors") + uint(4, 1) + bytes(32) + b"\7" * 32 + uint(8, NOW) + many(NODES)
    + many([blob("coordinator") + blob("127.0.0.1:7400") + public(120)])
    + many([blob(f"op-{i}") + public(100 + i) for i in (1, 2, 3)]) + uint(2, 2)
)  # fmt: skip
FINGERPRINT = hashlib.sha256(ROSTER).digest()
SEATS = [many([uint(2, i) + public(i) for i in nodes]) + uint(2, 2) + uint(2, 3) for nodes in ((1, 2, 3), (2, 3, 4))]
CLIENT, GROUP = b"\2" + public(50) + blob("shop"), b"\1" + blob("pods")


def posting(prefix, holder, signers=(101, 102)):
    mandate = (
        blob(prefix) + uint(8, 1) + holder + many([b"\1", b"\2"]) + many(SEATS) + uint(4, 101)
        + option(blob("readers")) + option(uint(8, NOW + 90 * DAY)) + b"\0\0\0"
    )  # fmt: skip
    body = kind("QPST") + FINGERPRINT + uint(4, 1) + uint(8, NOW) + uint(8, NOW + DAY) + b"\x30" + mandate
    return body, signed(body, "sig/posting.", signers)


def seat(name):
    return int.from_bytes(h32("board/hash.", b"QMSE" + name.encode())[:2], "big") % len(SEATS)


def creation(name, grants, suite=b"\1\1", shift=0):
    place = SEATS[(seat(name) + shift) % len(SEATS)]
    return b"\1" + blob(name) + uint(4, 1) + suite + place + uint(8, 1) + many(grants) + b"\0\0"


def order(action, mandate, signer, statement=None, nonce=b"\3" * 32, life=LIFE):
    body = (
        kind("QMOR") + FINGERPRINT + uint(4, 1) + h32("roster/hash.", FINGERPRINT, ROSTER) + uint(8, NOW)
        + uint(8, NOW + life) + nonce + bytes(32) + action + mandate + public(signer) + option(statement)
    )  # fmt: skip
    bytes_ = kind("QSOR") + signed(body, "sig/order.", [signer])
    return {"order": bytes_.hex(), "hash": h32("order/hash.", FINGERPRINT, body).hex()}


BODY, SHOP = posting("shop/", CLIENT)
PODS = posting("pods-", GROUP)[1]
OWN = [public(50) + blob("shop") + uint(8, NOW + 3660 * DAY)]
MEMBER = blob("pods") + public(60) + blob("pod-1") + uint(8, NOW) + uint(8, NOW + DAY)
STATEMENT = MEMBER + public(70) + sign(70, "sig/membership.", MEMBER)
GIVES, WITHDRAWS = (b"QLIN\1" + bytes([bits]) + b"\3" * 6 + bytes(20) for bits in (1, 2))
GRANT = GROUP + option(None) + many([]) * 2 + bytes(8) + many([])


def state(aliases):
    return b"\5" + blob("shop/a") + uint(8, 1) + blob("") + many([]) + many(aliases) + b"\2" + option(None)


QUERY = b"\4" * 32 + b"\4" + option(None) + option(public(50) + many([]))
CREATED = order(creation("shop/a", OWN), SHOP, 50)
CALL = kind("QBCA") + b"\x30" + QUERY + blob("shop/a") + option(bytes.fromhex(CREATED["order"])[6:])
FACTS = (
    bytes.fromhex(CREATED["hash"]) + uint(8, 1025) + uint(4, 1) + option(bytes.fromhex(CREATED["order"])[6:])
    + bytes(32) + many([]) + blob("shop/a") + uint(8, 0) + blob("") + many([]) * 2 + b"\1" + many([]) + option(None)
    + bytes(32) + many([]) + blob("shop/a") + uint(8, 0) + many([CLIENT + GRANT[len(GROUP):]])
)  # fmt: skip
REPORT = option(b"\1" + blob("")) + option(FACTS)
ATTESTED = REPORT + uint(2, 1) + sign(1, "sig/attestation.", kind("QMRE") + REPORT + uint(2, 1) + blob(CALL))

VECTORS = {
    "source": "make_mandate.py; the identity n has a seed of 32 bytes n",
    "now": NOW,
    "fingerprint": FINGERPRINT.hex(),
    "roster": (kind("QSRO") + signed(ROSTER, "", [])).hex(),
    "mandate": (kind("QSPO") + SHOP).hex(),
    "mandate_hash": h32("board/hash.", BODY).hex(),
    "seats": {name: seat(name) for name in ("shop/a", "shop/b", "shop/c", "shop/d", "shop/e")},
    "valid": {
        "create": CREATED,
        "disable": order(state([]), SHOP, 50, nonce=WITHDRAWS),
        "create as a member": order(creation("pods-a", []), PODS, 60, STATEMENT),
        "grant to the group": order(b"\12" + blob("pods-a") + uint(8, 1) + many([GRANT]), PODS, 60, STATEMENT, GIVES),
    },
    "invalid": {
        "another signer": order(creation("shop/a", OWN), SHOP, 51),
        "one operator": order(creation("shop/a", OWN), posting("shop/", CLIENT, [101])[1], 50),
        "another prefix": order(creation("shops/a", OWN), SHOP, 50),
        "another committee": order(creation("shop/a", OWN, shift=1), SHOP, 50),
        "another suite": order(creation("shop/a", OWN, suite=b"\3\3"), SHOP, 50),
        "a grant to a member": order(creation("pods-a", OWN), PODS, 60, STATEMENT),
        "a long life": order(creation("shop/a", OWN), SHOP, 50, life=LIFE + 1),
        "an alias": order(state([blob("shop/b")]), SHOP, 50, nonce=WITHDRAWS),
        "no lineage": order(state([]), SHOP, 50),
        "a new client": order(b"\2" + blob("friend") + public(51), SHOP, 50),
    },
    "call": CALL.hex(),
    "reply": (kind("QBRE") + b"\x30" + ATTESTED).hex(),
}
pathlib.Path(__file__).with_name("mandate.json").write_text(json.dumps(VECTORS, indent=1) + "\n")
