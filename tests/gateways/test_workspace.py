"""The key service of Google Workspace: its calls, each rule of Google's guide, and what the logs show."""

from __future__ import annotations

import base64
import json
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import requests
from drive_cse_upload._cse_kacls_client import CseKaclsClient

from harness import BIN, PATIENCE, RSA, Cluster, Launcher, eventually, free_port, run
from identity_provider import IdentityProvider
from workspace_client import (
    ADMIN,
    COMPANY,
    DOCUMENT,
    GOOGLE,
    KEY,
    USER,
    KeyService,
    access_file,
    provider_entry,
)

ORIGIN = "https://client-side-encryption.google.com"
PARTNER = IdentityProvider("https://sso.partner.test", "workspace")
PERIMETERS = f"[perimeters.eu]\ngroups = 'eu'\niss = '{COMPANY.issuer}'\n"
OPEN_EU = "[perimeters.eu]\n"
IN_EU = {"groups": ["staff", "eu"]}
HOSTILE = "<b>\"'\n\x00\x1b[2J\u202e\\ forged=line"


@pytest.fixture(scope="module")
def door(cluster: Cluster, module_launch: Launcher) -> KeyService:
    def entry(provider: IdentityProvider, **settings: Any) -> str:
        return provider_entry("identity_provider", provider, module_launch.path, **settings)

    absent = IdentityProvider("https://down.test", "workspace")
    extra = entry(PARTNER, domains=["partner.test"], guests=True) + "claims = { email_verified = true }\n"
    extra += entry(absent, domains=["down.test"], keys_url=f"http://127.0.0.1:{free_port()}/keys")
    # Refusals beyond a caller's budget of lines have this level.
    log = "--log-filter=info,quorate_gateway::base::door=debug"
    return KeyService(module_launch, cluster.create_key("wrap"), log, extra=extra + PERIMETERS)


@pytest.fixture(scope="module")
def wrapped(door: KeyService) -> str:
    return door.wrap()


def uses(cluster: Cluster, key: str) -> list[dict[str, Any]]:
    return json.loads(cluster.operator("--output=json", "audit", "query", "--key", key))["uses"]


def assert_refused(door: KeyService, response: requests.Response, status: int, words: str) -> None:
    error = response.json()
    assert (response.status_code, error["code"]) == (status, status), error
    assert set(error) == {"code", "message", "details"} and words in error["message"], error
    last = [line for line in door.server.log().splitlines() if "request failed" in line][-1]
    assert words in last and f'outcome="{error["details"]}"' in last, last


def test_googles_client_works_unchanged(door: KeyService) -> None:
    client, token = CseKaclsClient(), COMPANY.token(email=ADMIN, **IN_EU)
    wrapped = client.privileged_wrap(KEY, DOCUMENT, token, door.url, "eu")
    assert client.privileged_unwrap(wrapped, DOCUMENT, token, door.url) == KEY
    assert door.unwrap(wrapped, user=IN_EU) == KEY
    expected = client.resource_key_hash(base64.b64decode(KEY), DOCUMENT, "eu")
    assert door("digest", wrapped_key=wrapped) == {"resource_key_hash": expected}
    with pytest.raises(RuntimeError, match="administrators"):
        client.privileged_unwrap(wrapped, DOCUMENT, COMPANY.token(email=USER), door.url)


def test_status_lists_the_calls(door: KeyService) -> None:
    status = eventually(lambda: (response := door.get("status")).ok and response.json())
    assert status["server_type"] == "KACLS"
    assert status["operations_supported"] == [
        "wrap",
        "unwrap",
        "privilegedwrap",
        "privilegedunwrap",
        "digest",
    ]


def partner(**claims: Any) -> dict[str, str]:
    return {"authentication": PARTNER.token(**{"email_verified": True} | claims)}


