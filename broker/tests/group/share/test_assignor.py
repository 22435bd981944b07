"""Property tests of the assignor of share groups: its invariants hold after any sequence of joins, leaves and topic changes.

In a share group (KIP-932), several members may read the same partition. An assignment, or target, maps topic ids to sets of
partitions. `Subscriber(topics, previous_assignment)` is a member. The assignor is a generator, which `finish` runs to its end.
"""

from collections import Counter
from itertools import product
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tinykraft.clock.slices import finish
from tinykraft.group.assignors import Assignment, Subscriber
from tinykraft.group.share.assignor import assign_simply

A, B = UUID(int=1), UUID(int=2)
SIZES = st.fixed_dictionaries({A: st.integers(0, 7), B: st.integers(0, 3)})  # Partition counts by topic.
TOPICS = st.sampled_from([frozenset({A}), frozenset({B}), frozenset({A, B}), frozenset()])
EQUAL_SUBSCRIBERS = st.sets(st.sampled_from("abcdefghijklm")).map(lambda ids: dict.fromkeys(ids, frozenset({A, B})))
MEMBERS = EQUAL_SUBSCRIBERS | st.dictionaries(st.sampled_from("abcdefghijklm"), TOPICS)


def assign(members: dict[str, frozenset[UUID]], sizes: dict[UUID, int], old: dict[str, Assignment]) -> dict[str, Assignment]:
    """Return the new assignment of each member, from the subscriptions, the partition counts and the previous assignments."""
    return finish(assign_simply({name: Subscriber(topics, old.get(name, {})) for name, topics in members.items()}, sizes))


@pytest.mark.full
@given(st.lists(st.tuples(MEMBERS, SIZES), max_size=4))
def test_partitions_are_shared_by_just_enough_members_to_leave_none_idle(history: list[tuple[dict, dict]]) -> None:
    targets: dict[str, Assignment] = {}
    for members, sizes in history:
        targets = assign(members, sizes, targets)
        assert all(targets[name].keys() <= topics for name, topics in members.items())
        # If all members subscribe to both topics, these are balanced together. Otherwise each topic is balanced separately.
        for pool in [{A, B}] if set(members.values()) == {frozenset({A, B})} else [{A}, {B}]:
            partitions = [(topic, index) for topic in pool for index in range(sizes[topic])]
            held = [[(t, i) for t in pool for i in targets[name].get(t, ())] for name in members if pool <= members[name]]
            # The members per partition, rounded up.
            sharing = -(-len(held) // len(partitions)) if partitions else 0
            assert Counter(partition for assigned in held for partition in assigned) == Counter(
                dict.fromkeys(partitions, sharing)
            )
            assert max(map(len, held), default=0) - min(map(len, held), default=0) <= 1
        again = assign(dict(reversed(members.items())), sizes, targets)
        assert all(again[name] is targets[name] for name in members)


def test_a_new_member_takes_only_what_evens_the_group_out() -> None:
    members = dict.fromkeys("abc", frozenset({A}))
    before = assign(members, {A: 12}, {})
    after = assign(members | {"d": frozenset({A})}, {A: 12}, before)
    assert all(after[name][A] < before[name][A] for name in members)


def test_every_way_to_own_three_partitions_ends_evenly_shared_among_four_members() -> None:
    """From such previous assignments, a member may be offered a partition that it has already, and must trade with another."""
    earlier = [{A: frozenset(owned)} for owned in ((), (0,), (1, 2), (2, 3))]
    for targets in product(earlier, repeat=4):
        result = assign(dict.fromkeys("abcd", frozenset({A})), {A: 3}, dict(zip("abcd", targets, strict=True)))
        assert Counter(index for target in result.values() for index in target[A]) == dict.fromkeys(range(3), 2)
        assert sorted(len(target[A]) for target in result.values()) == [1, 1, 2, 2]


def test_members_with_equal_subscriptions_are_balanced_across_topics() -> None:
    result = assign(dict.fromkeys("ab", frozenset({A, B, UUID(int=3)})), {A: 1, B: 1}, {})
    assert result == {"a": {A: {0}}, "b": {B: {0}}}
