"""Tests the pure-Python replacements for the libraries `crc32c` and `cramjam` that the browser playground uses.

These libraries have native code, which the playground's Python in the browser (Pyodide) does not load.
"""

import random

import crc32c as library
import pytest
from playground.stand_ins import cramjam, crc32c


@pytest.mark.parametrize("data", [b"", b"123456789", bytes(range(256)) * 3, random.Random(0).randbytes(1000)])
def test_crc32c_replacement_gives_the_same_checksums_as_the_library(data: bytes) -> None:
    assert crc32c.crc32c(data) == library.crc32c(data)
    assert crc32c.crc32c(memoryview(data)[3:], crc32c.crc32c(data[:3])) == library.crc32c(data)


def test_cramjam_replacement_raises_when_a_codec_is_used() -> None:
    with pytest.raises(cramjam.DecompressionError, match="no gzip in a browser"):
        cramjam.gzip.compress(b"")  # type: ignore[attr-defined]
