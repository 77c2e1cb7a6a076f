"""Workloads without a secret of ours: tokens of a real kube-apiserver, and of a stand-in for GitHub."""

from __future__ import annotations

import base64
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import hvac
import pytest
import requests
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA256

from apiserver import ApiServer
from harness import BIN, PATIENCE, Argument, Cluster, Launcher, eventually, free_port, run, write_secret
from transit_client import login_flags, start_gateway

QUORATE = BIN / "quorate"
GITHUB = "https://token.actions.githubusercontent.com"
GITHUB_KEY = ec.generate_private_key(ec.SECP256R1())

RULES = """
[[provider]]
issuer = "{kubernetes}"
ca_file = "apiserver.crt"
bearer_token_file = "own-token"

[[provider.rule]]
audience = "quorate"
claims = {{ sub = "system:serviceaccount:default:cart" }}
group = "workloads"

[[provider.rule]]
audience = "quorate"
claims = {{ "/kubernetes.io/serviceaccount/name" = "brief-*" }}
group = "workloads"
lifetime = "60s"

[[provider]]
issuer = "{github}"
keys_file = "github.json"

[[provider.rule]]
audience = "https://quorate.example/?ci&1"
claims = {{ repository_id = 42, ref = "refs/tags/v*" }}
group = "workloads"
name_claim = "repository"
"""


def encode(data: bytes | dict[str, Any]) -> str:
    data = data if isinstance(data, bytes) else json.dumps(data).encode()
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def github_token(audience: str, **changes: Any) -> str:
    claims = {"iss": GITHUB, "aud": audience, "exp": int(time.time()) + 300, "ref": "refs/tags/v1"}
    claims |= {"repository": "acme/shop", "repository_id": "42", **changes}
    message = f"{encode({'alg': 'ES256', 'kid': 'a'})}.{encode(claims)}"
    r, s = decode_dss_signature(GITHUB_KEY.sign(message.encode(), ec.ECDSA(SHA256())))
    return f"{message}.{encode(r.to_bytes(32) + s.to_bytes(32))}"


class Site:
    """An API server, an issuer that trusts it, and a ciphertext that the issuer's group may decrypt."""

    def __init__(self, launch: Launcher) -> None:
        self.cluster, self.path = launch.cluster, launch.path
        self.kubernetes = ApiServer(launch, "--authorization-mode=RBAC")
        # Kubernetes shows its keys to every service account, and to nobody without one.
        own = write_secret(self.path / "own-token", self.token("issuer", self.kubernetes.url)).read_text()
        keys, ca = f"{self.kubernetes.url}/openid/v1/jwks", str(self.path / "apiserver.crt")
        eventually(lambda: requests.get(keys, headers={"Authorization": f"Bearer {own}"}, verify=ca).ok)
        assert not requests.get(keys, verify=ca).ok
        point = GITHUB_KEY.public_key().public_numbers()
        x, y = encode(point.x.to_bytes(32)), encode(point.y.to_bytes(32))
        jwk = {"kty": "EC", "crv": "P-256", "kid": "a", "x": x, "y": y}
        (self.path / "github.json").write_text(json.dumps({"keys": [jwk]}))
        rules = write_secret(
            self.path / "rules.toml", RULES.format(kubernetes=self.kubernetes.url, github=GITHUB)
        )

        home, roster = self.path / "issuer", self.cluster.home / "roster.json"
        run(QUORATE, "client", "keygen", "--dir", home, "--name=issuer", "--roster", roster)
        self.command = (QUORATE, "--home", home, "issuer")
        public = run(QUORATE, "--home", home, "client", "id").stdout.decode().strip()
        self.cluster.operator("group", "issuer", "workloads", f"issuer={public}", "--longest=1h")
        self.key = self.cluster.create_key()
        self.cluster.operator("key", "grant", self.key, "--group=workloads")
        self.ciphertext = self.cluster.client("encrypt", "--key", self.key, stdin=b"hello")
        port = free_port()
        self.address = f"127.0.0.1:{port}"
        self.issuer = launch.server(
            *self.command, "-vv", "serve", rules, "--listen", self.address, endpoint=port
        )

    def token(self, account: str, audience: str = "quorate") -> str:
        """Returns a token as the kubelet projects it into a pod."""
        accounts = "/api/v1/namespaces/default/serviceaccounts"
        body = {"metadata": {"name": account}}
        eventually(lambda: self.kubernetes.request(accounts, body).status_code in (201, 409))
        request = {"spec": {"audiences": [audience], "expirationSeconds": 3600}}
        return self.kubernetes.request(f"{accounts}/{account}/token", request).json()["status"]["token"]

    def home(self, path: Path, *options: str) -> Path:
        run(*self.command, "home", path / "home", *options, "--address", self.address)
        return path / "home"

    def decrypt(self, home: Path, *options: Argument, env: dict[str, str] | None = None) -> tuple[int, str]:
        result = run(
            QUORATE, "--home", home, *options, "decrypt", stdin=self.ciphertext, env=env, check=False
        )
        return result.returncode, (result.stdout + result.stderr).decode()

    def gateway(self, launch: Launcher, home: Path) -> str:
        port = free_port()
        options = ("--home", home, f"--listen=127.0.0.1:{port}", "--timeout-ms=30000")
        launch.server(BIN / "quorate-gateway", "api", "--allow-anonymous", *options, endpoint=port)
        return f"http://127.0.0.1:{port}/v1/decrypt"

    def decrypt_at(self, url: str) -> requests.Response:
        body = {"ciphertext": base64.b64encode(self.ciphertext).decode()}
        return requests.post(url, json=body, timeout=PATIENCE)


