"""The life of Transit's tokens, and its logins by AppRole, JSON web token and certificate."""

from __future__ import annotations

import base64
import hmac
import json
import shutil
import time
from pathlib import Path
from typing import Any

import hvac
import pytest
import requests
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from authority import Authority
from harness import BIN, PATIENCE, Cluster, Launcher, eventually, free_port, program, run, write_secret
from transit_client import ROLE, TOKEN, Transit, login_flags, start_gateway

DAY = 86400
# The refusal for another store has the word "revoked" too.
REVOKED = "invalid token: it was revoked: log in again"


@pytest.fixture(scope="module")
def transit(module_launch: Launcher) -> Transit:
    return start_gateway(module_launch)


def call(transit: Transit, action: str, caller: str, **body: Any) -> requests.Response:
    return transit.request("POST", f"/auth/token/{action}", body, caller)


def login(transit: Transit, **credentials: str) -> Any:
    return transit.request("POST", "/auth/approle/login", credentials or ROLE, "").json()["auth"]


def child(transit: Transit, parent: str, **options: Any) -> str:
    return str(call(transit, "create", parent, **options).json()["auth"]["client_token"])


def refusal(transit: Transit, token: str) -> str:
    """Returns the reason why a token is refused, or nothing if it works."""
    response = transit.request("POST", "random", token=token)
    assert response.status_code in (200, 403), response.text
    return "" if response.ok else str(response.json()["errors"][0])


def test_hvac_renews_and_revokes_a_login(transit: Transit) -> None:
    client = hvac.Client(transit.url)
    auth = client.auth.approle.login(**ROLE, mount_point="eu/apps")["auth"]
    assert (auth["renewable"], auth["lease_duration"], auth["token_type"]) == (True, DAY, "service")
    renewed = client.auth.token.renew_self("72h")["auth"]
    assert (renewed["client_token"], renewed["lease_duration"]) == (client.token, 3 * DAY)
    data = client.auth.token.lookup_self()["data"]
    assert (data["path"], data["creation_ttl"]) == ("auth/eu/apps/login", DAY)
    assert 2 * DAY < data["ttl"] <= 3 * DAY
    capped = client.auth.token.renew_self("100d")
    assert 31 * DAY < capped["auth"]["lease_duration"] < 32 * DAY and "capped" in capped["warnings"][0]
    client.auth.token.revoke_self()
    assert refusal(transit, client.token) == "permission denied: invalid token: it was revoked: log in again"
    assert call(transit, "renew", TOKEN, token=client.token).status_code == 403
    assert 'caller="role web"' in transit.server.log() and client.token not in transit.server.log()


def test_tokens_end_with_lease_or_ancestor(transit: Transit) -> None:
    for action, body, reason in (
        ("renew-self", {"increment": 1}, "expired at"),
        ("revoke-self", {}, "revoked"),
    ):
        parent, other = login(transit)["client_token"], login(transit)["client_token"]
        grandchild = child(transit, child(transit, parent))
        assert not refusal(transit, grandchild)
        assert call(transit, action, parent, **body).ok
        eventually(lambda parent=parent, reason=reason: reason in refusal(transit, parent))
        assert "its parent" in refusal(transit, grandchild) and not refusal(transit, other)
        assert call(transit, "renew-self", parent).status_code == 403


