"""Tests of `TlsLayer` on the simulated network: ordering, flow control, sending files, and limits on the handshake.

`TlsLayer` wraps an asyncio protocol and encrypts its connection. A `Side` holds what the connections of one end share: clock,
buffer, SSL context, and a function that schedules handshake work. A handshake fails after `HANDSHAKE_MS` of silence, or
`HANDSHAKE_MS_MAX` in all. `HEAD`, defined below, is the header of a TLS handshake record.
"""

import asyncio
import random
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.network.port import FILE_SENDER
from tinykraft.network.simulated import SimulatedNetwork, Wires
from tinykraft.network.tls import HANDSHAKE_BYTES_MAX, HANDSHAKE_MS, HANDSHAKE_MS_MAX, NO_TLS, TOO_SLOW, Side, TlsLayer
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft_wire.tls.contexts import client_context, server_context
from tinykraft_wire.tls.session import PIECE_BYTES, RECORD_BYTES
from tinykraft_wire.tls.stores import pem_of

DATA = random.Random(1).randbytes(1_000_000)


class End(asyncio.BufferedProtocol):
    """One end of a connection, which records what it receives. If `pauses` is set, it pauses reading after every read."""

    def __init__(self) -> None:
        self.transport: Any = None
        self.received = bytearray()
        self.pauses = self.lost = self.write_paused = False
        self._buffer = bytearray(5000)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def connection_lost(self, exc: Exception | None) -> None:
        self.lost = True

    def pause_writing(self) -> None:
        self.write_paused = True

    def resume_writing(self) -> None:
        self.write_paused = False

    def get_buffer(self, sizehint: int) -> bytearray:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        assert self.transport.is_reading()
        self.received += self._buffer[:nbytes]
        if self.pauses:
            self.transport.pause_reading()


class Stage:
    """A listener with TLS, and one client."""

    def __init__(self, directory: Path) -> None:
        self.clock = SimulatedClock()
        self._wires = Wires(self.clock, random.Random(1))
        self._settings = settings = CertificateAuthority(directory).issue("server", ["server"]).settings
        self.server, self.client = End(), End()
        self.failures: list[str] = []
        # With None, the server's handshake steps run at once; with a list, they are collected in it for the test to run.
        self.held: list[Iterator[None]] | None = None
        side = Side(self.clock, memoryview(bytearray(1 << 20)), lambda: server_context(settings, pem_of(settings)), self._work)
        network = SimulatedNetwork(self._wires, "server")
        network.listen("server", 1, lambda: TlsLayer(self.server, side, self.failures.append)).accept()

    def _work(self, step: Iterator[None]) -> None:
        if self.held is None:
            list(step)
        else:
            self.held.append(step)

    def connect(self, *, tls: bool = True) -> None:
        side = Side(
            self.clock, memoryview(bytearray(1 << 20)), lambda: client_context(self._settings), lambda step: next(step, None)
        )
        protocol = TlsLayer(self.client, side, self.failures.append, host="server") if tls else self.client
        SimulatedNetwork(self._wires, "client").connect("server", 1, lambda: protocol, pytest.fail)  # type: ignore[arg-type]
        self.until(lambda: self.client.transport is not None and self.server.transport is not None)

    def until(self, holds: Callable[[], bool]) -> None:
        while not holds():
            assert self.clock.step(), "the simulation is idle, and the condition does not hold"

    def run(self, milliseconds: int = 500) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    return Stage(tmp_path)


@pytest.mark.parametrize("ending", ["close", "abort"])
def test_a_reader_that_pauses_gets_every_byte_before_the_end(stage: Stage, ending: str) -> None:
    stage.server.pauses = True
    stage.connect()
    stage.client.transport.write(DATA[:10])
    stage.until(lambda: len(stage.server.received) == 10)
    stage.client.transport.write(DATA[10:40_000])
    getattr(stage.client.transport, ending)()
    for _ in range(30):
        stage.run(100)
        stage.server.transport.resume_reading()
    assert (stage.server.received, stage.server.lost, stage.failures) == (DATA[:40_000], True, [])


