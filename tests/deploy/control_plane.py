"""An API server with its controllers, into which Helm installs the charts."""

from __future__ import annotations

import base64
import json
import secrets
from pathlib import Path
from typing import Any

from apiserver import ApiServer
from harness import ROOT, Argument, Launcher, Server, eventually, program, run, write_secret
from kubelet import Pod

CHARTS = ROOT / "deploy/helm"
NAMESPACE = "/api/v1/namespaces/quorate"


class ControlPlane(ApiServer):
    """Has the namespace `quorate`, which admits only pods of the Pod Security level `restricted`."""

    CONTROLLERS = "statefulset,deployment,replicaset,daemonset"

    def __init__(self, launch: Launcher, *options: str) -> None:
        super().__init__(launch, *options)
        server = {"server": self.url, "certificate-authority": str(self.path / "apiserver.crt")}
        context = {"cluster": "test", "user": "test", "namespace": "quorate"}
        config = {
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": "admin"}}],
            "contexts": [{"name": "test", "context": context}],
            "current-context": "test",
        }
        self.kubeconfig = f"--kubeconfig={write_secret(self.path / 'kubeconfig', json.dumps(config))}"
        eventually(lambda: self.request("/readyz").ok)
        controllers = f"--controllers={self.CONTROLLERS}"
        options = (self.kubeconfig, controllers, "--leader-elect=false", "--secure-port=0")
        self.controllers = Server([program("kube-controller-manager"), *options], self.path / "manager.log")
        self.pods: list[Pod] = []
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.request("/api/v1/namespaces", {"metadata": {"name": "quorate", "labels": labels}})
        self.controllers.start()

    def close(self) -> None:
        self.controllers.kill()
        for container in (container for pod in self.pods for container in pod.containers):
            if container.server.process:
                container.server.kill()
                # pytest shows this output only if a test has failed.
                print(f"{container.server.log_path}:\n{container.server.log()[-3000:]}")

    def install(self, release: str, chart: Path, *options: Argument, namespace: str = "quorate") -> None:
        command = ("upgrade", "--install", release, chart, f"--namespace={namespace}", self.kubeconfig)
        run(program("helm"), *command, *options)

    def get(self, name: str) -> Any:
        return self.request(f"{NAMESPACE}/{name}").json()

    def delete(self, name: str) -> None:
        self.request(f"{NAMESPACE}/{name}", method="DELETE")

    def put(self, kind: str, name: str, files: dict[str, bytes]) -> None:
        """Creates or replaces one of the `secrets` or `configmaps`."""
        encode = base64.b64encode if kind == "secrets" else bytes
        data = {key: encode(content).decode() for key, content in files.items()}
        self.delete(f"{kind}/{name}")
        self.request(f"{NAMESPACE}/{kind}", {"metadata": {"name": name}, "data": data}).raise_for_status()

    def run_pod(self, prefix: str) -> Pod:
        """Waits for a pod with such a name that has not run yet, and starts it."""

        def new_manifest() -> Any:
            known = {pod.uid for pod in self.pods}
            named = (pod for pod in self.get("pods")["items"] if pod["metadata"]["name"].startswith(prefix))
            return next((pod for pod in named if pod["metadata"]["uid"] not in known), False)

        folder = self.path / f"{prefix}-{secrets.token_hex(2)}"
        pod = Pod(eventually(new_manifest), self.get, folder, self.path / "claims")
        self.pods.append(pod)
        pod.start()
        return pod
