"""Browser tests of the console without a board, for groups and topics with awkward names."""

import pytest
from browser.visitor import Visitor
from confluent_kafka import Consumer, Producer, TopicPartition
from playwright.sync_api import expect
from standalone_console import standalone_console
from tinykraft.testing import BrokerThread

TOPIC, LONG_GROUP = "t" * 242, "g" * 242
GROUPS = (".", "..", "a/../b", LONG_GROUP, "two\nlines")  # In the order of the list.


@pytest.fixture(scope="module")
def origin():
    with BrokerThread() as broker:
        config = {"bootstrap.servers": broker.bootstrap_servers}
        producer = Producer(config)
        producer.produce(TOPIC, b"{}", partition=0)
        assert producer.flush(60) == 0
        for group in GROUPS:
            consumer = Consumer(config | {"group.id": group})
            consumer.commit(offsets=[TopicPartition(TOPIC, 0, 0)], asynchronous=False)
            consumer.close()
        with standalone_console(broker.bootstrap_servers) as (origin, _):
            yield origin


def test_link_of_every_group_opens_its_page_with_a_chart(chromium, origin):
    with Visitor(chromium, origin, language="en") as visitor:
        for index, group in enumerate(GROUPS):
            page = visitor.open("/console/groups")
            with page.expect_response("**/console/history?*") as history:
                page.locator(".rows th a").nth(index).click()
            expect(page.locator("h1")).to_have_text(group)
            assert history.value.json()["points"][-1]["lag"] == 1


def test_long_names_leave_room_for_the_other_columns(chromium, origin):
    with Visitor(chromium, origin, language="en") as visitor:
        page = visitor.open("/console/groups")
        assert page.locator(".rows th a", has_text=LONG_GROUP).bounding_box()["width"] < 1280 / 3
        end_offset = visitor.open("/console").locator(".map th.end").bounding_box()
        assert end_offset["x"] + end_offset["width"] < 1280
