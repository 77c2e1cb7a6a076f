"""Gateways that share keys: a replica with an outdated cache, a successor, and one with a failing disk."""

from __future__ import annotations

import json
import os
import re
import secrets
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import ModuleType
from typing import Any

import boto3
import pytest
import requests
from botocore.config import Config
from kmip.core.enums import OpaqueDataType
from kmip.pie.objects import OpaqueObject

from harness import (
    BIN,
    PATIENCE,
    Argument,
    Cluster,
    Launcher,
    Server,
    eventually,
    free_port,
    give_up,
    program,
    run,
)
from test_kmip import Kmip
from test_kms2 import Plugin, messages
from transit_client import MANAGER, TOKEN, Transit, b64, start_gateway
from xks_client import XksClient

__all__ = ["messages"]

PLAINTEXT = b64(b"hunter2")
KMS_MANAGER = "--key-manager=default"
NEVER = "--refresh-ms=60000"


def stop_refreshes(server: Server) -> None:
    """Restarts a gateway so that no refresh ends within a test."""
    server.command = (*(part for part in server.command if "--refresh-ms=" not in str(part)), NEVER)
    server.restart()


def start(launch: Launcher, door: str, home: Path, *options: Argument) -> Server:
    port = free_port()
    command = (BIN / "quorate-gateway", door, "--home", home, f"--listen=127.0.0.1:{port}")
    return launch.server(*command, "--timeout-ms=30000", NEVER, *options, endpoint=port)


def start_transit(launch: Launcher, home: Path, *options: Argument) -> Transit:
    tokens = launch.path / "replica-tokens"
    tokens.touch(0o600)
    tokens.write_text(f"crm {TOKEN}\n")
    return Transit(start(launch, "transit", home, f"--token-file={tokens}", *options))


def start_kms(launch: Launcher, home: Path, *options: Argument) -> Any:
    credentials = launch.path / "kms-credentials"
    if not credentials.exists():
        run(BIN / "quorate-gateway", "aws-credentials", "--credentials-file", credentials)
    key_id, secret = re.findall(r"^aws_\w+ *= *(\S+)", credentials.read_text(), re.MULTILINE)
    server = start(launch, "aws-kms", home, "--credentials-file", credentials, *options)
    config = Config(retries={"total_max_attempts": 1})
    session = boto3.Session(key_id, secret, region_name="eu-west-1")
    return session.client("kms", endpoint_url=f"http://127.0.0.1:{server.endpoint}", config=config)


def start_xks(launch: Launcher) -> XksClient:
    credentials = launch.path / "xks-credentials"
    aws = XksClient.create(free_port(), credentials)
    flags = (f"--listen=127.0.0.1:{aws.port}", "--credentials-file", credentials, NEVER)
    launch.gateway("xks", *flags, endpoint=aws.port)
    return aws


def get(port: int, path: str) -> str:
    return requests.get(f"http://127.0.0.1:{port}/{path}", timeout=PATIENCE).text


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_every_door_looks_again_before_refusing(
    launch: Launcher, cluster: Cluster, messages: ModuleType
) -> None:
    key = cluster.create_key("wrap")
    transit, kms = start_transit(launch, cluster.home), start_kms(launch, cluster.home)
    api = f"http://127.0.0.1:{start(launch, 'api', cluster.home, '--allow-anonymous').endpoint}/v1/encrypt"
    xks = start_xks(launch)
    plugin, kmip = Plugin(launch, messages, key), Kmip(launch, "--key", key, "--wrap-key", key)
    stop_refreshes(plugin.server)
    stop_refreshes(kmip.server)

    def register() -> None:
        with kmip.connect() as client:
            client.register(OpaqueObject(b"hunter2", OpaqueDataType.NONE, name=secrets.token_hex(8)))

    body = {"key": key, "plaintext": PLAINTEXT}
    uses: tuple[Callable[[], object], ...] = (
        lambda: transit.write(f"encrypt/{key}", plaintext=PLAINTEXT),
        lambda: kms.encrypt(KeyId=key, Plaintext=b"hunter2"),
        lambda: requests.post(api, json=body, timeout=PATIENCE).raise_for_status(),
        lambda: xks.encrypt(key, b"hunter2"),
        lambda: plugin.call("Encrypt", plaintext=b"hunter2"),
        register,
    )
    for use in uses:
        use()
    cluster.rotate(key)
    cluster.operator("key", "disable", key, "--version=1")
    for use in uses:
        use()
    # Each door has first tried the version in its cache.
    refused = [entry for entry in cluster.requests(key) if entry["outcome"].startswith("REFUSED")]
    assert len({entry["claims"]["gateway"] for entry in refused}) == len(uses)


