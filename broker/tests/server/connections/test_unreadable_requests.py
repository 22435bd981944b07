"""A request that a bug keeps from being read: a client that sends it harms its own connection alone."""

from typing import Any

import pytest
from tinykraft.server.services import RequestContext
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.messages.produce import ProduceResponse

from ..wire import Client
from .test_connection import client, deferred, metadata, produce

__all__ = ["client", "deferred"]


@pytest.mark.parametrize("waits", [False, True])
def test_a_defect_in_reading_a_request_ends_its_connection_alone(
    client: Client,
    deferred: list[RequestContext],
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
    *,
    waits: bool,
) -> None:
    """One that has waited is read in the callback that answers the one before it."""

    def decode(*arguments: object) -> Any:
        raise ZeroDivisionError("a defect")

    if waits:
        client.feed(produce(1))
    with monkeypatch.context() as patch:
        patch.setattr(codec, "decode_prefix", decode)
        client.feed(metadata(2))
        if waits:
            assert not client.transport.aborted
            deferred[0].respond(ProduceResponse())
    assert client.transport.aborted
    assert "ZeroDivisionError: a defect" in caplog.text
