"""Turns plain values, which JSON can hold, into the messages of one version, and messages back into plain values.

A struct is a dict, a UUID is its text, and bytes are Latin-1 text. Record batches are declared here like any other struct, so
that their header fields are changed and compared as the fields of a request are.
"""

import struct
import uuid
from collections.abc import Iterator
from typing import Any

from tinykraft.server.api_table import TABLE
from tinykraft_wire.protocol.message import Struct
from tinykraft_wire.protocol.types import Field, array, blob, int8, int16, int32, int64
from tinykraft_wire.record.compression import compress, decompress
from tinykraft_wire.record.crc import crc32c
from tinykraft_wire.record.varint import read_varint, write_varint

APIS = {api.title: api for api in TABLE}
Values = dict[str, Any]

CODEC_MASK, CODECS, TRANSACTIONAL = 0x07, range(5), 0x10
BEFORE_CHECKSUM, AFTER_CHECKSUM = struct.Struct(">qiibI"), struct.Struct(">hiqqqhii")
# A batch's length counts neither its base offset nor the length itself.
UNCOUNTED_BYTES = 12
BASE_OFFSET_BYTES = 8
SOME_TIME_MS = 1_700_000_000_000


class Header(Struct):
    key: bytes | None = blob(nullable="0+")
    value: bytes | None = blob(nullable="0+")


class Record(Struct):
    offset_delta: int = int32()
    timestamp_delta: int = int64()
    key: bytes | None = blob(nullable="0+")
    value: bytes | None = blob(nullable="0+")
    headers: list[Header] = array(Header)


class Batch(Struct):
    base_offset: int = int64()
    leader_epoch: int = int32(default=-1)
    magic: int = int8(default=2)
    checksum_error: int = int8()  # It is added to the correct checksum.
    attributes: int = int16()
    last_offset_delta: int = int32()
    base_timestamp: int = int64()
    max_timestamp: int = int64()
    producer_id: int = int64(default=-1)
    producer_epoch: int = int16(default=-1)
    base_sequence: int = int32(default=-1)
    count: int = int32()
    records: list[Record] = array(Record)


def batch(count: int, timestamp: int = SOME_TIME_MS, **header: Any) -> Values:
    """Return a valid batch whose records are 10 ms apart."""
    records = [{"offset_delta": i, "timestamp_delta": 10 * i, "key": f"k{i}", "value": "v"} for i in range(count)]
    times = {"base_timestamp": timestamp, "max_timestamp": timestamp + 10 * (count - 1)}
    return {"count": count, "last_offset_delta": count - 1, "records": records, **times, **header}


def fields(cls: type[Struct], version: int) -> list[Field]:
    return [field for field in cls.FIELDS if version in field.versions]


def inner(field: Field) -> Any:
    """Return the type of a field's elements, or its own type if it is no list: a struct class, or a scalar type's name."""
    return Batch if field.kind == "records" else field.element or field.kind


def completed(cls: type[Struct], values: Values, version: int) -> Values:
    """Return a copy with exactly the fields of this version, so that one dict can describe a request for all versions."""
    unknown = values.keys() - {field.name for field in cls.FIELDS}
    assert not unknown, f"{cls.__name__} has no fields {unknown}"
    result = {}
    for field in fields(cls, version):
        value, kind = values.get(field.name), inner(field)
        if value is None and (field.name not in values or version not in field.nullable):
            value = _plain(field.kind, field.default_value(), version)
        if isinstance(value, list):
            value = [element if isinstance(kind, str) else completed(kind, element, version) for element in value]
        result[field.name] = completed(kind, value, version) if isinstance(value, dict) else value
    return result


def leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield every scalar with its path, such as `topics.partitions.error_code`."""
    if isinstance(value, dict):
        for name, part in value.items():
            yield from leaves(part, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for element in value:
            yield from leaves(element, path)
    else:
        yield path, value


def find(values: Values, *names: str) -> list[Any]:
    """Return the values of the fields with one of these names, at any depth."""
    return [value for path, value in leaves(values) if path.rpartition(".")[2] in names]


def errors(answer: Values) -> list[int]:
    return [value for path, value in leaves(answer) if path.endswith("error_code") and value]


def succeeded(answer: Values) -> bool:
    return "outcome" not in answer and not errors(answer)


def to_message(cls: type[Struct], values: Values) -> Any:
    return cls(**{field.name: _typed(field, values[field.name]) for field in cls.FIELDS if field.name in values})


def to_values(message: Struct, version: int) -> Values:
    declared = fields(type(message), version)
    return {f.name: _plain(f.element or f.kind, getattr(message, f.name), version) for f in declared}


def _typed(field: Field, value: Any) -> Any:
    kind = inner(field)
    if value is None:
        return None
    if field.kind == "records":
        return b"".join(map(_packed, value))
    if isinstance(value, list):
        return [_typed(field, element) for element in value]
    if isinstance(value, dict):
        return to_message(kind, value)
    return uuid.UUID(value) if kind == "uuid" else value.encode("latin-1") if kind == "bytes" else value


def _plain(kind: Any, value: Any, version: int) -> Any:
    if value is None:
        return None
    if kind == "records":
        return list(_unpacked(bytes(value)))
    if isinstance(value, list):
        return [_plain(kind, element, version) for element in value]
    if isinstance(value, Struct):
        return to_values(value, version)
    return str(value) if kind == "uuid" else bytes(value).decode("latin-1") if kind == "bytes" else value


def _packed(values: Values) -> bytes:
    """Serialize a batch as it is described, however wrong that is. The project's own builder makes only valid ones."""
    body = bytearray()
    for record in values["records"]:
        data = bytearray(1)
        write_varint(data, record["timestamp_delta"])
        write_varint(data, record["offset_delta"])
        _write_key_and_value(data, record)
        headers = record.get("headers", [])
        write_varint(data, len(headers))
        for record_header in headers:
            _write_key_and_value(data, record_header)
        write_varint(body, len(data))
        body += data
    codec = values["attributes"] & CODEC_MASK
    header = AFTER_CHECKSUM.pack(*(values[field.name] for field in Batch.FIELDS[4:-1]))
    checked = header + bytes(compress(codec, body) if codec and codec in CODECS else body)
    length = BEFORE_CHECKSUM.size - UNCOUNTED_BYTES + len(checked)
    checksum = (crc32c(checked) + values["checksum_error"]) % 2**32
    return BEFORE_CHECKSUM.pack(values["base_offset"], length, values["leader_epoch"], values["magic"], checksum) + checked


def _write_key_and_value(data: bytearray, values: Values) -> None:
    for text in (values["key"], values["value"]):
        write_varint(data, -1 if text is None else len(text))
        data += (text or "").encode("latin-1")


def _unpacked(data: bytes) -> Iterator[Values]:
    """Yield the whole batches, and the size of a last one that is cut. Its bytes can hold times and ids, which must differ."""
    while data:
        length = int.from_bytes(data[BASE_OFFSET_BYTES:UNCOUNTED_BYTES], "big")
        if len(data) < UNCOUNTED_BYTES + length:
            yield {"cut_bytes": len(data), "cut_offset_and_length": data[:UNCOUNTED_BYTES].hex()}
            return
        base_offset, _, leader_epoch, magic, checksum = BEFORE_CHECKSUM.unpack_from(data)
        checked, data = data[BEFORE_CHECKSUM.size : UNCOUNTED_BYTES + length], data[UNCOUNTED_BYTES + length :]
        header = AFTER_CHECKSUM.unpack_from(checked)
        try:
            records = list(_records(header[0] & CODEC_MASK, checked[AFTER_CHECKSUM.size :]))
        except Exception:  # noqa: BLE001 - each codec has its own errors
            records = None
        parts = (base_offset, leader_epoch, magic, int(checksum != crc32c(checked)), *header, records)
        yield {field.name: part for field, part in zip(Batch.FIELDS, parts, strict=True)}


def _records(codec: int, packed: bytes) -> Iterator[Values]:
    data, end = bytes(decompress(codec, packed)) if codec else packed, 0
    while end < len(data):
        length, position = read_varint(data, end)
        end, record = position + length, {}
        record["timestamp_delta"], position = read_varint(data, position + 1)
        record["offset_delta"], position = read_varint(data, position)
        for name in ("key", "value"):
            length, position = read_varint(data, position)
            record[name] = None if length < 0 else data[position : position + length].decode("latin-1")
            position += max(length, 0)
        if data[position:end] != b"\0":
            record["encoded_headers"] = data[position:end].hex()
        yield record
