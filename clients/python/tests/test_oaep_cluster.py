"""RSA-OAEP keys in a real cluster. OpenSSL has a copy of the private key."""

from __future__ import annotations

import asyncio
import io
from dataclasses import replace

import pytest
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from real import RealCluster, needs_programs
from test_oaep import CHOICES, in_openssl
from test_rsa import private_key

from quorate import AsyncClient, CiphertextError, Client, InvalidError, Oaep, WrongPurposeError

pytestmark = needs_programs
on_native = pytest.mark.parametrize("engine", ["native"], indirect=True)
on_both = pytest.mark.parametrize("engine", ["native", "pure"], indirect=True)


@pytest.fixture(scope="module")
def private(cluster: RealCluster) -> RSAPrivateKey:
    """Imports version 1 of the key `inbox`, and returns it. Version 2 is generated."""
    key, path = private_key(2048), cluster.path / "inbox.pem"
    path.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    source = ("--purpose", "decrypt", "--from", str(path))
    cluster.operator("key", "import", "inbox", "--client=client", *source, "--threshold=3", "--yes")
    cluster.operator("key", "rotate", "inbox")
    return key


@on_both
def test_openssl_decrypts_what_either_engine_encrypts(client: Client, private: RSAPrivateKey) -> None:
    key = client.key("inbox", 1)
    assert (key.suite, key.rsa_public_key) == ("rsa-oaep-2048", private.public_key())
    for oaep in CHOICES:
        longest = bytearray(oaep.max_message(private.public_key()))
        sealed = client.encrypt_oaep("inbox", longest, oaep=oaep, version=1)
        assert private.decrypt(sealed, in_openssl(oaep)) == longest
        with pytest.raises(InvalidError, match=str(len(longest))):
            client.encrypt_oaep("inbox", longest + b"x", oaep=oaep, version=1)


@on_native
def test_quorum_decrypts_what_openssl_encrypts(client: Client, private: RSAPrivateKey) -> None:
    for length, oaep in enumerate(CHOICES):
        sealed = private.public_key().encrypt(bytes(length), in_openssl(oaep))
        plaintext, report = client.decrypt_oaep_with_report("inbox", sealed, oaep=oaep, version=1)
        assert (plaintext, len(report.nodes), report.liars) == (bytes(length), 3, [])
        assert client.decrypt_oaep("inbox", sealed, oaep=oaep) == plaintext


@on_native
def test_async_calls_pass_parameters_version_and_context(
    cluster: RealCluster, client: Client, private: RSAPrivateKey
) -> None:
    async def round_trip(version: int | None) -> bytes:
        awaited, oaep = AsyncClient(client), CHOICES[3]
        sealed = await awaited.encrypt_oaep("inbox", b"hello", oaep=oaep, version=version)
        assert client.decrypt_oaep("inbox", sealed, oaep=oaep, version=version or 2) == b"hello"
        return await awaited.decrypt_oaep("inbox", sealed, {"case": "awaited"}, oaep=oaep, version=version)

    assert asyncio.run(round_trip(1)) == asyncio.run(round_trip(None)) == b"hello"
    assert b"awaited" in cluster.operator("--output", "json", "audit", "query", "--key", "inbox")


@on_native
def test_bad_ciphertexts_raise_one_error(client: Client, private: RSAPrivateKey) -> None:
    oaep, errors = Oaep(), set()
    sealed = client.encrypt_oaep("inbox", b"hello", version=1)
    numbers = private.public_key().public_numbers()
    # Manger's attack asks whether the first byte of the encoding is zero.
    first_byte_set = pow(1 << 2040, numbers.e, numbers.n).to_bytes(256)
    ciphertexts = (b"", sealed[1:], b"\0" + sealed, bytes(256), numbers.n.to_bytes(256), first_byte_set)
    for ciphertext, given, version in (
        *((ciphertext, oaep, 1) for ciphertext in ciphertexts),
        (sealed, replace(oaep, label=b"other"), 1),
        (sealed, replace(oaep, mgf1="sha1"), 1),
        (sealed, oaep, 2),
    ):
        with pytest.raises(CiphertextError) as caught:
            client.decrypt_oaep("inbox", ciphertext, oaep=given, version=version)
        errors.add((type(caught.value), str(caught.value), repr(vars(caught.value))))
    assert len(errors) == 1


@on_both
def test_engines_refuse_the_other_kind_of_key(client: Client, private: RSAPrivateKey) -> None:
    out = io.BytesIO()
    for error, work in (
        (InvalidError, lambda: client.encrypt("inbox", b"x")),
        (InvalidError, lambda: client.encrypt_stream("inbox", io.BytesIO(b"x"), out)),
        (InvalidError, lambda: client.data_key("inbox")),
        # The target is refused before the ciphertext is looked at.
        (InvalidError, lambda: client.reencrypt(b"x", None, "inbox", None)),
        (InvalidError, lambda: client.reencrypt_stream(io.BytesIO(b"x"), out, None, "inbox", None)),
        (WrongPurposeError, lambda: client.wrap("inbox", b"x")),
        (WrongPurposeError, lambda: client.sign_rsa("inbox", b"x")),
        (WrongPurposeError, lambda: client.sign_jwt("inbox", {})),
        (InvalidError, lambda: client.encrypt_oaep("demo", b"x")),
        (InvalidError, lambda: client.encrypt_oaep("release", b"x")),
    ):
        with pytest.raises(error):
            work()
    assert out.getvalue() == b""
