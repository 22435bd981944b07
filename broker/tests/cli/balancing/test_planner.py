"""Tests the replica planner. Small clusters are compared with an exhaustive search, and large ones with known bounds.

`plan(brokers, partitions)` evens out replicas and preferred leaders (first replicas) for `rebalance` and `decommission`. It
returns {(topic, index): new replicas} for the partitions that change. A copy is a replica that a broker has to fetch anew. A
fenced broker is down; a cordoned one keeps its replicas but gets no new ones.
"""

from collections import Counter
from collections.abc import Iterable
from itertools import combinations
from random import Random

import pytest
from repeats import soak_after
from tinykraft.cli.balancing.planner import Assignment, Broker, Partition, plan
from tinykraft.cli.failures import Failure

SEEDS = soak_after(1, range(20))  # All seeds but the first run only in the soak tier.


def brokers_in(racks: str) -> list[Broker]:
    """Return a broker for each letter, with ids from 1 and the letter as its rack. A dash means no rack."""
    return [Broker(number, None if rack == "-" else rack) for number, rack in enumerate(racks, 1)]


def striped(topic: str, count: int, factor: int, brokers: int, size: int = 0) -> list[Partition]:
    """Return `count` partitions with `factor` replicas each, assigned round-robin to the brokers 1 to `brokers`."""
    return [Partition(topic, index, tuple((index + n) % brokers + 1 for n in range(factor)), size) for index in range(count)]


def scattered(random: Random, count: int, brokers: int, factors: list[int]) -> list[Partition]:
    """Return `count` random partitions on up to `brokers` brokers, each with a replication factor from `factors`."""
    ids = range(1, random.randint(max(factors), brokers) + 1)
    return [
        Partition(random.choice("xyz"), index, tuple(random.sample(ids, random.choice(factors))), random.randrange(1000))
        for index in range(count)
    ]


def applied(partitions: list[Partition], targets: Assignment) -> list[Partition]:
    """Return the partitions as they are after the plan `targets`."""
    return [partition._replace(replicas=targets.get(partition.key, partition.replicas)) for partition in partitions]


def counts(partitions: Iterable[Partition], brokers: list[Broker], first: int | None = None) -> list[int]:
    """Return the number of replicas on each broker; with `first=1`, the number of preferred leaders."""
    found = Counter(broker for partition in partitions for broker in partition.replicas[:first])
    return [found[broker.id] for broker in brokers]


def sizes(partitions: list[Partition], brokers: list[Broker]) -> list[int]:
    return [sum(partition.size for partition in partitions if broker.id in partition.replicas) for broker in brokers]


def spread(numbers: list[int]) -> int:
    return max(numbers) - min(numbers)


def copies(before: list[Partition], after: list[Partition]) -> int:
    """Return the number of replicas that must be copied to a new broker."""
    return sum(len(set(new.replicas) - set(old.replicas)) for old, new in zip(before, after, strict=True))


def in_most_racks(brokers: list[Broker], factor: int, keep: set[int]) -> list[set[int]]:
    """Return every set of `factor` broker ids that includes `keep` and spans as many racks as possible."""
    options = [option for option in combinations(brokers, factor) if keep <= {broker.id for broker in option}]
    racks = [len({broker.rack or broker.id for broker in option}) for option in options]
    return [{broker.id for broker in option} for option, count in zip(options, racks, strict=True) if count == max(racks)]


def assert_optimal(brokers: list[Broker], before: list[Partition], after: list[Partition], choices: list[list[set[int]]]) -> None:
    """Assert that no other assignment is more even than `after`, or as even with fewer copies.

    `choices` has the allowed replica sets of each partition. The sum of the squared replica counts measures unevenness.
    """
    # Dynamic programming over the partitions: maps the replica counts of all brokers to the fewest copies that reach them.
    cheapest = {(0,) * len(brokers): 0}
    for old, new, options in zip(before, after, choices, strict=True):
        assert set(new.replicas) in options
        earlier, cheapest = cheapest, {}
        for loads, cost in earlier.items():
            for option in options:
                key = tuple(load + (broker.id in option) for load, broker in zip(loads, brokers, strict=True))
                total = cost + len(option - set(old.replicas))
                cheapest[key] = min(total, cheapest.get(key, total))
    best = min((sum(load**2 for load in loads), cost) for loads, cost in cheapest.items())
    assert (sum(load**2 for load in counts(after, brokers)), copies(before, after)) == best


@pytest.mark.ci
@pytest.mark.parametrize("seed", SEEDS)
def test_no_assignment_is_more_even_or_needs_fewer_copies(seed: int) -> None:
    random = Random(seed)
    for _ in range(150):
        brokers = brokers_in("".join(random.choices(random.choice(["-", "ab", "abc", "ab-"]), k=random.randint(3, 5))))
        before = scattered(random, random.randint(1, 7), len(brokers) + 1, [1, 2, 3])
        factor = random.choice([None, None, 1, 2, 3])
        after = applied(before, plan(brokers, before, replication_factor=factor))
        assert_optimal(
            brokers, before, after, [in_most_racks(brokers, factor or len(partition.replicas), set()) for partition in before]
        )
        assert plan(brokers, after) == {}


@pytest.mark.parametrize("seed", SEEDS)
def test_only_the_replicas_of_a_leaving_broker_move_and_to_the_best_places(seed: int) -> None:
    random = Random(seed)
    for _ in range(50):
        brokers = brokers_in("".join(random.choices("abc-", k=5)))
        before = scattered(random, 8, 5, [1, 2, 3])
        targets = plan(brokers, before, leaving=1)
        assert set(targets) == {partition.key for partition in before if 1 in partition.replicas}
        choices = [in_most_racks(brokers[1:], len(partition.replicas), set(partition.replicas) - {1}) for partition in before]
        assert_optimal(brokers, before, applied(before, targets), choices)