def test_children_have_the_terms_they_ask_for(transit: Transit, cluster: Cluster) -> None:
    # The request of Terraform's provider.
    options = {"display_name": "terraform", "ttl": "1200s", "explicit_max_ttl": "1200s", "renewable": False}
    token = child(transit, TOKEN, **options, meta={"run": "7"})
    data = call(transit, "lookup-self", token).json()["data"]
    shown = ("display_name", "creation_ttl", "explicit_max_ttl", "meta", "orphan")
    assert [data[name] for name in shown] == ["token-terraform", 1200, 1200, {"run": "7"}, False]
    assert "not renewable" in call(transit, "renew-self", token).text
    key = cluster.create_key("wrap")
    cluster.grant(key, "--claim", "transit.token=crm")
    assert transit.request("POST", f"encrypt/{key}", {"plaintext": ""}, token).ok

    create = ("token", "create", "-orphan", "-period=1h", "-field=token")
    periodic = run(program("bao"), *create, env=transit.env).stdout.decode()
    assert call(transit, "renew-self", periodic, increment=5).json()["auth"]["lease_duration"] == 3600
    # Vault Agent logs in again without end unless a token without a ttl is root.
    listed = call(transit, "lookup-self", TOKEN).json()["data"]
    assert (listed["ttl"], listed["policies"]) == (0, ["root"])


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("policies", ["readers"]),
        ("no_default_policy", True),
        ("num_uses", 1),
        ("id", "chosen"),
        ("entity_alias", "alice"),
        ("bound_cidrs", ["127.0.0.1/32"]),
        ("period", "1h"),
        ("no_parent", True),
        ("ttl", "-1h"),
        ("meta", {"long": "x" * 4000}),
    ],
)
def test_unmet_wishes_are_refused_by_name(transit: Transit, name: str, value: Any) -> None:
    response = call(transit, "create", login(transit)["client_token"], **{name: value})
    assert response.status_code in (400, 413) and name in response.text


def test_accessors_name_tokens_and_admit_nobody(transit: Transit) -> None:
    auth = call(transit, "create", TOKEN).json()["auth"]
    accessor = auth["accessor"]
    assert refusal(transit, accessor) == "permission denied"
    assert (
        call(transit, "revoke-accessor", login(transit)["client_token"], accessor=accessor).status_code == 403
    )
    for action in ("lookup-accessor", "renew-accessor"):
        response = call(transit, action, TOKEN, accessor=accessor)
        assert response.ok and accessor in response.text and auth["client_token"] not in response.text
    assert call(transit, "revoke-accessor", TOKEN, accessor=accessor).status_code == 204
    assert REVOKED in refusal(transit, auth["client_token"])


def test_accessors_serve_ancestors_and_no_siblings(transit: Transit) -> None:
    parent = login(transit)
    middle = child(transit, parent["client_token"])
    first, second = (call(transit, "create", middle).json()["auth"] for _ in range(2))
    narrowed = child(transit, TOKEN, policies=["default"])
    for action in ("lookup-accessor", "renew-accessor", "revoke-accessor"):
        for caller, other in ((first, second), (first, parent), (login(transit), first)):
            assert (
                call(transit, action, caller["client_token"], accessor=other["accessor"]).status_code == 403
            )
        assert call(transit, action, narrowed, accessor=first["accessor"]).status_code == 403
        assert call(transit, action, parent["client_token"], accessor=second["accessor"]).ok
    assert call(transit, "lookup-accessor", first["client_token"], accessor=first["accessor"]).ok
    assert REVOKED in refusal(transit, second["client_token"])


def test_narrowed_tokens_use_no_key(transit: Transit) -> None:
    for parent in (TOKEN, login(transit)["client_token"]):
        narrowed = child(transit, parent, policies="default")
        assert refusal(transit, narrowed).startswith("permission denied: a token with the policy default")
        assert call(transit, "create", narrowed).status_code == 403
        assert call(transit, "renew-self", narrowed).ok and not refusal(transit, child(transit, parent))


def use_new_home(launch: Launcher, name: str) -> None:
    """Gives the next gateways the identity of the earlier ones, and none of their records."""
    others = shutil.ignore_patterns("transit-tokens", "stores")
    launch.home = shutil.copytree(launch.home, launch.path / name, ignore=others)


def first_format(age: int) -> str:
    head = f"qrt1:web:{int((time.time() - age) * 1000)}:"
    return (
        head + hmac.new(ROLE["secret_id"].encode(), (head + ROLE["role_id"]).encode(), "sha256").hexdigest()
    )


