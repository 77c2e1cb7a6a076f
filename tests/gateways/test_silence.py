"""Gateways whose cluster accepts connections and never answers.

With the tests' timeout, a lookup then takes longer to fail than a test waits for an answer.
"""

from __future__ import annotations

import json

import requests

from harness import Cluster, Launcher, eventually, program, run
from transit_client import TOKEN, start_gateway


def test_new_gateway_encrypts_to_a_pinned_key(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key()
    cluster.client("encrypt", "--key", key, stdin=b"pins the key")
    with cluster.silent():
        transit = start_gateway(launch)

        def encrypt_impatiently() -> str:
            url = f"{transit.url}/v1/transit/encrypt/{key}"
            body = json.dumps({"plaintext": "YQ=="})
            response = requests.put(url, body, headers={"X-Vault-Token": TOKEN}, timeout=1)
            return response.json()["data"]["ciphertext"]

        # Each attempt gives up before the gateway turns to the pin.
        ciphertext = eventually(encrypt_impatiently)
    assert eventually(lambda: transit.write(f"decrypt/{key}", ciphertext=ciphertext)) == {"plaintext": "YQ=="}
    cluster.operator("key", "disable", key)
    eventually(lambda: "disabled" in transit.request("PUT", f"encrypt/{key}", {"plaintext": ""}).text)


def test_agent_lists_its_last_keys(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key("sign")
    socket = launch.path / "agent.sock"
    launch.gateway("ssh-agent", "--socket", socket, endpoint=socket)

    def listing() -> str:
        # One call to the silent coordinator takes longer than this.
        env = {"SSH_AUTH_SOCK": str(socket)}
        return run(program("ssh-add"), "-L", env=env, timeout=25).stdout.decode()

    listed = eventually(listing)
    assert f" {key}\n" in listed
    with cluster.silent():
        assert listing() == listing() == listed
    newer = cluster.create_key("sign")
    eventually(lambda: f" {newer}\n" in listing())
