"""A client without a secret of ours: it exchanges its platform's OIDC token for an issuer's statements."""

from __future__ import annotations

import http.client
import json
import os
import secrets
import threading
import time
import weakref
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, urlsplit

from .errors import CodecError, IssuerError, PartyError
from .hashing import Identity, check_public_key
from .memberships import MAX_STATEMENTS, PATIENCE, PAUSE, Membership, Memberships, log
from .transport import Coordinator
from .v1 import issuer_pb2
from .wire import check_endpoint

OIDC_VARIABLE = "QUORATE_OIDC_TOKEN_FILE"
MAX_TOKEN = 16 * 1024
TICK = 1000  # milliseconds between two looks at the clock, and the least between two exchanges
EXCHANGE_TIMEOUT = 8.0  # seconds for one address of the issuer
GITHUB_TIMEOUT = 5.0  # seconds of silence from GitHub


@dataclass(frozen=True)
class Workload:
    """The table `[workload]` of a home: the issuer's key and addresses, and the source of the token."""

    issuer: bytes
    addresses: tuple[str, ...]
    #: The token's file, or the audience to ask of GitHub Actions.
    source: Path | str

    @classmethod
    def parse(cls, table: object, home: Path) -> Workload:
        match table:
            case {"issuer": str(key), "addresses": [_, *_] as addresses, **rest}:
                pass
            case _:
                raise CodecError("expected an issuer's key, and a list of its addresses")
        source: Path | str
        match list(rest.items()):
            case [("token_file", str(path))]:
                source = (home / path).absolute()
            case [("github_audience", str(audience))]:
                source = audience
            case _:
                raise CodecError("expected either token_file or github_audience, and no other setting")
        if named := os.environ.get(OIDC_VARIABLE):
            source = Path(named).absolute()
        try:
            return cls(check_public_key(bytes.fromhex(key)), tuple(map(check_endpoint, addresses)), source)
        except (ValueError, TypeError):
            raise CodecError("expected a key in hexadecimal digits, and addresses as texts") from None

    def token(self) -> str:
        """Reads the token anew, since platforms replace it."""
        try:
            if isinstance(self.source, str):
                return _from_github(self.source)
            with self.source.open("rb") as file:
                data = file.read(MAX_TOKEN + 1)
            if len(data) > MAX_TOKEN:
                raise ValueError(f"{self.source} is larger than {MAX_TOKEN} bytes; is it the right file?")
            marked = data.startswith((b"\xff\xfe", b"\xfe\xff"))
            return data.decode("utf-16" if marked else "utf-8-sig", "replace").strip()
        except (OSError, ValueError) as error:
            raise IssuerError("the workload's token", str(error)) from None


def _from_github(audience: str) -> str:
    try:
        url = urlsplit(os.environ["ACTIONS_ID_TOKEN_REQUEST_URL"])
        bearer = os.environ["ACTIONS_ID_TOKEN_REQUEST_TOKEN"]
    except KeyError as name:
        raise ValueError(f"{name} is not set: give the job the permission `id-token: write`") from None
    if url.scheme != "https" and url.hostname not in ("127.0.0.1", "::1"):
        raise ValueError("ACTIONS_ID_TOKEN_REQUEST_URL does not use https")
    # Unlike urllib, this follows no redirect, which would carry the bearer token elsewhere.
    connect = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
    query = "&".join(filter(None, [url.query, f"audience={quote(audience, safe='')}"]))
    connection = connect(url.netloc, timeout=GITHUB_TIMEOUT)
    try:
        connection.request("GET", f"{url.path}?{query}", headers={"Authorization": f"Bearer {bearer}"})
        response = connection.getresponse()
        answer = json.loads(response.read(4 * MAX_TOKEN)) if response.status == 200 else None
    # The texts of these errors can quote a token.
    except (http.client.HTTPException, ValueError) as error:
        raise ValueError(f"{url.netloc} gives no token ({type(error).__name__})") from None
    finally:
        connection.close()
    match answer:
        case {"value": str(token)}:
            return token
    raise ValueError(f"{url.netloc} gives no token (status {response.status})")


