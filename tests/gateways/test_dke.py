"""Microsoft's Double Key Encryption. OpenSSL encrypts as Office would, and the tests sign Entra's tokens."""

from __future__ import annotations

import base64
import hashlib
import json
import signal
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import requests
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey, RSAPublicKey

from harness import BIN, RSA, Cluster, Launcher, eventually, free_port, run, write_secret
from identity_provider import IdentityProvider
from microsoft_clients import (
    ADA,
    DKE_URL,
    ISSUER,
    LOGGING,
    PADDINGS,
    Dke,
    bad_ciphertexts,
    import_key,
    log_lines,
)

KEY = "office/board"
SECRET = b"\0\xfb\xff the key of a document"
PARTNER = "https://sts.example/partner/"
FORMER_ID = "DCE1CC21-FF9B-4424-8FF4-9914BD19A1BE"
ONLY_ADA = f'allow = [{{ issuer = "{ISSUER}", users = ["{ADA}"] }}]'
RULES = f"""
[keys.Board]
key = "{KEY}"
cache_days = 3
former_ids = {{ {FORMER_ID} = 1 }}
allow = [
    {{ issuer = "{ISSUER}", users = ["{ADA}", "kim@contoso.example", "scanner-id"] }},
    {{ issuer = "{ISSUER}", users = ["kim@contoso.example"], user_claim = "email" }},
    {{ issuer = "{ISSUER}", roles = ["Board.Read"], groups = ["directors"] }},
    {{ issuer = "{PARTNER}", users = ["pat@partner.example"] }},
]
[keys.strict]
key = "{KEY}"
allow = [{{ issuer = "{ISSUER}", users = ["{ADA}"], user_claim = "upn" }}]
[keys.closed]
key = "{KEY}"
cache_days = 0
allow = []
[keys.signs]
key = "{RSA}"
{ONLY_ADA}
"""
AUTHORIZE = "https://login.example/contoso/authorize"


@pytest.fixture(scope="module")
def private(cluster: Cluster) -> RSAPrivateKey:
    return import_key(cluster, KEY)


@pytest.fixture(scope="module")
def dke(module_launch: Launcher, private: RSAPrivateKey, rsa_key: object) -> Dke:
    return Dke.start(module_launch, RULES, f"--issuer={PARTNER}", f"--authorize-url={AUTHORIZE}")


def protect(public: RSAPublicKey) -> bytes:
    return public.encrypt(SECRET, PADDINGS["RSA-OAEP-256"])


def opens(response: requests.Response) -> bool:
    assert response.ok, response.text
    return response.json() == {"value": base64.b64encode(SECRET).decode()}


def uses(cluster: Cluster) -> list[dict[str, Any]]:
    return json.loads(cluster.operator("--output=json", "audit", "query", "--key", KEY))["uses"]


def refusal(dke: Dke, send: Callable[[], requests.Response]) -> tuple[requests.Response, dict[str, str]]:
    """Returns a refusal with its one line in the log."""
    before = len(log_lines(dke.server))
    response = send()
    assert response.json().keys() == {"code", "message"}
    [line] = log_lines(dke.server)[before:]
    return response, line


def test_public_key_has_the_reference_form(dke: Dke, private: RSAPrivateKey) -> None:
    modulus = private.public_key().public_numbers().n.to_bytes(256)
    # Documents store this id, so its form is pinned.
    guid = bytearray((1).to_bytes(4) + hashlib.sha256(modulus).digest()[:12])
    guid[6], guid[8] = guid[6] & 0x0F | 0x80, guid[8] & 0x3F | 0x80
    key = {"kty": "RSA", "n": base64.b64encode(modulus).decode(), "e": 65537, "alg": "RS256"}
    body = dke.request("GET", "/Board", headers={"Host": "another.example"}).json()
    assert body["key"] == key | {"kid": f"{DKE_URL}/Board/{uuid.UUID(bytes=bytes(guid))}"}
    end = datetime.strptime(body["cache"]["exp"], "%Y-%m-%dT%H:%M:%S").replace(tzinfo=UTC)
    assert abs(end - datetime.now(UTC) - timedelta(days=3)) < timedelta(minutes=5)
    assert dke.request("GET", "/closed/").json().keys() == {"key"}


