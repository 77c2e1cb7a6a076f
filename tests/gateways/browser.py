"""Headless Chromium through its driver, with the few W3C WebDriver commands that the tests need."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness import PATIENCE, Server, eventually, free_port, program

TAB, ENTER = "\ue004", "\ue007"

FLAGS = [
    "--headless",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--no-proxy-server",
    # No name resolves, so neither the page nor the browser can leave this machine.
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    # Chromium does not start its sandbox as root, which is the user in containers.
    *(["--no-sandbox"] if os.getuid() == 0 else []),
]


class Browser:
    def __init__(self, port: int) -> None:
        self._port = port
        self._prefix = "/session"
        wanted = {
            "goog:chromeOptions": {"binary": program("chromium"), "args": FLAGS},
            "goog:loggingPrefs": {"browser": "SEVERE"},
        }
        self._prefix += "/" + self.command("", {"capabilities": {"alwaysMatch": wanted}})["sessionId"]

    def command(self, path: str, body: object = None, method: str = "POST") -> Any:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self._port, PATIENCE)) as driver:
            driver.request(method, self._prefix + path, None if body is None else json.dumps(body))
            response = driver.getresponse()
            value = json.load(response)["value"]
        assert response.status == 200, value["message"]
        return value

    def open(self, url: str) -> None:
        """Loads a page afresh, even if only the fragment differs."""
        self.command("/url", {"url": "about:blank"})
        self.errors()
        self.command("/url", {"url": url})

    def evaluate(self, expression: str, *arguments: object) -> Any:
        return self.command("/execute/sync", {"script": f"return {expression}", "args": arguments})

    def go(self, fragment: str) -> None:
        self.evaluate("location.hash = arguments[0]", fragment)

    def texts(self, selector: str) -> list[str]:
        return self.evaluate("[...document.querySelectorAll(arguments[0])].map(e => e.innerText)", selector)

    def wait_for(self, selector: str, text: str) -> None:
        def is_shown() -> None:
            assert text in "\n".join(self.texts(selector)), (selector, text, self.texts("body"))

        eventually(is_shown)

    def colour(self, selector: str, name: str) -> list[int]:
        """Returns red, green and blue of a computed style."""
        style = "getComputedStyle(document.querySelector(arguments[0]))[arguments[1]]"
        return self.evaluate(style + r".match(/\d+/g).map(Number)", selector, name)

    def press(self, keys: str) -> None:
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.command("/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": strokes}]})

    def click(self, selector: str) -> None:
        eventually(lambda: self.command(f"{self._element(selector)}/click", {}))

    def fill(self, selector: str, text: str) -> None:
        eventually(lambda: self.command(f"{self._element(selector)}/value", {"text": text}))

    def _element(self, selector: str) -> str:
        (reference,) = self.command("/element", {"using": "css selector", "value": selector}).values()
        return f"/element/{reference}"

    def emulate(self, width: int, scheme: str, height: int = 800) -> None:
        screen = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        media = {"features": [{"name": "prefers-color-scheme", "value": scheme}]}
        for name, parameters in (("setDeviceMetricsOverride", screen), ("setEmulatedMedia", media)):
            self.command("/goog/cdp/execute", {"cmd": f"Emulation.{name}", "params": parameters})

    def errors(self) -> list[str]:
        """Returns exceptions, failed loads and violations of the content policy since the last call."""
        return [entry["message"] for entry in self.command("/se/log", {"type": "browser"})]


@contextlib.contextmanager
def chromium(folder: Path) -> Iterator[Browser]:
    port = free_port()
    driver = Server([program("chromedriver"), f"--port={port}"], folder / "driver.log", port)
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(driver.kill)
        driver.start()
        browser = Browser(port)
        cleanup.callback(browser.command, "", method="DELETE")
        yield browser
