"""The AsyncAPI document describes what is really published. tests/e2e/test_asyncapi_parser.py checks its syntax."""

import json
from dataclasses import replace

import pytest
from board_events import asyncapi
from board_events.catalog import CATALOG
from jsonschema import Draft7Validator
from servicekit.envelope import decode, encode


@pytest.mark.parametrize("event_type", CATALOG)
def test_an_encoded_event_matches_exactly_one_message_of_its_topic(event_type: str) -> None:
    kind = CATALOG[event_type]
    messages = asyncapi.document()["channels"][kind.topic]["messages"]
    message = messages[f"{event_type}.v{kind.versions[-1]}"]
    assert message["examples"], "add a sample of this event to libs/events/src/board_events/samples"
    sample = decode(json.dumps(message["examples"][0]["payload"]).encode())
    event = json.loads(encode(replace(sample, causationid="1", republished=sample.time, traceparent="a trace")))
    assert event.keys() == message["payload"]["properties"].keys()
    event["data"]["field_of_a_later_release"] = 1
    assert [other for other in messages.values() if Draft7Validator(other["payload"]).is_valid(event)] == [message]
    del event["data"][kind.key]
    assert not Draft7Validator(message["payload"]).is_valid(event)
