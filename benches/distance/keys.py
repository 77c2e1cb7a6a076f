"""A key of each kind, and its uses."""

import os
from collections.abc import Collection
from functools import partial

from cluster import Cluster
from gateway import Gateway, b64
from waiting import Action, together, until

KINDS = {
    "decrypt": "--purpose decrypt",
    "wrap": "--purpose wrap",
    "derive": "--purpose derive",
    "ed25519": "--purpose sign",
    "ecdsa": "--suite ecdsa-p256",
    "rsa": "--suite rsa-2048",
    "hybrid-decrypt": "--purpose decrypt --hybrid",
    "hybrid-wrap": "--purpose wrap --hybrid",
    "cosigned": "--purpose wrap",
}
# The names of uses, and their keys.
OPENINGS = {
    "decrypt": "decrypt",
    "unwrap": "wrap",
    "hybrid decrypt": "hybrid-decrypt",
    "hybrid unwrap": "hybrid-wrap",
    "cosigned unwrap": "cosigned",
}
SEALINGS = {"wrap": "wrap", "hybrid wrap": "hybrid-wrap"}
SIGNINGS = {"Ed25519": "ed25519", "ECDSA": "ecdsa", "RSA": "rsa"}
MANDATE = "app/"


def make_keys(cluster: Cluster, names: Collection[str] = ()) -> None:
    """Creates keys, which wrap unless `KINDS` names them, and gives the client a mandate."""

    def create(name: str) -> None:
        cluster.operator(f"key create {name} {KINDS.get(name, '--purpose wrap')} --client client --yes")

    together(create, names, 4)
    if "cosigned" in names:
        cluster.operator("key require cosigned --cosignatures 2")
    if "ecdsa" in names:
        cluster.operator("key grant ecdsa --client client --operations sign --operations sign-digest")
    cluster.operator(f"mandate give {MANDATE} --client client --quota 20000 --allow-absent 1")


def fill(gateway: Gateway, count: int) -> list[str]:
    """Has a gateway use the keys `k0`, `k1` and so on, which it may create. Returns a ciphertext of each."""
    return together(lambda i: until(lambda: gateway.encrypt(f"k{i}"), 120, "a new key"), range(count), 8)


def make_many(cluster: Cluster, count: int) -> list[str]:
    gateway = Gateway(cluster, MANDATE)
    ciphertexts = fill(gateway, count)
    gateway.stop()
    return ciphertexts


def warm_uses(gateway: Gateway) -> dict[str, Action]:
    """Every use, through a gateway that keeps running."""

    def of_new_input(path: str, length: int = 8, **more: object) -> Action:
        return lambda: gateway.post(path, input=b64(os.urandom(length)), **more)

    uses: dict[str, Action] = {}
    uses |= {what: partial(gateway.decrypt, key, gateway.encrypt(key)) for what, key in OPENINGS.items()}
    uses |= {what: partial(gateway.encrypt, key) for what, key in SEALINGS.items()}
    uses |= {what: of_new_input(f"sign/{key}") for what, key in SIGNINGS.items()}
    uses["ECDSA digest"] = of_new_input("sign/ecdsa", 32, prehashed=True)
    uses["derive"] = of_new_input("hmac/derive")
    return uses


def warm_up(use: Action) -> None:
    for _ in range(4):
        until(lambda: [use()], 90, "a use while all parties run")


def cold_uses(cluster: Cluster) -> dict[str, Action]:
    """Every use, as a command of its own."""

    def command(line: str, stdin: bytes = b"x") -> Action:
        return partial(cluster.client, line, stdin)

    uses = {
        what: command("decrypt", cluster.client(f"encrypt --key {key}", b"x"))
        for what, key in OPENINGS.items()
    }
    uses |= {what: command(f"encrypt --key {key}") for what, key in SEALINGS.items()}
    uses["encrypt to a public key"] = command("encrypt --key decrypt")
    uses |= {what: command(f"sign --key {key}") for what, key in SIGNINGS.items()}
    uses["derive"] = command("derive --key derive --key-version 1 --encoding hex")
    (cluster.folder / "recipient").write_bytes(cluster.client("key show decrypt --age"))
    (cluster.folder / "identity").write_bytes(cluster.client("key show decrypt --age-identity"))
    uses["age -d"] = partial(cluster.run, "age -d -i identity", cluster.run("age -R recipient", b"x"))
    return uses
