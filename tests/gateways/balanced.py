"""Two gateways with Transit and KMIP on one database, behind HAProxy."""

from __future__ import annotations

import dataclasses
import os
from pathlib import Path
from typing import Any

import requests
from kmip.pie.client import ProxyKmipClient

from authority import Authority
from harness import BIN, PATIENCE, Launcher, Server, eventually, free_port, program, write_secret
from transit_client import ROLE, TOKEN

GATEWAY = """metrics_listen = "127.0.0.1:{doors.metrics}"
timeout_ms = 30000
refresh_ms = 500

[transit]
listen = "127.0.0.1:{doors.transit}"
token_file = "{path}/tokens"
approle_file = "{path}/roles"
key_manager = ["transit.token=crm"]
store = "{store}"
kv_key = "{wrap_key}"

[kmip]
listen = "127.0.0.1:{doors.kmip}"
tls_cert = "{pem}"
tls_key = "{pem}"
tls_client_ca = "{doors.authority}"
store = "{store}"
key = "{derive_key}"
wrap_key = "{wrap_key}"
"""
# KMIP knows a client by its certificate, so its TLS passes through.
HAPROXY = """defaults
  timeout connect 10s
  timeout client 90s
  timeout server 90s
  timeout check 10s
  balance roundrobin
  option httpchk GET /readyz
  option redispatch
  default-server check inter 200ms fall 1 rise 1
frontend statistics
  mode http
  bind 127.0.0.1:{front.metrics}
  stats uri /stats
listen transit
  mode http
  bind 127.0.0.1:{front.transit}
  server first 127.0.0.1:{first.transit} port {first.metrics}
  server second 127.0.0.1:{second.transit} port {second.metrics}
listen kmip
  mode tcp
  bind 127.0.0.1:{front.kmip}
  server first 127.0.0.1:{first.kmip} port {first.metrics}
  server second 127.0.0.1:{second.kmip} port {second.metrics}
"""


@dataclasses.dataclass
class Doors:
    """The ports of a replica or of the balancer, and the files of KMIP's client."""

    authority: Path
    certificate: Path
    transit: int = dataclasses.field(default_factory=free_port)
    kmip: int = dataclasses.field(default_factory=free_port)
    metrics: int = dataclasses.field(default_factory=free_port)

    def request(self, method: str, path: str, body: Any = None, token: str = TOKEN) -> requests.Response:
        url, headers = f"http://127.0.0.1:{self.transit}/v1/{path}", {"X-Vault-Token": token}
        return requests.request(method, url, json=body, headers=headers, timeout=PATIENCE)

    def connect(self) -> ProxyKmipClient:
        pem, authority = str(self.certificate), str(self.authority)
        return ProxyKmipClient("127.0.0.1", self.kmip, pem, pem, authority, config_file=os.devnull)

    def page(self, path: str) -> requests.Response:
        return requests.get(f"http://127.0.0.1:{self.metrics}{path}", timeout=PATIENCE)


class Balanced:
    """Callers use `front`. Each replica has a state of its own, in a folder below `path`."""

    def __init__(self, launch: Launcher, store: str, wrap_key: str, derive_key: str) -> None:
        self.launch, self.path = launch, launch.path / "gateways"
        authority = Authority(launch.path)
        certificate = authority.issue("application")
        self.front, first, second = (Doors(authority.path, certificate) for _ in range(3))
        self.replicas = (first, second)
        self.servers: list[Server] = []
        self._settings = {"store": store, "wrap_key": wrap_key, "derive_key": derive_key}
        self._settings |= {"path": str(self.path), "pem": str(authority.issue("server"))}
        config = launch.path / "haproxy.cfg"
        config.write_text(HAPROXY.format(front=self.front, first=first, second=second))
        launch.server(program("haproxy"), "-db", "-f", config, endpoint=self.front.metrics)

    def install(self, home: Path) -> None:
        """Sets up both gateways with this client's home, and waits until they serve."""
        self.path.mkdir()
        write_secret(self.path / "tokens", f"crm {TOKEN}\n")
        write_secret(self.path / "roles", f"web {ROLE['role_id']} {ROLE['secret_id']}\n")
        self.servers = []
        for number, doors in enumerate(self.replicas):
            config, state = self.path / f"{number}.toml", self.path / f"state-{number}"
            config.write_text(GATEWAY.format(doors=doors, **self._settings))
            options = ("--config", config, "--home", home, "--state", state)
            self.servers.append(
                self.launch.server(BIN / "quorate-gateway", "run", *options, endpoint=doors.metrics)
            )
        self.await_in_service(2)

    def await_in_service(self, replicas: int) -> None:
        """Waits until this many replicas have passed HAProxy's last check, at both doors."""
        eventually(lambda: self.front.page("/stats;csv").text.count("L7OK,") == 2 * replicas)
