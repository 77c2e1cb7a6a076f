"""A Transit gateway beside the cluster's client, and its callers."""

import asyncio
import base64
import contextlib
import http.client
import json
import re
import secrets
import signal
import socket
import time
from collections.abc import Mapping, Sequence
from typing import Any

from cluster import Cluster
from waiting import Failed, until

SECRET = b"secret"
# The seconds of load before and while calls are counted.
WARM_UP, COUNTED = 3, 4


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def start_door(cluster: Cluster, door: str) -> int:
    """Runs a gateway with this door and its flags as `gateway-PORT`, and returns the port."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port: int = probe.getsockname()[1]
    cluster.spawn(f"gateway-{port}", f"quorate-gateway {door} --home c/client --listen 127.0.0.1:{port}")
    log = cluster.folder / f"gateway-{port}.log"
    until(lambda: re.search("^ready", log.read_text(), re.M), 60, "the gateway starts", pause=0.02)
    return port


def post_json(port: int, path: str, body: object, headers: Mapping[str, str] | None = None) -> Any:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=150)) as line:
        try:
            line.request("POST", path, json.dumps(body), headers or {})
            reply = line.getresponse()
            text = reply.read().decode()
        except OSError as error:
            raise Failed(str(error)) from None
    if reply.status >= 300:
        raise Failed(f"HTTP {reply.status}: {text[:400].strip()}")
    return json.loads(text or "{}")


class Gateway:
    """With `prefix`, it creates keys under that mandate."""

    def __init__(self, cluster: Cluster, prefix: str | None = None) -> None:
        token = cluster.folder / "token"
        if not token.exists():
            token.touch(0o600)
            token.write_text(secrets.token_hex(32))
        self._token = token.read_text()
        mandate = f" --key-prefix {prefix} --key-manager gateway=transit" if prefix else ""
        self._port = start_door(cluster, f"transit --token-file token{mandate}")
        self._cluster, self.name = cluster, f"gateway-{self._port}"

    def stop(self) -> None:
        self._cluster.stop(self.name, how=signal.SIGKILL)

    def post(self, path: str, **body: object) -> Any:
        return post_json(self._port, f"/v1/transit/{path}", body, {"X-Vault-Token": self._token}).get("data")

    def batch(self, path: str, items: Sequence[Mapping[str, str]]) -> list[dict[str, str]]:
        results: list[dict[str, str]] = self.post(path, batch_input=items)["batch_results"]
        if errors := [result["error"] for result in results if result.get("error")]:
            raise Failed(f"{len(errors)} items: {errors[0]}")
        return results

    def encrypt(self, key: str, data: bytes = SECRET, **more: object) -> str:
        return str(self.post(f"encrypt/{key}", plaintext=b64(data), **more)["ciphertext"])

    def decrypt(self, key: str, ciphertext: str, data: bytes = SECRET) -> bool:
        if self.post(f"decrypt/{key}", ciphertext=ciphertext)["plaintext"] != b64(data):
            raise Failed("wrong plaintext")
        return True

    def load(self, path: str, bodies: Sequence[Mapping[str, str]]) -> tuple[float, int]:
        """Keeps one call in flight for each body. Returns the successes a second, and the failures."""
        began = time.monotonic() + WARM_UP
        served = failed = 0

        async def caller(body: Mapping[str, str]) -> None:
            nonlocal served, failed
            text = json.dumps(body)
            head = f"Host: localhost\r\nX-Vault-Token: {self._token}\r\nContent-Length: {len(text)}"
            request = f"POST /v1/transit/{path} HTTP/1.1\r\n{head}\r\n\r\n{text}".encode()
            reader, writer = await asyncio.open_connection("127.0.0.1", self._port)
            while True:
                writer.write(request)
                answer = await reader.readuntil(b"\r\n\r\n")
                length = re.search(rb"(?i)content-length: (\d+)", answer)
                assert length, answer
                await reader.readexactly(int(length[1]))
                if time.monotonic() > began + COUNTED:
                    return writer.close()
                if answer[9:12] != b"200":
                    failed += 1
                    await asyncio.sleep(0.5)
                elif time.monotonic() > began:
                    served += 1

        async def callers() -> None:
            await asyncio.wait_for(asyncio.gather(*map(caller, bodies)), 120)

        asyncio.run(callers())
        return served / COUNTED, failed
