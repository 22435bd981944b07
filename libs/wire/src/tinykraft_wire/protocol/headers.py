"""Encodes and decodes the headers of Kafka's requests and responses.

A request header carries a client id with a two-byte length in every version. Version 2 ("flexible") adds tagged fields.
ApiVersions always has response header 0, because the client does not know yet which versions the broker supports (KIP-511).
"""

import struct
from typing import NamedTuple

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.compiler import LongNumber, MalformedMessage, read_uvarint
from tinykraft_wire.protocol.types import Buffer

_FIXED = struct.Struct(">hhih")  # API key, API version, correlation id, length of the client id
_PREFIX = struct.Struct(">hhi")
_CORRELATION = struct.Struct(">i")


class RequestHeader(NamedTuple):
    """The header of every request."""

    api_key: int
    api_version: int
    correlation_id: int
    client_id: str | None


def decode_request_header(frame: Buffer, flexible_from: int | None) -> tuple[RequestHeader, int]:
    """Decode a request header, and return it with the position of the body. Raises MalformedMessage if it is invalid.

    `flexible_from` is the API's first version with tagged fields, or None if it has none.
    """
    try:
        api_key, api_version, correlation_id, length = _FIXED.unpack_from(frame)
        position = _FIXED.size
        client_id = None
        if length >= 0:
            if length > len(frame) - position:
                raise MalformedMessage(f"RequestHeader.client_id: its length {length} is more than the bytes left")
            client_id = str(frame[position : position + length], "utf-8")
            position += length
        elif length != -1:
            raise MalformedMessage(f"RequestHeader.client_id: its length {length} is negative")
        if flexible_from is not None and api_version >= flexible_from:
            position = _skip_tagged(frame, position) if frame[position] else position + 1
    except LongNumber as error:
        raise MalformedMessage(f"RequestHeader: {error}") from error
    except (struct.error, IndexError) as error:
        raise MalformedMessage("RequestHeader: the frame is truncated") from error
    except UnicodeDecodeError as error:
        raise MalformedMessage("RequestHeader.client_id: not valid UTF-8") from error
    return RequestHeader(api_key, api_version, correlation_id, client_id), position


def peek_api(frame: Buffer) -> tuple[int, int, int]:
    """Return the API key, version and correlation id of a frame. Raises MalformedMessage if it is too short."""
    if len(frame) < _PREFIX.size:
        raise MalformedMessage(f"RequestHeader: the frame has {len(frame)} bytes, at least {_FIXED.size} are needed")
    key, version, correlation_id = _PREFIX.unpack_from(frame)
    return key, version, correlation_id


def _skip_tagged(frame: Buffer, position: int) -> int:
    count, position = read_uvarint(frame, position)
    if count > len(frame) - position:
        raise MalformedMessage("RequestHeader: more tagged fields than bytes")
    for _ in range(count):
        _, position = read_uvarint(frame, position)
        size, position = read_uvarint(frame, position)
        if size > len(frame) - position:
            raise MalformedMessage("RequestHeader: a tagged field is longer than the frame")
        position += size
    return position


def encode_request_header(header: RequestHeader, *, flexible: bool) -> bytearray:
    client_id = header.client_id.encode() if header.client_id is not None else b""
    length = len(client_id) if header.client_id is not None else -1
    out = bytearray(_FIXED.pack(header.api_key, header.api_version, header.correlation_id, length))
    out += client_id
    if flexible:
        out.append(0)  # no tagged fields
    return out


def encode_response_header(correlation_id: int, api_key: int, *, flexible: bool) -> bytes:
    """Encode a response header: version 1, with no tagged fields set, for flexible responses, and version 0 otherwise."""
    header = _CORRELATION.pack(correlation_id)
    return header + b"\0" if flexible and api_key != ApiKey.API_VERSIONS else header


def response_header_size(api_key: int, *, flexible: bool) -> int:
    """Return the size of a response header, provided that the broker sends no tagged fields in it."""
    return _CORRELATION.size + (1 if flexible and api_key != ApiKey.API_VERSIONS else 0)
