"""The log lines of refusals, and the client certificates that OpenSSL makes by default."""

from __future__ import annotations

import contextlib
import json
import socket
import ssl
from pathlib import Path
from typing import Any

import pytest
import requests

from authority import Authority
from harness import PATIENCE, Argument, Launcher, Server, eventually, free_port, program, run, write_secret
from transit_client import TOKEN, start_gateway


def lines(server: Server, **fields: str) -> list[dict[str, Any]]:
    """Returns the fields of the log's lines that have these."""
    events = (json.loads(line)["fields"] for line in server.log().split("\n")[:-1] if line.startswith("{"))
    return [event for event in events if fields.items() <= event.items()]


def test_each_refusal_has_one_line(launch: Launcher) -> None:
    transit = start_gateway(launch, "--log-format=json")
    for token, method, path, operation, caller, error in (
        ("", "POST", "encrypt/a", "auth", "unknown", "encrypt: the request has no token"),
        ("mistyped-secret", "POST", "hash", "auth", "unknown", "not in --token-file"),
        ("", "POST", "/auth/approle/login", "login", "unknown", "invalid role or secret ID"),
        (TOKEN, "POST", "encrypt/absent", "encrypt", "token crm", ""),
        (TOKEN, "GET", "/sys/nothing?secret=mistyped", "other", "token crm", "GET /v1/sys/nothing"),
    ):
        before = len(lines(transit.server, message="request failed"))
        assert not transit.request(method, path, token=token).ok
        [line] = lines(transit.server, message="request failed")[before:]
        assert (line["door"], line["operation"], line["caller"]) == ("transit", operation, caller)
        assert error in line["error"] and line["cure"] and line["peer"].startswith("127.0.0.1:")
    key = launch.cluster.create_key("sign")
    assert transit.request("POST", f"sign/{key}", {"batch_input": [{"input": "!"}] * 2}).ok
    assert len([line for line in lines(transit.server) if "base64" in line.get("error", "")]) == 1
    assert "mistyped" not in transit.server.log()
    with pytest.raises(requests.exceptions.SSLError):
        requests.get(transit.url.replace("http:", "https:"), timeout=PATIENCE)
    eventually(lambda: "does not speak HTTP" in transit.server.log())


def test_floods_neither_fill_nor_forge_the_log(launch: Launcher) -> None:
    port = free_port()
    tokens = write_secret(launch.path / "tokens", "loud token-of-the-loud\nquiet token-of-the-quiet\n")
    flags = (f"--listen=127.0.0.1:{port}", "--token-file", tokens, "--log-format=json")
    server = launch.gateway("api", *flags, endpoint=port)
    with requests.Session() as session:
        for name, count in (("nobody", 60), ("loud", 60), ("quiet", 1)):
            session.headers["Authorization"] = f"Bearer token-of-the-{name}"
            for number in range(count):
                body = {f"{number}\n\x1b[2K\u202e{'x' * 5000}": 1}
                assert not session.post(f"http://127.0.0.1:{port}/v1/encrypt", json=body, timeout=PATIENCE).ok
    counts = [len(lines(server, caller=caller)) for caller in ("unknown", "token loud", "token quiet")]
    assert counts == [5, 30, 1]
    [line] = lines(server, caller="token quiet")
    assert "unknown field" in line["error"] and line["error"].isprintable() and len(line["error"]) < 1100


def test_unsigned_aws_requests_leave_a_line(launch: Launcher) -> None:
    credentials = "[app]\naws_access_key_id = AKIA2345672345672345\naws_secret_access_key = " + "s" * 43
    flags = (
        "--credentials-file",
        write_secret(launch.path / "credentials", credentials),
        "--log-format=json",
    )
    for door in ("aws-kms", "xks"):
        port = free_port()
        server = launch.gateway(door, f"--listen=127.0.0.1:{port}", *flags, endpoint=port)
        assert not requests.post(f"http://127.0.0.1:{port}/", timeout=PATIENCE).ok
        assert len(lines(server, door=door, operation="auth", caller="unknown")) == 1


