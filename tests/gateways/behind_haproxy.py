"""Restarts, cuts off and stalls two gateways and two coordinators behind the manual's HAProxy.

test_haproxy.py runs this in a network namespace of its own, where the manual's addresses are on loopback.
Its arguments are a folder, the folder of the gRPC stubs, and `manual` or `passive`.
"""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc

from authority import Authority
from harness import BIN, Argument, Server, eventually, run
from manual import blocks, section

FRONT = ("127.0.0.1", 8443)
GATEWAYS = {1: "192.0.2.11", 2: "192.0.2.12"}
COORDINATORS = {1: "192.0.2.21", 2: "192.0.2.22"}
# The seconds for which a caller waits for an answer, and for which service must last to count as back.
CALL_LIMIT, STEADY = 10, 3

Fault = contextlib.AbstractContextManager[None]


class Logged(Server):
    """A server whose stderr is a pipe, which another process copies to the log."""

    def __init__(self, path: Path, health: str, *command: Argument) -> None:
        fifo = path.with_suffix(".pipe")
        os.mkfifo(fifo)
        super().__init__(("sh", "-c", 'exec "$@" 2>"$0"', fifo, *command), path.with_suffix(".log"))
        self.health = health
        # This end keeps the pipe open while the server restarts.
        self._pipe = os.open(fifo, os.O_RDWR | os.O_NONBLOCK)
        with self.log_path.open("ab") as log:
            self._reader = subprocess.Popen(("cat", fifo), stdout=log)

    def await_service(self) -> None:
        eventually(lambda: run("curl", "-sf", self.health))

    @contextlib.contextmanager
    def restarted(self) -> Iterator[None]:
        assert self.stop() == 0
        # It stays away until all callers are served, so that they have moved to the other one.
        yield
        self.start()

    @contextlib.contextmanager
    def log_stalled(self) -> Iterator[None]:
        self._reader.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self._reader.pid, os.WSTOPPED)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(self._pipe, b"\n")
        yield
        self._reader.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def dropped(*rules: str) -> Iterator[None]:
    """Drops packets on arrival, so that their sender gets no error."""
    chain = "type filter hook input priority 0; " + "".join(f"{rule} drop; " for rule in rules)
    run("nft", "-f", "-", stdin=f"table ip cut {{\n chain input {{ {chain} }}\n}}\n".encode())
    yield
    run("nft", "delete", "table", "ip", "cut")


def cut_off(address: str) -> Fault:
    return dropped(f"ip saddr {address}", f"ip daddr {address}")


def without_coordinators(address: str) -> Fault:
    return dropped(f"ip daddr {address} tcp dport 8500", f"ip saddr {address} tcp sport 8500")


class Caller(threading.Thread):
    """Decrypts ten times a second over a lasting connection, and repeats no call."""

    def __init__(self, decrypt: Callable[[], None]) -> None:
        super().__init__(daemon=True)
        self.decrypt = decrypt
        # The start and the end of each call, and whether it has succeeded.
        self.calls: list[tuple[float, float, bool]] = []
        self.start()

    def run(self) -> None:
        while True:
            began, is_served = time.monotonic(), False
            with contextlib.suppress(OSError, http.client.HTTPException, grpc.RpcError):
                self.decrypt()
                is_served = True
            self.calls.append((began, time.monotonic(), is_served))
            time.sleep(0.1)

    def recovery(self, since: float, until: float) -> tuple[float, int]:
        """Returns the seconds to the first success after the last failure, and the number of failures."""
        calls = [call for call in self.calls if call[1] > since]
        failed = [began for began, _, is_served in calls if not is_served]
        steady = [end for began, end, _ in calls if began > max([since, *failed])]
        assert steady and steady[-1] > max(steady[0], until) + STEADY, "a caller is not served"
        return steady[0] - since, len(failed)


def over_http(authority: Path, certificate: Path, ciphertext: bytes) -> Callable[[], None]:
    tls = ssl.create_default_context(cafile=authority)
    tls.load_cert_chain(certificate)
    link = http.client.HTTPSConnection(*FRONT, timeout=CALL_LIMIT, context=tls)
    body = json.dumps({"ciphertext": base64.b64encode(ciphertext).decode()})

    def decrypt() -> None:
        try:
            link.request("POST", "/v1/decrypt", body)
            answer = json.load(link.getresponse())
        except (OSError, http.client.HTTPException):
            link.close()
            raise
        # An error in a response is no reason for a client to give up its connection.
        if answer.get("plaintext") != "aGVsbG8=":
            raise OSError(answer)

    return decrypt


def over_grpc(authority: Path, certificate: Path, ciphertext: bytes) -> Callable[[], None]:
    from gateway_pb2 import DecryptRequest
    from gateway_pb2_grpc import GatewayStub

    pem = certificate.read_bytes()
    credentials = grpc.ssl_channel_credentials(authority.read_bytes(), pem, pem)
    # Without this option, all channels of a process share one connection.
    own = [("grpc.use_local_subchannel_pool", 1)]
    stub = GatewayStub(grpc.secure_channel("{}:{}".format(*FRONT), credentials, own))

    def decrypt() -> None:
        assert stub.Decrypt(DecryptRequest(ciphertext=ciphertext), timeout=CALL_LIMIT).plaintext == b"hello"

    return decrypt


