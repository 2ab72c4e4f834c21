"""Handshakes with TLS while a server stands still."""

import contextlib
import socket
import ssl
import time

import pytest

from harness import records
from harness.ports import free_port
from harness.wire import Op, Wire, frame, read_session
from test_standstills import frozen
from test_tls import certificates  # noqa: F401


class Stepwise:
    """A client that takes each step of TLS only when it is told to."""

    def __init__(self, port):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.incoming, self.outgoing)
        self.sock = socket.create_connection(("127.0.0.1", port), timeout=20)

    def close(self):
        self.sock.close()

    def flush(self):
        self.sock.sendall(self.outgoing.read())

    def until_done(self, step):
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                return step()
            self.flush()
            received = self.sock.recv(1 << 16)
            assert received, "the server has closed the connection"
            self.incoming.write(received)

    def say_hello(self):
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()
        self.flush()

    def resume(self, session):
        """Sends the last message of TLS, and the request."""
        self.tls.write(frame(records.connect(session=session.id, password=session.password)))
        self.flush()

    def give_up(self):
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.unwrap()
        self.flush()
        self.sock.shutdown(socket.SHUT_WR)


@pytest.fixture
def secure_server(new_server, certificates):  # noqa: F811
    port = free_port()
    config = certificates.server_config(port) | {"ssl.clientAuth": "none", "tickTime": "100"}
    return new_server(kind="grevy", config=config | {"maxSessionTimeout": "40000"}).start(), port


@pytest.mark.alone
def test_a_hello_that_comes_during_a_short_pause_saves_the_session_of_a_far_client(secure_server):
    server, port = secure_server
    with Wire(server.port) as first:
        session = first.connect(timeout=700)
    with frozen(server):
        second = Stepwise(port)
        second.say_hello()
        # The session is due meanwhile, and the pause is mostly too short to count as one.
        time.sleep(0.72)
    with contextlib.closing(second):
        second.until_done(second.tls.do_handshake)
        # The round trip.
        time.sleep(0.3)
        second.resume(session)
        assert read_session(second.until_done(second.tls.read)[4:]).id == session.id


def test_a_handshake_that_ends_with_close_notify_leaves_the_newer_connection_alone(secure_server):
    server, port = secure_server
    with Wire(server.port) as client, contextlib.closing(Stepwise(port)) as given_up:
        session = client.connect(timeout=40_000)
        given_up.until_done(given_up.tls.do_handshake)
        with frozen(server):
            given_up.resume(session)
            # Handshakes become stale after a second.
            time.sleep(1.1)
            given_up.give_up()
        with contextlib.suppress(ConnectionError):
            while given_up.sock.recv(1 << 16):
                pass
        client.ok(Op.SET_DATA, records.set_data("/"))
