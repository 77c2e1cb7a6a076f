"""A Transit gateway for tests, and plain requests to it or to OpenBao."""

from __future__ import annotations

import base64
import dataclasses
import json
from typing import Any

import requests

from harness import PATIENCE, Argument, Launcher, Server, eventually, free_port, program, write_secret

TOKEN = "token-for-tests-only"
# The flag with which `TOKEN` changes keys and mounts.
MANAGER = "--key-manager=transit.token=crm"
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


def start_vault(launch: Launcher, name: str, **settings: Any) -> Transit:
    """Starts a real Vault, which keeps its storage in the folder `name`."""
    port, config = free_port(), launch.path / f"{name}.json"
    settings |= {
        "listener": [{"tcp": {"address": f"127.0.0.1:{port}", "tls_disable": True}}],
        "storage": {"file": {"path": str(launch.path / name)}},
        "disable_mlock": True,
        "disable_clustering": True,
    }
    config.write_text(json.dumps(settings))
    return Transit(launch.server(program("vault"), "server", f"-config={config}", endpoint=port))


def initialize_vault(vault: Transit) -> str:
    """Makes `TOKEN` a root token, enables Transit, and returns the unseal key."""
    secrets = vault.request("PUT", "/sys/init", {"secret_shares": 1, "secret_threshold": 1}).json()
    assert vault.request("PUT", "/sys/unseal", {"key": secrets["keys"][0]}).ok
    eventually(lambda: vault.request("PUT", "/auth/token/create", {"id": TOKEN}, secrets["root_token"]).ok)
    vault.write("/sys/mounts/transit", type="transit")
    return str(secrets["keys"][0])


def enable_versions(server: Transit, mount: str) -> None:
    """Enables a key/value mount of version 2, which Vault prepares in the background."""
    server.write(f"/sys/mounts/{mount}", type="kv", options={"version": "2"})
    eventually(lambda: server.request("GET", f"/{mount}/config").ok)


def login_flags(launch: Launcher, logins: str) -> tuple[Argument, ...]:
    """Writes a file of logins and a key for their tokens, and returns the flags that name both."""
    key = write_secret(launch.path / "token-key", "key-for-tests-only" * 2)
    return ("--logins-file", write_secret(launch.path / "logins.toml", logins), "--token-key-file", key)


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def payload(text: str) -> bytes:
    """Returns the bytes of `vault:vN:BASE64`."""
    return base64.b64decode(text.split(":")[2])
