"""`quorate console` in a real browser, on a real cluster."""

from __future__ import annotations

import contextlib
import json
import os
import pty
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from browser import ENTER, TAB, Browser, chromium
from harness import BIN, Cluster, Server, eventually, free_port, run

MARKUP = """"'></td></script><img src=x onerror=alert(1)><b>&amp;${1}"""
VIEWS = {"cluster": "#latest", "keys": "#list", "key?name=payroll": "#last", "uses": "#recent"}
# A valid public key.
BASE_POINT = "58" + "66" * 31
FREEZE_ALL = "act=freeze&target=all&duration=1h&reason=test"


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


def ask(page: Browser, query: str) -> int:
    """Asks for a signature as the page does, and returns the status."""
    headers = "{authorization: `Bearer ${sessionStorage.token}`}"
    options = f"{{method: 'POST', referrerPolicy: 'same-origin', headers: {headers}}}"
    return page.evaluate(f"fetch(`api/sign?${{arguments[0]}}`, {options}).then(r => r.status)", query)


def overflowing(page: Browser) -> list[str]:
    page.evaluate("document.querySelectorAll('details').forEach(e => e.open = true)")
    boxes = "[...document.querySelectorAll('html, .card')]"
    return page.evaluate(boxes + ".filter(e => e.scrollWidth > e.clientWidth).map(e => e.id)")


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
    page.wait_for(".heading", "Not safe")
    page.wait_for("main", "no cooling-off")
    page.click("#details a:last-child")
    page.wait_for("#endings", "A grant of payroll expires\nin 9 days")
    page.wait_for("#identities", "node-1\nNext to rotate\n0 days old")
    page.wait_for("#doctor", "no cooling-off")
    assert "token" not in page.evaluate("location.href")
    origins = page.evaluate("performance.getEntriesByType('resource').map(r => new URL(r.name).origin)")
    assert set(origins) == {url.partition("/#")[0]}


def test_overview_fits_one_screen(browser: Browser, tmp_path: Path) -> None:
    def fits() -> None:
        assert browser.evaluate("document.documentElement.scrollHeight") <= 800

    with contextlib.ExitStack() as cleanup:
        cluster = Cluster(tmp_path / "cluster", nodes=5, threshold=3)
        cleanup.callback(cluster.kill)
        cluster.start()
        cluster.create_key(name="payroll")
        _, url = cleanup.enter_context(console(cluster, "operator-1"))
        browser.emulate(1280, "light", 800)
        browser.open(url)
        browser.wait_for("h1", "All nodes serve")
        browser.wait_for(".heading", "Not safe")
        eventually(fits)

        cluster.operator("cooling-off", "set", "1h")
        grant = ("key", "grant", "payroll", "--new-client", f"mallory={BASE_POINT}")
        run(BIN / "quorate", "--home", cluster.path / "operator-1", *grant, check=False)
        cluster.nodes[4].stop()
        browser.wait_for("h1", "will widen access unless vetoed")
        browser.wait_for("#findings", "node-4 does not answer")
        browser.wait_for("#nodes li:first-child", "unreachable")
        eventually(fits)
        assert "What to do" not in browser.texts("#findings")[0]
        browser.click("#findings summary")
        browser.wait_for("#findings", "What to do")


def test_key_shows_the_ways_with_declarations(page: Browser, cluster: Cluster) -> None:
    file = cluster.path / "operator-1" / "declarations.toml"
    for code, expected in (("XX", "The declarations are not used"), ("FR", "As declared, jurisdiction FR")):
        file.write_text(f'operators.operator-1.jurisdictions = ["{code}"]')
        page.go("key?name=payroll")
        page.wait_for("#ways", expected)
        assert len(page.texts("#ways tbody tr")) == 5
        assert page.texts("#ways .trust") == []
        page.go("keys")
        page.wait_for("#list", "payroll")
    file.unlink()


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
    page.evaluate("document.querySelector('#recent a').focus()")
    focused = page.evaluate("document.activeElement.closest('tr').id")
    assert decrypt(cluster, "batch=live")
    page.wait_for("#recent tbody tr:first-child", "batch=live")
    assert page.evaluate("document.activeElement.closest('tr').id") == focused


