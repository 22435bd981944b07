"""Tests the polling helper `wait_until`."""

from unittest.mock import Mock

from servicekit.waiting import wait_until


def test_polling_ends_as_soon_as_the_condition_holds() -> None:
    condition = Mock(side_effect=[False, False, True])
    assert wait_until(condition, 60, 0)
    assert condition.call_count == 3


def test_condition_is_checked_once_even_if_the_timeout_has_expired() -> None:
    assert wait_until(lambda: True, -1, 60)
    assert not wait_until(lambda: False, -1, 60)
