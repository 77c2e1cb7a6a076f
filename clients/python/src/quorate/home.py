"""A client's home directory, the same as that of `quorate`: identity, pinned cluster, pins."""

from __future__ import annotations

import contextlib
import hmac
import os
import re
import stat
import struct
import threading
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from .certificate import KeyRecord
from .errors import CodecError, HomeError
from .files import STATE_VARIABLE, keep
from .hashing import H, Identity
from .key_state import KeyState
from .memberships import Memberships
from .orders import Front
from .roster import Cluster, parse_chain
from .wire import Reader, Signed, armor, check_endpoint, prefixed, u8, u16, u64, unarmor
from .workload import Renewal, Workload

T = TypeVar("T")

ROSTER, PINS = "roster.json", "pins"
MAX_CONFIG = 64 * 1024
MAX_IDENTITY = 256 * 1024
MAX_ROSTER = 48 * 1024 * 1024
MAX_PIN = 1024 * 1024


@dataclass(frozen=True)
class Pin:
    """The permanent public key of a key version, with the records that proved it."""

    public: bytes
    birth: KeyRecord
    newest: KeyRecord | None

    @property
    def number(self) -> int:
        return (self.newest or self.birth).public.epoch.number

    def to_text(self) -> str:
        newest = u8(0) if self.newest is None else u8(1) + self.newest.body()
        return armor("QUORATE PIN", b"QPIN" + u16(2) + self.public + self.birth.body() + newest)

    @classmethod
    def parse(cls, text: str) -> Pin:
        r = Reader(unarmor("QUORATE PIN", text))
        r.kind("QPIN", 2)
        pin = cls(r.take(32, "public key"), KeyRecord.read(r), r.option("newest record", KeyRecord.read))
        r.finish()
        return pin


def state_pin_text(order: Signed) -> str:
    return armor("QUORATE PIN", b"QSPN" + u16(1) + order.to_bytes())


def parse_state_pin(text: str) -> Signed:
    r = Reader(unarmor("QUORATE PIN", text))
    r.kind("QSPN")
    order = Signed.read(r)
    r.finish()
    return order


def _parse_confirmation_pin(text: str) -> tuple[KeyState, int]:
    r = Reader(unarmor("QUORATE PIN", text))
    r.kind("QCFP")
    pin = KeyState.read(r), r.u64("time")
    r.finish()
    return pin


def _parse_seal_pin(text: str) -> bytes:
    r = Reader(unarmor("QUORATE PIN", text))
    r.kind("QSLP")
    part = r.blob(MAX_PIN, "part of a seal")
    r.finish()
    return part


