"""Decodes a frame (the bytes of one request) into a Kafka request, and checks that its listener serves the API and version."""

from dataclasses import dataclass
from typing import NamedTuple

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.headers import decode_request_header, encode_response_header, peek_api
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.fetch import FetchRequest
from tinykraft_wire.protocol.types import Buffer

from tinykraft.server.api_table import BY_KEY, Api
from tinykraft.server.missing import NotServed, client_named

# Kafka has separate metrics for the fetches of consumers and of followers.
FETCH_CONSUMER, FETCH_FOLLOWER = "FetchConsumer", "FetchFollower"
# The size limit of requests other than Produce. Decoded, they take many times their size in memory, and none needs more.
OTHER_REQUEST_BYTES_MAX = 8 * 1024 * 1024
# A connection remembers its last header up to this size. The client id and tagged fields could make one much larger.
REMEMBERED_BYTES_MAX = 512
# Where a request's header has its correlation id. The API key and version come before it, and the client id after it.
CORRELATION_START, CORRELATION_END = 4, 8


class Received(NamedTuple):
    """A decoded request, with the header and version for its response."""

    api: Api
    version: int
    client_id: str | None
    body: Request
    # The request's name in the metrics.
    counted_as: str
    response_header: bytes
    response_version: int


@dataclass(slots=True)
class _Header:
    """A request header that was decoded and checked, apart from its correlation id."""

    api: Api
    version: int
    client_id: str | None
    response_version: int
    # The header's size, and its bytes before and after the correlation id.
    size: int
    start: bytes
    end: bytes
    # What follows the correlation id in the header of the response.
    response_end: bytes


class RequestReader:
    """Decodes the requests of one connection. Most have the header of the one before, which is then not decoded again."""

    __slots__ = ("_last", "_listener_kind", "_listener_name")

    def __init__(self, listener_name: str, listener_kind: str) -> None:
        self._listener_name = listener_name
        self._listener_kind = listener_kind
        self._last: _Header | None = None

    def read(self, frame: Buffer) -> tuple[Api, int, str | None, Request, str, bytes, int]:
        """Do what `read_request` does, and return the fields of `Received`."""
        header = self._last
        sent = b"" if header is None or len(frame) > OTHER_REQUEST_BYTES_MAX else bytes(frame[: header.size])
        if header is None or sent[:CORRELATION_START] != header.start or sent[CORRELATION_END:] != header.end:
            header = _read_header(frame, self._listener_name, self._listener_kind)
            self._last = header if header.size <= REMEMBERED_BYTES_MAX else None
            sent = bytes(frame[:CORRELATION_END])
        api, version = header.api, header.version
        # Bytes after the message are ignored, as in Kafka: librdkafka sends some after a Metadata request for all topics.
        is_supported = version == header.response_version
        body = codec.decode_prefix(api.request, version, frame, header.size)[0] if is_supported else api.request()
        if type(body) is FetchRequest:
            is_follower = body.replica_id >= 0 or body.replica_state.replica_id >= 0  # The field moved in version 15.
            counted_as = FETCH_FOLLOWER if is_follower else FETCH_CONSUMER
        else:
            counted_as = api.title
        response_header = sent[CORRELATION_START:CORRELATION_END] + header.response_end
        return api, version, header.client_id, body, counted_as, response_header, header.response_version


def read_request(frame: Buffer, listener_name: str, listener_kind: str) -> Received:
    """Decode a request. Raises MalformedMessage unless the listener serves it; ApiVersions is served in any version (KIP-511)."""
    return Received(*RequestReader(listener_name, listener_kind).read(frame))


def _read_header(frame: Buffer, listener_name: str, listener_kind: str) -> _Header:
    key, version, correlation_id = peek_api(frame)
    api = BY_KEY.get(key)
    if api is None or listener_kind not in api.listeners:
        name = next((f" ({api_key.name})" for api_key in ApiKey if api_key == key), "")
        raise _not_served(f"API key {key} is not served on listener {listener_name}{name}", frame)
    if key != ApiKey.PRODUCE and len(frame) > OTHER_REQUEST_BYTES_MAX:
        raise MalformedMessage(f"a request of API key {key} has {len(frame)} bytes, more than {OTHER_REQUEST_BYTES_MAX}")
    supported = api.first <= version <= api.last
    if not supported and key != ApiKey.API_VERSIONS:
        raise _not_served(f"version {version} of {api.key.name} is not supported; supported are {api.first} to {api.last}", frame)
    header, position = decode_request_header(frame, api.flexible_from if supported else None)
    response_version = version if supported else 0  # An unknown version of ApiVersions is answered in version 0.
    flexible = api.flexible_from is not None and response_version >= api.flexible_from  # With tagged fields (KIP-482).
    response_end = encode_response_header(correlation_id, key, flexible=flexible)[CORRELATION_END - CORRELATION_START :]
    start, end = bytes(frame[:CORRELATION_START]), bytes(frame[CORRELATION_END:position])
    return _Header(api, version, header.client_id, response_version, position, start, end, response_end)


def _not_served(what: str, frame: Buffer) -> NotServed:
    try:
        header, _ = decode_request_header(frame, None)
    except MalformedMessage:
        return NotServed(what)
    return NotServed(f"{what}; asked by {client_named(header.client_id)}")