def test_permitted_forms_pass(door: KeyService, wrapped: str) -> None:
    guest = {"email": "ann@guest.test"}
    for changes in [
        {"user": {"email": "KIM@example.com"}, "google": {"email": "kim@EXAMPLE.com"}},
        {"user": {"email": "k.lee@sso.test", "google_email": USER}},
        {"user": {"aud": ["other", "workspace"]}, "google": {"role": "writer", "email_type": "google"}},
        {"google": {"kacls_url": door.url + "/"}, "reason": None, "later_field": 1},
        {"google": guest | {"email_type": "google-visitor"}, **partner(**guest)},
        {"google": guest | {"email_type": "customer-idp"}, **partner(**guest)},
        {"user": {"delegated_to": "Room", "resource_name": DOCUMENT}, "google": {"delegated_to": "room"}},
        {"reason": "\ud800" * 341},
        {"reason": "\x01" * 1024},
    ]:
        assert door.unwrap(wrapped, **changes) == KEY, changes
    longest, key = {"resource_name": "é" * 64}, base64.b64encode(bytes(128)).decode()
    assert door.unwrap(door.wrap(google=longest | {"role": "upgrader"}, key=key), google=longest) == key


def token_cases(field: str, side: str, signer: IdentityProvider) -> list[tuple[dict[str, Any], int, str]]:
    forger = IdentityProvider(signer.issuer, signer.audience)
    return [
        ({field: None}, 401, f"{field} is missing"),
        ({field: "a.b.c"}, 401, f"{field}: the token is no JSON web token"),
        ({field: forger.token(email=USER)}, 401, f"{field}: the token's signature is invalid"),
        ({side: {"header": {"alg": "none"}}}, 401, f"{field}: the token is not signed"),
        ({side: {"header": {"alg": "HS256"}}}, 401, f"{field}: the token is not signed"),
        ({side: {"iss": "https://other.test"}}, 401, f"{field}: the token's `iss` is no provider"),
        ({side: {"iss": "https://o\u2024test\n"}}, 401, "settings, got https://o?test?"),
        ({side: {"aud": "other"}}, 401, f"{field}: the token's `aud`"),
        ({side: {"aud": "api://other"}}, 401, "settings, got api://other"),
        ({side: {"exp": 1}}, 401, f"{field}: the token expired"),
        ({side: {"exp": None}}, 401, f"{field}: the token is no JSON web token"),
        ({side: {"iat": 2**33}}, 401, f"{field}: the token is not valid for another"),
        ({side: {"email": None}}, 401, f"{field}: the token needs `email`"),
        ({side: {"padding": "a" * 16384}}, 401, "at most 16 KiB"),
    ]


