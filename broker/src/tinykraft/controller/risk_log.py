"""Logs warnings about accepted changes that may lose data. It diffs two metadata snapshots (images), and `risks` judges."""

import logging
from collections.abc import Collection, Iterable, Iterator
from functools import cache

from tinykraft.config import BrokerConfig, TopicConfig
from tinykraft.controller import risks
from tinykraft.controller.assignment import Assignment
from tinykraft.controller.risks import Risk
from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE, MetadataImage

log = logging.getLogger("tinykraft.risks")


def warn(found: Iterable[Risk]) -> None:
    for line in risks.lines(found):
        log.warning("%s", line)


def risks_between(before: MetadataImage, after: MetadataImage, config: BrokerConfig, voters: Collection[int]) -> Iterator[Risk]:
    """Yield the risks of a change. `config` has the static defaults. Images share unchanged parts, so those are skipped."""
    yield from _of_topics(before, after, config)
    for broker in before.brokers.keys() - after.brokers.keys():
        complete = {  # For each partition of the unregistered broker, the replicas that have all committed records.
            (name, index): (*partition.isr, *partition.elr)
            for name, topic in before.topics.items()
            for index, partition in topic.partitions.items()
            if broker in partition.replicas
        }
        yield from risks.of_unregistering(broker, complete)
        yield from risks.of_leaving_voter(broker, voters)
    yield from risks.of_features(before.features, {name: after.features.get(name, 0) for name in before.features})
    if after.acls is not before.acls:
        yield from risks.of_acls(
            (acl for key, acl in after.acls.items() if key not in before.acls),
            (acl for key, acl in before.acls.items() if key not in after.acls),
        )
    if after.scram is not before.scram:
        from tinykraft_wire.client.scram import SCRAMS_BY_CODE  # noqa: PLC0415 - a node without logins need not load it

        between_brokers = config.value("sasl.mechanism.inter.broker.protocol")
        for (user, code), credential in before.scram.items():
            if (now := after.scram.get((user, code))) is not credential:
                yield from risks.of_credential(
                    user, SCRAMS_BY_CODE[code].name, between_brokers, config.super_users, deleted=now is None
                )


def _of_topics(before: MetadataImage, after: MetadataImage, config: BrokerConfig) -> Iterator[Risk]:
    racks = {broker.broker_id: broker.rack for broker in after.brokers.values() if not broker.fenced}

    @cache
    def settings(own: tuple[str | None, ...], defaults: tuple[str | None, ...]) -> TopicConfig:
        """Parse settings once: most topics have the same ones, and parsing them for thousands of topics would stall the node."""
        overrides = {name: text for name, text in zip(risks.SETTINGS, own, strict=True) if text is not None}
        dynamic = {name: text for name, text in zip(risks.DEFAULTS, defaults, strict=True) if text is not None}
        return TopicConfig(config, overrides, dynamic)

    def describe(image: MetadataImage, name: str, broker: str) -> risks.Topic:
        partitions = image.topics[name].partitions if name in image.topics else {}
        return risks.Topic(
            settings(tuple(map(image.config(TOPIC_RESOURCE, name).get, risks.SETTINGS)), _defaults(image, broker)),
            {index: Assignment.of(partition) for index, partition in partitions.items()},
            {index: partition.isr for index, partition in partitions.items()},
        )

    for name, topic in after.topics.items():
        old = before.topics.get(name)
        if topic is not old or after.configs.get((TOPIC_RESOURCE, name)) is not before.configs.get((TOPIC_RESOURCE, name)):
            yield from risks.of_topic(name, None if old is None else describe(before, name, ""), describe(after, name, ""), racks)
    for name in sorted(before.topics.keys() - after.topics.keys()):
        yield from risks.of_deleted_topic(name)
    # Changed broker defaults affect every topic. The broker "" means cluster-wide; brokers with equal defaults are compared once.
    changes = {(_defaults(before, broker), _defaults(after, broker)): broker for broker in ("", *map(str, after.brokers))}
    for broker in (broker for (old_defaults, new_defaults), broker in changes.items() if old_defaults != new_defaults):
        for name in (*sorted(after.topics), risks.NEW_TOPICS):
            yield from risks.of_topic(name, describe(before, name, broker), describe(after, name, broker), racks)


def _defaults(image: MetadataImage, broker: str) -> tuple[str | None, ...]:
    """Return the values of `risks.DEFAULTS` that were set at run time for a broker, or else for the whole cluster."""
    own, cluster = image.config(BROKER_RESOURCE, broker), image.config(BROKER_RESOURCE, "")
    return tuple(own.get(name, cluster.get(name)) for name in risks.DEFAULTS)
