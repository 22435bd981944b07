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
ROUNDS_MAX = 10  # The limit of round trips in `try_handshake`. It is generous: a handshake needs three at most.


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
        incoming, read = self._incoming, self._ssl.read  # Looked up once, for speed.
        bytes_in = bytes_out = 0  # The bytes of `data` that OpenSSL has been given, and the bytes written to `target`.
        data_size, target_size = len(data), len(target)
        try:
            while bytes_out < target_size:
                # OpenSSL decrypts only whole records, so feed it another piece whenever it may hold less than one.
                if bytes_in < data_size and incoming.pending < SEALED_RECORD_BYTES:
                    bytes_in += incoming.write(data[bytes_in : bytes_in + PIECE_BYTES])
                try:
                    count: int = read(target_size - bytes_out, target[bytes_out:])  # type: ignore[assignment]
                except ssl.SSLWantReadError:  # The next record is incomplete.
                    if bytes_in == data_size:
                        break
                    continue
                if not count:  # The peer has sent close_notify.
                    self.ended = True
                    return bytes_out
                bytes_out += count
                if bytes_in == data_size and not incoming.pending:  # No input is left, so another read would only raise.
                    break
        except ssl.SSLZeroReturnError:  # OpenSSL's other way to report close_notify.
            self.ended = True
            return bytes_out
        if bytes_in < data_size:
            incoming.write(data[bytes_in:])  # OpenSSL keeps the rest for the next call.
        return bytes_out

    def encrypt(self, parts: Iterable[Buffer]) -> Iterator[bytes]:
        """Yield the encrypted parts in pieces of about `PIECE_BYTES`. Small parts share a record; large ones are not copied."""
        small_parts: list[Buffer] = []
        small_bytes = 0
        for part in parts:
            if small_parts and small_bytes + len(part) > PIECE_BYTES:
                yield self._encrypt_piece(b"".join(small_parts))
                small_parts, small_bytes = [], 0
            if len(part) < PIECE_BYTES:
                small_parts.append(part)
                small_bytes += len(part)
                continue
            view = memoryview(part)
            for start in range(0, len(view), PIECE_BYTES):
                yield self._encrypt_piece(view[start : start + PIECE_BYTES])
        if small_bytes:
            yield self._encrypt_piece(b"".join(small_parts))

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
        client_is_done = client_side.shake_hands()
        server_side.receive(client_side.take_output())
        if server_side.shake_hands() and client_is_done:
            return
        client_side.receive(server_side.take_output())
    raise ssl.SSLError("the handshake does not end")
