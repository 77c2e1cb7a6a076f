"""Kubernetes on one `Machine`: the control plane, containerd, the kubelet, kube-proxy and DNS."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

from control_plane import NAMESPACE, ControlPlane
from harness import BIN, COMPILE_PATIENCE, ROOT, Argument, Launcher, Server, eventually, program, run
from machine import ADDRESS, Machine

BASE_IMAGE = "quorate-test/debian-ca"
PAUSE_IMAGE = "registry.example/pause:1"
PODS = "10.244.0.0/24"
PROGRAMS = ("quorate", "quorate-node", "quorate-coordinator", "quorate-gateway")

# Without CAP_SYS_RESOURCE, nobody can lower a process's score for the OOM killer.
CONTAINERD = """
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
grpc.address = "{path}/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{ bin_dir = "{plugins}", conf_dir = "{path}/cni" }}
"""


class Kubernetes(ControlPlane):
    """The caller must be in the machine's network. Local volumes and kube-proxy stand in for a cloud."""

    CONTROLLERS = (
        f"{ControlPlane.CONTROLLERS},endpointslice,garbagecollector,nodelifecycle,"
        "persistentvolume-binder,pvc-protection"
    )

    def __init__(self, launch: Launcher, machine: Machine) -> None:
        self.machine, self._launch = machine, launch
        self._balancers: dict[str, str] = {}
        super().__init__(launch, "--kubelet-preferred-address-types=InternalIP")
        self._start("kube-scheduler", self.kubeconfig, "--leader-elect=false", "--secure-port=0")
        self._start_kubelet()
        # The size of the table of connections belongs to the host.
        self._start("kube-proxy", self.kubeconfig, f"--cluster-cidr={PODS}", "--conntrack-max-per-core=0")
        (self.path / "hosts").touch()
        zone = f". {{\n bind {ADDRESS}\n hosts {self.path}/hosts {{\n ttl 1\n reload 1s\n }}\n}}\n"
        self._start("coredns", "-conf", self._write("Corefile", zone))
        for number in range(8):
            self._add_volume(f"volume-{number}")

    def balance(self, service: str, host: str) -> None:
        """Gives a Service of the type LoadBalancer an address, and points a DNS name at that."""
        address = self._balancers.setdefault(host, f"198.51.100.{len(self._balancers) + 1}")
        manifest = self.get(f"services/{service}")
        manifest["status"] = {"loadBalancer": {"ingress": [{"ip": address}]}}
        self.request(f"{NAMESPACE}/services/{service}/status", manifest, "PUT").raise_for_status()
        self._write("hosts", "".join(f"{address} {host}\n" for host, address in self._balancers.items()))
        eventually(lambda: run(*self.machine.command("getent", "hosts", host)))

    def _start_kubelet(self) -> None:
        config = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": f"unix://{self.machine.path}/containerd.sock",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [ADDRESS],
            "failSwapOn": False,
            "oomScoreAdj": 0,
            "syncFrequency": "5s",
            "volumePluginDir": "/var/lib/kubelet/volume-plugins",
            # How full the host's disk is must not matter.
            "evictionHard": {"memory.available": "100Mi"},
            "imageGCHighThresholdPercent": 100,
        }
        file = self._write("kubelet.json", json.dumps(config))
        self._start("kubelet", self.kubeconfig, f"--config={file}", f"--node-ip={ADDRESS}")
        eventually(lambda: not self.request("/api/v1/nodes/machine").json()["spec"].get("taints"))

    def _add_volume(self, name: str) -> None:
        """Adds a volume that looks like a new ext4. Unlike a hostPath, it gets the pod's fsGroup."""
        (self.path / name / "lost+found").mkdir(0o700, parents=True)
        here = {"key": "kubernetes.io/hostname", "operator": "Exists"}
        spec: dict[str, Any] = {
            "capacity": {"storage": "20Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": str(self.path / name)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}},
        }
        volume = {"metadata": {"name": name}, "spec": spec}
        self.request("/api/v1/persistentvolumes", volume).raise_for_status()

    def _write(self, name: str, text: str) -> Path:
        (self.path / name).write_text(text)
        return self.path / name

    def _start(self, name: str, *options: Argument) -> None:
        command = self.machine.command(program(name), *options)
        Server(command, self.path / f"{name}.log").start()


def start_containerd(machine: Machine) -> None:
    path, plugins = machine.path, Path(program("kubelet")).parents[1] / "lib/cni"
    ipam = {"type": "host-local", "subnet": PODS, "routes": [{"dst": "0.0.0.0/0"}]}
    network = {"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": ipam}]}
    (path / "cni").mkdir()
    (path / "cni/pods.conflist").write_text(json.dumps(network))
    (path / "containerd.toml").write_text(CONTAINERD.format(path=path, pause=PAUSE_IMAGE, plugins=plugins))
    command = machine.command(program("containerd"), f"--config={path}/containerd.toml")
    Server(command, path / "containerd.log", path / "containerd.sock").start()


def build_images(machine: Machine, *names: str) -> None:
    """Builds deploy/Dockerfile with a Docker daemon of the machine's own, and gives containerd the image."""
    path = machine.path
    (path / "docker.json").write_text("{}")
    options = (f"--config-file={path}/docker.json", f"--containerd={path}/containerd.sock", "--bridge=none")
    daemon = machine.command(
        program("dockerd"), *options, "--iptables=false", f"-H=unix://{path}/docker.sock"
    )
    Server(daemon, path / "dockerd.log", path / "docker.sock").start()
    env = {"DOCKER_HOST": f"unix://{path}/docker.sock", "DOCKER_CONTEXT": "", "DOCKER_BUILDKIT": "0"}

    def shell(script: str) -> None:
        run("bash", "-eo", "pipefail", "-c", script, env=env, cwd=ROOT, timeout=COMPILE_PATIENCE)

    base = Path(os.environ.get("QUORATE_CLIENTS", path)) / "debian-image.tar"
    if base.exists():
        shell(f"docker load --input '{base}'")
    else:
        shell(f"tests/deploy/docker/base-images.sh runtime; docker save --output '{base}' {BASE_IMAGE}")
    tags = " ".join(f"--tag {name}" for name in names)
    shell(f"""
        tar -ch deploy LICENSE-* -C '{BIN}' {" ".join(PROGRAMS)} |
            docker build -f deploy/Dockerfile --target prebuilt --network none {tags} \\
                --build-arg RUNTIME_IMAGE={BASE_IMAGE} -
        printf 'FROM {BASE_IMAGE}\\nENTRYPOINT ["sleep", "infinity"]' | docker build --tag {PAUSE_IMAGE} -
        docker save --output {path}/images.tar {PAUSE_IMAGE} {" ".join(names)}
    """)
    ctr = (program("ctr"), f"--address={path}/containerd.sock", "--namespace=k8s.io")
    run(*machine.command(*ctr, "images", "import", path / "images.tar"), timeout=COMPILE_PATIENCE)
