"""The same requests to a real OpenBao and to the gateway get the same status and the same shape."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote, urlencode

import pytest
import requests
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.serialization import load_der_public_key, load_pem_public_key

from harness import PATIENCE, Cluster, Launcher, eventually, free_port, program
from transit_client import ROLE, TOKEN, Transit, b64, payload, start_gateway

PLAINTEXT = {"plaintext": "YQ=="}
INPUT = {"input": "YQ=="}
# Each server gets its own values in place of the words in capitals.
CIPHERTEXT = {"ciphertext": "vault:v1:CIPHERTEXT"}
SIGNED = {**INPUT, "signature": "vault:v1:SIGNATURE"}
MACED = {**INPUT, "hmac": "vault:v1:HMAC"}
JWS = {"marshaling_algorithm": "jws"}

SAME = [
    ("GET", "/sys/health", None),
    ("GET", "/sys/health?activecode=299", None),
    ("GET", "/sys/seal-status", None),
    ("GET", "/sys/nothing", None),
    ("GET", "/auth/token/lookup-self", None),
    ("PUT", "/auth/token/renew-self", None),
    ("POST", "/auth/approle/login", ROLE),
    ("POST", "/auth/approle/login", {**ROLE, "secret_id": "wrong"}),
    ("POST", "/auth/approle/login", {**ROLE, "role_id": "wrong"}),
    ("LIST", "keys", None),
    ("GET", "keys?list=true", None),
    ("GET", "keys?list=true&after=zzz", None),
    ("GET", "keys", None),
    *[("GET", f"keys/{name}", None) for name in ("cipher", "mac", "p256", "missing")],
    ("POST", "keys/cipher", {}),
    ("POST", "keys/missing", {"type": "rot13"}),
    ("POST", "keys/missing/rotate", None),
    ("DELETE", "keys/cipher", None),
    ("POST", "keys/cipher/config", {"min_decryption_version": 1, "deletion_allowed": False}),
    ("GET", "cache-config", None),
    ("GET", "/sys/mounts/transit/tune", None),
    ("PUT", "encrypt/cipher", {**PLAINTEXT, "unknown": 1}),
    *[("PUT", "hash/sha3-256", {"input": text}) for text in ("adba32==", "adba\r\n32==", "Ab3==")],
    ("GET", "export/encryption-key/cipher", None),
    *[
        ("GET", f"export/public-key/{rest}", None)
        for rest in (
            "p256",
            "p256/1",
            "p256/v1",
            "p256/latest",
            "p256/0",
            "p256/9",
            "p256?format=x",
            "missing",
        )
    ],
    ("PUT", "export/public-key/p256", None),
    ("GET", "nothing", None),
    *[(method, "encrypt/cipher", PLAINTEXT) for method in ("PUT", "POST", "GET")],
    *[("PUT", "encrypt/cipher", body) for body in (None, {}, "{", "[]", {"batch_input": []})],
    *[("PUT", "encrypt/cipher", {"plaintext": text}) for text in ("", "YQ", "YQ==\n", "!", [])],
    *[("PUT", "encrypt/cipher", {**PLAINTEXT, "key_version": v}) for v in (0, 1, "1", 9, -1, "x")],
    ("PUT", "encrypt/cipher", {**PLAINTEXT, "context": "!"}),
    ("PUT", "encrypt/cipher", {"batch_input": [PLAINTEXT, {**PLAINTEXT, "reference": "<ü>"}]}),
    ("PUT", "encrypt/cipher", {"batch_input": [PLAINTEXT, {"plaintext": "!"}]}),
    ("PUT", "encrypt/signer", PLAINTEXT),
    *[
        ("PUT", f"{operation}/cipher", body)
        for operation in ("decrypt", "rewrap")
        for body in (CIPHERTEXT, {}, {"batch_input": [CIPHERTEXT, {"ciphertext": "x"}]})
    ],
    *[
        ("PUT", "decrypt/cipher", {"ciphertext": text})
        for text in ("x", "vault:v1", "vault:vx:YQ==", "vault:v1:!", "vault:v1:YQ==", "vault:v9:CIPHERTEXT")
    ],
    *[
        ("PUT", "decrypt/cipher", {"batch_input": items, "partial_failure_response_code": 207})
        for items in ([CIPHERTEXT], [CIPHERTEXT, {"ciphertext": "x"}], [{"ciphertext": "x"}])
    ],
    ("PUT", "decrypt/cipher", {**CIPHERTEXT, "associated_data": "YQ=="}),
    ("PUT", "decrypt/other", CIPHERTEXT),
    ("PUT", "decrypt/missing", CIPHERTEXT),
    *[("PUT", f"datakey/{form}/cipher", None) for form in ("plaintext", "wrapped", "x")],
    *[("PUT", "datakey/plaintext/cipher", {"bits": bits}) for bits in (128, "512", 7)],
    *[("PUT", f"sign/{name}", INPUT) for name in ("signer", "signer/sha2-512", "cipher", "missing")],
    ("PUT", "sign/signer", {**INPUT, "marshaling_algorithm": "jws"}),
    ("PUT", "sign/signer", {"batch_input": [INPUT, {"input": "!"}, {}]}),
    *[("PUT", "verify/signer", body) for body in (SIGNED, {**SIGNED, "input": ""})],
    *[("PUT", "verify/signer", {**INPUT, "signature": s}) for s in ("x", "vault:v1:YQ==", "vault:v9:YQ==")],
    ("PUT", "verify/signer", {"batch_input": [SIGNED, {**INPUT, "signature": "x"}]}),
    ("POST", "keys/p256", {"type": "ecdsa-p256", "exportable": "false"}),
    ("PUT", "encrypt/p256", PLAINTEXT),
    ("PUT", "sign/p256", {**JWS, "batch_input": [INPUT, {"input": "!"}, INPUT]}),
    ("PUT", "sign/p256/none", INPUT),
    *[("PUT", "sign/p256", {**INPUT, option: "x"}) for option in ("hash_algorithm", "marshaling_algorithm")],
    *[("PUT", "sign/p256", {"input": b64(bytes(range(32))), "prehashed": flag}) for flag in ("no", 2, [])],
    ("POST", "keys/p256", {"type": "ecdsa-p256", "exportable": "FALSE"}),
    ("PUT", "verify/p256", {**INPUT, "signature": "vault:v1:YQ=="}),
    ("PUT", "verify/p256", {**INPUT, **JWS, "signature": "vault:v1:YQ"}),
    *[("PUT", f"hmac/{name}", INPUT) for name in ("mac", "mac/sha2-384", "mac/md5")],
    *[("PUT", "hmac/mac", body) for body in (None, {"batch_input": [INPUT, {"input": "!"}]})],
    *[
        ("PUT", "verify/mac", body)
        for body in (MACED, {**MACED, "input": ""}, {**INPUT, "hmac": "vault:v1:"})
    ],
    ("PUT", "verify/mac/sha2-512", MACED),
    ("PUT", "verify/mac", {"batch_input": [MACED, {**INPUT, "hmac": "x"}]}),
    *[("PUT", f"random{rest}", None) for rest in ("", "/5", "/0", "/999999", "/platform/4")],
    ("PUT", "random", {"bytes": 7, "format": "hex"}),
    *[("PUT", f"hash{rest}", INPUT) for rest in ("", "/sha2-224", "/sha2-384", "/md5")],
    ("PUT", "hash", {**INPUT, "algorithm": "sha2-512", "format": "base64"}),
]

# One story in a mount of its own, for a gateway with a mandate. LAST is the newest ciphertext or tag.
MANAGED = [
    ("LIST", "keys", None),
    ("POST", "/sys/mounts/story", {"type": "transit", "config": {"max_lease_ttl": "2h"}}),
    ("POST", "/sys/mounts/story", {"type": "transit"}),
    ("POST", "/sys/mounts/story/tune", {"description": "a", "default_lease_ttl": 60}),
    ("GET", "/sys/mounts/story/tune", None),
    ("LIST", "keys", None),
    *[("POST", "keys/a", body) for body in ({"auto_rotate_period": "1m"}, {"convergent_encryption": True})],
    ("POST", "keys/a", {"auto_rotate_period": "1d"}),
    ("POST", "encrypt/a", PLAINTEXT),
    *[("POST", "keys/a/rotate", None)] * 2,
    *[
        ("POST", "keys/a/config", {field: 4})
        for field in ("min_decryption_version", "min_encryption_version")
    ],
    ("POST", "keys/a/config", {"min_decryption_version": 2, "min_encryption_version": 1}),
    ("POST", "keys/a/config", {"min_decryption_version": 2}),
    ("POST", "decrypt/a", {"ciphertext": "LAST"}),
    ("POST", "keys/a/trim", {"min_available_version": 2}),
    ("POST", "keys/a/config", {"min_decryption_version": 1, "min_encryption_version": 3}),
    ("POST", "decrypt/a", {"ciphertext": "LAST"}),
    *[("POST", f"{route}/a", {**PLAINTEXT, "key_version": 2}) for route in ("encrypt", "datakey/wrapped")],
    *[("POST", "hmac/a", {**INPUT, "key_version": version}) for version in (2, 3)],
    ("POST", "verify/a", {**INPUT, "hmac": "LAST"}),
    ("POST", "keys/a/config", {"min_decryption_version": 2}),
    *[("POST", "keys/a/trim", {"min_available_version": version}) for version in (0, 3, 2, 1)],
    ("POST", "keys/a/config", {"min_decryption_version": 1}),
    ("DELETE", "keys/a/soft-delete", None),
    ("POST", "encrypt/a", PLAINTEXT),
    ("POST", "keys/a/soft-delete-restore", None),
    ("POST", "encrypt/a", PLAINTEXT),
    ("POST", "keys/a/config", {"deletion_allowed": True}),
    ("DELETE", "keys/a", None),
    ("GET", "keys/a", None),
    ("POST", "keys/a", {"type": "ecdsa-p256"}),
    ("POST", "encrypt/b", {**PLAINTEXT, "context": "YQ=="}),
    ("GET", "keys/b", None),
    ("POST", "encrypt/b", PLAINTEXT),
    ("POST", "config/keys", {"disable_upsert": True}),
    ("POST", "encrypt/c", PLAINTEXT),
    *[("POST", "cache-config", {"size": size}) for size in (5, 456)],
    ("GET", "cache-config", None),
    ("LIST", "keys?after=a", None),
]

# OpenBao answers each of these with 200, and a gateway without a mandate does not.
# docs/gateways/transit.md gives the reasons.
DIFFERENT = [
    ("encrypt/implicit", PLAINTEXT, 400, "encryption key not found"),
    ("keys/new", {}, 403, "quorate key create new --purpose wrap"),
    ("keys/other/rotate", {}, 403, "quorate key rotate other"),
    ("keys/other/config", {"deletion_allowed": True}, 400, "only operators"),
    ("keys/nist", {"type": "ecdsa-p256"}, 403, "--purpose sign --suite ecdsa-p256"),
    ("keys/large", {"type": "ecdsa-p384"}, 400, "no larger curves"),
    ("keys/p256", {"type": "ed25519"}, 400, "exists with the type ecdsa-p256"),
    ("sign/p256", {**INPUT, "prehashed": True}, 400, "prehashed input has"),
    ("sign/p256", {**INPUT, "hash_algorithm": "sha1"}, 400, "unsupported algorithm"),
    ("keys/same", {"derived": True, "convergent_encryption": True}, 400, "convergent_encryption"),
    ("keys/tenants", {"derived": True}, 400, "derived needs a mandate"),
    ("keys/other", {"derived": True}, 400, "exists without derived"),
    ("decrypt/cipher", {**CIPHERTEXT, "context": "YQ=="}, 400, "message authentication failed"),
    ("hmac/cipher", INPUT, 400, "does not support HMAC"),
    ("encrypt/cipher", {**PLAINTEXT, "context": "YQ==", "convergent_encryption": True}, 400, "needs a key"),
    ("hash/sha3-224", INPUT, 400, "unsupported algorithm"),
    ("verify/signer", {**SIGNED, **MACED}, 400, "provide one of"),
    ("sign/signer", {}, 400, "missing input"),
]


class Side:
    """One of the two servers, with a ciphertext, a signature and an HMAC of its own."""

    def __init__(self, transit: Transit) -> None:
        self.transit = transit
        self.values = {
            "HMAC": transit.write("hmac/mac", **INPUT)["hmac"],
            "SIGNATURE": transit.write("sign/signer", **INPUT)["signature"],
            "CIPHERTEXT": transit.write("encrypt/cipher", **PLAINTEXT)["ciphertext"],
        }

    def request(self, method: str, path: str, body: Any) -> requests.Response:
        if isinstance(body, dict):
            body = json.dumps(body)
            for word, value in self.values.items():
                body = body.replace(word, value.removeprefix("vault:v1:"))
        return self.transit.request(method, path, body)


@pytest.fixture(scope="module")
def openbao(module_launch: Launcher) -> Side:
    port = free_port()
    options = ("-dev-no-store-token", f"-dev-root-token-id={TOKEN}", f"-dev-listen-address=127.0.0.1:{port}")
    bao = Transit(module_launch.server(program("bao"), "server", "-dev", *options, endpoint=port))
    free_port()  # OpenBao takes the next port for its cluster.
    eventually(lambda: "Root Token" in bao.server.log())
    bao.write("/sys/mounts/transit", type="transit")
    bao.write("/sys/auth/approle", type="approle")
    bao.write("/auth/approle/role/web", role_id=ROLE["role_id"])
    bao.write("/auth/approle/role/web/custom-secret-id", secret_id=ROLE["secret_id"])
    bao.write("keys/cipher")
    bao.write("keys/other")
    bao.write("keys/signer", type="ed25519")
    bao.write("keys/p256", type="ecdsa-p256")
    bao.write("keys/mac", type="hmac", key_size=32)
    return Side(bao)


@pytest.fixture(scope="module")
def gateway(cluster: Cluster, module_launch: Launcher, curve_keys: None) -> Side:
    for name, purpose in {"cipher": "wrap", "other": "wrap", "signer": "sign", "mac": "derive"}.items():
        cluster.create_key(purpose, name)
    return Side(start_gateway(module_launch))


def shape(value: Any, name: str = "") -> Any:
    """Replaces values that must differ between the servers by their type or length."""
    if isinstance(value, dict):
        return {field: shape(item, field) for field, item in value.items()}
    if isinstance(value, list):
        return [shape(item) for item in (value[:1] if name == "keys" else value)]
    if name in ("plaintext", "signature", "hmac", "random_bytes", "request_id"):
        return len(value)
    if name in ("sum", "reference", "key_version", "latest_version", "name") or isinstance(value, bool):
        return value
    return type(value).__name__


@pytest.mark.parametrize(("method", "path", "body"), SAME)
def test_status_and_shape_match_openbao(
    openbao: Side, gateway: Side, method: str, path: str, body: Any
) -> None:
    expected = openbao.request(method, path, body)
    actual = gateway.request(method, path, body)
    assert actual.status_code == expected.status_code, (actual.text, expected.text)
    assert shape(actual.json()) == shape(expected.json())


@pytest.mark.large
def test_managed_keys_follow_openbao(cluster: Cluster, launch: Launcher, openbao: Side) -> None:
    def tell(transit: Transit) -> Iterator[tuple[str, int, Any]]:
        last = ""
        for method, path, body in MANAGED:
            text = json.dumps(body or {}).replace("LAST", last)
            response = transit.request(method, path if path[0] == "/" else f"/story/{path}", text)
            data = (response.json().get("data") if response.content else None) or {}
            last = data.get("ciphertext") or data.get("hmac") or last
            # Only the names of versions and the presence of these values can be equal.
            data["keys"] = list(data.get("keys", []))
            data |= {field: True for field in ("ciphertext", "hmac", "kdf") if field in data}
            yield f"{method} {path} {body}", response.status_code, data

    managed = start_gateway(launch, f"--key-prefix={cluster.give_mandate()}", "--key-manager=gateway=transit")
    steps = zip(tell(managed), tell(openbao.transit), strict=True)
    differences = [f"{actual}\n{expected}" for actual, expected in steps if actual != expected]
    assert not differences, "\n".join(differences)


@pytest.mark.parametrize(
    ("suffix", "options", "algorithm", "size"),
    [
        ("", {}, hashes.SHA256(), 5),
        ("", {}, hashes.SHA256(), 100_000),
        ("", JWS, hashes.SHA256(), 5),
        ("", {"algorithm": "sha2-512"}, hashes.SHA512(), 5),
        ("", {"hash_algorithm": "sha2-224", "algorithm": "sha2-512"}, hashes.SHA224(), 5),
        ("/sha2-512", {"hash_algorithm": "sha2-224"}, hashes.SHA512(), 5),
        ("", {"hash_algorithm": ""}, hashes.SHA256(), 5),
        ("", {"hash_algorithm": "", "algorithm": "sha2-512"}, hashes.SHA512(), 5),
        # This message has the length of a hash.
        ("", {"prehashed": "FALSE"}, hashes.SHA256(), 32),
        ("/sha2-384", {"prehashed": True}, hashes.SHA384(), 5),
        # The request of SPIRE's key manager.
        (
            "/none",
            {"prehashed": "true", "signature_algorithm": "pkcs1v15", "marshalling_algorithm": "asn1"},
            hashes.SHA256(),
            5,
        ),
    ],
)
def test_ecdsa_options_mean_the_same(
    openbao: Side,
    gateway: Side,
    suffix: str,
    options: dict[str, Any],
    algorithm: hashes.HashAlgorithm,
    size: int,
) -> None:
    message = b"m" * size
    is_prehashed = options.get("prehashed") in (True, "true")
    data = hashlib.new(algorithm.name, message).digest() if is_prehashed else message
    for transit in (openbao.transit, gateway.transit):
        text = transit.write(f"sign/p256{suffix}", input=b64(data), **options)["signature"]
        if options is JWS:
            raw = base64.urlsafe_b64decode(text.removeprefix("vault:v1:") + "==")
            signature = encode_dss_signature(int.from_bytes(raw[:32]), int.from_bytes(raw[32:]))
        else:
            signature = payload(text)
        pem = transit.request("GET", "keys/p256").json()["data"]["keys"]["1"]["public_key"]
        load_pem_public_key(pem.encode()).verify(signature, message, ECDSA(algorithm))
        items = [{"input": b64(signed), "signature": text} for signed in (data, b"x" * len(data))]
        rows = transit.write(f"verify/p256{suffix}", batch_input=items, **options)["batch_results"]
        assert [row["valid"] for row in rows] == [True, False]


@pytest.mark.parametrize(
    ("name", "format"),
    [("signer", "raw"), *((name, format) for name in ("signer", "p256") for format in ("", "der", "pem"))],
)
def test_public_keys_are_exported_in_the_same_form(
    openbao: Side, gateway: Side, name: str, format: str
) -> None:
    forms = []
    for side in (openbao, gateway):
        data = side.request("GET", f"export/public-key/{name}?format={format}", None).json()["data"]
        text = data["keys"]["1"]
        if text.startswith("-----"):
            public = load_pem_public_key(text.encode())
        else:
            raw = base64.b64decode(text)
            public = Ed25519PublicKey.from_public_bytes(raw) if len(raw) == 32 else load_der_public_key(raw)
        signature = payload(side.transit.write(f"sign/{name}", **INPUT)["signature"])
        public.verify(signature, b"a", *([ECDSA(hashes.SHA256())] if name == "p256" else []))
        forms.append((data["name"], data["type"], len(text), text.count("\n")))
    assert forms[0] == forms[1]


FORM = "application/x-www-form-urlencoded"


@pytest.mark.parametrize(
    ("path", "content_type", "body"),
    [
        # Apache Arrow's sample client for Parquet sends the first two.
        ("transit/encrypt/cipher", FORM, "plaintext=%2B%2F8%3D"),
        ("transit/decrypt/cipher", FORM, "ciphertext=vault%3Av1%3ACIPHERTEXT"),
        ("auth/approle/login", FORM, urlencode(ROLE)),
        ("transit/hash", f"{FORM.upper()}; charset=utf-8", "input=%2b/8=&&format=base64&"),
        *[
            ("transit/hash", FORM, f"input={text}")
            for text in ("", "+/8=", "%", "%zz", "YQ==;", "YQ&input===")
        ],
        *[("transit/hash", FORM, body) for body in (' \n{"input": "YQ=="}', "[]", "input")],
        *[("transit/hash", other, "input=YQ==") for other in ("application/json", "text/plain", None)],
    ],
)
def test_forms_are_read_as_openbao_does(
    openbao: Side, gateway: Side, path: str, content_type: str | None, body: str
) -> None:
    answers = []
    for side in (openbao, gateway):
        data = body.replace("CIPHERTEXT", quote(side.values["CIPHERTEXT"].removeprefix("vault:v1:")))
        headers = {"X-Vault-Token": TOKEN, "Content-Type": content_type}
        response = requests.post(f"{side.transit.url}/v1/{path}", data, headers=headers, timeout=PATIENCE)
        answers.append((response.status_code, shape(response.json())))
    assert answers[1] == answers[0]


def test_tokens_have_openbaos_rights(openbao: Side, gateway: Side) -> None:
    def statuses(transit: Transit, path: str, body: dict[str, Any]) -> Iterator[tuple[str, int]]:
        caller, sibling = (transit.request("POST", path, body).json()["auth"] for _ in range(2))
        accessor = {"accessor": sibling["accessor"]}
        calls = [("POST", f"/auth/token/{verb}-accessor", accessor) for verb in ("lookup", "renew", "revoke")]
        # The tokens of a login stand for a role with policies of its own.
        if body != ROLE:
            calls += [("POST", "encrypt/cipher", PLAINTEXT), ("GET", "keys/cipher", None)]
            calls += [("GET", "/sys/mounts", None), ("POST", "/auth/token/create", {"ttl": "1m"})]
            calls += [("POST", "/auth/token/lookup", {"token": TOKEN})]
        calls += [("GET", "/auth/token/lookup-self", None)]
        calls += [("POST", f"/auth/token/{verb}-self", None) for verb in ("renew", "revoke")]
        for method, route, fields in calls:
            yield route, transit.request(method, route, fields, caller["client_token"]).status_code

    for path, body, expected in (
        ("/auth/token/create", {"policies": ["default"], "ttl": "1h"}, 403),
        ("/auth/token/create", {"policies": ["default", "root"], "ttl": "1h"}, 200),
        ("/auth/token/create", {"ttl": "1h"}, 200),
        ("/auth/approle/login", ROLE, 403),
    ):
        actual = list(statuses(gateway.transit, path, body))
        assert actual == list(statuses(openbao.transit, path, body)) and actual[0][1] == expected


def test_signing_keys_differ_only_in_derivation(openbao: Side, gateway: Side) -> None:
    expected = openbao.request("GET", "keys/signer", None).json()
    expected["data"]["supports_derivation"] = False
    assert shape(gateway.request("GET", "keys/signer", None).json()) == shape(expected)


@pytest.mark.parametrize("token", ["", "wrong"])
def test_bad_tokens_get_the_same_answer(openbao: Side, gateway: Side, token: str) -> None:
    for side in (openbao, gateway):
        response = side.transit.request("PUT", "encrypt/cipher", PLAINTEXT, token)
        assert (response.status_code, response.json()) == (403, {"errors": ["permission denied"]})


@pytest.mark.parametrize(("path", "body", "status", "text"), DIFFERENT)
def test_differences_are_refused_by_name(
    openbao: Side, gateway: Side, path: str, body: Any, status: int, text: str
) -> None:
    assert openbao.request("PUT", path, body).status_code == 200
    response = gateway.request("PUT", path, body)
    assert response.status_code == status
    assert text in response.text
