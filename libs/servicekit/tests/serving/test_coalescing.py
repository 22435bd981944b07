"""Tests of the writer that joins a response's head and body."""

import asyncio
from unittest.mock import Mock, call

from servicekit.serving.coalescing import CoalescingWriter


def written(scenario):
    """Run a scenario with a writer, and return what its transport was asked to do until one turn of the event loop later."""
    transport = Mock(is_closing=lambda: call.close() in transport.mock_calls)

    async def run():
        scenario(CoalescingWriter(transport, asyncio.get_running_loop()), transport)
        await asyncio.sleep(0)

    asyncio.run(run())
    return transport.mock_calls


def test_a_head_and_its_body_are_one_write_and_at_most_one_piece_is_held():
    def scenario(writer, transport):
        for piece in (b"head", b"body", b"more"):
            writer.write(piece)
        assert transport.mock_calls == [call.write(b"headbody")]

    assert written(scenario) == [call.write(b"headbody"), call.write(b"more")]


def test_closing_sends_what_is_held():
    def scenario(writer, transport):
        writer.write(b"head")
        writer.close()

    assert written(scenario) == [call.write(b"head"), call.close()]


def test_nothing_is_written_to_a_connection_that_was_closed_meanwhile():
    def scenario(writer, transport):
        writer.write(b"head")
        transport.close()

    assert written(scenario) == [call.close()]
