"""What the doors for Google and Microsoft add to the SDK's time."""

import json
import time
from collections.abc import Mapping
from statistics import median

from cloud_doors import DATA_KEY, Call, CloudDoors
from cluster import Cluster
from keys import make_keys
from report import Report
from waiting import Failed

# The most that a door's call may take, as a factor of the SDK's time.
OVER_SDK = 1.2
# The seconds for which each side is timed in a turn.
TURN = 1
NEAREST = "node-2"


def clouds(cluster: Cluster, report: Report, turns: int = 3) -> None:
    """The doors workspace, dke and azure-ekm beside the SDK, in so many turns; also with a node silent."""
    make_keys(cluster, ["wrap", "hybrid-wrap"])
    cluster.operator("key create oaep --suite rsa-oaep-2048 --client client --yes")
    cluster.spread()
    doors = CloudDoors(cluster)
    (wrap, unwrap), (hybrid_wrap, hybrid_unwrap) = map(doors.workspace, ("wrap", "hybrid-wrap"))
    # By the arguments with which `quorate bench` times the same operation.
    calls = {
        "wrap --key wrap": {"workspace wrap": wrap},
        "decrypt --key wrap": {"workspace unwrap": unwrap},
        "wrap --key hybrid-wrap": {"workspace hybrid wrap": hybrid_wrap},
        "decrypt --key hybrid-wrap": {"workspace hybrid unwrap": hybrid_unwrap},
        "decrypt --key oaep": {"dke decrypt": doors.dke("oaep"), "azure-ekm unwrap": doors.azure_ekm("oaep")},
    }

    def compare(workload: str, rivals: Mapping[str, Call]) -> None:
        sdk: list[float] = []
        times: dict[str, list[list[float]]] = {what: [] for what in rivals}
        for _ in range(turns):
            sdk.append(_sdk_median(cluster, workload))
            for what, call in rivals.items():
                times[what].append(_door_times(doors, call))
        for what, door in times.items():
            _print_ratio(report, what, door, sdk)

    for workload, rivals in calls.items():
        compare(workload, rivals)
    with cluster.without("hanging", NEAREST):
        for workload, rivals in calls.items():
            compare(workload, {f"{what}, a node silent": call for what, call in rivals.items()})


def _sdk_median(cluster: Cluster, workload: str) -> float:
    """The seconds of a call in sequence, after the command's own warm-up."""
    command = f"--output json bench {workload} --size {len(DATA_KEY)} --seconds {TURN}"
    measured = json.loads(cluster.client(command))["measured"]
    if measured["failed"]:
        raise Failed(f"bench {workload}: {measured['failed']}")
    return float(measured["p50_us"]) / 1e6


def _door_times(doors: CloudDoors, call: Call) -> list[float]:
    """The seconds of calls in sequence, after one that opens the connection."""
    times: list[float] = []
    with doors.connection(call) as line:
        call.send(line)
        while sum(times) < TURN:
            began = time.monotonic()
            call.send(line)
            times.append(time.monotonic() - began)
    return times


def _print_ratio(report: Report, what: str, door: list[list[float]], sdk: list[float]) -> None:
    """Pairs the medians of each turn, so that a drift of the machine affects both sides."""
    medians = [median(turn) for turn in door]
    ratios = [own / other for own, other in zip(medians, sdk, strict=True)]
    shown = {"door": median(medians), "SDK": median(sdk), "door's most": max(map(max, door))}
    note = ", ".join(f"{name} {seconds * 1000:.0f}" for name, seconds in shown.items())
    note = f"turns {min(ratios):.2f} to {max(ratios):.2f}; ms: {note}"
    report.row(what, median(ratios), "times", OVER_SDK, note)