def without_store(number: int) -> str:
    """Returns a periodic token as 0.1.4 has issued it."""
    origin = {"method": "approle", "name": "web", "path": "approle"}
    terms = {"ttl": DAY, "max_ttl": 0, "is_periodic": True, "is_renewable": True}
    head = "qrt2." + encode(
        {"origin": origin, "id": number, "issued_at": int(time.time() * 1000), "terms": terms}
    )
    secret = f"{ROLE['secret_id']} {ROLE['role_id']}"
    return f"{head}.{hmac.new(secret.encode(), head.encode(), 'sha256').hexdigest()}"


@pytest.mark.parametrize("is_moved", [False, True])
def test_released_tokens_work_and_can_be_revoked(launch: Launcher, is_moved: bool) -> None:
    use_new_home(launch, "home")
    folder = launch.home / "transit-tokens"
    folder.mkdir()
    (folder / "quorate-store").write_text(json.dumps({"format": 1, "id": "0" * 32}))
    (folder / f"approle-web.{2:016x}.revoked").write_text(f"{int((time.time() + DAY) * 1000)} 0\n")
    transit = start_gateway(launch, *(("--state", launch.path / "state") if is_moved else ()))
    assert REVOKED in refusal(transit, without_store(2))
    assert "expired" in refusal(transit, first_format(DAY))
    periodic = without_store(1)
    assert call(transit, "renew-self", periodic).ok
    for token in (first_format(3600), child(transit, periodic), periodic):
        assert not refusal(transit, token)
        assert call(transit, "revoke-self", token).ok and refusal(transit, token).endswith(REVOKED)


def test_new_store_refuses_the_tokens_of_others(launch: Launcher) -> None:
    use_new_home(launch, "first")
    first = start_gateway(launch)
    revoked, kept = login(first)["client_token"], child(first, TOKEN)
    assert call(first, "revoke-self", revoked).ok
    use_new_home(launch, "second")
    second = start_gateway(launch)
    for token in (revoked, kept, without_store(1), first_format(0)):
        assert "issued with another store" in refusal(second, token)
    # The first gateway would never learn of this revocation.
    assert call(second, "revoke", TOKEN, token=kept).status_code == 403
    assert not refusal(first, kept) and not refusal(second, login(second)["client_token"])


def test_revocations_hold_wherever_the_folder_is(launch: Launcher) -> None:
    folder = launch.path / "ledger"
    folder.mkdir()
    first, second = (start_gateway(launch, "--token-dir", folder) for _ in range(2))
    apart = start_gateway(launch)
    kept, revoked = login(first)["client_token"], login(first)["client_token"]
    assert call(first, "renew-self", kept, increment="10d").ok and call(first, "revoke-self", revoked).ok
    first.server.kill()
    first.server.start()
    # The last one has another folder, and knows this one by its marker in the home.
    for gateway in (first, second, apart):
        assert REVOKED in refusal(gateway, revoked)
        assert call(gateway, "lookup-self", kept).json()["data"]["ttl"] > 9 * DAY
    assert call(apart, "revoke-self", kept).ok and refusal(first, kept).endswith(REVOKED)
    shutil.rmtree(folder)
    assert call(first, "lookup-self", revoked).status_code == 503 and not refusal(first, TOKEN)


def test_revocations_follow_from_the_home(launch: Launcher) -> None:
    first = start_gateway(launch)
    kept, revoked = login(first)["client_token"], login(first)["client_token"]
    assert call(first, "revoke-self", revoked).ok
    state, folder, closed = (launch.path / name for name in ("state", "folder", "closed"))
    for path in (folder, closed):
        path.mkdir()
    (closed / "transit-tokens").symlink_to("missing/folder")
    store = ("--state", launch.path / "other", "--store", launch.path / "store", "--create-store")
    for options in [("--state", state), ("--token-dir", folder), ("--state", closed), store]:
        moved = start_gateway(launch, *options)
        assert REVOKED in refusal(moved, revoked) and not refusal(moved, kept), options


