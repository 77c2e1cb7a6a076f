"""Ceph's object gateway with SSE-KMS over Transit, on one monitor and one OSD in memory."""

from __future__ import annotations

import json
import uuid
from typing import Any

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from harness import Cluster, Launcher, free_port, program, run, write_secret
from transit_client import TOKEN, start_gateway

CONFIG = """[global]
fsid = {fsid}
mon host = v2:127.0.0.1:{monitor}
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = {path}
crash dir = {path}
log file = /dev/null
mon cluster log file = /dev/null
mon data = {path}/mon
osd pool default size = 1
osd pool default pg num = 1
osd crush chooseleaf type = 0
[osd]
public addr = 127.0.0.1
cluster addr = 127.0.0.1
osd data = {path}/osd
osd objectstore = memstore
ms bind port min = {osd}
ms bind port max = 32000
[client]
rgw data = {path}
rgw frontends = beast endpoint=127.0.0.1:{s3}
rgw crypt require ssl = false
rgw crypt s3 kms backend = vault
rgw crypt vault addr = {transit}
rgw crypt vault auth = token
rgw crypt vault token file = {token}
rgw crypt vault secret engine = transit
rgw crypt vault prefix = /v1/transit
"""


def start_ceph(launch: Launcher, transit: str) -> Any:
    """Starts the three daemons and returns an S3 client."""
    ports = {name: free_port() for name in ("monitor", "s3", "osd")}
    token = write_secret(launch.path / "ceph-token", TOKEN)
    config = launch.path / "ceph.conf"
    config.write_text(
        CONFIG.format(fsid=uuid.uuid4(), path=launch.path, transit=transit, token=token, **ports)
    )
    monitor = (program("ceph-mon"), "-c", config, "-i", "a", f"--public-addr=v2:127.0.0.1:{ports['monitor']}")
    run(*monitor, "--mkfs")
    launch.server(*monitor, "-d", endpoint=ports["monitor"])

    (launch.path / "osd").mkdir()
    osd_id = str(uuid.uuid4())
    run(program("ceph"), "-c", config, "osd", "new", osd_id)
    osd = (program("ceph-osd"), "-c", config, "-i", "0", "--osd-uuid", osd_id)
    run(*osd, "--mkfs")
    launch.server(*osd, "-d", endpoint=ports["osd"])

    user = run(program("radosgw-admin"), "-c", config, "user", "create", "--uid=app", "--display-name=app")
    [credential] = json.loads(user.stdout)["keys"]
    launch.server(program("radosgw"), "-c", config, "-d", endpoint=ports["s3"])
    options = Config(retries={"total_max_attempts": 1}, request_checksum_calculation="when_required")
    session = boto3.Session(credential["access_key"], credential["secret_key"], region_name="us-east-1")
    return session.client("s3", endpoint_url=f"http://127.0.0.1:{ports['s3']}", config=options)


@pytest.mark.large
def test_objects_open_only_with_a_quorum(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key("wrap")
    transit = start_gateway(launch)
    s3 = start_ceph(launch, transit.url)
    s3.create_bucket(Bucket="files")
    s3.put_object(Bucket="files", Key="a", Body=b"hello", ServerSideEncryption="aws:kms", SSEKMSKeyId=key)
    for obstacle in (cluster.quorum_lost(), cluster.grant_withdrawn(key)):
        with obstacle, pytest.raises(ClientError):
            s3.get_object(Bucket="files", Key="a")
    cluster.refresh(key)
    cluster.rotate(key)
    transit.server.restart()
    assert s3.get_object(Bucket="files", Key="a")["Body"].read() == b"hello"
