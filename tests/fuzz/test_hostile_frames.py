"""Fuzz tests of a running broker: it must survive malformed frames, keep serving, and keep its memory bounded.

For every API and version, the tests send a valid frame cut at every byte, frames with seeded damage, and boundary values. Most
requests name topics that exist. After each test a new client must be served, and the log must have no traceback, which shows that
every connection was closed on purpose.

`generate` makes a request in a style: "plain" has random values, and "lowest", "highest" and "defaults" have boundary values.
`mutate` damages bytes, and `framed` prefixes their length. `send_each` sends each payload on its own connection and returns the
bytes received, which `answers_in` splits into responses. `decode_answer` raises on a malformed response.
"""

import random
from collections.abc import Iterator
from uuid import UUID

import pytest
from repeats import soak_after
from sample_messages import STRING_BYTES_MAX, generate, mutate, request_frame, structs_within
from tinykraft.server.api_table import BROKER, Api, served_on
from tinykraft.testing import BrokerProcess
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.codec import encode
from tinykraft_wire.protocol.message import Request

from .hostile import answers_in, assert_serves, create_topics, decode_answer, framed, resident_bytes, send_each

pytestmark = pytest.mark.timeout(600)
MUTATIONS_PER_VERSION = soak_after(1, [40, 300])
MUTATIONS_OF_BODY_PER_VERSION = soak_after(1, [15, 80])
SAMPLES_PER_VERSION = 20
# How much larger than at its start the broker may be, whatever was sent.
GROWTH_BYTES_MAX = 150 * 2**20
APIS = served_on(BROKER)
# These APIs are not aimed at existing topics, which the other tests need.
DESTRUCTIVE = frozenset({ApiKey.DELETE_TOPICS, ApiKey.CREATE_PARTITIONS})
TOPIC_FIELDS = ("topic", "name", "topic_name")
PARTITION_FIELDS = ("index", "partition", "partition_index")
# Settings that keep requests from waiting for other members or filling the disk.
OVERRIDES = {"offsets.topic.num.partitions": "1", "log.index.size.max.bytes": "4096"}


@pytest.fixture(scope="module")
def broker() -> Iterator[BrokerProcess]:
    with BrokerProcess(OVERRIDES) as running:
        assert_serves(running)
        yield running


@pytest.fixture(scope="module")
def size_at_start(broker: BrokerProcess) -> int:
    return resident_bytes(broker.pid)


@pytest.fixture(autouse=True)
def unharmed(broker: BrokerProcess, size_at_start: int) -> Iterator[None]:
    """After each test, assert that the broker still serves, has not grown too much, and has logged no traceback."""
    before = len(broker.log_path.read_text())
    yield
    assert_serves(broker)
    assert resident_bytes(broker.pid) - size_at_start < GROWTH_BYTES_MAX
    written = broker.log_path.read_text()[before:]
    assert "Traceback" not in written, written[written.index("Traceback") :][:3000]


def versions(api: Api) -> range:
    return range(api.first, api.last + 1)


@pytest.fixture(scope="module")
def topics(broker: BrokerProcess) -> dict[str, UUID]:
    """Topics that exist, and their ids."""
    return create_topics(broker, "article-topic", "a")


def good_request(api: Api, version: int, seed: object, topics: dict[str, UUID], style: str = "plain") -> Request:
    rng = random.Random(f"{api.key} {version} {seed}")
    request: Request = generate(api.request, version, rng, style)
    if style == "plain" and api.key not in DESTRUCTIVE:
        aim(request, version, rng, topics)
    return request


def aim(request: Request, version: int, rng: random.Random, topics: dict[str, UUID]) -> None:
    """Make most topics and partitions of the request existing ones, so that it gets past the "unknown topic" check."""
    for part in structs_within(request, version):
        name = rng.choice(sorted(topics))
        values = {"topic_id": topics[name], **dict.fromkeys(TOPIC_FIELDS, name), **dict.fromkeys(PARTITION_FIELDS, 0)}
        for field in part.FIELDS:
            if field.name in values and isinstance(getattr(part, field.name), type(values[field.name])) and rng.random() < 0.8:
                setattr(part, field.name, values[field.name])


def sample(api: Api, version: int, seed: object, topics: dict[str, UUID], style: str = "plain") -> bytes:
    """Return an encoded valid request, without its length prefix."""
    client_id = "c" * STRING_BYTES_MAX if style == "highest" else "sample"
    return request_frame(good_request(api, version, seed, topics, style), version, client_id=client_id)


