"""Decodes a frame (the bytes of one request) into a Kafka request, and checks that its listener serves the API and version."""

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


def read_request(frame: Buffer, listener_name: str, listener_kind: str) -> Received:
    """Decode a request. Raises MalformedMessage unless the listener serves it; ApiVersions is served in any version (KIP-511)."""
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
    head = encode_response_header(correlation_id, key, flexible=flexible)
    # Bytes after the message are ignored, as in Kafka: librdkafka sends some after a Metadata request for all topics.
    body = codec.decode_prefix(api.request, version, frame, position)[0] if supported else api.request()
    counted_as = api.title
    if isinstance(body, FetchRequest):
        is_follower = max(body.replica_id, body.replica_state.replica_id) >= 0  # The field moved in version 15.
        counted_as = FETCH_FOLLOWER if is_follower else FETCH_CONSUMER
    return Received(api, version, header.client_id, body, counted_as, head, response_version)


def _not_served(what: str, frame: Buffer) -> NotServed:
    try:
        header, _ = decode_request_header(frame, None)
    except MalformedMessage:
        return NotServed(what)
    return NotServed(f"{what}; asked by {client_named(header.client_id)}")
