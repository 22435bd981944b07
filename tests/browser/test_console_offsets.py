"""Browser test of the console's diagram, and of a group's status and chart, with a user's own consumer."""

import re

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from playwright.sync_api import expect
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
TOPIC, GROUP = "my-orders", "my team/billing"
CHART = "Chart.getChart('chart')"


@pytest.fixture
def config(board):
    """Yield the clients' configuration. TOPIC exists meanwhile, and GROUP has committed its offset 0."""
    config = {"bootstrap.servers": board.bootstrap_servers}
    admin = AdminClient(config)
    admin.create_topics([NewTopic(TOPIC, 1, 3)])[TOPIC].result(60)
    produce(config, 1)  # All replicas have the record, so every broker knows the topic.
    consumer = Consumer(config | {"group.id": GROUP})
    consumer.commit(offsets=[TopicPartition(TOPIC, 0, 0)], asynchronous=False)
    consumer.close()
    yield config
    admin.delete_consumer_groups([GROUP])[GROUP].result(60)
    admin.delete_topics([TOPIC])[TOPIC].result(60)
    wait_until(lambda: f'data-key="group {GROUP}"' not in board.page("/console"), "a diagram without the group")


def produce(config, count):
    producer = Producer(config | {"enable.idempotence": True})
    for _ in range(count):
        producer.produce(TOPIC, b"{}")
    assert producer.flush(60) == 0


def test_own_group_appears_and_its_lag_is_drawn_and_explained(config, visitor):
    """The fixtures end in reverse order, so the page is closed before its group is deleted."""
    page = visitor(language="en").open("/console")
    log = page.locator(f'.flow [data-key="{TOPIC}"] .flow-log')
    expect(log).to_contain_text("−1")
    near_the_end = log.locator("circle").bounding_box()["x"]
    produce(config, 99)
    expect(log).to_contain_text("−100")
    wait_until(lambda: log.locator("circle").bounding_box()["x"] < near_the_end - 30, "a wider gap")

    page.locator(".flow-box", has_text=GROUP).click()
    expect(page.locator(".group-status")).to_have_text(re.compile("No members: .* the lag of 100 "))
    page.wait_for_load_state()
    page.get_by_label("Time range").select_option("60")
    page.get_by_label("Partition", exact=True).select_option(f"{TOPIC}-0")
    wait_until(lambda: page.evaluate(f"{CHART}.scales.x.max - {CHART}.scales.x.min") == 60_000, "the range of a minute")

    def values_on_hover():
        x = page.evaluate(f"{CHART}.chartArea.right") - 2
        page.locator("#chart").hover(position={"x": x, "y": 100})
        return page.evaluate(f"{CHART}.tooltip.body?.flatMap(part => part.lines)")

    wait_until(lambda: values_on_hover() == ["Committed: 0", "End offset: 100", "Lag: 100"], "the values on hover")


def test_staff_find_a_group_on_a_phones_first_screen_and_skip_its_record(config, visitor, board):
    staff = visitor(language="en", width=360)
    board.must("staff", staff.join())
    page = staff.open("/console")
    box = page.locator(".flow-box", has_text=GROUP)
    expect(box).to_be_in_viewport(ratio=0.99)
    box.click()
    page.get_by_role("link", name="Reset offsets").click()
    page.get_by_label("Partitions", exact=True).select_option(f"{TOPIC}:0")
    page.get_by_label("Reset to").select_option("skip")
    staff.press("Preview")
    staff.press("Skip this record")
    expect(page.locator("[data-live=positions] [data-label=Committed]")).to_have_text("1")
