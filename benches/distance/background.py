"""What programs do when nobody calls them."""

import time

from cluster import NODES, SERVERS, Cluster, kind_of
from gateway import Gateway, b64
from keys import MANDATE, fill, make_keys, make_many
from report import Report
from waiting import Failed, together

# The most seconds for which a gateway may miss an order.
NEWS = 15
# Limits for an idle program: megabytes a day, per cent of a core, and megabytes.
LINK, DISK, PROCESSOR, MEMORY = 200, 10, 1, 100
# The most bytes that all nodes together may store for a use.
USE = 3000
# In seconds: coordinators compare the nodes once in this time.
COMPARISONS = 600


def news(cluster: Cluster, report: Report, keys: int = 200) -> None:
    """How long a gateway with so many keys in use misses `key disable`."""
    make_keys(cluster)
    gateway, message = Gateway(cluster, MANDATE), b64(b"x")
    signers, signatures = [f"signer{i}" for i in range(10)], dict[str, str]()

    def verifies(key: str) -> bool:
        try:
            return bool(gateway.post(f"verify/{key}", input=message, signature=signatures[key])["valid"])
        except Failed:
            return False

    def lag(key: str) -> int:
        cluster.operator(f"key disable {key}")
        began = time.monotonic()
        while time.monotonic() < began + 300 and verifies(key):
            time.sleep(0.5)
        return round(time.monotonic() - began)

    def show(when: str, names: list[str]) -> None:
        if not all(map(verifies, names)):
            raise Failed("a key that is in service does not verify")
        lags = sorted(together(lag, names))
        report.row(f"a disabled key verifies, {when}", lags[-1], "s", NEWS, f"each: {lags}")

    for key in signers:
        cluster.operator(f"key create {key} --purpose sign --client client")
        signatures[key] = gateway.post(f"sign/{key}", input=message)["signature"]
        verifies(key)
    for _ in range(2):
        fill(gateway, keys - len(signers))
    cluster.spread()
    show("all nodes up", signers[:5])
    with cluster.without("hanging", "node-1"):
        show("one node hangs", signers[5:])


def idle(cluster: Cluster, report: Report, keys: int = 200) -> None:
    """The cost of doing nothing with so many keys, and the disk that a use takes."""

    def watch(when: str, names: list[str], seconds: int) -> None:
        before = [cluster.usage(name) for name in names]
        time.sleep(seconds)
        daily = 86400 / seconds / 1e6
        for name, then in zip(names, before, strict=True):
            now, party = cluster.usage(name), f"{when}: {kind_of(name)}"
            report.row(f"{party}, CPU", 100 * (now.processor - then.processor) / seconds, "%", PROCESSOR)
            report.row(f"{party}, memory", now.memory / 1e6, "MB", MEMORY)
            if name in SERVERS:
                report.row(f"{party}, link", (now.link - then.link) * daily, "MB/day", LINK)
                report.row(f"{party}, disk", (now.disk - then.disk) * daily, "MB/day", DISK)

    make_keys(cluster)
    texts = make_many(cluster, keys)
    cluster.spread()
    cluster.settle()
    watch("alone", ["node-4", "coordinator"], COMPARISONS)
    gateway = Gateway(cluster, MANDATE)
    fill(gateway, keys)
    time.sleep(40)
    watch("with an idle gateway", ["node-4", "coordinator", gateway.name], 120)
    gateway.stop()
    gateway = Gateway(cluster, MANDATE)
    gateway.decrypt("k0", texts[0])
    uses, before = 300, sum(cluster.usage(node).disk for node in NODES)
    for _ in range(uses):
        gateway.decrypt("k0", texts[0])
    stored = sum(cluster.usage(node).disk for node in NODES) - before
    report.row("disk for an unwrap, all nodes together", stored / uses, "bytes", USE)