def test_request_without_a_token_gets_the_challenge(dke: Dke) -> None:
    response, line = refusal(dke, partial(dke.request, "POST", f"{dke.public_key('Board')[0]}/Decrypt"))
    assert response.status_code == 401 and line["caller"] == "unknown"
    challenge = f'Bearer resource="{DKE_URL}", authorization="{AUTHORIZE}", realm="{DKE_URL}"'
    assert response.headers["WWW-Authenticate"] == challenge
    assert (response.headers["resource"], response.headers["authorization"]) == (DKE_URL, AUTHORIZE)


def test_admitted_users_decrypt_and_nodes_log_them(cluster: Cluster, dke: Dke) -> None:
    kid, public = dke.public_key("Board")
    cases = (
        (
            {"upn": "Ada@Contoso.example", "oid": "7", "appid": "word"},
            ADA,
            {"object-id": "7", "application": "word"},
        ),
        ({"email": "kim@contoso.example", "aud": f"{DKE_URL}/"}, "kim@contoso.example", {}),
        ({"oid": "scanner-id"}, "scanner-id", {"object-id": "scanner-id"}),
        ({"upn": "bo\n\x1b[2j", "roles": ["Other", "Board.Read"]}, "bo\n\x1b[2j", {"role": "Board.Read"}),
        ({"email": ADA, "oid": "8", "roles": ["Board.Read"]}, "8", {"object-id": "8", "role": "Board.Read"}),
        ({"upn": "cy", "groups": ["staff", "directors"]}, "cy", {"group": "directors"}),
        ({"upn": "pat@partner.example", "iss": PARTNER}, "pat@partner.example", {"issuer": PARTNER}),
    )
    before = len(uses(cluster))
    for claims, _, _ in cases:
        assert opens(dke.decrypt(kid, protect(public), dke.entra.token(**claims)))
    # One use for each call, and no other.
    for use, (_, user, more) in zip(uses(cluster)[before:], cases, strict=True):
        expected = {f"dke.{name}": value for name, value in ({"user": user, "issuer": ISSUER} | more).items()}
        assert use["claims"] == expected | {"gateway": "dke"}
    text = cluster.operator("audit", "query", "--key", KEY).decode()
    assert ADA in text and "\x1b" not in text
    assert opens(dke.decrypt(f"/Board/{FORMER_ID}", protect(public)))
    assert opens(dke.decrypt(f"/Board/{kid[-36:].upper()}", protect(public)))


