"""Leads all clients through the table's situations, on one cluster, and collects their deviations."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import signal
import ssl
import subprocess
import time
import tomllib
from collections.abc import AsyncIterator, Callable, Container, Coroutine, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clients import CLIENTS
from driver import Driver
from harness import Cluster, Launcher, free_port
from samples import Samples
from table import GROUPS, OK, SITUATIONS, Expected, Row, Situation
from tap import Tap, tls_context

# By the name of the client.
Drivers = dict[str, Driver]

# How old the knowledge of an SDK's cache may be.
STALENESS_MS = 6000
# A client that may see a change late fails if it has not done so after this time.
LATE_SECONDS = 45
# Calls in the background and slow nodes can add a round trip, but nothing saves one. So a call that takes
# too many is repeated, and one pass proves the number.
ATTEMPTS = 6
# While nodes are silent, this many calls must answer without a wait, and only these few may wait meanwhile:
# the first, and one that is miscounted.
LOCAL_CALLS, WAITS_IN_AN_OUTAGE = 10, 2
# Clients notice a dead connection, or distrust an idle one, within 20 seconds.
REST_SECONDS = 35


@dataclass(frozen=True)
class Findings:
    # By the names of the situation and the client.
    deviations: dict[tuple[str, str], list[str]]
    unopened: list[str]


class Runner:
    def __init__(self, cluster: Cluster, folder: Path, clients: Iterable[str]) -> None:
        self._cluster, self._folder = cluster, folder
        self._commands = {name: CLIENTS[name].build(self._new_folder(name)) for name in clients}
        self._samples = Samples(cluster)
        self._deviations: dict[tuple[str, str], list[str]] = {}
        settings = tomllib.loads((cluster.path / "coordinator/coordinator.toml").read_text())
        self._tap_settings = (
            int(settings["listen"].rpartition(":")[2]),
            tls_context(ssl.PROTOCOL_TLS_SERVER, cluster.path / "coordinator/tls.key"),
            tls_context(ssl.PROTOCOL_TLS_CLIENT, cluster.home / "identity.key"),
        )

    async def run(self) -> Findings:
        # These clients rest while the others work, so that the rest takes no time of its own.
        async with self._drivers("resting") as resting, self._drivers("main") as drivers:
            await self._warm(resting, [SITUATIONS["dropped-connection"]])
            for driver in resting.values():
                driver.tap.forget_connections()
            rested = time.monotonic() + REST_SECONDS

            await self._with_changed_keys(drivers)
            await self._with_closed_connections(drivers)
            await self._with_first_coordinator_offline()
            await asyncio.sleep(rested - time.monotonic())
            await self._check(resting, "dropped-connection")
            await self._through_outages(drivers)
        return Findings(self._deviations, self._samples.unopened())

    async def _with_changed_keys(self, drivers: Drivers) -> None:
        for name in ("normal", "mistakes", "expected-key"):
            await self._check(drivers, name)
        changed = [situation for situation in SITUATIONS.values() if situation.change]
        await self._warm(drivers, changed)
        await asyncio.to_thread(self._samples.change_keys)
        caching = [name for name in drivers if GROUPS[CLIENTS[name].group].has_cache]
        # A cache that has seen the rotations has caught up, since they were the last changes.
        assert changed[0].name == "rotated"
        for situation in changed:
            await self._check(drivers, situation.name, late=caching)

    async def _with_closed_connections(self, drivers: Drivers) -> None:
        for driver in drivers.values():
            driver.tap.close_connections()
        await each(drivers, lambda _, driver: driver.until_asleep(asyncio.Future()))
        await self._check(drivers, "closed-connection")

    async def _with_first_coordinator_offline(self) -> None:
        # A second address would double the round trips of many refusals, so these clients are new ones.
        async with self._drivers("failover", addresses=2) as drivers:
            await self._warm(drivers, [SITUATIONS["one-coordinator-offline"]])
            for driver in drivers.values():
                driver.tap.stop(driver.ports[0])
            await self._check(drivers, "one-coordinator-offline")

    async def _through_outages(self, drivers: Drivers) -> None:
        nodes = self._cluster.nodes
        with contextlib.ExitStack() as outages:
            outages.enter_context(self._cluster.nodes_stopped(3))
            await self._check(drivers, "one-node-offline")
            assert nodes[2].process
            nodes[2].process.send_signal(signal.SIGSTOP)
            await self._check(drivers, "nodes-unresponsive")
            nodes[2].kill()
            outages.callback(nodes[2].start)
            await self._check(drivers, "nodes-offline")
            for driver in drivers.values():
                driver.tap.stop()
            await self._check(drivers, "coordinators-offline")
        for driver in drivers.values():
            await driver.tap.listen(driver.ports[0])
        await asyncio.to_thread(self._cluster.operator, "key", "enable", "disabled-sign")
        await self._check(drivers, "after-outage", late=drivers)

    async def _warm(self, drivers: Drivers, situations: list[Situation]) -> None:
        """Makes the calls of situations that have not arisen yet. All of them must succeed."""

        async def warm(client: str, driver: Driver) -> None:
            for situation in situations:
                deviations = self._deviations.setdefault((situation.name, client), [])
                for row in situation.rows:
                    group = GROUPS[CLIENTS[client].group]
                    if row.call not in group.lacks + group.raises:
                        reply = await driver.call(self._samples.request(situation, row))
                        if "error" in reply:
                            deviations.append(f"{label(row)}, before the situation arose: {reply}")

        await each(drivers, warm)

    async def _check(self, drivers: Drivers, name: str, late: Container[str] = ()) -> None:
        """Tries a situation's rows. The clients in `late` may give other results at first."""
        situation = SITUATIONS[name]
        began = time.monotonic()

        async def check(client: str, driver: Driver) -> None:
            group = CLIENTS[client].group
            deviations = self._deviations.setdefault((name, client), [])
            due = began + LATE_SECONDS if client in late else began
            for row in situation.rows:
                expected = row.expected(group)
                if expected and (deviation := await self._try(driver, situation, row, expected, due)):
                    deviations.append(f"{label(row)}: {deviation}")

        await each(drivers, check)
        print(f"{name}: {time.monotonic() - began:.1f} s")

    async def _try(
        self, driver: Driver, situation: Situation, row: Row, expected: Expected, due: float
    ) -> str | None:
        request = self._samples.request(situation, row)
        passes, attempts = 1, ATTEMPTS
        if situation.name == "nodes-unresponsive" and expected.round_trips == 0:
            passes, attempts = LOCAL_CALLS, WAITS_IN_AN_OUTAGE + 1
        while True:
            reply, rounds = await driver.counted_call(request)
            got = self._samples.outcome(situation, row, reply)
            if got.result != expected.result:
                if time.monotonic() >= due:
                    return f"expected {expected.result}, got {got.result} {got.message}"
                await asyncio.sleep(0.2)
            elif got.result != OK and got.retry not in (expected.retry, None):
                return f"expected {got.result} with retryable={expected.retry}"
            elif len(rounds) <= expected.round_trips:
                if (passes := passes - 1) == 0:
                    return None
            elif time.monotonic() < due:
                # Until it has caught up, a cache gets the right result by a lookup.
                await asyncio.sleep(0.2)
            elif (attempts := attempts - 1) == 0:
                return f"expected at most {expected.round_trips} round trips, got {' → '.join(rounds)}"

    @contextlib.asynccontextmanager
    async def _drivers(self, name: str, addresses: int = 1) -> AsyncIterator[Drivers]:
        async with contextlib.AsyncExitStack() as stack:
            yield {
                client: await self._start(stack, client, self._new_folder(f"{name}-{client}"), addresses)
                for client in self._commands
            }

    async def _start(
        self, stack: contextlib.AsyncExitStack, name: str, folder: Path, addresses: int
    ) -> Driver:
        """Starts a driver with its own home and tap, and its own gateway if it needs one."""
        client, tap = CLIENTS[name], Tap(*self._tap_settings)
        ports = [free_port() for _ in range(addresses)]
        stack.callback(tap.stop)
        for port in ports:
            await tap.listen(port)
        home = shutil.copytree(self._cluster.home, folder / "home", ignore=shutil.ignore_patterns("*@*"))
        with (home / "quorate.toml").open("a") as settings:
            settings.writelines(f'\n[[coordinators]]\nendpoint = "127.0.0.1:{port}"\n' for port in ports)
        target, pids = str(home), []
        if client.group == "gateway":
            launch, port = Launcher(self._cluster, folder), free_port()
            stack.callback(launch.kill)
            launch.home, target = home, f"127.0.0.1:{port}"
            flags = ("--listen", target, "--allow-anonymous", "--refresh-ms=1000")
            gateway = await asyncio.to_thread(launch.gateway, "api", *flags, endpoint=port)
            assert gateway.process
            pids.append(gateway.process.pid)
        env = {**os.environ, **client.env}
        if client.group == "cached":
            env["DRIVER_CACHE_MS"] = str(STALENESS_MS)
        log = stack.enter_context((folder / "driver.log").open("wb"))
        process = await asyncio.create_subprocess_exec(
            *self._commands[name], target, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=env
        )
        stack.push_async_callback(stop, process)
        return Driver(process, tap, ports, [process.pid, *pids], folder / "driver.log")

    def _new_folder(self, name: str) -> Path:
        (self._folder / name).mkdir()
        return self._folder / name


async def each(drivers: Drivers, work: Callable[[str, Driver], Coroutine[Any, Any, object]]) -> None:
    async with asyncio.TaskGroup() as tasks:
        for name, driver in drivers.items():
            tasks.create_task(work(name, driver))


async def stop(process: asyncio.subprocess.Process) -> None:
    with contextlib.suppress(ProcessLookupError):
        process.kill()
    await process.communicate()


def label(row: Row) -> str:
    fields = {"key": row.key, "input": row.input, "version": row.version, "wrong_context": row.wrong_context}
    return " ".join([row.call, *(f"{name}={value}" for name, value in fields.items() if value)])
