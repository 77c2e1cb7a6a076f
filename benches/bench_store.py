"""Reads from a store of 100 objects and secrets beside one of 100,000, in a folder and in PostgreSQL.

The times are the gateway's own, so the client's do not hide a difference. The large store has the
small one's records, which are read, and renamed copies of one of each kind.
"""

from __future__ import annotations

import hashlib
import re
import shutil
import tempfile
import time
import warnings
from collections.abc import Callable
from pathlib import Path

import requests
from kmip.core.enums import AttributeType, SecretDataType
from kmip.core.factories.attributes import AttributeFactory
from kmip.pie.objects import SecretData

from authority import Authority
from harness import PATIENCE, Cluster, Launcher, eventually
from postgres import running_postgres
from test_store import DERIVE, WRAP, Replica, copy

SMALL, LARGE, ROUNDS = 100, 100_000, 5


def fill(replica: Replica) -> list[str]:
    with replica.kmip() as client:
        secrets = (SecretData(bytes(96), SecretDataType.SEED, name=f"name-{at}") for at in range(SMALL))
        identifiers = [client.register(secret) for secret in secrets]
    for at in range(SMALL):
        replica.transit.write(f"/kv/secret-{at}", key="value")
    replica.server.stop()
    replica.transit.server.stop()
    return identifiers


def enlarge(folder: Path, identifier: str) -> None:
    def path(identifier: str) -> Path:
        return folder / f"{hashlib.sha256(identifier.encode()).hexdigest()}.json"

    record, secret = path(identifier).read_text(), (folder / "secret-0.qrt").read_bytes()
    for at in range(SMALL, LARGE):
        path(f"id-{at}").write_text(record.replace(identifier, f"id-{at}").replace("name-0", f"name-{at}"))
        (folder / f"secret-{at}.qrt").write_bytes(secret)


def read_all(replica: Replica, identifiers: list[str]) -> None:
    with replica.kmip() as client:
        for at, identifier in enumerate(identifiers):
            name = AttributeFactory().create_attribute(AttributeType.NAME, f"name-{at}")
            assert client.locate(attributes=[name]) == [identifier]
            assert client.get(identifier).value == bytes(96)
            assert replica.transit.request("GET", f"/kv/secret-{at}").ok


def mean_ms(replica: Replica, operation: str) -> float:
    ports = (replica.probes, replica.kmip_probes)
    text = "".join(requests.get(f"http://127.0.0.1:{port}/metrics", timeout=PATIENCE).text for port in ports)
    total, count = (
        re.findall(rf'seconds_{part}{{.*"{operation}"}} (\S+)', text) for part in ("sum", "count")
    )
    return 1000 * float(total[0]) / float(count[0])


def timed(what: str, work: Callable[[], object]) -> None:
    began = time.monotonic()
    work()
    print(f"{what}: {time.monotonic() - began:.1f} s")


def compare(kind: str, start: Callable[[bool], Replica], identifiers: list[str]) -> None:
    pair = [start(False)]
    timed(f"{kind}: start with {LARGE:,}", lambda: pair.append(start(True)) or eventually(pair[1].is_ready))
    for turn in range(ROUNDS):
        for replica in pair[:: (-1) ** turn]:
            read_all(replica, identifiers)
    for operation in ("get", "locate", "kv_read"):
        small, large = (mean_ms(replica, operation) for replica in pair)
        print(f"{kind}: {operation} {small:.3f} ms, and {large:.3f} with {LARGE:,}: {large / small:.2f}")
    for replica in pair:
        replica.server.stop()
        replica.transit.server.stop()


def main() -> None:
    warnings.simplefilter("ignore")
    with tempfile.TemporaryDirectory(prefix="quorate-") as root, running_postgres() as postgres:
        cluster = Cluster(Path(root, "cluster"))
        launch = Launcher(cluster, Path(root))
        try:
            cluster.start()
            cluster.create_key("wrap", WRAP)
            cluster.create_key("derive", DERIVE)
            authority, folders = Authority(launch.path), [Path(root, "small"), Path(root, "large")]
            identifiers = fill(Replica(launch, authority, folders[0], "--create-store"))
            enlarge(shutil.copytree(*folders), identifiers[0])
            urls = [postgres.url(postgres.create_database()) for _ in folders]
            copy(cluster, folders[0], urls[0])
            timed("copy to PostgreSQL", lambda: print(copy(cluster, folders[1], urls[1])))
            timed("copy to a file", lambda: copy(cluster, urls[1], Path(root, "copy")))
            compare("folder", lambda is_large: Replica(launch, authority, folders[is_large]), identifiers)
            compare("PostgreSQL", lambda is_large: Replica(launch, authority, urls[is_large]), identifiers)
        finally:
            launch.kill()
            cluster.kill()


if __name__ == "__main__":
    main()
