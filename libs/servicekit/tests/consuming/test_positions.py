"""Tests the types that a consumer shares with the store of its positions (offsets)."""

import dataclasses

import pytest
from servicekit.consuming.positions import DependencyDown, PositionMoved, Step


def test_step_is_immutable() -> None:
    step = Step("article-topic", 1, 5, 6)  # Advances the position of partition 1 from offset 5 to 6.
    with pytest.raises(dataclasses.FrozenInstanceError):
        step.next = 9  # type: ignore[misc]


def test_position_moved_and_dependency_down_are_unrelated_exceptions() -> None:
    """PositionMoved means that the stored offset is not the expected one, and DependencyDown that the store is unreachable.

    The consumer seeks after the first and waits after the second, so neither may be caught as the other.
    """
    assert not issubclass(PositionMoved, DependencyDown)
    assert not issubclass(DependencyDown, PositionMoved)
