"""Slow links: a process that holds each server's address, and delays and counts the bytes.

Slow start, loss and bandwidth are not modelled, so real links are slower.
"""

import asyncio
import contextlib
import functools
import multiprocessing
import time
from collections.abc import Mapping, MutableSequence

# The roster names the first address, and the servers listen on the second.
OUTER, INNER = "127.0.0.1", "127.0.0.2"
# In seconds. The process ends then, also if its parent was killed.
LONGEST_LIFE = 3600


class Links:
    """One link for each server, without delay at first."""

    def __init__(self, ports: Mapping[str, int]) -> None:
        context = multiprocessing.get_context("spawn")
        self._names = list(ports)
        self._round_trips = context.RawArray("d", len(ports))
        self._carried = context.RawArray("q", len(ports))
        arguments = (list(ports.values()), self._round_trips, self._carried)
        self._process = context.Process(target=_relay, args=arguments, daemon=True)
        self._process.start()

    def delay(self, name: str, milliseconds: float) -> None:
        """Sets the round trip to a server, also for open connections."""
        self._round_trips[self._names.index(name)] = milliseconds / 1000

    def carried(self, name: str) -> int:
        """The bytes to and from a server so far."""
        return int(self._carried[self._names.index(name)])

    def close(self) -> None:
        self._process.kill()


def _relay(ports: list[int], round_trips: MutableSequence[float], carried: MutableSequence[int]) -> None:
    async def carry(link: int, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        line: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def arrive() -> None:
            while not sink.is_closing():
                due, data = await line.get()
                await asyncio.sleep(due - time.monotonic())
                if data and not sink.is_closing():
                    sink.write(data)
                else:
                    sink.close()

        arrivals = asyncio.create_task(arrive())
        while True:
            try:
                data = await source.read(1 << 18)
            except OSError:
                data = b""
            carried[link] += len(data)
            line.put_nowait((time.monotonic() + round_trips[link] / 2, data))
            if not data:
                return await arrivals

    async def accept(link: int, caller_in: asyncio.StreamReader, caller_out: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            await asyncio.sleep(round_trips[link])  # TCP's own handshake
            server_in, server_out = await asyncio.open_connection(INNER, ports[link])
            await asyncio.gather(carry(link, caller_in, server_out), carry(link, server_in, caller_out))
        caller_out.close()

    async def serve() -> None:
        for link, port in enumerate(ports):
            await asyncio.start_server(functools.partial(accept, link), OUTER, port)
        await asyncio.sleep(LONGEST_LIFE)

    asyncio.run(serve())
