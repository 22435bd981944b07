"""Tests that no compressed batch is decompressed in one long step, however its producer has divided it into blocks."""

import random

import cramjam
import pytest
from tinykraft.clock.slices import finish
from tinykraft.log.decoding import DECOMPRESSED_PER_STEP_BYTES, GZIP_PER_STEP_BYTES, decompressed
from tinykraft.log.validation import QuickCheck, check_in_steps
from tinykraft_wire.record.batch import HEADER_SIZE, LOG_OVERHEAD, read_header
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.compression import GZIP, LZ4, SNAPPY, ZSTD, CompressionError, compress

from .test_validation import NOW, changed, rules

PLAIN = build_batch([(b"k", random.Random(0).randbytes(2000))], NOW)
RECORDS = PLAIN[HEADER_SIZE:]
SINGLE_BYTES = [bytes([byte]) for byte in RECORDS]
GZIPPED = compress(GZIP, RECORDS)
GZIP_HEADER_BYTES = 10
EMPTY_DEFLATE_BLOCKS = bytes([2, 8, 32, 128, 0])  # Four blocks of ten bits.


def batch_of(codec: int, payload: bytes) -> bytes:
    return changed(PLAIN[:HEADER_SIZE] + payload, attributes=codec, batch_length=HEADER_SIZE - LOG_OVERHEAD + len(payload))


def tiny_lz4_blocks() -> bytes:
    compressor = cramjam.lz4.Compressor(1, block_linked=False, content_checksum=False)
    parts = []
    for byte in SINGLE_BYTES:
        compressor.compress(byte)
        parts.append(bytes(compressor.flush()))
    return b"".join(parts) + bytes(compressor.finish())


@pytest.mark.parametrize(
    ("codec", "payload"),
    [
        (SNAPPY, b"".join(compress(SNAPPY, byte) for byte in SINGLE_BYTES)),
        (LZ4, tiny_lz4_blocks()),
        (GZIP, compress(GZIP, b"") * 100 + GZIPPED),
        (GZIP, GZIPPED[:GZIP_HEADER_BYTES] + EMPTY_DEFLATE_BLOCKS * GZIP_PER_STEP_BYTES + GZIPPED[GZIP_HEADER_BYTES:]),
    ],
    ids=["snappy blocks", "lz4 blocks", "gzip members", "gzip blocks"],
)
def test_a_batch_of_tiny_blocks_is_accepted_in_steps(codec: int, payload: bytes) -> None:
    arguments = (batch_of(codec, payload), rules(max_message_bytes=1 << 20, checks_every_record=True), NOW)
    assert not QuickCheck(lambda: True).passes(*arguments)
    steps = check_in_steps(*arguments)
    assert next(steps, "finished") is None
    assert finish(steps) is None


@pytest.mark.parametrize("codec", [GZIP, SNAPPY, LZ4, ZSTD])
@pytest.mark.parametrize("size", [100_000, DECOMPRESSED_PER_STEP_BYTES, DECOMPRESSED_PER_STEP_BYTES + 1])
def test_records_of_any_size_are_decompressed_whole(codec: int, size: int) -> None:
    records = random.Random(0).randbytes(100_000).ljust(size)
    batch = batch_of(codec, compress(codec, records))
    assert bytes(finish(decompressed(batch, read_header(batch)))) == records


@pytest.mark.parametrize("payload", [GZIPPED[:-1], GZIPPED[:-8] + bytes(8), GZIPPED + b"x"], ids=["cut", "checksum", "longer"])
def test_damaged_gzip_data_is_refused(payload: bytes) -> None:
    batch = batch_of(GZIP, payload)
    with pytest.raises(CompressionError, match="gzip data cannot be decompressed"):
        finish(decompressed(batch, read_header(batch)))
