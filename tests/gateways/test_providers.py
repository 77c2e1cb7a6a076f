"""Providers and machines as they are: odd key sets, self-signed certificates, outages, proxies, SIGHUP."""

from __future__ import annotations

import base64
import contextlib
import fcntl
import json
import os
import signal
import ssl
import subprocess
import termios
import threading
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import requests
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness import BIN, PATIENCE, Cluster, Launcher, eventually, free_port, run, write_secret
from transit_client import login_flags, start_gateway

QUORATE = BIN / "quorate"
RSA_KEY = rsa.generate_private_key(65537, 2048)
# The first coordinate of its public key begins with a zero byte, and the second with its highest bit set.
EC_KEY = ec.derive_private_key(379, ec.SECP256R1())
CREDENTIALS = "Basic " + base64.b64encode(b"me:s@fe").decode()


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def rsa_jwk(size: int = 256, **members: Any) -> dict[str, Any]:
    modulus = RSA_KEY.public_key().public_numbers().n.to_bytes(size)
    return {"kty": "RSA", "kid": "a", "n": encode(modulus), "e": "AQAB", **members}


def ec_jwk() -> dict[str, Any]:
    point = EC_KEY.public_key().public_numbers()
    x, y = encode(point.x.to_bytes(31)), encode(point.y.to_bytes(33))
    return {"kty": "EC", "crv": "P-256", "kid": "a", "x": x, "y": y}


def token(name: str) -> str:
    algorithm = "ES256" if name == "coordinates" else "RS256"
    claims = {"iss": name, "aud": "quorate", "sub": "job", "exp": int(time.time()) + 600}
    message = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": algorithm, "kid": "a"}, claims))
    if algorithm == "RS256":
        return f"{message}.{encode(RSA_KEY.sign(message.encode(), padding.PKCS1v15(), SHA256()))}"
    r, s = decode_dss_signature(EC_KEY.sign(message.encode(), ec.ECDSA(SHA256())))
    return f"{message}.{encode(r.to_bytes(32) + s.to_bytes(32))}"


PADDED = base64.b64encode(RSA_KEY.public_key().public_numbers().n.to_bytes(256)).decode()
KEY_SETS = {
    "zero": [rsa_jwk(257, e="AAEAAQ")],
    "padded": [rsa_jwk(n=PADDED)],
    "coordinates": [ec_jwk()],
    "spiffe": [rsa_jwk(use="jwt-svid")],
    "large": [rsa_jwk(kid=str(i), x5c=["A" * 1500]) for i in range(400)] + [rsa_jwk()],
    "mixed": [None, rsa_jwk(n="!"), ec_jwk() | {"crv": "P-521"}, rsa_jwk(x5c="no list")],
    "other-uses": [rsa_jwk(use="x509-svid"), rsa_jwk(use="enc"), rsa_jwk(alg="RSA-OAEP")],
    "oversized": [rsa_jwk(x5c=["A" * 2**20])],
}
# Each is the host in the URL, and the options of the server's certificate.
CERTIFICATES: dict[str, tuple[str, dict[str, Any]]] = {
    "self-signed": ("localhost", {}),
    "common-name": ("localhost", {"alternative": None}),
    "proxied": ("sso.test", {"alternative": "sso.test"}),
    "expired": ("localhost", {"days": -1}),
    "misnamed": ("localhost", {"alternative": "other.test"}),
    "other-common-name": ("localhost", {"alternative": None, "common": "localhost.test"}),
    "unlisted": ("localhost", {}),
}
REFUSED = {
    "other-uses": "does not publish",
    "oversized": "more than 1 MiB",
    "expired": "certificate expired",
    "misnamed": "only valid for",
    "other-common-name": "not valid for any names",
    "unlisted": "UnknownIssuer",
}
OUTAGES = ("busy", "reset")
PROVIDERS = (*KEY_SETS, *CERTIFICATES, *OUTAGES)


