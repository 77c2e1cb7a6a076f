"""Copies a key/value mount from Vault or OpenBao to `quorate-gateway transit`, and reads each value back.

Versions keep their numbers. Repeat a run to continue it, or to copy what was added since. The exit code is
0 only if both servers hold the same values. SSL_CERT_FILE names private certificate authorities.
"""

import argparse
import json
import sys
from collections.abc import Iterator
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote, urlsplit

# The versions that a server keeps unless a limit is set.
DEFAULT_VERSIONS = 10


class CopyError(Exception):
    pass


class Number(NamedTuple):
    """A number as it was written, which a float would round."""

    text: str


def parse_int(text: str) -> int | Number:
    return Number(text) if text == "-0" else int(text)


def dump(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ",".join(f"{json.dumps(name)}:{dump(value[name])}" for name in sorted(value)) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(dump, value)) + "]"
    return value.text if isinstance(value, Number) else json.dumps(value)


class Mount:
    """A mount at one server. No redirect is followed, so the token goes nowhere else."""

    def __init__(self, url: str, token_file: Path, namespace: str = "") -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.path.strip("/"):
            raise CopyError(f"{url}: expected https://HOST:PORT/MOUNT")
        connect = HTTPSConnection if parts.scheme == "https" else HTTPConnection
        self.connection, self.path = connect(parts.netloc, timeout=60), parts.path.strip("/")
        token = token_file.read_text(encoding="utf-8-sig").split()
        if len(token) != 1:
            raise CopyError(f"{token_file}: expected one token")
        self.headers = {"X-Vault-Token": token[0], "X-Vault-Namespace": namespace}
        described = self.request("GET", f"sys/internal/ui/mounts/{self.path}")
        if (
            not described
            or described["type"] not in ("kv", "generic")
            or described["path"] != f"{self.path}/"
        ):
            raise CopyError(f"{url} is no key/value mount")
        self.has_versions = (described["options"] or {}).get("version") == "2"

    def request(self, method: str, target: str, body: Any = None) -> Any:
        self.connection.request(method, f"/v1/{target}", body and dump(body).encode(), self.headers)
        response = self.connection.getresponse()
        answer = json.loads(response.read() or "{}", parse_float=Number, parse_int=parse_int)
        is_absent = method == "GET" and response.status == 404 and not answer.get("errors")
        if response.status >= 300 and not is_absent:
            server = f"{self.connection.host}:{self.connection.port}"
            raise CopyError(f"{server} answers {response.status} {answer.get('errors')}")
        return answer.get("data")

    def read(self, path: str, query: str = "") -> Any:
        return self.request("GET", f"{self.path}/{quote(path)}{query}")

    def write(self, path: str, body: Any) -> None:
        self.request("PUT", f"{self.path}/{quote(path)}", body)

    def value(self, path: str, version: int) -> Any:
        return (self.read(f"data/{path}", f"?version={version}") or {}).get("data")

    def paths(self, folder: str = "") -> Iterator[str]:
        listed = self.read(f"metadata/{folder}" if self.has_versions else folder, "?list=true")
        for name in listed["keys"] if listed else []:
            yield from self.paths(folder + name) if name.endswith("/") else [folder + name]


def refuse_expiry(settings: dict[str, Any], values: dict[int, Any]) -> None:
    """The gateway deletes nothing by time, so a copy would outlive its original."""
    remedy = "nothing expires at the gateway: give --drop-expiry to copy it without expiry"
    if settings["delete_version_after"] != "0s":
        raise CopyError(f"delete_version_after is {settings['delete_version_after']}, and {remedy}")
    # A version keeps the time that it got from an earlier setting.
    for number, value in values.items():
        if value is not None and (time := settings["versions"][str(number)]["deletion_time"]):
            raise CopyError(f"version {number} expires at {time}, and {remedy}")


def copy_settings(settings: dict[str, Any], new: Mount, path: str) -> None:
    copied = {name: settings[name] for name in ("max_versions", "cas_required")}
    new.write(path, {**copied, "custom_metadata": settings.get("custom_metadata") or {}})


