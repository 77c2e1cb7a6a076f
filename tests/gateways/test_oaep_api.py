"""RSA-OAEP keys at the door `api`, in both protocols, against OpenSSL's ciphertexts."""

from __future__ import annotations

import functools
import hashlib
from dataclasses import replace

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.padding import MGF1, OAEP, PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.serialization import load_der_public_key, load_pem_public_key

import test_api
from harness import RSA, Cluster, Launcher, eventually
from test_api_managed import Caller, approve, refusal, start

KEY = "api-oaep"
HASHES = ("sha1", "sha224", "sha256", "sha384", "sha512")

stubs = test_api.stubs


def create_key(cluster: Cluster, name: str) -> RSAPublicKey:
    cluster.operator("key", "create", name, "--suite=rsa-oaep-2048", "--client=client")
    return load_pem_public_key(cluster.client("key", "show", name, "--pem"))


@functools.cache
def shared_versions(cluster: Cluster) -> tuple[RSAPublicKey, RSAPublicKey]:
    """Creates `KEY` once, and returns the public keys of its two versions."""
    first = create_key(cluster, KEY)
    cluster.rotate(KEY)
    return first, load_pem_public_key(cluster.client("key", "show", KEY, "--pem"))


def padding(hash: str = "sha256", mgf_hash: str = "", label: bytes = b"") -> OAEP:
    own, mgf = (getattr(hashes, name.upper())() for name in (hash, mgf_hash or hash))
    return OAEP(MGF1(mgf), own, label or None)


def bad_ciphertexts(old: RSAPublicKey, public: RSAPublicKey) -> list[bytes]:
    """Returns ciphertexts that `public` with SHA-256 does not open, each for another reason."""
    good, numbers = public.encrypt(b"secret", padding()), public.public_numbers()
    # The plaintext block times 256 almost never begins with a zero.
    shifted = int.from_bytes(good) * pow(256, numbers.e, numbers.n) % numbers.n
    paddings = (padding("sha1"), padding("sha256", "sha1"), padding(label=b"other"), PKCS1v15())
    return [
        *(b"", good[1:], b"\0" + good, bytes(70_000)),
        *(number.to_bytes(256) for number in (0, 1, numbers.n, shifted)),
        *(public.encrypt(b"secret", other) for other in paddings),
        old.encrypt(b"secret", padding()),
    ]


@pytest.fixture(scope="module")
def versions(cluster: Cluster) -> tuple[RSAPublicKey, RSAPublicKey]:
    return shared_versions(cluster)


@pytest.fixture(scope="module")
def call(module_launch: Launcher, stubs: object, versions: object) -> Caller:
    return Caller(start(module_launch))


@pytest.mark.parametrize("protocol", ["grpc", "json"])
def test_every_hash_and_version_decrypts(call: Caller, versions: tuple, protocol: str) -> None:
    call = replace(call, protocol=protocol)
    choices = [{}, *({"hash": name} for name in HASHES), {"mgf_hash": "sha1", "label": b"\0" * 4096}]
    for choice in choices:
        longest = b"\0" * (254 - 2 * hashlib.new(choice.get("hash", "sha256")).digest_size)
        theirs = versions[1].encrypt(longest, padding(**choice))
        opened = call("DecryptOaep", key=KEY, ciphertext=theirs, **choice)
        assert (opened.plaintext, opened.key, opened.version) == (longest, KEY, 2)
        ours = call("EncryptOaep", key=KEY, version=1, plaintext=b"a", **choice).ciphertext
        assert call("DecryptOaep", key=KEY, version=1, ciphertext=ours, **choice).plaintext == b"a"
        assert refusal(call, "EncryptOaep", key=KEY, plaintext=longest + b"a", **choice).error == "invalid"
    for version in (0, 1):
        old = versions[0].encrypt(b"", padding())
        assert call("DecryptOaep", key=KEY, version=version, ciphertext=old).version == 1


def test_public_keys_are_listed_by_version(call: Caller, versions: tuple) -> None:
    listed = [key for key in call("ListOaepKeys").keys if key.name == KEY]
    assert listed == list(call("ListOaepKeys", key=KEY).keys)
    assert listed == [call("GetOaepKey", key=KEY, version=version).key for version in (0, 1)]
    assert [(key.version, key.superseded) for key in listed] == [(2, False), (1, True)]
    for key, public in zip(listed, reversed(versions), strict=True):
        assert key.algorithm == "rsa-oaep-2048" and load_pem_public_key(key.pem.encode()) == public
        assert load_der_public_key(key.spki) == load_der_public_key(key.public_key) == public
    assert call("GetKey", key=KEY).public_key == listed[0].public_key


