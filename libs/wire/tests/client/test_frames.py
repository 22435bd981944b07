"""Tests `FrameReader`, which splits a byte stream into length-prefixed frames and rejects impossible lengths."""

import random

import pytest
from tinykraft_wire.client.frames import BadFrame, FrameReader

BODIES = [b"abcd", b"x" * 5, bytes(range(256)) * 40, b"last"]
STREAM = b"".join(len(body).to_bytes(4, "big") + body for body in BODIES)


def test_frames_are_read_from_one_chunk() -> None:
    assert [bytes(frame) for frame in FrameReader().feed(STREAM)] == BODIES


@pytest.mark.parametrize("size", [1, 2, 3, 4, 5, 7, 11, 4096])
def test_frames_are_read_from_chunks_of_a_fixed_size(size: int) -> None:
    reader = FrameReader()
    found = [bytes(frame) for start in range(0, len(STREAM), size) for frame in reader.feed(STREAM[start : start + size])]
    assert found == BODIES


@pytest.mark.parametrize("seed", range(20))
def test_frames_are_read_from_chunks_of_random_sizes(seed: int) -> None:
    rng = random.Random(seed)
    cuts = sorted(rng.randrange(len(STREAM) + 1) for _ in range(15))
    reader = FrameReader()
    pieces = [STREAM[low:high] for low, high in zip([0, *cuts], [*cuts, len(STREAM)], strict=True)]
    assert [bytes(frame) for piece in pieces for frame in reader.feed(piece)] == BODIES


@pytest.mark.parametrize("size", [1, 5, 300])
def test_bytes_can_be_received_directly_into_the_frame_buffer(size: int) -> None:
    """`room` is the unfilled rest of the current frame, or None between frames.

    `filled` reports bytes that were written there.
    """
    reader = FrameReader()
    found, data = [], STREAM
    while data:
        room = reader.room
        part = data[: size if room is None else min(size, len(room))]
        if room is None:
            found += [bytes(frame) for frame in reader.feed(part)]
        else:
            room[: len(part)] = part
            found += [bytes(frame) for frame in reader.filled(len(part))]
        data = data[len(part) :]
    assert found == BODIES


def test_frame_is_unchanged_when_the_input_buffer_is_overwritten() -> None:
    buffer = bytearray(STREAM[: 4 + len(BODIES[0])])
    (frame,) = FrameReader().feed(buffer)
    buffer[:] = bytes(len(buffer))
    assert bytes(frame) == BODIES[0]


@pytest.mark.parametrize("length", [-1, 0, 3, -(2**31), 2**31 - 1, (200 << 20) + 1])
def test_a_length_out_of_bounds_is_refused_before_anything_is_allocated(length: int) -> None:
    with pytest.raises(BadFrame, match=str(length)):
        list(FrameReader().feed(length.to_bytes(4, "big", signed=True)))


def test_frame_size_limit_is_configurable() -> None:
    reader = FrameReader(frame_bytes_max=10)
    assert [bytes(frame) for frame in reader.feed(b"\0\0\0\x0a" + b"x" * 10)] == [b"x" * 10]
    with pytest.raises(BadFrame, match="11"):
        list(reader.feed(b"\0\0\0\x0b"))


def test_http_response_is_rejected_as_a_bad_frame() -> None:
    with pytest.raises(BadFrame):
        list(FrameReader().feed(b"HTTP/1.1 400 Bad Request\r\n\r\n"))


@pytest.mark.parametrize(("reuse_buffer", "buffers"), [(False, 4), (True, 3)])  # The last frame fits into the third one's buffer.
def test_reuse_buffer_reuses_a_buffer_that_is_large_enough(reuse_buffer: bool, buffers: int) -> None:
    found = [(bytes(frame), frame.obj) for frame in FrameReader(reuse_buffer=reuse_buffer).feed(STREAM)]
    assert [body for body, _ in found] == BODIES
    assert len({id(buffer) for _, buffer in found}) == buffers
