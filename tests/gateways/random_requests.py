"""Seeded requests for the key/value and Transit engines. Few names are in use, so that requests meet."""

from __future__ import annotations

import dataclasses
import json
import random
from typing import Any, NamedTuple
from urllib.parse import quote

from transit_client import b64

KEYS: dict[str, dict[str, Any]] = {
    "plain": {},
    "derived": {"derived": True},
    "convergent": {"derived": True, "convergent_encryption": True},
    "signer": {"type": "ed25519"},
    "mac": {"type": "hmac", "key_size": 32},
}
CHARACTERS = "aZ0 !\"#$%&'()*+,-:;<=>?@[\\]^_`{|}~éß鍵🔑"
NUMBERS = ["0", "-0", "7", "1.10", "1E3", "-2.5e-7", "9007199254740993", "0.1234567890123456789012", "9" * 30]
# A context, or associated data, with which nothing is encrypted.
WRONG = "Yg=="
HASHES = ["sha2-224", "sha2-256", "sha2-384", "sha2-512", "sha3-256", "sha3-512", "md5"]


class Number(NamedTuple):
    """A number as it is written."""

    text: str


class Pair(NamedTuple):
    """A ciphertext, a signature or a MAC, of which each server gets its own."""

    gateway: str
    vault: str


@dataclasses.dataclass
class Request:
    method: str
    path: str
    body: dict[str, Any] = dataclasses.field(default_factory=dict)

    @property
    def items(self) -> list[dict[str, Any]]:
        return self.body.get("batch_input", [self.body])


def dump(value: Any, side: int) -> str:
    if isinstance(value, dict):
        return (
            "{" + ", ".join(f"{json.dumps(name)}: {dump(item, side)}" for name, item in value.items()) + "}"
        )
    if isinstance(value, list):
        return "[" + ",".join(dump(item, side) for item in value) + "]"
    return (
        value.text
        if isinstance(value, Number)
        else json.dumps(value[side] if isinstance(value, Pair) else value)
    )


