"""The servers whose Transit doors are measured: Vault, and a cluster with its gateway."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import re
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

from harness import BIN, Cluster, Launcher, Server, eventually, free_port, program
from transit_client import TOKEN, Transit, start_gateway

QUOTA = 100_000


@dataclasses.dataclass
class Side:
    """A Transit door with the keys `cipher`, `records` and `signer`."""

    name: str
    transit: Transit
    # The processes behind the door, by their roles.
    servers: dict[str, list[Server]]
    # The door at which callers may create keys, if it is another one.
    mandated: Transit | None = None

    def with_mandate(self) -> Side:
        if self.mandated is None:
            return self
        return Side(self.name, self.mandated, self.servers | {"gateway": [self.mandated.server]})

    def processor_seconds(self) -> dict[str, float]:
        return {role: sum(map(_processor_seconds, servers)) for role, servers in self.servers.items()}


def _processor_seconds(server: Server) -> float:
    assert server.process
    # The clock that clock_getcpuclockid(3) returns. /proc counts only hundredths of a second.
    return time.clock_gettime(~server.process.pid << 3 | 2)


def megabytes(server: Server) -> int:
    """Returns the resident memory."""
    assert server.process
    found = re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{server.process.pid}/status").read_text())
    assert found, f"{server.command} has exited: {server.log()[-3000:]}"
    return int(found[1]) // 1000


@contextlib.contextmanager
def new_launcher(programs: Path = BIN) -> Iterator[Launcher]:
    """Lays out five nodes with a threshold of three, and starts nothing."""
    with tempfile.TemporaryDirectory(prefix="quorate-") as path:
        with mock.patch("harness.BIN", programs):
            launch = Launcher(Cluster(Path(path) / "cluster", nodes=5, threshold=3), Path(path))
        try:
            yield launch
        finally:
            launch.kill()
            launch.cluster.kill()


def start_vault(launch: Launcher) -> Side:
    port, peers = free_port(), free_port()
    (launch.path / "raft").mkdir()
    config = launch.path / "vault.json"
    listener = {"address": f"127.0.0.1:{port}", "cluster_address": f"127.0.0.1:{peers}", "tls_disable": True}
    settings = {
        "storage": {"raft": {"path": str(launch.path / "raft"), "performance_multiplier": "1"}},
        "listener": [{"tcp": listener}],
        "api_addr": f"http://127.0.0.1:{port}",
        "cluster_addr": f"https://127.0.0.1:{peers}",
        "disable_mlock": True,
    }
    config.write_text(json.dumps(settings))
    vault = Transit(launch.server(program("vault"), "server", f"-config={config}", endpoint=port))
    secrets = vault.request("PUT", "/sys/init", {"secret_shares": 1, "secret_threshold": 1}).json()
    vault.request("PUT", "/sys/unseal", {"key": secrets["keys"][0]}).raise_for_status()
    eventually(lambda: vault.request("GET", "/sys/health").status_code == 200)
    vault.request("PUT", "/auth/token/create", {"id": TOKEN}, secrets["root_token"]).raise_for_status()
    vault.write("/sys/audit/file", type="file", options={"file_path": str(launch.path / "audit.log")})
    vault.write("/sys/mounts/transit", type="transit")
    vault.write("keys/cipher")
    vault.write("keys/records", derived=True)
    vault.write("keys/signer", type="ed25519")
    return Side("Vault", vault, {"Vault": [vault.server]})


def start_quorate(launch: Launcher, purpose: str, name: str = "Quorate", programs: Path = BIN) -> Side:
    cluster = launch.cluster
    with mock.patch("harness.BIN", programs):
        cluster.start()
        cluster.create_key(purpose, "cipher")
        cluster.create_key(purpose, "records")
        cluster.create_key("sign", "signer")
        gateway = start_gateway(launch)
        mandated = start_gateway(
            launch, f"--key-prefix={cluster.give_mandate(quota=QUOTA)}", "--key-manager=gateway=transit"
        )
    nodes = list(cluster.nodes.values())
    servers = {"gateway": [gateway.server], "coordinator": [cluster.coordinator], "nodes": nodes}
    return Side(name, gateway, servers, mandated)
