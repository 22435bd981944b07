"""A TCP server whose connections a test's function handles, to simulate behaviour that a real broker never shows."""

import contextlib
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress

from tinykraft.testing.ports import free_ports

Answer = Callable[[socket.socket], None]


@contextlib.contextmanager
def listening(answer: Answer) -> Iterator[str]:
    """Yield the address of a server that passes each connection to `answer` on another thread, and then closes it."""
    server = socket.create_server(("127.0.0.1", 0))

    def serve() -> None:
        while True:
            try:
                connection, _ = server.accept()
            except OSError:
                return
            with connection, contextlib.suppress(OSError):
                answer(connection)

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    try:
        yield f"127.0.0.1:{server.getsockname()[1]}"
    finally:
        with suppress(OSError):  # Only Linux needs and allows this for a listener.
            server.shutdown(socket.SHUT_RDWR)
        server.close()
        thread.join(10)


def free_address() -> str:
    """Return an address on which nothing listens. Its port is reserved, so that no other test or connection takes it."""
    (port,) = free_ports(1)
    return f"127.0.0.1:{port}"