def test_each_rule_about_the_two_tokens_holds(door: KeyService, wrapped: str) -> None:
    delegated = {"delegated_to": "room", "resource_name": DOCUMENT}
    room = {"delegated_to": "room"}
    cases = [
        *token_cases("authentication", "user", COMPANY),
        *token_cases("authorization", "google", GOOGLE),
        ({"authentication": door.body("wrap")["authorization"]}, 401, "`iss` is no provider"),
        ({"authorization": COMPANY.token(email=USER, role="writer")}, 401, "`iss` is no provider"),
        ({"user": {"iss": COMPANY.issuer + "/"}}, 401, "final slash"),
        ({"user": {"iss": "https://down.test"}}, 503, "cannot fetch the keys"),
        ({"user": {"email": "eve@example.com"}}, 403, "for another user"),
        ({"user": {"email": "\u212aim@example.com"}}, 403, "for another user"),
        ({"user": {"google_email": "eve@example.com"}}, 403, "for another user"),
        ({"user": {"google_email": [USER]}}, 401, "needs `google_email`"),
        ({"user": {"email": "a" * 321}}, 413, "email has at most 320"),
        ({"user": {"email_verified": False}}, 403, "`email_verified` is false"),
        ({"user": {"email_verified": "false", "google_email": USER}}, 403, "`email_verified` is false"),
        (partner(email=USER), 403, "`domains`"),
        (partner(email="bo@partner.test", email_verified=False), 403, "claim email_verified"),
        ({"google": {"email_type": "google-visitor"}}, 403, "is a guest"),
        ({"google": {"email_type": "customer-idp"}}, 403, "is a guest"),
        ({"google": {"email_type": "robot"}}, 403, "unknown email_type"),
        ({"user": delegated}, 403, "differ in `delegated_to`"),
        ({"user": delegated, "google": {"delegated_to": "hall"}}, 403, "differ in `delegated_to`"),
        ({"user": room, "google": room}, 401, "needs `resource_name`"),
        ({"user": delegated | {"resource_name": "2"}, "google": room}, 403, "delegation is for another"),
        ({"google": {"role": None}}, 401, "needs `role`"),
        ({"google": {"kacls_url": door.url + "0"}}, 403, "`kacls_url` is"),
        ({"google": {"kacls_url": None}}, 401, "needs `kacls_url`"),
        ({"google": {"resource_name": None}}, 401, "needs `resource_name`"),
        ({"google": {"resource_name": "é" * 65}}, 413, "resource_name has at most 128"),
        ({"google": {"perimeter_id": "p" * 129}}, 413, "perimeter_id has at most 128"),
        ({"reason": "é" * 513}, 413, "reason has at most 1024"),
        ({"reason": {"op": "read"}}, 400, "wrong type"),
        ({"padding": "a" * 65536}, 413, "at most 65536"),
    ]
    for call in ("wrap", "unwrap"):
        for changes, status, words in cases:
            assert_refused(door, door.attempt(call, wrapped_key=wrapped, **changes), status, words)
    assert "eyJ" not in door.server.log() and KEY not in door.server.log()


def edited(wrapped: str, old: bytes, new: bytes) -> str:
    blob = base64.b64decode(wrapped)
    assert old in blob
    return base64.b64encode(blob.replace(old, new, 1)).decode()


def test_each_rule_of_a_call_holds(door: KeyService, wrapped: str) -> None:
    in_eu = door.wrap(user=IN_EU, google={"perimeter_id": "eu"})
    other, tag = {"resource_name": DOCUMENT[:-1] + "2"}, base64.b64decode(wrapped)[-16:]
    moved = edited(wrapped, b"files/1", b"files/2")
    permitted = {
        "wrap": "writer upgrader",
        "unwrap": "reader writer",
        "digest": "verifier",
        "rewrap": "migrator",
    }
    roles = ("reader", "writer", "upgrader", "verifier", "migrator", "decrypter")
    cases: list[tuple[str, dict[str, Any], int, str]] = [
        *(
            (call, {"google": {"role": role}}, 403, f"{call} needs the role")
            for call in permitted
            for role in roles
            if role not in permitted[call].split()
        ),
        ("wrap", {"key": ""}, 400, "key is missing"),
        ("wrap", {"key": "?"}, 400, "not Base64"),
        ("wrap", {"key": base64.b64encode(bytes(129)).decode()}, 413, "key has at most 128"),
        ("wrap", {"google": {"perimeter_id": "eu"}}, 403, "claim groups"),
        ("wrap", {"google": {"perimeter_id": "us"}}, 403, "not in the access file"),
        ("unwrap", {"google": other}, 403, "another document"),
        ("unwrap", {"google": other, "wrapped_key": moved}, 400, "was changed"),
        ("unwrap", {"wrapped_key": in_eu}, 403, "claim groups"),
        ("unwrap", {"google": {"perimeter_id": "eu"}}, 403, "claim groups"),
        ("unwrap", {"wrapped_key": edited(in_eu, b"\x02eu", b"\x00")}, 400, "was changed"),
        ("unwrap", {"wrapped_key": edited(wrapped, tag, bytes(16))}, 400, "was changed"),
        ("unwrap", {"wrapped_key": edited(wrapped, b"\0\0\0\1", b"\0\0\0\7")}, 400, "was changed"),
        ("unwrap", {"wrapped_key": edited(wrapped, b"wrap-", b"warp-")}, 400, "under the key warp-"),
        ("unwrap", {"wrapped_key": edited(wrapped, b"QGWS\0\1", b"QGWS\0\2")}, 400, "later release"),
        ("unwrap", {"wrapped_key": "A" * 1372}, 413, "wrapped_key has at most"),
        ("unwrap", {"wrapped_key": None}, 400, "wrapped_key is missing"),
        ("digest", {"google": other}, 403, "another document"),
        ("digest", {"google": {"kacls_url": "https://other.test"}}, 403, "`kacls_url` is"),
        ("rewrap", {"original_kacls_url": door.url}, 403, "not in `migrate_from`"),
        ("privilegedwrap", {"resource_name": "n" * 129}, 413, "resource_name has at most"),
        ("privilegedwrap", {"perimeter_id": "eu"}, 403, "claim groups"),
        ("privilegedunwrap", other, 403, "another document"),
        ("privilegedunwrap", {"wrapped_key": in_eu}, 403, "claim groups"),
        ("delegate", {}, 501, "delegate is not served"),
        ("wrap/more", {}, 404, "no such call"),
        ("status", {}, 400, "is GET"),
    ]
    for call in ("privilegedwrap", "privilegedunwrap"):
        cases += [
            (call, {"user": {"email": USER}}, 403, "`administrators`"),
            (call, partner(email=ADMIN), 403, "`administrators`"),
            (call, {"user": {"delegated_to": "room", "resource_name": DOCUMENT}}, 403, "delegated token"),
            (call, {"user": {"exp": 1}}, 401, "expired"),
            (call, {"authentication": GOOGLE.token(email=ADMIN)}, 401, "`iss` is no provider"),
            (call, {"resource_name": None}, 400, "resource_name is missing"),
        ]
    for call in ("privatekeydecrypt", "privatekeysign", "privilegedprivatekeydecrypt", "wrapprivatekey"):
        cases.append((call, {}, 501, f"{call} is a call of Gmail"))
    for call, changes, status, words in cases:
        assert_refused(door, door.attempt(call, **{"wrapped_key": wrapped} | changes), status, words)