def copy_plain(old: Mount, new: Mount, path: str) -> None:
    value = old.read(path)
    # A value at the gateway may be the newer one, so it is never replaced.
    if new.read(path) is None:
        new.write(path, value)
    if dump(new.read(path)) != dump(value):
        raise CopyError("it differs at the gateway: delete it there to copy it again")


def copy_versions(old: Mount, new: Mount, path: str, mounts_limit: int, options: argparse.Namespace) -> None:
    metadata = old.read(f"metadata/{path}")
    if metadata is None:
        raise CopyError("it was deleted during the copy")
    values = {
        int(n): old.value(path, n) for n, state in metadata["versions"].items() if not state["destroyed"]
    }
    if not options.drop_expiry:
        refuse_expiry(metadata, values)
    deleted = [number for number, value in values.items() if value is None]
    if deleted and not options.drop_deleted:
        raise CopyError(
            f"the deleted versions {deleted} cannot be read: undelete them, or give --drop-deleted"
        )
    copied = (new.read(f"metadata/{path}") or {}).get("current_version", 0)
    if copied > metadata["current_version"]:
        raise CopyError("the gateway has newer versions")
    compare(new, path, values, copied)
    # The settings come first, and the limit is only ever raised, so a kill costs no later version.
    copy_settings(metadata, new, f"metadata/{path}")
    # A limit that was lowered has not yet dropped the versions beyond it.
    limit = max(metadata["max_versions"], mounts_limit) or DEFAULT_VERSIONS
    exceeds_limit = len(metadata["versions"]) > limit
    try:
        if exceeds_limit:
            new.write(f"metadata/{path}", {"max_versions": len(metadata["versions"])})
        for number in range(copied + 1, metadata["current_version"] + 1):
            # An empty value takes the number of a version that is gone.
            new.write(f"data/{path}", {"data": values.get(number) or {}, "options": {"cas": number - 1}})
    finally:
        if exceeds_limit:
            new.write(f"metadata/{path}", {"max_versions": metadata["max_versions"]})
    for number in map(int, new.read(f"metadata/{path}")["versions"]):
        if values.get(number) is None and (value := new.value(path, number)) is not None:
            # Only a placeholder is destroyed. Anything else can still be undeleted.
            new.write(f"delete/{path}" if value else f"destroy/{path}", {"versions": [number]})
    compare(new, path, values, metadata["current_version"])


def compare(new: Mount, path: str, values: dict[int, Any], last: int) -> None:
    for number, value in values.items():
        if number <= last and value is not None and dump(new.value(path, number)) != dump(value):
            raise CopyError(
                f"version {number} differs at the gateway: delete its metadata there to copy it again"
            )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    for side in ("old", "new"):
        parser.add_argument(side, help=f"the {side} mount, as https://HOST:PORT/MOUNT")
        parser.add_argument(f"{side}_token", type=Path, help="a file with the token for it")
    parser.add_argument("--namespace", default="", help="the old mount's namespace")
    parser.add_argument(
        "--drop-deleted", action="store_true", help="give up versions that could be undeleted"
    )
    parser.add_argument("--drop-expiry", action="store_true", help="keep versions that would expire")
    options = parser.parse_args()
    old, new = Mount(options.old, options.old_token, options.namespace), Mount(options.new, options.new_token)
    if old.has_versions != new.has_versions:
        raise CopyError("one mount has version 1, and the other version 2")
    config = old.read("config") if old.has_versions else {}
    if config:
        if not options.drop_expiry:
            refuse_expiry(config, {})
        copy_settings(config, new, "config")
    paths = list(old.paths())
    failures = dict.fromkeys(set(new.paths()).difference(paths), "only the gateway has it")
    for path in paths:
        try:
            if old.has_versions:
                copy_versions(old, new, path, config["max_versions"], options)
            else:
                copy_plain(old, new, path)
        except CopyError as error:
            failures[path] = str(error)
    for path, reason in sorted(failures.items()):
        print(f"{path!r}: {reason}", file=sys.stderr)
    print(f"{len(paths - failures.keys())} of {len(paths)} secrets are copied and verified")
    return 1 if failures else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (CopyError, OSError, HTTPException, json.JSONDecodeError) as error:
        sys.exit(f"the copy is incomplete: {error}")
