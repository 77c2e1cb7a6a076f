"""Measures the latency of the XKS proxy with five nodes and a threshold of three, all on loopback.

Requests leave on a fixed schedule, and a latency counts from the scheduled time, so that a stall shows in
every request that it delays. They are signed in advance and use open connections without TLS.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import gc
import json
import math
import multiprocessing
import os
import signal
import statistics
import tempfile
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path

import slow_link
from harness import BIN, Cluster, Launcher, eventually, free_port
from xks_client import XksClient, b64, body

KEY = "volumes"
PLAINTEXT = bytes(32)
ROUND_TRIP = 0.100


class Load:
    """Sends requests to the proxy. A latency is in milliseconds, and infinite if the request failed."""

    def __init__(self, aws: XksClient) -> None:
        self.aws = aws
        encrypted = eventually(lambda: aws.encrypt(KEY, PLAINTEXT))
        integrity = {"ciphertextDataIntegrityValueAlgorithm": "SHA_256"}
        self.fields = {"encrypt": {"plaintext": b64(PLAINTEXT), **integrity}, "decrypt": encrypted}
        self.idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []

    async def at_rate(self, rate: float, seconds: float) -> dict[str, list[float]]:
        """Alternates between encryptions and decryptions."""
        requests = [self._sign(name) for name in ["encrypt", "decrypt"] * int(rate * seconds / 2)]
        start = time.monotonic()
        calls = []
        for number, request in enumerate(requests):
            due = start + number / rate
            await asyncio.sleep(due - time.monotonic())
            calls.append(asyncio.create_task(self._call(request, due)))
        latencies = await asyncio.gather(*calls)
        return {"encrypt": latencies[0::2], "decrypt": latencies[1::2]}

    async def in_sequence(self, seconds: float) -> list[float]:
        """Sends requests without a pause, like `quorate bench`: idle processors wake slowly."""
        requests = [self._sign("encrypt") for _ in range(int(seconds * 1000))]
        end = time.monotonic() + seconds
        latencies = []
        while requests and time.monotonic() < end:
            latencies.append(await self._call(requests.pop(), time.monotonic()))
        return latencies

    def _sign(self, name: str) -> bytes:
        operation = f"keys/{KEY}/{name}"
        # Each body has a new request id, since the proxy refuses replays.
        data = json.dumps(body(**self.fields[name])).encode()
        headers = {"Host": f"127.0.0.1:{self.aws.port}", "Content-Length": str(len(data))}
        headers |= self.aws.headers(operation, data)
        lines = "".join(f"{header}: {value}\r\n" for header, value in headers.items())
        return f"POST {self.aws.path}/{operation} HTTP/1.1\r\n{lines}\r\n".encode() + data

    async def _call(self, request: bytes, due: float) -> float:
        reader, writer = await self._connection()
        writer.write(request)
        head = await reader.readuntil(b"\r\n\r\n")
        await reader.readexactly(int(head.lower().split(b"content-length:")[1].split()[0]))
        self.idle.append((reader, writer))
        return (time.monotonic() - due) * 1000 if head.startswith(b"HTTP/1.1 200") else math.inf

    async def _connection(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        while self.idle:
            reader, writer = self.idle.pop()
            # The proxy closes connections that stay idle.
            if not reader.at_eof():
                return reader, writer
            writer.close()
        return await asyncio.open_connection("127.0.0.1", self.aws.port)


@contextlib.contextmanager
def deployment(round_trip: float) -> Iterator[tuple[Cluster, Load]]:
    """Runs a cluster and a proxy, with `round_trip` seconds between the coordinator and each node."""
    with contextlib.ExitStack() as stack:
        path = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-")))
        cluster = Cluster(path / "cluster", nodes=5, threshold=3)
        if round_trip:
            ports = dict(move_node(cluster, index) for index in cluster.nodes)
            relay = multiprocessing.get_context("spawn").Process(
                target=slow_link.serve, args=(ports, round_trip)
            )
            relay.start()
            stack.callback(relay.kill)
        stack.callback(cluster.kill)
        cluster.start()
        cluster.create_key("wrap", KEY)
        aws = XksClient.create(free_port(), path / "credentials")
        flags = ("--listen", f"127.0.0.1:{aws.port}", "--credentials-file", path / "credentials")
        stack.callback(Launcher(cluster, path).gateway("xks", *flags, endpoint=aws.port).kill)
        yield cluster, Load(aws)


def move_node(cluster: Cluster, index: int) -> tuple[int, int]:
    """Makes a node listen on another port than the roster's, and returns both."""
    config = cluster.path / f"node-{index}" / "node.toml"
    text = config.read_text()
    listed = tomllib.loads(text)["listen"]
    port = free_port()
    config.write_text(text.replace(listed, f"127.0.0.1:{port}"))
    return int(listed.rpartition(":")[2]), port


