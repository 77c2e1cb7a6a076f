"""`quorate console` in a real browser, on a real cluster."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator

import pytest

from browser import ENTER, TAB, Browser, chromium
from harness import BIN, Cluster, Server, eventually, free_port, run

MARKUP = """"'></td></script><img src=x onerror=alert(1)><b>&amp;${1}"""
VIEWS = {"overview": "#latest", "keys": "#list", "key?name=payroll": "#last", "uses": "#recent"}


@contextlib.contextmanager
def console(cluster: Cluster, home: str) -> Iterator[tuple[Server, str]]:
    port = free_port()
    command = [BIN / "quorate", "--home", cluster.path / home, "console", "--port", str(port)]
    server = Server(command, cluster.path / f"console-{port}.log", port)
    try:
        server.start()
        yield server, eventually(lambda: re.findall(r"http://\S+", server.log())[0])
    finally:
        server.kill()


def decrypt(cluster: Cluster, context: str) -> bool:
    ciphertext = cluster.client("encrypt", "--key", "payroll", "--context", context, stdin=b"salary")
    command = (BIN / "quorate", "--home", cluster.home, "decrypt", "--context", context)
    return run(*command, stdin=ciphertext, check=False).stdout == b"salary"


@pytest.fixture(scope="module")
def browser(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    with chromium(tmp_path_factory.mktemp("browser")) as browser:
        yield browser


@pytest.fixture(scope="module")
def url(cluster: Cluster) -> Iterator[str]:
    cluster.create_key(name="payroll")
    cluster.create_key("sign", name="release")
    tags = ("--tag", f"owner={MARKUP}", "--tag", "long=" + "W" * 256)
    cluster.operator("key", "describe", "payroll", "--description", MARKUP, *tags)
    cluster.grant("payroll", "--days", "9")
    assert decrypt(cluster, f"note={MARKUP}\u202e")
    with console(cluster, "operator-1") as (_, url):
        yield url


@pytest.fixture
def page(browser: Browser, url: str) -> Iterator[Browser]:
    browser.emulate(1280, "light")
    browser.open(url)
    browser.wait_for("#nodes", "node-1")
    yield browser
    assert browser.errors() == []


def test_overview_separates_verified_from_reported(page: Browser, url: str) -> None:
    page.wait_for("h1", "All nodes serve")
    assert page.texts("#nodes .trust") == ["Roster verified", "Health reported"]
    assert "Switzerland: node-2 serving" in page.evaluate("document.querySelector('.map svg').ariaLabel")
    page.wait_for("#endings", "A grant of payroll ends\nin 9 days")
    assert "token" not in page.evaluate("location.href")
    origins = page.evaluate("performance.getEntriesByType('resource').map(r => new URL(r.name).origin)")
    assert set(origins) == {url.partition("/#")[0]}


def test_hostile_text_stays_text(page: Browser) -> None:
    for view, card in VIEWS.items():
        page.go(view)
        page.wait_for(card, MARKUP if view == "keys" else MARKUP + r"\u{202e}")
        assert page.texts("main img, main b, main script") == []
    page.go("key?name=payroll")
    page.wait_for("#description", MARKUP)
    page.wait_for("#about", f"owner={MARKUP}")


def test_keyboard_alone_reaches_a_key(page: Browser) -> None:
    page.press("/SIGN rel")
    page.wait_for("#list h2", "1 of 2 keys")
    page.press(TAB + ENTER)
    page.wait_for("h1", "release")
    page.wait_for("#access", "Decided by operator-1")
    page.wait_for("#holders", "Any 2 of these 3 nodes")


def test_new_use_appears_and_focus_stays(page: Browser, cluster: Cluster) -> None:
    page.go("uses")
    page.wait_for("#recent", "note=")
    page.press(TAB)
    focused = page.evaluate("document.activeElement.closest('tr').id")
    assert decrypt(cluster, "batch=live")
    page.wait_for("#recent tbody tr:first-child", "batch=live")
    assert page.evaluate("document.activeElement.closest('tr').id") == focused


@pytest.mark.parametrize(("width", "scheme"), [(1280, "light"), (390, "dark")])
def test_views_fit_the_screen_and_theme(page: Browser, width: int, scheme: str) -> None:
    page.emulate(width, scheme)
    for view, card in VIEWS.items():
        page.go(view)
        page.wait_for(card, "payroll")
        boxes = "[...document.querySelectorAll('html, .card')]"
        assert page.evaluate(boxes + ".filter(e => e.scrollWidth > e.clientWidth).map(e => e.id)") == []
    assert (max(page.colour("body", "backgroundColor")) < 64) == (scheme == "dark")


def test_map_lists_codes_it_cannot_place(page: Browser) -> None:
    node = {"name": "n", "location": "XQ", "home": "US", "tone": "good", "state": "serving", "serves": True}
    text = page.evaluate("import('/map.js').then(({ map }) => map([arguments[0]]).textContent)", node)
    assert "US 1/1" in text
    assert "Not on the map: XQ 1/1" in text


def test_move_shows_its_progress(page: Browser, cluster: Cluster) -> None:
    # The grace period holds the move before its last step.
    refresh = ("share", "refresh", "release", "--grace", "600")
    mover = Server(
        [BIN / "quorate", "--home", cluster.path / "operator-1", *refresh], cluster.path / "move.log"
    )
    try:
        mover.start()
        page.wait_for("#moves", "Waits for node-1, node-2, node-3 to retire")
        cluster.refresh("payroll")
        page.wait_for("#moves", "1 of 2 moves finished")
    finally:
        mover.kill()


def test_checkpoints_show_their_witnesses(page: Browser) -> None:
    page.go("evidence")
    eventually(lambda: page.texts("#logs .status") == ["Witnessed"] * 3)
    page.wait_for("#logs tbody tr:first-child .pair", "node-3")


def test_withdrawn_canary_raises_an_alarm(page: Browser, cluster: Cluster) -> None:
    key = re.findall(r"[0-9a-f]{64}", cluster.client("client", "id").decode())[0]
    cluster.operator("canary", "appoint", "1", f"ada={key}")
    cluster.client("canary", "sign", "1", "--valid-for", "20d", "--yes")
    page.wait_for("#endings", "The canary of node-1 expires")
    page.go("evidence")
    page.wait_for("#canaries .status.good", "valid")
    cluster.client("canary", "withdraw", "1", "--yes")
    page.wait_for("#notices", "The canary of node-1 is withdrawn")
    page.wait_for("#canaries tr.alarm", "ada")


def test_use_below_threshold_is_red_and_named(page: Browser, cluster: Cluster) -> None:
    for index in (2, 3):
        cluster.nodes[index].stop()
    try:
        assert not decrypt(cluster, "batch=lonely")
        page.wait_for("#nodes .status.bad", "unreachable")
    finally:
        for index in (2, 3):
            cluster.nodes[index].start()
    page.wait_for("#notices", "logged by fewer nodes than the key's threshold")
    page.go("uses")
    page.wait_for("#below", "Below threshold: at 1 of the 2 needed")
    assert all("batch=lonely" in row for row in page.texts("tr.alarm"))
    red, green, blue = page.colour("#below .status", "color")
    assert red > 2 * max(green, blue)


@pytest.mark.usefixtures("url")
def test_page_turns_stale_without_its_program(browser: Browser, cluster: Cluster) -> None:
    with console(cluster, "client") as (server, url):
        browser.open(url.partition("#")[0])
        browser.wait_for("#notices", "Open the whole address")
        assert browser.texts(".card") == []
        browser.open(url)
        browser.wait_for("main", "2 keys granted to you")
        browser.wait_for("#nodes .status.good", "serving")
        assert browser.texts("#moves") == []
        server.kill()
        browser.wait_for("#notices", "does not answer")
        browser.wait_for("#nodes", "Stale. Last read")
        assert browser.texts("#nodes .status.good") == []