@pytest.mark.parametrize(("width", "scheme"), [(1280, "light"), (390, "dark")])
def test_views_fit_the_screen_and_theme(page: Browser, width: int, scheme: str) -> None:
    page.emulate(width, scheme)
    for view, card in (VIEWS | {"history": "#history", "clients": "#clients"}).items():
        page.go(view)
        page.wait_for(card, "payroll")
        assert overflowing(page) == []
    page.go("overview")
    page.wait_for("#findings", "Other findings")
    assert overflowing(page) == []
    assert (max(page.colour("body", "backgroundColor")) < 64) == (scheme == "dark")


def test_refusals_stand_out_and_filters_select(page: Browser, cluster: Cluster) -> None:
    cluster.create_key(name="ledger")
    cluster.grant("ledger", "--context", "team=red")
    ciphertext = cluster.client("encrypt", "--key", "ledger", "--context", "team=blue", stdin=b"sum")
    command = (BIN / "quorate", "--home", cluster.home, "decrypt", "--context", "team=blue")
    assert run(*command, stdin=ciphertext, check=False).returncode == 3
    page.go("uses")
    page.wait_for("#refused tr.refused", "team=blue")
    page.wait_for("#activity .series.bad", "1 refusal")
    red, green, blue = page.colour("#refused .status", "color")
    assert red > 2 * max(green, blue)
    page.press("/PAY client")
    page.wait_for("#activity", "0 refusals")
    assert all("payroll" in row for row in page.texts("#recent tbody tr") or [""])
    page.go("uses?outcome=refused&hours=24")
    page.wait_for("#activity", "A bar covers 24 minutes")
    assert page.texts("#activity .status") == ["0 key operations", "1 refusal"]
    assert page.texts("#recent") == []


def test_records_name_orders_clients_and_operators(page: Browser) -> None:
    page.go("clients")
    page.wait_for("#clients", "payroll ends in 9 days")
    page.go("operators")
    page.wait_for("#operators", "operator-1 (you)")
    page.click("#operators a")
    page.wait_for("#history", "ADD CLIENT client")
    page.fill("#search", " onerror")
    page.wait_for("#history h2", "1 of ")
    page.click("#history summary")
    page.wait_for("#history dl", "<img src=x onerror=alert(1)>")
    assert page.texts("main img, main b, main script") == []


def test_console_without_a_terminal_cannot_sign(page: Browser) -> None:
    page.go("freeze?target=all")
    page.wait_for("#no-terminal", "cannot sign")
    assert page.texts("#new-freeze button:disabled") == ["Freeze"]
    assert ask(page, FREEZE_ALL) == 403
    assert len(page.errors()) == 1


def test_map_lists_codes_it_cannot_place(page: Browser) -> None:
    node = {"name": "n", "location": "XQ", "home": "US", "tone": "good", "state": "serving", "serves": True}
    text = page.evaluate("import('/map.js').then(({ map }) => map([arguments[0]]).textContent)", node)
    assert "US 1/1" in text
    assert "Not on the map: XQ 1/1" in text


def test_move_shows_its_progress(page: Browser, cluster: Cluster) -> None:
    cluster.refresh("payroll")
    # The grace period holds the move before its last step.
    refresh = ("share", "refresh", "release", "--grace", "600")
    mover = Server(
        [BIN / "quorate", "--home", cluster.path / "operator-1", *refresh], cluster.path / "move.log"
    )
    try:
        mover.start()
        page.wait_for("#details", "Unfinished refreshes and reshares")
        page.go("cluster")
        page.wait_for("#moves", "Waits for node-1, node-2, node-3 to retire")
        # The finished move of payroll leaves the list.
        eventually(lambda: page.texts("#moves a") == ["release"])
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
    page.go("cluster")
    page.wait_for("#endings", "The canary of node-1 expires")
    page.go("evidence")
    page.wait_for("#canaries .status.good", "valid")
    cluster.client("canary", "withdraw", "1", "--yes")
    page.wait_for("#notices [title=canary_not_valid]", "The canary of node-1 is withdrawn")
    page.wait_for("#canaries tr.alarm", "ada")