def test_only_stated_origins_pass(door: KeyService) -> None:
    asking = {"Access-Control-Request-Method": "POST", "Access-Control-Request-Headers": "content-type"}
    preflight = door.session.options(f"{door.address}/wrap", headers=asking | {"Origin": ORIGIN})
    assert preflight.headers["Access-Control-Allow-Headers"] == "content-type"
    answers = (
        preflight,
        door.post("wrap", door.body("wrap"), Origin=ORIGIN),
        door.post("wrap", {}, Origin=ORIGIN),
    )
    assert [answer.status_code for answer in answers] == [204, 200, 401]
    assert {answer.headers["Access-Control-Allow-Origin"] for answer in answers} == {ORIGIN}
    for origin in (ORIGIN + ".other.test", ORIGIN.replace("https", "http"), "null"):
        refused = door.post("wrap", door.body("wrap"), Origin=origin)
        assert_refused(door, refused, 403, f"the origin {origin} is not")
        assert "Access-Control-Allow-Origin" not in refused.headers


def test_logs_show_who_opened_a_document(cluster: Cluster, door: KeyService) -> None:
    named = {"resource_name": "minutes"}
    wrapped = door.wrap(google=named)
    door.unwrap(wrapped, google=named, reason=HOSTILE)
    door("privilegedunwrap", wrapped_key=wrapped, **named)
    door.wrap(google={"resource_name": "minutes-2"})
    query = ["audit", "query", "--key", door.key, "--claim", "workspace.document=minutes", "--output", "json"]
    found = json.loads(cluster.operator(*query))["uses"]
    assert all(use["context"] == {"quorate.workspace": "minutes"} for use in found)
    shown = [[use["claims"][f"workspace.{name}"] for name in ("call", "user", "privileged")] for use in found]
    # Each call is one use of the key.
    assert sorted(shown) == [["privilegedunwrap", ADMIN, "yes"], ["unwrap", USER, "no"], ["wrap", USER, "no"]]
    assert {use["claims"]["workspace.document"] for use in found} == {"minutes"}
    assert HOSTILE in [use["claims"]["workspace.reason"] for use in found]

    assert_refused(door, door.attempt("unwrap", wrapped_key=wrapped, reason=HOSTILE), 403, "another document")
    for text in (cluster.operator("audit", "query", "--key", door.key).decode(), door.server.log()):
        [line] = [line for line in text.split("\n") if "forged=line" in line]
        assert USER in line and "<b>" in line and not re.search("[\x00-\x1f\u202e]", line)


