"""Against a real cluster: the binaries in the directory that QUORATE_BIN names.

A test without `on_pure` or `on_both` runs on the default engine.
"""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import hashlib
import io
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from fake import FakeCluster, Link
from nacl.signing import VerifyKey
from real import BIN, RealCluster, needs_programs

from quorate import (
    BarredError,
    CiphertextError,
    Client,
    EcdsaSignature,
    Grant,
    Grantee,
    HomeError,
    IssuerError,
    KeyExistsError,
    NoMandatedKeyError,
    NoMandateError,
    NoQuorumError,
    OutsideMandateError,
    PartyError,
    QuorateError,
    QuotaError,
    RefusedError,
    RsaMessage,
    SignatureError,
    UnknownKeyError,
    WrongPurposeError,
)
from quorate.answers import Answer, AnswerBook
from quorate.asking import most_items
from quorate.belief import certificate_hash, lineup
from quorate.group import B, Point, encode_scalar, random_scalar
from quorate.hashing import Identity
from quorate.home import Home, Pin
from quorate.seal import Seal
from quorate.transport import Coordinator
from quorate.v1 import client_pb2

pytestmark = needs_programs
#: For tests that look into the pure engine.
on_pure = pytest.mark.parametrize("engine", ["pure"], indirect=True)
#: For tests that are quick, and can run twice in one cluster.
on_both = pytest.mark.parametrize("engine", ["native", "pure"], indirect=True)
CONTEXT = {"app": "crm", "zeile": "grün"}
ARGUMENTS = ["--context", "app=crm", "--context", "zeile=grün"]


@pytest.mark.parametrize("size", [0, 1, 65_536, 200_000])
@on_both
def test_what_one_client_encrypts_the_other_decrypts(cluster: RealCluster, client: Client, size: int) -> None:
    text = secrets.token_bytes(size)
    sealed = client.encrypt("demo", text, CONTEXT)
    assert cluster.rust("decrypt", *ARGUMENTS, stdin=sealed) == text
    assert client.decrypt(sealed, CONTEXT) == text
    sealed = cluster.rust("encrypt", "--key", "demo", *ARGUMENTS, stdin=text)
    assert client.decrypt(sealed, CONTEXT) == text


@pytest.mark.parametrize("size", [0, 200_000])
@on_both
def test_what_one_client_wraps_the_other_opens(cluster: RealCluster, client: Client, size: int) -> None:
    text = secrets.token_bytes(size)
    sealed = client.encrypt("vault", text, CONTEXT)
    assert cluster.rust("decrypt", *ARGUMENTS, stdin=sealed) == text
    assert client.decrypt(sealed, CONTEXT) == text
    theirs = cluster.rust("encrypt", "--symmetric", "--key", "vault", *ARGUMENTS, stdin=text)
    assert client.decrypt(theirs, CONTEXT) == text and len(theirs) == len(sealed)
    mixed = [sealed, client.encrypt("demo", b"x", CONTEXT), theirs, theirs[:-1]]
    results, report = client.decrypt_batch(mixed, CONTEXT)
    assert results[:3] == [text, b"x", text] and isinstance(results[3], CiphertextError)
    assert report.liars == []
    wrapped = client.wrap("vault", text[:65_536], CONTEXT, other_data=b"volume 7")
    assert client.unwrap("vault", wrapped, CONTEXT, other_data=b"volume 7") == text[:65_536]
    with pytest.raises(CiphertextError):
        client.unwrap("vault", wrapped, CONTEXT)


@on_both
def test_errors_have_the_commands_codes(cluster: RealCluster, home: Path, engine: str) -> None:
    key = f"coded-{engine}"

    def check(name: str, code: str) -> None:
        with Client.open(home) as client, pytest.raises(QuorateError) as raised:
            client.sign(name, b"")
        with pytest.raises(RuntimeError) as failed:
            cluster.run("--home", str(home), "--output", "json", "sign", "--key", name)
        error, printed = raised.value, json.loads(str(failed.value).splitlines()[-1])["error"]
        assert error.error_code == printed["code"] == code
        assert error.retryable == printed["retryable"]
        assert error.remedy == (printed["remedy"] and tuple(printed["remedy"]["argv"]))

    check(key, "unknown_key")
    check("demo", "wrong_purpose")
    cluster.operator("key", "create", key, "--purpose", "sign", "--client=client")
    for order, code in (
        (f"key grant {key} --client client --context app=crm", "condition_unmet"),
        (f"key ungrant {key} --client client", "not_granted"),
    ):
        cluster.operator(*order.split())
        check(key, code)
    cluster.operator("key", "grant", key, "--client", "client")
    cluster.operator("freeze", "key", key, "--reason", "a test")
    check(key, "frozen")


def test_data_keys_and_ciphertexts_move_between_clients_and_keys(
    cluster: RealCluster, client: Client
) -> None:
    for key, to in (("vault", "demo"), ("demo", "vault")):
        made, report = client.data_keys(key, 3, CONTEXT)
        assert report.liars == []
        for one in made:
            assert cluster.rust("decrypt", *ARGUMENTS, stdin=one.wrapped) == one.plaintext
        lines = cluster.rust("datakey", "--key", key, "--count", "2", *ARGUMENTS).splitlines()
        for line in map(json.loads, lines):
            plaintext, wrapped = (base64.b64decode(line[name]) for name in ("plaintext", "wrapped"))
            assert client.unwrap_data_key(wrapped, CONTEXT) == plaintext
        moved = client.reencrypt(made[0].wrapped, CONTEXT, to, None)
        assert cluster.rust("decrypt", stdin=moved) == made[0].plaintext
        theirs = cluster.rust("reencrypt", "--key", key, "--to-context", "app=crm", stdin=moved)
        assert client.decrypt(theirs, {"app": "crm"}) == made[0].plaintext


