"""`python -m quorate encrypt|decrypt|reencrypt|derive|sign|verify`, with the exit codes of `quorate`."""

from __future__ import annotations

import argparse
import codecs
import hashlib
import os
import stat
import sys
from functools import partial
from typing import BinaryIO, cast

from ._versions import Check, Version
from .asking import Report
from .certificate import Key
from .client import Client
from .ecdsa import EcdsaSignature
from .errors import InvalidError, QuorateError
from .frost import MAX_MESSAGE
from .rsa import HASHES, MAX_SIGNATURE, PADDINGS, RsaMessage
from .sealing import read_front
from .stream import read_some
from .voprf import MAX_INPUT


def _context(pairs: list[str]) -> dict[str, str]:
    context: dict[str, str] = {}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        if not equals or not name or name in context:
            raise InvalidError(f"--context: expected NAME=VALUE, each name once; got {pair!r}")
        context[name] = value
    return context


def _version(text: str) -> Version:
    return "newest" if text == "newest" else int(text)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m quorate", description=__doc__)
    parser.add_argument("--home", default=os.environ.get("QUORATE_HOME"), help="home directory of a client")
    parser.add_argument("--timeout", type=float, default=10.0, help="seconds for one operation (default 10)")
    commands = parser.add_subparsers(dest="command", required=True)
    for name, what in (
        ("encrypt", "encrypt stdin; needs no quorum, but for a key that wraps"),
        ("decrypt", "decrypt stdin; needs a quorum of nodes"),
        ("reencrypt", "encrypt stdin, a ciphertext, under another key; needs a quorum of nodes"),
        ("derive", "derive a secret of 64 bytes from stdin; every byte counts"),
        ("sign", "sign stdin: with Ed25519 or ECDSA (in DER) at most 64 KiB, with RSA any length"),
        ("verify", "verify a signature of stdin; needs no quorum"),
    ):
        command = commands.add_parser(name, help=what)
        if name != "verify":
            command.add_argument("--context", action="append", default=[], metavar="NAME=VALUE")
        if name == "decrypt":
            command.add_argument("--key", "--require-key", help="refuse a ciphertext of another key")
        else:
            command.add_argument("--key", required=True, help="the key's name")
        if name == "reencrypt":
            command.add_argument("--require-key", metavar="NAME", help="refuse a ciphertext of another key")
        if name == "derive":
            about = "each version derives different secrets; 1 if the key was never rotated"
            command.add_argument(
                "--key-version", type=_version, required=True, metavar="N|newest", help=about
            )
        if name in ("sign", "verify"):
            default = "the one that signs" if name == "sign" else "any enabled one"
            command.add_argument("--key-version", type=int, help=f"default: {default}")
            command.add_argument("--hash", choices=HASHES, help="for an RSA key (default sha256)")
            command.add_argument("--padding", choices=PADDINGS, help="for an RSA key (default pkcs1)")
        if name == "reencrypt":
            command.add_argument(
                "--to-context",
                action="append",
                metavar="NAME=VALUE",
                help="what it is encrypted with (default: as --context)",
            )
        if name == "derive":
            command.add_argument("--encoding", choices=("raw", "hex"), default="hex")
        if name == "verify":
            command.add_argument("--signature", required=True, metavar="FILE", help="as `sign` writes it")
    return parser


class _Terminal:
    """Shows a plaintext without letting it control the terminal."""

    def __init__(self, stream: BinaryIO) -> None:
        self._stream = stream
        self._decoder = codecs.getincrementaldecoder("utf-8")("backslashreplace")

    def write(self, data: bytes) -> int:
        self._stream.write(_visible(self._decoder.decode(data).replace("\r\n", "\n")).encode())
        return len(data)

    def flush(self) -> None:
        self._stream.flush()


def _visible(text: str) -> str:
    """Spells out the characters that are invisible, or that change the direction of text."""
    return "".join(c if c.isprintable() or c in "\n\t" else ascii(c)[1:-1] for c in text)


def _writes_into_its_input() -> bool:
    try:
        read, written = os.fstat(sys.stdin.fileno()), os.fstat(sys.stdout.fileno())
    except (OSError, AttributeError):  # a program has replaced the standard streams
        return False
    return stat.S_ISREG(read.st_mode) and os.path.samestat(read, written)


