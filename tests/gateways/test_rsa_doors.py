"""RSA keys at Transit, AWS's API and Quorate's own. OpenSSL, through `cryptography`, judges signatures."""

from __future__ import annotations

import hashlib
from base64 import b64decode
from typing import Any

import boto3
import hvac
import pytest
import requests
from botocore.exceptions import ClientError
from cryptography.hazmat.primitives.asymmetric.padding import MGF1, PSS, PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.hashes import SHA256, SHA384, SHA512
from cryptography.hazmat.primitives.serialization import load_der_public_key, load_pem_public_key

from harness import BIN, PATIENCE, RSA, Cluster, Launcher, free_port, run
from transit_client import TOKEN, Transit, b64, payload, start_gateway

MESSAGE = b"release 1.2"
DIGEST_INFO = bytes.fromhex("3031300d060960864801650304020105000420") + hashlib.sha256(MESSAGE).digest()

pytestmark = pytest.mark.usefixtures("rsa_key")


@pytest.fixture(scope="module")
def transit(module_launch: Launcher) -> Transit:
    return start_gateway(module_launch)


@pytest.fixture(scope="module")
def kms(module_launch: Launcher, cluster: Cluster) -> Any:
    port = free_port()
    credentials = module_launch.path / "credentials"
    run(BIN / "quorate-gateway", "aws-credentials", "--credentials-file", credentials, "--name", "default")
    flags = (f"--listen=127.0.0.1:{port}", f"--credentials-file={credentials}")
    module_launch.gateway(
        "aws-kms", *flags, f"--key-prefix={cluster.give_mandate()}", "--key-manager=default", endpoint=port
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(credentials))
        patch.setenv("AWS_MAX_ATTEMPTS", "1")
        return boto3.Session(region_name="eu-west-1").client("kms", endpoint_url=f"http://127.0.0.1:{port}")


@pytest.fixture(scope="module")
def api(module_launch: Launcher) -> Any:
    port = free_port()
    module_launch.gateway("api", "--allow-anonymous", f"--listen=127.0.0.1:{port}", endpoint=port)

    def call(name: str, **fields: object) -> Any:
        return requests.post(f"http://127.0.0.1:{port}/v1/{name}", json=fields, timeout=PATIENCE).json()

    return call


def test_transit_shows_the_rsa_key(transit: Transit, rsa_key: RSAPublicKey) -> None:
    data = hvac.Client(transit.url, TOKEN).secrets.transit.read_key(RSA)["data"]
    assert data["type"] == data["keys"]["1"]["name"] == "rsa-2048"
    assert load_pem_public_key(data["keys"]["1"]["public_key"].encode()) == rsa_key
    assert data["supports_signing"] and not data["supports_decryption"]
    assert transit.write(f"keys/{RSA}", type="rsa-2048")["type"] == "rsa-2048"


@pytest.mark.parametrize(
    ("options", "padding", "algorithm"),
    [
        ({}, PSS(MGF1(SHA256()), 222), SHA256()),
        ({"salt_length": "hash", "hash_algorithm": "sha2-384"}, PSS(MGF1(SHA384()), 48), SHA384()),
        ({"salt_length": "20", "signature_algorithm": "pss"}, PSS(MGF1(SHA256()), 20), SHA256()),
        ({"signature_algorithm": "pkcs1v15", "hash_algorithm": "sha2-512"}, PKCS1v15(), SHA512()),
    ],
)
def test_transit_signs_as_vault_does(
    transit: Transit, rsa_key: RSAPublicKey, options: dict[str, str], padding: Any, algorithm: Any
) -> None:
    engine = hvac.Client(transit.url, TOKEN).secrets.transit
    digest = hashlib.new(algorithm.name, MESSAGE).digest()
    for data, prehashed in ((MESSAGE, False), (digest, True)):
        signature = engine.sign_data(RSA, b64(data), prehashed=prehashed, **options)["data"]["signature"]
        rsa_key.verify(payload(signature), MESSAGE, padding, algorithm)
        for message, expected in ((MESSAGE, True), (b"other", False)):
            verdict = engine.verify_signed_data(RSA, b64(message), signature=signature, **options)
            assert verdict["data"]["valid"] is expected