@on_both
def test_both_derive_the_same(cluster: RealCluster, client: Client) -> None:
    derive = ("derive", "--key=ids", "--key-version=1", "--encoding=raw")
    secret = cluster.rust(*derive, *ARGUMENTS, stdin=b"alice")
    assert client.derive("ids", b"alice", CONTEXT, version=1) == secret
    batch, report = client.derive_batch("ids", [b"bob", b"alice", b""], CONTEXT, version=1)
    assert batch[1] == secret and len(report.nodes) == 3 and report.liars == []
    plain = cluster.rust(*derive, stdin=b"alice")
    assert client.derive("ids", b"alice", version=1) == plain != secret


@on_both
def test_what_a_quorum_signs_anybody_verifies(cluster: RealCluster, client: Client, tmp_path: Path) -> None:
    public = client.key("release").public_key
    pem = tmp_path / "release.pem"
    pem.write_bytes(cluster.rust("key", "show", "release", "--pem"))
    for message in (b"v1.2.3 is good", b"", secrets.token_bytes(1024)):
        signature = client.sign("release", message)
        assert len(signature) == 64
        client.verify("release", message, signature)
        Ed25519PublicKey.from_public_bytes(public).verify(signature, message)
        VerifyKey(public).verify(message, signature)
        file, signed = tmp_path / "message", tmp_path / "signature"
        file.write_bytes(message)
        signed.write_bytes(signature)
        if message:  # openssl pkeyutl reads no empty file
            openssl = ["openssl", "pkeyutl", "-verify", "-rawin", "-pubin", "-inkey", str(pem)]
            subprocess.run(
                [*openssl, "-in", str(file), "-sigfile", str(signed)], check=True, capture_output=True
            )
        cluster.rust("verify", "--key", "release", "--signature", str(signed), str(file))
        theirs = cluster.rust("sign", "--key", "release", stdin=message)
        client.verify("release", message, theirs)
        assert theirs != signature
        with pytest.raises(SignatureError):
            client.verify("release", message + b"x", signature)


@pytest.fixture
def patient(cluster: RealCluster) -> Iterator[Client]:
    """A client that gives debug builds on a loaded machine enough time to pair."""
    with Client.open(cluster.home, timeout=60) as client:
        yield client


def ecdsa_key(cluster: RealCluster, name: str, suite: str) -> str:
    """Creates a key whose threshold of two needs only one pair of signers."""
    cluster.operator(
        "key", "create", name, "--purpose", "sign", "--client=client", "--suite", suite, "--threshold", "2"
    )
    return name


@pytest.mark.parametrize(
    ("engine", "suite"), [("pure", "ecdsa-p256"), ("native", "ecdsa-secp256k1")], indirect=["engine"]
)
def test_others_verify_ecdsa_signatures_and_tokens(
    cluster: RealCluster, patient: Client, suite: str, tmp_path: Path
) -> None:
    key = ecdsa_key(cluster, suite, suite)
    token = patient.sign_jwt(key, {"sub": "grün"})
    jwk = json.loads(cluster.rust("key", "show", key, "--jwk"))
    assert jwk == patient.key(key).jwk()
    assert jwt.decode(token, jwt.PyJWK(jwk)) == {"sub": "grün"}

    messages = [b"", bytes(65_536), *(bytes([i]) for i in range(8))]
    signatures, report = patient.sign_ecdsa_batch(key, messages, CONTEXT)
    assert len({signature.r for signature in signatures}) == 10 and report.suspects == []
    path = tmp_path / "signature"
    path.write_bytes(signatures[1].to_der())
    cluster.rust("verify", "--key", key, "--signature", str(path), stdin=messages[1])
    patient.verify_ecdsa(key, b"x", EcdsaSignature.from_der(cluster.rust("sign", "--key", key, stdin=b"x")))

    command = [sys.executable, "-m", "quorate", "--home", str(cluster.home)]
    path.write_bytes(subprocess.check_output([*command, "sign", "--key", key], input=b"x"))
    verify = [*command, "verify", "--key", key, "--signature", str(path)]
    assert [subprocess.run(verify, input=message).returncode for message in (b"x", b"y")] == [0, 5]

    digest = hashlib.sha256(b"x").digest()
    with pytest.raises(RefusedError, match="does not cover this operation"):
        patient.sign_ecdsa_digest(key, digest)
    cluster.operator("key", "grant", key, "--client", "client", "--operations", "sign,sign-digest")
    patient.verify_ecdsa(key, b"x", patient.sign_ecdsa_digest(key, digest))


def test_ecdsa_survives_outage_refresh_and_rotation(cluster: RealCluster, patient: Client) -> None:
    key = ecdsa_key(cluster, "wallet", "ecdsa-secp256k1")
    patient.prepare_signing(key, 3)
    first = patient.key(key)
    cluster.operator("share", "refresh", key)
    first.verify_ecdsa(b"x", patient.sign_ecdsa(key, b"x", version=1))
    cluster.operator("key", "rotate", key)
    with pytest.raises(RefusedError, match="newer version"):
        patient.sign_ecdsa(key, b"x", version=1)
    cluster.stop("node-1")
    try:
        token = patient.sign_jwt(key, {"sub": "alice"})
    finally:
        cluster.start("quorate-node", "node-1")
    assert jwt.decode(token, jwt.PyJWK(patient.key(key, 2).jwk())) == {"sub": "alice"}


@pytest.fixture(scope="module")
def rsa_key(cluster: RealCluster) -> rsa.RSAPrivateKey:
    """Imports the key `legacy` from the file legacy.pem, and returns it."""
    key, path = rsa.generate_private_key(65537, 2048), cluster.path / "legacy.pem"
    path.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    cluster.operator(
        "key", "import", "legacy", "--purpose", "sign", "--client=client", "--from", str(path), "--yes"
    )
    return key


