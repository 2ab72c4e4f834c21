"""Clients made with kazoo, the Python library."""

import contextlib

from kazoo.client import KazooClient
from kazoo.handlers.threading import SequentialThreadingHandler
from kazoo.retry import KazooRetry


class _PatientHandler(SequentialThreadingHandler):
    """Connects to a server only once it serves.

    A Java server that is still starting may accept a connection and never answer. A client that connects too early
    would then wait until its session times out.
    """

    def __init__(self, server):
        super().__init__()
        self._server = server

    def create_connection(self, *args, **kwargs):
        if not self._server.serves():
            raise ConnectionRefusedError("not serving yet")
        return super().create_connection(*args, **kwargs)


def _handler(server):
    return _PatientHandler(server) if server.kind == "java" else SequentialThreadingHandler()


def record_states(client: KazooClient) -> list[str]:
    """Returns a list that gets the later states of a connected client."""
    # `start` may return before listeners are told of the first connection. An answer comes after that.
    client.exists("/")
    states: list[str] = []
    client.add_listener(states.append)
    return states


@contextlib.contextmanager
def kazoo(server, chroot: str = "", timeout: float = 10.0, host: str = "127.0.0.1", **more):
    """Returns a connected client. It retries commands if the connection is lost."""
    retry = KazooRetry(max_tries=-1, delay=0.05, max_delay=0.5, deadline=60)
    client = KazooClient(
        hosts=f"{host}:{server.port}{chroot}",
        timeout=timeout,
        handler=_handler(server),
        connection_retry=retry,
        command_retry=retry.copy(),
        **more,
    )
    client.start(timeout=30)
    try:
        yield client
    finally:
        client.stop()
        client.close()
