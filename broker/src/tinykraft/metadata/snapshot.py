"""Converts a metadata image into the records of a snapshot, whose replay restores it. Source: ``MetadataImage.write``.

The image is a node's in-memory view of the cluster; the snapshot replaces the metadata log up to the image's offset. Only
`BrokerImage.registered_at` is not restored exactly: it is enough to know that this offset lies before the snapshot's end.
"""

from collections.abc import Iterator
from itertools import islice

from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.metadata_records import (
    AccessControlEntryRecord,
    BrokerEndpoint,
    BrokerFeature,
    ClientQuotaRecord,
    ConfigRecord,
    ControllerEndpoint,
    ControllerFeature,
    FeatureLevelRecord,
    PartitionRecord,
    ProducerIdsRecord,
    QuotaEntity,
    RegisterBrokerRecord,
    RegisterControllerRecord,
    TopicRecord,
)

from tinykraft.metadata.features import metadata_version
from tinykraft.metadata.image import BrokerImage, ControllerImage, MetadataImage, PartitionImage, TopicImage
from tinykraft.metadata.records import METADATA_VERSION_FEATURE, encode_record

BATCH_RECORDS = 250  # The number of records in one batch.
NO_BROKER = -1


def image_records(image: MetadataImage) -> Iterator[Record]:
    """Yield the image's records. Features come first, beginning with the metadata version, as Kafka requires."""
    for name in sorted(image.features, key=lambda name: (name != METADATA_VERSION_FEATURE, name)):
        yield FeatureLevelRecord(name=name, feature_level=image.features[name])
    for broker_id in sorted(image.brokers):
        yield _broker(image.brokers[broker_id])
    for controller_id in sorted(image.controllers):
        yield _controller(image.controllers[controller_id])
    for topic_name in sorted(image.topics):
        yield from _topic(image.topics[topic_name])
    for resource_type, resource_name in sorted(image.configs):
        for name, value in sorted(image.configs[resource_type, resource_name].items()):
            yield ConfigRecord(resource_type=resource_type, resource_name=resource_name, name=name, value=value)
    if image.next_producer_id:
        yield ProducerIdsRecord(broker_id=NO_BROKER, next_producer_id=image.next_producer_id)
    yield from image.scram.values()
    for entity, limits in image.quotas.items():
        parts = [QuotaEntity(entity_type=kind, entity_name=name) for kind, name in entity]
        yield from (ClientQuotaRecord(entity=parts, key=key, value=value) for key, value in limits.items())
    for acl_id, acl in image.acls.items():
        yield AccessControlEntryRecord(id=acl_id, **acl._asdict())
    yield from image.kept.values()  # Records that this broker stores but does not use, such as delegation tokens.


def image_batches(image: MetadataImage) -> Iterator[list[bytes]]:
    records = image_records(image)
    while batch := [encode_record(record, metadata_version(image)) for record in islice(records, BATCH_RECORDS)]:
        yield batch


def _broker(broker: BrokerImage) -> RegisterBrokerRecord:
    return RegisterBrokerRecord(
        broker_id=broker.broker_id,
        incarnation_id=broker.incarnation_id,
        broker_epoch=broker.epoch,
        end_points=[
            BrokerEndpoint(
                name=endpoint.name, host=endpoint.host, port=endpoint.port, security_protocol=endpoint.security_protocol
            )
            for endpoint in broker.endpoints
        ],
        features=[
            BrokerFeature(name=feature.name, min_supported_version=feature.lowest, max_supported_version=feature.highest)
            for feature in broker.features
        ],
        rack=broker.rack,
        fenced=broker.fenced,
        in_controlled_shutdown=broker.in_controlled_shutdown,
        log_dirs=list(broker.directories),
        cordoned_log_dirs=None if broker.cordoned_directories is None else list(broker.cordoned_directories),
    )


def _controller(controller: ControllerImage) -> RegisterControllerRecord:
    return RegisterControllerRecord(
        controller_id=controller.controller_id,
        incarnation_id=controller.incarnation_id,
        end_points=[
            ControllerEndpoint(
                name=endpoint.name, host=endpoint.host, port=endpoint.port, security_protocol=endpoint.security_protocol
            )
            for endpoint in controller.endpoints
        ],
        features=[
            ControllerFeature(name=feature.name, min_supported_version=feature.lowest, max_supported_version=feature.highest)
            for feature in controller.features
        ],
    )


def _topic(topic: TopicImage) -> Iterator[Record]:
    yield TopicRecord(name=topic.name, topic_id=topic.topic_id)
    for partition_id in sorted(topic.partitions):
        yield _partition(topic, partition_id, topic.partitions[partition_id])


def _partition(topic: TopicImage, partition_id: int, partition: PartitionImage) -> PartitionRecord:
    return PartitionRecord(
        partition_id=partition_id,
        topic_id=topic.topic_id,
        replicas=list(partition.replicas),
        isr=list(partition.isr),
        removing_replicas=list(partition.removing),
        adding_replicas=list(partition.adding),
        leader=partition.leader,
        leader_recovery_state=partition.leader_recovery_state,
        leader_epoch=partition.leader_epoch,
        partition_epoch=partition.partition_epoch,
        directories=list(partition.directories),
        eligible_leader_replicas=list(partition.elr) or None,
        last_known_elr=list(partition.last_known_elr) or None,
    )
