"""Property tests of the uniform and range assignors of consumer groups, for any subscriptions and previous assignments.

An assignment maps topic ids to sets of partitions, and `counts` maps them to partition counts. A member is `Subscriber(topics,
previous_assignment, instance_id)`; one with an instance id is static. An assignor is a generator that yields after
`WORK_PER_STEP` units of work, so that it never blocks the event loop. `finish` runs it to its end.
"""

from collections import Counter
from uuid import UUID

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tinykraft.clock.slices import finish
from tinykraft.group.assignors import ASSIGNORS, WORK_PER_STEP, Subscriber

TOPICS = A, B, C, D = [UUID(int=number) for number in range(1, 5)]
subscriptions = st.frozensets(st.sampled_from(TOPICS))


@st.composite
def groups(draw, *, alike=False):
    """Generate (members, partition counts). With `alike`, all members have the same subscription.

    Previous assignments may include deleted partitions, and topics that the member has unsubscribed from.
    """
    counts = draw(st.dictionaries(st.sampled_from(TOPICS), st.integers(1, 12)))
    names = [f"m{number}" for number in range(draw(st.integers(1, 7)))]
    targets = {name: {} for name in names}
    for topic in TOPICS:
        for partition, owner in enumerate(draw(st.lists(st.sampled_from([None, *names]), max_size=14))):
            if owner:
                targets[owner][topic] = targets[owner].get(topic, frozenset()) | {partition}
    common = draw(subscriptions)
    return {name: Subscriber(common if alike else draw(subscriptions), targets[name]) for name in names}, counts


def assign(name, members, counts):
    return finish(ASSIGNORS[name](members, counts))


def flat(assignment):
    """Return an assignment as a set of (topic, partition) pairs."""
    return {(topic, partition) for topic, partitions in assignment.items() for partition in partitions}


@pytest.mark.full
@pytest.mark.parametrize("name", ASSIGNORS)
@settings(max_examples=40)
@given(groups())
def test_every_subscribed_partition_goes_to_one_of_its_subscribers(name, group):
    members, counts = group
    result = assign(name, members, counts)
    wanted = {topic for member in members.values() for topic in member.topics}
    assert Counter(partition for assignment in result.values() for partition in flat(assignment)) == {
        (topic, partition): 1 for topic in wanted for partition in range(counts.get(topic, 0))
    }
    assert result.keys() == members.keys()
    assert all(result[member_id].keys() <= members[member_id].topics and all(result[member_id].values()) for member_id in members)


@pytest.mark.full
@pytest.mark.parametrize("name", ASSIGNORS)
@settings(max_examples=40)
@given(groups())
def test_the_order_of_the_input_does_not_matter_and_a_second_run_changes_nothing(name, group):
    members, counts = group
    result = assign(name, members, counts)
    backwards = {
        member_id: members[member_id]._replace(assignment=dict(reversed(members[member_id].assignment.items())))
        for member_id in reversed(members)
    }
    assert assign(name, backwards, dict(reversed(counts.items()))) == result
    again = assign(name, {member_id: members[member_id]._replace(assignment=result[member_id]) for member_id in members}, counts)
    assert all(again[member_id] is result[member_id] for member_id in members)


@pytest.mark.ci
@settings(max_examples=40)
@given(groups())
def test_uniform_leaves_no_partition_that_could_go_to_a_member_with_two_fewer(group):
    members, counts = group
    result = assign("uniform", members, counts)
    loads = {member_id: len(flat(result[member_id])) for member_id in members}
    for giver in members:
        for taker in members:
            assert loads[giver] - loads[taker] <= 1 or not result[giver].keys() & members[taker].topics


@pytest.mark.full
@settings(max_examples=40)
@given(groups(alike=True))
def test_uniform_moves_as_few_as_possible_between_equal_subscriptions(group):
    members, counts = group
    result = assign("uniform", members, counts)
    everything = {partition for assignment in result.values() for partition in flat(assignment)}
    per_member, extra = divmod(len(everything), len(members))
    had = sorted((len(flat(member.assignment) & everything) for member in members.values()), reverse=True)
    # Each member can keep at most its fair share. The `extra` partitions go to the members that had the most.
    could_stay = sum(min(count, per_member + (number < extra)) for number, count in enumerate(had))
    assert sum(len(flat(result[member_id]) & flat(members[member_id].assignment)) for member_id in members) == could_stay


def test_uniform_shares_each_topic_with_a_newcomer():
    both = frozenset({A, B})
    everything = {A: frozenset(range(4)), B: frozenset(range(4))}
    result = assign("uniform", {"old": Subscriber(both, everything), "new": Subscriber(both, {})}, {A: 4, B: 4})
    assert result == {"old": {A: {0, 1}, B: {0, 1}}, "new": {A: {2, 3}, B: {2, 3}}}


def test_ranges_line_up_across_topics_and_static_members_come_first():
    both = frozenset({A, B})
    members = {"a": Subscriber(both, {}), "b": Subscriber(both, {}, "two"), "c": Subscriber(both | {C}, {}, "one")}
    assert assign("range", members, {A: 5, B: 5, C: 2}) == {
        "c": {A: {0, 1}, B: {0, 1}, C: {0, 1}},
        "b": {A: {2, 3}, B: {2, 3}},
        "a": {A: {4}, B: {4}},
    }


@pytest.mark.parametrize("name", ASSIGNORS)
def test_a_large_group_takes_many_steps_and_their_number_is_linear(name):
    topics = frozenset(UUID(int=number) for number in range(1, 201))
    members = {f"m{number}": Subscriber(topics, {}) for number in range(500)}
    steps = sum(1 for _ in ASSIGNORS[name](members, dict.fromkeys(topics, 50)))
    assert 10_000 / WORK_PER_STEP <= steps <= 5 * 10_000 / WORK_PER_STEP


@pytest.mark.parametrize("name", ASSIGNORS)
def test_group_without_members_gets_an_empty_assignment(name):
    assert assign(name, {}, {A: 3}) == {}


def test_uniform_balances_again_when_one_topic_has_unbalanced_another():
    """The third member can only relieve the second, which only then can relieve the first. Neighbours differ by one at most."""
    six = frozenset(range(6))
    members = {
        "first": Subscriber(frozenset({A}), {A: six}),
        "second": Subscriber(frozenset({A, B}), {B: six}),
        "third": Subscriber(frozenset({B}), {}),
    }
    assert [len(flat(target)) for target in assign("uniform", members, {A: 6, B: 6}).values()] == [5, 4, 3]


@pytest.mark.parametrize("name", ASSIGNORS)
@pytest.mark.parametrize(("members", "partitions"), [(60, 60), (60, 1)])
def test_many_members_are_assigned_in_steps(name, members, partitions, monkeypatch):
    monkeypatch.setattr("tinykraft.group.assignors.WORK_PER_STEP", 10)
    steps = ASSIGNORS[name]({str(number): Subscriber(frozenset({A}), {}) for number in range(members)}, {A: partitions})
    assert 6 <= len(list(steps)) <= 48


def test_moving_partitions_between_members_takes_steps_too(monkeypatch):
    monkeypatch.setattr("tinykraft.group.assignors.WORK_PER_STEP", 10)

    def steps(first, second):
        members = {"first": Subscriber(frozenset({A}), {A: first}), "second": Subscriber(frozenset({A}), {A: second})}
        return len(list(ASSIGNORS["uniform"](members, {A: 1000})))

    balanced, skewed = steps(frozenset(range(500)), frozenset(range(500, 1000))), steps(frozenset(range(1000)), frozenset())
    assert skewed - balanced >= 40
