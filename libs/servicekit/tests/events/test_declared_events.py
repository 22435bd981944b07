"""An event that a project declares with `EventType` is checked when it is published, and reaches its handlers as its class."""

import copy
import enum
import json
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from decimal import Decimal
from typing import Annotated, Any, NotRequired, TypedDict
from uuid import UUID

import msgspec
import pydantic
import pytest
from django.db import transaction
from django.utils.safestring import mark_safe
from django.utils.translation import gettext_lazy
from jsonschema import Draft7Validator
from servicekit import asyncapi
from servicekit.envelope import KINDS, BadEvent, EventType, decode, encode
from servicekit.events.declaring import DECLARED
from servicekit.inbox import Record, decoders, decodes, handles, handling, plain_json
from servicekit.outbox import NewEvent, publish
from servicekit.outbox.models import OutboxEvent
from servicekit.testing import deliver, published

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


class Size(enum.Enum):
    SMALL = "s"


class LineDict(TypedDict):
    count: Annotated[int, msgspec.Meta(ge=1)]
    size: Size
    note: NotRequired[str]


class OrderDict(TypedDict):
    number: UUID
    price: Decimal
    at: datetime
    lines: list[LineDict]
    coupon: NotRequired[str | None]


@dataclass
class LineClass:
    count: Annotated[int, msgspec.Meta(ge=1)]
    size: Size
    note: str = ""


@dataclass(frozen=True, slots=True)
class OrderClass:
    number: UUID
    price: Decimal
    at: datetime
    lines: list[LineClass]
    coupon: str | None = None


class LineModel(pydantic.BaseModel, extra="forbid", strict=True):
    count: int = pydantic.Field(ge=1)
    size: Size
    note: str = ""


class OrderModel(pydantic.BaseModel):
    number: UUID
    price: Decimal
    at: datetime
    lines: list[LineModel]
    coupon: str | None = None


@dataclass
class OrderOfModels:
    number: UUID
    price: Decimal
    at: datetime
    lines: list[LineModel]
    coupon: str | None = None


@dataclass
class Item:
    name: str


NUMBER, AT = UUID(int=10), datetime(2027, 1, 2, 3, 4, 5, 678901, UTC)
LINE = {"count": 2, "size": "s", "note": ""}
SENT = {"number": str(NUMBER), "price": "1.50", "at": "2027-01-02T03:04:05.678901Z", "lines": [LINE], "coupon": None}
CLASSES = {OrderDict: LineDict, OrderClass: LineClass, OrderModel: LineModel, OrderOfModels: LineModel}


@pytest.fixture(autouse=True)
def nothing_declared(monkeypatch):
    monkeypatch.setattr(handling, "_handlers", {})
    monkeypatch.setattr(handling, "_topics", set())
    monkeypatch.setattr(decoders, "_decoders", {})
    before = dict(DECLARED)
    yield
    DECLARED.clear()
    DECLARED.update(before)


@pytest.fixture(params=CLASSES)
def placed(request) -> EventType:
    return EventType("order.placed", request.param, topic="orders", key="number")


@pytest.fixture
def order(placed) -> Any:
    (order_class,) = placed.data_types
    lines = [CLASSES[order_class](count=2, size=Size.SMALL, note="")]
    return order_class(number=NUMBER, price=Decimal("1.50"), at=AT, lines=lines, coupon=None)


def sent(event: NewEvent) -> dict[str, Any]:
    """Publish the event, and return what its row has."""
    with transaction.atomic():
        publish(event)
    return json.loads(bytes(OutboxEvent.objects.latest("id").value))


def received(event_type: EventType, event: Any) -> Any:
    events = []
    handles(event_type)(events.append)
    deliver(event)
    return events[0]


def foreign(data: object, **attributes: object) -> Record:
    """Another producer's event, with only the attributes that CloudEvents requires, and without a key."""
    event = {"specversion": "1.0", "id": "1", "source": "till", "type": "order.placed", "data": data}
    return Record("orders", json.dumps(event | attributes))


@pytest.mark.parametrize("bare", [False, True])
def test_the_declaration_gives_the_topic_the_key_and_the_class(placed, order, bare):
    assert sent(placed.event(order, bare=bare))["data"] == SENT
    (event,) = published(placed)
    assert (event.topic, event.subject, event.aggregate, event.data) == ("orders", str(NUMBER), None, order)
    assert copy.deepcopy(received(placed, event).data) == order
    assert decode(encode(event)).data == order
    assert placed not in KINDS