@pytest.mark.parametrize("seed", SEEDS)
def test_replicas_and_leaders_differ_by_at_most_one(seed: int) -> None:
    random = Random(seed)
    for _ in range(10):
        brokers = brokers_in(random.choice(["-", "ab", "abc", "abcd"]) * random.randint(3, 5))
        before = scattered(random, random.randint(1, 100), len(brokers), [random.randint(1, 3)])
        targets = plan(brokers, before)
        after = applied(before, targets)
        assert spread(counts(after, brokers)) <= 1 and spread(counts(after, brokers, 1)) <= 1
        assert plan(brokers[::-1], before[::-1]) == targets
        # Writes go on, so a second run sees other sizes.
        assert plan(brokers, [partition._replace(size=random.randrange(1000)) for partition in after]) == {}


@pytest.mark.parametrize("seed", SEEDS)
def test_fenced_and_cordoned_brokers_get_nothing(seed: int) -> None:
    random = Random(seed)
    for _ in range(40):
        first, second, *others = brokers_in("".join(random.choices("abc-", k=6)))
        brokers = [first._replace(fenced=True), second._replace(cordoned=True), *others]
        before = scattered(random, 15, 6, [1, 2, 3])
        options = random.choice([{}, {"leaving": 3}, {"replication_factor": 3}])
        after = applied(before, plan(brokers, before, **options))
        for old, new in zip(before, after, strict=True):
            assert len(new.replicas) == options.get("replication_factor", len(old.replicas))
            # Broker 1 is fenced and broker 2 is cordoned.
            assert (1 in new.replicas) == (1 in old.replicas)
            assert new.replicas[0] != 1 or old.replicas[0] == 1
            assert (2 in new.replicas) == (2 in old.replicas)
        assert plan(brokers, after, **options) == {}


@pytest.mark.parametrize(("racks", "peers"), [("----", [0, 1, 2, 3]), ("------", range(6)), ("abca", [0, 3])])
def test_new_brokers_get_their_share_of_every_topic(racks: str, peers: Iterable[int]) -> None:
    """The brokers after the third are new. `peers` are the indexes of the brokers whose replica counts must be equal."""
    brokers = brokers_in(racks)
    topics = {"offsets": (50, 0), "large": (12, 10**9), "small": (6, 1000), "few": (3, 10**6)}
    before = [partition for name, (count, size) in topics.items() for partition in striped(name, count, 3, 3, size)]
    after = applied(before, plan(brokers, before))
    for name in topics:
        assert spread(counts((partition for partition in after if partition.topic == name), [brokers[n] for n in peers])) <= 1, (
            name
        )
        assert spread(counts((partition for partition in after if partition.topic == name), brokers, 1)) <= 2, name


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("topics", [1, 10, 120])
def test_new_brokers_get_their_share_of_the_bytes_without_further_copies(seed: int, topics: int) -> None:
    random, brokers = Random(seed), brokers_in("-----")
    before = [
        partition._replace(topic=str(partition.partition % topics), size=int(random.expovariate(1e-6)))
        for partition in striped("", 120, 2, 3)
    ]
    after = applied(before, plan(brokers, before))
    assert copies(before, after) == 240 * 2 // 5  # The two new brokers of five get their share of 240 replicas.
    assert min(sizes(after, brokers)) >= 0.85 * max(sizes(after, brokers))


def test_bytes_cost_further_copies_only_on_request() -> None:
    brokers = brokers_in("---")
    before = [partition._replace(size=1000 if partition.replicas == (1,) else 1) for partition in striped("t", 18, 1, 3)]
    assert plan(brokers, before) == {}
    after = applied(before, plan(brokers, before, even_bytes=True))
    assert sizes(after, brokers) == [2004] * 3
    assert copies(before, after) == 8
    assert plan(brokers, after, even_bytes=True) == {}


def test_a_lower_replication_factor_drops_the_fenced_replica() -> None:
    brokers = [Broker(1, fenced=True), Broker(2), Broker(3)]
    assert plan(brokers, striped("t", 1, 3, 3), replication_factor=2) == {("t", 0): (2, 3)}


def test_too_few_brokers_fail_with_the_partition_and_the_reason() -> None:
    with pytest.raises(Failure, match=r"t-0 needs 3 replica.*only 2 broker.*4 is cordoned.*--topic t --replication-factor 2"):
        plan([*brokers_in("---"), Broker(4, cordoned=True)], striped("t", 1, 3, 3), leaving=3)


def test_a_cordoned_broker_keeps_its_replica_when_another_leaves() -> None:
    brokers = [Broker(1), Broker(2, cordoned=True), Broker(3), Broker(4)]
    assert plan(brokers, [Partition("t", 0, (1, 2, 3))], leaving=3) == {("t", 0): (1, 2, 4)}


def test_plan_is_empty_without_partitions_or_usable_brokers() -> None:
    assert plan(brokers_in("--"), []) == plan([Broker(1, fenced=True)], striped("t", 2, 1, 1)) == {}


@pytest.mark.ci
def test_ten_thousand_partitions_are_balanced_with_the_fewest_copies() -> None:
    brokers = brokers_in("abc" * 4)
    before = [partition for topic in range(100) for partition in striped(str(topic), 100, 3, 9, topic)]
    after = applied(before, plan(brokers, before))
    assert counts(after, brokers) == [2500] * 12
    assert copies(before, after) == 7500
