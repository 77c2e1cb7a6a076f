"""How many trips things take while all parties run."""

import time
from functools import partial
from statistics import median

from cluster import Cluster
from gateway import Gateway, b64
from keys import KINDS, MANDATE, cold_uses, make_keys, make_many, warm_uses
from report import Report, each_turn
from waiting import together

# Limits in trips. The exceptions need a fourth node, or further rounds.
WARM, WARM_EXCEPTIONS = 1.5, {"hybrid wrap": 2.3, "cosigned unwrap": 4.5, "ECDSA digest": 4.5}
COLD, COLD_EXCEPTIONS = 5, {"ECDSA": 8, "cosigned unwrap": 8}
FIRST_USE, BATCH = 3.5, 4
REPORT, ORDER, CEREMONY = 8, 15, 30
MANY_REFRESHES = 300
# The least share of the calls in flight that must end in a trip.
IN_FLIGHT = 0.5

COMMANDS = {
    "key create new{} --purpose decrypt --client client": CEREMONY,
    "share refresh new{}": CEREMONY,
    "key rotate new{}": CEREMONY,
    "key grant new{} --client other": ORDER,
    "freeze key new{} --reason drill": ORDER,
    "cluster status": REPORT,
    "key list": REPORT,
    "key show old{}": REPORT,
    "share status": REPORT,
}


def uses(cluster: Cluster, report: Report) -> None:
    """Each use through a running gateway, and as a command."""
    make_keys(cluster, KINDS)
    cold = cold_uses(cluster)
    cluster.spread()
    for what, use in warm_uses(Gateway(cluster)).items():
        report.trips(f"warm {what}", each_turn(use), 25, WARM_EXCEPTIONS.get(what, WARM), median)
    for what, use in cold.items():
        report.trips(f"cold {what}", each_turn(use), 5, COLD_EXCEPTIONS.get(what, COLD))


def orders(cluster: Cluster, report: Report, keys: int = 200) -> None:
    """First uses, creations and operators' commands, among so many keys."""
    make_keys(cluster, [f"old{i}" for i in range(7)])
    cluster.add_client("other")
    texts = make_many(cluster, max(keys - 20, 84))
    cluster.spread()
    cluster.settle()
    plain, mandated = Gateway(cluster), Gateway(cluster, MANDATE)

    def unwrap(i: int) -> None:
        mandated.decrypt(f"k{i}", texts[i])

    def command(line: str, turn: int) -> None:
        cluster.operator(line.format(turn))

    report.trips("first wrap, operators' key", lambda i: plain.encrypt(f"old{i}"), 7, FIRST_USE, median)
    report.trips("first wrap, mandated key", lambda i: mandated.encrypt(f"k{i}"), 7, FIRST_USE, median)
    report.trips("first unwrap, mandated key", lambda i: unwrap(i + 7), 7, FIRST_USE, median)
    report.trips("first unwrap, 64 keys", lambda _: together(unwrap, range(20, 84), 64), 1, 3 * FIRST_USE)
    report.trips("mandated create, gateway", lambda i: mandated.post(f"keys/new{i}"), 3, CEREMONY)
    plain.stop()
    mandated.stop()
    create = "key create app/new{} --purpose decrypt"
    report.trips("mandated create, command", lambda i: cluster.client(create.format(i)), 3, CEREMONY)
    for line, limit in COMMANDS.items():
        report.trips(" ".join(line.split()[:2]), partial(command, line), 3, limit)
    refresh = partial(cluster.operator, "share refresh --all --yes", seconds=400)
    report.trips("share refresh of all", each_turn(refresh), 1, MANY_REFRESHES)


def load(cluster: Cluster, report: Report) -> None:
    """Batches, and many calls in flight."""
    make_keys(cluster, ["wrap", "decrypt", "hybrid-decrypt", "ed25519", "ecdsa", "cosigned"])
    gateway = Gateway(cluster)
    contexts = [b64(b"row %d" % i) for i in range(512)]
    apart = together(lambda c: {"context": c, "ciphertext": gateway.encrypt("wrap", context=c)}, contexts)
    alike, cosigned = ({"ciphertext": gateway.encrypt(key)} for key in ("wrap", "cosigned"))
    batches = [("a context each", "wrap", apart[:256])]
    for key in ("wrap", "decrypt", "hybrid-decrypt"):
        sealed = gateway.batch(f"encrypt/{key}", [{"plaintext": b64(b"x")}] * 256)
        batches.append((f"{key} key", key, [{"ciphertext": item["ciphertext"]} for item in sealed]))
    gateway.stop()
    cluster.spread()
    gateway = Gateway(cluster)
    for what, key, items in batches:
        batch = partial(gateway.batch, f"decrypt/{key}", items)
        report.trips(f"batch of 256, {what}", each_turn(batch), 5, BATCH)
    time.sleep(11)
    burst = partial(together, lambda body: gateway.post("decrypt/wrap", **body), apart[:64], 64)
    report.trips("burst of 64 after a pause", each_turn(burst), 1, BATCH)
    message = {"input": b64(b"x")}
    for what, path, bodies in [
        ("unwrap, one context", "decrypt/wrap", [alike] * 64),
        ("unwrap, one context", "decrypt/wrap", [alike] * 512),
        ("unwrap, a context each", "decrypt/wrap", apart[:64]),
        ("unwrap, a context each", "decrypt/wrap", apart),
        ("cosigned unwrap", "decrypt/cosigned", [cosigned] * 64),
        ("Ed25519", "sign/ed25519", [message] * 64),
        ("ECDSA", "sign/ecdsa", [message] * 4),
    ]:
        gateway.post(path, **bodies[0])
        rate, failures = gateway.load(path, bodies)
        least = IN_FLIGHT * len(bodies) / (4 if what in WARM_EXCEPTIONS else 1)
        ended, note = rate * cluster.trip, f"{rate:.0f}/s, {failures} failed"
        held = ended >= least and not failures
        report.row(f"{what}, {len(bodies)} in flight", ended, "a trip", least, note, held)