def test_revocations_follow_from_a_former_folder(launch: Launcher) -> None:
    state, old, new, last = (launch.path / name for name in ("state", "old", "new", "last"))
    for path in (old, new, last):
        path.mkdir()
    first = start_gateway(launch, "--state", state, "--token-dir", old)
    kept, revoked = login(first)["client_token"], login(first)["client_token"]
    assert call(first, "renew-self", kept, increment="1h").ok and call(first, "revoke-self", revoked).ok
    for options in [("--token-dir", new), ()]:
        moved = start_gateway(launch, "--state", state, *options)
        assert REVOKED in refusal(moved, revoked), options
        assert call(moved, "lookup-self", kept).json()["data"]["ttl"] <= 3600
        assert str(old) not in moved.server.log()
    shutil.rmtree(old)
    shutil.copytree(new, old)
    moved = start_gateway(launch, "--state", state, "--token-dir", last)
    assert "another store" in refusal(moved, revoked) and str(old) in moved.server.log()


@pytest.mark.parametrize("is_default", [False, True])
def test_new_state_knows_of_a_lost_folder(launch: Launcher, is_default: bool) -> None:
    use_new_home(launch, "home")
    folder = launch.home / "transit-tokens" if is_default else launch.path / "volume"
    folder.mkdir()
    options = () if is_default else ("--token-dir", folder)
    first = start_gateway(launch, *options)
    kept, revoked = login(first)["client_token"], login(first)["client_token"]
    assert call(first, "revoke-self", revoked).ok
    first.server.kill()
    unmounted = folder.rename(launch.path / "unmounted")
    if not is_default:
        folder.mkdir()
    moved = start_gateway(launch, "--state", launch.path / "state", *options)
    assert call(moved, "lookup-self", revoked).status_code == 503
    assert f"remove {launch.home}/stores/" in moved.server.log()
    unmounted.replace(folder)
    assert REVOKED in refusal(moved, revoked) and not refusal(moved, kept)


def test_unrecorded_revocations_are_not_acknowledged(launch: Launcher) -> None:
    state = launch.path / "state"
    state.mkdir()
    # Reading through this link finds nothing, and writing fails, even for root.
    (state / "transit-tokens").symlink_to("missing/folder")
    transit = start_gateway(launch, "--state", state)
    token = login(transit)["client_token"]
    for action in ("renew-self", "revoke-self"):
        response = call(transit, action, token)
        assert response.status_code == 500 and "--token-dir" in response.text
    assert not refusal(transit, token) and "neither renewed nor revoked" in transit.server.log()


def test_roles_set_the_terms_of_tokens(launch: Launcher) -> None:
    transit = start_gateway(launch)
    secret = ROLE["secret_id"]
    write_secret(launch.path / "roles", f"job a {secret} ttl=1h max_ttl=2h\nserver b {secret} period=30m\n")
    job, server = (eventually(lambda id=id: login(transit, role_id=id, secret_id=secret)) for id in "ab")
    assert (job["lease_duration"], server["lease_duration"]) == (3600, 1800)
    job, server = (
        call(transit, "renew-self", auth["client_token"], increment="9h") for auth in (job, server)
    )
    assert 3600 < job.json()["auth"]["lease_duration"] < 7200
    assert server.json()["auth"]["lease_duration"] == 1800


def encode(data: bytes | dict[str, Any]) -> str:
    data = data if isinstance(data, bytes) else json.dumps(data).encode()
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


JWT_LOGIN = """
[[login]]
method = "jwt"
path = "ci"
issuer = "https://ci.example"
keys_file = "keys.json"

[[login.role]]
name = "release"
audience = "quorate"
claims = { ref = "refs/tags/*" }
ttl = "10m"
"""