class Home:
    """`quorate.toml`, `identity.key`, `roster.json`, `pins/`, `memberships/`; the roster is verified.

    It may be read-only. Pins and newer rosters then go to the folder `state`, by default the one that
    `QUORATE_STATE` names; without one they stay in memory. A home with the table `[workload]` has no
    `identity.key`, and gets a new identity in memory each time it is opened.
    """

    def __init__(
        self,
        path: str | os.PathLike[str],
        passphrase: bytes | None = None,
        *,
        state: str | os.PathLike[str] | None = None,
    ):
        self.path = Path(path)
        #: Makes comparing with a pin and replacing it one step.
        self.lock = threading.RLock()
        self.fingerprint, self.coordinators = self._config()
        self._configured_coordinators = list(self.coordinators)
        self._had_journal = os.path.lexists(self.path / "journal")
        root = self.state = state or os.environ.get(STATE_VARIABLE)
        own = [Path(root) / self.fingerprint.hex()[:16]] if root else []
        #: The folders that are read, in order. Writes go to the first.
        self._folders = [*own, self.path]
        #: The file that names the coordinator which has lately answered in place of a silent one.
        self.detour = self._folders[0] / "detour"
        #: Pins that could not be written, by their files' names.
        self._memory: dict[str, str] = {}
        self.cluster = self._roster(self.path / ROSTER)
        for newer in (folder / ROSTER for folder in own):
            if newer.exists():
                self.cluster = max(self.cluster, self._roster(newer), key=lambda known: len(known.chain))
        self.identity = Identity(os.urandom(32)) if self._workload else self._identity(passphrase)

    def __repr__(self) -> str:
        return f"Home({self.path})"

    def _roster(self, path: Path) -> Cluster:
        text = self._read(path, MAX_ROSTER, "ask an operator for the cluster's roster file")
        try:
            chain = parse_chain(text)
        except CodecError as error:
            raise HomeError(f"{path}: {error}") from None
        return Cluster(self.fingerprint, chain)

    @staticmethod
    def _read(path: Path, most: int, hint: str) -> str:
        try:
            with path.open("rb") as file:
                data = file.read(most + 1)
        except FileNotFoundError:
            raise HomeError(f"{path} is missing; {hint}") from None
        except OSError as error:
            raise HomeError(f"{path}: {error.strerror}") from None
        if len(data) > most:
            raise HomeError(f"{path} is larger than {most} bytes; is it the right file?")
        # Editors may add a byte-order mark or save as UTF-16.
        marked = data.startswith((b"\xff\xfe", b"\xfe\xff"))
        try:
            return data.decode("utf-16" if marked else "utf-8-sig")
        except UnicodeDecodeError:
            raise HomeError(f"{path}: expected text in UTF-8") from None

    def _config(self) -> tuple[bytes, list[str]]:
        """The pinned fingerprint, and coordinators to use instead of the roster's endpoints."""
        path = self.path / "quorate.toml"
        hint = "name another directory, or make a home with `quorate client keygen`"
        try:
            config = tomllib.loads(self._read(path, MAX_CONFIG, hint))
        except tomllib.TOMLDecodeError as error:
            raise HomeError(f"{path}: {error}") from None
        known = {"fingerprint", "role", "threshold", "coordinators", "renew", "strict", "workload"}
        if unknown := set(config) - known:
            raise HomeError(f"{path}: unknown settings: {', '.join(sorted(unknown))}")
        fingerprint = config.get("fingerprint")
        if not isinstance(fingerprint, str) or not re.fullmatch(r"[0-9a-f]{64}", fingerprint):
            raise HomeError(f"{path}: fingerprint: expected 64 lower-case hexadecimal digits")
        if config.get("role") not in ("client", "operator"):
            raise HomeError(f'{path}: role: expected "client" or "operator"')
        if not isinstance(config.get("strict", False), bool):  # stored homes may have this line
            raise HomeError(f"{path}: strict: expected true or false")
        renew = config.get("renew", [])
        if not isinstance(renew, list) or not all(isinstance(word, str) for word in renew):
            raise HomeError(f"{path}: renew: expected a program and its arguments, as a list of texts")
        self._renew = tuple(renew)
        try:
            self._workload = Workload.parse(config["workload"], self.path) if "workload" in config else None
        except CodecError as error:
            raise HomeError(f"{path}: workload: {error}") from None
        coordinators = []
        try:
            for entry in config.get("coordinators", []):
                if set(entry) != {"endpoint"}:
                    raise CodecError("expected an endpoint and nothing else")
                coordinators.append(check_endpoint(entry["endpoint"]))
        except (CodecError, TypeError) as error:
            raise HomeError(f"{path}: coordinators: {error}") from None
        return bytes.fromhex(fingerprint), coordinators

    def memberships(self) -> Memberships:
        """Returns the issuers' statements about this identity."""
        if self._workload:
            return Renewal(self._workload, self.identity, self.fingerprint)
        return Memberships(self.path / "memberships", self._renew)

    def _identity(self, passphrase: bytes | None) -> Identity:
        path = self.path / "identity.key"
        with contextlib.suppress(FileNotFoundError):
            _check_private(path)
        hint = "it cannot be made again: restore it, or make a new home and have it granted"
        text = self._read(path, MAX_IDENTITY, hint)
        sealed = text.lstrip().startswith("-----BEGIN QUORATE SEALED IDENTITY-----")
        try:
            if sealed and passphrase is None:
                raise CodecError("the identity key is sealed: a passphrase is needed to open it")
            if not sealed and passphrase is not None:
                raise CodecError("the identity key is not sealed, but a passphrase was given")
            if passphrase is not None:
                data = open_envelope(
                    passphrase, b"quorate identity key", unarmor("QUORATE SEALED IDENTITY", text)
                )
            else:
                data = unarmor("QUORATE PRIVATE IDENTITY", text)
            r = Reader(data)
            r.kind("QIDN")
            seed = r.take(32, "identity seed")
            r.finish()
        except CodecError as error:
            raise HomeError(f"{path}: {error}") from None
        return Identity(seed)

    def write_roster(self, cluster: Cluster) -> None:
        self._keep(ROSTER, cluster.to_text())
        self.cluster = cluster

    def _pinned(self, name: str, what: int | str, parse: Callable[[str], T]) -> T | None:
        file = _pin_file(name, what)
        if file in self._memory:
            return parse(self._memory[file])
        path = next((path for f in self._folders if (path := f / PINS / file).exists()), None)
        if path is None:
            return None
        try:
            return parse(self._read(path, MAX_PIN, ""))
        except CodecError as error:
            raise HomeError(
                f"{path}: {error}; if you know why, remove the file and the key is pinned anew"
            ) from None

    def _put(self, name: str, what: int | str, text: str) -> None:
        file = _pin_file(name, what)
        with self.lock:
            if self._keep(f"{PINS}/{file}", text):
                self._memory.pop(file, None)
            else:
                self._memory[file] = text

    def pin(self, name: str, version: int) -> Pin | None:
        return self._pinned(name, version, self._parse_own_pin)

    def _parse_own_pin(self, text: str) -> Pin:
        pin = Pin.parse(text)
        self._check_cluster(pin.birth.public.fingerprint)
        return pin

    def _parse_own_order(self, text: str) -> Signed:
        order = parse_state_pin(text)
        try:
            front = Front.from_order(order)
        except CodecError:
            return order  # it is reported when it is verified
        self._check_cluster(front.fingerprint)
        return order

    def _check_cluster(self, pinned: bytes) -> None:
        """Refuses another cluster's pin, beside which an honest answer would look like a substitution."""
        if pinned != self.fingerprint:
            raise CodecError(
                f"the pin is of another cluster: {pinned.hex()}, while this home is of "
                f"{self.fingerprint.hex()}. Ask an operator which is right; "
                "if it is the home, empty its pins directory"
            )

    def put_pin(self, pin: Pin) -> None:
        self._put(pin.birth.public.key, pin.birth.public.version, pin.to_text())

    def state_pin(self, name: str) -> Signed | None:
        """Returns the pinned order about a key's state."""
        return self._pinned(name, "state", self._parse_own_order)

    def put_state_pin(self, name: str, order: Signed) -> None:
        self._put(name, "state", state_pin_text(order))

    def confirmation_pin(self, name: str) -> tuple[KeyState, int] | None:
        """Returns the public part of a key's state, and the time at which nodes last showed it."""
        return self._pinned(name, "confirmed", _parse_confirmation_pin)

    def put_confirmation_pin(self, state: KeyState, at: int) -> None:
        data = b"QCFP" + u16(1) + state.to_bytes() + u64(at)
        self._put(state.name, "confirmed", armor("QUORATE PIN", data))

    def alias_pin(self, alias: str) -> Signed | None:
        """The order that made an alias mean a key when it was last used."""
        return self._pinned(alias, "alias", self._parse_own_order)

    def put_alias_pin(self, alias: str, order: Signed) -> None:
        self._put(alias, "alias", state_pin_text(order))

    def seal_pin(self, nonce: bytes, part: int) -> bytes | None:
        """Returns a part of the seal with this nonce, unverified."""
        return self._pinned(f"{nonce.hex()}-{part}", "seal", _parse_seal_pin)

    def put_seal_pin(self, nonce: bytes, part: int, data: bytes) -> None:
        self._put(f"{nonce.hex()}-{part}", "seal", armor("QUORATE PIN", b"QSLP" + u16(1) + prefixed(data)))

    def newest_pin(self, name: str) -> int | None:
        """The highest version of a key that is pinned."""
        return max(self.pinned_versions(name), default=None)

    def pinned_versions(self, name: str) -> list[int]:
        """The pinned versions of a key, highest first."""
        prefix, names = _pin_file(name, ""), list(self._memory)
        for folder in self._folders:
            with contextlib.suppress(FileNotFoundError):
                names += os.listdir(folder / PINS)
        rests = [n.removeprefix(prefix) for n in names if n.startswith(prefix)]
        return sorted({int(v) for v in rests if re.fullmatch(r"[1-9][0-9]{0,9}", v)}, reverse=True)

    def _keep(self, name: str, text: str) -> bool:
        """Writes a file, and returns whether that was possible."""
        path = self._folders[0] / name
        try:
            return keep(path, text)
        except OSError as error:
            raise HomeError(f"{path}: {error.strerror}") from None


