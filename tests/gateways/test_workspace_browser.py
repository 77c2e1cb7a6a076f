"""The door `workspace` from a real browser, as Google's page calls it."""

from __future__ import annotations

import contextlib
import html
import json
import re
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from browser import FLAGS, chromium
from harness import BIN, Cluster, Launcher, eventually, free_port, program, run
from workspace_client import KEY, KeyService

pytestmark = pytest.mark.large

PAGE = """<!doctype html><pre></pre><script type="module">
const { address, wrap, unwrap } = await (await fetch("calls")).json();
const call = (name, body, type = "application/json") =>
  fetch(`${address}/${name}`, {
    method: "POST",
    headers: { "content-type": type },
    body: JSON.stringify(body),
  }).then((response) => response.json(), () => "blocked");
const wrapped = await call("wrap", wrap);
document.querySelector("pre").textContent = JSON.stringify({
  unwrapped: await call("unwrap", { ...unwrap, wrapped_key: wrapped.wrapped_key }),
  withoutPreflight: await call("unwrap", unwrap, "text/plain"),
  refused: await call("unwrap", { ...unwrap, authentication: null }),
});
</script>"""
MARKUP = """"'></td></script><img src=x onerror=alert(1)><b>&amp;"""


def render(url: str, folder: Path) -> str:
    """Returns a page's HTML after its scripts have run."""
    options = (f"--user-data-dir={folder / 'profile'}", "--virtual-time-budget=5000", "--dump-dom")
    return run(program("chromium"), *FLAGS, *options, url).stdout.decode()


@contextlib.contextmanager
def site(calls: dict[str, Any]) -> Iterator[str]:
    """Serves the page, and yields its origin."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write((json.dumps(calls) if self.path == "/calls" else PAGE).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_only_the_stated_origin_gets_keys(cluster: Cluster, launch: Launcher) -> None:
    def outcome(origin: str) -> dict[str, Any]:
        return json.loads(html.unescape(re.findall("<pre>(.*)</pre>", render(origin, launch.path))[0]))

    def uses() -> int:
        return len(json.loads(cluster.operator("--output=json", "audit", "query", "--key", door.key))["uses"])

    calls: dict[str, Any] = {}
    with site(calls) as stated, site(calls) as other:
        door = KeyService(launch, cluster.create_key("wrap"), "--origin", stated)
        calls.update(address=door.address, wrap=door.body("wrap"))
        calls.update(unwrap=door.body("unwrap", wrapped_key=door.wrap()))
        assert set(outcome(other).values()) == {"blocked"}
        assert uses() == 1 and f"the origin {other} is not" in door.server.log()
        seen = outcome(stated)
        assert seen["unwrapped"] == seen["withoutPreflight"] == {"key": KEY}
        assert seen["refused"]["code"] == 401 and uses() == 4


def test_console_shows_a_reason_as_text(cluster: Cluster, launch: Launcher) -> None:
    KeyService(launch, cluster.create_key("wrap")).wrap(reason=MARKUP + "\u202e")
    port = free_port()
    command = (BIN / "quorate", "--home", cluster.path / "operator-1", "console", f"--port={port}")
    console = launch.server(*command, endpoint=port)
    url = eventually(lambda: re.findall(r"http://\S+", console.log())[0])
    with chromium(launch.path) as browser:
        browser.open(url)
        browser.wait_for("main", "All nodes serve")
        browser.go("uses")
        browser.wait_for("main", "workspace.reason")
        page = browser.evaluate("document.body.innerHTML")
    assert html.escape(MARKUP, quote=False) in page
    assert "<img src=x" not in page and "\u202e" not in page