def test_transit_signs_batches_and_honours_the_salt(transit: Transit, rsa_key: RSAPublicKey) -> None:
    digests = [hashlib.sha256(MESSAGE).digest(), b"short", hashlib.sha256(b"").digest()]
    items = [{"input": b64(digest)} for digest in digests]
    results = transit.write(f"sign/{RSA}", batch_input=items, prehashed=True, salt_length=-1)["batch_results"]
    assert "5 bytes" in results[1]["error"]
    for result, message in ((results[0], MESSAGE), (results[2], b"")):
        rsa_key.verify(payload(result["signature"]), message, PSS(MGF1(SHA256()), 32), SHA256())
    signed = {"input": b64(MESSAGE), "signature": results[0]["signature"]}
    verdicts = [transit.write(f"verify/{RSA}", **signed, salt_length=s)["valid"] for s in ("auto", 32, 31)]
    assert verdicts == [True, True, False]
    assert not transit.write(f"verify/{RSA}", **signed, signature_algorithm="pkcs1v15")["valid"]


def test_transit_signs_a_digest_info_and_nothing_raw(transit: Transit, rsa_key: RSAPublicKey) -> None:
    options = {"prehashed": True, "signature_algorithm": "pkcs1v15"}
    signature = transit.write(f"sign/{RSA}/none", input=b64(DIGEST_INFO), **options)["signature"]
    rsa_key.verify(payload(signature), MESSAGE, PKCS1v15(), SHA256())
    for data in (DIGEST_INFO[19:], DIGEST_INFO + b"\0"):
        with pytest.raises(RuntimeError, match=r"^400 .*DigestInfo"):
            transit.write(f"sign/{RSA}", input=b64(data), hash_algorithm="none", **options)


@pytest.mark.parametrize(
    ("path", "body", "reason"),
    [
        ("keys/new-rsa", {"type": "rsa-3072"}, "quorate key create new-rsa --purpose sign --suite rsa-3072"),
        (f"keys/{RSA}", {"type": "ed25519"}, "exists with the type rsa-2048"),
        (f"keys/{RSA}", {"type": "rsa-4096"}, "exists with the type rsa-2048"),
        (f"keys/{RSA}/rotate", {}, "makes no version of an RSA key"),
        (f"encrypt/{RSA}", {"plaintext": "AAAA"}, "RSA keys only sign"),
        (f"decrypt/{RSA}", {"ciphertext": "vault:v1:AAAA"}, "RSA keys only sign"),
        (f"sign/{RSA}/sha2-224", {"input": "AAAA"}, "sha2-256, sha2-384 or sha2-512"),
        (f"sign/{RSA}", {"input": "AAAA", "hash_algorithm": "none"}, "requires both"),
        (f"sign/{RSA}", {"input": "AAAA", "signature_algorithm": "raw"}, "pss or pkcs1v15"),
        (f"sign/{RSA}", {"input": "AAAA", "salt_length": 223}, "at most 222"),
    ],
)
def test_transit_refuses_by_name(transit: Transit, path: str, body: dict[str, Any], reason: str) -> None:
    response = transit.request("PUT", path, body)
    assert response.status_code == 400 and reason in response.text, response.text