def test_a_file_is_read_no_faster_than_the_client_reads(stage: Stage) -> None:
    stage.connect()
    stage.client.transport.write(b"!")
    stage.until(lambda: stage.server.received == b"!")
    stage.client.transport.pause_reading()
    transport, file = stage.server.transport, SimpleNamespace(pread=lambda length, start: DATA[start : start + length])
    sender, sent = transport.get_extra_info(FILE_SENDER), [0]

    def advance() -> None:
        sent[0] += sender.send(file, len(DATA) - sent[0], sent[0])
        if sent[0] < len(DATA):
            sender.when_ready(advance)

    advance()
    stage.run(2 * HANDSHAKE_MS)
    assert 0 < transport.get_write_buffer_size() < PIECE_BYTES + 1000
    assert sent[0] < len(DATA) / 3
    assert not stage.server.write_paused
    assert transport.get_extra_info("socket") is None  # The raw socket is hidden, so that nothing bypasses the encryption.
    stage.client.transport.resume_reading()
    stage.until(lambda: len(stage.client.received) == len(DATA))
    assert stage.client.received == DATA


def test_a_writer_is_paused_until_its_bytes_are_gone(stage: Stage) -> None:
    stage.connect()
    stage.server.transport.write(DATA)
    stage.until(lambda: stage.server.write_paused)
    stage.until(lambda: len(stage.client.received) == len(DATA))
    assert (stage.client.received, stage.server.write_paused) == (DATA, False)


def test_handshake_proceeds_only_when_its_work_is_scheduled(stage: Stage) -> None:
    held = stage.held = []
    stage.connect()
    stage.client.transport.write(b"early")
    stage.run()
    assert (len(held), stage.server.received) == (1, b"")
    stage.held = None
    list(held[0])
    stage.until(lambda: stage.server.received == b"early")


def test_time_waiting_to_be_scheduled_does_not_count_as_an_idle_handshake(stage: Stage) -> None:
    held = stage.held = []
    stage.connect(tls=False)
    stage.client.transport.write(HEAD)
    stage.run(HANDSHAKE_MS + 2000)
    assert (len(held), stage.server.lost) == (1, False)
    stage.run(HANDSHAKE_MS_MAX)
    assert stage.failures == [TOO_SLOW]


def test_silent_client_is_disconnected_after_the_handshake_timeout(stage: Stage) -> None:
    stage.connect(tls=False)
    stage.run(HANDSHAKE_MS - 500)
    assert not stage.client.lost
    stage.run(1000)
    assert (stage.client.lost, stage.failures) == (True, [TOO_SLOW])


def test_trickling_handshake_is_ended_at_the_maximum_timeout(stage: Stage) -> None:
    stage.connect(tls=False)
    for byte in LONG_GREETING[: HANDSHAKE_MS_MAX // 1000 - 1]:
        stage.client.transport.write(bytes([byte]))
        stage.run(1000)
    assert not stage.client.lost
    stage.run(2000)
    assert (stage.client.lost, stage.failures) == (True, [TOO_SLOW])


def test_client_that_closes_without_a_handshake_is_not_a_failure(stage: Stage) -> None:
    stage.connect(tls=False)
    stage.client.transport.close()
    stage.run(2 * HANDSHAKE_MS)
    assert (stage.server.lost, stage.failures) == (True, [])


# TLS records with the start of a ClientHello that claims to be 120 kB long.
HEAD = b"\x16\x03\x01" + RECORD_BYTES.to_bytes(2)
LONG_GREETING = HEAD + b"\x01" + (120_000).to_bytes(3) + bytes(RECORD_BYTES - 4) + (HEAD + bytes(RECORD_BYTES)) * 5


@pytest.mark.parametrize(
    ("sent", "message"),
    [(b"\0\0\0\x0a\0\x12", NO_TLS), (b"\x16" + bytes(20), "TLS"), (LONG_GREETING, f"more than {HANDSHAKE_BYTES_MAX} bytes")],
    ids=["plain", "nonsense", "long"],
)
def test_invalid_handshake_closes_the_connection(stage: Stage, sent: bytes, message: str) -> None:
    stage.connect(tls=False)
    stage.client.transport.write(sent)
    stage.until(lambda: stage.client.lost)
    (failure,) = stage.failures
    assert message in failure
    assert stage.server.received == b""
