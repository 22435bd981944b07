"""Tests of ACLs in a simulated cluster: a client's principal and host reach the controller, and ACLs survive a restart.

The settings `GUARDED` enable the authorizer, with ANONYMOUS (the nodes and the test's client) as super user. `acl(...)` builds a
rule that allows the user alice something, and `codes` returns the names of error codes. `channel.submit(request, version,
on_done, context)` forwards a request to the active controller on behalf of a caller.
"""

import pytest
from tinykraft.authorizer.port import CREATE_TOPIC
from tinykraft.authorizer.standard import StandardAuthorizer
from tinykraft.principal import Principal
from tinykraft.server.services import RequestContext
from tinykraft_wire.protocol.messages.create_acls import CreateAclsRequest
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest

from ..server.guarded import GUARDED, acl
from ..server.world import codes
from .machines import IDS, Machines


def caller(name: str, host: str) -> RequestContext:
    """Return the context of a request (API version 7) from this user and host. `print` is a dummy response callback."""
    return RequestContext(7, "client", host, "PLAINTEXT", print, principal=Principal(name))


def test_every_broker_forwards_the_clients_principal_and_host() -> None:
    machines = Machines(**GUARDED)
    machines.start()
    follower = next(node_id for node_id in IDS if node_id != machines.controller)
    # Alice may create topics from two hosts, and every broker must forward enough for the controller to check that.
    acls = [acl("CREATE", "TOPIC", "*", host=host) for host in ("10.0.0.7", "0:0:0:0:0:0:0:1")]
    assert codes(machines.ask(follower, CreateAclsRequest(creations=acls)).results) == ["NONE"] * 2
    request = CreateTopicsRequest(
        topics=[CreatableTopic(name="t", num_partitions=1, replication_factor=1)], timeout_ms=5000, validate_only=True
    )
    callers = [caller("alice", "10.0.0.7"), caller("alice", "::1"), caller("alice", "10.0.0.8"), caller("bob", "10.0.0.7")]
    responses: list[CreateTopicsResponse] = []
    for node_id in IDS:
        responses.clear()
        for context in callers:
            machines[node_id].broker.channel.submit(request, 7, responses.append, context)
        machines.until(lambda: len(responses) == len(callers))
        assert codes([response.topics[0] for response in responses]) == ["NONE"] * 2 + ["TOPIC_AUTHORIZATION_FAILED"] * 2
    # A broker creates an internal topic with its own permissions.
    machines.ask(follower, FindCoordinatorRequest(coordinator_keys=["g"]))
    machines.until(lambda: "__consumer_offsets" in machines[follower].broker.metadata.image.topics)
    # A restarted broker denies the request until it has loaded the ACLs again.
    machines[follower].kill()
    machines[follower].start()
    assert not machines[follower].broker.authorizer.allows(callers[0], CREATE_TOPIC, "t")
    machines.until(lambda: machines[follower].ready)
    assert machines[follower].broker.authorizer.allows(callers[0], CREATE_TOPIC, "t")


@pytest.mark.full
def test_nodes_that_are_no_super_users_form_no_cluster_and_the_log_says_why(caplog: pytest.LogCaptureFixture) -> None:
    machines = Machines(**(GUARDED | {"super_users": "User:admin"}))
    for node_id in IDS:
        machines[node_id].start()
    machines.run(20_000)
    assert not any(machine.ready or machine.broker.controller.active for machine in machines.up)
    assert "denied CLUSTER_ACTION on CLUSTER 'kafka-cluster' to 'User:ANONYMOUS' at b1" in caplog.text
    assert "it serves only super.users" in caplog.text
    assert len(caplog.records) < 50


def test_request_is_retried_while_the_controller_has_not_loaded_the_acls() -> None:
    """A node may lead the quorum before its own broker is registered. A denial would end the client's call for good."""
    machines = Machines(**GUARDED)
    machines.start()
    follower = next(node_id for node_id in IDS if node_id != machines.controller)
    assert codes(machines.ask(follower, CreateAclsRequest(creations=[acl("CREATE", "TOPIC", "*")])).results) == ["NONE"]
    controller = machines[machines.controller].broker
    # Give the controller a new authorizer, which has not loaded the ACLs yet.
    starting = controller.services.authorizer = controller.controller._authorizer = StandardAuthorizer(
        controller.config, machines.time
    )
    request = CreateTopicsRequest(topics=[CreatableTopic(name="t", num_partitions=1, replication_factor=1)], timeout_ms=5000)
    responses: list[CreateTopicsResponse] = []
    machines[follower].broker.channel.submit(request, 7, responses.append, caller("alice", "10.0.0.7"))
    machines.run(1000)
    starting.follow(controller.metadata.image, controller.metadata.image)  # Now it loads them.
    machines.until(lambda: bool(responses))
    assert codes(responses[0].topics) == ["NONE"]