@pytest.mark.parametrize(
    ("data", "name"),
    [
        (SENT | {"cupon": "x"}, "data.cupon"),
        ({name.replace("price", "prise"): value for name, value in SENT.items()}, "data.prise"),
        ({name: value for name, value in SENT.items() if name != "price"}, "data.price"),
        ({name: value for name, value in SENT.items() if name != "number"}, "data.number"),
        (SENT | {"price": "much"}, "data.price"),
        (SENT | {"coupon": 5}, "data.coupon"),
        (SENT | {"coupon": object()}, "data.coupon"),
        (SENT | {"lines": [LINE, LINE | {"count": 0}]}, "data.lines.1.count"),
        (SENT | {"lines": [LINE | {"size": "xl"}]}, "data.lines.0.size"),
        (SENT | {"lines": [LINE | {"noet": "x"}]}, "data.lines.0.noet"),
        (SENT | {"lines": [{"count": 1}]}, "data.lines.0.size"),
        (Item("tea"), "data"),
    ],
)
def test_publishing_names_the_wrong_field(placed, data, name):
    with pytest.raises(BadEvent, match=f"declared by .*{placed.data_types[0].__name__}$") as raised:
        sent(NewEvent("order.placed", NUMBER, data))
    assert raised.value.field == name
    assert published() == []


def test_an_instance_is_checked_too(placed, order):
    if isinstance(order, dict):
        order["lines"][0]["count"] = "two"
    else:
        order.lines[0].count = "two"
    with pytest.raises(BadEvent, match=r"^data\.lines\.0\.count: "):
        sent(placed.event(order))


def test_an_object_in_place_of_its_id_is_named():
    named = EventType("item.named", Item, topic="items", key="name")
    with pytest.raises(BadEvent, match=r"^data\.name: .*found OutboxEvent"):
        named.event(Item(OutboxEvent()))


def test_djangos_texts_are_strings(placed):
    data = sent(placed.event(SENT | {"coupon": gettext_lazy("tea"), "lines": [LINE | {"note": mark_safe("<b>")}]}))["data"]
    assert (data["coupon"], data["lines"][0]["note"]) == ("tea", "<b>")


def test_a_subject_that_is_not_the_key_is_refused(placed, order):
    with pytest.raises(BadEvent, match=r"^subject: the data's number"):
        sent(NewEvent(placed, 7, order))


@pytest.mark.parametrize(("value", "subject"), [(0, "0"), ("a b", "a b"), (Size.SMALL, "s"), (None, None), ("", None)])
def test_any_field_with_a_value_can_be_the_key(value, subject):
    keyed = EventType("order.keyed", TypedDict("Keyed", {"by": type(value)}), topic="orders", key="by")
    if subject is None:
        with pytest.raises(BadEvent, match=r"^data\.by: the key needs"):
            keyed.event({"by": value})
    else:
        assert sent(keyed.event({"by": value}))["subject"] == subject


def test_another_producer_may_add_fields_and_needs_none_of_our_attributes(placed, order):
    assert received(placed, foreign(SENT | {"new": 1, "lines": [LINE | {"new": 1}]})).data == order


@pytest.mark.parametrize(
    ("record", "name"),
    [(foreign(SENT | {"at": "soon"}), "data.at"), (foreign("tea"), "data"), (foreign(SENT, dataversion=2), "dataversion")],
)
def test_invalid_or_newer_data_becomes_a_dead_letter_and_does_not_stop_the_worker(placed, record, name):
    with pytest.raises(BadEvent) as raised:
        received(placed, record)
    assert raised.value.field == name


def test_what_a_decoder_returns_is_converted(placed, order):
    decodes("orders")(lambda record: plain_json(record, type=placed))
    assert received(placed, Record("orders", json.dumps(SENT))).data == order


def test_a_bare_event_keeps_its_version_through_a_decoder():
    named = EventType(
        "item.named", Item, topic="items", key="name", older=[Item], upcasters=[lambda old: Item(f"old {old.name}")]
    )
    decodes("items")(plain_json)
    assert received(named, named.event(Item("tea"), bare=True)).data == Item("tea")
    assert received(named, named.event(Item("tea"), bare=True, dataversion=1)).data == Item("old tea")


def test_bytes_and_tombstones_are_not_checked():
    named = EventType("item.named", Item, topic="items", key="name")
    sent(NewEvent(named, "tea", b"tea", bare=True))
    sent(NewEvent(named, "tea", None, tombstone=True))
    payload, tombstone = published(named)
    decodes("items")(lambda record: record.event(None, Item(record.value.decode())))
    assert received(named, payload).data == Item("tea")
    assert received(named, tombstone).is_tombstone