def busiest_node(cluster: Cluster) -> int:
    """Returns the node with the longest log. The loss of a node that nobody asks would cost nothing."""
    return max(cluster.nodes, key=cluster.log_length)


def report(scenario: str, results: dict[str, list[float]]) -> None:
    for operation, latencies in results.items():
        ordered = sorted(latencies)
        median, p99, worst = (ordered[math.ceil(len(ordered) * share) - 1] for share in (0.5, 0.99, 1))
        figures = f"median {median:6.1f}  p99 {p99:6.1f}  max {worst:6.1f} ms"
        print(
            f"{scenario:28} {operation}  {figures}  {ordered.count(math.inf)} of {len(ordered)} failed",
            flush=True,
        )


async def compare_with_sdk(cluster: Cluster, load: Load, seconds: float) -> None:
    """Measures the proxy and `Client::wrap` in turns, so that a drift of the machine affects both."""
    rounds = 25
    bench = ("bench", "wrap", "--key", KEY, "--size", str(len(PLAINTEXT)), "--seconds", str(seconds / rounds))
    sdk_medians = []
    proxy_medians = []
    for _ in range(rounds):
        sdk_medians.append(
            json.loads(cluster.client("--output", "json", *bench))["measured"]["p50_us"] / 1000
        )
        proxy_medians.append(statistics.median(await load.in_sequence(seconds / rounds)))
    sdk = statistics.median(sdk_medians)
    proxy = statistics.median(proxy_medians)
    added = statistics.median(b / a - 1 for a, b in zip(sdk_medians, proxy_medians, strict=True))
    print(
        f"one at a time: median of the SDK {sdk:.2f} ms, of the proxy {proxy:.2f} ms; in pairs {added:+.0%}"
    )


async def main(rate: float, seconds: float) -> None:
    # A full collection stops this program for 30 ms, which would count as the proxy's latency.
    gc.disable()
    # The nodes' flushes would otherwise wait behind the unwritten output of a recent build.
    os.sync()
    print(f"{BIN}, {multiprocessing.cpu_count()} cores, {rate:g} requests a second")
    with deployment(round_trip=0) as (cluster, load):
        await load.at_rate(rate, 1)
        report("loopback", await load.at_rate(rate, seconds))
        await compare_with_sdk(cluster, load, seconds)
    with deployment(ROUND_TRIP) as (cluster, load):
        await load.at_rate(rate, 2)
        node = cluster.nodes[busiest_node(cluster)]
        assert node.process is not None
        # A machine that loses power sends nothing, so the coordinator must find out by waiting.
        node.process.send_signal(signal.SIGSTOP)
        report("100 ms, a node falls silent", await load.at_rate(rate, seconds))
        node.kill()
        report("100 ms, that node is dead", await load.at_rate(rate, seconds))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=float, default=200, help="requests a second")
    parser.add_argument("--seconds", type=float, default=10, help="length of each scenario")
    asyncio.run(main(**vars(parser.parse_args())))