class Renewal(Memberships):
    """The statements of a workload, which a thread renews from the first request on."""

    def __init__(self, workload: Workload, identity: Identity, fingerprint: bytes):
        super().__init__()
        self._workload, self._identity, self._fingerprint = workload, identity, fingerprint
        self._changed = threading.Condition(self._lock)
        self._last = 0  # the end of the last exchange
        self._failures = 0
        self._failure, self._failure_code = ("issuer", _LATE), "timeout"
        self._closed = threading.Event()

    def for_request(self, now: int, patience: float = PATIENCE) -> list[bytes]:
        """The valid statements. Waits for an exchange only if there is none, and raises if that fails."""
        with self._changed:
            # No thread survives a fork.
            if self._renewal is None or not self._renewal.is_alive() or self._closed.is_set():
                self._closed = threading.Event()
                arguments = (weakref.ref(self), self._closed)
                self._renewal = threading.Thread(target=_keep_fresh, args=arguments, daemon=True)
                self._renewal.start()
            self._changed.wait_for(lambda: self._holding(now) or not self._is_due(), patience)
            if holding := self._holding(now):
                return holding
            raise IssuerError(*self._failure)._coded(self._failure_code)

    def close(self) -> None:
        self._closed.set()

    def _is_due(self) -> bool:
        # A clock that was set back must not postpone the renewal.
        return not self._last <= _now() < self._next

    def renew_if_due(self) -> None:
        if not self._is_due():
            return
        statements, failure, code = [], ("issuer", _LATE), "timeout"
        try:
            statements = self._exchange()
        except PartyError as error:
            failure, code = error._parts, error.error_code
        with self._changed:
            self._last, self._failure, self._failure_code = _now(), failure, code
            if statements:
                self._known, self._failures = statements, 0
                pause = (min(statement.until for statement in statements) - self._last) // 2
            else:
                self._failures += 1
                pause = min(TICK << min(self._failures, 8), PAUSE)
                if self._holding(self._last):
                    log.warning("cannot renew the statements, which are still valid: %s: %s", *failure)
            # Chance spreads workloads that began together.
            self._next = self._last + max(pause - secrets.randbelow(max(pause // 3, 1)), TICK)
            self._changed.notify_all()

    def _exchange(self) -> list[Membership]:
        request = issuer_pb2.ExchangeTokenRequest(token=self._workload.token(), fingerprint=self._fingerprint)
        failures = []
        for address in self._workload.addresses:
            try:
                return self._ask_issuer(address, request)
            except PartyError as error:
                failures.append(error)
        # A refusal explains more than silence does.
        raise max(failures, key=lambda error: error.weight)

    def _ask_issuer(self, address: str, request: issuer_pb2.ExchangeTokenRequest) -> list[Membership]:
        party = f"issuer {address}"
        # The handshake fails unless the server proves the issuer's key, so nobody else gets the token.
        link = Coordinator(party, address, {self._workload.issuer: "issuer"}, self._identity)
        try:
            answer = link.call("ExchangeToken", request, issuer_pb2.ExchangeTokenResponse, EXCHANGE_TIMEOUT)
            statements = [Membership.from_bytes(data) for data in answer.statements[:MAX_STATEMENTS]]
        except CodecError as error:
            raise PartyError(party, f"its answer is no statement: {error}") from None
        except PartyError:
            if link.met_stranger:
                raise PartyError(party, _WRONG_KEY, silent=True) from None
            raise
        finally:
            link.close()
        if valid := [statement for statement in statements if statement.until > _now()]:
            return valid
        raise PartyError(party, "it gave no statement that is valid: check the clocks")


def _keep_fresh(reference: weakref.ref[Renewal], closed: threading.Event) -> None:
    """Renews also while the client is idle, and ends with the client."""
    while (renewal := reference()) is not None:
        renewal.renew_if_due()
        del renewal
        if closed.wait(TICK / 1000):
            return


def _now() -> int:
    return int(time.time() * 1000)


_LATE = "no statement came in time"
_WRONG_KEY = "the server does not prove the issuer's key, so the token was not sent"