def test_reports_show_the_rsa_key_and_not_its_carrier(
    cluster: RealCluster, client: Client, rsa_key: rsa.RSAPrivateKey, tmp_path: Path
) -> None:
    der = rsa_key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    fingerprint, carrier = f"sha256:{hashlib.sha256(der).hexdigest()}", client.key("legacy").public_key.hex()
    importing, refreshing = str(tmp_path / "import.order"), str(tmp_path / "refresh.order")
    source = ["--purpose", "sign", "--from", str(cluster.path / "legacy.pem")]
    for draft in (
        ("key", "import", "again", "--client=client", *source, "--order-out", importing),
        ("share", "refresh", "legacy", "--order-out", refreshing),
    ):
        with pytest.raises(RuntimeError, match="not in effect yet"):
            cluster.operator(*draft)
    for command in (("key", "show", "legacy"), ("order", "show", importing), ("order", "show", refreshing)):
        text = cluster.operator(*command).decode()
        assert "rsa-2048" in text and fingerprint in text and "ed25519" not in text and carrier not in text
        assert json.loads(cluster.operator("--output", "json", *command))["public_key"] == fingerprint
    assert re.search(r"^legacy +1 +rsa-2048 ", cluster.operator("key", "list").decode(), re.MULTILINE)
    assert b"once held the whole RSA key" in cluster.operator("who-owns", "legacy")


@on_both
def test_others_verify_rsa_signatures_and_tokens(
    cluster: RealCluster, patient: Client, rsa_key: rsa.RSAPrivateKey, tmp_path: Path
) -> None:
    messages = [bytes(i * 5000) for i in range(17)]
    signatures, report = patient.sign_rsa_batch("legacy", messages, CONTEXT)
    assert signatures == [rsa_key.sign(message, padding.PKCS1v15(), SHA256()) for message in messages]
    assert report.liars == [] and patient.key("legacy").rsa_public_key == rsa_key.public_key()
    for algorithm in ("RS256", "PS256"):
        key_set = json.loads(cluster.rust("key", "show", "legacy", "--jwks", "--alg", algorithm))
        assert patient.jwks("legacy", algorithm=algorithm) == key_set
        token = patient.sign_jwt("legacy", {"sub": "grün"}, algorithm=algorithm)
        assert jwt.decode(token, rsa_key.public_key(), [algorithm]) == {"sub": "grün"}

    path, long = tmp_path / "signature", bytes(200_000)
    options = ["--key", "legacy", "--padding", "pss", "--hash", "sha384"]
    command = [sys.executable, "-m", "quorate", "--home", str(cluster.home), "--timeout", "60"]
    path.write_bytes(subprocess.check_output([*command, "sign", *options], input=long))
    cluster.rust("verify", *options, "--signature", str(path), stdin=long)
    path.write_bytes(cluster.rust("sign", *options, stdin=long))
    patient.verify_rsa("legacy", RsaMessage.of(long, "sha384", "pss"), path.read_bytes())
    verify = [*command, "verify", *options, "--signature", str(path)]
    assert [subprocess.run(verify, input=message).returncode for message in (long, b"y")] == [0, 5]
    other = subprocess.run(
        [*command, "sign", "--key", "release", "--padding", "pss"], input=b"", capture_output=True
    )
    assert other.returncode != 0 and b"are for RSA keys" in other.stderr


