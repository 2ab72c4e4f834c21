"""Network links between servers. Tests can cut them in one or both directions, slow them down, or reset them.

Every link is a small proxy: a server gets the port of the proxy instead of the other server's. This needs no
privileges and works without network namespaces. While a link is cut, the proxy keeps the data and delivers it once
the link is healed, as TCP would. If one side closes the connection in the meantime, the other side learns of it
only then.
"""

import asyncio
import contextlib
import socket
import struct
import threading

from .ports import free_port

_HELLO, _HELLO_MULTI = -65536, -65535
PATIENCE = 0.5
"""Seconds for which a link retries a refused connection. Followers try only a few times to connect to a new leader,
and give up if the link accepts their connection and then resets it.
"""
_RESET = struct.pack("ii", 1, 0)


class Direction:
    """The state of one direction of a link."""

    def __init__(self):
        self.open = asyncio.Event()
        self.open.set()
        self.delay = 0.0
        self.seconds_per_byte = 0.0


class Network:
    """All links. They run in a separate thread. The ends of a link have names: server ids, or "client"."""

    def __init__(self):
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="network", daemon=True)
        self._thread.start()
        self._directions = {}
        self._severed = set()
        self._elections = {}
        self._listeners = []
        self._live = {}

    def route(self, source, target, port: int, election: bool = False) -> int:
        """Makes a link, and returns the port on which `source` reaches `port` of `target`.

        When a server connects to an election port, it sends the address of its own. An election link replaces that
        with the port of the link in the other direction. Otherwise the other server would bypass the proxies.
        """
        return self._call(self._listen(source, target, port, election))

    # Faults

    def cut(self, *pairs):
        """Cuts the link of each pair in both directions."""
        self.cut_one_way(*pairs, *[(target, source) for source, target in pairs])

    def cut_one_way(self, *pairs):
        """Cuts the link of each pair only from the first to the second."""
        self._each(pairs, lambda direction: direction.open.clear())

    def delay(self, seconds: float, *pairs):
        """Delays everything that is sent from the first of a pair to the second."""

        def set_delay(direction):
            direction.delay = seconds

        self._each(pairs, set_delay)

    def narrow(self, bytes_per_second: int, *pairs: tuple[int | str, int | str]) -> None:
        """Limits the rate of each connection from the first of a pair to the second."""

        def set_rate(direction: Direction) -> None:
            direction.seconds_per_byte = 1 / bytes_per_second

        self._each(pairs, set_rate)

    def sever(self, *pairs):
        """Resets the connections of each pair, and every new one as well, until the link is healed."""
        self._call(self._sever([frozenset(pair) for pair in pairs]))

    def isolate(self, one, *others, how="cut"):
        """Separates one server from the others."""
        getattr(self, how)(*[(one, other) for other in others])

    def heal(self, *pairs):
        """Repairs the link of each pair, or all links, and removes delays and limits."""
        self._call(self._heal(pairs))

    def end(self):
        async def close():
            for listener in self._listeners:
                listener.close()
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        self._call(close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    # These methods run in the event loop's thread.

    def _call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(30)

    def _each(self, pairs, change):
        async def all_of_them():
            for pair in pairs:
                change(self._direction(*pair))

        self._call(all_of_them())

    def _direction(self, source, target) -> Direction:
        return self._directions.setdefault((source, target), Direction())

    async def _listen(self, source, target, port, election):
        listening = free_port()

        async def accepted(reader, writer):
            await self._connection(source, target, port, election, reader, writer)

        self._listeners.append(await asyncio.start_server(accepted, "127.0.0.1", listening))
        if election:
            self._elections[source, target] = listening
        return listening

    async def _sever(self, links):
        self._severed.update(links)
        for link in links:
            for writer in list(self._live.get(link, ())):
                _reset(writer)

    async def _heal(self, pairs):
        healed = {frozenset(pair) for pair in pairs} or {*self._severed, *map(frozenset, self._directions)}
        self._severed -= healed
        for pair, direction in self._directions.items():
            if frozenset(pair) in healed:
                direction.delay = direction.seconds_per_byte = 0.0
                direction.open.set()

    async def _connection(self, source, target, port, election, reader, writer):
        link = frozenset((source, target))
        live = self._live.setdefault(link, set())
        there, back = self._direction(source, target), self._direction(target, source)
        if link in self._severed:
            _reset(writer)
            return
        live.add(writer)
        far_writer = None
        try:
            # If the link is cut, connect once it is healed.
            await there.open.wait()
            far_reader, far_writer = await _dial(port, patience=0 if election else PATIENCE)
            live.add(far_writer)
            first = await self._hello(source, target, reader) if election else b""
            async with asyncio.TaskGroup() as both:
                both.create_task(_pump(reader, far_writer, there, first))
                both.create_task(_pump(far_reader, writer, back, b""))
        except* (OSError, asyncio.IncompleteReadError):
            pass
        finally:
            for one in (writer, far_writer):
                if one is not None:
                    live.discard(one)
                    _reset(one)

    async def _hello(self, source, target, reader) -> bytes:
        """Reads the first message of an election connection. Replaces the sender's address with the link back to it."""
        start = await reader.readexactly(8)
        (version,) = struct.unpack(">q", start)
        if version not in (_HELLO, _HELLO_MULTI):
            return start
        sid = await reader.readexactly(8)
        (length,) = struct.unpack(">i", await reader.readexactly(4))
        await reader.readexactly(length)
        address = f"127.0.0.1:{self._elections[target, source]}".encode()
        return start + sid + struct.pack(">i", len(address)) + address


async def _dial(port: int, patience: float):
    loop = asyncio.get_running_loop()
    deadline = loop.time() + patience
    while True:
        try:
            return await asyncio.open_connection("127.0.0.1", port)
        except ConnectionRefusedError:
            if loop.time() > deadline:
                raise
        await asyncio.sleep(0.02)


async def _pump(reader, writer, direction: Direction, first: bytes):
    """Forwards data, with the delay that was set when the data arrived, and finally the end of the stream."""
    queue = asyncio.Queue(maxsize=64)
    loop = asyncio.get_running_loop()

    async def receive():
        piece = first or await _read(reader)
        while True:
            await queue.put((loop.time() + direction.delay, piece))
            if not piece:
                return
            piece = await _read(reader)

    receiving = asyncio.ensure_future(receive())
    try:
        while True:
            due, piece = await queue.get()
            await asyncio.sleep(max(0, due - loop.time()))
            await direction.open.wait()
            if piece is None:
                raise ConnectionResetError
            if not piece:
                break
            writer.write(piece)
            await writer.drain()
            await asyncio.sleep(len(piece) * direction.seconds_per_byte)
        with contextlib.suppress(OSError):
            writer.write_eof()
    finally:
        receiving.cancel()


async def _read(reader):
    """Returns the next data, b"" at the end of the stream, or None after a reset, which must be forwarded, too."""
    try:
        return await reader.read(65536)
    except ConnectionError:
        return None


def _reset(writer):
    with contextlib.suppress(OSError):
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
    writer.transport.abort()