@pytest.mark.parametrize("api", APIS, ids=lambda api: api.key.name)
def test_request_truncated_at_any_byte_gets_no_response(broker: BrokerProcess, topics: dict[str, UUID], api: Api) -> None:
    """The length prefix matches the truncated frame, so the broker has to notice while decoding."""
    for version in versions(api):
        frame = sample(api, version, 0, topics)
        answers = send_each(broker.port, [framed(frame[:end]) for end in range(len(frame))])
        assert answers == [b""] * len(frame), version


@pytest.mark.parametrize("api", APIS, ids=lambda api: api.key.name)
@pytest.mark.parametrize("mutations", MUTATIONS_PER_VERSION)
def test_damaged_frame_gets_at_most_one_response(
    broker: BrokerProcess, topics: dict[str, UUID], api: Api, mutations: int
) -> None:
    """Flipped bits, wrong lengths, huge counts, missing and doubled parts, in header and body."""
    for version in versions(api):
        rng = random.Random(f"{api.key} {version} {mutations}")
        frames = [sample(api, version, number, topics) for number in range(SAMPLES_PER_VERSION)]
        damaged = [framed(mutate(rng.choice(frames), rng)) for _ in range(mutations)]
        for answer in send_each(broker.port, damaged):
            assert len(answers_in(answer)) <= 1


@pytest.mark.parametrize("api", APIS, ids=lambda api: api.key.name)
@pytest.mark.parametrize("mutations", MUTATIONS_OF_BODY_PER_VERSION)
def test_damaged_body_gets_a_well_formed_response_or_none(
    broker: BrokerProcess, topics: dict[str, UUID], api: Api, mutations: int
) -> None:
    for version in versions(api):
        rng = random.Random(f"body {api.key} {version} {mutations}")
        frames = []
        for number in range(mutations):
            request = good_request(api, version, number, topics)
            frame = request_frame(request, version)
            body = sum(len(part) for part in encode(request, version))
            frames.append(framed(frame[: len(frame) - body] + mutate(frame[len(frame) - body :], rng)))
        for answer in send_each(broker.port, frames):
            for response in answers_in(answer):
                assert response[:4] == b"\0\0\0\x07", "the response must have the request's correlation id, 7"
                decode_answer(api.request, version, response)


@pytest.mark.parametrize("api", APIS, ids=lambda api: api.key.name)
def test_requests_with_boundary_values_get_well_formed_responses(
    broker: BrokerProcess, topics: dict[str, UUID], api: Api
) -> None:
    """Well-formed requests with the least and greatest numbers, no and very long strings, nulls, unknown ids."""
    for version in versions(api):
        frames = [framed(sample(api, version, 0, topics, style)) for style in ("lowest", "highest", "defaults")]
        frames += [framed(sample(api, version, number, topics)) for number in range(SAMPLES_PER_VERSION)]
        for answer in send_each(broker.port, frames):
            for response in answers_in(answer):
                decode_answer(api.request, version, response)


@pytest.mark.parametrize(
    "payload",
    [
        pytest.param(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", id="http"),
        pytest.param(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + bytes(100), id="tls"),
        pytest.param(bytes(10_000), id="zeros"),
        pytest.param(b"\xff" * 10_000, id="ones"),
        pytest.param(framed(b"x" * 100, -1), id="a negative length"),
        pytest.param(framed(b"x" * 100, 2**31 - 1), id="the greatest length"),
        pytest.param(framed(b"x" * 7), id="less than a header"),
        pytest.param(framed(b"\x7f\xff\x00\x00\x00\x00\x00\x01\xff\xff"), id="an unknown API"),
        pytest.param(framed(b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"), id="negative numbers"),
        pytest.param(framed(b"\x00\x34\x00\x00\x00\x00\x00\x01\xff\xff\x00"), id="an API of controllers"),
        pytest.param(framed(b"\x00\x01\x00\x03\x00\x00\x00\x01\xff\xff"), id="a version that is gone"),
    ],
)
@pytest.mark.quick
def test_payload_that_is_not_a_request_gets_no_response(broker: BrokerProcess, payload: bytes) -> None:
    assert send_each(broker.port, [payload] * 20) == [b""] * 20


def test_broker_survives_random_bytes(broker: BrokerProcess) -> None:
    rng = random.Random(1)
    payloads = [rng.randbytes(rng.randrange(1, 300)) for _ in range(2000)]
    payloads += [framed(rng.randbytes(rng.randrange(8, 300))) for _ in range(2000)]
    send_each(broker.port, payloads)
