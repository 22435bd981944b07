"""Runs the decoders of docs/inbox.md on records as their real producers write them."""

import json
import re
from pathlib import Path
from unittest.mock import Mock

import pytest
from servicekit.inbox import Record, decoders, handles, handling
from servicekit.testing import deliver

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
GUIDE = Path(__file__).resolve().parents[4] / "docs/inbox.md"


@pytest.fixture(autouse=True)
def no_consumers(monkeypatch):
    monkeypatch.setattr(handling, "_handlers", {})
    monkeypatch.setattr(decoders, "_decoders", {})


def run(text, **names):
    """Run the guide's only block of Python that has this text, and return its variables."""
    (block,) = [block for block in re.findall(r"```python\n(.*?)```", GUIDE.read_text("utf-8"), re.DOTALL) if text in block]
    exec(block, names)
    return names


def test_plain_json_and_tombstones():
    parcel = Mock()
    run("def decode_order", Parcel=parcel)
    run("def forget", Parcel=parcel)
    for _ in range(2):
        run("# A tombstone.", deliver=deliver)
    parcel.objects.create.assert_called_once_with(order="7", item="tea")
    assert parcel.objects.filter.call_args_list == [((), {"order": "7"})] * 2


@pytest.mark.full
def test_avro(settings):
    from confluent_kafka.schema_registry.avro import AvroSerializer
    from confluent_kafka.serialization import MessageField, SerializationContext

    settings.SCHEMA_REGISTRY_URL, handled = "mock://", []
    registry = run("def decode_payment")["registry"]
    handles("payment.made", topic="payments")(handled.append)
    fields = [{"name": "event_id", "type": "long"}, {"name": "cents", "type": "int"}]
    serialize = AvroSerializer(registry, json.dumps({"type": "record", "name": "Payment", "fields": fields}))
    value = serialize({"event_id": 1, "cents": 250}, SerializationContext("payments", MessageField.VALUE))
    for _ in range(2):
        deliver(Record("payments", value, b"7"))
    assert [(event.id, event.subject, event.data["cents"]) for event in handled] == [("1", "7", 250)]


@pytest.mark.parametrize("value", ['{"item": "tea"}', json.dumps('{"item": "tea"}')], ids=["expanded", "quoted"])
def test_debeziums_outbox_router(value):
    run("def decode_routed")
    handled = []
    handles("OrderCreated", topic="outbox.event.Order")(handled.append)
    headers = {"id": b"406c07f3-26f0-4eea-a50c-109940064b8f", "eventType": b"OrderCreated"}
    for _ in range(2):
        deliver(Record("outbox.event.Order", value, b"7", headers))
    assert [(event.id.encode(), event.subject, event.data) for event in handled] == [(headers["id"], "7", {"item": "tea"})]