class Site:
    """Three nodes, and all that stands before them."""

    def __init__(self, path: Path, config: str) -> None:
        self.path, self.authority = path, Authority(path)
        run("ip", "link", "set", "lo", "up")
        for address in (*GATEWAYS.values(), *COORDINATORS.values()):
            run("ip", "address", "add", address, "dev", "lo")
        run(BIN / "quorate", "cluster", "init", "--local=3", "--threshold=2", "--operators=1", "--dir", path)
        for node in path.glob("node-*"):
            Server((BIN / "quorate-node", "run", "--home", node), node.with_suffix(".log")).start()
        self.coordinators = {number: self._coordinator(number) for number in COORDINATORS}
        (path / "haproxy.cfg").write_text(config)
        Server(("haproxy", "-db", "-f", path / "haproxy.cfg"), path / "haproxy.log", FRONT[1]).start()
        eventually(lambda: self.quorate("operator-1", "cluster", "status"))
        self.quorate("operator-1", "key", "create", "k", "--purpose=decrypt", "--client=client")
        ciphertext = self.quorate("client", "encrypt", "--key=k", stdin=b"hello")
        tls = self.authority.mutual_tls()
        self.gateways = {number: self._gateway(number, *tls) for number in GATEWAYS}
        self.await_service()
        self.certificate = self.authority.issue("application")
        kinds = (over_http, over_http, over_grpc, over_grpc)
        self.callers = [Caller(kind(self.authority.path, self.certificate, ciphertext)) for kind in kinds]

    def quorate(self, home: str, *arguments: str, stdin: bytes = b"") -> bytes:
        options = ("--home", self.path / home, "--coordinator=127.0.0.1:8500")
        return run(BIN / "quorate", *options, *arguments, stdin=stdin).stdout

    def await_service(self) -> None:
        for server in (*self.coordinators.values(), *self.gateways.values()):
            server.await_service()
        # HAProxy's next check finds them.
        time.sleep(4)

    def make_noise(self) -> None:
        """Makes each gateway and coordinator write to its log."""
        tls = ("--insecure", "--cert", self.certificate)
        for address in GATEWAYS.values():
            assert b"not_found" in run("curl", "-s", *tls, f"https://{address}:8300/unknown").stdout
        for address in COORDINATORS.values():
            options = ("--home", self.path / "operator-1", f"--coordinator={address}:7500")
            run(BIN / "quorate", *options, "share", "refresh", "k")

    def suffer(self, name: str, fault: Fault, meanwhile: Callable[[], None] = lambda: None) -> None:
        """Waits until all callers are served despite the fault, and prints how long that took."""
        since = time.monotonic()
        with fault:
            meanwhile()
            until = time.monotonic()
            results = eventually(lambda: [caller.recovery(since, until) for caller in self.callers])
        seconds, failures = max(result[0] for result in results), sum(result[1] for result in results)
        print(f"{name}: served again after {seconds:.1f} s, {failures} failed calls", flush=True)
        self.await_service()

    def _coordinator(self, number: int) -> Logged:
        home, address = self.path / f"coordinator-{number}".removesuffix("-1"), COORDINATORS[number]
        config = home / "coordinator.toml"
        rest = re.sub(r"(?m)^(listen|metrics) = .*", "", config.read_text())
        config.write_text(f'listen = "{address}:7500"\nmetrics = "{address}:9464"\n{rest}')
        command = (BIN / "quorate-coordinator", "run", "--home", home)
        server = Logged(home, f"http://{address}:9464/healthz", *command)
        server.start()
        server.await_service()
        return server

    def _gateway(self, number: int, *tls: Argument) -> Logged:
        state, address = self.path / f"gateway-{number}", GATEWAYS[number]
        options = (f"--listen={address}:8300", f"--metrics-listen={address}:9402", f"--state={state}", *tls)
        # HAProxy listens at every address. With the gateway's own, its packets can be told apart.
        command = ("api", "--home", self.path / "client", f"--coordinator={address}:8500", *options)
        server = Logged(state, f"http://{address}:9402/readyz", BIN / "quorate-gateway", *command)
        server.start()
        return server


def main(path: Path, stubs: str, balancer: str) -> None:
    sys.path.append(stubs)
    (config,) = blocks(section("operate/high-availability", "Run behind a load balancer"), "haproxy")
    if balancer == "passive":
        # As a Kubernetes Service, it then follows the health checks only for new connections.
        config, count = re.subn(" on-marked-down shutdown-sessions", "", config)
        assert count == 1
    site = Site(path, config)
    site.suffer("start", contextlib.nullcontext())
    # A restart or a cut moves all connections to the other server, which is the next one to suffer.
    for kind, servers, addresses in (
        ("gateway", site.gateways, GATEWAYS),
        ("coordinator", site.coordinators, COORDINATORS),
    ):
        for number in (2, 1, 2):
            site.suffer(f"{kind} {number} restarted", servers[number].restarted())
        for number in (1, 2):
            if balancer == "manual":
                site.suffer(
                    f"{kind} {number} with a stalled log", servers[number].log_stalled(), site.make_noise
                )
            if balancer == "manual" or kind == "coordinator":
                site.suffer(f"{kind} {number} cut off", cut_off(addresses[number]))
        for number in (1, 2) if kind == "gateway" else ():
            site.suffer(f"gateway {number} without coordinators", without_coordinators(addresses[number]))


if __name__ == "__main__":
    main(Path(sys.argv[1]), *sys.argv[2:])
