"""Random requests get the same answers from a real Vault and the gateway, except as the manual lists."""

from __future__ import annotations

import collections
import contextlib
import json
import os
from http.client import HTTPConnection
from typing import Any

import pytest

from harness import PATIENCE, ROOT, Cluster, Launcher
from random_requests import KEYS, Generator, Number, Request, dump
from transit_client import TOKEN, Transit, enable_versions, initialize_vault, start_gateway, start_vault
from vault_differences import LISTED, OWN_FIELDS, Answer, Exchange


def send(server: Transit, side: int, request: Request) -> Answer:
    """Sends a path unchanged, which `requests` would not."""
    kind = "application/merge-patch+json" if request.method == "PATCH" else "application/json"
    body = dump(request.body, side).encode() if request.method[0] == "P" else None
    with contextlib.closing(HTTPConnection(f"127.0.0.1:{server.server.endpoint}", timeout=PATIENCE)) as link:
        link.request(
            request.method, f"/v1/{request.path}", body, {"X-Vault-Token": TOKEN, "Content-Type": kind}
        )
        response = link.getresponse()
        fields: dict[str, Any] = json.loads(response.read() or "{}", parse_int=Number, parse_float=Number)
    return Answer(response.status, fields.get("data") or {}, " ".join(fields.get("errors") or []))


def start_servers(cluster: Cluster, launch: Launcher) -> tuple[Transit, Transit]:
    store = ("--store", launch.path / "store", "--create-store", "--kv-key", cluster.create_key("wrap"))
    gateway = start_gateway(
        launch, *store, "--key-prefix", cluster.give_mandate(), "--key-manager=gateway=transit"
    )
    vault = start_vault(launch, "vault")
    initialize_vault(vault)
    for server in (gateway, vault):
        server.write("/sys/mounts/plain", type="kv")
        enable_versions(server, "kv")
        server.write("/sys/mounts/engine", type="transit")
        server.write("/engine/config/keys", disable_upsert=True)
        for name, settings in KEYS.items():
            server.write(f"/engine/keys/{name}", **settings)
    return gateway, vault


@pytest.mark.large
@pytest.mark.parametrize("count", [400, 10_000])
def test_random_requests_get_vaults_answers(cluster: Cluster, launch: Launcher, count: int) -> None:
    seed = int(os.environ.get("QUORATE_SEED", count))
    generator, servers = Generator(seed), start_servers(cluster, launch)
    verdicts, unlisted = collections.Counter[str](), []
    for number in range(count):
        request = generator.request()
        ours, theirs = (send(server, side, request) for side, server in enumerate(servers))
        generator.remember(request, ours.data, theirs.data)
        exchange = Exchange(request, ours, theirs)
        if exchange.agrees():
            verdicts["equal success" if ours.status < 300 else "equal refusal"] += 1
            continue
        if rows := exchange.listed_rows():
            verdicts.update(rows)
        else:
            unlisted.append(f"request {number}: {exchange}")
        if request.path.startswith("kv/metadata/") and request.method[0] == "P":
            # Only one server may have changed the secret.
            for side, server in enumerate(servers):
                assert send(server, side, Request("DELETE", request.path)).status == 204
    print(verdicts)
    assert not unlisted, f"QUORATE_SEED={seed}\n" + "\n".join(unlisted[:10])
    assert verdicts["equal success"] > count / 2


def test_manual_gives_each_difference_a_reason() -> None:
    pages = (
        page.read_text().partition("\n## Differences from")[2]
        for page in ROOT.glob("docs/gateways/transit*.md")
    )
    rows = [line.strip("| ").split(" | ") for page in pages for line in page.splitlines()]
    assert {*LISTED, *OWN_FIELDS} <= {row[0] for row in rows if len(row) == 3}