def test_use_below_threshold_is_red_and_named(page: Browser, cluster: Cluster) -> None:
    for index in (2, 3):
        cluster.nodes[index].stop()
    try:
        assert not decrypt(cluster, "batch=lonely")
        page.wait_for("#nodes .status.bad", "unreachable")
        page.wait_for("h1", "No key can be used")
        page.wait_for(".heading + #worst", "What to do: Start nodes that are down")
        page.wait_for("#worst + #glance #findings", "node-2 does not answer")
    finally:
        for index in (2, 3):
            cluster.nodes[index].start()
    page.wait_for("#notices [title=use_below_threshold]", "logged by fewer nodes than the key's threshold")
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
        browser.wait_for("main", " keys granted to you")
        browser.wait_for("#nodes .status.good", "serving")
        browser.go("cluster")
        browser.wait_for("h1", "Cluster")
        assert browser.texts("#moves") == []
        browser.go("overview")
        browser.wait_for("main", " keys granted to you")
        server.kill()
        browser.wait_for("#notices", "does not answer")
        browser.wait_for("#nodes", "Stale. Last read")
        assert browser.texts("#nodes .status.good") == []


class Desk:
    """The console of the second of three operators, on a terminal."""

    def __init__(self, cluster: Cluster, page: Browser) -> None:
        self.cluster, self.page, self._unread = cluster, page, ""
        self._terminal, device = pty.openpty()
        os.set_blocking(self._terminal, False)
        command = (BIN / "quorate", "--home", cluster.path / "operator-2", "console")
        self._process = subprocess.Popen(command, stdin=device, stdout=device, stderr=device)
        os.close(device)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        os.close(self._terminal)

    def read_until(self, end: str) -> str:
        def has_arrived() -> bool:
            with contextlib.suppress(BlockingIOError):
                self._unread += os.read(self._terminal, 65536).decode(errors="replace")
            return end in self._unread

        eventually(has_arrived)
        text, _, self._unread = self._unread.partition(end)
        return text

    def type(self, line: str) -> None:
        os.write(self._terminal, f"{line}\n".encode())

    def question(self) -> tuple[str, str]:
        """Returns the terminal's question, and the page's code."""
        return self.read_until("Enter alone declines."), eventually(lambda: self.page.texts("#code")[0])

    def confirm(self) -> str:
        question, code = self.question()
        self.type(code)
        self.page.click("#question .good #dismiss")
        return question

    def report(self, *arguments: str) -> dict:
        return json.loads(self.cluster.operator("--output", "json", *arguments))


@pytest.fixture(scope="module")
def team(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path_factory.mktemp("team"), operators=3)
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.kill()


@pytest.fixture
def desk(team: Cluster, browser: Browser) -> Iterator[Desk]:
    with contextlib.closing(Desk(team, browser)) as desk:
        browser.emulate(390, "light", 1200)
        browser.open(re.findall(r"http://\S+", desk.read_until("The address"))[0])
        browser.wait_for("#nodes", "node-1")
        yield desk


