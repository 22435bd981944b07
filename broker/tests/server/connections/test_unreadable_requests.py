"""Tests that a bug in decoding a request closes only the connection that sent it. The decoder is patched to raise.

The fixture `client` is a connection to a broker without sockets: `feed` passes it bytes, and `transport.aborted` says whether the
broker has dropped it. `produce(id)` and `metadata(id)` encode requests. The fixture `deferred` holds each Produce until the test
responds to it, so with `waits` the Metadata request is queued behind one.
"""

from typing import Any

import pytest
from tinykraft.server.services import RequestContext
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.messages.produce import ProduceResponse

from ..wire import Client
from .test_connection import client, deferred, metadata, produce

__all__ = ["client", "deferred"]  # imported fixtures


@pytest.mark.parametrize("waits", [False, True])
def test_decoder_bug_closes_only_its_connection(
    client: Client,
    deferred: list[RequestContext],
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
    *,
    waits: bool,
) -> None:
    """A queued request is decoded in the callback that sends the previous response."""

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