def test_aws_signs_with_six_algorithms(kms: Any, rsa_key: RSAPublicKey) -> None:
    public = kms.get_public_key(KeyId=RSA)
    described = kms.describe_key(KeyId=RSA)["KeyMetadata"]
    assert load_der_public_key(public["PublicKey"]) == rsa_key
    assert public["KeySpec"] == described["KeySpec"] == "RSA_2048"
    assert public["SigningAlgorithms"] == described["SigningAlgorithms"]
    assert len(set(public["SigningAlgorithms"])) == 6
    for name in public["SigningAlgorithms"]:
        algorithm = {"256": SHA256, "384": SHA384, "512": SHA512}[name[-3:]]()
        padding = PSS(MGF1(algorithm), algorithm.digest_size) if "PSS" in name else PKCS1v15()
        common = {"KeyId": RSA, "SigningAlgorithm": name}
        for data, kind in ((MESSAGE, "RAW"), (hashlib.new(algorithm.name, MESSAGE).digest(), "DIGEST")):
            signature = kms.sign(Message=data, MessageType=kind, **common)["Signature"]
            rsa_key.verify(signature, MESSAGE, padding, algorithm)
            assert kms.verify(Message=data, MessageType=kind, Signature=signature, **common)["SignatureValid"]
        with pytest.raises(ClientError, match="KMSInvalidSignatureException"):
            kms.verify(Message=b"other", Signature=signature, **common)


def test_aws_refuses_by_name(kms: Any) -> None:
    with pytest.raises(ClientError, match=r"UnsupportedOperationException.*--suite rsa-4096"):
        kms.create_key(KeySpec="RSA_4096", KeyUsage="SIGN_VERIFY")
    with pytest.raises(ClientError, match=r"InvalidKeyUsageException.*RSA keys only sign"):
        kms.decrypt(KeyId=RSA, CiphertextBlob=bytes(256), EncryptionAlgorithm="RSAES_OAEP_SHA_256")
    with pytest.raises(ClientError, match=r"InvalidKeyUsageException.*RSASSA_PSS_SHA_256"):
        kms.sign(KeyId=RSA, Message=MESSAGE, SigningAlgorithm="ED25519_SHA_512")
    with pytest.raises(ClientError, match=r"ValidationException.*32 bytes"):
        kms.sign(KeyId=RSA, Message=bytes(32), MessageType="DIGEST", SigningAlgorithm="RSASSA_PSS_SHA_384")


def test_api_signs_with_a_choice_of_padding(api: Any, rsa_key: RSAPublicKey) -> None:
    listed = next(key for key in api("list-signing-keys")["keys"] if key["name"] == RSA)
    assert listed["algorithm"] == "rsa-2048" and listed["publicKey"] == api("get-key", key=RSA)["publicKey"]
    assert [load_der_public_key(b64decode(listed[form])) for form in ("publicKey", "spki")] == [rsa_key] * 2
    plain = api("sign", key=RSA, message=b64(MESSAGE))["signature"]
    rsa_key.verify(b64decode(plain), MESSAGE, PKCS1v15(), SHA256())
    assert api("verify", key=RSA, message=b64(MESSAGE), signature=plain) == {"version": 1}
    pss = {"key": RSA, "hash": "sha512", "padding": "pss"}
    signature = api("sign-digest", digest=b64(hashlib.sha512(MESSAGE).digest()), **pss)["signature"]
    rsa_key.verify(b64decode(signature), MESSAGE, PSS(MGF1(SHA512()), 64), SHA512())
    signed = {"message": b64(MESSAGE), "signature": signature, **pss}
    assert api("verify-message", **signed, saltLength="auto") == {"version": 1}
    assert api("verify-message", **signed, saltLength="0")["error"] == "bad_signature"


def test_api_refuses_options_that_do_not_fit(api: Any, cluster: Cluster) -> None:
    for fields, reason in (
        ({"key": cluster.create_key("sign"), "padding": "pss"}, "for RSA keys only"),
        ({"key": RSA, "hash": "sha1"}, "hash must be"),
        ({"key": RSA, "padding": "none"}, "padding must be"),
        ({"key": RSA, "saltLength": "32"}, "needs the padding pss"),
        ({"key": RSA, "format": "der"}, "format must be raw"),
    ):
        answer = api("sign-message", message=b64(MESSAGE), **fields)
        assert answer["error"] == "invalid" and reason in answer["message"]
