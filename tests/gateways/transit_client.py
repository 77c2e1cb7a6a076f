"""A Transit gateway for tests, and plain requests to it or to OpenBao."""

from __future__ import annotations

import base64
import dataclasses
import json
from typing import Any

import requests

from harness import PATIENCE, Argument, Launcher, Server, free_port, write_secret

TOKEN = "token-for-tests-only"
ROLE = {"role_id": "role-for-tests", "secret_id": "secret-for-tests-only"}


@dataclasses.dataclass
class Transit:
    server: Server

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server.endpoint}"

    @property
    def env(self) -> dict[str, str]:
        return {"VAULT_ADDR": self.url, "VAULT_TOKEN": TOKEN, "VAULT_MAX_RETRIES": "0"}

    def request(self, method: str, path: str, body: Any = None, token: str = TOKEN) -> requests.Response:
        """Sends a request without a content type. A path without a leading slash is below the mount."""
        path = path if path.startswith("/") else f"/transit/{path}"
        data = body if body is None or isinstance(body, str) else json.dumps(body)
        headers = {"X-Vault-Token": token}
        return requests.request(method, f"{self.url}/v1{path}", data=data, headers=headers, timeout=PATIENCE)

    def write(self, path: str, **body: Any) -> Any:
        response = self.request("PUT", path, body)
        if not response.ok:
            raise RuntimeError(f"{response.status_code} {response.text}")
        return response.json()["data"] if response.content else None

    def order(self, path: str, **body: Any) -> str:
        """Returns the name of the file in which a request waits for operators."""
        return self.request("PUT", path, body).json()["data"]["order"]


def start_gateway(launch: Launcher, *options: Argument) -> Transit:
    port = free_port()
    tokens = write_secret(launch.path / "tokens", f"crm {TOKEN}\n")
    roles = write_secret(launch.path / "roles", f"web {ROLE['role_id']} {ROLE['secret_id']}\n")
    files = (f"--token-file={tokens}", f"--approle-file={roles}")
    listen = (f"--listen=127.0.0.1:{port}", "--refresh-ms=500")
    return Transit(launch.gateway("transit", *listen, *files, *options, endpoint=port))


def login_flags(launch: Launcher, logins: str) -> tuple[Argument, ...]:
    """Writes a file of logins and a key for their tokens, and returns the flags that name both."""
    key = write_secret(launch.path / "token-key", "key-for-tests-only" * 2)
    return ("--logins-file", write_secret(launch.path / "logins.toml", logins), "--token-key-file", key)


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def payload(text: str) -> bytes:
    """Returns the bytes of `vault:vN:BASE64`."""
    return base64.b64decode(text.split(":")[2])