class Certificates:
    """Makes files with a key and its certificate by OpenSSL's own commands."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def make(self, name: str, *options: Argument, issuer: Path | None = None, subject: str = "") -> Path:
        """Runs `req -x509`, which marks its result CA:TRUE."""
        signer = ("-CA", issuer, "-CAkey", issuer) if issuer else ()
        command = ("-x509", "-addext", "basicConstraints=critical,CA:TRUE", *signer, *options)
        return write_secret(self.folder / f"{name}.pem", self._request(subject or f"/CN={name}", *command))

    def version_1(self, name: str, issuer: Path, *options: str) -> Path:
        request = self._request(f"/CN={name}")
        signer = ("-CA", issuer, "-CAkey", issuer, "-set_serial", "1")
        certificate = run(program("openssl"), "x509", "-req", *signer, *options, stdin=request).stdout
        return write_secret(self.folder / f"{name}.pem", request + certificate)

    def _request(self, subject: str, *options: Argument) -> bytes:
        key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-")
        return run(program("openssl"), "req", "-config", "/dev/null", *key, "-subj", subject, *options).stdout


def test_default_certificates_connect_or_name_the_cure(launch: Launcher) -> None:
    authority, new = Authority(launch.path, "servers"), Certificates(launch.path)
    root, own, listed = new.make("root"), new.make("own"), new.make("listed")
    below = new.make("below", issuer=root)
    chained = new.version_1("chained", below)
    write_secret(
        chained, chained.read_bytes() + b"-----BEGIN C" + below.read_bytes().split(b"-----BEGIN C")[1]
    )
    roots = write_secret(launch.path / "roots.pem", root.read_bytes() + own.read_bytes())
    port, key = free_port(), authority.issue("server")
    tls = ("--tls-cert", key, "--tls-key", key, "--tls-client-ca", roots, "--tls-client-cert", listed)
    server = launch.gateway("api", f"--listen=127.0.0.1:{port}", *tls, "--log-format=json", endpoint=port)

    def connect(certificate: Path | None, version: ssl.TLSVersion, ciphers: str = "DEFAULT") -> bool:
        context = ssl.create_default_context(cafile=authority.path)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.maximum_version = version
        context.set_ciphers(f"{ciphers}:@SECLEVEL=0")
        if certificate:
            context.load_cert_chain(certificate)
        with socket.create_connection(("127.0.0.1", port), PATIENCE) as plain, contextlib.suppress(OSError):
            stream = context.wrap_socket(plain, server_hostname="127.0.0.1")
            with stream:
                stream.sendall(b"GET /absent HTTP/1.0\r\n\r\n")
                return b"404" in stream.recv(20)
        return False

    for certificate in (own, listed, below, new.version_1("nas", root)):
        assert connect(certificate, ssl.TLSVersion.TLSv1_2) and connect(certificate, ssl.TLSVersion.TLSv1_3)
        assert lines(server, caller=f"certificate {certificate.stem}")

    impostor = new.make("impostor", subject="/CN=root")
    for certificate, ciphers, reason in (
        (None, "DEFAULT", "sent no certificates"),
        (own, "AES256-SHA256:ECDHE-ECDSA-AES256-SHA384", "no cipher suite in common"),
        (new.make("stranger"), "DEFAULT", "for stranger is from no known authority"),
        # A client with CA:TRUE could issue any name, and send its own certificate along.
        (chained, "DEFAULT", "for chained is from no known authority"),
        (new.version_1("vouched", listed), "DEFAULT", "for vouched is from no known authority"),
        (new.version_1("forged", impostor), "DEFAULT", "for forged is not signed by the authority"),
        (new.version_1("ended", root, "-days", "0"), "DEFAULT", "for ended expired at"),
        (new.version_1("weak", root, "-sha1"), "DEFAULT", "for weak is signed with SHA-1"),
        (new.make("web", "-addext", "extendedKeyUsage=serverAuth", issuer=root), "DEFAULT", "=clientAuth"),
        (new.make("nameless", issuer=root, subject="/O=Tests"), "DEFAULT", "has no name"),
    ):
        # The certificate for zero days is valid during its first second.
        eventually(lambda c=certificate, s=ciphers: not connect(c, ssl.TLSVersion.TLSv1_2, s))
        eventually(lambda r=reason: any(r in line["error"] for line in lines(server, operation="handshake")))

    write_secret(roots, below.read_bytes())
    eventually(lambda: connect(chained, ssl.TLSVersion.TLSv1_3))
