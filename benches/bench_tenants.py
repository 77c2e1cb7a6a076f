"""Compares Transit decryptions with one shared context, a context for each record, and a key for each tenant.

Five nodes with a threshold of three, a coordinator and the gateway run on loopback. The rows alternate, so
that a drift of the machine affects all. With `--soak`, the last row then runs for so many seconds while
operators refresh every key. `wrk` (Debian) must be on PATH.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import json
import re
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench_vault import CONTEXTS, MESSAGE
from harness import BIN, Cluster, Launcher, Server, program, run
from transit_client import TOKEN, Transit, start_gateway

AT_ONCE = 64
# wrk's script, which sends the requests of a file in turn. Each line has a path and a body.
SCRIPT = """
local requests, sent = {{}}, 0
init = function()
  wrk.headers["X-Vault-Token"] = "{token}"
  for line in io.lines("{file}") do
    local path, body = line:match("(%S+) (.*)")
    requests[#requests + 1] = wrk.format("POST", path, nil, body)
  end
  sent = os.time() * 7919
end
request = function()
  sent = sent + 1
  return requests[sent % #requests + 1]
end
"""
SOAK_SAMPLES = 10


def prepare(transit: Transit, script: Path, calls: list[tuple[str, dict[str, str]]]) -> Path:
    """Encrypts under each key and context, and writes the script that decrypts the results."""

    def line(call: tuple[str, dict[str, str]]) -> str:
        key, fields = call
        sealed = transit.write(f"encrypt/{key}", plaintext=MESSAGE, **fields)["ciphertext"]
        return f"/v1/transit/decrypt/{key} {json.dumps({'ciphertext': sealed, **fields})}\n"

    requests = script.with_suffix(".txt")
    with ThreadPoolExecutor(8) as pool:
        requests.write_text("".join(pool.map(line, calls)))
    script.write_text(SCRIPT.format(file=requests, token=TOKEN))
    return script


def measure(transit: Transit, script: Path, seconds: int) -> float:
    """Returns the requests a second. No call may fail."""
    options = ("-t1", f"-c{AT_ONCE}", f"-d{seconds}s", "--timeout=30s", "-s", script)
    report = run(program("wrk"), *options, transit.url, timeout=seconds + 60).stdout.decode()
    assert "Non-2xx" not in report and "Socket errors" not in report, report
    found = re.search(r"Requests/sec: *([\d.]+)", report)
    assert found, report
    return float(found[1])


def megabytes(server: Server) -> int:
    assert server.process
    found = re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{server.process.pid}/status").read_text())
    assert found
    return int(found[1]) // 1000


def compare(transit: Transit, scripts: dict[str, Path], seconds: int, rounds: int) -> None:
    for script in scripts.values():
        measure(transit, script, seconds)
    rates = [[measure(transit, script, seconds) for script in scripts.values()] for _ in range(rounds)]
    for at, name in enumerate(scripts):
        text = f"{name:28}{statistics.median(each[at] for each in rates):6.0f} a second"
        if at > 0:
            shares = [each[at] / each[at - 1] for each in rates]
            text += (
                f", {statistics.median(shares):.2f} of the row above ({min(shares):.2f} to {max(shares):.2f})"
            )
        print(text, flush=True)


def soak(cluster: Cluster, transit: Transit, script: Path, seconds: int) -> None:
    command = (BIN / "quorate", "--home", cluster.path / "operator-1", "share", "refresh", "--all")
    with ThreadPoolExecutor(1) as pool:
        refresh = pool.submit(run, *command, timeout=10 * seconds)
        for _ in range(SOAK_SAMPLES):
            is_refreshing = not refresh.done()
            rate = measure(transit, script, seconds // SOAK_SAMPLES)
            gateway, coordinator = megabytes(transit.server), megabytes(cluster.coordinator)
            node = max(megabytes(node) for node in cluster.nodes.values())
            sizes = f"gateway {gateway} MB, coordinator {coordinator} MB, largest node {node} MB"
            print(f"{rate:6.0f} a second; {sizes}{'; refreshing' if is_refreshing else ''}", flush=True)
        print(refresh.result().stdout.decode(), end="")


def main(keys: int, seconds: int, rounds: int, soak_seconds: int) -> None:
    # Its absence must not show only after the keys are created.
    program("wrk")
    with tempfile.TemporaryDirectory(prefix="quorate-") as path:
        cluster = Cluster(Path(path) / "cluster", nodes=5, threshold=3)
        launch = Launcher(cluster, Path(path))
        try:
            cluster.start()
            transit = start_gateway(launch, f"--key-prefix={cluster.give_mandate(quota=2 * keys)}")
            tenants, begun = [f"key-{number}" for number in range(keys)], time.monotonic()
            transit.write("keys/records", derived=True)
            with ThreadPoolExecutor(AT_ONCE) as pool:
                list(pool.map(lambda name: transit.write(f"keys/{name}"), tenants))
            print(f"{keys} keys created in {time.monotonic() - begun:.0f} s", flush=True)
            rows: dict[str, list[tuple[str, dict[str, str]]]] = {
                "one shared context": [("records", {"context": CONTEXTS[0]})],
                "a context for each record": [("records", {"context": context}) for context in CONTEXTS],
                "a key for each tenant": [(name, {}) for name in tenants],
            }
            scripts = {
                name: prepare(transit, launch.path / f"{at}.lua", calls)
                for at, (name, calls) in enumerate(rows.items())
            }
            compare(transit, scripts, seconds, rounds)
            if soak_seconds:
                soak(cluster, transit, scripts["a key for each tenant"], soak_seconds)
        finally:
            # The servers' logs would bury the table.
            with contextlib.redirect_stdout(io.StringIO()):
                launch.close()
            cluster.kill()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=10_000, help="number of tenants")
    parser.add_argument("--seconds", type=int, default=5, help="length of each measurement")
    parser.add_argument("--rounds", type=int, default=3, help="measurements of each row")
    parser.add_argument("--soak", dest="soak_seconds", type=int, default=0, help="seconds of the long run")
    main(**vars(parser.parse_args()))