@pytest.mark.parametrize("liar", [1, 3])
@on_pure
def test_the_proofs_of_real_nodes_name_only_the_rsa_liar(
    patient: Client, rsa_key: rsa.RSAPrivateKey, liar: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    honest = AnswerBook.read_sealed

    def lying(self: AnswerBook, claimed: int, data: bytes, expected: Any) -> Answer:
        answer = honest(self, claimed, data, expected)
        # The factor is 2 with and without a proof, so that only the proof can tell.
        partials = (*[bytes(32)] * 7, (2).to_bytes(32), *answer.partials[8:])
        return dataclasses.replace(answer, partials=partials) if claimed == liar else answer

    monkeypatch.setattr(AnswerBook, "read_sealed", lying)
    (signature,), report = patient.sign_rsa_batch("legacy", [b"x"])
    assert signature == rsa_key.sign(b"x", padding.PKCS1v15(), SHA256()) and report.liars == [liar]


def test_rsa_survives_outage_refresh_and_rotation(cluster: RealCluster, patient: Client) -> None:
    cluster.operator("key", "create", "dealt", "--suite", "rsa-2048", "--client=client")
    signature = patient.sign_rsa("dealt", b"x")
    cluster.operator("share", "refresh", "dealt")
    assert patient.sign_rsa("dealt", b"x", version=1) == signature
    cluster.operator("key", "rotate", "dealt")
    cluster.stop("node-1")
    try:
        token = patient.sign_jwt("dealt", {"sub": "alice"})
    finally:
        cluster.start("quorate-node", "node-1")
    assert jwt.decode(token, jwt.PyJWK(patient.key("dealt", 2).jwk())) == {"sub": "alice"}
    cluster.until(lambda: cluster.operator("share", "refresh", "dealt"))  # node 1 is back


def test_versions_are_published_ahead_and_retired(cluster: RealCluster, client: Client) -> None:
    cluster.operator("key", "create", "ahead", "--suite", "frost-ed25519", "--client=client")
    signature = client.sign("ahead", b"early")
    cluster.operator("key", "require", "ahead", "--publish-ahead")
    cluster.operator("key", "rotate", "ahead")
    token = cluster.until(lambda: client.sign_jwt("ahead", {}, algorithm="Ed25519"))
    key_set = client.jwks("ahead", algorithm="Ed25519")
    assert key_set == json.loads(cluster.rust("key", "show", "ahead", "--jwks", "--alg", "Ed25519"))
    second, first = key_set["keys"]
    assert jwt.get_unverified_header(token) == {"alg": "Ed25519", "kid": first["kid"], "typ": "JWT"}
    client.verify("ahead", b"early", signature)
    cluster.operator("key", "rotate", "ahead")
    assert jwt.get_unverified_header(client.sign_jwt("ahead", {}))["kid"] == second["kid"]
    cluster.operator("key", "disable", "ahead", "--version", "1")
    assert first["kid"] not in str(client.jwks("ahead"))
    with pytest.raises(SignatureError, match="disabled"):
        client.verify("ahead", b"early", signature, version=1)


@on_both
def test_a_batch_of_three_hundred_is_signed(client: Client) -> None:
    """More pairs than one request draws. The native engine signs in two requests, each with its signers."""
    messages = [f"row {i}".encode() for i in range(300)]
    signatures, report = client.sign_batch("release", messages, CONTEXT)
    assert len(report.nodes) in ((3,) if client.engine == "pure" else (3, 4, 5)) and report.liars == []
    key = Ed25519PublicKey.from_public_bytes(client.key("release").public_key)
    for message, signature in zip(messages, signatures, strict=True):
        key.verify(signature, message)


def test_a_batch_of_ciphertexts_is_opened(cluster: RealCluster, client: Client) -> None:
    texts = [f"row {i}".encode() for i in range(30)]
    rows = [client.encrypt("demo", text, CONTEXT) for text in texts]
    rows.append(cluster.rust("encrypt", "--key", "demo", *ARGUMENTS, stdin=b"theirs"))
    rows[3] = rows[3][:-1]
    results, report = client.decrypt_batch(rows, CONTEXT)
    assert isinstance(results[3], CiphertextError) and len(report.nodes) == 3
    assert results[:3] + results[4:] == texts[:3] + texts[4:] + [b"theirs"]


@on_both
def test_a_node_that_starts_again_costs_no_signature(cluster: RealCluster, client: Client) -> None:
    """What it has drawn is gone with its memory; fresh nonces of all are drawn, and nobody is blamed."""
    client.prepare_signing("release", 5)
    before = {node for _ in range(2) for node in client.sign_batch("release", [b"m"])[1].nodes}
    for i in before:
        cluster.stop(f"node-{i}")
        cluster.start("quorate-node", f"node-{i}")
    _, report = cluster.until(lambda: client.sign_batch("release", [b"m"]))
    assert report.liars == []


@on_both
def test_pins_of_one_client_are_the_others(cluster: RealCluster, client: Client) -> None:
    client.key("demo")
    pin = cluster.home / "pins/demo@1"
    ours = pin.read_text()
    pin.unlink()
    cluster.rust("encrypt", "--key", "demo", stdin=b"x")
    theirs = pin.read_text()
    pin.unlink()
    client.key("demo")
    assert pin.read_text() == ours == theirs


@on_both
def test_both_keep_pins_in_the_same_other_folder(
    cluster: RealCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home, state = tmp_path / "home", tmp_path / "state"
    shutil.copytree(cluster.home, home, ignore=lambda *_: {"pins"})
    monkeypatch.setenv("QUORATE_STATE", str(state))
    with Client.open(home) as fresh:
        fresh.key("demo")
    (ours,) = state.glob("*/pins/demo@1")
    text = ours.read_text()
    ours.unlink()
    cluster.run("--home", str(home), "encrypt", "--key", "demo", stdin=b"x")
    assert ours.read_text() == text
    assert not (home / "pins").exists()


def test_an_alias_is_the_same_key_to_both(cluster: RealCluster, client: Client) -> None:
    with pytest.raises(UnknownKeyError):
        client.key("prod")
    cluster.operator(
        "key", "describe", "demo", "--alias", "prod", "--tag", "team=crm", "--description", "café"
    )
    state, alias = cluster.home / "pins/demo@state", cluster.home / "pins/prod@alias"
    sealed = cluster.until(lambda: client.encrypt("prod", b"hello", CONTEXT))
    assert cluster.rust("decrypt", *ARGUMENTS, stdin=sealed) == b"hello"
    said = client.key_state("demo")
    assert (said.revision, said.aliases, said.tags, said.description) == (
        1, ("prod",), (("team", "crm"),), "café"
    )  # fmt: skip
    # What was seen is kept where the other one keeps it, in the same bytes.
    ours = state.read_text(), alias.read_text()
    state.unlink()
    alias.unlink()
    sealed = cluster.rust("encrypt", "--key", "prod", *ARGUMENTS, stdin=b"hello")
    assert client.decrypt(sealed, CONTEXT) == b"hello"
    assert (state.read_text(), alias.read_text()) == ours
    # Given to another key, it is that one's to both; and whoever keeps the old order cannot use it.
    kept = alias.read_text()
    cluster.operator("key", "describe", "demo", "--unalias", "prod")
    cluster.operator("key", "describe", "vault", "--alias", "prod")
    assert client.key("prod").name == "vault"
    assert client.decrypt(cluster.rust("encrypt", "--symmetric", "--key", "prod", stdin=b"x")) == b"x"
    alias.write_text(kept)
    assert client.key("prod").name == "vault"


@on_both
def test_the_command_line(cluster: RealCluster, tmp_path: Path) -> None:
    def python(*arguments: str, stdin: bytes) -> bytes:
        command = [sys.executable, "-m", "quorate", "--home", str(cluster.home), *arguments]
        return subprocess.run(command, input=stdin, capture_output=True, timeout=60, check=True).stdout

    sealed = python("encrypt", "--key", "demo", *ARGUMENTS, stdin=b"hello")
    assert cluster.rust("decrypt", *ARGUMENTS, stdin=sealed) == b"hello"
    assert python("decrypt", *ARGUMENTS, stdin=sealed) == b"hello"
    under = python("encrypt", "--key", "vault", *ARGUMENTS, stdin=b"hello")
    assert python("decrypt", *ARGUMENTS, stdin=under) == b"hello"
    moved = python("reencrypt", "--key", "demo", *ARGUMENTS, stdin=under)
    assert cluster.rust("decrypt", *ARGUMENTS, stdin=moved) == b"hello"
    moved = python("reencrypt", "--key", "vault", *ARGUMENTS, "--to-context", "app=crm", stdin=moved)
    assert cluster.rust("decrypt", "--context", "app=crm", stdin=moved) == b"hello"
    secret = cluster.rust("derive", "--key", "ids", "--key-version=1", "--encoding", "hex", stdin=b"x")
    assert python("derive", "--key", "ids", "--key-version=1", stdin=b"x") == secret
    signature = python("sign", "--key", "release", stdin=b"hello")
    file = tmp_path / "signature"
    file.write_bytes(signature)
    python("verify", "--key", "release", "--signature", str(file), stdin=b"hello")
    with pytest.raises(subprocess.CalledProcessError) as caught:
        python("verify", "--key", "release", "--signature", str(file), stdin=b"hell")
    assert caught.value.returncode == 5 and b"does not verify" in caught.value.stderr
    with pytest.raises(subprocess.CalledProcessError) as caught:
        python("decrypt", stdin=sealed)
    assert caught.value.returncode == 5 and b"another encryption context" in caught.value.stderr
    assert b"Traceback" not in caught.value.stderr and caught.value.stdout == b""


@on_pure
def test_a_lying_node_is_named(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node's answer is changed once it is open, as if the node had sealed it so."""
    sealed, derived = client.encrypt("demo", b"hello"), client.derive("ids", b"alice", version=1)
    under, wrapped = client.encrypt("vault", b"hello"), client.wrap("vault", b"hello")
    public = Ed25519PublicKey.from_public_bytes(client.key("release").public_key)
    read = AnswerBook.read_sealed
    liar: list[int] = []

    def lie(self: AnswerBook, claimed: int, data: bytes, expected: Any) -> Answer:
        answer = read(self, claimed, data, expected)
        liar[:] = liar or [answer.node]
        if answer.node not in liar:
            return answer
        wrong = [(Point.decode(p) + random_scalar() * B).encode() for p in answer.partials]
        return dataclasses.replace(answer, partials=tuple(wrong))

    monkeypatch.setattr(AnswerBook, "read_sealed", lie)
    out = io.BytesIO()
    report = client.decrypt_stream(io.BytesIO(sealed), out)
    assert out.getvalue() == b"hello" and report.liars == liar
    liar.clear()
    secret, report = client.derive_batch("ids", [b"alice"], version=1)
    assert secret == [derived] and report.liars == liar
    liar.clear()
    texts, report = client.decrypt_batch([under])
    assert texts == [b"hello"] and report.liars == liar
    liar.clear()
    texts, report = client.unwrap_batch("vault", [(wrapped, b"")])
    assert texts == [b"hello"] and report.liars == liar
    liar.clear()
    made, report = client.encrypt_batch("vault", [b"hello"])
    assert report.liars == liar

    def spoil(self: AnswerBook, claimed: int, data: bytes, expected: Any) -> Answer:
        answer = read(self, claimed, data, expected)
        liar[:] = liar or [answer.node]
        if (
            answer.node not in liar or len(answer.partials) != 2
        ):  # two shares; of nonces there are three words
            return answer
        wrong = encode_scalar(int.from_bytes(answer.partials[1], "little") + 1)
        return dataclasses.replace(answer, partials=(answer.partials[0], wrong))

    liar.clear()
    monkeypatch.setattr(AnswerBook, "read_sealed", spoil)
    signatures, report = client.sign_batch("release", [b"a", b"b"])
    assert report.liars == liar
    monkeypatch.undo()
    assert client.decrypt(made[0]) == b"hello"
    for message, signature in zip((b"a", b"b"), signatures, strict=True):
        public.verify(signature, message)


@on_both
def test_a_sealed_identity_opens_with_its_passphrase(cluster: RealCluster, tmp_path: Path) -> None:
    passphrase = tmp_path / "passphrase"
    passphrase.write_text("correct horse")
    passphrase.chmod(0o600)
    keygen = ["client", "keygen", "--name", "sealed", "--dir", str(tmp_path / "home"), "--passphrase"]
    os.environ["QUORATE_PASSPHRASE_FILE"] = str(passphrase)
    try:
        said = cluster.operator(*keygen, "--roster", str(cluster.home / "roster.json")).decode()
    finally:
        del os.environ["QUORATE_PASSPHRASE_FILE"]
    assert Home(tmp_path / "home", b"correct horse").identity.public.hex() in said
    for wrong, says in ((None, "passphrase is needed"), (b"wrong horse", "wrong passphrase")):
        with pytest.raises(HomeError, match=says):
            Home(tmp_path / "home", wrong)
    # It is known to nobody: the coordinator shows it no key, and of a pinned one nodes sign that they refuse.
    stranger = Client.open(tmp_path / "home", passphrase=b"correct horse")
    with pytest.raises(PartyError, match="quorate client add"), stranger:
        stranger.encrypt("demo", b"x")
    (tmp_path / "home/pins").mkdir(exist_ok=True)
    with Client.open(cluster.home) as known:
        ciphertext = known.encrypt("demo", b"x")
    shutil.copy(cluster.home / "pins/demo@1", tmp_path / "home/pins")
    stranger = Client.open(tmp_path / "home", passphrase=b"correct horse")
    with stranger:
        with pytest.raises(RefusedError, match="not known or was revoked"):
            stranger.decrypt(ciphertext)
        with pytest.raises(PartyError, match="does not tell this client whether key demo is disabled"):
            stranger.encrypt("demo", b"x")


def test_the_rust_client_believes_the_vectors(tmp_path: Path) -> None:
    """Rosters and records of client.json were written from the documents: `quorate` verifies them, too."""
    fake = FakeCluster(tmp_path / "home", n=3, t=2)
    fake.record("demo", "decrypt", fragile=True)
    client = Client(Home(fake.home), links=[Link(fake)])
    client.key("demo")
    fake.move("demo", "decrypt", fragile=True)
    assert client.decrypt(client.encrypt("demo", b"x")) == b"x"
    client._fetch_from(Link(fake), "demo", None, fresh=True)
    # Nobody is at its coordinator's address, so the pin is verified and used.
    sealed = RealCluster.run("--home", str(fake.home), "encrypt", "--key", "demo", stdin=b"hello")
    assert client.decrypt(sealed) == b"hello"
    pin = fake.home / "pins/demo@1"
    bad = fake.record("demo", "decrypt", fragile=True, actives=1, keep=False)
    pin.write_text(Pin(bad.public.commitments[0], bad, None).to_text())
    with pytest.raises(RuntimeError, match="1 of 3 nodes have validly signed the epoch active"):
        RealCluster.run("--home", str(fake.home), "encrypt", "--key", "demo", stdin=b"hello")


def test_grpcio_alone_has_a_message_signed(cluster: RealCluster, client: Client, tmp_path: Path) -> None:
    repository, stubs = Path(__file__).resolve().parents[3], tmp_path / "stubs"
    (stubs / "quorate/v1").mkdir(parents=True)
    for package in ("quorate", "quorate/v1"):
        (stubs / package / "__init__.py").touch()  # else another `quorate` on the path would come first
    protoc = [sys.executable, "-m", "grpc_tools.protoc", f"-I{repository / 'proto'}"]
    protoc += [f"--{language}_out={stubs}" for language in ("python", "grpc_python")]
    protoc += ["quorate/v1/types.proto", "quorate/v1/client.proto"]
    subprocess.run(protoc, check=True, timeout=60)
    cluster.rust("client", "tls-root", "--for", "coordinator")
    pem = tmp_path / "release.pem"
    pem.write_bytes(cluster.rust("key", "show", "release", "--pem"))
    endpoint = Home(cluster.home).cluster.roster.coordinators[0].endpoint
    command = [sys.executable, str(repository / "clients/grpcio/sign.py"), "--home", str(cluster.home)]
    command += ["--root", str(cluster.home / "tls/coordinator.pem"), "--coordinator", endpoint]
    command += ["--trust", str(pem), "release", "v1.2.3 is good"]
    out = subprocess.run(
        command, capture_output=True, text=True, timeout=60, env={**os.environ, "PYTHONPATH": str(stubs)}
    )
    assert out.returncode == 0, out.stderr
    client.verify("release", b"v1.2.3 is good", bytes.fromhex(out.stdout))
    assert "health: SERVING" in out.stderr and "quorate.v1.Keys" in out.stderr


@on_both
def test_a_wrong_purpose_is_refused(client: Client) -> None:
    with pytest.raises(WrongPurposeError):
        client.encrypt("ids", b"x")
    with pytest.raises(WrongPurposeError):
        client.derive("demo", b"x", version=1)
    with pytest.raises(WrongPurposeError):
        client.sign("demo", b"x")
    with pytest.raises(WrongPurposeError):
        client.wrap("ids", b"x")
    with pytest.raises(WrongPurposeError):
        client.derive("vault", b"x", version=1)


def test_only_the_rosters_key_is_talked_to(cluster: RealCluster) -> None:
    """The address of the coordinator, the key of another party: nothing is sent."""
    home = Home(cluster.home)
    entry = home.cluster.roster.coordinators[0]
    stranger = Identity(secrets.token_bytes(32)).public
    request = client_pb2.StatusRequest()

    def ask(key: bytes) -> Any:
        link = Coordinator("c", entry.endpoint, {key: "c"}, home.identity)
        with contextlib.closing(link):
            return link.call("Status", request, client_pb2.StatusResponse, 5)

    assert len(ask(entry.tls_key).nodes) == 5
    for key in (stranger, home.cluster.roster.nodes[0].identity):
        with pytest.raises(PartyError, match=r"expected .*: check the roster and the address"):
            ask(key)


def test_holder_makes_and_manages_keys_alone(
    cluster: RealCluster, client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    holder, readers = client.mandated(), Grantee("readers")
    with pytest.raises(NoMandateError):
        holder.create("shop/a", "decrypt")
    cluster.operator("group", "add", "readers", "client")
    cluster.operator("mandate", "give", "shop/", "--client=client", "--quota=2", "--grant-within=readers")
    with ThreadPoolExecutor(2) as pool:
        rivals = [pool.submit(holder.create, "shop/a", "decrypt") for _ in range(2)]
    assert {type(rival.exception()) for rival in rivals} == {type(None), KeyExistsError}
    sealed = client.encrypt("shop/a", b"secret")
    assert client.decrypt(sealed) == cluster.rust("decrypt", stdin=sealed) == b"secret"
    cluster.rust("key", "create", "shop/b", "--purpose", "sign")
    client.verify("shop/b", b"hello", client.sign("shop/b", b"hello"))
    with pytest.raises(QuotaError):
        holder.create("shop/c", "decrypt")
    with pytest.raises(NoMandatedKeyError):
        holder.rotate("shop/c")
    assert holder.rotate("shop/a").version == client.key("shop/a").version == 2

    holder.describe("shop/a", "bucket")
    holder.tag("shop/a", "team", "shop")
    holder.disable("shop/a")
    with pytest.raises(RefusedError, match="disabled"):
        client.decrypt(sealed)
    with monkeypatch.context() as patch, pytest.raises(PartyError, match="nodes confirm the order"):
        patch.setenv("QUORATE_ENGINE", "pure")
        patch.setattr("quorate.board._relay", lambda *_: b"")
        with Client.open(cluster.home) as pure:
            pure.key_state("shop/a")
    holder.enable("shop/a")
    due = holder.schedule_deletion("shop/a", timedelta(days=7))
    assert holder.schedule_deletion("shop/a", timedelta(days=8)) == client.key_state("shop/a").deletion == due
    holder.cancel_deletion("shop/a")
    assert client.key_state("shop/a").tags == (("team", "shop"),)
    assert b"bucket" in cluster.rust("key", "show", "shop/a")
    with pytest.raises(OutsideMandateError):
        holder.schedule_deletion("shop/a", timedelta(seconds=1))

    grant = Grant(readers, operations=("decrypt",), required=(("app", "crm"),), per_day=9)
    holder.grant("shop/a", grant)
    assert grant in holder.inspect("shop/a")[1]
    holder.ungrant("shop/a", readers)
    assert [grant.to.name for grant in holder.inspect("shop/a")[1]] == ["client"]
    with pytest.raises(OutsideMandateError):
        holder.grant("shop/a", Grant(Grantee("stranger", Identity(bytes(32)).public)))

    cluster.operator("mandate", "give", "readers-", "--group=readers", "--quota=1", "--quick-deletion")
    holder.create("readers-a", "wrap")
    assert client.unwrap("readers-a", client.wrap("readers-a", b"secret")) == b"secret"
    cluster.operator("freeze", "key", "readers-a", "--reason", "a stolen laptop")
    with pytest.raises(RefusedError, match=r"frozen by operator-1 until .*: a stolen laptop"):
        client.wrap("readers-a", b"secret")
    with pytest.raises(BarredError, match="frozen"):
        holder.rotate("readers-a")

    cluster.operator("mandate", "end", "shop/")
    with pytest.raises(NoMandateError):
        holder.disable("shop/a")
    assert client.decrypt(sealed) == b"secret"


@on_both
def test_after_a_refresh(cluster: RealCluster, client: Client) -> None:
    sealed, derived = client.encrypt("demo", b"hello"), client.derive("ids", b"alice", version=1)
    under, wrapped = client.encrypt("vault", b"hello"), client.wrap("vault", b"hello")
    before = client.key("demo").epoch
    cluster.operator("share", "refresh", "vault")
    cluster.operator("share", "refresh", "demo")
    cluster.operator("share", "refresh", "ids")
    client.prepare_signing("release", 2)
    public = client.key("release").public_key
    cluster.operator("share", "refresh", "release")
    signature = cluster.until(lambda: client.sign("release", b"m"))
    Ed25519PublicKey.from_public_bytes(public).verify(signature, b"m")
    assert cluster.until(lambda: client.decrypt(sealed)) == b"hello"
    assert cluster.until(lambda: client.derive("ids", b"alice", version=1)) == derived
    assert client.key("demo").epoch > before
    assert cluster.until(lambda: client.decrypt(under)) == b"hello"
    assert cluster.until(lambda: client.unwrap("vault", wrapped)) == b"hello"


@pytest.mark.parametrize("purpose", ["decrypt", "wrap"])
def test_both_clients_open_hybrid_data_after_a_refresh(
    cluster: RealCluster, client: Client, purpose: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    key = f"hybrid-{purpose}"
    cluster.operator("key", "create", key, "--client=client", "--hybrid", "--purpose", purpose)
    encrypt = ["encrypt", "--key", key, *ARGUMENTS, *(["--symmetric"] if purpose == "wrap" else [])]
    ours, theirs = client.encrypt(key, b"ours", CONTEXT), cluster.rust(*encrypt, stdin=b"them")
    before = client.key(key)
    assert before.is_hybrid and len(ours) == len(theirs)
    assert client.decrypt(theirs, CONTEXT) == b"them"
    assert cluster.rust("decrypt", *ARGUMENTS, stdin=ours) == b"ours"
    with pytest.raises(CiphertextError):
        client.decrypt(theirs)

    cluster.operator("share", "refresh", key)
    assert cluster.until(lambda: client.decrypt(theirs, CONTEXT)) == b"them"
    assert client.key(key).epoch > before.epoch
    assert cluster.rust("decrypt", *ARGUMENTS, stdin=client.encrypt(key, b"later", CONTEXT)) == b"later"
    # One item more than a request carries.
    many = [theirs] * (most_items(before) + 1)
    assert client.decrypt_batch(many, CONTEXT)[0] == [b"them"] * len(many)

    honest, liar = AnswerBook.read_sealed, []

    def lying(self: AnswerBook, claimed: int, data: bytes, expected: Any) -> Answer:
        answer = honest(self, claimed, data, expected)
        liar[:] = liar or [answer.node]
        wrong = dataclasses.replace(answer, partials=(*answer.partials[:-1], bytes(32)))
        return wrong if answer.node in liar else answer

    # To name it for a share, this client must fill a slot exactly as the other did.
    monkeypatch.setenv("QUORATE_ENGINE", "pure")
    with Client.open(cluster.home) as pure:
        assert client.decrypt(pure.encrypt(key, b"pure", CONTEXT), CONTEXT) == b"pure"
        monkeypatch.setattr(AnswerBook, "read_sealed", lying)
        texts, report = pure.decrypt_batch([theirs], CONTEXT)
    assert texts == [b"them"] and report.liars == liar


def test_with_nodes_gone(cluster: RealCluster, client: Client) -> None:
    sealed = cluster.rust("encrypt", "--key", "demo", stdin=b"hello")
    secret, under = client.derive("ids", b"alice", version=1), client.encrypt("vault", b"hello")
    client.prepare_signing("release", 1)
    cluster.stop("node-1", "node-4")
    client.verify("release", b"m", client.sign("release", b"m"))
    assert client.decrypt(sealed) == b"hello"
    assert client.derive("ids", b"alice", version=1) == secret
    assert client.decrypt(under) == b"hello" == client.decrypt(client.encrypt("vault", b"hello"))
    cluster.stop("node-2")
    with pytest.raises(NoQuorumError, match="2 of the 3") as caught:
        client.decrypt(sealed)
    assert "node-2 (CH)" in str(caught.value)
    with pytest.raises(NoQuorumError):
        client.derive("ids", b"alice", version=1)
    with pytest.raises(NoQuorumError):
        client.sign("release", b"m")
    with pytest.raises(NoQuorumError):
        client.encrypt("vault", b"no quorum")
    with pytest.raises(NoQuorumError):
        client.decrypt(under)
    for i in (1, 2, 4):
        cluster.start("quorate-node", f"node-{i}")
    assert cluster.until(lambda: client.decrypt(sealed)) == b"hello"


@on_pure
def test_a_coordinator_that_drains_still_answers(cluster: RealCluster, client: Client) -> None:
    """Its nodes hold the answer back until it has said that it ends."""
    sealed = client.encrypt("demo", b"hello")
    assert client.decrypt(sealed) == b"hello"
    link = client._links[0]
    assert isinstance(link, Coordinator) and link._connection is not None
    connection = link._connection
    coordinator, nodes = cluster.running["coordinator"], [cluster.running[f"node-{i}"] for i in range(1, 6)]

    def wait_for(what: Callable[[], bool]) -> None:
        end = time.monotonic() + 5
        while not what() and time.monotonic() < end:
            time.sleep(0.01)
        assert what()

    with ThreadPoolExecutor(1) as pool:
        try:
            for node in nodes:
                node.send_signal(signal.SIGSTOP)
            opened = pool.submit(client.decrypt, sealed)
            wait_for(lambda: connection._h2.open_outbound_streams == 1)
            coordinator.terminate()
            wait_for(lambda: connection.ends)
        finally:
            for node in nodes:
                node.send_signal(signal.SIGCONT)
        assert opened.result() == b"hello"
    cluster.stop("coordinator")
    cluster.start("quorate-coordinator", "coordinator")
    assert cluster.until(lambda: client.decrypt(sealed)) == b"hello"


@on_both
def test_with_the_coordinator_gone(cluster: RealCluster, client: Client) -> None:
    client.key("demo")
    signature = client.sign("release", b"m")
    cluster.stop("coordinator")
    with Client.open(cluster.home) as fresh:
        sealed = fresh.encrypt("demo", b"hello")  # the key is pinned: nobody is needed
        with pytest.raises(PartyError, match="unreachable"):
            fresh.decrypt(sealed)
        fresh.verify("release", b"m", signature)
    cluster.start("quorate-coordinator", "coordinator")
    assert cluster.until(lambda: client.decrypt(sealed)) == b"hello"


def test_keys_outlast_the_operator_who_made_them(cluster: RealCluster, tmp_path: Path) -> None:
    cluster.until(
        lambda: cluster.operator("key", "create", "inherited", "--purpose=decrypt", "--client=client")
    )
    cluster.operator("key", "describe", "inherited", "--alias", "archive")
    cluster.operator("share", "refresh", "inherited")
    with Client.open(cluster.home) as client:
        before = client.encrypt("archive", b"before")
    successor, roster = cluster.path / "operator-2", str(cluster.home / "roster.json")
    cluster.run("operator", "keygen", "--name", "operator-2", "--dir", str(successor), "--roster", roster)
    cluster.operator(
        "cluster", "operator", "replace", "operator-1", str(successor / "operator.card"), "--yes"
    )
    cluster.operator_home = successor
    theirs = shutil.copytree(cluster.home, tmp_path / "home")

    with Client.open(cluster.home) as client:
        after = client.encrypt("archive", b"after")
        assert [operator.name for operator in client.cluster.roster.operators] == ["operator-2"]
        assert (client.decrypt(before), client.decrypt(after)) == (b"before", b"after")
        key, seal = client.key("inherited"), Seal(client.cluster.roster.nonce)
    for part in (0, 1):
        seal.add(part, Home(cluster.home).seal_pin(seal.nonce, part) or b"")
    assert key.newest is not None
    assert certificate_hash(key.public) in seal and lineup(key.public) in seal

    # Both clients pin the seal in the same files, so each works offline from the other's pins.
    cluster.run("--home", str(theirs), "encrypt", "--key", "archive", stdin=b"x")
    pinned = [{p.name: p.read_text() for p in home.glob("pins/*@seal")} for home in (cluster.home, theirs)]
    assert pinned[0] == pinned[1] and len(pinned[0]) == 2
    cluster.stop("coordinator")
    try:
        with Client.open(theirs) as client:
            offline = [client.encrypt("archive", b"offline")]
        offline.append(cluster.rust("encrypt", "--key", "archive", stdin=b"offline"))
    finally:
        cluster.start("quorate-coordinator", "coordinator")
    with Client.open(cluster.home) as client:
        assert cluster.until(lambda: client.decrypt_batch(offline))[0] == [b"offline"] * 2


def test_workload_fetches_and_renews_its_statement(cluster: RealCluster, tmp_path: Path) -> None:
    key, token, log = Ed25519PrivateKey.generate(), tmp_path / "token", tmp_path / "log"
    jwk = jwt.algorithms.OKPAlgorithm.to_jwk(key.public_key(), as_dict=True)
    (tmp_path / "keys.json").write_text(json.dumps({"keys": [jwk]}))
    rule = "audience = 'quorate'\nclaims.sub = 'pod-*'\ngroup = 'pods'"
    rules = tmp_path / "rules.toml"
    rules.write_text(f"[[provider]]\nissuer = 'sso'\nkeys_file = 'keys.json'\n[[provider.rule]]\n{rule}")

    def project(subject: str, seconds: int, audience: str = "quorate") -> None:
        claims = {"iss": "sso", "aud": audience, "sub": subject, "exp": time.time() + seconds}
        (tmp_path / "new").write_text(jwt.encode(claims, key, "EdDSA"))
        (tmp_path / "new").replace(token)

    def logged(pattern: str) -> str:
        if match := re.search(pattern, log.read_text()):
            return match[0]
        raise RuntimeError(log.read_text())

    public = Home(cluster.home).identity.public.hex()
    cluster.operator("group", "issuer", "pods", public)
    cluster.operator("key", "create", "carts", "--purpose=decrypt", "--client=client", "--threshold=3")
    cluster.operator("key", "grant", "carts", "--group", "pods")
    sealed = cluster.run("--home", str(cluster.operator_home), "encrypt", "--key", "carts", stdin=b"hello")
    command = [f"{BIN}/quorate", "--home", cluster.home, "issuer", "serve", rules, "--listen=127.0.0.1:0"]
    with log.open("wb") as output:
        issuer = subprocess.Popen(command, stderr=output)
    try:
        address = cluster.until(lambda: logged(r"127\.0\.0\.1:\d+(?= )"))
        options = (f"--address={address}", f"--token-file={token}")
        cluster.rust("issuer", "home", str(tmp_path / "pod"), *options)
        config = shutil.copytree(tmp_path / "pod", tmp_path / "misled") / "quorate.toml"
        config.write_text(config.read_text().replace(public, Identity(bytes(32)).public.hex()))
        project("pod-1", 3600, "vault")
        with Client.open(tmp_path / "misled") as misled, pytest.raises(IssuerError, match="was not sent"):
            misled.decrypt(sealed)
        with Client.open(tmp_path / "pod") as pod:
            with pytest.raises(IssuerError, match="another audience"):
                pod.decrypt(sealed)
            # Both exchanges happen while the client is idle.
            cluster.until(lambda: project("pod-2", 6) or logged("name=pod-2"))
            project("pod-3", 3600)
            cluster.until(lambda: logged("name=pod-3"))
            issuer.terminate()
            assert issuer.wait(60) == 0
            assert cluster.until(lambda: pod.decrypt(sealed)) == b"hello"
            cluster.operator("mandate", "give", "pods/", "--group=pods", "--quota=1", "--threshold=3")
            pod.mandated().create("pods/a", "decrypt")
            assert pod.decrypt(pod.encrypt("pods/a", b"own")) == b"own"
    finally:
        issuer.kill()
        issuer.wait()
