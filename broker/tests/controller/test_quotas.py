"""Tests of AlterClientQuotas: which entities and values are accepted, and that an entity is changed atomically.

An entity is what a quota applies to: a list of (type, name) pairs, where the name None is the default for that type.
"""

import math
from collections.abc import Sequence

import pytest
from tinykraft.controller import quotas
from tinykraft.metadata.quotas import entity_of
from tinykraft_wire.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, EntityData, EntryData, OpData

from .cluster import Cluster, outcomes

Entity = Sequence[tuple[str, str | None]]
ALICE, BOB, ADDRESS = (("user", "alice"),), (("user", "bob"),), (("ip", "127.0.0.2"),)
PRODUCE, CONSUME, CONNECT = "producer_byte_rate", "consumer_byte_rate", "connection_creation_rate"
ACCEPTED = ("NONE", None)


def entry(entity: Entity, *changes: tuple[str, float | None]) -> EntryData:
    """Return a request entry that changes the entity's quotas by (key, value) pairs. A value of None removes the quota."""
    return EntryData(
        entity=[EntityData(entity_type=kind, entity_name=name) for kind, name in entity],
        ops=[OpData(key=key, value=0.0 if value is None else float(value), remove=value is None) for key, value in changes],
    )


def alter(cluster: Cluster, *entries: EntryData, validate_only: bool = False) -> list[tuple[str, str | None]]:
    request = AlterClientQuotasRequest(entries=list(entries), validate_only=validate_only)
    results = cluster.decide(quotas.alter_quotas, request).entries
    by_entity = {entity_of(result.entity): result for result in results}
    assert len(results) == len({entity_of(asked.entity) for asked in entries})
    return outcomes([by_entity[entity_of(asked.entity)] for asked in entries])


@pytest.mark.parametrize(
    ("entity", "key", "value"),
    [
        (ALICE, PRODUCE, 1),
        (ALICE, CONSUME, 2**63),
        ((("client-id", "app"), ("user", None)), "request_percentage", 0.5),
        ((("client-id", None),), "controller_mutation_rate", 1.5),
        (ADDRESS, CONNECT, 2**31 - 1),
        ((("ip", None),), CONNECT, 1),
    ],
)
def test_a_quota_is_set_and_removed(entity: Entity, key: str, value: float) -> None:
    cluster = Cluster()
    assert alter(cluster, entry(entity, (key, value))) == [ACCEPTED]
    assert cluster.image.quotas == {entity: {key: value}}
    assert alter(cluster, entry(entity, (key, None))) == [ACCEPTED]
    assert not cluster.image.quotas


@pytest.mark.parametrize(
    ("refused", "message"),
    [
        (entry(()), "Invalid empty client quota entity"),
        (entry([("g" * 101, "g")]), f"Unhandled client quota entity type: {'g' * 100}; it takes user, client-id, ip"),
        (entry([("user", "")]), "Empty user not supported"),
        (
            entry([*ALICE, *ADDRESS]),
            "Invalid quota entity combination: an IP entity cannot be combined with a user or a client id",
        ),
        (entry([("ip", "localhost")]), "localhost is not a valid IP address"),
        (entry(ADDRESS, (PRODUCE, 1)), f"Invalid configuration key {PRODUCE}; this entity takes {CONNECT}"),
        (
            entry(ALICE, (CONNECT, 1)),
            f"Invalid configuration key {CONNECT}; this entity takes {PRODUCE}, {CONSUME}, request_percentage, "
            "controller_mutation_rate",
        ),
        (entry(ALICE, (PRODUCE, 1), (PRODUCE, 2)), "Duplicate quota key: name each key once"),
        (entry(ALICE, (CONSUME, 1), (PRODUCE, 0)), f"Quota {PRODUCE} must be greater than 0"),
        (entry(ALICE, (PRODUCE, math.nan)), f"Quota {PRODUCE} must be greater than 0"),
        (entry(ALICE, (PRODUCE, 1.5)), f"{PRODUCE} cannot be a fractional value."),
        (entry(ALICE, (PRODUCE, 2**64)), f"Proposed value for {PRODUCE} is too large: it takes at most {2**63}"),
        (entry(ALICE, (CONSUME, 2**64)), f"Proposed value for {CONSUME} is too large: it takes at most {2**63}"),
        (entry(ADDRESS, (CONNECT, 2**31)), f"Proposed value for {CONNECT} is too large: it takes at most {2**31 - 1}"),
    ],
)
def test_a_refused_entity_gets_none_of_its_changes_and_the_others_get_theirs(refused: EntryData, message: str) -> None:
    cluster = Cluster()
    assert alter(cluster, refused, entry(BOB, (PRODUCE, 5))) == [("INVALID_REQUEST", message), ACCEPTED]
    assert cluster.image.quotas == {BOB: {PRODUCE: 5}}


def test_an_entity_that_is_named_twice_gets_an_error_and_only_its_first_changes() -> None:
    cluster = Cluster()
    refusal = ("INVALID_REQUEST", "Ignoring duplicate entity: name each entity once; only its first entry was considered")
    assert alter(cluster, entry(ALICE, (PRODUCE, 1)), entry(ALICE, (CONSUME, 1))) == [refusal] * 2
    assert cluster.image.quotas == {ALICE: {PRODUCE: 1}}


def test_the_last_name_counts_for_a_repeated_type() -> None:
    cluster = Cluster()
    assert alter(cluster, entry([*BOB, *ALICE], (PRODUCE, 1))) == [ACCEPTED]
    assert cluster.image.quotas == {ALICE: {PRODUCE: 1}}


def test_a_validation_and_a_change_to_the_present_value_write_nothing() -> None:
    cluster = Cluster()
    alter(cluster, entry(ALICE, (PRODUCE, 5)))
    assert (alter(cluster, entry(ALICE, (PRODUCE, 6)), validate_only=True), cluster.records) == ([ACCEPTED], [])
    assert (alter(cluster, entry(ALICE, (PRODUCE, 5), (CONSUME, None))), cluster.records) == ([ACCEPTED], [])


def test_a_request_with_too_many_changes_is_refused_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quotas, "RECORDS_PER_REQUEST_MAX", 2)
    cluster = Cluster()
    refusal = ("POLICY_VIOLATION", "Cannot change more than 2 quotas in a single operation.")
    assert alter(cluster, entry(ALICE, (PRODUCE, 1), (CONSUME, 1)), entry(BOB, (PRODUCE, 1))) == [refusal] * 2
    assert not cluster.image.quotas
    assert alter(cluster, entry(ALICE, (PRODUCE, 1)), entry(BOB, (PRODUCE, 1))) == [ACCEPTED] * 2
    assert len(cluster.image.quotas) == 2
