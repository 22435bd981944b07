"""Tests of `DecisionContext`, the read-only view of the cluster that the controller's decision functions get.

A decision function handles one request, and returns the response and the metadata records to append. A broker's epoch equals its
id.
"""

from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft_wire.protocol.messages.metadata_records import BrokerRegistrationChangeRecord, ConfigRecord

from .cluster import CLUSTER_ID, Cluster


def test_usable_brokers_include_fenced_ones_but_not_those_shutting_down() -> None:
    """Usable brokers are those that may get new replicas."""
    cluster = Cluster((3, 1, 2), fenced=(1,))
    assert cluster.context.usable_brokers == [1, 2, 3]
    cluster.replay([BrokerRegistrationChangeRecord(broker_id=2, broker_epoch=2, in_controlled_shutdown=1)])
    assert cluster.context.usable_brokers == [1, 3]


def test_dynamic_settings_contain_only_cluster_wide_values() -> None:
    cluster = Cluster()
    assert cluster.context.dynamic == {}
    # The resource name "" is the default of all brokers, and "1" is broker 1.
    for name, value in (("", "1"), ("1", "2")):
        cluster.replay([ConfigRecord(resource_type=BROKER_RESOURCE, resource_name=name, name="log.retention.ms", value=value)])
    assert cluster.context.dynamic == {"log.retention.ms": "1"}


def test_next_offset_follows_the_replayed_records() -> None:
    cluster = Cluster(())
    assert cluster.context.next_offset == 0
    cluster.replay([ConfigRecord(resource_type=BROKER_RESOURCE, resource_name="", name="a", value="b")] * 3)
    assert cluster.context.next_offset == 3


def test_session_is_valid_until_its_timeout() -> None:
    cluster = Cluster((1,))
    cluster.sessions.touch(broker_id=1, epoch=1, metadata_offset=5, now_ms=0)
    cluster.now_ms = cluster.config.broker_session_timeout_ms - 1
    context = cluster.context
    assert (context.cluster_id, context.now_ms) == (CLUSTER_ID, cluster.now_ms)
    assert context.sessions.is_valid(1, 1, context.now_ms)
    cluster.now_ms += 1
    assert not cluster.context.sessions.is_valid(1, 1, cluster.context.now_ms)