def test_other_pages_cannot_ask_for_signatures(desk: Desk) -> None:
    page, port = desk.page, free_port()
    origin, token = page.evaluate("[location.origin, sessionStorage.token]")
    folder = desk.cluster.path / "site"
    folder.mkdir()
    (folder / "index.html").write_text(
        f'<iframe src="{origin}/#token={token}"></iframe>'
        f'<form method="post" action="{origin}/api/sign?{FREEZE_ALL}"></form>'
    )
    command = (sys.executable, "-m", "http.server", "-b", "127.0.0.1", "-d", folder, str(port))
    site = Server(command, folder / "log", port)
    try:
        site.start()
        page.open(f"http://127.0.0.1:{port}/")
        assert any("frame-ancestors" in error for error in page.errors())
        # This site even knows the token.
        send = "fetch(arguments[0], arguments[1]).then(r => r.type, () => 'blocked')"
        options = {"method": "POST", "headers": {"authorization": f"Bearer {token}"}}
        address = f"{origin}/api/sign?{FREEZE_ALL}"
        for mode in ("cors", "no-cors"):
            assert page.evaluate(send, address, options | {"mode": mode}) == "blocked"
        page.evaluate("document.forms[0].submit()")
        page.wait_for("body", "other sites may not use the console")
    finally:
        site.kill()
    # An earlier request would still be open, and this one would be refused.
    page.open(f"{origin}/#token={token}")
    assert ask(page, FREEZE_ALL + "-of-the-page") == 200
    assert "test-of-the-page" in desk.read_until("Enter alone declines.")
    assert ask(page, FREEZE_ALL) == 409


def test_orders_are_approved_rejected_and_vetoed(desk: Desk) -> None:
    page, cluster = desk.page, desk.cluster
    page.go("pending")
    cluster.propose("key", "create", "payroll", "--purpose=decrypt", "--client=client")
    page.click("#inbox button.good")
    question = desk.confirm()
    assert "APPROVE" in question and "CREATE KEY payroll" in question
    assert decrypt(cluster, "batch=approved")

    cluster.propose("key", "describe", "payroll", "--description", MARKUP)
    page.wait_for("#inbox", "1 of 2 signatures")
    page.fill("#inbox input", MARKUP)
    page.click("#inbox button.bad")
    assert MARKUP in desk.confirm()
    page.wait_for("#inbox", f"Rejected by operator-2: {MARKUP}")
    assert page.texts("main img, main b, main script") == overflowing(page) == []

    cluster.propose("cooling-off", "set", "1h")
    page.wait_for("#inbox", "COOLING-OFF")
    page.click("#inbox li:last-child button.good")
    desk.confirm()
    cluster.propose("key", "grant", "payroll", "--new-client", f"mallory={BASE_POINT}")
    page.wait_for("#inbox", "ADD CLIENT mallory")
    page.click("#inbox li:last-child button.good")
    desk.type(desk.question()[1])
    page.wait_for("#question", "quorate order veto")
    page.click("#dismiss")
    page.go("overview")
    page.wait_for("h1", "1 order will widen access unless vetoed")
    page.click("#worst a")
    page.fill("#waiting input", "nobody asked")
    page.click("#waiting button")
    question = desk.confirm()
    assert "VETO" in question and "mallory" in question
    assert [order["stage"] for order in desk.report("order", "waiting", "--all")["orders"]] == ["vetoed"]


def test_only_the_code_confirms_a_freeze(desk: Desk) -> None:
    page = desk.page
    page.go("freeze?target=client&name=client")
    page.fill("#why input", MARKUP)
    for answer, result in (("y", "not the page's code"), ("", "declined")):
        page.click("#new-freeze button")
        desk.question()
        desk.type(answer)
        page.wait_for("#question", result)
        page.click("#dismiss")
    assert desk.report("freeze", "list")["freezes"] == []
    page.click("#new-freeze button")
    question = desk.confirm()
    assert "FREEZE client" in question and MARKUP in question
    (freeze,) = desk.report("freeze", "list")["freezes"]
    assert (freeze["by"], freeze["reason"], freeze["nodes"]) == (["operator-2"], MARKUP, [1, 2, 3])
    page.wait_for("#freezes", MARKUP)
    assert page.texts("main img, main b, main script") == overflowing(page) == []
    page.go("overview")
    page.wait_for("h1", "Client client is frozen")
    page.wait_for("#worst", "quorate freeze lift")
