"""Decides which records match a search of the console.

A search compares only what its reader may see (`contents`), because a match would reveal a hidden text letter by letter. For the
same reason the raw bytes are no prefilter for the public: the response time would then depend on a hidden text.
"""

import json
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from servicekit.rest.normalizing import TooManyMarks, nfc
from tinykraft_wire.record.records import Record

from board_web.kafka.console import contents
from board_web.kafka.console.formatting import parse_json

TYPE_HEADER = "ce_type"  # Where CloudEvents' binary mode has the type.
# A run is decoded as a whole, because an emoji is a pair of escapes.
_JSON_ESCAPES = re.compile(r'(?:\\u[0-9a-fA-F]{4}|\\["\\/bfnrt])++')


@dataclass(frozen=True)
class Criteria:
    """What a record must have: the whole key, the whole type, a part of its text, and a timestamp. Empty ones match all."""

    key: str = ""
    type: str = ""
    text: str = ""
    from_ms: int | None = None
    before_ms: int | None = None


def matches(criteria: Criteria, topic: str, records: Sequence[Record], *, for_staff: bool) -> list[bool]:
    """Return whether each record matches. Raises Unavailable if a service cannot tell what is public."""
    needs_contents = bool(criteria.key or criteria.type or criteria.text)
    if needs_contents and not for_staff:
        return _public_matches(criteria, topic, records)
    return [_has_time_and_key(criteria, record) and _has_type_and_text(criteria, record) for record in records]


def _public_matches(criteria: Criteria, topic: str, records: Sequence[Record]) -> list[bool]:
    events = {}  # By the record's place in `records`. The time, key and type of every event are public.
    for place, record in enumerate(records):
        event = contents.event_of(topic, record)
        if event is not None and _has_time_and_key(criteria, record) and criteria.type in ("", event.type):
            events[place] = event
    places = set(events)
    if criteria.text:
        texts = zip(events, contents.public_texts(list(events.values())), strict=True)
        places = {place for place, text in texts if _contains(text or events[place].subject, criteria.text)}
    return [place in places for place in range(len(records))]


def _has_time_and_key(criteria: Criteria, record: Record) -> bool:
    if criteria.from_ms is not None and record.timestamp < criteria.from_ms:
        return False
    if criteria.before_ms is not None and record.timestamp >= criteria.before_ms:
        return False
    if not criteria.key:
        return True
    if record.key is None:
        return False
    is_same_in_hex = criteria.key.replace(" ", "").lower() == f"0x{record.key.hex()}"
    return is_same_in_hex or _composed(_decoded(record.key)) == _composed(criteria.key)


def _has_type_and_text(criteria: Criteria, record: Record) -> bool:
    if criteria.type and not _has_type(record, criteria.type):
        return False
    if not criteria.text:
        return True
    headers = (f"{name}\n{_decoded(value)}" for name, value in record.headers)
    return _contains("\n".join((_decoded(record.key), _decoded(record.value), *headers)), criteria.text)


def _has_type(record: Record, wanted: str) -> bool:
    """The record need not be a valid event, so that dead letters and other programs' events are found too."""
    fields = parse_json(record.value or b"")
    return (isinstance(fields, dict) and fields.get("type") == wanted) or (TYPE_HEADER, wanted.encode()) in record.headers


def _contains(text: str, wanted: str) -> bool:
    wanted_spellings = _spellings(wanted)
    return any(part in whole for whole in _spellings(text) for part in wanted_spellings)


def _spellings(text: str) -> set[str]:
    """Return the text for comparing: as it is, and with its JSON escapes decoded."""
    unescaped = _JSON_ESCAPES.sub(lambda run: json.loads(f'"{run[0]}"'), text)
    # The console shows a space after a field's name, and people copy what they see.
    return {_composed(spelling).casefold().replace('": ', '":') for spelling in {text, unescaped}}


def _composed(text: str) -> str:
    with suppress(TooManyMarks):
        return nfc(text)
    return text


def _decoded(data: bytes | None) -> str:
    return (data or b"").decode(errors="surrogateescape")  # Invalid bytes then equal no character that can be typed.
