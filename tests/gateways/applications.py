"""Real databases whose data is unreadable without the keys that a gateway keeps."""

from __future__ import annotations

import os
import pwd
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bson.codec_options import CodecOptions
from pymongo import MongoClient
from pymongo.encryption import Algorithm, ClientEncryption

from balanced import Doors
from harness import PATIENCE, Launcher, eventually, free_port, library, program, run
from transit_client import TOKEN


class MongoDb:
    """The community server, with fields that its driver encrypts under a master key from KMIP."""

    def __init__(self, launch: Launcher, doors: Doors) -> None:
        self.doors, self.data, self.port = doors, launch.path / "mongodb", free_port()
        self.data.mkdir()
        listen = ("--bind_ip=127.0.0.1", f"--port={self.port}", "--nounixsocket")
        storage = (f"--dbpath={self.data}", "--wiredTigerCacheSizeGB=0.25")
        self.server = launch.server(program("mongod"), *listen, *storage, endpoint=self.port)

    def write(self, text: str) -> None:
        with self._driver() as (rows, encryption):
            # The driver registers a delegated master key, and fetches any other.
            for delegated in (False, True):
                key = encryption.create_data_key("kmip", {"delegated": delegated})
                field = encryption.encrypt(text, Algorithm.AEAD_AES_256_CBC_HMAC_SHA_512_Random, key)
                assert text.encode() not in field
                rows.insert_one({"field": field})

    def read(self) -> list[str]:
        with self._driver() as (rows, encryption):
            return [encryption.decrypt(row["field"]) for row in rows.find()]

    @contextmanager
    def _driver(self) -> Iterator[tuple[Any, ClientEncryption[Any]]]:
        """Yields the collection, and a driver that has cached no key."""
        kmip = {"kmip": {"endpoint": f"127.0.0.1:{self.doors.kmip}"}}
        tls = {"tlsCAFile": str(self.doors.authority), "tlsCertificateKeyFile": str(self.doors.certificate)}
        with (
            MongoClient("127.0.0.1", self.port, serverSelectionTimeoutMS=PATIENCE * 1000) as client,
            ClientEncryption(kmip, "shop.keys", client, CodecOptions(), {"kmip": tls}) as encryption,
        ):
            yield client.shop.rows, encryption


class MariaDb:
    """A server that encrypts a table and its log with a key from the key/value mount `mariadb`."""

    def __init__(self, launch: Launcher, doors: Doors) -> None:
        self.data, self.socket = launch.path / "mariadb", launch.path / "mariadb.sock"
        self.data.mkdir()
        plugin = "usr/lib/mysql/plugin/hashicorp_key_management.so"
        unpacked = Path(os.environ.get("QUORATE_CLIENTS", "/"), "debian", plugin)
        plugins = Path(library(str(unpacked) if unpacked.exists() else f"/{plugin}")).parent
        doors.request("PUT", "sys/mounts/mariadb", {"type": "kv-v2"}).raise_for_status()
        doors.request("PUT", "mariadb/data/1", {"data": {"data": os.urandom(32).hex()}}).raise_for_status()
        options = [f"--datadir={self.data}", f"--socket={self.socket}", "--skip-networking"]
        options += [f"--user={pwd.getpwuid(os.geteuid()).pw_name}", "--skip-grant-tables"]
        options += [f"--plugin-dir={plugins}", "--plugin-load-add=hashicorp_key_management"]
        options += [f"--hashicorp-key-management-vault-url=http://127.0.0.1:{doors.transit}/v1/mariadb"]
        options += [f"--hashicorp-key-management-token={TOKEN}", "--innodb-encrypt-log"]
        self.server = launch.server(program("mariadbd"), "--no-defaults", *options, endpoint=self.socket)

    def write(self, text: str) -> None:
        eventually(lambda: self._sql("SELECT 1"))
        self._sql("CREATE DATABASE shop; CREATE TABLE shop.notes (field TEXT) ENCRYPTED=YES")
        self._sql(f"INSERT INTO shop.notes VALUES ('{text}')")

    def read(self) -> list[str]:
        eventually(lambda: self._sql("SELECT 1"))
        return self._sql("SELECT field FROM shop.notes").splitlines()

    def _sql(self, statements: str) -> str:
        client = (program("mariadb"), "--no-defaults", f"--socket={self.socket}", "--skip-column-names")
        return run(*client, "--execute", statements).stdout.decode()