def _run(options: argparse.Namespace, client: Client) -> None:
    stdin, stdout = sys.stdin.buffer, sys.stdout.buffer
    if stdout.isatty():
        stdout = cast(BinaryIO, _Terminal(stdout))
    context = _context(getattr(options, "context", []))
    report = Report()
    if options.command == "encrypt":
        report = client.encrypt_stream(options.key, stdin, stdout, context)
    elif options.command == "decrypt":
        report = client.decrypt_stream(stdin, stdout, context, key=options.key)
    elif options.command == "reencrypt":
        to = context if options.to_context is None else _context(options.to_context)
        report = client.reencrypt_stream(
            stdin, stdout, context, options.key, to, from_key=options.require_key
        )
    elif options.command == "derive":
        data = _read_stdin(MAX_INPUT + 1)
        (secret,), report = client.derive_batch(options.key, [data], context, version=options.key_version)
        stdout.write(secret if options.encoding == "raw" else secret.hex().encode() + b"\n")
    elif options.command == "sign":
        signature, report = _sign(options, client, context)
        stdout.write(signature)
    else:
        _verify(options, client, _signature_file(options.signature))
    for suspect in report.suspects:
        print(f"quorate: node {suspect} may have spoiled a signature and was left out", file=sys.stderr)
    for liar in report.liars:
        print(f"quorate: node {liar} answered wrongly and was left out", file=sys.stderr)
    stdout.flush()


def _sign(options: argparse.Namespace, client: Client, context: dict[str, str]) -> tuple[bytes, Report]:
    version = options.key_version
    key = client.signing_key(options.key) if version is None else client.key(options.key, version)
    if digest := _rsa_message(options, key):
        (raw,), report = client.sign_rsa_batch(options.key, [digest], context, version=version)
        return raw, report
    message = _read_stdin(MAX_MESSAGE + 1)
    if key.ecdsa_public_key is None:
        (raw,), report = client.sign_batch(options.key, [message], context, version=version)
        return raw, report
    (signature,), report = client.sign_ecdsa_batch(options.key, [message], context, version=version)
    return signature.to_der(), report


def _verify(options: argparse.Namespace, client: Client, signature: bytes) -> None:
    check: Check | None = None

    def verify(key: Key) -> None:
        nonlocal check
        # The first version shows the algorithm, and stdin can be read only once.
        check = check or _read_signed(options, key, signature)
        check(key)

    client._find_signer(options.key, options.key_version, verify)


def _read_signed(options: argparse.Namespace, key: Key, signature: bytes) -> Check:
    if message := _rsa_message(options, key):
        return partial(Key.verify_rsa, message=message, signature=signature, any_salt=True)
    if key.ecdsa_public_key is None:
        return partial(Key.verify_signature, message=_read_stdin(MAX_MESSAGE + 1), signature=signature)
    # A message that was signed by its digest can have any length.
    digest = _digest_of_stdin("sha256")
    return partial(Key.verify_ecdsa_digest, digest=digest, signature=EcdsaSignature.from_der(signature))


def _rsa_message(options: argparse.Namespace, key: Key) -> RsaMessage | None:
    """Hashes stdin for an RSA key. Refuses RSA's options for any other."""
    if key.rsa_public_key is not None:
        name = options.hash or "sha256"
        return RsaMessage(_digest_of_stdin(name), name, options.padding or "pkcs1")
    if options.hash or options.padding:
        raise InvalidError(f"--hash and --padding are for RSA keys, and {key.name} is of {key.suite}")
    return None


def _read_stdin(size: int) -> bytes:
    # At a terminal, a further read would wait for another end of the input.
    return (read_some if sys.stdin.isatty() else read_front)(sys.stdin.buffer, size)


def _digest_of_stdin(name: str) -> bytes:
    digest = hashlib.new(name)
    while chunk := _read_stdin(MAX_MESSAGE):
        digest.update(chunk)
    return digest.digest()


def _signature_file(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.read(MAX_SIGNATURE + 1)
    except OSError as error:
        raise InvalidError(f"--signature: {path}: {error.strerror}") from None


def main(arguments: list[str] | None = None) -> int:
    options = _parser().parse_args(arguments)
    if options.command in ("encrypt", "decrypt", "reencrypt") and _writes_into_its_input():
        print("quorate: one file is the input and the output; `>` has emptied it already", file=sys.stderr)
        return 2
    try:
        if not options.home:
            raise InvalidError("a home directory is needed: name it with --home or QUORATE_HOME")
        with Client.open(options.home, timeout=options.timeout) as client:
            _run(options, client)
    except QuorateError as error:
        print(f"quorate: {_visible(str(error))}", file=sys.stderr)
        return error.exit_code
    except BrokenPipeError:
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
