"""An enabled version whose holders are all down makes no good data invalid, and shortens no key set."""

from __future__ import annotations

import functools
import shutil
from collections.abc import Iterator
from dataclasses import dataclass

import boto3
import pytest
from botocore.exceptions import ClientError

import test_api
from harness import BIN, Cluster, Launcher, eventually, free_port, run
from test_api_managed import Caller, refusal, start
from transit_client import start_gateway

stubs = test_api.stubs


@dataclass
class Outage:
    """Version 1 of each key is on stopped nodes, and the gateways' home has not pinned it."""

    launch: Launcher
    old_signature: bytes
    new_signature: bytes


@pytest.fixture(scope="module")
def outage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Outage]:
    path = tmp_path_factory.mktemp("outage")
    cluster = Cluster(path / "cluster", nodes=4)
    launch, fragile = Launcher(cluster, path), ("--threshold=2", "--acknowledge-fragile")
    try:
        cluster.start()
        signer = shutil.copytree(cluster.home, path / "signer")

        def sign(name: str) -> bytes:
            run(BIN / "quorate", "--home", signer, "sign", "--key=sign", "--out", path / name, stdin=b"a")
            return (path / name).read_bytes()

        for key in ("sign", "derive"):
            options = (f"--purpose={key}", "--client=client", "--committee=3,4", *fragile)
            cluster.operator("key", "create", key, *options)
        old = sign("old")
        for key in ("sign", "derive"):
            cluster.operator("key", "rotate", key, "--committee=1,2", *fragile)
        new = sign("new")
        for index in (3, 4):
            cluster.nodes[index].kill()
        # The coordinator would still show the records from its cache.
        cluster.coordinator.restart()
        for key in ("sign", "derive"):
            eventually(functools.partial(cluster.client, "key", "show", key))
        yield Outage(launch, old, new)
    finally:
        launch.kill()
        cluster.kill()


def test_key_sets_are_whole_or_fail(outage: Outage) -> None:
    with pytest.raises(RuntimeError, match="key_unreachable"):
        outage.launch.cluster.client("--output=json", "key", "show", "sign", "--jwks")
    transit = start_gateway(outage.launch)
    statuses = [transit.request("GET", f"export/public-key/sign{n}").status_code for n in ("", "/1", "/2")]
    assert statuses == [503, 503, 200]


def test_good_signature_is_not_invalid(outage: Outage, stubs: object) -> None:
    verify = functools.partial(Caller(start(outage.launch)), "Verify", key="sign", message=b"a")
    assert verify(signature=outage.new_signature).version == 2
    assert refusal(verify, signature=outage.old_signature).error == "unavailable"


def test_unmatched_mac_is_not_invalid(outage: Outage, monkeypatch: pytest.MonkeyPatch) -> None:
    port, credentials = free_port(), outage.launch.path / "credentials"
    run(BIN / "quorate-gateway", "aws-credentials", "--credentials-file", credentials, "--name", "default")
    flags = (f"--listen=127.0.0.1:{port}", f"--credentials-file={credentials}")
    outage.launch.gateway("aws-kms", *flags, endpoint=port)
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(credentials))
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    kms = boto3.Session(region_name="eu-west-1").client("kms", endpoint_url=f"http://127.0.0.1:{port}")
    request = {"KeyId": "derive", "Message": b"a", "MacAlgorithm": "HMAC_SHA_256"}
    assert kms.verify_mac(**request, Mac=kms.generate_mac(**request)["Mac"])["MacValid"]
    with pytest.raises(ClientError) as caught:
        kms.verify_mac(**request, Mac=bytes(32))
    assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] >= 500
