"""A gateway with a wrong clock, the graceful end of connections, and the rules of gRPC's protocol."""

from __future__ import annotations

import http.client
import json
import os
import socket
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest
import requests
from grpc import StatusCode
from grpc_health.v1 import health_pb2, health_pb2_grpc

import test_api
from harness import BIN, PATIENCE, Cluster, Launcher, eventually, free_port, program, run, write_secret
from test_api import MIB, Api, fails

stubs = test_api.stubs
pytestmark = pytest.mark.usefixtures("stubs")

# Adds the seconds in the file $CLOCK_OFFSET to the time of day.
SHIM = b"""
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time), seconds = 0;
    FILE *file = clock == CLOCK_REALTIME ? fopen(getenv("CLOCK_OFFSET"), "r") : NULL;
    if (file && fscanf(file, "%d", &seconds) == 1) time->tv_sec += seconds;
    if (file) fclose(file);
    return result;
}
"""
# Debian's curl does not show trailers.
CALL = """
const url = new URL(process.argv[1]), session = require("http2").connect(url.origin);
const call = session.request({ ":method": "POST", ":path": url.pathname, ...JSON.parse(process.argv[2]) });
const show = (fields) => Object.entries(fields).forEach(([name, value]) => console.log(`${name}: ${value}`));
call.on("response", show).on("trailers", show).on("close", () => session.close());
process.stdin.pipe(call).pipe(process.stdout);
"""
HEADERS, SETTINGS, GOAWAY = 1, 4, 7


class Skewed:
    """A gateway whose clock the test sets: `api` and `aws-kms` on TCP, and `kms2` on a socket."""

    def __init__(self, launch: Launcher, key: str, *flags: str) -> None:
        self.api, self.aws, self.metrics = free_port(), free_port(), free_port()
        self.socket, self._offset = launch.path / "kms.sock", launch.path / "offset"
        shim, config = launch.path / "shim.so", launch.path / "gateway.toml"
        run(program("cc"), "-shared", "-fPIC", "-xc", "-", "-o", shim, stdin=SHIM)
        run(BIN / "quorate-gateway", "aws-credentials", "--name=a", f"--credentials-file={launch.path}/aws")
        config.write_text(
            f"metrics_listen = '127.0.0.1:{self.metrics}'\nrefresh_ms = 200\ntimeout_ms = 30000\n"
            f"[api]\nlisten = '127.0.0.1:{self.api}'\nallow_anonymous = true\n"
            "max_connection_age_seconds = 0\n"
            f"[aws-kms]\nlisten = '127.0.0.1:{self.aws}'\ncredentials_file = 'aws'\n"
            f"[kms2]\nsocket = 'kms.sock'\nkey = '{key}'\n"
        )
        command = (BIN / "quorate-gateway", "run", "--config", config, "--home", launch.home, *flags)
        env = {"LD_PRELOAD": str(shim), "CLOCK_OFFSET": str(self._offset)}
        self.server = launch.server(*command, endpoint=self.metrics, env=env)
        self.set_clock(0, "ok")

    def set_clock(self, seconds: int, readiness: str) -> None:
        write_secret(self._offset, str(seconds))
        url = f"http://127.0.0.1:{self.metrics}/readyz"
        eventually(lambda: requests.get(url, timeout=PATIENCE).text.startswith(readiness))


def connect(port: int) -> http.client.HTTPConnection:
    return http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)


def is_last(link: http.client.HTTPConnection) -> bool:
    """Makes a request, and returns whether its response announces the end of the connection."""
    link.request("GET", "/healthz")
    response = link.getresponse()
    response.read()
    return response.will_close


def http2(endpoint: int | Path) -> socket.socket:
    """Returns an HTTP/2 connection that has sent `GET /`."""
    link = socket.socket(socket.AF_UNIX if isinstance(endpoint, Path) else socket.AF_INET)
    link.settimeout(PATIENCE)
    link.connect(str(endpoint) if isinstance(endpoint, Path) else ("127.0.0.1", endpoint))
    head = b"\x82\x86\x84\x01\x01a"
    frames = struct.pack(">3sBBI", bytes(3), SETTINGS, 0, 0)
    frames += struct.pack(">3sBBI", len(head).to_bytes(3), HEADERS, 5, 1) + head
    link.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frames)
    return link


