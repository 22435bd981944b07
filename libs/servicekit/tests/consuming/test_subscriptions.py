"""Tests which dead letter topics the group `shop` reads, given its subscription."""

import pytest
from servicekit.consuming.subscriptions import is_unwanted_dead_letter_topic


@pytest.mark.parametrize(
    ("topic", "subscription", "is_read"),
    [
        ("orders.eu", ["^orders.*"], True),
        ("orders.shop.dlt", ["^orders.*"], False),
        ("orders.other.dlt", ["^orders.*"], False),
        ("orders.other.dlt", ["^orders.*", r"^bills.*\.dlt"], False),
        ("orders.other.dlt", [r"^orders.*\.dlt"], True),
        ("orders.other.dlt.shop.dlt", [r"^orders.*\.dlt"], False),
        ("orders.shop.dlt", ["^orders.*", "orders.shop.dlt"], True),
    ],
)
def test_dead_letters_are_read_only_on_request(topic, subscription, is_read):
    assert is_unwanted_dead_letter_topic(topic, "shop", subscription) != is_read
