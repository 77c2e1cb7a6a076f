"""The doors for Google and Microsoft beside the cluster's client, and their callers.

Every call has TLS and real tokens. OpenSSL stands for the certificate authority and the token signers.
"""

import base64
import contextlib
import http.client
import json
import os
import ssl
import time
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from cluster import Cluster
from gateway import b64, start_door
from waiting import Failed

DATA_KEY = os.urandom(32)
URL, USER = "https://keys.example.com", "ada@example.com"
ISSUER, GOOGLE = "https://login.example.com", "https://google.example.com"
ACCESS = f"""
[[identity_provider]]
issuer = "{ISSUER}"
audiences = ["{URL}"]
domains = ["example.com"]
keys_file = "signer.json"

[[google]]
issuer = "{GOOGLE}"
audiences = ["{URL}"]
keys_file = "signer.json"
"""


def b64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Call(NamedTuple):
    """A request to a door. `expected` has fields that the answer must contain."""

    port: int
    path: str
    body: Mapping[str, object] | None = None
    expected: Mapping[str, str] = {}
    token: str | None = None

    def send(self, line: http.client.HTTPSConnection) -> Any:
        headers = {"Content-Type": "application/json"}
        headers |= {"Authorization": f"Bearer {self.token}"} if self.token else {}
        method, body = ("POST", json.dumps(self.body).encode()) if self.body else ("GET", None)
        try:
            line.request(method, self.path, body, headers)
            reply = line.getresponse()
            text = reply.read().decode()
        except OSError as error:
            raise Failed(str(error)) from None
        if reply.status != 200:
            raise Failed(f"HTTP {reply.status}: {text[:400].strip()}")
        answer = json.loads(text)
        if not self.expected.items() <= answer.items():
            raise Failed("wrong data key")
        return answer


class CloudDoors:
    """Each method starts a gateway with one door, and returns its calls."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        for name in ("door", "pool"):
            key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key"
            names = f"-subj /CN={name} -addext subjectAltName=IP:127.0.0.1"
            cluster.run(f"openssl req -x509 {key} {names} -out {name}.crt")
        self._tls = ssl.create_default_context(cafile=cluster.folder / "door.crt")
        self._tls.load_cert_chain(cluster.folder / "pool.crt", cluster.folder / "pool.key")
        cluster.run("openssl genrsa -out signer.key 2048")
        modulus = cluster.run("openssl rsa -in signer.key -noout -modulus").decode().partition("=")[2]
        signer = {"kty": "RSA", "kid": "a", "n": b64url(bytes.fromhex(modulus)), "e": "AQAB"}
        (cluster.folder / "signer.json").write_text(json.dumps({"keys": [signer]}))

    def workspace(self, key: str) -> tuple[Call, Call]:
        """Returns a wrapping and an unwrapping."""
        (self._cluster.folder / "access.toml").write_text(ACCESS)
        port = self._start(f"workspace --url {URL} --key {key} --access-file access.toml")
        document = {"resource_name": "report", "role": "writer", "kacls_url": URL}
        fields = {
            "authentication": self._token(ISSUER, email=USER),
            "authorization": self._token(GOOGLE, email=USER, **document),
            "reason": "{}",
        }
        wrap = Call(port, "/wrap", fields | {"key": b64(DATA_KEY)})
        wrapped = {"wrapped_key": self._once(wrap)["wrapped_key"]}
        return wrap, Call(port, "/unwrap", fields | wrapped, {"key": b64(DATA_KEY)})

    def dke(self, key: str) -> Call:
        """Returns a decryption."""
        (self._cluster.folder / "rules.toml").write_text(f'keys.{key}.allow = [{{ users = ["{USER}"] }}]')
        issuer = f"--issuer {ISSUER} --issuer-keys-file signer.json"
        port = self._start(f"dke --url {URL} --rules-file rules.toml {issuer}")
        path = urlsplit(self._once(Call(port, f"/{key}"))["key"]["kid"]).path
        body = {"alg": "RSA-OAEP-256", "value": b64(self._ciphertext(key))}
        return Call(port, f"{path}/decrypt", body, {"value": b64(DATA_KEY)}, self._token(ISSUER, upn=USER))

    def azure_ekm(self, key: str) -> Call:
        """Returns an unwrapping."""
        port = self._start(f"azure-ekm --key {key} --tls-client-cert pool.crt")
        context = {"correlation_id": "1", "pool_name": "pool"}
        body = {"request_context": context, "alg": "RSA-OAEP-256", "value": b64url(self._ciphertext(key))}
        return Call(port, f"/{key}-v1/unwrapkey?api-version=0.1-preview", body, {"value": b64url(DATA_KEY)})

    @contextlib.contextmanager
    def connection(self, call: Call) -> Iterator[http.client.HTTPSConnection]:
        line = http.client.HTTPSConnection("127.0.0.1", call.port, timeout=30, context=self._tls)
        with contextlib.closing(line):
            yield line

    def _once(self, call: Call) -> Any:
        with self.connection(call) as line:
            return call.send(line)

    def _start(self, door: str) -> int:
        return start_door(self._cluster, f"{door} --tls-cert door.crt --tls-key door.key")

    def _ciphertext(self, key: str) -> bytes:
        return self._cluster.client(f"encrypt --key {key}", DATA_KEY)

    def _token(self, issuer: str, **claims: str) -> str:
        now = int(time.time())
        usual = {"iss": issuer, "aud": URL, "iat": now, "exp": now + 3600}
        parts = ({"alg": "RS256", "kid": "a"}, usual | claims)
        message = ".".join(b64url(json.dumps(part).encode()) for part in parts)
        signature = self._cluster.run("openssl dgst -sha256 -sign signer.key", message.encode())
        return f"{message}.{b64url(signature)}"