def await_goaway(link: socket.socket) -> int:
    """Returns the error code of the server's GOAWAY."""
    with link.makefile("rb") as frames:
        while head := frames.read(9):
            payload = frames.read(int.from_bytes(head[:3]))
            if head[3] == GOAWAY:
                return int.from_bytes(payload[4:8])
    raise AssertionError("the connection has ended without GOAWAY")


def raw_grpc(url: str, *headers: str, message: bytes = b"") -> str:
    """Returns the whole response to a call from a client that keeps no deadline itself."""
    fields = json.dumps(dict(line.split(": ") for line in headers))
    body = struct.pack(">BI", 0, len(message)) + message
    return run(program("node"), "-e", CALL, url, fields, stdin=body).stdout.decode(errors="replace")


@pytest.fixture(scope="module")
def key(cluster: Cluster) -> str:
    return cluster.create_key()


@pytest.fixture(scope="module")
def api(module_launch: Launcher, stubs: Path) -> Api:
    return Api(module_launch, "--max-connection-age-seconds=1")


@pytest.mark.parametrize("flags", [(), ("--direct",)], ids=["relayed", "direct"])
def test_wrong_clock_ends_readiness(launch: Launcher, key: str, flags: tuple[str, ...]) -> None:
    gateway = Skewed(launch, key, *flags)
    with grpc.insecure_channel(f"127.0.0.1:{gateway.api}") as channel:
        check = health_pb2_grpc.HealthStub(channel).Check
        for seconds in (120, -120):
            gateway.set_clock(seconds, "wrong clock")
            eventually(lambda: "NOT_SERVING" in str(check(health_pb2.HealthCheckRequest())))
            with grpc.insecure_channel(f"unix:{gateway.socket}") as plugin:
                status = plugin.unary_unary("/v2.KeyManagementService/Status")(b"", timeout=PATIENCE)
                assert b"wrong clock" in status
            # The nodes accept this difference.
            gateway.set_clock(seconds // 12, "ok")
    assert "not ready: set the clock" in gateway.server.log()


def test_clock_window_can_follow_the_nodes(launch: Launcher, key: str) -> None:
    gateway = Skewed(launch, key, "--clock-window-seconds=200")
    gateway.set_clock(400, "wrong clock")
    gateway.set_clock(45, "ok")


def test_unready_gateway_ends_its_tcp_connections(launch: Launcher, key: str) -> None:
    gateway = Skewed(launch, key)
    idle, probe = connect(gateway.api), connect(gateway.metrics)
    local, remote = http2(gateway.socket), [http2(gateway.api), http2(gateway.aws)]
    assert not is_last(idle) and not is_last(probe)

    gateway.set_clock(600, "wrong clock")
    # A new connection gets some time, or callers with no other replica would reconnect in a tight loop.
    began = time.monotonic()
    assert await_goaway(http2(gateway.api)) == 0 and time.monotonic() - began >= 5
    assert [await_goaway(link) for link in remote] == [0, 0]
    for port in (gateway.api, gateway.aws):
        busy = connect(port)
        while not is_last(busy):
            assert time.monotonic() - began < PATIENCE
            time.sleep(0.1)
    assert idle.sock.recv(1) == b""

    assert not is_last(probe)
    local.settimeout(0.5)
    with pytest.raises(TimeoutError):
        await_goaway(local)


def test_old_connections_end_without_a_failed_call(api: Api, key: str) -> None:
    port, plaintext = int(api.url.rpartition(":")[2]), os.urandom(2 * MIB)
    link, ends = connect(port), 0
    link.connect()
    assert await_goaway(http2(port)) == 0
    # An idle HTTP/1.1 connection is kept until a response can announce its end.
    time.sleep(0.5)
    assert is_last(link)

    def call_grpc() -> None:
        while ends < 3:
            assert len(api.grpc("Encrypt", key=key, plaintext=plaintext).ciphertext) > len(plaintext)
            time.sleep(0.02)

    with ThreadPoolExecutor() as pool:
        callers = [pool.submit(call_grpc) for _ in range(2)]
        try:
            while ends < 3:
                link.request("POST", "/v1/encrypt", json.dumps({"key": key, "plaintext": ""}))
                response = link.getresponse()
                assert "ciphertext" in json.load(response)
                ends += response.will_close
                time.sleep(0.02)
        finally:
            ends = 3
        for caller in callers:
            caller.result()


# The longer pause exceeds the time that calls get after SIGTERM.
@pytest.mark.parametrize("pause", [2, pytest.param(20, marks=pytest.mark.large)])
def test_stream_outlasts_the_age_of_its_connection(api: Api, key: str, cluster: Cluster, pause: int) -> None:
    def pieces() -> Iterator[Any]:
        yield api.messages.StreamRequest(key=key, data=b"before ")
        time.sleep(pause)
        yield api.messages.StreamRequest(data=b"after")

    ciphertext = b"".join(piece.data for piece in api.stub.EncryptStream(pieces(), timeout=PATIENCE))
    assert cluster.client("decrypt", stdin=ciphertext) == b"before after"


def test_call_ends_at_its_grpc_timeout(api: Api, key: str, cluster: Cluster) -> None:
    kind, decrypt = "content-type: application/grpc", f"{api.url}/quorate.gateway.v1.Gateway/Decrypt"
    ciphertext = api.grpc("Encrypt", key=key, plaintext=b"hello").ciphertext
    message = api.messages.DecryptRequest(ciphertext=ciphertext).SerializeToString()
    for limit in ("90S", "99999999H", "soon"):
        assert "hello" in raw_grpc(decrypt, kind, f"grpc-timeout: {limit}", message=message)
    with cluster.silent():
        assert "grpc-status: 4\n" in raw_grpc(decrypt, kind, "grpc-timeout: 200m", message=message)
    assert "grpc-status: 4\n" in raw_grpc(f"{api.url}/grpc.health.v1.Health/Watch", kind, "grpc-timeout: 1S")


def test_oversized_message_has_a_class(api: Api, key: str) -> None:
    data = bytes(4 * MIB + 1)
    for call in (
        lambda: api.grpc("Encrypt", key=key, plaintext=data),
        lambda: list(api.stub.EncryptStream(iter([api.messages.StreamRequest(key=key, data=data)]))),
        lambda: api.stream("EncryptStream", data, piece=len(data), key=key),
        lambda: api.stream("DecryptStream", data, piece=len(data)),
    ):
        with pytest.raises(grpc.RpcError) as caught:
            call()
        metadata = dict(caught.value.trailing_metadata())
        assert caught.value.code() == StatusCode.OUT_OF_RANGE, caught.value
        assert (metadata["quorate-error"], metadata["quorate-retryable"]) == ("too_large", "false")


def test_watch_of_an_unknown_service_stays_open(api: Api) -> None:
    health, request = health_pb2_grpc.HealthStub(api.channel), health_pb2.HealthCheckRequest(service="no")
    with fails(StatusCode.NOT_FOUND, ""):
        health.Check(request)
    statuses = health.Watch(request)
    assert next(statuses).status == health_pb2.HealthCheckResponse.SERVICE_UNKNOWN
    time.sleep(0.5)
    assert statuses.cancel(), "the call has ended"


def test_grpc_method_refuses_another_content_type(api: Api) -> None:
    for method in ("quorate.gateway.v1.Gateway/ListKeys", "grpc.health.v1.Health/Check"):
        for headers in ([], ["content-type: application/json"]):
            assert raw_grpc(f"{api.url}/{method}", *headers).startswith(":status: 415")
        assert "grpc-status: 0\n" in raw_grpc(f"{api.url}/{method}", "content-type: application/grpc+proto")
