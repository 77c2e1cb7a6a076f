"""A machine for a real kubelet, made of namespaces and cgroups, so that nothing of the host changes."""

from __future__ import annotations

import contextlib
import ctypes
import os
import secrets
import subprocess
from collections.abc import Iterator
from pathlib import Path

from harness import PATIENCE, Argument, eventually, give_up, program
from kubelet import can_mount

ADDRESS = "192.0.2.1"
CGROUPS = Path("/sys/fs/cgroup")
NAMESPACES = ("--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup")
# These belong to no namespace, and the kubelet would write them. It finds plain files with its values.
KERNEL_SETTINGS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}

# Process 1, in the machine's folder. All other processes end with it, and it ends with its stdin.
INIT = f"""
mount --make-rshared /
hostname machine
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs {CGROUPS}
while read -r folder type options; do
    mkdir "$folder"
    mount -t "$type" -o "$options" cgroup "$folder"
done <cgroups
for file in $(find sys -type f); do mount --bind "$file" "/proc/$file"; done
mkdir -p etc etc-work var/lib var/log
mount -t overlay -o "lowerdir=/etc,upperdir=$PWD/etc,workdir=$PWD/etc-work" overlay /etc
mount -t tmpfs tmpfs /run
mount --bind var/lib /var/lib
mount --bind var/log /var/log
rm -f /etc/resolv.conf
echo nameserver {ADDRESS} >/etc/resolv.conf
ip link set lo up
ip link add lan type veth peer name nowhere
ip address add {ADDRESS}/24 dev lan
ip link set nowhere up
ip link set lan up
ip route add default dev lan
echo started
read -r
"""


def own_cgroups() -> dict[Path, tuple[Path, str]]:
    """Maps each hierarchy's mount point to this process's cgroup, and to the mount's type and options."""
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    own = {controllers.split(",")[0]: path for _, controllers, path in lines}
    found = {}
    for mount in Path("/proc/self/mounts").read_text().splitlines():
        _, folder, kind, options, *_ = mount.split()
        if kind.startswith("cgroup") and Path(folder).parent == CGROUPS:
            controller = next((option for option in options.split(",") if option in own), "")
            found[Path(folder)] = (Path(folder + own[controller]), f"{kind} {options}")
    return found


class Machine:
    """Has no route to the host or beyond it. Its /etc, /run, /var/lib and /var/log are its own."""

    def __init__(self, path: Path, cleanup: contextlib.ExitStack) -> None:
        hierarchies = own_cgroups()
        if not can_mount() or CGROUPS / "memory" not in hierarchies:
            give_up("the kubelet's machine needs root, the right to mount, and cgroup v1")
        self.path = path
        path.mkdir()
        name = f"quorate-test-{secrets.token_hex(4)}"
        self._cgroups = [own / name for own, _ in hierarchies.values()]
        for cgroup in self._cgroups:
            cleanup.enter_context(_cgroup(cgroup))
        mounts = (f"{folder} {options}\n" for folder, (_, options) in hierarchies.items())
        (path / "cgroups").write_text("".join(mounts))
        for setting, value in KERNEL_SETTINGS.items():
            (path / "sys" / setting).parent.mkdir(parents=True, exist_ok=True)
            (path / "sys" / setting).write_text(f"{value}\n")

        unshare = (program("unshare"), *NAMESPACES, "--mount-proc", "--kill-child", "--propagation=private")
        command = self._in_cgroups(*unshare, "bash", "-euc", INIT)
        init = subprocess.Popen(command, cwd=path, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        cleanup.callback(init.communicate, timeout=PATIENCE)
        assert init.stdout and init.stdout.readline() == b"started\n"
        self._pid = int(next(pid for pid in self._processes() if int(pid) != init.pid))

    def command(self, *command: Argument, cwd: Path = Path("/")) -> tuple[Argument, ...]:
        """Returns the command that runs `command` on this machine."""
        enter = (program("nsenter"), f"--target={self._pid}", *NAMESPACES)
        return self._in_cgroups(*enter, "env", f"--chdir={cwd}", *command)

    @contextlib.contextmanager
    def network(self) -> Iterator[None]:
        """Moves this thread, and so the processes that it starts, into the machine's network."""
        with open("/proc/thread-self/ns/net") as host, open(f"/proc/{self._pid}/ns/net") as own:
            _enter(own.fileno())
            try:
                yield
            finally:
                _enter(host.fileno())

    def _in_cgroups(self, *command: Argument) -> tuple[Argument, ...]:
        join = "".join(f"echo $$ >'{cgroup}/cgroup.procs'; " for cgroup in self._cgroups)
        return ("sh", "-ec", f'{join}exec "$@"', "sh", *command)

    def _processes(self) -> list[str]:
        return (self._cgroups[0] / "cgroup.procs").read_text().split()


def _enter(namespace: int) -> None:
    # Python has os.setns only from 3.12.
    if ctypes.CDLL(None, use_errno=True).setns(namespace, 0) != 0:
        raise OSError(ctypes.get_errno(), "setns failed")


@contextlib.contextmanager
def _cgroup(path: Path) -> Iterator[None]:
    path.mkdir()
    try:
        # A new cpuset has no processor and no memory.
        for name in ("cpuset.cpus", "cpuset.mems"):
            if (path / name).exists():
                (path / name).write_text((path.parent / name).read_text())
        yield
    finally:
        for folder, _, _ in os.walk(path, topdown=False):
            eventually(Path(folder).rmdir)