@pytest.fixture(scope="module")
def site(module_launch: Launcher) -> Site:
    return Site(module_launch)


def test_pod_decrypts_with_its_service_account(site: Site, cluster: Cluster, tmp_path: Path) -> None:
    # The first address has no server.
    home = site.home(tmp_path, "--token-file=../token", f"--address=127.0.0.1:{free_port()}")
    token = write_secret(tmp_path / "token", site.token("cart")).read_text()
    assert site.decrypt(home) == (0, "hello")
    assert site.decrypt(home, "--direct") == (0, "hello")
    assert site.key.encode() in run(QUORATE, "--home", home, "key", "list").stdout
    assert not (home / "identity.key").exists()
    assert b"default.cart" in b"".join(cluster.operator("audit", "tail", str(i)) for i in cluster.nodes)
    assert "system:serviceaccount:default:cart" in site.issuer.log()
    assert not any(part in site.issuer.log() for part in token.split(".")[1:])


def test_bad_tokens_get_clear_refusals(site: Site, tmp_path: Path) -> None:
    home = site.home(tmp_path, "--token-file=missing")
    good, other = site.token("cart").split("."), site.token("blog").split(".")
    audience = "https://quorate.example/?ci&1"
    for token, reason in (
        (".".join(other), "no rule admits"),
        (site.token("cart", "vault"), "another audience"),
        (f"{good[0]}.{good[1]}.{other[2]}", "signature is invalid"),
        (f"{encode({'alg': 'none'})}.{good[1]}.", "`none` and HMAC are refused"),
        (github_token(audience, exp=int(time.time()) - 1), "expired"),
        (github_token(audience, iss="https://sso.invalid"), "no provider"),
        (github_token(audience, repository_id="43"), "no rule admits"),
    ):
        code, output = site.decrypt(home, "--oidc-token-file", write_secret(tmp_path / "token", token))
        assert code == 3 and reason in output, output
        assert token.split(".")[1] not in output + site.issuer.log()
    assert "rule 1: repository_id" in site.issuer.log()
    code, output = site.decrypt(home)
    assert code == 1 and "the workload's token" in output, output


def test_token_reaches_only_the_pinned_issuer(site: Site, cluster: Cluster, tmp_path: Path) -> None:
    # This home expects another key at the issuer's address.
    token = write_secret(tmp_path / "token", site.token("brief-unsent"))
    cluster.client("issuer", "home", tmp_path / "home", "--address", site.address, "--token-file", token)
    code, output = site.decrypt(tmp_path / "home")
    assert code == 1 and "the token was not sent" in output, output
    assert "brief-unsent" not in site.issuer.log()


