"""Debian machines that boot systemd in containers, on a network that reaches nothing else."""

from __future__ import annotations

import contextlib
import os
import platform
import secrets
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from harness import COMPILE_PATIENCE, PATIENCE, Server, eventually, give_up, program, run

# Where each machine sees the folder of packages.
PACKAGES = "/srv/packages"
# The exit code of systemd-nspawn for a container that wants to start again.
REBOOT = 133


class Machine:
    """A container with a root folder, a network namespace and control groups of its own."""

    def __init__(self, name: str, namespace: str, path: Path, packages: Path) -> None:
        self.name = name
        self.root = path / name
        self.groups = [hierarchy / namespace for hierarchy in _systemd_hierarchies()]
        # Without systemd on the host, nothing else would give each container a group. The empty /run
        # keeps the files of systemd-nspawn off the host.
        enter = "".join(f"echo $$ >{group}/cgroup.procs; " for group in self.groups)
        script = f'set -e; {enter}mount -t tmpfs tmpfs /run; exec "$@"'
        command = ["nsenter", f"--net=/run/netns/{namespace}", "unshare", "--mount", "sh", "-c", script, "sh"]
        command += [program("systemd-nspawn"), "--boot", f"--directory={self.root}", f"--machine={name}"]
        command += ["--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off"]
        command += ["--console=read-only", f"--bind-ro={packages}:{PACKAGES}"]
        self.nspawn = Server(command, path / f"{name}.console")

    def boot(self) -> None:
        self.nspawn.start()
        assert self.nspawn.process is not None
        process = self.nspawn.process
        eventually(lambda: process.poll() is not None or self._has_booted())
        assert process.poll() is None, self.nspawn.log()

    def reboot(self) -> None:
        assert self.nspawn.process is not None
        # The shutdown may end the command before it returns.
        self.attempt("systemctl reboot")
        assert self.nspawn.process.wait(PATIENCE) == REBOOT, self.nspawn.log()
        self.boot()

    def cut_power(self) -> None:
        """Kills all processes of the container at once. The host's page cache keeps what they wrote."""
        process = self.nspawn.process
        if process is None or process.poll() is not None:
            return
        with contextlib.suppress(OSError, IndexError):
            os.kill(self._init(), signal.SIGKILL)
            process.wait(PATIENCE)
        self.nspawn.kill()

    def shell(self, line: str, user: str = "root") -> list[str]:
        """Returns the host's command that runs a line in a login shell of the machine."""
        enter = ["nsenter", "--all", f"--target={self._init()}", "env", "--ignore-environment"]
        return [*enter, "/usr/sbin/runuser", "--login", user, "--command", line]

    def attempt(self, line: str, user: str = "root") -> subprocess.CompletedProcess[bytes]:
        return run(*self.shell(line, user), check=False)

    def must(self, line: str, user: str = "root", stdin: str = "") -> str:
        """Runs a line that must succeed, and returns its output."""
        result = run(*self.shell(line, user), stdin=stdin.encode(), check=False)
        output = (result.stdout + result.stderr).decode()
        assert result.returncode == 0, f"{user}@{self.name}: {line}: {result.returncode}\n{output}"
        return result.stdout.decode().strip()

    def show(self, unit: str, name: str) -> str:
        """Returns a property of a unit."""
        return self.must(f"systemctl show --value --property={name} {unit}")

    def _init(self) -> int:
        assert self.nspawn.process is not None
        pid = self.nspawn.process.pid
        return int(Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0])

    def _has_booted(self) -> bool:
        # Until then, the child of systemd-nspawn may still have the host's root folder.
        if Path(f"/proc/{self._init()}/comm").read_text() != "systemd\n":
            return False
        return self.attempt("systemctl is-system-running").stdout.strip() in (b"running", b"degraded")


@contextlib.contextmanager
def booted(names: Sequence[str], domain: str, packages: Path) -> Iterator[dict[str, Machine]]:
    """Boots machines that know each other as NAME.DOMAIN, and afterwards removes all traces of them."""
    prefix = f"quorate-nspawn-{secrets.token_hex(4)}"
    with contextlib.ExitStack() as undo:
        path = Path(undo.enter_context(tempfile.TemporaryDirectory(prefix="quorate-")))
        base = _debootstrap(path / "base")
        addresses = {name: f"192.0.2.{number}" for number, name in enumerate(names, 1)}
        hosts = "".join(f"{address} {name}.{domain} {name}\n" for name, address in addresses.items())
        (base / "etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}")

        switch = _add_namespace(prefix, undo)
        run(*switch, "link", "add", "switch", "up", "type", "bridge")
        machines = {}
        for name, address in addresses.items():
            namespace = f"{prefix}-{name}"
            ip = _add_namespace(namespace, undo)
            run(*switch, "link", "add", "name", name, "type", "veth", "peer", "eth0", "netns", namespace)
            run(*switch, "link", "set", "dev", name, "master", "switch", "up")
            run(*ip, "address", "add", f"{address}/24", "dev", "eth0")
            run(*ip, "link", "set", "eth0", "up")
            run(*ip, "link", "set", "lo", "up")

            machine = machines[name] = Machine(name, namespace, path, packages)
            run("cp", "--archive", "--reflink=auto", base, machine.root, timeout=COMPILE_PATIENCE)
            (machine.root / "etc/hostname").write_text(f"{name}\n")
            for group in machine.groups:
                group.mkdir()
                undo.callback(eventually, lambda group=group: _remove_group(group))
            undo.callback(machine.cut_power)
            machine.boot()
        yield machines


def require_containers() -> None:
    """Skips a test on a machine that cannot make these containers."""
    if os.geteuid() != 0:
        give_up("containers need root")
    for name in ("debootstrap", "systemd-nspawn", "ip", "apt-get"):
        program(name)
    if not all(os.access(hierarchy, os.W_OK) for hierarchy in _systemd_hierarchies()):
        give_up("containers need writable control groups")


def _debootstrap(root: Path) -> Path:
    """Installs the host's own release, whose libc runs the programs, from the host's mirror."""
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]
    query = ("--no-release-info", "--format=$(REPO_URI)", f"Release: {release}", "Component: main")
    mirror = run("apt-get", "indextargets", *query).stdout.decode().split()[0]
    include = "--include=systemd,systemd-sysv,dbus,sudo,ca-certificates,curl"
    # Its mounts and processes end with it, also after a timeout.
    debootstrap = ("unshare", "--mount-proc", "--pid", "--kill-child", "debootstrap", "--variant=minbase")
    run(*debootstrap, include, release, root, mirror, timeout=COMPILE_PATIENCE)
    run("chroot", root, "apt-get", "clean")
    for name in ("machine-id", "resolv.conf", "apt/sources.list"):
        (root / "etc" / name).write_text("")
    return root


def _add_namespace(name: str, undo: contextlib.ExitStack) -> tuple[str, ...]:
    """Creates a network namespace, and returns the command that configures it."""
    run("ip", "netns", "add", name)
    undo.callback(run, "ip", "netns", "delete", name)
    return "ip", "-netns", name


def _systemd_hierarchies() -> list[Path]:
    """Returns the hierarchies of control groups in which systemd tracks processes."""
    top = Path("/sys/fs/cgroup")
    return [path for path in (top, top / "unified", top / "systemd") if (path / "cgroup.procs").exists()]


def _remove_group(group: Path) -> None:
    for folder, _, _ in os.walk(group, topdown=False):
        os.rmdir(folder)
