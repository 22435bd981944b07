"""Tests that `RequestReader`, which remembers a connection's last header, reads every frame as a new reader would."""

from itertools import product

import pytest
from tinykraft.server.api_table import BROKER
from tinykraft.server.connections.requests import OTHER_REQUEST_BYTES_MAX, REMEMBERED_BYTES_MAX, RequestReader, read_request
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest

from ..wire import LENGTH_BYTES, frame

METADATA = frame(MetadataRequest(), 9)[LENGTH_BYTES:]
FRAMES = [
    METADATA,
    frame(MetadataRequest(), 9, correlation_id=-2)[LENGTH_BYTES:],
    frame(MetadataRequest(), 8)[LENGTH_BYTES:],
    *(frame(MetadataRequest(), 9, client_id=name)[LENGTH_BYTES:] for name in (None, "", "d", "cc", "c" * REMEMBERED_BYTES_MAX)),
    METADATA[:11] + b"\x01\x05\x01x" + METADATA[12:],  # The header has a tagged field.
    frame(ApiVersionsRequest(), 3)[LENGTH_BYTES:],
    b"\x00\x12\x00\x63" + METADATA[4:],  # ApiVersions in an unknown version.
]


def test_the_frame_before_makes_no_difference() -> None:
    for first, second in product(FRAMES, repeat=2):
        reader = RequestReader("PLAINTEXT", BROKER)
        reader.read(memoryview(first))
        assert reader.read(memoryview(second)) == read_request(second, "PLAINTEXT", BROKER)


@pytest.mark.parametrize(
    ("size", "reason"),
    [(8, "the frame is truncated"), (11, "the frame is truncated"), (OTHER_REQUEST_BYTES_MAX + 1, "more than")],
)
def test_a_known_header_does_not_excuse_a_wrong_size(size: int, reason: str) -> None:
    reader = RequestReader("PLAINTEXT", BROKER)
    reader.read(METADATA)
    with pytest.raises(MalformedMessage, match=reason):
        reader.read(METADATA[:size].ljust(size, b"\0"))