class Generator(random.Random):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.paths = [self.new_path() for _ in range(5)]
        # By key and field, the items that open or verify what both servers have returned.
        self.results: dict[tuple[str, str], list[dict[str, Any]]] = {}

    def request(self) -> Request:
        if self.random() < 0.01:
            self.paths[self.randrange(len(self.paths))] = self.new_path()
        kinds = {self.plain: 15, self.versioned: 40, self.cipher: 22, self.tag: 13, self.key: 5, self.tool: 5}
        return self.choices(list(kinds), list(kinds.values()))[0]()

    def remember(self, request: Request, ours: Any, theirs: Any) -> None:
        rows = [data.get("batch_results", [data]) for data in (ours, theirs)]
        for item, *pair in zip(request.items, *rows, strict=False):
            inputs = {name: item[name] for name in ("context", "associated_data", "input") if name in item}
            for field in ("ciphertext", "signature", "hmac"):
                if all(row.get(field) for row in pair):
                    result = {**inputs, field: Pair(*(row[field] for row in pair))}
                    self.results.setdefault((request.path.split("/")[-1], field), []).append(result)

    def some(self, chance: float, **options: list[Any]) -> dict[str, Any]:
        return {name: self.choice(values) for name, values in options.items() if self.random() < chance}

    def text(self, characters: str = CHARACTERS) -> str:
        return "".join(self.choices(characters, k=self.randint(1, 5)))

    def new_path(self) -> str:
        return self.choice(["", "a/", "a/b.c/", f"{self.text()}/"]) + self.choice(
            ["a", self.text(), self.text()]
        )

    def path(self) -> str:
        return quote(self.choice(self.paths), safe=self.choice(["/", "/+=;,:@!$&'()*"]))

    def value(self, depth: int) -> Any:
        kind = self.randrange(5 if depth else 3)
        if kind == 3:
            return [self.value(depth - 1) for _ in range(self.randrange(3))]
        if kind == 4:
            return self.secret(depth - 1)
        return [
            self.text(CHARACTERS + "\0\n\u2028"),
            Number(self.choice(NUMBERS)),
            self.choice([None, True, ""]),
        ][kind]

    def secret(self, depth: int = 2) -> dict[str, Any]:
        return {self.choice(["a", "b", "", self.text()]): self.value(depth) for _ in range(self.randrange(5))}

    def listing(self, route: str) -> Request:
        folder = f"{route}/{self.path()}".rsplit("/", self.choice([0, 1, 1]))[0] + self.choice(["", "/"])
        return self.choice([Request("LIST", folder), Request("GET", f"{folder}?list=true")])

    def plain(self) -> Request:
        method = self.choice(["PUT", "POST", "GET", "GET", "GET", "DELETE", "LIST"] * 4 + ["PATCH"])
        if method == "LIST":
            return self.listing("plain")
        return Request(method, f"plain/{self.path()}", self.secret() if method[0] == "P" else {})

    def versioned(self) -> Request:
        path, version = self.path(), self.randrange(6)
        write = self.some(0.95, data=[self.secret()] * 20 + ["text"]) | self.some(0.03, cas=[0])
        write |= self.some(
            0.4, options=[{}, {"cas": 0}, {"cas": version}, {"cas": str(version)}, {"cas": "x"}]
        )
        limits = self.some(0.5, max_versions=[0, 1, 3, "4", "x"], cas_required=[False] * 4 + ["false", True])
        custom = self.some(
            0.6, custom_metadata=[self.some(0.5, a=[self.text(), 5, True], b=["c", "d", None, ""])]
        )
        versions = self.some(0.9, versions=[[version], [1, "2", version], str(version), version, []])
        weighted = [
            (20, Request(self.choice(["PUT", "POST"]), f"kv/data/{path}", write)),
            (10, Request("PATCH", f"kv/data/{path}", write)),
            (15, Request("GET", f"kv/data/{path}")),
            (10, Request("GET", f"kv/data/{path}?version={self.choice([version] * 9 + ['', 'x', -1])}")),
            (3, Request("DELETE", f"kv/data/{path}")),
            (10, Request("PUT", f"kv/{self.choice(['delete', 'undelete', 'destroy'])}/{path}", versions)),
            (8, Request("GET", f"kv/metadata/{path}")),
            (7, Request(self.choice(["PUT", "PATCH"]), f"kv/metadata/{path}", limits | custom)),
            (2, Request("DELETE", f"kv/metadata/{path}")),
            (5, self.listing("kv/metadata")),
            (2, Request("PUT", "kv/config", limits)),
            (
                2,
                Request(
                    "GET", self.choice(["kv/config", f"kv/destroy/{path}", f"kv/subkeys/{path}", "kv/x"])
                ),
            ),
        ]
        weights, requests = zip(*weighted, strict=True)
        return self.choices(requests, weights)[0]

    def name(self, *usual: str) -> str:
        return self.choice(usual if self.random() < 0.93 else [*KEYS, "missing"])

    def base64(self) -> str:
        return b64(self.randbytes(self.choice([0, 1, 40, 300]))) if self.random() < 0.95 else "!"

    def earlier(self, key: str, field: str) -> dict[str, Any]:
        results = self.results.get((self.name(key), field))
        if results and self.random() < 0.93:
            return dict(self.choice(results[-30:]))
        return {field: self.choice(["x", "vault:v1:YQ==", "vault:v1:!", "vault:v999:YQ=="])}

    def batch(self, items: list[dict[str, Any]]) -> dict[str, Any]:
        if self.random() < 0.75:
            return items[0]
        return {
            "batch_input": [
                item | self.some(0.5, reference=[self.text()]) for item in items[self.randrange(3) :]
            ]
        }

    def cipher(self) -> Request:
        key = self.name("plain", "derived", "convergent")
        route = self.choice(
            ["encrypt"] * 3 + ["decrypt"] * 4 + ["rewrap", "datakey/plaintext", "datakey/wrapped"]
        )
        context = self.some(0.05 if key == "plain" else 0.95, context=["YQ==", "/w=="])
        version = self.some(0.2, key_version=[0, 1, "2", 3, 999])
        if route.startswith("datakey"):
            body = context | version | self.some(0.4, bits=[128, 256, "512", 7])
        elif route == "encrypt":
            items = [
                {"plaintext": self.base64()} | self.some(0.15, associated_data=["YQ=="]) for _ in range(3)
            ]
            body = self.batch([item | context | version for item in items])
        else:
            wrong = self.some(0.04, context=[WRONG], associated_data=[WRONG])
            body = self.batch([self.earlier(key, "ciphertext") | wrong for _ in range(3)])
        if route.endswith("crypt"):
            body |= self.some(0.2, partial_failure_response_code=[207])
        return Request("POST", f"engine/{route}/{key}", body | self.some(0.03, unknown=[1]))

    def tag(self) -> Request:
        route, field, key = self.choice(
            [("sign", "signature", self.name("signer")), ("hmac", "hmac", self.name("mac"))]
        )
        options = self.some(0.15, algorithm=HASHES) if route == "hmac" else {}
        if self.random() < 0.5:
            options |= self.some(0.15, key_version=[0, 1, 2, 999])
            items = [{"input": self.base64()} for _ in range(3)]
        else:
            route = "verify"
            items = [
                {"input": ""} | self.earlier(key, field) | self.some(0.2, input=[self.base64()])
                for _ in range(3)
            ]
        return Request("POST", f"engine/{route}/{key}", self.batch(items) | options)

    def key(self) -> Request:
        name, kind = self.name(*KEYS), self.randrange(20)
        if kind < 2:
            return Request("POST", f"engine/keys/{name}/rotate")
        if kind < 8:
            settings = self.some(
                0.4, min_decryption_version=[0, 1, 2, 3], min_encryption_version=[0, 0, 2, 3]
            )
            settings |= self.some(0.2, auto_rotate_period=[0, "48h", "1m"])
            return Request("POST", f"engine/keys/{name}/config", settings)
        if kind == 8:
            return Request("POST", f"engine/keys/{name}", KEYS.get(name, {"type": "rot13"}))
        if kind == 9:
            return self.choice([Request("LIST", "engine/keys"), Request("DELETE", f"engine/keys/{name}")])
        return Request("GET", f"engine/keys/{name}")

    def tool(self) -> Request:
        options = self.some(0.5, format=["hex", "base64", "x"])
        if self.random() < 0.5:
            return Request("POST", "engine/random", options | self.some(0.7, bytes=[0, 1, "48", -1, 999_999]))
        return Request("POST", f"engine/hash/{self.choice(HASHES)}", options | {"input": self.base64()})
