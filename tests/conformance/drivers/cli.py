"""Drives the CLI, whose path is in QUORATE_CLI. Each call is a new process with the same home."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from base64 import b64decode, b64encode
from typing import Any

Message = dict[str, Any]


class CommandError(Exception):
    """Its arguments are the CLI's description of the failure, and the output."""


def quorate(*arguments: str, stdin: bytes = b"") -> bytes:
    command = (os.environ["QUORATE_CLI"], "--home", sys.argv[1], "--output=json", *arguments)
    done = subprocess.run(command, input=stdin, capture_output=True)
    if done.returncode != 0:
        raise CommandError(json.loads(done.stderr.splitlines()[-1])["error"], done.stdout)
    return done.stdout


def options(call: str, request: Message) -> list[str]:
    flags = {"key": "--key", "version": "--key-version"}
    given = [f"{flag}={request[field]}" for field, flag in flags.items() if field in request]
    return given + [f"--context={name}={value}" for name, value in request.get("context", {}).items()]


def answer(call: str, request: Message) -> Message:
    flags, data = options(call, request), b64decode(request.get("data", ""))
    if call == "list_keys":
        return {"names": [key["name"] for key in json.loads(quorate("key", "list"))]}
    if call == "data_key":
        made = json.loads(quorate("datakey", *flags))
        return {"data": made["wrapped"], "secret": made["plaintext"]}
    if call == "decrypt_each":
        return {"items": decrypt_lines(request["items"])}
    if call == "verify":
        with tempfile.NamedTemporaryFile() as file:
            file.write(b64decode(request["signature"]))
            file.flush()
            quorate("verify", *flags, "--signature", file.name, stdin=data)
        return {}
    output = quorate(call, *flags, stdin=data)
    if field := {"sign": "signature", "derive": "secret"}.get(call):
        output = bytes.fromhex(json.loads(output)[field])
    return {"data": b64encode(output).decode()}


def decrypt_lines(items: list[Message]) -> list[Message]:
    lines = "".join(json.dumps({"ciphertext": i["data"], "context": i["context"]}) + "\n" for i in items)
    # The runner expects the same key of all items, or none.
    flags = [f"--key={key}" for key in {item["key"] for item in items if "key" in item}]
    try:
        output = quorate("decrypt", "--jsonl", *flags, stdin=lines.encode())
    except CommandError as error:
        if not (output := error.args[1]):
            raise
    return [opened(json.loads(line)) for line in output.splitlines()]


def opened(line: Message) -> Message:
    if "plaintext" in line:
        return {"data": line["plaintext"]}
    # A line has no flag for retries.
    return {"error": {"code": line["error_code"], "retryable": None, "message": line["error"]}}


def main() -> None:
    for line in sys.stdin:
        request = json.loads(line)
        try:
            reply = answer(request["call"], request)
        except CommandError as error:
            reply = {"error": error.args[0]}
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()
