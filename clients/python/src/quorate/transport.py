"""gRPC over HTTP/2 over TLS 1.3, to a peer that proves exactly a key of the roster.

Not grpcio: its TLS (BoringSSL) offers no Ed25519 signatures in a handshake, and every Quorate server
has an Ed25519 key and no other. Unary calls of gRPC are small enough to speak them here; the messages
are generated from the project's proto files.

Everything a peer sends is hostile: lengths, headers and texts are limited, and every wait has an end.
"""

from __future__ import annotations

import contextlib
import datetime
import re
import select
import socket
import threading
import time
from base64 import b64encode
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from functools import partial
from typing import TYPE_CHECKING, TypeVar
from urllib.parse import unquote

import h2.config
import h2.connection
import h2.errors
import h2.events
import h2.exceptions
import h2.settings
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import NameOID
from google.protobuf.message import DecodeError
from OpenSSL import SSL, crypto

from ._codes import of_failed_call
from ._reasons import read_reason
from .errors import CodecError, KeyUnreachableError, PartyError
from .goodbye import FrameError, Goodbye
from .hashing import Identity, check_public_key
from .lookout import ORDER_SILENCE, PING_DELAY, SILENCE, TICK, Contact, LeftError, Lookout

if TYPE_CHECKING:
    from google.protobuf.message import Message

M = TypeVar("M", bound="Message")
T = TypeVar("T")
Headers = list[tuple[str, str]]
#: The gRPC status of a call, its message and reason, and the answer.
_Reply = tuple[int, str, str | None, bytes]
#: The keys that a peer may prove. `None` accepts any, and serves only `DangerRosterSource`.
Keys = Mapping[bytes, str] | None

#: The largest answer that is read.
MAX_MESSAGE = 16 * 1024 * 1024
MAX_HEADERS = 16 * 1024
NOT_FOUND, LATE, DENIED, UNIMPLEMENTED, UNAVAILABLE = 5, 4, 7, 12, 14
#: The services of the methods that are not in `Keys`.
SERVICES = {
    "ReadSeal": "Authority",
    "ExchangeToken": "Issuer",
    "Call": "Board",
    "Submit": "Orders",
    "Changes": "News",
}
#: Methods that wait for single nodes or a whole ceremony. They get connections of their own.
SLOW_METHODS = ("Call", "Submit", "Changes")
#: The most idle connections that are kept for them.
MAX_SPARES = 8
#: The seconds for a connection that only shows that a coordinator answers.
PROBE_TIMEOUT = 3.0
#: The seconds after which an unused connection is replaced. Nobody answers a server's pings on it, and a NAT
#: or load balancer forgets it without a word, so that a call would wait for its whole timeout.
MAX_IDLE = 10.0
#: The further connections to a load balancer that has led to the wrong server, and the seconds for them.
REDIALS, REDIAL_SPAN = 7, 0.5
_LABEL = r"(?!-)[A-Za-z0-9_-]{1,63}(?<!-)"
#: A name that TLS may carry (RFC 6066). Servers refuse a handshake with any other, such as an IP address.
SERVER_NAME = re.compile(rf"(?=.{{1,253}}$)({_LABEL}\.)*(?![0-9]+$){_LABEL}")
STATUS = {
    3: "invalid argument",
    4: "timed out",
    5: "not found",
    7: "permission denied",
    8: "overloaded",
    9: "failed precondition",
    12: "unimplemented",
    14: "unavailable",
    16: "unauthenticated",
}


class PeerError(Exception):
    """The connection failed."""


class UntakenError(PeerError):
    """The peer has certainly not processed the call."""


class StrangerError(PeerError):
    """The peer proves another key than the roster's."""


class LateError(PeerError):
    """The deadline has passed."""

    def __init__(self) -> None:
        super().__init__("timed out")


class SilentError(PeerError):
    """The peer is silent, while another coordinator answers."""


class _Watch:
    """Decides when one call is left."""

    def __init__(self, contact: Contact, patience: float):
        self.contact, self._patience, self._began = contact, patience, time.monotonic()

    def check(self) -> None:
        if self.contact.is_left(self._began, self._patience):
            raise SilentError