@pytest.mark.large
def test_transit_replica_follows_a_recreated_key(launch: Launcher, cluster: Cluster) -> None:
    prefix = f"--key-prefix={cluster.give_mandate()}"
    first, second = (
        start_gateway(launch, prefix, MANAGER),
        start_transit(launch, cluster.home, prefix, MANAGER),
    )

    def recreate() -> None:
        first.write("keys/k/config", deletion_allowed=True)
        assert first.request("DELETE", "keys/k").ok
        first.write("keys/k", type="ed25519")

    first.write("keys/k", type="ed25519")
    second.write("sign/k", input=PLAINTEXT)
    # A wrong signature, and a failed item of a batch, are refusals within the status 200.
    recreate()
    signed = {"input": PLAINTEXT, "signature": first.write("sign/k", input=PLAINTEXT)["signature"]}
    assert second.write("verify/k", **signed)["valid"]
    recreate()
    with ThreadPoolExecutor(32) as pool:
        calls = [pool.submit(second.write, "sign/k", batch_input=[{"input": PLAINTEXT}]) for _ in range(32)]
    assert [call.result()["batch_results"][0].get("error") for call in calls] == [None] * 32
    assert not second.write("verify/k", **signed)["valid"]


def test_aws_replica_follows_a_moved_alias(launch: Launcher, cluster: Cluster) -> None:
    prefix = f"--key-prefix={cluster.give_mandate()}"
    first, second = (start_kms(launch, cluster.home, prefix, KMS_MANAGER) for _ in range(2))
    old, new = (first.create_key()["KeyMetadata"]["KeyId"] for _ in range(2))
    first.create_alias(AliasName="alias/app", TargetKeyId=old)
    second.encrypt(KeyId="alias/app", Plaintext=b"hunter2")
    first.update_alias(AliasName="alias/app", TargetKeyId=new)
    blob = first.encrypt(KeyId="alias/app", Plaintext=b"hunter2")["CiphertextBlob"]
    assert second.decrypt(KeyId="alias/app", CiphertextBlob=blob)["Plaintext"] == b"hunter2"


class Holder:
    """A new client, to which operators give the mandate of a prefix."""

    def __init__(self, launch: Launcher, prefix: str) -> None:
        self.name = f"holder-{free_port()}"
        self.home = launch.path / self.name
        roster = launch.cluster.home / "roster.json"
        run(BIN / "quorate", "client", "keygen", "--dir", self.home, "--name", self.name, "--roster", roster)
        launch.cluster.operator("client", "add", self.home / "client.card")
        launch.cluster.operator("mandate", "give", prefix, f"--client={self.name}", "--quota=20")

    def run(self, *arguments: Argument) -> tuple[int, Any]:
        result = run(BIN / "quorate", "--home", self.home, "--output=json", *arguments, check=False)
        return result.returncode, json.loads(result.stdout or result.stderr)


@pytest.mark.large
def test_successor_serves_the_keys_of_its_mandate(launch: Launcher, cluster: Cluster) -> None:
    prefix = cluster.give_mandate()
    flag = f"--key-prefix={prefix}"
    transit, kms = start_gateway(launch, flag, MANAGER), start_kms(launch, cluster.home, flag, KMS_MANAGER)
    plain, rotated, barred = (
        transit.write(f"encrypt/{key}", plaintext=PLAINTEXT)["ciphertext"]
        for key in ("plain", "rotated", "barred")
    )
    mac = transit.write("hmac/plain", input=PLAINTEXT)
    blob = kms.encrypt(KeyId=kms.create_key()["KeyMetadata"]["KeyId"], Plaintext=b"a")["CiphertextBlob"]
    cluster.grant(f"{prefix}transit.1/barred.1", "--claim=gateway=api")

    home = Holder(launch, prefix).home
    transit, kms = start_transit(launch, home, flag, MANAGER), start_kms(launch, home, flag, KMS_MANAGER)
    with ThreadPoolExecutor(8) as pool:
        calls = [pool.submit(transit.write, "decrypt/plain", ciphertext=plain) for _ in range(8)]
    assert [call.result()["plaintext"] for call in calls] == [PLAINTEXT] * 8
    assert transit.write("hmac/plain", input=PLAINTEXT) == mac
    # The order of a new version grants the successor only that version.
    transit.write("keys/rotated/rotate")
    assert transit.write("decrypt/rotated", ciphertext=rotated)["plaintext"] == PLAINTEXT
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"a"
    assert transit.request("PUT", "decrypt/barred", {"ciphertext": barred}).status_code == 403
    assert "only they grant more" in transit.server.log()


