"""Drives the Python package, on the engine that QUORATE_ENGINE names."""

from __future__ import annotations

import json
import os
import sys
from base64 import b64decode, b64encode
from functools import cache
from typing import Any

import quorate
from quorate import Client, QuorateError

Message = dict[str, Any]


def answer(client: Client, request: Message) -> Message:
    key, data = request.get("key", ""), b64decode(request.get("data", ""))
    context, version = request.get("context"), request.get("version")
    match request["call"]:
        case "encrypt":
            return reply(client.encrypt(key, data, context))
        case "decrypt":
            return reply(client.decrypt(data, context, key=key) if key else client.decrypt(data, context))
        case "reencrypt":
            return reply(client.reencrypt(data, context, key, context))
        case "data_key":
            made = client.data_key(key, context)
            return {**reply(made.wrapped), "secret": b64encode(made.plaintext).decode()}
        case "sign":
            return reply(client.sign(key, data))
        case "verify":
            client.verify(key, data, b64decode(request["signature"]), version=version)
            return {}
        case "derive":
            return reply(client.derive(key, data, context, version=request["version"]))
        case "decrypt_each":
            page = [(b64decode(item["data"]), item["context"], item.get("key")) for item in request["items"]]
            return {"items": [reply(result) for result in client.decrypt_each(page)]}
        case "list_keys":
            return {"names": [listed.name for listed in client.list_keys()]}
        case "inspect":
            return dict(zip(("key", "version"), client.ciphertext_key(data), strict=True))
        case "encrypt_with_handle":
            return reply(handle(client, key).encrypt(data, context))
        case "verify_with_handle":
            handle(client, key).verify(data, b64decode(request["signature"]))
            return {}
    raise ValueError(f"unknown request: {request}")


@cache
def handle(client: Client, name: str) -> quorate.Key:
    return client.key(name)


def reply(result: bytes | QuorateError) -> Message:
    if isinstance(result, bytes):
        return {"data": b64encode(result).decode()}
    error = {"code": result.error_code, "retryable": result.retryable, "message": str(result)}
    return {"error": {**error, "type": type(result).__name__}}


def main() -> None:
    options: dict[str, Any] = {"timeout": 60}
    if milliseconds := os.environ.get("DRIVER_CACHE_MS"):
        options["key_cache"] = int(milliseconds) / 1000
    with Client.open(sys.argv[1], **options) as client:
        for line in sys.stdin:
            try:
                result = answer(client, json.loads(line))
            except QuorateError as error:
                result = reply(error)
            print(json.dumps(result), flush=True)


if __name__ == "__main__":
    main()