def certificate_of(identity: Identity) -> x509.Certificate:
    """Creates a self-signed certificate, which only carries the key in TLS."""
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"quorate {identity.public.hex()[:16]}")])
    return (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(identity.private.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(datetime.datetime(1975, 1, 1))
        .not_valid_after(datetime.datetime(4096, 1, 1))
        .sign(identity.private, None)
    )


def key_in(certificate: x509.Certificate) -> bytes | None:
    """The Ed25519 key of a certificate; `None` if it has none, or one that nobody should use."""
    try:
        key = certificate.public_key()
        if not isinstance(key, Ed25519PublicKey):
            return None
        return check_public_key(key.public_bytes(Encoding.Raw, PublicFormat.Raw))
    except (CodecError, ValueError, TypeError):
        return None


class TlsStream:
    """A TLS connection on which every wait ends at a deadline."""

    def __init__(self, address: str, allowed: Keys, identity: Identity, deadline: float):
        host, _, port = address.rpartition(":")
        self._mismatch: str | None = None
        context = SSL.Context(SSL.TLS_CLIENT_METHOD)
        context.set_min_proto_version(SSL.TLS1_3_VERSION)
        context.use_certificate(certificate_of(identity))
        context.use_privatekey(identity.private)
        context.set_alpn_protos([b"h2"])
        context.set_session_cache_mode(SSL.SESS_CACHE_OFF)
        context.set_verify(SSL.VERIFY_PEER, self._check(allowed))
        try:
            self._socket = socket.create_connection((host.strip("[]"), int(port)), _left(deadline))
        except OSError as error:
            raise PeerError(f"unreachable: {error.strerror or 'no answer in time'}") from None
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._tls = SSL.Connection(context, self._socket)
        self._tls.set_connect_state()
        # The name serves only proxies that route by it.
        if SERVER_NAME.fullmatch(name := host.removesuffix(".")):
            self._tls.set_tlsext_host_name(name.encode())
        try:
            self._wait(self._tls.do_handshake, deadline)
            try:
                chain = self._tls.get_peer_cert_chain(as_cryptography=True) or []
            except ValueError:
                chain = []
            if len(chain) != 1 or not _is_allowed(key_in(chain[0]), allowed):
                raise PeerError(self._mismatch or "the peer does not prove one Ed25519 key of the roster")
            if self._tls.get_alpn_proto_negotiated() != b"h2":
                raise PeerError("the peer does not speak HTTP/2")
        except BaseException:
            self.close()
            raise

    def _check(self, allowed: Keys) -> Callable[[SSL.Connection, crypto.X509, int, int, int], bool]:
        """Checks the peer's key during the handshake, before the client sends its own certificate.

        Issuer, names and dates are ignored, as at the nodes. OpenSSL always verifies the handshake's
        signature, which proves that the peer holds the key.
        """

        def check(_: SSL.Connection, certificate: crypto.X509, _error: int, depth: int, _ok: int) -> bool:
            try:
                key = key_in(certificate.to_cryptography())
            except ValueError:
                key = None
            if depth == 0 and _is_allowed(key, allowed):
                return True
            wanted = " or ".join(k.hex() for k in allowed or ())
            got = key.hex() if key else "no Ed25519 key"
            self._mismatch = (
                f"the peer proves {got}, expected {wanted}: check the roster and the address. A proxy for "
                "several parties must pass TLS through, and route by TLS server name or lead only to "
                "coordinators of the roster"
            )
            return False

        return check

    def _wait(self, work: Callable[[], T], deadline: float) -> T:
        while True:
            try:
                return work()
            except SSL.WantReadError:
                ready = self._ready(select.POLLIN, deadline)
            except SSL.WantWriteError:
                ready = self._ready(select.POLLOUT, deadline)
            except (SSL.Error, OSError) as error:
                if self._mismatch:
                    raise StrangerError(self._mismatch) from None
                raise PeerError(f"the connection failed ({type(error).__name__})") from None
            if not ready:
                raise LateError

    def _ready(self, event: int, deadline: float) -> bool:
        if not hasattr(select, "poll"):  # eventlet removes it
            readers, writers = ([self._socket], []) if event == select.POLLIN else ([], [self._socket])
            return any(select.select(readers, writers, [], _left(deadline)))
        poll = select.poll()
        poll.register(self._socket, event)
        return bool(poll.poll(_left(deadline) * 1000))

    def send(self, data: bytes, deadline: float) -> None:
        while data:
            sent = self._wait(partial(self._tls.send, data), deadline)
            data = data[sent:]

    def receive(self, deadline: float) -> bytes:
        data: bytes = self._wait(lambda: self._tls.recv(65_536), deadline)
        return data

    def close(self) -> None:
        with contextlib.suppress(SSL.Error, OSError):
            self._tls.shutdown()
        self._socket.close()


def _find_peer(address: str, allowed: Keys, identity: Identity, deadline: float) -> TlsStream:
    """Connects, and does so again a few times while other keys answer, as they may at a load balancer."""
    try:
        return TlsStream(address, allowed, identity, deadline)
    except StrangerError:
        until = time.monotonic() + REDIAL_SPAN
        for _ in range(REDIALS):
            try:
                return TlsStream(address, allowed, identity, min(deadline, until + PROBE_TIMEOUT))
            except PeerError as error:
                if not isinstance(error, StrangerError) or time.monotonic() >= until:
                    break
        # This error makes the caller look for a newer roster, so no later one may hide it.
        raise


def _is_allowed(key: bytes | None, allowed: Keys) -> bool:
    return key is not None and (allowed is None or key in allowed)


def _left(deadline: float) -> float:
    left = deadline - time.monotonic()
    if left <= 0:
        raise LateError
    return left


class _Connection:
    """One HTTP/2 connection; one call at a time."""

    def __init__(self, address: str, allowed: Keys, identity: Identity, deadline: float):
        self._stream = _find_peer(address, allowed, identity, deadline)
        self._address, self._goodbye, self._is_cut = address, Goodbye(), False
        config = h2.config.H2Configuration(client_side=True)
        self._h2 = h2.connection.H2Connection(config)
        self._h2.local_settings = h2.settings.Settings(
            client=True,
            initial_values={
                h2.settings.SettingCodes.ENABLE_PUSH: 0,
                h2.settings.SettingCodes.MAX_HEADER_LIST_SIZE: MAX_HEADERS,
                h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: 1024 * 1024,
            },
        )
        self._h2.initiate_connection()
        self._flush(deadline)

    def _flush(self, deadline: float) -> None:
        self._stream.send(self._h2.data_to_send(), deadline)

    def _tell(self, deadline: float) -> None:
        """Sends pending data if possible. A peer that has closed may still have left an answer to read."""
        try:
            self._flush(deadline)
        except LateError:
            raise
        except PeerError:
            self._is_cut = True

    @property
    def ends(self) -> bool:
        """Whether the peer takes no further call here."""
        return self._goodbye.said or self._is_cut

    def close(self) -> None:
        self._stream.close()

    def _receive(self, deadline: float, watch: _Watch | None) -> bytes:
        if watch is None:
            return self._stream.receive(deadline)
        ping_at: float | None = time.monotonic() + PING_DELAY
        while True:
            with contextlib.suppress(LateError):
                data = self._stream.receive(min(deadline, time.monotonic() + TICK))
                watch.contact.note_bytes()
                return data
            _left(deadline)
            watch.check()
            if ping_at is not None and time.monotonic() >= ping_at:
                ping_at = None
                self._h2.ping(bytes(8))
                self._tell(deadline)

    def call(
        self, path: str, message: bytes, more: Headers, deadline: float, watch: _Watch | None = None
    ) -> _Reply:
        """gRPC status, its text, and the bytes of the one answer, or of a stream's last."""
        try:
            return self._call(path, message, more, deadline, watch)
        except (h2.exceptions.H2Error, FrameError):
            raise PeerError("the peer breaks the rules of HTTP/2") from None

    def _call(
        self, path: str, message: bytes, more: Headers, deadline: float, watch: _Watch | None
    ) -> _Reply:
        stream = self._h2.get_next_available_stream_id()
        headers = [
            (":method", "POST"),
            (":scheme", "https"),
            (":path", path),
            (":authority", self._address),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
            ("grpc-timeout", f"{max(1, int(_left(deadline) * 1000))}m"),
            ("user-agent", "quorate-python"),
            # Coordinators report a client without this as one that may run an earlier release.
            ("quorate-layers", "3"),
            *more,
        ]
        self._h2.send_headers(stream, headers)
        out = b"\0" + len(message).to_bytes(4, "big") + message
        body, answer, ended = bytearray(), {}, False
        while not ended:
            while out and (room := min(self._h2.local_flow_control_window(stream), 1 << 14)) > 0:
                self._h2.send_data(stream, out[:room], end_stream=len(out) <= room)
                out = out[room:]
            self._tell(deadline)
            data = self._goodbye.read(self._receive(deadline, watch))
            for event in self._h2.receive_data(data):
                if getattr(event, "stream_id", stream) != stream:
                    continue
                if isinstance(event, (h2.events.ResponseReceived, h2.events.TrailersReceived)):
                    answer.update({_text(n): _text(v) for n, v in event.headers or []})
                elif isinstance(event, h2.events.DataReceived):
                    body += event.data or b""
                    if len(body) > MAX_MESSAGE + 5:
                        raise PeerError(f"an answer has at most {MAX_MESSAGE} bytes")
                    self._h2.acknowledge_received_data(event.flow_controlled_length or 0, stream)
                elif isinstance(event, h2.events.StreamReset):
                    untaken = event.error_code == h2.errors.ErrorCodes.REFUSED_STREAM
                    raise (UntakenError if untaken else PeerError)("the peer gave the call up")
                elif isinstance(event, h2.events.StreamEnded):
                    ended = True
            if not ended and not self._goodbye.has_taken(stream):
                raise UntakenError("the peer closes the connection")
            if not ended and self._goodbye.at_once:
                raise PeerError("the peer closes the connection")
        self._tell(deadline)
        return _unframe(answer, _last_frame(bytes(body)) if path.endswith("/Submit") else bytes(body))


def _text(header: bytes | str) -> str:
    return header if isinstance(header, str) else header.decode("utf-8", "replace")


def _last_frame(body: bytes) -> bytes:
    at = 0
    while (end := at + 5 + int.from_bytes(body[at + 1 : at + 5], "big")) < len(body):
        at = end
    return body[at:]


def _unframe(headers: Mapping[str, str], body: bytes) -> _Reply:
    status = headers.get("grpc-status", "")
    if headers.get(":status") != "200" or not status.isascii() or not status.isdigit() or len(status) > 3:
        raise PeerError("the peer does not speak gRPC")
    if status != "0":
        message = printable(unquote(headers.get("grpc-message", "")))
        return int(status), message, read_reason(headers, message), b""
    if len(body) < 5 or body[0] != 0 or int.from_bytes(body[1:5], "big") != len(body) - 5:
        raise PeerError("the peer's answer is no single uncompressed gRPC message")
    return 0, "", None, body[5:]


def printable(text: str, most: int = 200) -> str:
    """Shortens a peer's text and removes its control characters."""
    return "".join(c for c in text[: 4 * most] if c.isprintable())[:most]


class Coordinator:
    """One coordinator at one address, and the roster's keys that it may prove."""

    def __init__(
        self,
        party: str,
        address: str,
        allowed: Mapping[bytes, str],
        identity: Identity,
        statements: Callable[[], list[bytes]] = list,
    ):
        self.party, self.address, self._statements = party, address, statements
        self._allowed: Keys = dict(allowed)
        self._identity = identity
        #: Whether another key answered at the last call.
        self.met_stranger = False
        self._connection: _Connection | None = None
        self._used_at = 0.0
        self._contact: Contact | None = None
        self._lock = threading.Lock()
        self._spares: list[Coordinator] = []
        self._spares_lock = threading.Lock()

    def __repr__(self) -> str:
        return f"Coordinator({self.party})"

    def _count_neighbours(self) -> int:
        """Returns the number of other coordinators that may share the address, if one answers there."""
        return 0 if self._connection is None else len(self._allowed or {}) - 1

    def watch(self, lookout: Lookout) -> Contact:
        """Leaves later calls if this coordinator is silent while another of the lookout answers."""

        def probe() -> None:
            self._dial(time.monotonic() + PROBE_TIMEOUT).add_done_callback(_discard)

        self._contact = Contact(lookout, self.address, probe)
        return self._contact

    def close(self) -> None:
        with self._lock:
            self._drop()
        with self._spares_lock:
            spares, self._spares = self._spares, []
        for spare in spares:
            spare.close()

    def _drop(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def call(self, method: str, request: Message, answer: type[M], timeout: float) -> M:
        """Calls a method of `quorate.v1.Keys` or of `SERVICES`. Of a stream it returns the last message."""
        if method not in SLOW_METHODS:
            return self._call(method, request, answer, timeout)
        return self._call_beside(method, request, answer, timeout)

    def _begin(self, method: str, request: Message, answer: type[M], timeout: float) -> Future[M] | None:
        """Begins a call in the background. Returns `None` if the process gets no thread."""
        result: Future[M] = Future()

        def call() -> None:
            try:
                result.set_result(self._call_beside(method, request, answer, timeout))
            except BaseException as error:
                result.set_exception(error)

        try:
            threading.Thread(target=call, daemon=True).start()
        except RuntimeError:
            return None
        return result

    def _call_beside(self, method: str, request: Message, answer: type[M], timeout: float) -> M:
        """Calls on a spare connection, so that other calls need not wait."""
        with self._spares_lock:
            spares = self._spares
            spare = spares.pop() if spares else None
        if spare is None:
            spare = Coordinator(
                self.party, self.address, self._allowed or {}, self._identity, self._statements
            )
            spare._contact = self._contact
        try:
            return spare._call(method, request, answer, timeout)
        finally:
            with self._spares_lock:
                # `close` replaces the list, so a call that outlasts it leaves no connection open.
                if spares is self._spares and len(spares) < MAX_SPARES:
                    spares.append(spare)
                else:
                    spare.close()

    def _call(self, method: str, request: Message, answer: type[M], timeout: float) -> M:
        deadline = time.monotonic() + timeout
        service = SERVICES.get(method, "Keys")
        data, path = request.SerializeToString(), f"/quorate.v1.{service}/{method}"
        # `Evaluate` carries the statements in its message instead.
        stated = [] if method == "Evaluate" else self._statements()
        more = [("quorate-statement-bin", b64encode(statement).decode()) for statement in stated]
        with self._lock:
            self.met_stranger = False
            patience = ORDER_SILENCE if method == "Submit" else SILENCE
            watch = None if self._contact is None else _Watch(self._contact, patience)
            try:
                status, text, reason, body = self._try(path, data, more, deadline, watch)
            except SilentError:
                raise LeftError(self.party) from None
            except PeerError as error:
                late, self.met_stranger = isinstance(error, LateError), isinstance(error, StrangerError)
                raise PartyError(self.party, str(error), late=late, silent=True) from None
        if status != 0:
            code = of_failed_call(status, reason)
            if code == "key_unreachable":
                raise KeyUnreachableError(self.party, f"unavailable: {text}")
            what = STATUS.get(status, f"failed (gRPC status {status})")
            raise PartyError(
                self.party,
                f"{what}: {text}",
                not_found=status == NOT_FOUND,
                late=status == LATE,
                unimplemented=status == UNIMPLEMENTED,
                silent=status == UNAVAILABLE,
                denied=status == DENIED,
            )._coded(code)
        try:
            return answer.FromString(body)
        except DecodeError:
            raise PartyError(self.party, f"its answer is no {answer.DESCRIPTOR.name}") from None

    def _connect(self, deadline: float, watch: _Watch | None) -> _Connection:
        if watch is None:
            return _Connection(self.address, self._allowed, self._identity, deadline)
        dialled = self._dial(deadline)
        while True:
            with contextlib.suppress(TimeoutError):
                return dialled.result(TICK)
            try:
                watch.check()
            except SilentError:
                dialled.add_done_callback(_discard)
                raise

    def _dial(self, deadline: float) -> Future[_Connection]:
        """Connects on a thread, since neither a name's look-up nor TCP's handshake can be interrupted."""
        dialled: Future[_Connection] = Future()

        def dial() -> None:
            try:
                connection = _Connection(self.address, self._allowed, self._identity, deadline)
            except Exception as error:
                return dialled.set_exception(error)
            if self._contact is not None:
                self._contact.note_bytes()
            return dialled.set_result(connection)

        threading.Thread(target=dial, daemon=True).start()
        return dialled

    def _try(self, path: str, data: bytes, more: Headers, deadline: float, watch: _Watch | None) -> _Reply:
        if watch is not None:
            watch.check()  # nothing is sent to a coordinator that is known to be silent
        if time.monotonic() - self._used_at >= MAX_IDLE:
            self._drop()
        for is_last in (False, True):
            waited = self._connection is not None
            try:
                if self._connection is None:
                    self._connection = self._connect(deadline, watch)
                answer = self._connection.call(path, data, more, deadline, watch)
            except PeerError as error:
                self._drop()
                # Retry on a new connection if the peer may have closed this one, or did not accept the
                # call. Requests are idempotent.
                may_repeat = waited or isinstance(error, UntakenError)
                if is_last or not may_repeat or isinstance(error, SilentError):
                    raise
                _left(deadline)
                continue
            except BaseException:
                self._drop()
                raise
            self._used_at = time.monotonic()
            if self._connection.ends:
                self._drop()
            return answer
        raise AssertionError("the last try returns or raises")


def _discard(dialled: Future[_Connection]) -> None:
    if dialled.exception() is None:
        dialled.result().close()


class DangerRosterSource:
    """Whoever listens at an address, with any key. It can be asked for rosters and nothing else.

    It learns the client's public key and statements, since coordinators show rosters only to callers that
    they know. A statement is of no use without the key that it names.
    """

    def __init__(self, address: str, identity: Identity, statements: Callable[[], list[bytes]] = list):
        self.party = f"the party at {address}"
        self._peer = Coordinator(self.party, address, {}, identity, statements)
        self._peer._allowed = None

    def call(self, method: str, request: Message, answer: type[M], timeout: float) -> M:
        if method != "GetRoster":
            raise PartyError(self.party, "is not authenticated, and is asked only for rosters")
        return self._peer.call(method, request, answer, timeout)

    def close(self) -> None:
        self._peer.close()
