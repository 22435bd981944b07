"""Tests the ControllerRegistration handler, which stores a controller's endpoints and features in the metadata log."""

from typing import Any

from tinykraft.metadata.records import decode_record
from tinykraft_wire.protocol.messages.controller_registration import ControllerRegistrationRequest, Feature, Listener
from tinykraft_wire.protocol.messages.metadata_records import RegisterControllerRecord
from tinykraft_wire.protocol.types import UUID
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.records import iter_records

from ..world import Node, codes

REQUEST = ControllerRegistrationRequest(
    controller_id=1,
    incarnation_id=UUID(int=5),
    listeners=[Listener(name="CONTROLLER", host="c1", port=9093)],
    features=[Feature(name="metadata.version", min_supported_version=7, max_supported_version=30)],
)


def registered(node: Node) -> list[Any]:
    """Return the log's records for `REQUEST`, without the registration that the node writes itself at startup."""
    log = node.broker.driver.log
    found = []
    for buffer in log.read(0, 1 << 20, log.log_end_offset):
        for header, batch in iter_batches(buffer):
            if not header.is_control:
                found += [decode_record(record.value or b"") for record in iter_records(batch, header)]
    return [
        record
        for record in found
        if isinstance(record, RegisterControllerRecord) and record.incarnation_id == REQUEST.incarnation_id
    ]


def test_registration_is_written_to_the_metadata_log(node: Node) -> None:
    asked = node.send(REQUEST, 0, listener="CONTROLLER")
    assert asked.answers == [], "the response waits for the commit"
    node.until(lambda: bool(asked.answers))
    assert codes(asked.answers) == ["NONE"]
    (record,) = registered(node)
    assert (record.controller_id, record.incarnation_id, record.zk_migration_ready) == (1, UUID(int=5), False)
    assert [(endpoint.name, endpoint.host, endpoint.port) for endpoint in record.end_points] == [("CONTROLLER", "c1", 9093)]
    assert [(feature.name, feature.min_supported_version, feature.max_supported_version) for feature in record.features] == [
        ("metadata.version", 7, 30)
    ]


def test_inactive_controller_returns_not_controller(node: Node) -> None:
    node.broker.controller.stop()
    assert codes([node.ask(REQUEST, 0, listener="CONTROLLER")]) == ["NOT_CONTROLLER"]
    assert registered(node) == []
