"""What works while parties are away, and how long it takes."""

import json
import re
from functools import partial

from cluster import Absence, Cluster
from gateway import Gateway
from keys import KINDS, MANDATE, cold_uses, make_keys, make_many, warm_up, warm_uses
from report import Report
from waiting import Action, side_by_side, timed, together, until

# Limits in seconds.
USE, COMMAND, ORDER, BACKGROUND = 1.5, 3, 15, 75
# The most that a silent node may cost an order, as a factor of its time with that node dead.
SILENT_OVER_DEAD = 1.5
# The most seconds that a silent coordinator may add to a command.
SILENT_COORDINATOR = 1

OUTAGES: dict[str, tuple[Absence, list[str]]] = {
    "node-dead": ("dead", ["node-2"]),
    "node-hanging": ("hanging", ["node-2"]),
    "node-cut": ("cut", ["node-2"]),
    "two-dead": ("dead", ["node-2", "node-4"]),
    "coordinator-dead": ("dead", ["coordinator"]),
    "coordinator-hanging": ("hanging", ["coordinator"]),
}
NEEDS_FOUR_NODES = re.compile("hybrid wrap|approved|freeze|create|rotat|refresh")
COMMANDS = [
    "freeze key frozen --reason drill",
    "key grant granted --client other",
    "client revoke leaver --yes",
    "cluster status",
    "key list",
    "key create new --purpose decrypt --client client --allow-absent 1 --yes",
    "key rotate rotated --allow-absent 1 --yes",
    "share refresh refreshed --allow-absent 1 --yes",
    "backup fetch copy",
]


def silence(cluster: Cluster, report: Report) -> None:
    """A silent node beside a dead one, and a silent coordinator beside one that answers."""
    make_keys(cluster, ["wrap", "ed25519"])
    cluster.add_client("other")
    cluster.spread()
    sign = partial(cluster.client, "sign --key ed25519", b"x")
    lines = {verb: f"key {verb} wrap --client other" for verb in ("grant", "ungrant")}

    def longest(action: Action, count: int = 1) -> float:
        runs = [timed(action) for _ in range(count)]
        return max(float("inf") if failure else took for took, failure in runs)

    def orders(absence: Absence) -> dict[str, float]:
        cluster.await_serving()
        with cluster.without(absence, "node-2"):
            return {verb: longest(partial(cluster.operator, line)) for verb, line in lines.items()}

    dead, silent = orders("dead"), orders("hanging")
    for verb in lines:
        note = f"{silent[verb]:.1f} s and {dead[verb]:.1f} s"
        report.row(f"{verb}, silent over dead", silent[verb] / dead[verb], "times", SILENT_OVER_DEAD, note)
    cluster.await_serving()
    healthy = longest(sign, 3)
    with cluster.without("hanging", "coordinator"):
        report.row("sign, first coordinator silent", longest(sign, 3) - healthy, "s more", SILENT_COORDINATOR)


def outage(cluster: Cluster, report: Report, name: str = "node-hanging") -> None:
    """Everything, during one outage: node-dead, -hanging, -cut, two-dead, coordinator-dead or -hanging."""
    absence, away = OUTAGES[name]

    def check(steps: dict[str, Action], limit: float, count: int = 1, at_once: int = 5) -> None:
        def one(what: str) -> None:
            excused = len(away) > 1 and bool(NEEDS_FOUR_NODES.search(what))
            report.seconds(what, steps[what], limit, count, excused)

        together(one, steps, at_once)

    _prepare(cluster)
    cold, texts = cold_uses(cluster), make_many(cluster, 2)
    cluster.spread()
    plain, mandated = Gateway(cluster), Gateway(cluster, MANDATE)
    warm = warm_uses(plain)
    together(warm_up, [*warm.values(), lambda: mandated.encrypt("k0")], 3)
    schedules: dict[str, Action] = {
        "scheduled refresh": partial(_advances, cluster, "refreshing"),
        "scheduled rotation": partial(_advances, cluster, "rotating"),
    }
    first: dict[str, Action] = {
        "first use, operators' key": lambda: plain.encrypt("unused"),
        "first use, mandated key": lambda: mandated.decrypt("k1", texts[1]),
        "gateway's start and first wrap": partial(_new_gateway, cluster),
    }
    decisions: dict[str, Action] = {
        **{" ".join(line.split()[:2]): partial(cluster.operator, line) for line in COMMANDS},
        "mandated create, command": lambda: cluster.client("key create app/new --purpose decrypt"),
        "mandated create, gateway": lambda: mandated.post("keys/fresh"),
        "mandated rotate, gateway": lambda: mandated.post("keys/k0/rotate"),
        "approved use": partial(_approved_use, cluster),
    }
    moved = ["rotated", "refreshed", "refreshing", "rotating", "k0"]
    with cluster.without(absence, *away):
        check({f"warm {what}": use for what, use in warm.items()}, USE, count=5, at_once=3)
        check(first, COMMAND, at_once=1)
        check({f"cold {what}": use for what, use in cold.items()}, COMMAND, count=2, at_once=3)
        side_by_side(partial(check, decisions, ORDER, at_once=3), partial(check, schedules, BACKGROUND))
        check({"uses after those ceremonies": lambda: together(mandated.encrypt, moved)}, ORDER)
        check({"a node's restart": partial(_restart, cluster, "node-5")}, ORDER)
    report.seconds("afterwards: five nodes serve", cluster.await_serving, ORDER)
    later: dict[str, Action] = {
        **schedules,
        "mandated create": lambda: mandated.encrypt("fresh"),
        "key rotate": lambda: cluster.operator("key rotate rotated"),
        "share refresh": lambda: cluster.operator("share refresh refreshed"),
    }
    together(lambda what: report.seconds(f"afterwards: {what}", later[what], BACKGROUND), later)


def _prepare(cluster: Cluster) -> None:
    others = ["rotated", "refreshed", "granted", "frozen", "guarded", "unused", "refreshing", "rotating"]
    make_keys(cluster, [*KINDS, *others])
    cluster.add_client("other")
    cluster.add_client("leaver")
    cluster.operator("key require-approval guarded --approver operator-1")
    for place in ("CH", "CA", "JP"):
        options = f"--name {place.lower()} --jurisdiction {place} --out {place}.card"
        cluster.run(f"quorate custodian keygen {options}")
    cluster.operator("backup start --custodian CH.card CA.card JP.card --threshold 2")
    cluster.operator("share schedule refreshing --every 20s --times 100 --allow-absent 1 --yes")
    cluster.operator("key schedule-rotation rotating --every 20s --times 100 --allow-absent 1 --yes")


def _advances(cluster: Cluster, key: str) -> None:
    def position() -> tuple[int, int]:
        status = json.loads(cluster.operator(f"--output json share status {key}"))
        return status["version"], status["epoch"]

    before = position()
    until(lambda: position() != before, 60, "the schedule advances", pause=4)


def _approved_use(cluster: Cluster) -> None:
    def approve() -> None:
        found = until(
            lambda: re.search(rb"\b[0-9a-f]{8,}\b", cluster.operator("order pending")), 40, "a use", 1
        )
        cluster.operator(f"order approve {found[0].decode()} --yes")

    ask = "encrypt --key guarded --ask-approval drill --approval-wait 60s"
    side_by_side(partial(cluster.client, ask, b"x"), approve)


def _new_gateway(cluster: Cluster) -> None:
    gateway = Gateway(cluster)
    gateway.encrypt("wrap")
    gateway.stop()


def _restart(cluster: Cluster, node: str) -> None:
    cluster.stop(node)
    cluster.start(node)
    cluster.await_node(node)
