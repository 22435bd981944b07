"""One TLS connection without I/O: its owner passes in the peer's bytes, and writes the returned bytes to the socket.

OpenSSL's memory buffers grow and never shrink, so data passes through them in pieces, which keeps a connection's memory small.
Every method may raise `ssl.SSLError`; the alert for the peer is then in `take_output`.
"""

import contextlib
import ssl
from collections.abc import Iterable, Iterator

from tinykraft_wire.protocol.types import Buffer

# The largest plaintext of a TLS record, and that record's largest size on the wire.
RECORD_BYTES = 16 * 1024
SEALED_RECORD_BYTES = RECORD_BYTES + 2048 + 5  # Encryption adds up to 2048 bytes, and the record's header has 5.
PIECE_BYTES = 4 * RECORD_BYTES
# A handshake in memory needs three rounds at most.
ROUNDS_MAX = 10


class TlsSession:
    """The client's side of a TLS connection to `host`, or the server's side if `host` is None."""

    def __init__(self, context: ssl.SSLContext, host: str | None = None) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._ssl = context.wrap_bio(self._incoming, self._outgoing, server_side=host is None, server_hostname=host)
        self.ended = False  # Whether the peer has sent close_notify.

    def receive(self, data: Buffer) -> None:
        """Buffer bytes from the peer for `shake_hands` or `decrypt`."""
        self._incoming.write(data)

    def shake_hands(self) -> bool:
        """Continue the handshake, and return whether it is complete."""
        try:
            self._ssl.do_handshake()
        except ssl.SSLWantReadError:
            return False
        return True

    def take_output(self) -> bytes:
        """Return the pending handshake messages or alerts for the peer."""
        return self._outgoing.read()

    @property
    def peer_certificate(self) -> bytes | None:
        """The peer's verified certificate in DER, or None if it presented none."""
        return self._ssl.getpeercert(binary_form=True)

    @property
    def has_input(self) -> bool:
        """Whether `decrypt` may return more data, or report the end, without new input."""
        return bool(self.ended or self._incoming.pending or self._ssl.pending())

    def decrypt(self, data: memoryview, target: memoryview) -> int:
        """Consume all of `data`, decrypt as much as fits into `target`, and return the number of bytes written."""
        incoming, read = self._incoming, self._ssl.read
        taken = filled = 0  # The bytes of `data` that OpenSSL has been given, and the bytes written to `target`.
        size, room = len(data), len(target)
        try:
            while filled < room:
                if taken < size and incoming.pending < SEALED_RECORD_BYTES:
                    taken += incoming.write(data[taken : taken + PIECE_BYTES])
                try:
                    count: int = read(room - filled, target[filled:])  # type: ignore[assignment]
                except ssl.SSLWantReadError:
                    if taken == size:
                        break
                    continue
                if not count:
                    self.ended = True
                    return filled
                filled += count
                if taken == size and not incoming.pending:
                    break
        except ssl.SSLZeroReturnError:
            self.ended = True
            return filled
        if taken < size:
            incoming.write(data[taken:])  # OpenSSL keeps the rest for the next call.
        return filled

    def encrypt(self, parts: Iterable[Buffer]) -> Iterator[bytes]:
        """Yield the encrypted parts in pieces of about `PIECE_BYTES`. Small parts share a record; large ones are not copied."""
        small: list[Buffer] = []
        size = 0
        for part in parts:
            if small and size + len(part) > PIECE_BYTES:
                yield self._encrypt_piece(b"".join(small))
                small, size = [], 0
            if len(part) < PIECE_BYTES:
                small.append(part)
                size += len(part)
                continue
            view = memoryview(part)
            for start in range(0, len(view), PIECE_BYTES):
                yield self._encrypt_piece(view[start : start + PIECE_BYTES])
        if size:
            yield self._encrypt_piece(b"".join(small))

    def _encrypt_piece(self, piece: Buffer) -> bytes:
        written = self._ssl.write(piece)
        while written < len(piece):
            written += self._ssl.write(memoryview(piece)[written:])
        return self._outgoing.read()

    def end(self) -> bytes:
        """Return the close_notify alert for the peer, without waiting for its response."""
        with contextlib.suppress(ssl.SSLError):
            self._ssl.unwrap()
        return self._outgoing.read()


def try_handshake(client: ssl.SSLContext, server: ssl.SSLContext) -> None:
    """Run a handshake in memory. Raises `ssl.SSLError` if it fails. The client must not check host names."""
    client_side, server_side = TlsSession(client, "localhost"), TlsSession(server)
    for _ in range(ROUNDS_MAX):
        is_done = client_side.shake_hands()
        server_side.receive(client_side.take_output())
        if server_side.shake_hands() and is_done:
            return
        client_side.receive(server_side.take_output())
    raise ssl.SSLError("the handshake does not end")
