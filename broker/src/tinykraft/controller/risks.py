"""Decides which administrative changes may lose data or offsets, or weaken what a topic's settings state (docs/adr/0112).

The functions are pure, so that the commands (`cli.risks`) and the nodes (`risk_log`, some handlers) warn of the same changes in
the same words. Each `of_*` function yields the risks of one kind of accepted change, and `lines` turns them into text. Only what
the change makes worse is a risk. Changes that are refused are left to the code that decides them.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from tinykraft_wire.protocol.acls import Acl, AclOperation, AclPermissionType, ResourceType

from tinykraft.config import TopicConfig
from tinykraft.config.definitions import BY_NAME, TOPIC_SETTINGS
from tinykraft.controller.assignment import Assignment
from tinykraft.log.log_config import compacts, deletes
from tinykraft.metadata.records import ELR_FEATURE, GROUP_FEATURE, SHARE_FEATURE, TRANSACTION_FEATURE
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE

SUBJECTS_MAX, SUBJECT_LENGTH_MAX, LINES_MAX = 5, 260, 20
NEW_TOPICS = "new topics"  # Stands for the topics that do not exist yet, when a default changes.
# The topic settings that `of_topic` reads, and the broker settings that are their defaults.
SETTINGS = (
    *("min.insync.replicas", "unclean.leader.election.enable", "flush.messages", "flush.ms", "max.message.bytes"),
    *("cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms"),
)
DEFAULTS = tuple(TOPIC_SETTINGS[name].name for name in SETTINGS)
STORED_IN = {  # What each internal topic stores, in the words of the warnings.
    CONSUMER_OFFSETS: "the offsets of consumer groups",
    TRANSACTION_STATE: "the states of transactions",
    SHARE_GROUP_STATE: "the positions of share groups",
}
LOWERED_FEATURES = {
    ELR_FEATURE: "after a crash of the last in-sync replica, one that lacks acknowledged records may be elected",
    GROUP_FEATURE: "consumers with group.protocol=consumer are refused, also those that are running",
    SHARE_FEATURE: "share consumers are refused, also those that are running",
    TRANSACTION_FEATURE: "a late request of a producer can reach its next transaction",
}
TopicPartition = tuple[str, int]


class Risk(NamedTuple):
    """What may happen, and to which topic, partition, group, user or feature."""

    subject: str
    text: str


class Topic(NamedTuple):
    """A topic before or after a change. `isrs` matters only before it, and omits the partitions whose ISR is unknown."""

    settings: TopicConfig
    assignments: Mapping[int, Assignment]
    isrs: Mapping[int, Sequence[int]] = {}


def lines(risks: Iterable[Risk]) -> list[str]:
    """Return one line for each distinct text, with its first few subjects. The number of lines is bounded too."""
    by_text: dict[str, dict[str, None]] = {}
    for subject, text in risks:
        by_text.setdefault(text, {})[subject] = None
    found = []
    for text, subjects in by_text.items():
        # Clients choose the names of groups and users, which must not be able to forge a line of the log.
        shown = [(name if name.isprintable() else repr(name))[:SUBJECT_LENGTH_MAX] for name in list(subjects)[:SUBJECTS_MAX]]
        more = f" and {len(subjects) - SUBJECTS_MAX} more" if len(subjects) > SUBJECTS_MAX else ""
        found.append(f"{', '.join(shown)}{more}: {text}")
    return found if len(found) <= LINES_MAX else [*found[:LINES_MAX], f"there are {len(found) - LINES_MAX} more risks"]


def of_topic(name: str, before: Topic | None, after: Topic, racks: Mapping[int, str | None]) -> Iterator[Risk]:
    """Yield the risks of creating, growing, reassigning or configuring a topic. `racks` has the running brokers."""
    texts = list(
        _of_new_settings(name, after.settings) if before is None else _of_settings(name, before.settings, after.settings)
    )
    if before is not None and len(after.assignments) > len(before.assignments):
        if name in STORED_IN:
            texts.append(f"with more partitions, coordinators look for {STORED_IN[name]} in other partitions, so these are lost")
        elif compacts(after.settings):
            texts.append("with more partitions, keys go to other partitions, and compaction leaves their old values in place")
    for index in after.assignments:
        texts += _of_replicas(index, before, after, racks)
    return (Risk(name, text) for text in dict.fromkeys(texts))


def of_deleted_topic(name: str) -> Iterator[Risk]:
    if name in STORED_IN:
        yield Risk(name, f"deleting this topic loses {STORED_IN[name]}")


def _of_new_settings(name: str, new: TopicConfig) -> Iterator[str]:
    """Warn about an internal topic that an operator creates by hand, which gets the defaults of ordinary topics."""
    expires = deletes(new) and max(new.retention_ms, new.retention_bytes) >= 0
    if name in STORED_IN and (expires or (name == SHARE_GROUP_STATE and compacts(new))):
        yield f"cleanup.policy={new.cleanup_policy} removes {STORED_IN[name]}; let the brokers create this topic"


def _of_settings(name: str, old: TopicConfig, new: TopicConfig) -> Iterator[str]:
    change = partial(_change, old, new)
    if new.min_insync_replicas < old.min_insync_replicas:
        yield f"{change('min.insync.replicas')}, so acks=all is acknowledged with fewer copies"
    if new.unclean_leader_election_enable and not old.unclean_leader_election_enable:
        yield "with unclean.leader.election.enable, a replica that lacks acknowledged records may be elected, and they are lost"
    if new.flush_messages > old.flush_messages:
        yield f"{change('flush.messages')}, so a power cut may lose acknowledged records"
    if new.flush_ms > old.flush_ms and new.flush_messages > 1:  # With 1, no acknowledged record waits for flush.ms.
        yield f"{change('flush.ms')}, so a power cut may lose more acknowledged records"
    if name in STORED_IN and new.max_message_bytes < min(old.max_message_bytes, BY_NAME["message.max.bytes"].default):
        yield f"{change('max.message.bytes')}, so coordinators may fail to store {STORED_IN[name]}"
    yield from _of_cleanup(STORED_IN.get(name, "records"), old, new)


def _of_cleanup(records: str, old: TopicConfig, new: TopicConfig) -> Iterator[str]:
    change = partial(_change, old, new)
    if deletes(new) and not deletes(old) and max(new.retention_ms, new.retention_bytes) >= 0:
        yield f"{change('cleanup.policy')}, so {records} are deleted by retention, even the latest of a key"
    elif deletes(new):
        for setting, was, now in (
            ("retention.ms", old.retention_ms, new.retention_ms),
            ("retention.bytes", old.retention_bytes, new.retention_bytes),
        ):
            # A negative value means no limit.
            if now >= 0 and (was < 0 or now < was):
                yield f"{change(setting)}, so {records} beyond that are deleted"
    if compacts(new) and not compacts(old):
        yield f"{change('cleanup.policy')}, so {records} are deleted unless they are the latest of a key"
    elif compacts(new):
        if new.delete_retention_ms < old.delete_retention_ms:
            yield f"{change('delete.retention.ms')}, so a consumer that lags by more misses deletions"
        if new.min_compaction_lag_ms < old.min_compaction_lag_ms:
            yield f"{change('min.compaction.lag.ms')}, so a consumer that lags by more misses values"


def _change(old: TopicConfig, new: TopicConfig, setting: str) -> str:
    attribute = setting.replace(".", "_")
    return f"{setting} changes from {getattr(old, attribute)} to {getattr(new, attribute)}"


def _of_replicas(index: int, before: Topic | None, after: Topic, racks: Mapping[int, str | None]) -> Iterator[str]:
    """Yield one partition's risks. An assignment's `original` and `target` are its replicas before and after a reassignment."""
    new, minimum = after.assignments[index], after.settings.min_insync_replicas
    old = None if before is None else before.assignments.get(index)
    # A cancellation returns to the original replicas, which is no reduction.
    had = 0 if old is None else min(len(old.original), len(old.target))
    is_reduced = len(new.target) < had
    if is_reduced:
        yield f"the replication factor falls from {had} to {len(new.target)}, so fewer failures lose its data"
    if len(new.target) < minimum and (before is None or is_reduced or minimum > before.settings.min_insync_replicas):
        yield f"acks=all is acknowledged by only {len(new.target)} replica(s), although min.insync.replicas is {minimum}"
    if old is not None and before is not None and after.settings.unclean_leader_election_enable:
        is_cancelled = not set(new.replicas).issuperset(old.replicas)
        if is_cancelled and set(new.replicas).isdisjoint(before.isrs.get(index, ())):
            yield "a cancellation leaves no replica that is known to be in sync, so records that only the new ones had are lost"
        if set(new.adding) - set(old.replicas):
            yield "with unclean.leader.election.enable, an incomplete copy can replace the old replicas if they fail meanwhile"
    # The checks of brokers and racks below apply only if the partition gets a new set of brokers.
    if old is not None and set(new.target) in (set(old.target), set(old.original)):
        return
    used = {racks.get(broker) for broker in new.target}
    is_one_rack = len(new.target) > 1 and len(used) == 1 and None not in used and bool(set(racks.values()) - used - {None})
    if racks.keys().isdisjoint(new.target):
        yield "none of the assigned brokers is running"
    elif is_one_rack and (old is None or len({racks.get(broker) for broker in old.target}) > 1):
        yield "all replicas of a partition are in one rack, whose failure loses its data"


def of_unclean_election(partitions: Iterable[str]) -> Iterator[Risk]:
    """Yield a general warning. The controller logs each election itself, with the log ends (`leaders.election_warnings`)."""
    return (Risk(name, "after an unclean leader election, records may be lost") for name in partitions)


def of_unregistering(broker: int, replicas: Mapping[TopicPartition, Sequence[int]]) -> Iterator[Risk]:
    """Yield the risks of unregistering a broker. `replicas` maps each of its partitions to the replicas known to be complete."""
    for (topic, index), complete in replicas.items():
        held = "a replica, which nothing replaces" if set(complete) - {broker} else "the only complete copy"
        yield Risk(f"{topic}-{index}", f"broker {broker} is unregistered while it holds {held}")


def of_offset_reset(group: str, before: Mapping[TopicPartition, int], after: Mapping[TopicPartition, int]) -> Iterator[Risk]:
    for partition in _behind(before, after):
        yield Risk(f"group {group} in {partition}", "the new offset skips records that the group has not read")


def of_share_offset_reset(group: str) -> Iterator[Risk]:
    """Always warn: the group coordinator does not know the old start offsets, and the states of single records are dropped."""
    yield Risk(f"group {group}", "records before the new start offsets are skipped, and later ones are delivered again")


def of_deleted_records(group: str, offsets: Mapping[TopicPartition, int], starts: Mapping[TopicPartition, int]) -> Iterator[Risk]:
    for partition in _behind(offsets, starts):
        yield Risk(f"group {group} in {partition}", "records that the group has not read are deleted")


def _behind(offsets: Mapping[TopicPartition, int], limits: Mapping[TopicPartition, int]) -> list[str]:
    return [f"{key[0]}-{key[1]}" for key in sorted(offsets.keys() & limits.keys()) if 0 <= offsets[key] < limits[key]]


def of_abort(partitions: Iterable[TopicPartition]) -> Iterator[Risk]:
    text = "a transaction is aborted here by hand; if its coordinator commits it, only these records are missing from it"
    return (Risk(f"{topic}-{index}", text) for topic, index in partitions)


def of_leaving_voter(broker: int, voters: Collection[int]) -> Iterator[Risk]:
    """Warn if a broker that is decommissioned or unregistered is still a voter."""
    if broker in voters:
        yield Risk(
            f"node {broker}", "it stays a voter, and counts as down once it stops; without a majority no leader is elected"
        )


def of_voter_removal(node: int, remaining: int) -> Iterator[Risk]:
    if remaining < 3:
        yield Risk(f"node {node}", f"without it the quorum has {remaining} voter(s), and does not survive the loss of one")


def of_features(before: Mapping[str, int], after: Mapping[str, int]) -> Iterator[Risk]:
    """Yield the risks of lowering feature levels. `after` has only the levels that change."""
    for name, text in LOWERED_FEATURES.items():
        lowest_safe_level = 2 if name == TRANSACTION_FEATURE else 1
        if after.get(name, lowest_safe_level) < lowest_safe_level <= before.get(name, 0):
            yield Risk(name, f"at level {after[name]}, {text}")


def of_acls(added: Iterable[Acl], removed: Iterable[Acl]) -> Iterator[Risk]:
    """Warn if any principal loses ClusterAction, which replication needs, since the brokers' principals are not known here."""
    for acls, permission in ((added, AclPermissionType.DENY), (removed, AclPermissionType.ALLOW)):
        for acl in acls:
            is_needed = acl.resource_type == ResourceType.CLUSTER and acl.operation in (
                AclOperation.CLUSTER_ACTION,
                AclOperation.ALL,
            )
            if is_needed and acl.permission_type == permission:
                yield Risk(
                    acl.principal,
                    "without ClusterAction, a broker with this principal cannot replicate unless it is a super user",
                )


def of_credential(
    user: str, mechanism: str, between_brokers: str, super_users: Collection[str], *, deleted: bool
) -> Iterator[Risk]:
    """Warn if `user` may be a broker's login. Brokers are assumed to be super users; without any, only a deletion warns."""
    if mechanism == between_brokers.upper() and (f"User:{user}" in super_users or (deleted and not super_users)):
        yield Risk(f"user {user}", f"brokers that log in with the previous {mechanism} password of this user cannot replicate")