def self_signed(
    path: Path, common: str = "localhost", alternative: str | None = "localhost", days: int = 1
) -> ssl.SSLContext:
    """Writes a key and a certificate like that of `openssl req -x509`, and returns a server's context."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string(f"CN={common}")
    period = (now - timedelta(2), now + timedelta(days))
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), 1, *(t.replace(tzinfo=None) for t in period)
    )
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    if alternative:
        builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(alternative)]), False)
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(write_secret(path, pem + builder.sign(key, SHA256()).public_bytes(Encoding.PEM)))
    return context


class Mock(ThreadingHTTPServer):
    """A provider, an API server, a webhook and a proxy. It answers in a tunnel itself, and calls nobody."""

    def __init__(self, tls: ssl.SSLContext | None = None, tunnel: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.tunnel = tunnel
        # The method, the target and `Proxy-Authorization` of each request.
        self.seen: list[tuple[str, str, str | None]] = []
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Handler(BaseHTTPRequestHandler):
    server: Mock

    def note(self) -> bool:
        """Records the request, and returns whether it is the first of its kind."""
        request = (self.command, self.path, self.headers["Proxy-Authorization"])
        self.server.seen.append(request)
        return self.server.seen.count(request) == 1

    def answer(self, status: int, content: object) -> None:
        body = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        with contextlib.suppress(OSError):
            self.wfile.write(body)

    def do_GET(self) -> None:
        name, is_first = self.path.split("/")[-1], self.note()
        if not (is_first and name == "reset"):
            status = 503 if is_first and name == "busy" else 200
            self.answer(status, {"keys": KEY_SETS.get(name, [rsa_jwk()])})

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        review = {"status": {"authenticated": True, "user": {"username": "system:serviceaccount:shop:cart"}}}
        self.answer(503 if self.note() and self.path.endswith("tokenreviews") else 201, review)

    def do_CONNECT(self) -> None:
        assert self.server.tunnel
        self.note()
        self.send_response(200)
        self.end_headers()
        with self.server.tunnel.wrap_socket(self.connection, server_side=True) as inner:
            Handler(inner, self.client_address, self.server)

    def log_message(self, *_: object) -> None:
        pass


class Site:
    """An issuer and a Transit door, both behind a proxy, that trust each of the providers."""

    def __init__(self, launch: Launcher, mocks: contextlib.ExitStack) -> None:
        self.path, cluster = launch.path, launch.cluster
        self.plain = mocks.enter_context(Mock())
        plain = f"http://127.0.0.1:{self.plain.server_port}"
        sources = {name: f'keys_url = "{plain}/DOOR/{name}"' for name in (*KEY_SETS, *OUTAGES)}
        for name, (host, options) in CERTIFICATES.items():
            tls = self_signed(self.path / f"{name}.pem", **options)
            if name == "proxied":
                self.proxy = mocks.enter_context(Mock(tunnel=tls))
            else:
                host = f"{host}:{mocks.enter_context(Mock(tls)).server_port}"
            sources[name] = f'keys_url = "https://{host}/DOOR/{name}"\nca_file = "{name}.pem"'
        # The CA file has the same names as the server's certificate, but another key.
        self_signed(self.path / "unlisted.pem")
        condition = 'audience = "quorate"\nclaims = { sub = "job" }'
        rules = "".join(
            f'[[provider]]\nissuer = "{name}"\n{source}\n[[provider.rule]]\n{condition}\ngroup = "provided"\n'
            for name, source in sources.items()
        )
        logins = "".join(
            f'[[login]]\nmethod = "jwt"\npath = "{name}"\nissuer = "{name}"\n{source}\n'
            f'[[login.role]]\nname = "job"\n{condition}\n'
            for name, source in sources.items()
        )
        logins += f'[[login]]\nmethod = "kubernetes"\napi_server = "{plain}"\n'
        logins += '[[login.role]]\nname = "job"\nservice_accounts = ["shop/cart"]\n'

        home, port = self.path / "issuer", free_port()
        roster = cluster.home / "roster.json"
        run(QUORATE, "client", "keygen", "--dir", home, "--name=provider", "--roster", roster)
        public = run(QUORATE, "--home", home, "client", "id").stdout.decode().strip()
        cluster.operator("group", "issuer", "provided", f"provider={public}", "--longest=1h")
        key = cluster.create_key()
        cluster.operator("key", "grant", key, "--group=provided")
        self.ciphertext = cluster.client("encrypt", "--key", key, stdin=b"hello")
        issuer, address = (QUORATE, "--home", home, "issuer"), f"127.0.0.1:{port}"
        run(*issuer, "home", self.path / "job", "--token-file=../job-token", "--address", address)
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("HTTPS_PROXY", f"http://me:s%40fe@127.0.0.1:{self.proxy.server_port}")
            patch.setenv("HTTP_PROXY", f"http://127.0.0.1:{self.proxy.server_port}")
            file = write_secret(self.path / "rules.toml", rules.replace("DOOR", "issuer"))
            self.issuer = launch.server(*issuer, "serve", file, "--listen", address, endpoint=port)
            self.transit = start_gateway(launch, *login_flags(launch, logins.replace("DOOR", "transit")))

    def at_issuer(self, name: str) -> tuple[bool, str]:
        """Returns whether a provider's token admits, and what the caller and the log say."""
        write_secret(self.path / "job-token", token(name))
        result = run(QUORATE, "--home", self.path / "job", "decrypt", stdin=self.ciphertext, check=False)
        return result.stdout == b"hello", result.stderr.decode() + about(name, self.issuer.log())

    def at_transit(self, name: str) -> tuple[bool, str]:
        url = f"{self.transit.url}/v1/auth/{name}/login"
        response = requests.post(url, json={"role": "job", "jwt": token(name)}, timeout=PATIENCE)
        return response.ok, response.text + about(name, self.transit.server.log())