def test_bad_ciphertexts_get_one_error(call: Caller, versions: tuple) -> None:
    refusals = {
        refusal(call, "DecryptOaep", key=KEY, version=2, ciphertext=bad).args
        for bad in bad_ciphertexts(*versions)
    }
    # The last one opens under the first version.
    for bad in bad_ciphertexts(*versions)[:-1]:
        refusals.add(refusal(call, "DecryptOaep", key=KEY, ciphertext=bad).args)
    assert [error for error, *_ in refusals] == ["bad_ciphertext"]


def test_mistakes_are_named(call: Caller, cluster: Cluster) -> None:
    cluster.operator("key", "describe", KEY, "--alias=api-oaep-alias")
    for method in ("EncryptOaep", "DecryptOaep"):
        for fields, error, text in (
            ({"hash": "md5"}, "invalid", "hash must be"),
            ({"mgf_hash": "sha3-256"}, "invalid", "mgf_hash must be"),
            ({"label": bytes(4097)}, "too_large", "4096 bytes"),
            ({"version": 3}, "not_found", KEY),
            ({"key": "api-oaep-alias"}, "invalid", "is an alias"),
        ):
            refused = refusal(call, method, **{"key": KEY} | fields)
            assert refused.error == error and text in refused.message, (method, fields)


@pytest.mark.usefixtures("rsa_key")
def test_signing_and_decrypting_keys_stay_apart(call: Caller, cluster: Cluster) -> None:
    # A released PKCS#11 module knows only these two calls, and shows whatever they return as a signer.
    signers = [key.name for key in call("ListSigningKeys").keys]
    assert RSA in signers and KEY not in signers
    for method in (
        "GetSigningKey",
        "Sign",
        "SignMessage",
        "SignDigest",
        "Verify",
        "Encrypt",
        "GenerateDataKey",
    ):
        assert refusal(call, method, key=KEY).error == "wrong_purpose", method
    for key in (RSA, cluster.create_key("decrypt")):
        assert key not in [key.name for key in call("ListOaepKeys").keys]
        for method in ("ListOaepKeys", "GetOaepKey", "EncryptOaep", "DecryptOaep"):
            assert refusal(call, method, key=key).error == "wrong_purpose", (key, method)


def test_grants_approvals_and_states_apply(call: Caller, cluster: Cluster) -> None:
    key = "api-oaep-guarded"
    public = create_key(cluster, key)
    ciphertext, other = (public.encrypt(b"secret", padding()) for _ in range(2))
    terms = {"key": key, "version": 1, "context": {"app": "mail"}, "claims": {"user": "ada"}}
    decrypt = functools.partial(call, "DecryptOaep", ciphertext=ciphertext, **terms)
    cluster.grant(key, "--claim=caller.user=ada", "--context=app=mail")
    assert [refusal(decrypt, **{field: {}}).error for field in ("claims", "context")] == ["denied"] * 2
    cluster.operator("key", "require-approval", key, "--approver=operator-1")
    assert refusal(decrypt).state == "required"
    assert refusal(decrypt, version=0, approval={"reason": "read it"}).error == "invalid"
    asked = refusal(decrypt, approval={"reason": "read it"})
    seen = call("GetApproval", id=asked.id)
    assert (seen.operation, seen.digests) == ("decrypt", [hashlib.sha256(ciphertext).hexdigest()])
    approve(cluster, asked.id)
    assert refusal(decrypt, ciphertext=other, approval={"id": asked.id}).state == "different"
    assert decrypt(approval={"id": asked.id}).plaintext == b"secret"
    assert refusal(decrypt, approval={"id": asked.id}).state == "spent"

    cluster.operator("key", "disable", key)
    eventually(lambda: not call("ListOaepKeys", key=key).keys)
    assert {refusal(call, method, key=key).error for method in ("GetOaepKey", "EncryptOaep")} == {"disabled"}
    assert refusal(decrypt).error == "disabled"
    assert KEY in [key.name for key in call("ListOaepKeys").keys]