def test_take_over_keeps_terms_and_operators_decisions(launch: Launcher, cluster: Cluster) -> None:
    prefix = cluster.give_mandate()
    plain, limited, withdrawn, frozen = keys = [prefix + name for name in "abcd"]
    for key in keys:
        cluster.client("key", "create", key, "--purpose=derive")
    cluster.client("key", "grant", limited, "--client=client", "--per-day=77")
    cluster.operator("key", "ungrant", withdrawn, "--client=client")
    freeze = json.loads(cluster.operator("--output=json", "freeze", "key", frozen, "--reason=test"))
    holder = Holder(launch, prefix)

    with cluster.nodes_stopped(3):
        code, report = holder.run("mandate", "take-over", prefix)
    assert (code, report["taken_over"]) == (3, 2), report
    assert [left["key"] for left in report["left"]] == [withdrawn, frozen]
    cluster.operator("freeze", "lift", freeze["order"])
    report = holder.run("mandate", "take-over", prefix)[1]
    assert (report["taken_over"], report["unchanged"], len(report["left"])) == (1, 2, 1)

    def grants(key: str) -> list[str]:
        lines = cluster.operator("key", "access", key).decode().splitlines()
        return [line for line in lines if re.search(rf"client +(client|{holder.name})\b", line)]

    assert len(grants(plain)) == 2 and grants(withdrawn) == []
    assert ["77" in line for line in grants(limited)] == [True, True]


@pytest.fixture
def full_disk(launch: Launcher) -> Iterator[tuple[tuple[Argument, ...], Path, Callable[[], object]]]:
    """Returns a prefix for a command that sees a full disk, that disk, and a function that makes room."""
    unshare = (program("unshare"), "--map-root-user", "--mount")
    if run(*unshare, "true", check=False).returncode != 0:
        give_up("this machine permits no user namespaces")
    disk, signal = launch.path / "disk", launch.path / "signal"
    disk.mkdir()
    os.mkfifo(signal)
    script = f"""mount -t tmpfs -o size=256k,mode=700 none {disk} || exit
        cat /dev/zero >{disk}/fill; exec 3<{signal}; (read _ <&3; rm {disk}/fill) & exec "$@" """
    with signal.open("r+b", buffering=0) as pipe:
        yield (*unshare, "sh", "-c", script, "sh"), disk, lambda: pipe.write(b"\n")


def test_full_disk_stops_only_a_journal(launch: Launcher, cluster: Cluster, full_disk: Any) -> None:
    wrapper, disk, make_room = full_disk
    key, port, probes = cluster.create_key("wrap"), free_port(), free_port()
    journal = launch.path / "journal"
    flags = (f"--listen=127.0.0.1:{port}", f"--metrics-listen=127.0.0.1:{probes}", "--refresh-ms=250")
    folders = ("--home", cluster.home, "--state", disk, "--journal", journal)
    server = launch.server(
        *wrapper, BIN / "quorate-gateway", "api", "--allow-anonymous", *flags, *folders, endpoint=probes
    )

    def call(path: str, **body: str) -> requests.Response:
        return requests.post(f"http://127.0.0.1:{port}/v1/{path}", json=body, timeout=PATIENCE)

    ciphertext = call("encrypt", key=key, plaintext=PLAINTEXT).json()["ciphertext"]
    assert call("decrypt", ciphertext=ciphertext).json()["plaintext"] == PLAINTEXT
    eventually(lambda: 'disk_failing{folder="state"} 1' in get(probes, "metrics"))
    eventually(lambda: get(probes, "readyz") == "ok\n")
    assert server.log().count("while the disk is full") == 1

    journal.rename(launch.path / "moved")
    journal.symlink_to(disk)
    eventually(lambda: get(probes, "readyz") == "the journal cannot be written\n")
    assert call("decrypt", ciphertext=ciphertext).status_code == 500
    make_room()
    eventually(lambda: get(probes, "readyz") == "ok\n")
    eventually(lambda: re.findall(r"disk_failing\{.*\} (\d)", get(probes, "metrics")) == ["0", "0"])
    assert call("decrypt", ciphertext=ciphertext).ok


def test_signers_read_which_approvals_a_successor_escapes(cluster: Cluster) -> None:
    prefix, successor = cluster.give_mandate(), cluster.path / "escaping"
    cluster.client("key", "create", f"{prefix}k", "--purpose=derive")
    cluster.operator("key", "require-approval", f"{prefix}k", "--approver=operator-1", "--client=client")
    keygen = (
        "client",
        "keygen",
        "--dir",
        successor,
        "--name=escaping",
        "--roster",
        cluster.home / "roster.json",
    )
    cluster.operator("client", "add", run(BIN / "quorate", *keygen).stdout.split()[0].decode())
    give = ("mandate", "give", prefix, "--client=escaping", "--quota=1", "--order-out", successor / "order")
    cluster.propose(*give)
    shown = " ".join(cluster.operator("order", "show", successor / "order").decode().split())
    assert f"key {prefix}k loses its approvals for uses by client escaping" in shown, shown
