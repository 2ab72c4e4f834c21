"""Four-letter words."""

import socket


def ask(port: int, word: str, timeout: float = 10.0) -> str:
    """Sends a four-letter word and returns the answer."""
    with socket.create_connection(("127.0.0.1", port), timeout=timeout) as sock:
        sock.sendall(word.encode())
        return read_all(sock).decode()


def serves(port: int) -> bool:
    """Returns true if the server says that it serves clients.

    The timeout is short, because a Java server that is still starting may accept a connection and never answer.
    """
    try:
        return "Mode:" in ask(port, "srvr", timeout=1)
    except OSError:
        return False


def read_all(sock: socket.socket) -> bytes:
    """Reads to the end of the stream. A connection reset also counts as the end."""
    received = b""
    while True:
        try:
            piece = sock.recv(65536)
        except ConnectionResetError:
            return received
        if not piece:
            return received
        received += piece


def fields(text: str, separator: str) -> dict[str, str]:
    """Returns the `key<separator>value` lines of an answer. The separator is ": " for `srvr` and a tab for `mntr`."""
    pairs = (line.split(separator, 1) for line in text.splitlines() if separator in line)
    return {key.strip(): value.strip() for key, value in pairs}
