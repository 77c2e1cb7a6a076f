"""Python's part of the traffic in tests/cluster/keys/traffic.rs.

    traffic.py HOME

Each line of input is `KIND KEY TURN`. The program makes that turn's calls with the key, checks the results,
and prints a line: `ok`, or the failure.
"""

from __future__ import annotations

import hashlib
import io
import sys
from collections.abc import Callable

from quorate import Client, SignatureError
from quorate.certificate import Key

TEXT = b"who owns my key?"
#: The first result of each key, which must outlast all changes.
first: dict[str, bytes] = {}


def decrypt(client: Client, name: str, turn: int) -> None:
    sealed = client.encrypt(name, TEXT)
    oldest = first.setdefault(name, sealed)
    if turn % 4 == 0:
        assert client.decrypt_batch([sealed, oldest])[0] == [TEXT, TEXT]
    elif turn % 4 == 1:
        assert client.decrypt(client.reencrypt(oldest, None, name, None)) == TEXT
    elif turn % 4 == 2:
        data_key = client.data_key(name)
        assert client.unwrap_data_key(data_key.wrapped) == data_key.plaintext
    else:
        opened = io.BytesIO()
        client.decrypt_stream(io.BytesIO(sealed), opened)
        assert opened.getvalue() == TEXT


def wrap(client: Client, name: str, turn: int) -> None:
    if turn % 5 > 0:
        decrypt(client, name, turn)
        return
    version = client.key(name).version
    assert client.unwrap(name, client.wrap(name, TEXT, version=version), version=version) == TEXT


def derive(client: Client, name: str, turn: int) -> None:
    oldest = client.derive(name, TEXT, version=1)
    assert first.setdefault(name, oldest) == oldest
    one, other = client.derive_batch(name, [TEXT, TEXT], version="newest")[0]
    assert one == other


def verify(client: Client, name: str, check: Callable[[Key], None]) -> None:
    """Checks a signature under the newest version or an earlier one, since the call names none."""
    for version in range(client.key(name).version, 1, -1):
        try:
            return check(client.key(name, version))
        except SignatureError:
            continue
    return check(client.key(name, 1))


def ed25519(client: Client, name: str, turn: int) -> None:
    signature = client.sign_batch(name, [TEXT] * (1 + turn % 3))[0][-1]
    verify(client, name, lambda key: key.verify_signature(TEXT, signature))


def ecdsa(client: Client, name: str, turn: int) -> None:
    if turn % 3 == 0:
        signature = client.sign_ecdsa_digest(name, hashlib.sha256(TEXT).digest())
    else:
        signature = client.sign_ecdsa(name, TEXT)
    verify(client, name, lambda key: key.verify_ecdsa(TEXT, signature))


def rsa(client: Client, name: str, turn: int) -> None:
    signature = client.sign_rsa(name, TEXT)
    verify(client, name, lambda key: key.verify_rsa(TEXT, signature))


def oaep(client: Client, name: str, turn: int) -> None:
    version = client.key(name).version
    sealed = client.encrypt_oaep(name, TEXT, version=version)
    if client.engine == "native":  # the pure engine does not decrypt with RSA
        assert client.decrypt_oaep(name, sealed, version=version) == TEXT


def main() -> None:
    kinds = {calls.__name__: calls for calls in (decrypt, wrap, derive, ed25519, ecdsa, rsa, oaep)}
    with Client.open(sys.argv[1]) as client:
        for line in sys.stdin:
            kind, name, turn = line.split()
            try:
                kinds[kind.lower()](client, name, int(turn))
            except Exception as failure:
                print(repr(failure), flush=True)
            else:
                print("ok", flush=True)


if __name__ == "__main__":
    main()