def test_job_fetches_its_token_from_github(site: Site, tmp_path: Path) -> None:
    outage = [503]

    class TokenEndpoint(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if outage:
                return self.send_error(outage.pop())
            query = parse_qs(urlsplit(self.path).query)
            assert self.headers["Authorization"] == "Bearer job" and query["api-version"] == ["2.0"]
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"value": github_token(query["audience"][0])}).encode())

    home = site.home(tmp_path, "--github-audience=https://quorate.example/?ci&1")
    assert "id-token: write" in site.decrypt(home)[1]
    with HTTPServer(("127.0.0.1", 0), TokenEndpoint) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/token?api-version=2.0"
        env = {"ACTIONS_ID_TOKEN_REQUEST_URL": url, "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "job"}
        assert site.decrypt(home, env=env) == (0, "hello")
        server.shutdown()
    assert not outage and "name=acme.shop" in site.issuer.log()


def test_idle_gateway_renews_with_the_replaced_token(site: Site, launch: Launcher, tmp_path: Path) -> None:
    write_secret(tmp_path / "token", site.token("brief-first"))
    url = site.gateway(launch, site.home(tmp_path, "--token-file=../token"))
    assert site.decrypt_at(url).ok
    write_secret(tmp_path / "token", site.token("brief-second"))
    eventually(lambda: "brief-second" in site.issuer.log())
    assert site.decrypt_at(url).ok


@pytest.mark.large
def test_gateway_outlasts_outages_of_provider_and_issuer(
    site: Site, launch: Launcher, tmp_path: Path
) -> None:
    write_secret(tmp_path / "token", site.token("cart"))
    home = site.home(tmp_path, "--token-file=../token")
    assert site.decrypt(home) == (0, "hello")
    site.kubernetes.server.kill()
    try:
        running = site.gateway(launch, home)
        assert site.decrypt_at(running).json()["plaintext"] == "aGVsbG8="
        assert site.issuer.stop() == 0
        assert site.decrypt_at(running).ok
        late = site.gateway(launch, home)
        assert site.decrypt_at(late).status_code == 503
    finally:
        site.issuer.kill()
        site.kubernetes.server.start()
        site.issuer.start()
    eventually(lambda: site.decrypt_at(late).ok)


LOGIN = """
[[login]]
method = "kubernetes"
path = "{path}"
{source}
ca_file = "{site}/apiserver.crt"
bearer_token_file = "{site}/own-token"

[[login.role]]
name = "shop"
service_accounts = ["default/shop-*"]
audience = "quorate"
"""


def test_service_accounts_log_in_to_transit(site: Site, launch: Launcher) -> None:
    kubernetes = site.kubernetes
    sources = {"kubernetes": f'api_server = "{kubernetes.url}"', "eu/k8s": f'issuer = "{kubernetes.url}"'}
    logins = "".join(LOGIN.format(path=path, source=text, site=site.path) for path, text in sources.items())
    client = hvac.Client(start_gateway(launch, *login_flags(launch, logins)).url)
    log_in, token = client.auth.kubernetes.login, site.token("shop-1")
    with pytest.raises(hvac.exceptions.VaultDown, match="system:auth-delegator"):
        log_in("shop", token)
    binding = {
        "metadata": {"name": "reviews"},
        "roleRef": {"kind": "ClusterRole", "name": "system:auth-delegator"},
        "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "issuer"}],
    }
    assert kubernetes.request("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding).ok
    forged = token.rsplit(".", 1)[0] + "." + site.token("shop-2").rsplit(".", 1)[1]
    for path in sources:
        auth = eventually(lambda path=path: log_in("shop", token, mount_point=path))["auth"]
        assert auth["metadata"]["service_account_name"] == "shop-1"
        for other, reason in (
            (site.token("cart"), "does not list default/cart"),
            (site.token("shop-1", "other"), "audience"),
            (forged, "refuses the token|signature is invalid"),
        ):
            with pytest.raises(hvac.exceptions.Forbidden, match=reason):
                log_in("shop", other, mount_point=path)
    key = site.cluster.create_key("wrap")
    site.cluster.grant(key, "--claim", "transit.subject=default/shop-1")
    client.secrets.transit.encrypt_data(key, "YQ==")
