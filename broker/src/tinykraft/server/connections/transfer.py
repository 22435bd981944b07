"""Sends a response that contains slices of log files, at the speed at which the client reads it.

The operating system copies files to the socket (sendfile), or TLS encrypts them piece by piece, so even a large response takes
almost no memory. Nothing is read from disk for a client that does not read. A worker thread first loads bytes that are not in the
page cache, so the event loop never waits for the disk. Small parts are joined into one write to save system calls.
"""

import asyncio
import errno
from collections import deque
from collections.abc import Callable, Sequence

from tinykraft_wire.protocol.types import Buffer

from tinykraft.clock.port import Clock
from tinykraft.log.file_slice import FileSlice, StaleSlice
from tinykraft.network.port import FILE_SENDER, FileSender, Network

# The most bytes to send, or to read from disk, before other connections may run.
PIECE_BYTES = 1 << 20
# The most bytes copied into one write; a larger part is sent from its file.
COPIED_BYTES_MAX = 32 * 1024


class Transfer:
    """Sends one response. `ended` gets None when everything is handed to the transport, or the reason when sending fails."""

    def __init__(
        self,
        parts: Sequence[Buffer | FileSlice],
        transport: asyncio.Transport,
        network: Network,
        clock: Clock,
        ended: Callable[[str | None], None],
    ) -> None:
        self._parts = deque(parts)  # What is left to send: buffers, and byte ranges of log files.
        self._transport = transport
        self._network = network
        # Performs sendfile. It is created only when a part cannot be sent with a plain write.
        self._sender: FileSender | None = None
        self._clock = clock
        self._ended = ended
        self._closed = False
        # How many bytes of the next part a worker thread has just loaded. They count as cached, whatever the system reports.
        self._read_bytes = 0
        # When the client last accepted bytes.
        self.progress_ms = clock.monotonic_ms()

    def close(self) -> None:
        """Stop sending, without calling `ended`."""
        self._closed = True
        self._parts.clear()
        if self._sender is not None:
            self._sender.close()

    def advance(self) -> None:
        """Send as much as possible now."""
        if self._closed:
            return
        try:
            self._copy_small_parts()
            if self._parts:
                self._send_file()
                return
        except ConnectionError:
            # The client has disconnected; that is normal.
            self.close()
            self._transport.abort()
        except (StaleSlice, OSError) as error:  # Stale: the log was truncated or deleted after the response was built.
            self._end(f"failed to send the rest of a response: {error}")
        else:
            self._end(None)

    def _end(self, reason: str | None) -> None:
        self.close()
        self._ended(reason)

    def _copy_small_parts(self) -> None:
        """Send everything up to the next part that is large or not in memory in one write."""
        if self._transport.get_write_buffer_size():
            return
        copied: list[Buffer] = []
        size = 0
        while self._parts and size < COPIED_BYTES_MAX:
            part = self._parts[0]
            data = self._small(part) if isinstance(part, FileSlice) else part
            if data is None:
                break
            copied.append(data)
            size += len(data)
            self._parts.popleft()
            self._read_bytes = 0
        if copied:
            self._transport.writelines(copied)
            self.progress_ms = self._clock.monotonic_ms()

    def _small(self, part: FileSlice) -> bytes | None:
        """Return the bytes of a part if it is small and in the page cache."""
        return part.read_cached() if len(part) <= COPIED_BYTES_MAX else None

    def _send_file(self) -> None:
        """Send a piece of the first part, or wait for the disk or the client."""
        if self._sender is None:
            self._sender = self._transport.get_extra_info(FILE_SENDER) or self._network.file_sender(self._transport)
        part = self._parts[0]
        if self._transport.get_write_buffer_size() or not isinstance(part, FileSlice):
            self._sender.when_ready(self.advance)
            return
        file = part.file()
        count = min(len(part), PIECE_BYTES)
        ready, self._read_bytes = max(self._read_bytes, file.cached_bytes(count, part.position)), 0
        if not ready:  # Nothing is in the page cache, so have a worker thread load it.
            part.read_soon(count, lambda error: self._read(part, count, error))
            return
        try:
            sent = self._sender.send(file, min(count, ready), part.position)
        except ConnectionError:
            raise
        except OSError as error:
            if error.errno == errno.EIO:  # The disk has failed, and not the socket, so tell the log.
                part.failed(error)
            raise
        if not sent:
            self._sender.when_ready(self.advance)
            return
        part.sent(sent)  # Removes the sent bytes from the front of the part.
        if not len(part):
            self._parts.popleft()
        self.progress_ms = self._clock.monotonic_ms()
        self._clock.call_soon(self.advance)

    def _read(self, part: FileSlice, count: int, error: OSError | None) -> None:
        """Continue after a read from the disk."""
        if self._closed:
            return
        if error is not None:
            part.failed(error)
            self._end(f"the disk failed to read the rest of a response: {error}")
            return
        self._read_bytes = count
        self.advance()
