"""Tests sending responses with file slices to clients that read slowly or not at all, on a simulated network and disk.

A `Transfer` sends one response, whose parts are bytes or `FileSlice`s (ranges of a log file that are read only when they are
sent). Slices up to `COPIED_BYTES_MAX` are copied through memory. An `End` is one end of a connection, and collects bytes in
`received`.
"""

import random
from collections.abc import Callable

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.log.file_slice import FileSlice
from tinykraft.log.open_files import LogFile, OpenFiles
from tinykraft.network.simulated import SimulatedNetwork, Wires
from tinykraft.network.simulated_transport import HIGH_WATER_BYTES
from tinykraft.server.connections.transfer import COPIED_BYTES_MAX, PIECE_BYTES, Transfer
from tinykraft.storage.simulated import SimulatedStorage

from ..end import End

HOST, PATH = "b", "/f"
CONTENT = random.Random(1).randbytes(3 * PIECE_BYTES)


class Stage:
    """A file, and a connection to send it on.

    `ended` gets None when a transfer is complete, or the reason why it failed. `unreadable` gets the positions of read errors.
    """

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.storage = SimulatedStorage(self.clock)
        self.files = OpenFiles(self.storage)
        self.file = LogFile(self.files, PATH, exists=False)
        self.file.append([CONTENT])
        self.network = SimulatedNetwork(Wires(self.clock, random.Random(1)), HOST)
        self.server, self.client = End(), End()
        self.network.listen(HOST, 1, lambda: self.server).accept()
        self.network.connect(HOST, 1, lambda: self.client, lambda error: None)
        self.clock.run_until(1000)
        self.ended: list[str | None] = []
        self.unreadable: list[int] = []

    def slice(self, position: int, length: int) -> FileSlice:
        return FileSlice(self.file, position, length, lambda position, error: self.unreadable.append(position))

    def send(self, *parts: bytes | FileSlice) -> Transfer:
        transfer = Transfer(parts, self.server.transport, self.network, self.clock, self.ended.append)
        transfer.advance()
        return transfer

    def settle(self) -> None:
        self.clock.run_until(self.clock.now_ms + 60_000)


@pytest.fixture
def stage() -> Stage:
    return Stage()


def test_parts_arrive_in_order_even_when_not_in_the_page_cache(stage: Stage) -> None:
    """The response mixes small and large file slices with plain bytes."""
    lengths = (1, COPIED_BYTES_MAX, 10, len(CONTENT) - 1000, COPIED_BYTES_MAX + 1, 300)
    parts: list[bytes | FileSlice] = []
    expected = b""
    for number, length in enumerate(lengths):
        parts += [b"<%d>" % number, stage.slice(number, length)]
        expected += b"<%d>" % number + CONTENT[number : number + length]
    stage.storage.drop_caches()
    stage.send(*parts, b"<end>")
    stage.settle()
    assert stage.client.received == expected + b"<end>"
    assert stage.ended == [None]


def test_nothing_is_read_for_a_client_that_does_not_read(stage: Stage) -> None:
    stage.storage.drop_caches()
    stage.client.transport.pause_reading()
    transfer = stage.send(b"head", stage.slice(0, len(CONTENT)))
    stage.settle()
    reads, progress = stage.storage.event_counts["read from the disk"], transfer.progress_ms
    stage.settle()
    assert stage.storage.event_counts["read from the disk"] == reads == 1
    assert transfer.progress_ms == progress < stage.clock.now_ms - 60_000
    assert stage.server.transport.get_write_buffer_size() <= HIGH_WATER_BYTES
    assert stage.ended == []
    stage.client.transport.resume_reading()
    stage.settle()
    assert stage.client.received == b"head" + CONTENT


def truncate_and_rewrite(stage: Stage) -> None:
    stage.file.truncate(100)
    stage.file.append([b"other" * len(CONTENT)])


def break_disk(stage: Stage) -> None:
    stage.storage.drop_caches()
    stage.storage.fail_reads(PATH)


@pytest.mark.parametrize(("fault", "unreadable"), [(truncate_and_rewrite, False), (break_disk, True)])
def test_truncated_or_unreadable_file_fails_the_transfer(stage: Stage, fault: Callable[[Stage], None], unreadable: bool) -> None:
    """The response's length is already sent, so different bytes must never follow."""
    stage.client.transport.pause_reading()
    stage.send(stage.slice(0, len(CONTENT)))
    stage.settle()
    assert stage.ended == []
    fault(stage)
    stage.client.transport.resume_reading()
    stage.settle()
    assert len(stage.ended) == 1
    assert stage.ended[0] is not None
    assert CONTENT.startswith(stage.client.received)
    assert bool(stage.unreadable) == unreadable


def test_closed_transfer_sends_nothing_more(stage: Stage) -> None:
    stage.storage.drop_caches()
    transfer = stage.send(stage.slice(0, len(CONTENT)))
    transfer.close()
    stage.settle()
    assert stage.client.received == b""
    assert stage.ended == []