def test_json_web_tokens_log_in(launch: Launcher, cluster: Cluster) -> None:
    signer = Ed25519PrivateKey.generate()
    jwk = {"kty": "OKP", "crv": "Ed25519", "x": encode(signer.public_key().public_bytes_raw())}
    (launch.path / "keys.json").write_text(json.dumps({"keys": [jwk]}))
    transit = start_gateway(launch, *login_flags(launch, JWT_LOGIN))
    client = hvac.Client(transit.url)

    def log_in(key: Ed25519PrivateKey = signer, **changes: Any) -> Any:
        claims = {"iss": "https://ci.example", "aud": "quorate", "exp": time.time() + 600}
        claims |= {"sub": "acme/shop", "ref": "refs/tags/v1", **changes}
        text = f"{encode({'alg': 'EdDSA'})}.{encode(claims)}"
        return client.auth.jwt.jwt_login("release", f"{text}.{encode(key.sign(text.encode()))}", path="ci")

    for changes, reason in (
        ({"ref": "refs/heads/main"}, "claim ref of acme/shop"),
        ({"aud": "other"}, "audience quorate"),
        ({"iss": "https://other.example"}, "`iss` differs"),
        ({"exp": 1}, "expired"),
        ({"sub": ["acme/shop", "2"]}, "see name_claim"),
        ({"key": Ed25519PrivateKey.generate()}, "signature is invalid"),
    ):
        with pytest.raises(hvac.exceptions.InvalidRequest, match=reason):
            log_in(**changes)
    assert log_in()["auth"]["lease_duration"] == 600
    key = cluster.create_key("wrap")
    client.secrets.transit.encrypt_data(key, "YQ==")
    claims = {"transit.role": "release", "transit.login": "ci", "transit.subject": "acme/shop"}
    assert cluster.requests(key)[0]["claims"] == {"gateway": "transit", "wrap.direction": "encrypt", **claims}

    # A new key takes over, and the tokens of the old one end with its line.
    keys = launch.path / "token-key"
    old, old_key = client.token, keys.read_text()
    write_secret(keys, f"{'n' * 32}\n{old_key}")
    eventually(lambda: client.is_authenticated() and "token-key" in transit.server.log())
    log_in()
    write_secret(keys, "n" * 32)
    eventually(lambda: "invalid token" in refusal(transit, old))
    assert client.is_authenticated()


def test_certificates_log_in_beside_tokens(launch: Launcher) -> None:
    authority = Authority(launch.path)
    role = '[[login]]\nmethod = "cert"\n[[login.role]]\nname = "web"\nnames = ["{}"]\n'
    flags = (*login_flags(launch, role.format("web-*")), *authority.mutual_tls(), "--tls-client-optional")
    url = start_gateway(launch, *flags).url.replace("http:", "https:")

    def client(certificate: Path | None, token: str | None = None) -> hvac.Client:
        return hvac.Client(url, token, cert=certificate and str(certificate), verify=str(authority.path))

    assert client(None, TOKEN).is_authenticated()
    for certificate, reason in ((None, "must be supplied"), (authority.issue("db"), "no role lists")):
        with pytest.raises(hvac.exceptions.InvalidRequest, match=reason):
            client(certificate).login("/v1/auth/cert/login")
    web = client(authority.issue("web-1"))
    assert web.login("/v1/auth/cert/login")["auth"]["metadata"] == {
        "cert_name": "web",
        "common_name": "web-1",
    }
    web.auth.token.renew_self()
    with pytest.raises(hvac.exceptions.InvalidRequest, match="certificate of its login"):
        client(None, web.token).auth.token.renew_self()
    write_secret(launch.path / "logins.toml", role.format("web-2"))
    eventually(lambda: not web.is_authenticated())


def test_missing_logins_name_their_setting(transit: Transit, cluster: Cluster) -> None:
    for path in ("kubernetes/login", "cert/login", "userpass/login/alice"):
        response = requests.post(f"{transit.url}/v1/auth/{path}", json={"jwt": "a.b.c"}, timeout=PATIENCE)
        assert response.status_code == 400 and "--logins-file" in response.text
    flags = (f"--listen=127.0.0.1:{free_port()}", "--logins-file=unread")
    result = run(BIN / "quorate-gateway", "transit", "--home", cluster.home, *flags, check=False)
    assert result.returncode == 78 and b"--token-key-file" in result.stderr