def _pin_file(name: str, what: int | str) -> str:
    return f"{name.replace('/', '%')}@{what}"


def _check_private(path: Path) -> None:
    """Refuses a secret that others can open, by the rules of docs/running.md."""
    status = path.stat()
    mode, user = stat.S_IMODE(status.st_mode), os.geteuid()
    of_root = status.st_uid == 0
    own_group = status.st_gid in (os.getegid(), *os.getgroups())
    read_only = os.statvfs(path).f_flag & os.ST_RDONLY
    shared = status.st_uid != user and not mode & 0o007 and (own_group or (of_root and not mode & 0o020))
    if not mode & 0o077 or read_only or (of_root and not mode & 0o333) or shared:
        return
    who = "run" if user in (0, status.st_uid) else f"its owner (user {status.st_uid}) must run"
    raise HomeError(f"{path} may be read by others (mode {mode:03o}); {who}: chmod 600 {path}")


def open_envelope(passphrase: bytes, context: bytes, envelope: bytes) -> bytes:
    """A `QENV` under a passphrase; a cost out of bounds is refused before any work is done."""
    if envelope[:7] != b"QENV\x00\x01\x01" or len(envelope) < 7 + 12 + 16 + 24 + 32 + 16:
        raise CodecError("the envelope is damaged, or not under a passphrase")
    memory, passes, lanes = struct.unpack(">III", envelope[7:19])
    floor, ceiling = (64 * 1024, 3, 1), (2 * 1024 * 1024, 16, 4)
    if any(not lo <= v <= hi for lo, v, hi in zip(floor, (memory, passes, lanes), ceiling, strict=True)):
        raise CodecError(
            f"the passphrase is said to be hardened with {memory} KiB, {passes} passes, {lanes} lanes; "
            f"at least {floor} and at most {ceiling} is accepted"
        )
    salt, nonce, commitment = envelope[19:35], envelope[35:59], envelope[59:91]
    derived = Argon2id(salt=salt, length=32, iterations=passes, lanes=lanes, memory_cost=memory)
    wide = H("envelope/key.", b"\x01", derived.derive(passphrase), nonce)
    if not hmac.compare_digest(wide[32:], commitment):
        raise CodecError("the envelope does not open: wrong passphrase, or it was changed")
    try:
        # XChaCha20-Poly1305 is ChaCha20-Poly1305 under a key that HChaCha20 derives.
        cipher = ChaCha20Poly1305(_hchacha20(wide[:32], nonce[:16]))
        return cipher.decrypt(bytes(4) + nonce[16:], envelope[91:], envelope[:91] + context)
    except InvalidTag:
        raise CodecError("the envelope does not open: wrong passphrase, or it was changed") from None


def _hchacha20(key: bytes, nonce: bytes) -> bytes:
    s = list(struct.unpack("<16I", b"expand 32-byte k" + key + nonce))

    def quarter(a: int, b: int, c: int, d: int) -> None:
        for x, y, z, n in ((a, b, d, 16), (c, d, b, 12), (a, b, d, 8), (c, d, b, 7)):
            s[x] = s[x] + s[y] & 0xFFFFFFFF
            v = s[z] ^ s[x]
            s[z] = (v << n | v >> 32 - n) & 0xFFFFFFFF

    for _ in range(10):
        for i in range(4):
            quarter(i, 4 + i, 8 + i, 12 + i)
        for i in range(4):
            quarter(i, 4 + (i + 1) % 4, 8 + (i + 2) % 4, 12 + (i + 3) % 4)
    return struct.pack("<8I", *s[:4], *s[12:])