def test_replicas_share_a_rotated_hybrid_key(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_hybrid_key("wrap")
    first = KeyService(launch, key, "--refresh-ms=100")
    second = KeyService(launch, key, "--refresh-ms=60000", url=first.url)
    old = second.wrap()
    cluster.rotate(key)
    new = eventually(lambda: base64.b64decode(wrapped := first.wrap())[9] == 2 and wrapped)
    assert {door.unwrap(wrapped) for door in (first, second) for wrapped in (old, new)} == {KEY}
    cluster.operator("key", "disable", key)
    eventually(lambda: "disabled" in first.get("status").text)
    assert "disabled" in second.attempt("unwrap", wrapped_key=new).json()["message"]


def test_calls_pass_while_a_node_is_silent(cluster: Cluster, door: KeyService, wrapped: str) -> None:
    node = cluster.nodes[1].process
    assert node is not None
    node.send_signal(signal.SIGSTOP)
    try:
        assert door.unwrap(wrapped) == door.unwrap(door.wrap()) == KEY
    finally:
        node.send_signal(signal.SIGCONT)


def test_removed_administrator_is_refused_without_restart(launch: Launcher, door: KeyService) -> None:
    replica = KeyService(launch, door.key)
    replica("privilegedwrap")
    replica.access.write_text(replica.access.read_text().replace(ADMIN, USER))
    eventually(lambda: replica.attempt("privilegedwrap").status_code == 403)
    replica("privilegedwrap", user={"email": USER})


@pytest.mark.usefixtures("rsa_key")
def test_documents_move_between_two_services(cluster: Cluster, launch: Launcher, door: KeyService) -> None:
    port = free_port()
    third = IdentityProvider("", "kacls-migration")
    with third.serving() as third.issuer:
        new_urls = (f"http://127.0.0.1:{port}/v1", third.issuer)
        old = KeyService(
            launch, door.key, extra=OPEN_EU + "".join(f"[[migrate_to]]\nurl = '{u}'\n" for u in new_urls)
        )
        # The door answers 401 to a service that it does not list, and nothing listens at the last URL.
        old_urls = (old.url, door.url, f"http://127.0.0.1:{free_port()}")
        listed = OPEN_EU + "".join(f"[[migrate_from]]\nurl = '{url}'\n" for url in old_urls)
        new = KeyService(launch, cluster.create_key("wrap"), "--migration-key", RSA, extra=listed, port=port)
        # The old service has not found the new one's keys at its start, and would pause before a retry.
        old.server.restart()
        wrapped = old.wrap(google={"perimeter_id": "eu"})

        moved = new("rewrap", wrapped_key=wrapped, original_kacls_url=old.url)
        assert new.unwrap(moved["wrapped_key"]) == KEY
        assert [key["alg"] for key in new.get("certs").json()["keys"]] == ["RS256"]
        digests = (old("digest", wrapped_key=wrapped), new("digest", wrapped_key=moved["wrapped_key"]))
        assert [digest["resource_key_hash"] for digest in digests] == [moved["resource_key_hash"]] * 2
        [handed] = [use["claims"] for use in uses(cluster, old.key) if "workspace.service" in use["claims"]]
        assert (handed["workspace.service"], handed["workspace.privileged"]) == (new.url, "yes")

        for url, changes, status, words in [
            (old.url, {"google": {"resource_name": "2"}}, 403, "another document"),
            (old.url + "/other", {}, 403, "not in `migrate_from`"),
            (old_urls[1], {}, 403, "status 401"),
            (old_urls[2], {}, 503, "connection failed"),
        ]:
            refused = new.attempt("rewrap", wrapped_key=wrapped, original_kacls_url=url, **changes)
            assert_refused(new, refused, status, words)

        def as_service(call: str = "privilegedunwrap", **claims: Any) -> requests.Response:
            token = third.token(**{"kacls_url": old.url, "resource_name": DOCUMENT, "email": ADMIN} | claims)
            return old.attempt(call, wrapped_key=wrapped, authentication=token)

        assert as_service().json() == {"key": KEY, "perimeter_id": "eu"}
        assert_refused(old, as_service(kacls_url=new.url), 403, "`kacls_url` is")
        assert_refused(old, as_service(resource_name="2"), 403, "token is for another document")
        assert_refused(old, as_service(aud="workspace"), 401, "`aud`")
        assert_refused(old, as_service(exp=1), 401, "expired")
        assert_refused(old, as_service(iss=new.url), 401, "does not publish")
        for call in ("unwrap", "privilegedwrap"):
            assert_refused(old, as_service(call), 401, "`iss` is no provider")


def test_privileged_calls_need_approval(cluster: Cluster, launch: Launcher) -> None:
    key, gate = cluster.create_key("wrap"), cluster.create_key("sign")
    first = KeyService(launch, key, "--approval-key", gate)
    wrapped = first.wrap()
    assert_refused(first, first.attempt("privilegedunwrap", wrapped_key=wrapped), 500, "has no approvers")
    cluster.operator("key", "require-approval", gate, "--approver=operator-1")
    second = KeyService(launch, key, "--approval-key", gate, extra=OPEN_EU, url=first.url)

    def ask(door: KeyService, **changes: Any) -> str:
        refused = door.attempt("privilegedunwrap", wrapped_key=wrapped, **changes)
        assert_refused(door, refused, 403, "is pending")
        return re.findall("[0-9a-f]{64}", refused.text)[0]

    def approve(id: str) -> str:
        result = run(BIN / "quorate", "--home", cluster.path / "operator-1", "order", "approve", id, "--yes")
        return (result.stdout + result.stderr).decode()

    def pending() -> set[str]:
        return set(
            re.findall('"id": ?"([0-9a-f]+)"', cluster.operator("--output=json", "order", "pending").decode())
        )

    asked = ask(first)
    assert ask(second) == asked and second.unwrap(wrapped) == KEY
    review = approve(asked)
    assert DOCUMENT in review and ADMIN in review
    assert ask(second, reason=HOSTILE) != asked
    assert ask(second, reason="a" * 300) != ask(second, reason="a" * 301)
    [plain, in_eu] = [second.attempt("privilegedwrap", perimeter_id=id, reason="").text for id in ("", "eu")]
    assert "is pending" in plain and "is pending" in in_eu and plain != in_eu
    assert second("privilegedunwrap", wrapped_key=wrapped) == {"key": KEY}
    assert ask(first) != asked
    [opened] = [use["claims"] for use in uses(cluster, key) if use["claims"]["workspace.privileged"] != "no"]
    assert (opened["workspace.privileged"], opened["workspace.approval"]) == ("approved", asked)

    # Google's uploader names a new document at each attempt, so its call must wait.
    patient = KeyService(
        launch, key, "--approval-key", gate, f"--approval-wait-seconds={PATIENCE}", url=first.url
    )
    known = pending()
    with ThreadPoolExecutor() as pool:
        call = pool.submit(patient, "privilegedwrap")
        approve(eventually(lambda: (pending() - known).pop()))
        assert first.unwrap(call.result()["wrapped_key"]) == KEY

    # With this grant, the nodes refuse a replica that lacks --approval-key.
    cluster.grant(key, "--claim=workspace.privileged=no", "--claim=workspace.privileged=approved")
    careless = KeyService(launch, key, url=first.url)
    assert careless.attempt("privilegedunwrap", wrapped_key=wrapped).status_code == 403
    assert careless.unwrap(wrapped) == KEY


def test_removed_perimeter_admits_nobody(launch: Launcher, door: KeyService) -> None:
    in_eu = door.wrap(user=IN_EU, google={"perimeter_id": "eu"})
    bare = KeyService(launch, door.key)
    for wrapped, google in ((in_eu, {}), (bare.wrap(), {"perimeter_id": "eu"})):
        refused = bare.attempt("unwrap", wrapped_key=wrapped, google=google)
        assert_refused(bare, refused, 403, "not in the access file")


def test_empty_perimeter_covers_documents_without_one(launch: Launcher, door: KeyService) -> None:
    strict = KeyService(launch, door.key, extra="[perimeters.'']\ngroups = 'eu'\n")
    assert_refused(strict, strict.attempt("wrap"), 403, "claim groups")
    assert strict.unwrap(strict.wrap(user=IN_EU), user=IN_EU) == KEY


@pytest.mark.large
def test_invalid_access_file_becomes_an_outage(launch: Launcher, door: KeyService) -> None:
    replica = KeyService(launch, door.key)
    wrapped, valid = replica.wrap(), replica.access.read_text()
    replica.access.write_text("[[identity_provider")
    assert replica.unwrap(wrapped) == KEY
    # The last valid file serves for a minute.
    for _ in range(180):
        if not replica.get("status").ok:
            break
        time.sleep(1)
    for response in (replica.get("status"), replica.attempt("unwrap", wrapped_key=wrapped)):
        assert response.status_code == 503 and "--access-file" in response.text
    replica.access.write_text(valid)
    eventually(lambda: replica.get("status").ok)
    assert replica.unwrap(wrapped) == KEY


def test_google_as_identity_provider_is_warned_of(launch: Launcher, door: KeyService) -> None:
    accounts = IdentityProvider("https://accounts.google.com", "workspace")
    extra = provider_entry("identity_provider", accounts, launch.path, domains=["example.com"])
    warned = KeyService(launch, "mistyped", extra=extra)
    assert "Google is an identity provider too" in warned.server.log()
    assert "Google is an identity provider too" not in door.server.log()
    assert_refused(warned, warned.get("status"), 404, "mistyped")


def test_unsafe_settings_prevent_the_start(cluster: Cluster, launch: Launcher) -> None:
    def entry(provider: IdentityProvider = PARTNER, **settings: Any) -> str:
        return provider_entry(
            "identity_provider", provider, launch.path, **{"domains": ["a.test"]} | settings
        )

    url = "--url=https://keys.example.com"
    for flags, extra, words in [
        (["--url=http://keys.example.com"], "", "https://HOST"),
        ([url, "--origin=*"], "", "an origin is"),
        ([url, f"--origin={ORIGIN}/"], "", "an origin is"),
        ([url, "--approval-wait-seconds=1"], "", "needs --approval-key"),
        ([url], entry(GOOGLE), "cannot be an identity provider"),
        ([url], entry(COMPANY), "stands twice"),
        ([url], entry() + "[perimeters.eu]\ngroups = 'eu'", "perimeter eu: with several providers"),
        ([url], entry(domains=[]), "give the domains"),
        ([url], entry(audiences=[]), "give the audience"),
        ([url], entry(administrators=[ADMIN]), "has none of its domains"),
        ([url], entry(administrator=[ADMIN]), "unknown field"),
        ([url], "[[migrate_from]]\nurl = 'http://127.0.0.1:1'", "needs --migration-key"),
    ]:
        settings = ("--listen=127.0.0.1:0", "--key=k", "--access-file", access_file(launch.path, extra))
        result = run(
            BIN / "quorate-gateway", "workspace", "--home", cluster.home, *settings, *flags, check=False
        )
        assert result.returncode == 78 and words in result.stderr.decode(), result.stderr
