"""Tests of the loop over records at the limits of its numbers, and that its two forms agree on valid and damaged payloads.

Payloads are encoded here, because no builder writes overlong varints or wrong lengths. A raw number is zig-zag encoded.
"""

import random
from types import ModuleType

import pytest
from tinykraft.log import record_walk
from tinykraft_wire.record.records import InvalidRecord

SUMMARY = (
    "index",
    "is_done",
    "is_numbered",
    "all_have_keys",
    "first_timestamp_delta",
    "min_timestamp_delta",
    "max_timestamp_delta",
)
# The raw numbers at which a varint gains a byte, or a C integer would overflow.
EDGES = [2**bits + step for bits in (1, 7, 14, 31, 32, 33, 35, 63, 64, 70) for step in (-2, -1, 0, 1)]


def varint(raw: int, bytes_min: int = 1) -> bytes:
    encoded = bytearray()
    while raw >= 128 or len(encoded) + 1 < bytes_min:
        encoded.append(128 + raw % 128)
        raw //= 128
    encoded.append(raw)
    return bytes(encoded)


def record(
    timestamp: bytes = b"\0", offset: bytes = b"\0", key: bytes = b"\1", value: bytes = b"\1", headers: bytes = b"\0"
) -> bytes:
    """Join encoded fields, and put the right length in front."""
    fields = b"\0" + timestamp + offset + key + value + headers
    return varint(2 * len(fields)) + fields


def generated(rng: random.Random) -> tuple[bytes, int]:
    """Return a payload and its declared number of records. About half are malformed."""

    def number(raw: int) -> bytes:
        if rng.random() < 0.015:
            raw = rng.choice(EDGES)
        return varint(raw, rng.randint(2, 11) if rng.random() < 0.015 else 1)

    def content() -> bytes:
        size = rng.choice([0, 1, 5, 36, 63, 64, 200, 8192] if rng.random() < 0.2 else [0, 1, 5])
        return number(2 * size) + rng.randbytes(size)

    def nullable() -> bytes:
        return number(1) if rng.random() < 0.2 else content()

    count = rng.randint(1, 5)
    payload = bytearray()
    for index in range(count):
        timestamp = number(rng.getrandbits(rng.choice([0, 0, 2, 8, 15, 64])))
        headers = [content() + nullable() for _ in range(rng.choice([0, 0, 1, 3]))]
        payload += record(timestamp, number(2 * index), nullable(), nullable(), number(2 * len(headers)) + b"".join(headers))
    at = rng.randrange(len(payload))
    match rng.randrange(14):
        case 0:
            del payload[at:]
        case 1:
            payload[at] = rng.randrange(256)
        case 2:
            payload[at : at + 1] = varint(rng.choice(EDGES))
        case 3:
            count = rng.choice([-(2**31), -1, 0, count - 1, count + 1, 2**31 - 1])
    return bytes(payload), count


def observed(form: ModuleType, payload: bytes | memoryview, count: int, work_max: int, *, lists: bool) -> list[object]:
    """Return all that a caller can see of a walk: each step's work and summary, the records, and last the error or None."""
    walk = form.RecordWalk(payload, count)
    seen: list[object] = []
    records: list[object] = []
    problem = None
    while not walk.is_done and problem is None:
        try:
            seen.append(walk.advance(work_max, records if lists else None))
        except InvalidRecord as error:
            problem = error.message
        seen += [getattr(walk, name) for name in SUMMARY]
    seen += [getattr(listed, name) for listed in records for name in record_walk.WalkedRecord.__slots__]
    return [*seen, problem]


@pytest.mark.parametrize(
    "cases", [500, pytest.param(10_000, marks=pytest.mark.ci), pytest.param(300_000, marks=pytest.mark.soak)]
)
def test_both_forms_agree_on_generated_and_damaged_payloads(compiled_walk: ModuleType, cases: int) -> None:
    rng = random.Random(random.getrandbits(64))
    valid = 0
    for _ in range(cases):
        payload, count = generated(rng)
        # Reading past the end of this view would find bytes that can complete a record.
        view = memoryview(payload + bytes(20))[: len(payload)]
        arguments = (rng.choice([payload, view]), count, rng.choice([1, 3, 1000]))
        lists = rng.random() < 0.5
        expected = observed(record_walk, *arguments, lists=lists)
        assert observed(compiled_walk, *arguments, lists=lists) == expected, (payload, count)
        valid += expected[-1] is None
    assert 0.3 < valid / cases < 0.7


@pytest.mark.parametrize(("raw", "delta"), [(1, -1), (128, 64), (2**32, 2**31), (2**64 - 2, 2**63 - 1), (2**64 - 1, -(2**63))])
def test_a_timestamp_delta_may_use_all_64_bits(each_form: ModuleType, raw: int, delta: int) -> None:
    walk = each_form.RecordWalk(record(timestamp=varint(raw)), 1)
    walk.advance(1, None)
    assert walk.first_timestamp_delta == walk.min_timestamp_delta == walk.max_timestamp_delta == delta


@pytest.mark.parametrize(
    ("payload", "cause"),
    [
        (b"", "the batch ends before it does"),
        (record(timestamp=varint(2**64)), "longer than 10 bytes or 64 bits"),
        (record(timestamp=varint(0, bytes_min=11)), "longer than 10 bytes or 64 bits"),
        (record(offset=varint(0, bytes_min=6)), "longer than 5 bytes"),
        # With 32 bits, these three would be taken for 0.
        (record(key=varint(2**33)), "the batch ends before it does"),
        (record(value=varint(2**33)), "the batch ends before it does"),
        (record(headers=varint(2**33)), "declares 4294967296 headers"),
        (record(headers=varint(1)), "declares -1 headers"),
        (record(headers=b"\2\1\1"), "a header has no key"),
        (record(headers=b"\2\0\2v")[:-1], "the batch ends before it does"),
        (varint(13) + record()[1:], "declared length of -7 bytes"),
        (record() + b"\0", "have 7 bytes, and the batch has 8"),
    ],
)
def test_a_malformed_record_is_refused_with_its_cause(each_form: ModuleType, payload: bytes, cause: str) -> None:
    with pytest.raises(InvalidRecord, match=cause):
        each_form.RecordWalk(payload, 1).advance(1, None)
