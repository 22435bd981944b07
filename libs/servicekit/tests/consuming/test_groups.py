"""A `ConsumerGroup` collects a service's handlers, and refuses one that would never be called."""

from typing import TypedDict

import pytest
from django.core.exceptions import ImproperlyConfigured
from servicekit.consuming import ConsumerGroup
from servicekit.envelope import EventType
from servicekit.inbox import InboxGroup
from servicekit.projections import Change, DocumentProjection, live_store


class Order(TypedDict):
    order_id: str


SENT = EventType("invoice.sent", Order, topic="orders", key="order_id")
PAID = EventType("invoice.paid", Order, topic="orders", key="order_id")


def test_a_handler_may_take_several_types_and_a_type_has_one_handler() -> None:
    group = ConsumerGroup("shop", topics=["orders"])

    @group.handles(SENT)
    @group.handles(PAID)
    def changed(document, event):
        return document

    with pytest.raises(ValueError, match=r"the group shop has a handler for invoice\.paid already"):
        group.handles(PAID)(lambda document, event: {})
    assert group.handlers == {"invoice.sent": changed, "invoice.paid": changed}


@pytest.mark.parametrize("group_class", [ConsumerGroup, InboxGroup])
def test_an_event_of_another_topic_is_refused(group_class) -> None:
    with pytest.raises(ValueError, match="is on orders, which the group shop does not read; add it"):
        group_class("shop", topics=["parcels"]).handles(SENT)


def test_a_bare_name_is_refused() -> None:
    with pytest.raises(TypeError, match="pass an EventType"):
        ConsumerGroup("shop", topics=["orders"]).handles("invoice.sent")


def test_a_projection_needs_a_group() -> None:
    with pytest.raises(TypeError, match="missing 1 required keyword-only argument: 'group'"):
        DocumentProjection(1, {}, Change)
    with pytest.raises(TypeError, match=r"`group` must be a ConsumerGroup\(name, topics\), found None"):
        DocumentProjection(1, {}, Change, group=None)


def test_a_service_without_a_projection_is_told_where_to_declare_it() -> None:
    with pytest.raises(ImproperlyConfigured, match="set `projection` of its AppConfig"):
        live_store()
