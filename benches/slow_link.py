"""A TCP relay on loopback that delays all bytes, as a long distance does. It needs no privileges."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import time


def serve(ports: dict[int, int], round_trip: float) -> None:
    """Relays each port to the port that it maps to, until the process is killed."""

    async def listen() -> None:
        for port, target in ports.items():
            await asyncio.start_server(functools.partial(_relay, target, round_trip), "127.0.0.1", port)
        await asyncio.Event().wait()

    asyncio.run(listen())


async def _relay(
    target: int, round_trip: float, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        # TCP's handshake takes a round trip, and so does a refusal.
        await asyncio.sleep(round_trip)
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
        await asyncio.gather(
            _copy(reader, far_writer, round_trip / 2), _copy(far_reader, writer, round_trip / 2)
        )


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay: float) -> None:
    """Copies one direction. Reading goes on while earlier bytes wait, so delays do not add up."""
    under_way: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

    async def receive() -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                under_way.put_nowait((time.monotonic() + delay, data))
        under_way.put_nowait((time.monotonic() + delay, b""))

    async def deliver() -> None:
        while not writer.is_closing():
            due, data = await under_way.get()
            await asyncio.sleep(due - time.monotonic())
            if data:
                writer.write(data)
            else:
                writer.close()

    await asyncio.gather(receive(), deliver())
