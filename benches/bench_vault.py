"""Compares the Transit door with Vault, under the same `wrk` script.

Vault has raft storage and an audit file. Quorate has five nodes with a threshold of three, a coordinator and
the gateway. All run on loopback without TLS to `wrk`. The two sides alternate, so that a drift of the machine
affects both. With `--baseline`, the programs of another release take the place of Vault.
`vault` (conda-forge) and `wrk` (Debian) must be on PATH.
"""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import json
import os
import re
import statistics
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

from harness import Cluster, Launcher, Server, eventually, free_port, program, run
from transit_client import TOKEN, Transit, b64, start_gateway

MESSAGE = b64(bytes(64))
# More contexts than calls in flight, so that no two of those share one.
CONTEXTS = [b64(b"record %d" % number) for number in range(256)]
# wrk's script, which sends these bodies in turn.
SCRIPT = """
local bodies, requests, sent = {{ {bodies} }}, {{}}, 0
init = function()
  wrk.headers["X-Vault-Token"] = "{token}"
  for at, body in ipairs(bodies) do requests[at] = wrk.format("POST", nil, nil, body) end
end
request = function()
  sent = sent + 1
  return requests[sent % #requests + 1]
end
"""


class Row(NamedTuple):
    path: str
    at_once: int
    has_contexts: bool = False


ROWS = {
    "decrypt-alone": Row("decrypt/cipher", 1),
    "decrypt": Row("decrypt/cipher", 64),
    "encrypt": Row("encrypt/cipher", 64),
    "sign": Row("sign/signer", 16),
    "decrypt-records": Row("decrypt/records", 64, has_contexts=True),
    "encrypt-records": Row("encrypt/records", 64, has_contexts=True),
}


@dataclasses.dataclass
class Side:
    name: str
    transit: Transit
    servers: list[Server]
    script: Path

    def body(self, path: str, **fields: str) -> dict[str, Any]:
        operation, key = path.split("/")
        if operation == "decrypt":
            sealed = self.transit.write(f"encrypt/{key}", plaintext=MESSAGE, **fields)
            return {"ciphertext": sealed["ciphertext"], **fields}
        return {"plaintext" if operation == "encrypt" else "input": MESSAGE, **fields}

    def prepare(self, row: Row) -> None:
        fields = [{"context": context} for context in CONTEXTS] if row.has_contexts else [{}]
        bodies = ", ".join(f"[[{json.dumps(self.body(row.path, **each))}]]" for each in fields)
        self.script.write_text(SCRIPT.format(bodies=bodies, token=TOKEN))

    def processor_seconds(self) -> float:
        stats = (Path(f"/proc/{s.process.pid}/stat").read_text() for s in self.servers if s.process)
        # Fields 14 and 15 of proc_pid_stat(5), counted from the end of the name.
        ticks = sum(int(field) for stat in stats for field in stat.rsplit(")")[-1].split()[11:13])
        return ticks / os.sysconf("SC_CLK_TCK")

    def measure(self, row: Row, seconds: int) -> tuple[float, float]:
        """Returns the requests a second, and the milliseconds of processor time for each."""
        options = ("-t1", f"-c{row.at_once}", f"-d{seconds}s", "--timeout=30s", "-s", self.script)
        before = self.processor_seconds()
        report = run(program("wrk"), *options, f"{self.transit.url}/v1/transit/{row.path}").stdout.decode()
        worked = self.processor_seconds() - before
        assert "Non-2xx" not in report and "Socket errors" not in report, report
        found = re.search(r"(\d+) requests in .*Requests/sec: *([\d.]+)", report, re.DOTALL)
        assert found, report
        return float(found[2]), 1000 * worked / max(int(found[1]), 1)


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
    return Side("Vault", vault, [vault.server], launch.path / "vault.lua")


@contextlib.contextmanager
def new_launcher() -> Iterator[Launcher]:
    with tempfile.TemporaryDirectory(prefix="quorate-") as path:
        launch = Launcher(Cluster(Path(path) / "cluster", nodes=5, threshold=3), Path(path))
        try:
            yield launch
        finally:
            launch.kill()
            launch.cluster.kill()


def start_quorate(launch: Launcher, purpose: str, name: str = "Quorate") -> Side:
    cluster = launch.cluster
    cluster.start()
    cluster.create_key(purpose, "cipher")
    cluster.create_key(purpose, "records")
    cluster.create_key("sign", "signer")
    gateway = start_gateway(launch)
    servers = [gateway.server, cluster.coordinator, *cluster.nodes.values()]
    return Side(name, gateway, servers, launch.path / "quorate.lua")


def compare(other: Side, quorate: Side, row: Row, seconds: int, rounds: int) -> None:
    for side in (other, quorate):
        side.prepare(row)
        side.measure(row, 1)
    pairs = [(other.measure(row, seconds), quorate.measure(row, seconds)) for _ in range(rounds)]
    print(f"{row.path.split('/')[0]}, {row.at_once} at once{', a context each' if row.has_contexts else ''}")
    for at, side in enumerate((other, quorate)):
        rate, cpu = (statistics.median(pair[at][field] for pair in pairs) for field in (0, 1))
        print(f"  {side.name:8}{rate:6.0f} a second, {cpu:.3f} ms of processor time each")
    shares = [ours[0] / theirs[0] for theirs, ours in pairs]
    print(f"  share   {statistics.median(shares):6.2f} ({min(shares):.2f} to {max(shares):.2f})", flush=True)


def main(seconds: int, rounds: int, purpose: str, rows: list[str], baseline: Path | None) -> None:
    with contextlib.ExitStack() as running:
        launch = running.enter_context(new_launcher())
        if baseline is None:
            other = start_vault(launch)
        else:
            with mock.patch("harness.BIN", baseline):
                other = start_quorate(running.enter_context(new_launcher()), purpose, "baseline")
        quorate = start_quorate(launch, purpose)
        for name in rows:
            compare(other, quorate, ROWS[name], seconds, rounds)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=3, help="length of each measurement")
    parser.add_argument("--rounds", type=int, default=3, help="pairs of measurements")
    parser.add_argument("--purpose", choices=("wrap", "decrypt"), default="wrap", help="of the cipher key")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS))
    parser.add_argument("--baseline", type=Path, help="absolute path of another release's programs")
    main(**vars(parser.parse_args()))