def test_each_broken_rule_is_refused_and_logged(cluster: Cluster, dke: Dke) -> None:
    kid, public = dke.public_key("Board")
    ciphertext, guid = protect(public), kid[-36:]

    def user(**claims: object) -> partial:
        return partial(dke.decrypt, kid, ciphertext, dke.entra.token(**{"upn": ADA} | claims))

    before = len(uses(cluster))
    forged = IdentityProvider(ISSUER, DKE_URL).token(upn=ADA)
    for send, status, cause in (
        (user(exp=1), 401, "expired"),
        (user(exp=None), 401, "exp"),
        (user(nbf=2**33), 401, "not valid for another"),
        (user(header={"alg": "none"}), 401, "not signed"),
        (user(header={"alg": "HS256"}), 401, "not signed"),
        (user(aud="https://aadrm.example"), 401, "audience"),
        (user(iss="https://sts.example/stranger/"), 401, "no provider"),
        (user(padding="a" * 16_384), 401, "16 KiB"),
        (partial(dke.decrypt, kid, ciphertext, forged), 401, "signature"),
        (user(upn=None), 400, "no `upn`"),
        (user(upn="eve@contoso.example"), 403, "no rule"),
        (user(upn="\N{KELVIN SIGN}im@contoso.example"), 403, "no rule"),
        (user(upn="eve", email=ADA, email_verified=False), 403, "no rule"),
        (user(upn=None, email=ADA, email_verified=False), 403, "`email_verified` is false"),
        (user(upn="eve", preferred_username=ADA, name=ADA), 403, "no rule"),
        (user(upn="eve", roles=["board.read", "directors"], groups=["Board.Read"]), 403, "no rule"),
        (user(upn="eve", _claim_names={"groups": "src1"}), 403, "too many groups"),
        (user(iss=PARTNER, email=ADA, roles=["Board.Read"], groups=["directors"]), 403, "no rule"),
        (partial(dke.decrypt, f"/closed/{guid}", ciphertext), 403, "no rule"),
        (partial(dke.decrypt, kid, ciphertext, alg="RSA-OAEP"), 400, "unsupported algorithm"),
        (partial(dke.decrypt, kid, ciphertext, alg=None), 400, "not valid"),
        (partial(dke.decrypt, kid, ciphertext, value="-_-_"), 400, "Base64"),
        (partial(dke.decrypt, kid, bytes(16_384)), 400, "at most 16384 bytes"),
        (partial(dke.decrypt, f"/Board/{uuid.UUID(int=2**127)}", ciphertext), 400, "former_ids"),
        (partial(dke.decrypt, f"/Board/{uuid.UUID(int=2**96)}", ciphertext), 400, "no version with the id"),
        (partial(dke.decrypt, f"/Board/00000009{guid[8:]}", ciphertext), 400, KEY),
        (partial(dke.decrypt, f"/{RSA}/{guid}", ciphertext), 400, "no key is served"),
        (partial(dke.decrypt, f"/signs/{guid}", ciphertext), 403, "to sign"),
        (partial(dke.request, "GET", "/signs"), 403, "to sign"),
        (partial(dke.request, "GET", "/board"), 400, "case-sensitive"),
        (partial(dke.request, "GET", f"{kid}/decrypt"), 404, "GET /Board/"),
    ):
        response, line = refusal(dke, send)
        assert response.status_code == status and cause in line["error"], (send, line)
        assert ('error="invalid_token"' in response.headers.get("WWW-Authenticate", "")) == (status == 401)
        assert cause != "no rule" or line["caller"].startswith("user ")
    assert len(uses(cluster)) == before, "a refused request has reached the nodes"
    assert dke.token.split(".")[2] not in dke.server.log()


def test_rule_chooses_the_claim_that_names_its_users(dke: Dke) -> None:
    eve = dke.entra.token(upn="eve@contoso.example", email=ADA)
    kid, public = dke.public_key("strict")
    assert opens(dke.decrypt(kid, protect(public)))
    assert dke.decrypt(kid, protect(public), eve).status_code == 403
    unstated = dke.decrypt(dke.public_key("Board")[0], protect(public), eve)
    assert unstated.status_code == 403 and "user_claim" in unstated.text


def test_bad_ciphertexts_have_one_error(dke: Dke) -> None:
    kid, public = dke.public_key("Board")
    refusals = (refusal(dke, partial(dke.decrypt, kid, blob)) for blob in bad_ciphertexts(public))
    [(status, _, _)] = {(response.status_code, response.text, line["error"]) for response, line in refusals}
    assert status == 400


def test_replicas_follow_versions_rules_and_states(cluster: Cluster, launch: Launcher) -> None:
    key = "office-rotated"
    import_key(cluster, key)
    rules, url = f"[keys.{key}]\n{ONLY_ADA}", f"{DKE_URL}/keys/"
    first = Dke.start(launch, rules, "--refresh-ms=100", url=url)
    second = Dke.start(launch, rules, "--refresh-ms=60000", url=url, entra=first.entra)
    old_id, old = second.public_key(f"keys/{key}")
    cluster.rotate(key)
    eventually(lambda: first.public_key(f"keys/{key}")[0] != old_id)
    new_id, new = first.public_key(f"keys/{key}")
    for replica in (first, second):
        assert opens(replica.decrypt(old_id, protect(old))) and opens(replica.decrypt(new_id, protect(new)))
    assert first.decrypt(new_id, protect(old)).status_code == 400

    write_secret(second.rules, f"[keys.{key}]\nallow = []")
    eventually(lambda: second.decrypt(new_id, protect(new)).status_code == 403)
    cluster.operator("key", "disable", key, "--version=1")
    assert first.decrypt(old_id, protect(old)).json()["code"] == "KeyDisabled"
    assert opens(first.decrypt(new_id, protect(new)))
    cluster.operator("freeze", "key", key, "--reason=test")
    response, line = refusal(first, partial(first.decrypt, new_id, protect(new)))
    assert response.status_code == 403 and "frozen" in line["error"] and line["caller"] == f"user {ADA}"
    cluster.operator("key", "disable", key)
    eventually(lambda: first.request("GET", f"/keys/{key}").json().get("code") == "KeyDisabled")


