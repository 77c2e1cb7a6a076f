"""A stand-in for the kubelet: runs a pod's commands as processes, with folders mounted as its volumes.

This machine's /usr and the programs under test stand for the image. All pods share the machine's network.
"""

from __future__ import annotations

import base64
import os
import secrets
import shutil
from pathlib import Path
from typing import Any

import requests

from harness import BIN, PATIENCE, ROOT, Argument, Server, eventually, run

# Mounts triples of source, target and mode below the root $1, makes the rest read-only, and enters it.
ENTER = """
root=$1
shift
mount --bind "$root" "$root"
mount --rbind /dev "$root/dev"
mount --rbind /proc "$root/proc"
while [ "$1" != -- ]; do
    mount --bind -o "$3" "$1" "$root$2"
    shift 3
done
shift
mount -o remount,bind,ro "$root"
exec chroot "$root" "$@"
"""


def can_mount() -> bool:
    return os.geteuid() == 0 and run("unshare", "--mount", "true", check=False).returncode == 0


class Pod:
    """A pod as the API server has it. `api` reads its namespace, and `claims` has the lasting volumes."""

    def __init__(self, manifest: dict[str, Any], api: Any, path: Path, claims: Path) -> None:
        self.uid = manifest["metadata"]["uid"]
        self.spec = manifest["spec"]
        self.api = api
        self.path = path
        self.group = self.spec["securityContext"]["fsGroup"]
        self.volumes = {volume["name"]: self._folder(volume, claims) for volume in self.spec["volumes"]}
        self.sync_volumes()
        specs = [*self.spec.get("initContainers", []), *self.spec["containers"]]
        self.containers = [Container(self, spec) for spec in specs]

    def start(self) -> None:
        for container in self.containers:
            # Without a command the image decides, and a test plays that part with `Container.exec`.
            if "command" in container.spec:
                container.server.start()
            if container.spec.get("restartPolicy") == "Always":
                eventually(lambda sidecar=container: sidecar.probe("startup"))

    def stop(self) -> list[int]:
        return [each.server.stop() for each in reversed(self.containers) if each.server.process]

    def sync_volumes(self) -> None:
        """Writes ConfigMaps and Secrets as the kubelet does: links into a folder that is swapped at once."""
        for volume in self.spec["volumes"]:
            sources = volume.get("projected", {}).get("sources", [volume])
            files = {name: data for source in sources for name, data in self._files(source).items()}
            if not files:
                continue
            folder, version = self.volumes[volume["name"]], f"..{secrets.token_hex(4)}"
            mode = next(part for part in volume.values() if isinstance(part, dict))["defaultMode"]
            (folder / version).mkdir()
            (folder / version).chmod(0o2755)
            for name, data in files.items():
                (folder / version / name).write_bytes(data)
                (folder / version / name).chmod(mode | 0o440)
            (folder / "..new").symlink_to(version)
            (folder / "..new").replace(folder / "..data")
            for name in files.keys() - {link.name for link in folder.iterdir()}:
                (folder / name).symlink_to(f"..data/{name}")

    def _files(self, source: dict[str, Any]) -> dict[str, bytes]:
        if "secret" in source:
            name = source["secret"].get("secretName") or source["secret"]["name"]
            data = self.api(f"secrets/{name}")["data"]
            return {key: base64.b64decode(value) for key, value in data.items()}
        if "configMap" in source:
            found = self.api(f"configmaps/{source['configMap']['name']}")
            assert "data" in found or source["configMap"].get("optional"), found
            return {key: value.encode() for key, value in found.get("data", {}).items()}
        return {}

    def _folder(self, volume: dict[str, Any], claims: Path) -> Path:
        claim = volume.get("persistentVolumeClaim")
        folder = claims / claim["claimName"] if claim else self.path / "volumes" / volume["name"]
        folder.mkdir(parents=True, exist_ok=True)
        if claim:
            (folder / "lost+found").mkdir(mode=0o700, exist_ok=True)
        # Some storage drivers do this at every start, whatever fsGroupChangePolicy says.
        run("chgrp", "-hR", str(self.group), folder)
        run("chmod", "-R", "g+rwX", folder)
        folder.chmod(0o2775)
        return folder


class Container:
    def __init__(self, pod: Pod, spec: dict[str, Any]) -> None:
        self.spec = spec
        root = pod.path / spec["name"]
        mounts: list[tuple[Argument, str, str]] = [("/usr", "/usr", "ro"), ("/etc", "/etc", "ro")]
        mounts.append((BIN.resolve(), "/programs", "ro"))
        for mount in spec["volumeMounts"]:
            mode = "ro" if mount.get("readOnly") else "rw"
            mounts.append((pod.volumes[mount["name"]], mount["mountPath"], mode))
        for target in ("/dev", "/proc", "/image", *(target for _, target, _ in mounts)):
            (root / target[1:]).mkdir(parents=True)
        for folder in ("bin", "sbin", "lib", "lib64"):
            (root / folder).symlink_to(f"usr/{folder}")
        shutil.copy(ROOT / "deploy/entrypoint.sh", root / "image/quorate-entrypoint")
        run("chmod", "-R", "a+rX", root)

        security = pod.spec["securityContext"] | spec["securityContext"]
        user = security["runAsUser"]
        self._enter: list[Argument] = ["unshare", "--mount", "sh", "-euc", ENTER, "enter", root]
        self._enter += [*(word for mount in mounts for word in mount), "--", "setpriv", f"--reuid={user}"]
        self._enter += [f"--regid={security.get('runAsGroup', user)}", f"--groups={pod.group}"]
        self._enter += [
            "--no-new-privs",
            "--bounding-set=-all",
            "env",
            "-i",
            "PATH=/image:/programs:/usr/bin",
        ]
        self._enter += [f"{variable['name']}={variable['value']}" for variable in spec.get("env", [])]
        self.server = Server([*self._enter, *spec.get("command", [])], pod.path / f"{spec['name']}.log")

    def exec(self, *command: str) -> bytes:
        return run(*self._enter, *command).stdout

    def port(self, port: int | str) -> int:
        return {each["name"]: each["containerPort"] for each in self.spec["ports"]}.get(port, port)

    def probe(self, kind: str) -> bool:
        """Calls the startup, readiness or liveness probe."""
        get = self.spec[f"{kind}Probe"]["httpGet"]
        try:
            return self.get(get["port"], get["path"]).ok
        except requests.ConnectionError:
            return False

    def get(self, port: int | str, path: str) -> requests.Response:
        return requests.get(f"http://127.0.0.1:{self.port(port)}{path}", timeout=PATIENCE)
