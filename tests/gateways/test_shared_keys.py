"""Doors that share a client and a key: each keeps its secrets, and none writes what would be lost."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
import requests

from harness import BIN, PATIENCE, Cluster, Launcher, eventually, free_port, run
from transit_client import Transit, b64, payload, start_gateway

Api = Callable[..., dict[str, Any]]


@pytest.fixture(scope="module")
def transit(module_launch: Launcher) -> Transit:
    return start_gateway(module_launch)


@pytest.fixture(scope="module")
def api(module_launch: Launcher) -> Api:
    port = free_port()
    module_launch.gateway(
        "api", "--allow-anonymous", f"--listen=127.0.0.1:{port}", "--refresh-ms=500", endpoint=port
    )
    url = f"http://127.0.0.1:{port}/v1"
    return lambda call, **body: requests.post(f"{url}/{call}", json=body, timeout=PATIENCE).json()


@pytest.mark.parametrize("purpose", ["wrap", "decrypt"])
def test_ciphertexts_stay_with_their_door(cluster: Cluster, api: Api, transit: Transit, purpose: str) -> None:
    key = cluster.create_key(purpose)
    with pytest.raises(RuntimeError, match="authentication failed"):
        transit.write(
            f"decrypt/{key}", ciphertext="vault:v1:" + api("encrypt", key=key, plaintext="")["ciphertext"]
        )
    ciphertext = b64(payload(transit.write(f"encrypt/{key}", plaintext="YQ==")["ciphertext"]))
    assert api("decrypt", ciphertext=ciphertext)["error"] == "bad_ciphertext"
    for call in ("decrypt", "reencrypt"):
        assert api(call, ciphertext=ciphertext, context={"protocol": "transit"})["error"] == "denied"


def test_api_derives_no_key_of_kmip(cluster: Cluster, api: Api) -> None:
    key = cluster.create_key("derive")
    answer = api("derive", key=key, version=1, input=b64(b"id"), context={"kmip.id": "id"})
    assert "reserved for another door" in answer["message"]


def test_grant_confines_signing_to_one_door(cluster: Cluster, api: Api, transit: Transit) -> None:
    key = cluster.create_key("sign")
    cluster.grant(key, "--claim", "gateway=transit")
    assert transit.write(f"sign/{key}", input="YQ==")["signature"]
    assert api("sign", key=key, message="YQ==")["error"] == "denied"


def test_encryption_ends_with_the_grant(cluster: Cluster, api: Api) -> None:
    key = cluster.create_key()
    assert api("encrypt", key=key, plaintext="")["ciphertext"]
    with cluster.grant_withdrawn(key):
        eventually(lambda: api("encrypt", key=key, plaintext="")["error"] == "denied")
    eventually(lambda: api("encrypt", key=key, plaintext="")["ciphertext"])


def test_aliases_are_refused_where_moves_strand_data(cluster: Cluster, api: Api, transit: Transit) -> None:
    for purpose in ("wrap", "derive"):
        cluster.operator("key", "describe", cluster.create_key(purpose), "--alias", f"moving-{purpose}")
    assert "is an alias" in api("wrap", key="moving-wrap", plaintext="")["message"]
    assert "is an alias" in api("derive", key="moving-derive", version=1, input="YQ==")["message"]
    with pytest.raises(RuntimeError, match="is an alias"):
        transit.write("encrypt/moving-wrap", plaintext="")
    with pytest.raises(RuntimeError, match="is an alias"):
        run(BIN / "quorate-gateway", "opentofu", "--home", cluster.home, "--key=moving-wrap", stdin=b"null")
    assert api("encrypt", key="moving-wrap", plaintext="")["ciphertext"]