def test_provider_that_is_down_is_an_outage(launch: Launcher, dke: Dke) -> None:
    port, rules = (
        free_port(),
        write_secret(launch.path / "rules.toml", f'[keys.a]\nkey = "{KEY}"\n{ONLY_ADA}'),
    )
    flags = (f"--listen=127.0.0.1:{port}", f"--url={DKE_URL}", f"--rules-file={rules}", f"--issuer={ISSUER}")
    keys = f"--issuer-keys-url=http://127.0.0.1:{free_port()}/keys"
    alone = Dke(launch.gateway("dke", *flags, keys, *LOGGING, endpoint=port), rules, dke.entra)
    kid, public = alone.public_key("a")
    response, line = refusal(alone, partial(alone.decrypt, kid, protect(public)))
    assert response.status_code == 503 and "cannot fetch the keys" in line["error"]


@pytest.mark.large
def test_silent_node_passes_and_outage_shows(cluster: Cluster, dke: Dke) -> None:
    kid, public = dke.public_key("Board")
    for node in cluster.nodes.values():
        assert node.process
        node.process.send_signal(signal.SIGSTOP)
        try:
            assert opens(dke.decrypt(kid, protect(public)))
        finally:
            node.process.send_signal(signal.SIGCONT)
    with cluster.quorum_lost():
        response, line = refusal(dke, partial(dke.decrypt, kid, protect(public)))
        assert (response.status_code, line["outcome"]) == (503, "unavailable") and "node" not in response.text
        assert dke.public_key("Board") == (kid, public)
    eventually(lambda: opens(dke.decrypt(kid, protect(public))))


def test_unsafe_or_mistyped_settings_stop_the_start(cluster: Cluster, dke: Dke, tmp_path: Path) -> None:
    good, url = f"[keys.a]\n{ONLY_ADA}", f"--url={DKE_URL}"
    command = (BIN / "quorate-gateway", "dke", "--home", cluster.home, "--listen=127.0.0.1:0")
    command += (f"--issuer={ISSUER}", f"--issuer-keys-file={dke.entra.keys_file(tmp_path)}")
    for rules, flags, cause in (
        (good, ["--url=http://dke.example"], "--url must be https://"),
        (good, [url, "--audience=https://aadrm.com/"], "your own application's"),
        (good, [url, '--authorize-url=https://a.example/"'], "--authorize-url"),
        ("[keys.a]", [url], "missing field `allow`"),
        ("[keys.a]\nallow = [{ user = ['a'] }]", [url], "unknown field `user`"),
        ("[keys.a]\nallow = [{ users = ['*@a.example'] }]", [url], "has *"),
        ("[keys.a]\nallow = [{ users = ['a@a.example, b@a.example'] }]", [url], "a comma"),
        ("[keys.a]\nallow = [{ users = ['a'] }]", [url, f"--issuer={PARTNER}"], "each rule needs `issuer`"),
        (f"[keys.a]\nallow = [{{ issuer = '{ISSUER[:-1]}' }}]", [url], "final slash"),
        ("[keys.'a/b']\nallow = []", [url], "a name in URLs"),
        ("[keys.a]\nallow = []\nformer_ids = { x = 0 }", [url], "a version from 1"),
    ):
        result = run(*command, *flags, "--rules-file", write_secret(tmp_path / "rules", rules), check=False)
        assert result.returncode == 78 and cause in result.stderr.decode(), result.stderr