def test_a_model_is_sent_under_its_aliases():
    class Aliased(pydantic.BaseModel):
        order_id: int = pydantic.Field(alias="orderId")
        item: str = pydantic.Field(validation_alias="sku")

        @pydantic.computed_field
        def label(self) -> str:
            return self.item.upper()

    aliased, data = EventType("order.placed", Aliased, topic="orders", key="order_id"), Aliased(orderId=7, sku="tea")
    for given in (data, {"orderId": 7, "sku": "tea"}):
        event = sent(aliased.event(given))
        assert (event["subject"], event["data"]) == ("7", {"orderId": 7, "item": "tea"})
    assert [event.data for event in published()] == [data, data]
    assert Draft7Validator(aliased.schema(1)).is_valid(event["data"])


def test_an_alias_that_no_consumer_could_read_is_refused():
    class Lossy(pydantic.BaseModel):
        order: int
        note: str = pydantic.Field("", serialization_alias="remark")

    with pytest.raises(BadEvent, match=r"^data\.remark: "):
        sent(EventType("order.placed", Lossy, topic="orders", key="order").event(Lossy(order=7, note="urgent")))


class Tags(TypedDict):
    title: str
    tags: list[str]


class Tagged(pydantic.BaseModel):
    name: str
    tags: list[str]


def tag(old: Item) -> Tags:
    return {"title": old.name, "tags": []}


def add_a_tag(old: Tags) -> Tagged:
    old["tags"].append("upcast")
    return Tagged(name=old["title"], tags=old["tags"])


def test_each_version_is_upcast_once_however_often_it_is_read():
    named = EventType("item.named", Tagged, topic="items", key="name", older=[Item, Tags], upcasters=[tag, add_a_tag])
    expected = Tagged(name="tea", tags=["upcast"])
    events = [
        named.event(Item("tea"), dataversion=1),
        named.event({"title": "tea", "tags": []}, dataversion=2),
        named.event(expected),
    ]
    assert [sent(event)["dataversion"] for event in events] == [1, 2, 3]
    for event in [*published(), *published()]:
        assert (event.subject, event.dataversion, event.data) == ("tea", 3, expected)
        assert received(named, replace(event, id=str(id(event)))).data == expected
    decodes("items")(lambda record: record.event(named, expected))
    assert received(named, Record("items", b"x")).data == expected


def test_a_name_has_one_declaration():
    for _ in range(2):
        EventType("item.named", Item, topic="items", key="name")
    for data, topic in [(Tagged, "items"), (Item, "things")]:
        with pytest.raises(
            ValueError, match=f"item.named is declared twice: with .*Item on 'items'.*{data.__name__} on '{topic}'"
        ):
            EventType("item.named", data, topic=topic, key="name")


@pytest.mark.parametrize(
    ("data", "arguments", "message"),
    [
        (Item, {"key": "nmae"}, "must be a field of .*Item, found 'nmae'"),
        (Item, {"older": [Item]}, "one function in `upcasters`"),
        (dict, {}, "a TypedDict, a dataclass or a Pydantic model is needed"),
        (Item("tea"), {}, "a TypedDict, a dataclass or a Pydantic model is needed"),
        (TypedDict("Odd", {"name": complex}), {}, "complex.*which JSON cannot hold"),
    ],
)
def test_a_wrong_declaration_is_refused_at_once(data, arguments, message):
    with pytest.raises((TypeError, ValueError), match=message):
        EventType("item.named", data, **{"topic": "items", "key": "name"} | arguments)
    assert "item.named" not in DECLARED


def test_the_asyncapi_document_describes_what_is_sent(placed, order):
    payload = asyncapi.document([placed], "Shop")["channels"]["orders"]["messages"]["order.placed.v1"]["payload"]
    event, validator = sent(placed.event(order)), Draft7Validator(payload)
    validator.validate(event)
    validator.validate(event | {"data": SENT | {"new": 1, "lines": [LINE | {"new": 1}]}})
    assert not validator.is_valid(event | {"data": SENT | {"lines": [LINE | {"size": "xl"}]}})


@dataclass
class Part:
    name: str
    place: tuple[int, str]
    parts: "list[Part]" = field(default_factory=list)


def test_the_asyncapi_document_describes_a_class_that_contains_itself():
    built = EventType("urn:part/built", Part, topic="parts", key="name")
    document = asyncapi.document([built], "Shop")
    (message,) = document["channels"]["parts"]["messages"].values()
    validator = Draft7Validator(message["payload"] | {"components": document["components"]})
    event = sent(built.event(Part("a", (1, "x"), [Part("b", (2, "y"), [Part("c", (3, "z"))])])))
    validator.validate(event)
    event["data"]["parts"][0]["parts"][0]["place"] = ["z", 3]
    assert not validator.is_valid(event)
