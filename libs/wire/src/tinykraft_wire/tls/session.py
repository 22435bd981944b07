"""One TLS connection without its socket: bytes from the other side go in, bytes for it come out.

OpenSSL's buffers in memory grow and never shrink, so data passes them in pieces: whatever a connection has carried, it keeps
little. Every method may raise `ssl.SSLError`; the alert for the other side is then in `take_output`.
"""

import contextlib
import ssl
from collections.abc import Iterable, Iterator

from tinykraft_wire.protocol.types import Buffer

# The most that a record holds, and its size with all that TLS may add.
RECORD_BYTES = 16 * 1024
SEALED_RECORD_BYTES = RECORD_BYTES + 2048 + 5
PIECE_BYTES = 4 * RECORD_BYTES
# A handshake in memory needs three rounds at most.
ROUNDS_MAX = 10


class TlsSession:
    """The client's side with the `host` that it has asked for, or else the server's."""

    def __init__(self, context: ssl.SSLContext, host: str | None = None) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._ssl = context.wrap_bio(self._incoming, self._outgoing, server_side=host is None, server_hostname=host)
        # Whether the other side has said that it sends no more.
        self.ended = False

    def receive(self, data: Buffer) -> None:
        """Keep bytes of the other side for `shake_hands` or `decrypt`."""
        self._incoming.write(data)

    def shake_hands(self) -> bool:
        """Go on with the handshake; True when it is complete."""
        try:
            self._ssl.do_handshake()
        except ssl.SSLWantReadError:
            return False
        return True

    def take_output(self) -> bytes:
        """What TLS itself has to say: its part of the handshake, or an alert."""
        return self._outgoing.read()

    @property
    def peer_certificate(self) -> bytes | None:
        """In DER, and verified. None when the other side has shown none."""
        return self._ssl.getpeercert(binary_form=True)

    @property
    def has_input(self) -> bool:
        """Whether `decrypt` may have more to give, or the end to report, without new bytes."""
        return bool(self.ended or self._incoming.pending or self._ssl.pending())

    def decrypt(self, data: memoryview, target: memoryview) -> int:
        """Take all of `data`, and write as much as there is into `target`; returns how much that is."""
        incoming, read = self._incoming, self._ssl.read
        taken = filled = 0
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
            incoming.write(data[taken:])
        return filled

    def encrypt(self, parts: Iterable[Buffer]) -> Iterator[bytes]:
        """The parts as records, in pieces of about `PIECE_BYTES`. Small parts share a record, large ones are not copied first."""
        small: list[Buffer] = []
        size = 0
        for part in parts:
            if small and size + len(part) > PIECE_BYTES:
                yield self._sealed(b"".join(small))
                small, size = [], 0
            if len(part) < PIECE_BYTES:
                small.append(part)
                size += len(part)
                continue
            view = memoryview(part)
            for start in range(0, len(view), PIECE_BYTES):
                yield self._sealed(view[start : start + PIECE_BYTES])
        if size:
            yield self._sealed(b"".join(small))

    def _sealed(self, piece: Buffer) -> bytes:
        written = self._ssl.write(piece)
        while written < len(piece):
            written += self._ssl.write(memoryview(piece)[written:])
        return self._outgoing.read()

    def end(self) -> bytes:
        """What tells the other side that nothing follows. Its response is not waited for."""
        with contextlib.suppress(ssl.SSLError):
            self._ssl.unwrap()
        return self._outgoing.read()


def try_handshake(client: ssl.SSLContext, server: ssl.SSLContext) -> None:
    """Let the two shake hands in memory; `ssl.SSLError` when they cannot. The client must not check host names."""
    one, other = TlsSession(client, "localhost"), TlsSession(server)
    for _ in range(ROUNDS_MAX):
        is_done = one.shake_hands()
        other.receive(one.take_output())
        if other.shake_hands() and is_done:
            return
        one.receive(other.take_output())
    raise ssl.SSLError("the handshake does not end")