def about(provider: str, log: str) -> str:
    return "\n".join(line for line in log.splitlines() if f'"{provider}"' in line)


@pytest.fixture(scope="module")
def site(module_launch: Launcher) -> Iterator[Site]:
    with contextlib.ExitStack() as mocks:
        yield Site(module_launch, mocks)


@pytest.mark.parametrize("name", [name for name in PROVIDERS if name not in REFUSED])
def test_providers_count_as_they_are(site: Site, name: str) -> None:
    for admits, report in (site.at_issuer(name), site.at_transit(name)):
        assert admits and "cannot fetch" not in report, report


@pytest.mark.parametrize("name", REFUSED)
def test_wrong_keys_and_certificates_admit_nobody(site: Site, name: str) -> None:
    for admits, report in (site.at_issuer(name), site.at_transit(name)):
        assert not admits and REFUSED[name] in report, report


def test_proxy_tunnels_all_but_loopback(site: Site) -> None:
    assert all(site.at_issuer(name)[0] and site.at_transit(name)[0] for name in ("proxied", "self-signed"))
    inside = {("GET", f"/{door}/proxied", None) for door in ("issuer", "transit")}
    assert set(site.proxy.seen) == {("CONNECT", "sso.test:443", CREDENTIALS), *inside}


def test_token_review_outlasts_one_503(site: Site) -> None:
    admits, report = site.at_transit("kubernetes")
    assert admits, report
    assert [method for method, _, _ in site.plain.seen].count("POST") == 2


def test_removed_rule_admits_nobody(site: Site) -> None:
    file = site.path / "rules.toml"
    rules = file.read_text()
    assert site.at_issuer("zero")[0]
    try:
        file.write_text(rules.replace('sub = "job"', 'sub = "another"'))
        eventually(lambda: "no rule admits" in site.at_issuer("zero")[1])
        assert not site.at_issuer("zero")[0]
    finally:
        file.write_text(rules)
        eventually(lambda: site.at_issuer("zero")[0])


def test_sighup_does_not_end_the_issuer(site: Site) -> None:
    assert site.issuer.process
    site.issuer.process.send_signal(signal.SIGHUP)
    assert site.at_issuer("zero")[0]


@contextlib.contextmanager
def watching(cluster: Cluster, mock: Mock, *command: str, terminal: int | None = None) -> Iterator[Any]:
    """Starts a watch in a session of its own, and waits for its first heartbeat through the proxy."""
    home, webhook = cluster.path / "operator-1", "http://hooks.test/secret"
    with subprocess.Popen(
        (QUORATE, "--home", home, *command, "--heartbeat=1s", "--interval=1s", "--webhook", webhook),
        env=os.environ | {"http_proxy": f"http://me:s%40fe@127.0.0.1:{mock.server_port}"},
        start_new_session=True,
        preexec_fn=lambda: become_foreground(terminal),
    ) as process:
        try:
            eventually(lambda: bool(mock.seen) or process.poll() is not None)
            assert mock.seen[0] == ("POST", webhook, CREDENTIALS)
            yield process
        finally:
            process.kill()


def become_foreground(terminal: int | None) -> None:
    # The tests themselves may run under `nohup`.
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    if terminal is not None:
        fcntl.ioctl(terminal, termios.TIOCSCTTY, 0)


@pytest.mark.parametrize("command", ["audit watch", "order pending --watch"])
def test_sighup_does_not_end_a_watching_service(cluster: Cluster, command: str) -> None:
    with Mock() as mock, watching(cluster, mock, *command.split()) as process:
        process.send_signal(signal.SIGHUP)
        before = len(mock.seen)
        eventually(lambda: len(mock.seen) > before or process.poll() is not None)
        assert process.poll() is None


def test_watch_ends_with_its_terminal(cluster: Cluster) -> None:
    window, terminal = os.openpty()
    with Mock() as mock, watching(cluster, mock, "audit", "watch", terminal=terminal) as process:
        os.close(terminal)
        os.close(window)
        assert process.wait(PATIENCE) == -signal.SIGHUP
